/*
 * hll.c - see hll.h. The hash is MurmurHash64A. The estimator is from Otmar
 * Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017.
 */
#include "types/hll.h"

#include "base/bytes.h"

#include <math.h>
#include <sys/param.h>

#define HEADER 16u
#define INDEX_BITS 14u
#define RANK_MAX (64u - INDEX_BITS + 1)
#define SEED 0xadc83b19u

#define SPARSE_BYTES_MAX 3000u
#define SPARSE_RANK_MAX 32u
#define SHORT_ZEROS_MAX 64u
#define RUN_MAX 4u

enum { DENSE, SPARSE };

/* The count that it may cache is marked as invalid. */
static void write_header(char *room, char encoding)
{
	memcpy(room,
	       (char[HEADER]){'H', 'Y', 'L', 'L', encoding, [15] = '\x80'},
	       HEADER);
}

/* ---- reading ---- */

bool hll_has_header(struct slice string)
{
	return string.len >= HEADER &&
	       slice_has_prefix(string, slice_str("HYLL")) &&
	       (string.data[4] == SPARSE ||
		(string.data[4] == DENSE && string.len == HLL_BYTES_MAX));
}

static void merge_dense(struct hll *h, const unsigned char *p)
{
	for (uint8_t *r = h->registers; r < h->registers + HLL_REGISTERS;
	     p += 3)
		for (unsigned i = 0,
			      four = (unsigned)(p[0] | p[1] << 8 | p[2] << 16);
		     i < 4; i++, r++, four >>= 6)
			*r = (uint8_t)MAX(*r, four & 63);
}

bool hll_merge(struct hll *h, struct slice string)
{
	const unsigned char *p = (const unsigned char *)string.data;
	size_t at = 0;

	if (p[4] == DENSE) {
		h->is_dense = true;
		merge_dense(h, p + HEADER);
		return true;
	}
	for (size_t i = HEADER; i < string.len; i++) {
		unsigned rank = p[i] & 0x80 ? 1u + (p[i] >> 2 & 31) : 0;
		size_t n = p[i] & (rank != 0 ? 3 : 63);

		if ((p[i] & 0xc0) == 0x40) {
			if (++i == string.len)
				return false;
			n = n << 8 | p[i];
		}
		if (++n > HLL_REGISTERS - at)
			return false;
		for (size_t j = at; rank != 0 && j < at + n; j++)
			h->registers[j] = (uint8_t)MAX(h->registers[j], rank);
		at += n;
	}
	return at == HLL_REGISTERS;
}

/* ---- adding and counting ---- */

static uint64_t murmur(struct slice s)
{
	const uint64_t m = UINT64_C(0xc6a4a7935bd1e995);
	uint64_t h = SEED ^ s.len * m;
	char tail[8] = {0};

	for (; s.len >= 8; s = slice_from(s, 8)) {
		uint64_t k = get_le64(s.data) * m;

		h = (h ^ (k ^ k >> 47) * m) * m;
	}
	if (s.len != 0)
		h = (h ^ get_le64(memcpy(tail, s.data, s.len))) * m;
	h = (h ^ h >> 47) * m;
	return h ^ h >> 47;
}

/* An element raises one register to at least this rank. */
struct mark {
	size_t index;
	unsigned rank;
};

static struct mark mark_of(struct slice element)
{
	uint64_t hash = murmur(element);

	return (struct mark){
		hash % HLL_REGISTERS,
		1 + (unsigned)__builtin_ctzll(hash >> INDEX_BITS |
					      UINT64_C(1) << (RANK_MAX - 1))};
}

bool hll_add(struct hll *h, struct slice element)
{
	const struct mark m = mark_of(element);

	if (m.rank <= h->registers[m.index])
		return false;
	h->registers[m.index] = (uint8_t)m.rank;
	return true;
}

bool hll_is_dense(struct slice string)
{
	return hll_has_header(string) && string.data[4] == DENSE;
}

/* Four registers share three bytes. */
bool hll_add_dense(struct slice *string, char room[HLL_BYTES_MAX],
		   struct slice element)
{
	const struct mark m = mark_of(element);
	const size_t at = HEADER + m.index / 4 * 3;
	const unsigned char *p = (const unsigned char *)string->data + at;
	const unsigned shift = m.index % 4 * 6;
	unsigned four = (unsigned)(p[0] | p[1] << 8 | p[2] << 16);

	if (m.rank <= (four >> shift & 63))
		return false;
	if (string->data != room) {
		memcpy(room + HEADER, string->data + HEADER,
		       HLL_BYTES_MAX - HEADER);
		write_header(room, DENSE);
		string->data = room;
	}
	four = (four & ~(63u << shift)) | m.rank << shift;
	for (size_t i = 0; i < 3; i++, four >>= 8)
		room[at + i] = (char)four;
	return true;
}

/* Both series are summed until they no longer change. */
static double sigma(double x)
{
	double sum = x, last = -1, weight = 1;

	if (x == 1)
		return INFINITY;
	while (sum != last) {
		last = sum;
		x *= x;
		sum += x * weight;
		weight *= 2;
	}
	return sum;
}

static double tau(double x)
{
	double sum = 1 - x, last = -1, weight = 1;

	if (x == 0 || x == 1)
		return 0;
	while (sum != last) {
		last = sum;
		x = sqrt(x);
		weight /= 2;
		sum -= (1 - x) * (1 - x) * weight;
	}
	return sum / 3;
}

int64_t hll_count(const struct hll *h)
{
	const double m = HLL_REGISTERS;
	unsigned with_rank[64] = {0};
	double z, estimate;

	for (size_t i = 0; i < HLL_REGISTERS; i++)
		with_rank[h->registers[i]]++;
	z = m * tau((m - with_rank[RANK_MAX]) / m);
	for (unsigned rank = RANK_MAX - 1; rank >= 1; rank--)
		z = (z + with_rank[rank]) / 2;
	z += m * sigma(with_rank[0] / m);
	estimate = z > 0 ? M_LOG2E / 2 * m * m / z : INFINITY;
	return estimate < 0x1p63 ? llround(estimate) : INT64_MAX;
}

/* ---- writing ---- */

/* Returns the length, or 0 if it has to be dense. */
static size_t encode_sparse(const struct hll *h, char *room)
{
	size_t len = HEADER;

	for (size_t at = 0, n; at < HLL_REGISTERS; at += n) {
		unsigned rank = h->registers[at];
		size_t most = MIN(HLL_REGISTERS - at,
				  rank != 0 ? RUN_MAX : HLL_REGISTERS);

		for (n = 1; n < most && h->registers[at + n] == rank;)
			n++;
		if (rank != 0) {
			room[len++] = (char)(0x80 | (rank - 1) << 2 | (n - 1));
		} else {
			if (n > SHORT_ZEROS_MAX)
				room[len++] = (char)(0x40 | (n - 1) >> 8);
			room[len++] = (char)(n - 1);
		}
		if (rank > SPARSE_RANK_MAX || len > SPARSE_BYTES_MAX)
			return 0;
	}
	return len;
}

struct slice hll_encode(const struct hll *h, char room[HLL_BYTES_MAX])
{
	size_t len = h->is_dense ? 0 : encode_sparse(h, room);
	const uint8_t *r = h->registers;

	write_header(room, len != 0 ? SPARSE : DENSE);
	if (len != 0)
		return slice_of(room, len);
	for (len = HEADER; len < HLL_BYTES_MAX; r += 4)
		for (unsigned i = 0, four = (unsigned)(r[0] | r[1] << 6 |
						       r[2] << 12 | r[3] << 18);
		     i < 3; i++, four >>= 8)
			room[len++] = (char)four;
	return slice_of(room, len);
}
