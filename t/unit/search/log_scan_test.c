/*
 * log_scan_test.c - a filter that reads the log, on several threads, gives the
 * answer of the index.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "search/engine.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"
#include "txn/rights.h"

#include <inttypes.h>
#include <stdcountof.h>

#define KEYS 1500u
#define PICK(list) ((list)[draw(countof(list))])

struct searched_store {
	struct simfs *sim;
	struct secondary *engine;
	struct store *store;
};

static struct searched_store indexed, scanned;
static uint64_t seed = 1;
static const struct rights *user; /* of compare() */

static unsigned draw(unsigned n)
{
	return (unsigned)random_below(&seed, n);
}

static void open_store(struct searched_store *x, bool standalone)
{
	const struct search_options search = {.standalone = standalone};
	struct store_options options = {.create = true};

	x->sim = simfs_new(256 << 20);
	CHECK(x->sim != NULL);
	CHECK_INT(search_new(&x->engine, &search), 0);
	options.fs = simfs_fs(x->sim);
	options.secondary = x->engine;
	CHECK_INT(store_open(&x->store, "/db", &options), 0);
}

static void close_store(struct searched_store *x)
{
	CHECK_INT(store_close(x->store), 0);
	search_free(x->engine);
	simfs_free(x->sim);
}

static void put_both(const char *key, struct slice value)
{
	s = indexed.store;
	CHECK_INT(set_ttl(key, value, 0), 0);
	CHECK_INT(store_sync(s), 0);
	s = scanned.store;
	CHECK_INT(set_ttl(key, value, 0), 0);
	CHECK_INT(store_sync(s), 0);
}

/* Member n has ties, an array or text, or is missing. */
static void put_row(unsigned row)
{
	static const char *const shapes[][2] = {{"\"n\":", ""},
						{"\"n\":[500,", "]"},
						{"\"n\":\"", "\""},
						{"\"other\":", ""}};
	const char *const *shape = PICK(shapes);
	char key[16], value[96];

	snprintf(key, sizeof(key), "%c:%u", "ab"[row % 2], row);
	snprintf(value, sizeof(value), "{\"g\":%u,%s%u%s,\"id\":%u}", draw(3),
		 shape[0], draw(1000), shape[1], draw(1000));
	put_both(key, slice_str(value));
}

/* Nine of these values are a log for two threads. */
static void put_filler(unsigned n)
{
	static char binary[SECONDARY_LARGE / 8] = "\xff";

	while (n-- > 0)
		put_both("filler", slice_of(binary, sizeof(binary)));
}

static void open_stores(void)
{
	open_store(&indexed, false);
	open_store(&scanned, true);
	engine_of(scanned.engine)->catalogs[CATALOG_MEMBERS].values_failed =
		true;
}

static void begin(void)
{
	open_stores();
	for (unsigned row = 0; row < KEYS; row++) {
		put_row(row);
		put_filler(row == KEYS / 2 ? 9 : 0);
	}
}

static void end(void)
{
	close_store(&indexed);
	close_store(&scanned);
}

/* A search for words that also filters completes the index. */
static void index_all(void)
{
	const struct search_query query = {.text = slice_str("absent"),
					   .sort = slice_str("id")};

	s = indexed.store;
	CHECK_INT(execute(&(struct request){.op = OP_SEARCH_FULL_TEXT,
					    .search = &query})
			  .code,
		  0);
}

/* Returns the code of both. */
static int compare(const struct search_query *query)
{
	const struct request req = {
		.op = OP_SEARCH_FULL_TEXT, .search = query, .rights = user};
	struct reply want, got;

	index_all();
	want = execute(&req);
	s = scanned.store;
	got = execute(&req);
	CHECK_INT(engine_of(scanned.engine)->catalogs[CATALOG_MEMBERS].n, 0);
	CHECK_INT(got.code, want.code);
	if (want.code != 0)
		return want.code;
	CHECK_INT(got.count, want.count);
	CHECK_INT(got.nhits, want.nhits);
	for (size_t i = 0; i < want.nhits; i++) {
		CHECK(slice_eq(got.hits[i].key, want.hits[i].key));
		CHECK(got.hits[i].score == want.hits[i].score);
		CHECK(query->sum.data == NULL ||
		      slice_eq(got.hits[i].text->value,
			       want.hits[i].text->value));
	}
	return 0;
}

/* Changes a byte of that text in the store without an index. */
static void damage(const char *text)
{
	const struct segment *seg = scanned.store->segs.active;
	const char *at = memmem(seg->base, seg->durable, text, strlen(text));
	char path[32];

	CHECK(at != NULL);
	snprintf(path, sizeof(path), "/db/%016" PRIx64 ".log",
		 seg->header.number);
	CHECK_INT(
		simfs_damage(scanned.sim, path, (uint64_t)(at - seg->base), 1),
		0);
}

static int search_code(struct search_query query)
{
	return execute(&(struct request){.op = OP_SEARCH_FULL_TEXT,
					 .search = &query})
		.code;
}

static void a_sort_that_skipped_damage_does_not_hide_it_from_the_next(void)
{
	struct search_query query = {
		.sort = slice_str("n"), .limit = 8, .skip_damaged = true};
	const struct request req = {.op = OP_SEARCH_FULL_TEXT,
				    .search = &query};

	begin();
	put_both("a:damaged", slice_str("{\"n\":-1}"));
	damage(":-1}");
	CHECK_INT(execute(&req).nhits, 8);
	query.skip_damaged = false;
	CHECK_INT(execute(&req).code, KV_EDAMAGED);
	end();
}

static void damage_fails_only_the_queries_that_could_find_it(void)
{
	struct slice where = slice_str("n<0"), quoted = slice_str("\"n\".m<0");
	struct search_query query = {.where = &where, .nwhere = 1, .limit = 8};

	begin();
	put_both("a:old", slice_str("{\"n\":-1}"));
	put_both("a:old", slice_str("{\"n\":-2}"));
	put_both("a:hit", slice_str("{\"n\":-3}"));
	damage(":-1}");
	CHECK_INT(compare(&query), 0);
	damage(":-3}");
	query.sum = slice_str("n");
	query.skip_damaged = true;
	CHECK_INT(search_code(query), 0);
	query.skip_damaged = false;
	CHECK_INT(search_code(query), KV_EDAMAGED);
	/* A name in quotes takes a pass of its own. */
	CHECK_INT(search_code(
			  (struct search_query){.where = &quoted, .nwhere = 1}),
		  KV_EDAMAGED);
	quoted.len -= strlen("<0");
	CHECK_INT(
		search_code((struct search_query){.sort = quoted, .limit = 1}),
		KV_EDAMAGED);
	CHECK_INT(search_code((struct search_query){.count_by = quoted,
						    .limit = 1}),
		  KV_EDAMAGED);
	query.prefix = slice_str("b:");
	CHECK_INT(compare(&query), 0);
	end();
}

static void groups_that_skipped_damage_do_not_hide_it_from_a_count(void)
{
	struct slice has = slice_str("g");
	struct search_query groups = {.count_by = has, .limit = 8};

	begin();
	put_both("a:damaged", slice_str("{\"g\":-1}"));
	damage(":-1}");
	CHECK_INT(search_code(groups), KV_EDAMAGED);
	groups.skip_damaged = true;
	CHECK_INT(search_code(groups), 0);
	CHECK_INT(
		search_code((struct search_query){.where = &has, .nwhere = 1}),
		KV_EDAMAGED);
	end();
}

static void sums_count_towards_the_reply_limit(void)
{
	const struct search_query query = {
		.count_by = slice_str("c"), .sum = slice_str("c2"), .limit = 8};
	struct request req = {
		.op = OP_SEARCH_FULL_TEXT, .search = &query, .reply_max = 250};

	begin();
	put_both("c:1", slice_str("{\"c\":1,\"c2\":1e300}"));
	put_both("c:2", slice_str("{\"c\":1,\"c2\":1}"));
	CHECK_INT(execute(&req).code, KV_ETOOBIG);
	req.reply_max = 1000;
	CHECK_INT(execute(&req).code, 0);
	req.reply_max = 1;
	CHECK_INT(execute(&req).code, KV_ETOOBIG);
	end();
}

static void a_binary_value_has_no_members(void)
{
	const struct search_query query = {
		.prefix = slice_str("c:"), .sum = slice_str("n"), .limit = 1};
	const struct request req = {.op = OP_SEARCH_FULL_TEXT,
				    .search = &query};
	/* Only its vector makes it a document. */
	static const float vector[] = {1};
	struct change binary = {
		.key = slice_str("c:2"),
		.value = slice_str("{\"n\":2,\"t\":\"\xff\x01\"}"),
		.vector = slice_of(vector, sizeof(vector))};
	const struct request write = {
		.op = OP_SET, .changes = &binary, .nchanges = 1};

	begin();
	put_both("c:1", slice_str("{\"n\":1}"));
	for (int i = 0; i < 2; i++) {
		s = i == 0 ? indexed.store : scanned.store;
		CHECK_INT(execute(&write).code, 0);
		CHECK_INT(store_sync(s), 0);
		CHECK(slice_eq(execute(&req).hits->text->value,
			       slice_str("1")));
	}
	end();
}

static void a_scan_finds_the_documents_of_the_index(void)
{
	static const float vector[] = {1};
	struct change binary = {.key = slice_str("binary"),
				.value = slice_str("{\"n\":\"\xff\x01\"}"),
				.vector = slice_of(vector, sizeof(vector))};
	/* A vector also creates a system key, which is no document. */
	const struct request req = {
		.op = OP_SET, .changes = &binary, .nchanges = 1};
	struct slice where = slice_str("!g");
	const struct search_query query = {
		.where = &where, .nwhere = 1, .limit = 8};

	begin();
	s = indexed.store;
	CHECK_INT(execute(&req).code, 0);
	s = scanned.store;
	CHECK_INT(execute(&req).code, 0);
	put_both("quotes", slice_str("{\"\\\"a\\\"\":{\"b\":1}}"));
	CHECK_INT(compare(&query), 0);
	where = slice_str("\"a\".b=1");
	CHECK_INT(compare(&query), 0);
	end();
}

static void groups_with_one_hash_stay_apart(void)
{
	const struct search_query query = {.count_by = slice_str("c"),
					   .limit = 8};

	begin();
	/* As scalars, these two collide in hash_index_hash(). */
	put_both("c:1", slice_str("{\"c\":\"c142651\"}"));
	put_both("c:2", slice_str("{\"c\":\"c36889\"}"));
	CHECK_INT(compare(&query), 0);
	end();
}

/* Values that a glimpse or a layout could misread. */
static void add_value(struct buf *b, bool is_odd)
{
	static const char *const odd[] = {
		"{\"city\":\"t\\u006fwn7\",\"n\":1e2}",
		"{\"cit\\u0079\":\"town7\",\"\\u006e\":100.0}",
		"{\"city\":[\"town1\",\"town7\"],\"n\":[5,\"100\"]}",
		"{\"city\":\"town1\",\"city\" : \"town7\",\"n\":-0.5}",
		"{\"old\":{\"city\":\"town7\",\"n\":\"late\"},\"n\":3}",
		"{\"old.city\":\"town7\",\"capacity\":\"town7\"}",
		"{\"city\":\"town7\",\"n\":100,}",
		"{\"city\":\"town2\",\"n\":9}{\"city\":\"town7\",\"n\":9}",
		"[{\"city\":\"town7\",\"n\":null,\"g\":1}]",
		"the \"city\": \"town7\" and \"n\": 100 are no JSON",
		"{\"city\":\"town7\",\"n\":100,\"x\":\"\xff\x01\"}",
		"{\"note\":\"no members that are asked for\"}"};
	const char *space = draw(50) == 0 ? " " : "";

	if (is_odd)
		buf_append_str(b, PICK(odd));
	else
		buf_printf(b,
			   "{\"g\":%u,\"city\":%s\"town%u\",\"n\":%u%s,\"x\":"
			   "\"%*s\"}",
			   draw(3), space, draw(12), draw(200),
			   draw(9) == 0 ? ".25" : "", 1000 + (int)draw(200),
			   "");
}

#define BULK_ROWS 9000u

/* One record, in which the second thread has to find an item. */
static void put_bulk(void)
{
	static struct change rows[BULK_ROWS];
	static struct buf values[BULK_ROWS];
	static char keys[BULK_ROWS][16];
	const struct request req = {
		.op = OP_BULK_SET, .changes = rows, .nchanges = BULK_ROWS};

	for (unsigned i = 0; i < BULK_ROWS; i++) {
		(void)snprintf(keys[i], sizeof(keys[i]), "k%u", i);
		add_value(&values[i], draw(20) == 0);
		rows[i] = (struct change){.key = slice_str(keys[i]),
					  .value = buf_slice(&values[i])};
	}
	for (int i = 0; i < 2; i++) {
		s = i == 0 ? indexed.store : scanned.store;
		CHECK_INT(execute(&req).code, 0);
		CHECK_INT(store_sync(s), 0);
	}
	for (unsigned i = 0; i < BULK_ROWS; i++)
		buf_release(&values[i]);
}

static int compare_filter(const char *first, const char *second, bool either)
{
	struct slice where[] = {slice_str(first),
				slice_str(second != NULL ? second : "")};

	return compare(&(struct search_query){.where = where,
					      .nwhere = 1 + (second != NULL),
					      .alternatives = either ? 2 : 0,
					      .limit = BULK_ROWS});
}

static int compare_sort(const char *by)
{
	return compare(
		&(struct search_query){.sort = slice_str(by), .limit = 5});
}

/* Without a condition, the store with an index would read its log too. */
static int compare_sums(const char *by, uint64_t limit)
{
	struct slice any[] = {slice_str("g"), slice_str("!g")};

	return compare(&(struct search_query){
		.where = any,
		.nwhere = 2,
		.alternatives = 2,
		.count_by = by != NULL ? slice_str(by) : slice_of(NULL, 0),
		.sum = slice_str("n"),
		.limit = limit});
}

static void values_of_every_shape_are_filtered_as_by_the_index(void)
{
	static const char *const conditions[] = {
		"city=town7", "city!=town7",	"n=100", "n>190",
		"n<0",	      "old.city=town7", "!city", "old",
		"n=3.2",      "city>town8"};

	open_stores();
	put_bulk();
	for (size_t i = 0; i < countof(conditions); i++) {
		CHECK_INT(compare_filter(conditions[i], NULL, false), 0);
		CHECK_INT(compare_filter(conditions[i], PICK(conditions),
					 i % 2 != 0),
			  0);
	}
	CHECK_INT(compare_sort("n"), 0);
	CHECK_INT(compare_sort("-n"), 0);
	CHECK_INT(compare_sort("-city,n"), 0);
	CHECK_INT(compare_sums("city", UINT64_MAX), 0);
	CHECK_INT(compare_sums("city", 3), 0);
	CHECK_INT(compare_sums(NULL, 1), 0);
	end();
}

static void a_late_value_that_no_filter_selects_still_causes_its_refusal(void)
{
	open_stores();
	put_bulk();
	put_both("code", slice_str("{\"city\":\"town1\",\"n\":\"0999\"}"));
	CHECK_INT(compare_filter("city=town7", "n=999", false), KV_EDATA);
	put_both("version", slice_str("{\"city\":\"town1\",\"n\":\"3.20\"}"));
	CHECK_INT(compare_filter("city=town7", "n=3.2", false), 0);
	put_both("other", slice_str("{\"city\":\"town1\",\"n\":\"3.2\"}"));
	CHECK_INT(compare_filter("city=town7", "n=3.2", false), KV_EDATA);
	put_both("word", slice_str("{\"city\":\"town1\",\"n\":\"twelve\"}"));
	CHECK_INT(compare_filter("n>190", NULL, false), KV_EDATA);
	CHECK_INT(compare_filter("n>190", "city=town7", false), 0);
	CHECK_INT(compare_sums("city", UINT64_MAX), KV_EDATA);
	put_both("code", slice_str("{}"));
	CHECK_INT(compare_sort("n"), 0);
	put_both("code", slice_str("{\"n\":\"4 kg\"}"));
	CHECK_INT(compare_sort("n"), KV_EDATA);
	end();
}

/* They sort as numbers unless words are the majority. */
static void words_that_a_sort_has_dismissed_still_count(void)
{
	char key[16], value[64];

	open_stores();
	for (unsigned i = 0; i < 1400; i++) {
		(void)snprintf(key, sizeof(key), "k%u", i);
		(void)snprintf(value, sizeof(value),
			       i < 1000 ? "{\"g\":1,\"n\":\"word%04u\"}"
					: "{\"g\":1,\"n\":\"%u\"}",
			       i);
		put_both(key, slice_str(value));
	}
	CHECK_INT(compare_sort("n"), 0);
	end();
}

/* Each number is the least so far, so the first thread dismisses none. */
static void words_that_only_a_later_thread_has_dismissed_still_count(void)
{
	char key[16], value[64];

	open_stores();
	for (unsigned i = 0; i < 1400; i++) {
		(void)snprintf(key, sizeof(key), "k%u", i);
		(void)snprintf(value, sizeof(value),
			       i < 400 ? "{\"g\":1,\"n\":\"%u\"}"
				       : "{\"g\":1,\"n\":\"word%04u\"}",
			       i < 400 ? 2000 - i : i);
		put_filler(i == 400 ? 9 : 0);
		put_both(key, slice_str(value));
	}
	CHECK_INT(compare_sort("n"), 0);
	end();
}

static void a_value_that_holds_items_is_not_read_as_them(void)
{
	static char nested[SECONDARY_LARGE + 4096];
	const struct stored_item item = {.key = slice_str("ghost"),
					 .value = slice_str("{\"g\":1}"),
					 .version = 2};
	size_t size = item_size(&item);

	for (size_t at = 0; at + size <= sizeof(nested); at += size)
		item_encode(nested + at, &item);
	open_stores();
	put_both("before", slice_str("{\"g\":1}"));
	put_both("8-letter", slice_of(nested, sizeof(nested)));
	put_both("after", slice_str("{\"g\":1}"));
	CHECK_INT(compare_filter("g=1", NULL, false), 0);
	end();
}

/* A string's bytes decide most equalities, unless it has an escape. */
static void an_equality_finds_every_spelling_of_its_string(void)
{
	static const char *const cities[] = {"\"Évry\"",
					     "\"\\u00c9vry\"",
					     "[\"York\",\"\\u00c9vry\"]",
					     "\"Evry\"",
					     "\"\\u0045vry\"",
					     "\"\\\"Evry\"",
					     "\"\"",
					     "7",
					     "\"7\""};
	static const struct {
		const char *condition;
		uint64_t count;
	} asked[] = {{"city=Évry", 3},
		     {"city=Evry", 2},
		     {"city=\"7\"", 2},
		     {"city=7", 2}};
	struct slice where;
	const struct search_query query = {.where = &where, .nwhere = 1};
	const struct request req = {.op = OP_SEARCH_FULL_TEXT,
				    .search = &query};
	char key[16], value[64];

	begin();
	for (size_t i = 0; i < countof(cities); i++) {
		snprintf(key, sizeof(key), "c:%zu", i);
		snprintf(value, sizeof(value), "{\"city\":%s}", cities[i]);
		put_both(key, slice_str(value));
	}
	for (size_t i = 0; i < countof(asked); i++) {
		where = slice_str(asked[i].condition);
		CHECK_INT(compare(&query), 0);
		CHECK_INT(execute(&req).count, asked[i].count);
	}
	end();
}

/* Each query differs from the last in one respect. */
static void any_sequence_of_queries_agrees_with_the_index(void)
{
	static const char *const sorts[] = {"n", "-n",	 "id",	  "-id",
					    "g", "g,id", "-g,-n", "-g"};
	static const char *const conditions[] = {"g=1",	  "g!=0", "n>900",
						 "id<20", "!n",	  "n>\"5\""};
	static const char *const prefixes[] = {"", "a:", "b:1"};
	static const uint64_t limits[] = {0, 1, 8, 16, 17, 300};
	struct slice where[2] = {slice_str("g=1"), slice_str("id<20")};
	struct search_query query = {
		.sort = slice_str("n"), .where = where, .limit = 8};
	unsigned rounds = 800;
	struct rights *limited;

	CHECK_INT(rights_new(&limited, slice_str("user r:a:1 r:b:")), 0);
	begin();
	for (unsigned round = 0; round < rounds; round++) {
		unsigned what = draw(12);

		if (what == 0)
			put_row(draw(KEYS));
		else if (what == 1)
			query.prefix = slice_str(PICK(prefixes));
		else if (what == 2)
			query.offset = draw(2) != 0 ? PICK(limits) : 0;
		else if (what == 3)
			query.nwhere = draw(3);
		else if (what == 4)
			where[draw(2)] = slice_str(PICK(conditions));
		else if (what < 8)
			query.limit = PICK(limits);
		else if (what < 11)
			query.sort = slice_str(PICK(sorts));
		query.alternatives = query.nwhere == 2 ? 2 * draw(2) : 0;
		user = draw(8) == 0 ? limited : NULL;
		CHECK_INT(compare(&query), 0);
	}
	user = NULL;
	rights_free(limited);
	end();
}

TEST_MAIN(T(a_sort_that_skipped_damage_does_not_hide_it_from_the_next),
	  T(damage_fails_only_the_queries_that_could_find_it),
	  T(groups_that_skipped_damage_do_not_hide_it_from_a_count),
	  T(sums_count_towards_the_reply_limit),
	  T(a_binary_value_has_no_members),
	  T(a_scan_finds_the_documents_of_the_index),
	  T(groups_with_one_hash_stay_apart),
	  T(values_of_every_shape_are_filtered_as_by_the_index),
	  T(a_late_value_that_no_filter_selects_still_causes_its_refusal),
	  T(words_that_a_sort_has_dismissed_still_count),
	  T(words_that_only_a_later_thread_has_dismissed_still_count),
	  T(a_value_that_holds_items_is_not_read_as_them),
	  T(an_equality_finds_every_spelling_of_its_string),
	  T_FULL(any_sequence_of_queries_agrees_with_the_index))
