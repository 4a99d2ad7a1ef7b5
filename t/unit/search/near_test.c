/*
 * near_test.c - vector search, against brute force.
 */
#include "base/random.h"
#include "search/vector/codes.h"
#include "search/vector/rotation.h"
#include "search/vector/scan.h"
#include "search_store.h"

#include <math.h>
#include <stdcountof.h>
#include <stdlib.h>

#define MOST 40000u
#define K 10u

static float *stored; /* the vector of key i; zeros: it has none */
static unsigned dims, count;
static uint64_t seed;

typedef void shape_fn(float *v);

static float gauss(uint64_t *state)
{
	return (float)(sqrt(-2 * log(1 - random_unit(state))) *
		       cos(2 * M_PI * random_unit(state)));
}

static void uniform(float *v)
{
	for (unsigned i = 0; i < dims; i++)
		v[i] = gauss(&seed);
}

/* Twenty clusters far from the origin, at any length. */
static void clustered(float *v)
{
	uint64_t centre = random_below(&seed, 20);
	float length = powf(10, (float)random_below(&seed, 70) - 35);

	for (unsigned i = 0; i < dims; i++)
		v[i] = (3 + gauss(&centre) + gauss(&seed) / 2) * length;
}

static void sparse(float *v)
{
	memset(v, 0, dims * sizeof(*v));
	for (unsigned i = 0; i < 3; i++)
		v[random_below(&seed, dims)] = gauss(&seed);
}

static struct slice encoded(const float *v)
{
	static char room[VECTOR_BYTES_MAX];
	struct slice vector;

	CHECK_INT(vector_from_floats(v, dims, room, &vector), 0);
	return vector;
}

static struct slice key_of(unsigned i)
{
	static char key[16];

	snprintf(key, sizeof(key), "%c%u", i % 50 == 0 ? 'r' : 'k', i);
	return slice_str(key);
}

static void apply(struct change *c)
{
	struct request req = {.op = OP_SET, .changes = c, .nchanges = 1};

	CHECK_INT(execute(&req).code, 0);
}

/* NULL: a value without a vector. */
static void put(unsigned i, shape_fn *shape)
{
	struct change c = {.kind = CHANGE_SET,
			   .key = key_of(i),
			   .value = slice_str(i % 50 == 0 ? "{\"r\":1}" : "v")};
	float *v = stored + (size_t)i * dims;

	memset(v, 0, dims * sizeof(*v));
	if (shape != NULL) {
		shape(v);
		c.vector = encoded(v);
	}
	apply(&c);
}

/* Key i has a vector if i is a multiple of `every`. */
static void fill(unsigned n, unsigned d, shape_fn *shape, unsigned every)
{
	free(stored);
	stored = calloc((size_t)n * d, sizeof(*stored));
	CHECK(stored != NULL);
	dims = d;
	count = n;
	seed = n + d;
	for (unsigned i = 0; i < n; i++)
		put(i, i % every == 0 ? shape : NULL);
}

/* NaN: key i has no vector. */
static double cosine(const float *a, unsigned i)
{
	const float *b = stored + (size_t)i * dims;
	double ab = 0, aa = 0, bb = 0;

	for (unsigned j = 0; j < dims; j++) {
		ab += (double)a[j] * b[j];
		aa += (double)a[j] * a[j];
		bb += (double)b[j] * b[j];
	}
	return bb != 0 ? ab / sqrt(aa * bb) : NAN;
}

static int descending(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x < y) - (x > y);
}

static unsigned number_of(struct slice key)
{
	unsigned n = 0;

	for (size_t i = 1; i < key.len; i++)
		n = 10 * n + (unsigned)(key.data[i] - '0');
	CHECK(n < count);
	return n;
}

/* Checks the scores and their order; returns the share of the true top. */
static double recall_of(const float *v, const char *prefix, size_t limit)
{
	static double all[MOST];
	struct search_query q = {.kind = SEARCH_SIMILAR,
				 .near = encoded(v),
				 .prefix = slice_str(prefix),
				 .limit = limit};
	struct slice rare = slice_str("r=1");
	struct search_result r;
	size_t n = 0, right = 0;

	for (unsigned i = 0; i < count; i++) {
		all[n] = cosine(v, i);
		n += !isnan(all[n]) && (*prefix == '\0' || i % 50 == 0);
	}
	qsort(all, n, sizeof(*all), descending);
	if (*prefix == '=') { /* the same keys, by a condition */
		q.prefix.len = 0;
		q.where = &rare;
		q.nwhere = 1;
	}
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.nhits, n < limit ? n : limit);
	for (size_t i = 0; i < r.nhits; i++) {
		double exact = cosine(v, number_of(r.hits[i].key));

		CHECK(*prefix == '\0' || *r.hits[i].key.data == 'r');
		CHECK(fabs(r.hits[i].score - exact) < 1e-12);
		CHECK(i == 0 || r.hits[i].score <= r.hits[i - 1].score);
		right += exact >= all[r.nhits - 1] - 1e-12;
	}
	return (double)right / (double)r.nhits;
}

static double recall(shape_fn *shape, const char *prefix, size_t limit,
		     unsigned queries)
{
	float v[KV_VECTOR_MAX];
	double sum = 0;

	for (unsigned i = 0; i < queries; i++) {
		shape(v);
		sum += recall_of(v, prefix, limit);
	}
	return sum / queries;
}

static void a_small_store_is_searched_exactly(void)
{
	static const unsigned sizes[] = {1, 5, 31, 32, 33, 1000};

	for (size_t i = 0; i < countof(sizes); i++) {
		begin();
		fill(sizes[i], 19, uniform, 1);
		CHECK(recall(uniform, "", K, 10) == 1);
		end();
	}
}

static void codes_work_in_any_dimension(void)
{
	static const unsigned all[] = {1, 2, 3, 63, 65, 384, KV_VECTOR_MAX};

	for (size_t i = 0; i < countof(all); i++) {
		begin();
		fill(1500, all[i], uniform, all[i] == KV_VECTOR_MAX ? 10 : 1);
		CHECK(recall(uniform, "", K, 10) >= 0.99);
		end();
	}
}

static void recall_holds_for_each_shape_of_data(void)
{
	static shape_fn *const shapes[] = {uniform, clustered, sparse};

	for (size_t i = 0; i < countof(shapes); i++) {
		begin();
		fill(17000, 64, shapes[i], 1);
		CHECK(recall(shapes[i], "", K, 30) >= 0.98);
		CHECK(recall(shapes[i], "r", K, 30) >= 0.98);
		CHECK(recall(shapes[i], "=", K, 5) == 1);
		end();
	}
}

static void a_large_limit_ranks_more_than_one_list_of_candidates(void)
{
	begin();
	fill(MOST, 4, uniform, 1);
	CHECK(recall(uniform, "", SIZE_MAX, 1) == 1);
	CHECK(recall(uniform, "", MOST - 100, 1) >= 0.999);
	end();
}

static void replaced_vectors_are_not_found(void)
{
	begin();
	fill(3000, 32, clustered, 3);
	CHECK(recall(clustered, "", K, 10) >= 0.99);
	for (unsigned i = 0; i < count; i += 2)
		put(i, i % 4 == 0 ? clustered : NULL);
	CHECK(recall(clustered, "", K, 10) >= 0.99);
	reopen();
	CHECK(recall(clustered, "", K, 10) >= 0.99);
	end();
}

/* Each vector is about a page. */
static void a_cold_search_announces_its_few_reads(void)
{
	struct search_query q = {.kind = SEARCH_SIMILAR, .limit = K};
	struct simfs *other = simfs_new(0);
	struct search_result r;
	struct simfs_reads reads;

	begin();
	fill(2000, 1000, clustered, 1);
	CHECK_INT(store_sync(s), 0);
	q.near = encoded(stored);
	CHECK_INT(ask(&q, &r).code, 0);
	simfs_evict(sim);
	CHECK_INT(ask(&q, &r).code, 0);
	reads = simfs_reads(sim);
	simfs_evict(other);
	simfs_free(other);
	CHECK_INT(r.nhits, K);
	CHECK(reads.prefetched >= K && reads.prefetched < 500);
	CHECK(4 * reads.faults < reads.prefetched);
	end();
}

static void constant(float *v)
{
	for (unsigned i = 0; i < dims; i++)
		v[i] = 1;
}

static void equal_vectors_come_in_a_stable_order(void)
{
	struct search_query q = {.kind = SEARCH_SIMILAR, .limit = 2};

	begin();
	fill(2000, 8, constant, 1);
	q.near = encoded(stored);
	CHECK_STR(found_by(&q), "r0 k1");
	q.offset = 2;
	CHECK_STR(found_by(&q), "k2 k3");
	q = (struct search_query){
		.kind = SEARCH_SIMILAR, .like = slice_str("k1"), .limit = 2};
	CHECK_STR(found_by(&q), "r0 k2");
	end();
}

/* Keys with a TTL stay in the index after they die, so one chunk has both. */
static void the_dimension_is_that_of_the_live_vectors(void)
{
	static const char old[12] = {1};
	struct search_query q = {
		.kind = SEARCH_SIMILAR, .near = {old, sizeof(old)}, .limit = K};
	struct change c = {
		.kind = CHANGE_SET, .value = slice_str("v"), .vector = q.near};

	begin();
	CHECK_STR(found_by(&q), "");
	c.expires_ms = now + 1000;
	for (unsigned i = 0; i < 40; i++) {
		c.key = key_of(i);
		apply(&c);
	}
	fill(40, 5, NULL, 1);
	fill(2000, 5, uniform, 1);
	CHECK(recall(uniform, "", K, 10) >= 0.99);
	CHECK(strstr(found_by(&q), ": 3, but the store's vectors have 5"));
	fill(2000, 5, NULL, 1);
	CHECK_STR(found_by(&q), "");
	end();
}

static void a_rotation_preserves_inner_products(void)
{
	struct rotation *r = rotation_new(100);
	char a[400] = {0}, b[400] = {0};
	struct slice both[] = {{a, sizeof(a)}, {b, sizeof(b)}};
	double ab = 0, aa = 0, most = 0;
	const lanes *x;

	CHECK(r != NULL);
	vector_put(a, 99, 1e-45f);
	vector_put(b, 99, 3e37f);
	vector_put(b, 7, 4e37f);
	x = rotation_apply(r, both, 2);
	for (unsigned i = 0; i < rotated_dims(100); i++) {
		ab += x[i][0] * x[i][1];
		aa += x[i][0] * x[i][0];
		most = fmax(most, fabsf(x[i][0]));
	}
	free(r);
	CHECK(fabs(aa - 1) < 1e-5 && fabs(ab - 0.6) < 1e-5 && most < 0.35);
}

/* Every byte is tried, so a sanitizer sees any read beyond the attachment. */
static void a_truncated_group_is_refused(void)
{
	size_t size = 8 + 64 * 4 + 2 * block_size(64) + 2 * 33ull;
	struct code_group g;

	for (size_t len = 0; len <= size; len++) {
		char *bytes = calloc(1, len + (len == 0));
		struct slice rest = slice_of(bytes, len), same = rest;

		CHECK(bytes != NULL);
		if (len >= 8) {
			put_le32(bytes, 3);
			put_le32(bytes + 4, 33);
		}
		CHECK(!codes_next(&same, 32, &g));
		CHECK_INT(codes_next(&rest, 100, &g), len == size);
		free(bytes);
	}
}

TEST_MAIN(T(a_small_store_is_searched_exactly), T(codes_work_in_any_dimension),
	  T_FULL(recall_holds_for_each_shape_of_data),
	  T(a_large_limit_ranks_more_than_one_list_of_candidates),
	  T(replaced_vectors_are_not_found),
	  T(a_cold_search_announces_its_few_reads),
	  T(equal_vectors_come_in_a_stable_order),
	  T(the_dimension_is_that_of_the_live_vectors),
	  T(a_rotation_preserves_inner_products),
	  T(a_truncated_group_is_refused))
