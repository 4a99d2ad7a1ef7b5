/*
 * search_damage_test.c - whatever is damaged, and whenever, a search gives the
 * right answer or an error. It gives the right one once the damage is gone.
 */
#include "base/random.h"
#include "segment/segment.h"
#include "txn/strings.h"
#include "txn/vector.h"

#include "search_store.h"

#include <xxhash.h>

#define DOCS 120u
#define QUERIES 7u
#define LARGE 20000u

static struct slice vector_of(unsigned i)
{
	static char room[VECTOR_BYTES_MAX];
	struct slice vector;

	CHECK_INT(vector_from_floats((float[]){(float)i, 50}, 2, room, &vector),
		  0);
	return vector;
}

struct patch_call {
	struct txn_call call;
	size_t offset;
	const char *text;
};

static int run_patch(struct txn_call *call, struct txn *t, struct buf *out)
{
	const struct patch_call *c = (struct patch_call *)call;
	struct item old;

	(void)out;
	CHECK(txn_get_string(t, slice_str("large"), &old));
	return txn_write_at(t, slice_str("large"), &old, c->offset,
			    slice_str(c->text));
}

static void patch(size_t offset, const char *text)
{
	struct patch_call c = {{.run = run_patch}, offset, text};
	struct buf out = {0};
	struct request req = {.op = OP_COMMAND, .call = &c.call, .out = &out};

	CHECK_INT(execute(&req).code, 0);
}

static void settle(void)
{
	CHECK_INT(store_sync(s), 0);
	for (struct store_task *task; (task = store_task_begin(s)) != NULL;) {
		store_task_run(task);
		if (store_task_end(s, task) != 0)
			break;
	}
}

/* Documents with vectors, and a chunked string whose chunks lie between them.
 */
static void fill(void)
{
	static char large[LARGE + 1];

	memset(large, ' ', LARGE);
	CHECK_INT(set("large", large), 0);
	for (unsigned i = 0; i < DOCS; i++) {
		char key[16], value[600];
		struct change c = {.vector = vector_of(i)};
		struct request req = {
			.op = OP_SET, .changes = &c, .nchanges = 1};

		snprintf(key, sizeof(key), "doc:%03u", i);
		snprintf(value, sizeof(value),
			 "{\"n\":%u,\"text\":\"word w%u\"%500s}", i, i % 7, "");
		c.key = slice_str(key);
		c.value = slice_str(value);
		CHECK_INT(execute(&req).code, 0);
		snprintf(value, sizeof(value), "word patch%03u", i);
		if (i % 10 == 9)
			patch((size_t)(i / 10 % 5) * CHUNK_BYTES, value);
		CHECK_INT(store_sync(s), 0);
	}
}

/* A hash of the hits, whatever their order; 0: damage was reported. */
static uint64_t answer(unsigned kind)
{
	struct slice word = slice_str("word"), n = slice_str("n"),
		     low = slice_str("n<60");
	struct search_query queries[QUERIES] = {
		{.text = word},
		{.text = slice_str("patch*"), .values = true},
		{.where = &low, .nwhere = 1, .sort = n},
		{.count_by = n},
		{.kind = SEARCH_SIMILAR,
		 .text = slice_str("patch099 patch109 patch119"),
		 .limit = 1},
		{.kind = SEARCH_BOTH, .text = word},
		{.kind = SEARCH_SIMILAR, .near = vector_of(3)},
	};
	struct search_result r;
	uint64_t sum = 1;
	int code;

	if (queries[kind].limit == 0)
		queries[kind].limit = 2ull * DOCS;
	code = ask(&queries[kind], &r).code;
	if (code == KV_EDAMAGED)
		return 0;
	CHECK_INT(code, 0);
	for (size_t i = 0; i < r.nhits; i++) {
		const struct search_hit *hit = &r.hits[i];

		sum += XXH3_64bits(hit->key.data, hit->key.len);
		if (!queries[kind].values)
			continue;
		if (hit->text->damaged)
			return 0;
		sum += XXH3_64bits(hit->text->value.data, hit->text->value.len);
	}
	return sum + r.total;
}

/* The places of a text in the files whose names have `kind`. */
struct places {
	const char *kind, *text;
	unsigned n;
	struct place {
		char path[64];
		uint64_t at;
	} list[4 * DOCS];
};

static void scan_file(void *arg, const char *name)
{
	static char bytes[1 << 20];
	struct places *p = arg;
	struct place place;
	struct file *f;
	ssize_t n;

	if (strstr(name, p->kind) == NULL)
		return;
	snprintf(place.path, sizeof(place.path), "/db/%s", name);
	CHECK_INT(fs_open(simfs_fs(sim), place.path, FS_READ, &f), 0);
	n = file_pread(f, bytes, sizeof(bytes), 0);
	file_close(f);
	CHECK(n >= 0);
	for (const char *at = bytes;
	     p->n < 4 * DOCS && (at = memmem(at, (size_t)(bytes + n - at),
					     p->text, strlen(p->text))) != NULL;
	     at++) {
		place.at = (uint64_t)(at - bytes);
		p->list[p->n++] = place;
	}
}

static struct place place_of(const char *kind, const char *text, uint64_t nth)
{
	struct places p = {.kind = kind, .text = text};

	CHECK_INT(fs_list(simfs_fs(sim), "/db", scan_file, &p), 0);
	CHECK(p.n != 0);
	return p.list[nth % p.n];
}

static void flip(struct place p)
{
	CHECK_INT(simfs_damage(sim, p.path, p.at, 8), 0);
}

static void damage_in_the_log_changes_no_answer(void)
{
	unsigned refused = 0;

	for (uint64_t round = 0; round < test_rounds(160); round++) {
		struct search_options o = {.backlog = 2000,
					   .dims = round % 2 * 64};
		uint64_t seed = round, right[QUERIES];
		struct place p;

		begin_with(&o);
		fill();
		for (unsigned i = 0; i < QUERIES; i++)
			CHECK((right[i] = answer(i)) != 0);
		if (random_below(&seed, 2) == 0) { /* without an index */
			end();
			begin_with(&o);
			fill();
		}
		/* In a value, a key, or the header of an item or record. */
		p = place_of(".log", round % 4 < 2 ? "patch" : "doc:",
			     random_below(&seed, 1000));
		p.at += random_below(&seed, 100) - 80;
		flip(p);
		for (unsigned i = 0; i < 2 * QUERIES; i++) {
			uint64_t found = answer(i % QUERIES);

			CHECK(found == 0 || found == right[i % QUERIES]);
			refused += found == 0;
			if (i == QUERIES - 1)
				settle();
		}
		/* Compaction may have deleted the file. */
		CHECK(simfs_damage(sim, p.path, p.at, 8) == 0 ||
		      answer(0) == right[0]);
		for (unsigned i = 0; i < QUERIES; i++)
			CHECK(answer(i) == right[i]);
		end();
	}
	CHECK(refused != 0);
}

static void a_damaged_segment_index_hides_no_chunk(void)
{
	for (unsigned nth = 0; nth < 3; nth++) {
		uint64_t right;

		begin();
		fill();
		settle();
		right = answer(1);
		flip(place_of(".idx", "kv:#", nth));
		CHECK(right != 0 && answer(1) == right);
		end();
	}
}

static void a_chunk_with_a_damaged_key_is_not_replaced_by_an_older_one(void)
{
	struct place p;

	begin();
	fill();
	p = place_of(".log", "word patch109", 0);
	p.at -= CHUNK_KEY_BYTES;
	flip(p);
	CHECK(strstr(find("patch059"), "is incomplete") != NULL);
	flip(p);
	CHECK_STR(find("patch059"), "");
	CHECK_STR(find("patch109"), "large");
	end();
}

static void a_damaged_value_fails_only_searches_that_could_find_it(void)
{
	struct search_query q = {.text = slice_str("patch109"), .limit = 9};

	begin();
	fill();
	flip(place_of(".log", "\"n\":115,", 0));
	q.prefix = slice_str("l");
	CHECK_STR(found_by(&q), "large");
	q.prefix = slice_str("");
	CHECK(strstr(found_by(&q), "'doc:115' is damaged") != NULL);
	q.skip_damaged = true;
	CHECK_STR(found_by(&q), "large");
	CHECK_INT(set("doc:115", "new"), 0);
	CHECK_STR(find("patch109"), "large");
	end();
}

static void a_substitute_is_indexed(void)
{
	struct stored_item item;
	struct buf bytes = {0};
	unsigned slot, n;
	uint64_t offset;

	begin();
	three_documents();
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_know_live(s), 0);
	CHECK_INT(store_locate(s, slice_str("doc2"), &slot, &offset), 0);
	CHECK_INT(store_item_bytes(s, slice_str("doc2"), &bytes), 0);
	CHECK(item_decode(bytes.data, bytes.len, &item));
	flip(place_of(".log", "java", 0));
	CHECK(strstr(find("java"), "is incomplete") != NULL);
	CHECK(segment_add_substitute(store_segments(s, &n)[slot], offset,
				     &item));
	CHECK_STR(find("java"), "doc2");
	CHECK_STR(find("machine"), "doc3");
	buf_release(&bytes);
	end();
}

static void each_search_verifies_the_index(void)
{
	struct place p;

	begin();
	fill();
	CHECK_STR(find("77"), "doc:077");
	reopen();
	p = place_of("search.", "doc:077", 0);
	for (unsigned i = 0; i < 3; i++)
		CHECK_STR(find("77"), "doc:077");
	flip(p);
	CHECK_STR(find("77"), "doc:077");
	end();
}

static void a_busy_index_is_read_from_a_verified_copy(void)
{
	struct search_stats stats;

	begin();
	fill();
	CHECK_STR(find("77"), "doc:077");
	reopen();
	for (unsigned i = 0; i < 5000; i++)
		CHECK_STR(find("77"), "doc:077");
	flip(place_of("search.", "doc:077", 0));
	CHECK_STR(find("77"), "doc:077");
	search_stats(engine, &stats);
	CHECK_INT(stats.read, 0);
	end();
}

TEST_MAIN(T(damage_in_the_log_changes_no_answer),
	  T(a_damaged_segment_index_hides_no_chunk),
	  T(a_chunk_with_a_damaged_key_is_not_replaced_by_an_older_one),
	  T(a_damaged_value_fails_only_searches_that_could_find_it),
	  T(a_substitute_is_indexed), T(each_search_verifies_the_index),
	  T(a_busy_index_is_read_from_a_verified_copy))
