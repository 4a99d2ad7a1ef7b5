/*
 * column_test.c - a search gives the same answer or refusal with column caches
 * as without them, whatever the values are and whatever happens to the files.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "search/column/build.h"
#include "search/engine.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"
#include "txn/rights.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <sys/param.h>

#define PICK(list) ((list)[draw(countof(list))])

constexpr unsigned KEYS = 3000;

struct searched_store {
	struct simfs *sim;
	struct secondary *engine;
	struct store *store;
};

static struct searched_store cached, plain;
static const struct rights *user;
static uint64_t seed = 1;

static unsigned draw(unsigned n)
{
	return (unsigned)random_below(&seed, n);
}

/* With the default backlog, these segments are too small to be cached. */
static void open_store(struct searched_store *x, uint64_t backlog)
{
	const struct search_options search = {.standalone = true,
					      .backlog = backlog};
	struct store_options options = {
		.create = true, .segment_min = 1 << 18, .segment_max = 1 << 18};

	x->sim = simfs_new(64 << 20);
	CHECK(x->sim != nullptr);
	CHECK_INT(search_new(&x->engine, &search), 0);
	options.fs = simfs_fs(x->sim);
	options.secondary = x->engine;
	CHECK_INT(store_open(&x->store, "/db", &options), 0);
}

static void begin(void)
{
	open_store(&cached, 2048);
	open_store(&plain, 0);
}

static void end(void)
{
	for (int i = 0; i < 2; i++) {
		const struct searched_store *x = i == 0 ? &cached : &plain;

		CHECK_INT(store_close(x->store), 0);
		search_free(x->engine);
		simfs_free(x->sim);
	}
}

static void write_both(enum op op, struct change change)
{
	for (int i = 0; i < 2; i++) {
		s = i == 0 ? cached.store : plain.store;
		CHECK_INT(execute(&(struct request){.op = op,
						    .changes = &change,
						    .nchanges = 1})
				  .code,
			  0);
		CHECK_INT(store_sync(s), 0);
	}
}

static struct slice key_of(unsigned row)
{
	static char key[16];

	(void)snprintf(key, sizeof(key), "%c:%u", row < 2400 ? 'a' : 'b', row);
	return slice_str(key);
}

static void put(unsigned row, struct slice value)
{
	write_both(OP_SET, (struct change){.key = key_of(row), .value = value});
}

/* ---- answers ---- */

static void describe(const struct searched_store *x,
		     const struct search_query *q, struct buf *out)
{
	struct reply reply;

	s = x->store;
	engine_of(x->engine)->filters = 0; /* as a new process has */
	reply = execute(&(struct request){
		.op = OP_SEARCH_FULL_TEXT, .search = q, .rights = user});
	if (reply.code != 0) {
		buf_printf(out, "%d: %s", reply.code, err_text());
		return;
	}
	buf_printf(out, "%" PRIu64 " matches", (uint64_t)reply.count);
	for (size_t i = 0; i < reply.nhits; i++) {
		const struct search_text *text = reply.hits[i].text;

		buf_append_char(out, ' ');
		buf_append_slice(out, reply.hits[i].key);
		if (text == nullptr || text->group == SEARCH_GROUP_NONE)
			continue;
		buf_printf(out, " %.0f %" PRIu64 " %" PRIu64 " ",
			   reply.hits[i].score, text->summed, text->skipped);
		buf_append_slice(out, text->value);
	}
}

/* Returns whether the query was answered. */
static bool compare(struct search_query q)
{
	struct buf want = {}, got = {};
	bool is_answered;

	describe(&plain, &q, &want);
	describe(&cached, &q, &got);
	if (!slice_eq(buf_slice(&want), buf_slice(&got)))
		test_fail(__FILE__, __LINE__,
			  "seed %" PRIu64 ": %.*s, not %.*s", seed,
			  (int)MIN(got.len, 300), got.data,
			  (int)MIN(want.len, 300), want.data);
	is_answered = *want.data != '-';
	buf_release(&want);
	buf_release(&got);
	return is_answered;
}

/* ---- random sheets and questions ---- */

static void add_odd_value(struct buf *b, unsigned oddity)
{
	/* The later ones cause more refusals. */
	static const char *const odd[] = {"null",
					  "\"\"",
					  "[]",
					  "[5,700,5]",
					  "[null,1]",
					  "5.00",
					  "\"5\"",
					  "-0.25",
					  "1e2",
					  "1e-9",
					  "9e17",
					  "999999999999.5",
					  "\"N/A\"",
					  "{\"z\":1}",
					  "true",
					  "\"007\"",
					  "\"3.10\"",
					  "\"3.1\"",
					  "\"t\\u006fwn1\"",
					  "\"4 kg\"",
					  "\"2026-01-05\""};

	buf_append_str(b, odd[draw(MIN(oddity, countof(odd)))]);
}

static void add_member(struct buf *b, unsigned member, unsigned oddity)
{
	static const char *const names[] = {"city", "n", "price", "day",
					    "tags"};

	buf_printf(b, ",\"%s\":", names[member]);
	if (oddity != 0 && draw(150) == 0)
		add_odd_value(b, oddity);
	else if (member == 0)
		buf_printf(b, "\"town%u%*s\"", draw(9),
			   draw(300) == 0 ? 300 : 0, "");
	else if (member == 1)
		buf_printf(b, "%u", draw(600));
	else if (member == 2)
		buf_printf(b, "%u.%02u", draw(2000), draw(100));
	else if (member == 3)
		buf_printf(b, "\"2026-%02u-%02u%s\"", 1 + draw(3), 1 + draw(3),
			   draw(9) == 0 ? "T00:00:00Z" : "");
	else
		buf_printf(b, draw(9) != 0 ? "[\"t%u\",\"t%u\"]" : "[\"t%u\"]",
			   draw(5), draw(60));
}

static void put_row(unsigned row, unsigned oddity)
{
	static const char *const others[] = {"plain oak", "\xff\x01",
					     "[{\"n\":7,\"city\":\"town1\"}]",
					     "{\"n\":1,\"n\":599}", "[]"};
	struct buf b = {};

	if (draw(100) == 0) {
		put(row, slice_str(PICK(others)));
		return;
	}
	buf_printf(&b, "{\"id\":%u,\"wood\":\"%s\"", row,
		   draw(3) == 0 ? "oak" : "elm");
	for (unsigned member = 0; member < 5; member++)
		if (draw(30) != 0)
			add_member(&b, member, oddity);
	buf_append_char(&b, '}');
	put(row, buf_slice(&b));
	buf_release(&b);
}

static struct slice maybe(const char *text)
{
	return text != nullptr ? slice_str(text) : (struct slice){};
}

static struct search_query draw_query(struct slice where[static 4])
{
	static const char *const conditions[] = {
		"city=town1", "city=town2",  "city!=town3", "city~*n[45]",
		"city>town6", "!city",	     "city",	    "n=5",
		"n=100",      "n>550",	     "n<=5",	    "n!=7",
		"!n",	      "n=7",	     "n=3.1",	    "n=N/A",
		"n=null",     "n=price",     "n>id",	    "price>1,500",
		"price<3.1",  "price>1.500", "day=2026-02", "day>2026-02-01",
		"day~*01",    "tags=t1",     "tags=t2",	    "tags!=t0",
		"!tags",      "tags",	     "id=77",	    "cty=town1",
		"n.z=1",      "n=599",	     "n<3",	    "n=005",
		"price>1990", "price=7.50",  "id=2026",	    "id<=20",
		"tags=t33",   "tags>t58",    "city=",	    "city!~town*"};
	static const char *const sorts[] = {
		"n",	   "-n",	   "price",   "-price",
		"day",	   "-day,id",	   "city,-n", "tags",
		"text(n)", "n,text(city)", "absent"};
	static const char *const groups[] = {
		nullptr,      "city",		"n",	     "tags",
		"month(day)", "city,year(day)", "tags,city", "price,id,n"};
	static const char *const summaries[] = {
		"sum(n)", "avg(price),min(price)", "min(day),max(day)",
		"max(n),sum(price)", "min(city),max(tags)"};
	static const char *const prefixes[] = {"", "", "", "a:", "b:", "a:1"};
	static const uint64_t limits[] = {1, 3, 40, UINT64_MAX};
	struct search_query q = {.where = where,
				 .nwhere = draw(4),
				 .prefix = slice_str(PICK(prefixes)),
				 .limit = PICK(limits)};
	const unsigned kind = draw(6);

	q.nwhere += kind == 0;
	for (size_t i = 0; i < q.nwhere; i++) {
		where[i] = slice_str(PICK(conditions));
		q.alternatives |= i != 0 && draw(2) == 0 ? 1U << i : 0;
	}
	if (kind == 1 || kind == 2)
		q.sort = slice_str(PICK(sorts));
	else if (kind != 0)
		q.count_by = maybe(groups[kind == 3   ? 1 + draw(7)
					  : kind == 4 ? draw(4)
						      : draw(8)]);
	if (kind == 4)
		q.sum = slice_str(draw(2) == 0 ? "n" : "price");
	if (kind == 5)
		q.summaries = slice_str(PICK(summaries));
	return q;
}

static unsigned count_caches(void)
{
	struct buf names = {};
	unsigned n = 0;

	CHECK_INT(directory_list(simfs_fs(cached.sim), "/db", &names), 0);
	NAMES_FOREACH (name, &names)
		n += segment_name_is_cache(name);
	buf_release(&names);
	return n;
}

static void ask_about_random_sheet(unsigned oddity, unsigned rounds)
{
	struct slice where[4];
	struct rights *limited;
	unsigned answered = 0;

	CHECK_INT(rights_new(&limited, slice_str("user r:a:1 r:b:")), 0);
	begin();
	for (unsigned row = 0; row < KEYS; row++)
		put_row(row, row < KEYS / 2 && oddity > 12 ? 12 : oddity);
	for (unsigned i = 0; i < rounds; i++) {
		user = draw(8) == 0 ? limited : nullptr;
		answered += compare(draw_query(where));
		user = nullptr;
		put_row(draw(KEYS), oddity);
		write_both(OP_DELETE, (struct change){.key = key_of(draw(KEYS)),
						      .kind = CHANGE_DELETE});
	}
	CHECK(answered > rounds / 4 && answered < rounds);
	CHECK(count_caches() >= 2);
	rights_free(limited);
	end();
}

static void caches_change_no_answer_and_no_refusal(void)
{
	ask_about_random_sheet(0, 150);
	ask_about_random_sheet(12, 150);
	ask_about_random_sheet(99, 150);
}

static void caches_change_no_answer_for_many_sheets(void)
{
	for (unsigned oddity = 1; oddity < 24; oddity += 2)
		ask_about_random_sheet(oddity, 300);
}

/* The plain store has an index with all members. */
static void words_with_a_filter_agree_with_an_index_of_members(void)
{
	struct slice where[4];

	begin();
	for (unsigned row = 0; row < KEYS; row++)
		put_row(row, 12);
	searching_expect_filter(plain.engine);
	for (unsigned i = 0; i < 100; i++) {
		struct search_query q = draw_query(where);
		struct buf want = {}, got = {};

		q.text = slice_str(draw(2) == 0 ? "oak" : "t1 -elm");
		/* Scores depend on how the index is divided. */
		q.limit *= search_groups(&q) || q.sort.data != nullptr;
		describe(&plain, &q, &want);
		describe(&cached, &q, &got);
		if (*want.data == '-') /* it may name another culprit */
			CHECK(*got.data == '-');
		else
			CHECK(slice_eq(buf_slice(&want), buf_slice(&got)));
		buf_release(&want);
		buf_release(&got);
		put_row(draw(KEYS), 12);
	}
	CHECK(!engine_words_have_members(engine_of(cached.engine)));
	end();
}

/* One part of the index covers several segments, whose first rows have the same
 * offset. */
static void words_with_a_filter_find_the_first_row_of_each_segment(void)
{
	struct slice where = slice_str("n>0");
	struct buf got = {};
	char value[256];

	begin();
	for (unsigned row = 0; row < KEYS; row++) {
		(void)snprintf(value, sizeof(value),
			       "{\"n\":%u,\"w\":\"%200s\"}", row, "oak");
		put(row, slice_str(value));
	}
	describe(&plain,
		 &(struct search_query){.text = slice_str("oak"),
					.where = &where,
					.nwhere = 1,
					.limit = 1},
		 &got);
	CHECK(slice_has_prefix(buf_slice(&got), slice_str("2999 matches")));
	buf_release(&got);
	end();
}

/* The first rows are too short for a column of each of their members. */
static void an_import_caches_only_members_that_it_has_seen_in_all_rows(void)
{
	struct slice where;
	struct log_view *view;
	char text[512];

	begin();
	for (unsigned row = 0; row < 900; row++) {
		(void)snprintf(text, sizeof(text), "{\"f%u\":1,\"x\":\"%*s\"}",
			       row % 30, row < 300 ? 0 : 250, "");
		put(row, slice_str(text));
	}
	CHECK_INT(log_view_open(&view, cached.store, VIEW_LOG), 0);
	column_build(&(struct column_order){
		.scope = &(struct scope){.view = view},
		.home = &engine_of(cached.engine)->setup.home,
		.most = UINT64_MAX});
	log_view_close(view);
	CHECK_INT(count_caches(), 1);
	for (unsigned member = 0; member < 30; member++) {
		(void)snprintf(text, sizeof(text), "f%u=1", member);
		where = slice_str(text);
		engine_of(cached.engine)->asked = 0;
		CHECK(compare(
			(struct search_query){.where = &where, .nwhere = 1}));
	}
	end();
}

/* ---- the files ---- */

constexpr unsigned PLAIN_ROWS = 1500;

static void ask_everyday_questions(void)
{
	struct slice where[] = {slice_str("n>=20"), slice_str("tags=t1"),
				slice_str("tags=t2"), slice_str("n<9")};

	CHECK(compare((struct search_query){.where = where, .nwhere = 1}));
	CHECK(compare((struct search_query){
		.where = where + 2, .nwhere = 2, .limit = 9}));
	CHECK(compare((struct search_query){
		.where = where, .nwhere = 3, .alternatives = 4}));
	CHECK(compare((struct search_query){.count_by = slice_str("tags"),
					    .prefix = slice_str("a:"),
					    .limit = 9}));
	CHECK(compare((struct search_query){
		.count_by = slice_str("g"),
		.summaries = slice_str("sum(n),min(n),max(n)"),
		.limit = 9}));
	CHECK(compare(
		(struct search_query){.sort = slice_str("-n"), .limit = 3}));
}

static void begin_cached(void)
{
	char value[96];

	begin();
	for (unsigned row = 0; row < PLAIN_ROWS; row++) {
		(void)snprintf(
			value, sizeof(value),
			"{\"g\":%u,\"n\":%u.5,\"tags\":[\"t%u\",\"t%u\"]}",
			row % 7, row, row % 3, row % 5);
		put(row, slice_str(value));
	}
	ask_everyday_questions();
	ask_everyday_questions();
	CHECK_INT(count_caches(), 1);
}

#define CACHE "/db/0000000000000001.col"

static void everyday_questions_do_not_read_the_rows(void)
{
	const struct segment *seg;
	const char *at;

	begin_cached();
	seg = cached.store->segs.active;
	at = memmem(seg->base, seg->durable, ":700.5", strlen(":700.5"));
	CHECK(at != nullptr);
	CHECK_INT(simfs_damage(cached.sim, "/db/0000000000000001.log",
			       (uint64_t)(at - seg->base), 1),
		  0);
	ask_everyday_questions();
	/* A result is always verified. */
	s = cached.store;
	CHECK_INT(execute(&(struct request){
				  .op = OP_SEARCH_FULL_TEXT,
				  .search =
					  &(struct search_query){
						  .where =
							  &(struct slice){
								  "n=700.5", 7},
						  .nwhere = 1,
						  .limit = 1}})
			  .code,
		  KV_EDAMAGED);
	end();
}

static void a_cache_hides_the_rows_of_other_databases(void)
{
	begin_cached();
	write_both(OP_SET,
		   (struct change){.key = slice_str(DATABASE_PREFIX "01:a:1"),
				   .value = slice_str("{\"g\":1,\"n\":9999}")});
	CHECK_INT(fs_unlink(simfs_fs(cached.sim), CACHE), 0);
	ask_everyday_questions();
	CHECK_INT(count_caches(), 1);
	end();
}

static void a_damaged_cache_changes_no_answer(void)
{
	static char sound[1 << 17], now[1 << 17];
	struct fs *fs;
	ssize_t size;

	begin_cached();
	fs = simfs_fs(cached.sim);
	size = fs_read(fs, CACHE, sound, sizeof(sound));
	CHECK(size > 0 && (size_t)size < sizeof(sound));
	for (ssize_t at = 0; at < size; at += at < 200 ? 8 : 1021) {
		CHECK_INT(fs_replace(fs, "/db", CACHE, sound, (size_t)size), 0);
		CHECK_INT(simfs_damage(cached.sim, CACHE, (uint64_t)at, 1), 0);
		ask_everyday_questions();
	}
	/* Damage that a query meets is repaired by the next. */
	CHECK_INT(simfs_damage(cached.sim, CACHE, 2 * COLUMN_BLOCK, 1), 0);
	ask_everyday_questions();
	CHECK_INT(fs_read(fs, CACHE, now, sizeof(now)), size);
	CHECK(now[2 * COLUMN_BLOCK] != (sound[2 * COLUMN_BLOCK] ^ 1));
	end();
}

/* A copy of a directory shares the store's id, and then goes its own way. */
static void the_cache_of_another_history_is_not_used(void)
{
	struct log_view *view;
	struct column_file *f;
	struct view_segment other;
	const struct secondary_home *home;
	static char bytes[1 << 18];

	begin_cached();
	home = &engine_of(cached.engine)->setup.home;
	CHECK_INT(log_view_open(&view, cached.store, VIEW_LOG), 0);
	other = view->segments[cached.store->segs.active->slot];
	f = column_file_open(home, &other);
	CHECK(f != nullptr);
	other.durable = f->end - 1;
	CHECK(column_file_open(home, &other) == nullptr);
	other.durable = f->end;
	other.base = memcpy(bytes, other.base, other.durable);
	bytes[get_le64(f->bytes + 16)] ^= 1;
	CHECK(column_file_open(home, &other) == nullptr);
	column_file_close(f);
	log_view_close(view);
	end();
}

static void a_cache_goes_with_its_segment(void)
{
	static char filler[1 << 17];

	begin_cached();
	for (unsigned i = 0; i < 40; i++)
		put(0, slice_of(filler, sizeof(filler)));
	for (unsigned row = 0; row < PLAIN_ROWS; row++)
		put(row, slice_str("x"));
	CHECK_INT(store_maintain(cached.store), 0);
	CHECK(segments_numbered(&cached.store->segs, 1) == nullptr);
	CHECK_INT(count_caches(), 0);
	end();
}

static void a_cache_leaves_the_reserve_of_the_store_alone(void)
{
	struct fs *fs;

	begin_cached();
	fs = simfs_fs(cached.sim);
	CHECK_INT(fs_unlink(fs, CACHE), 0);
	simfs_limit(cached.sim, UINT64_MAX);
	simfs_limit(cached.sim,
		    UINT64_MAX - fs_room(fs, "/") +
			    secondary_reserve(
				    &engine_of(cached.engine)->setup.home));
	ask_everyday_questions();
	CHECK_INT(count_caches(), 0);
	end();
}

TEST_MAIN(T(caches_change_no_answer_and_no_refusal),
	  T_FULL(caches_change_no_answer_for_many_sheets),
	  T(words_with_a_filter_agree_with_an_index_of_members),
	  T(words_with_a_filter_find_the_first_row_of_each_segment),
	  T(an_import_caches_only_members_that_it_has_seen_in_all_rows),
	  T(everyday_questions_do_not_read_the_rows),
	  T(a_cache_hides_the_rows_of_other_databases),
	  T(a_damaged_cache_changes_no_answer),
	  T(the_cache_of_another_history_is_not_used),
	  T(a_cache_goes_with_its_segment),
	  T(a_cache_leaves_the_reserve_of_the_store_alone))
