/*
 * scan.c - see scan.h. A table of 16 bytes fits in a register, so one byte
 * shuffle looks up four dimensions of 16 or 32 codes.
 */
#include "search/vector/scan.h"

#include "base/algo/prefetch.h"

#include <math.h>

#ifdef __x86_64__
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

/* Four entries add up in 8 bits, and those of KV_VECTOR_MAX dimensions in 16.
 * Rounding them adds less than 1% to the error. */
#define ENTRY_MAX 63

/* The sine of the angle between a random vector and its signs, sqrt(1 - 2/pi).
 */
#define SIGNS_SINE 0.603f

/* Covers the rounding of norms and scales. */
#define SLACK 1e-4f

/* Two points in the unit ball, with room for rounding. */
#define SQUARE_DISTANCE_MAX 4.1f

static void fill_table(uint8_t table[16], const float p[4], float per_step)
{
	float low[4] = {0, p[0], p[1], p[0] + p[1]};
	float high[4] = {0, p[2], p[3], p[2] + p[3]};
	float least = (p[0] - fabsf(p[0]) + p[1] - fabsf(p[1]) + p[2] -
		       fabsf(p[2]) + p[3] - fabsf(p[3])) /
		      2;

	for (unsigned i = 0; i < 4; i++)
		for (unsigned j = 0; j < 4; j++)
			table[4 * i + j] =
				(uint8_t)((high[i] + low[j] - least) *
						  per_step +
					  0.5f);
}

bool probe_init(struct probe *p, const float *query, struct slice mean,
		float errors)
{
	unsigned dims = (unsigned)vector_dims(mean);
	float square = 0, total = 0, widest = SLACK, root = sqrtf((float)dims);

	for (unsigned i = 0; i < dims; i += 4) {
		float width = 0;

		for (unsigned j = i; j < i + 4; j++) {
			float x = query[j] - vector_get(mean, j);

			square += x * x;
			width += fabsf(x);
		}
		total += width;
		widest = width > widest ? width : widest;
	}
	if (isnan(square) || square > SQUARE_DISTANCE_MAX)
		return false;
	for (unsigned i = 0; i < dims; i += 4) {
		float x[4];

		for (unsigned j = 0; j < 4; j++)
			x[j] = query[i + j] - vector_get(mean, i + j);
		fill_table(p->tables[i / 4], x, ENTRY_MAX / widest);
	}
	p->dims = dims;
	p->base = 1 - square / 2 + SLACK;
	p->step = 2 * widest / ENTRY_MAX / root * CODE_UNIT;
	p->margin = errors * SIGNS_SINE * sqrtf(square) / root * CODE_UNIT;
	p->bias = p->margin - total / root * CODE_UNIT;
	return true;
}

static float number_at(const char *numbers, size_t i)
{
	return (float)get_le16(numbers + 2 * i);
}

float probe_lower(const struct probe *p, const char *block, unsigned i,
		  float upper)
{
	float scale = number_at(block + block_scales(p->dims), i);

	return upper - 2 * (scale * p->margin + SLACK);
}

static uint32_t bounds_of(const struct probe *p, const char *block,
			  const uint16_t *sums, float least,
			  float *restrict bounds)
{
	const char *norms = block + block_norms(p->dims);
	const char *scales = block + block_scales(p->dims);
	uint32_t found = 0;

	for (unsigned i = 0; i < BLOCK_CODES; i++) {
		float norm = number_at(norms, i);

		bounds[i] = p->base -
			    norm * norm * (CODE_UNIT * CODE_UNIT / 2) +
			    number_at(scales, i) *
				    (p->step * (float)sums[i] + p->bias);
		found |= (uint32_t)(bounds[i] >= least) << i;
	}
	return found;
}

uint32_t scan_portable(const struct probe *p, const char *block, float least,
		       float bounds[BLOCK_CODES])
{
	const uint8_t *codes = (const uint8_t *)block;
	uint16_t sums[BLOCK_CODES] = {0};

	for (unsigned t = 0; t < p->dims / 4; t += 2, codes += BLOCK_CODES)
		for (unsigned i = 0; i < BLOCK_CODES; i++)
			sums[i] = (uint16_t)(sums[i] +
					     p->tables[t][codes[i] & 15] +
					     p->tables[t + 1][codes[i] >> 4]);
	return bounds_of(p, block, sums, least, bounds);
}

#ifdef __x86_64__

#define AVX2 __attribute__((target("avx2")))

/* The hardware prefetcher stops at each page boundary. */
#define PREFETCH_BYTES 4096u

AVX2 static inline __m128i load_16(const void *at)
{
	return _mm_loadu_si128(at);
}

AVX2 static inline __m256 to_floats(__m128i numbers)
{
	return _mm256_cvtepi32_ps(_mm256_cvtepu16_epi32(numbers));
}

/* Eight dimensions of all codes. */
AVX2 static inline __m256i look_up(const uint8_t (*tables)[16],
				   const char *codes)
{
	__m256i bits = _mm256_loadu_si256((const void *)codes);
	__m256i nibble = _mm256_set1_epi8(15);
	__m256i low = _mm256_broadcastsi128_si256(load_16(tables[0]));
	__m256i high = _mm256_broadcastsi128_si256(load_16(tables[1]));

	return _mm256_add_epi8(
		_mm256_shuffle_epi8(low, bits & nibble),
		_mm256_shuffle_epi8(high, _mm256_srli_epi16(bits, 4) & nibble));
}

/* Of the eight codes from `first` on. */
AVX2 static inline uint32_t bounds_avx2(const struct probe *p,
					const char *block, size_t first,
					__m128i sums, float least,
					float *bounds)
{
	const char *at = block + 2 * first;
	__m256 norm = to_floats(load_16(at + block_norms(p->dims)));
	__m256 scale = to_floats(load_16(at + block_scales(p->dims)));
	__m256 all = p->base - norm * norm * (CODE_UNIT * CODE_UNIT / 2) +
		     scale * (p->step * to_floats(sums) + p->bias);

	_mm256_storeu_ps(bounds + first, all);
	return (uint32_t)_mm256_movemask_ps(
		       _mm256_cmp_ps(all, _mm256_set1_ps(least), _CMP_GE_OQ))
	       << first;
}

/* Adding pairs of bytes as 16-bit numbers gives even + 256 * odd. */
AVX2 static uint32_t scan_avx2(const struct probe *p, const char *block,
			       float least, float bounds[BLOCK_CODES])
{
	__m256i even = _mm256_setzero_si256(), odd = even, low, high;
	const char *codes = block;

	for (unsigned t = 0; t < p->dims / 4; t += 4, codes += 64) {
		__m256i sum = _mm256_add_epi8(
			look_up(p->tables + t, codes),
			look_up(p->tables + t + 2, codes + BLOCK_CODES));

		cache_prefetch(codes + PREFETCH_BYTES);
		even = _mm256_add_epi16(even, sum);
		odd = _mm256_add_epi16(odd, _mm256_srli_epi16(sum, 8));
	}
	cache_prefetch(codes + PREFETCH_BYTES);
	cache_prefetch(codes + PREFETCH_BYTES + 64);
	even = _mm256_sub_epi16(even, _mm256_slli_epi16(odd, 8));
	low = _mm256_unpacklo_epi16(even, odd);
	high = _mm256_unpackhi_epi16(even, odd);
	return bounds_avx2(p, block, 0, _mm256_castsi256_si128(low), least,
			   bounds) |
	       bounds_avx2(p, block, 8, _mm256_castsi256_si128(high), least,
			   bounds) |
	       bounds_avx2(p, block, 16, _mm256_extracti128_si256(low, 1),
			   least, bounds) |
	       bounds_avx2(p, block, 24, _mm256_extracti128_si256(high, 1),
			   least, bounds);
}

scan_fn *scan_choose(void)
{
	return __builtin_cpu_supports("avx2") ? scan_avx2 : scan_portable;
}

#elif defined(__aarch64__)

/* Eight dimensions of 16 codes. */
static inline uint8x16_t look_up(const uint8_t (*tables)[16], const char *codes)
{
	uint8x16_t bits = vld1q_u8((const uint8_t *)codes);

	return vaddq_u8(
		vqtbl1q_u8(vld1q_u8(tables[0]), vandq_u8(bits, vdupq_n_u8(15))),
		vqtbl1q_u8(vld1q_u8(tables[1]), vshrq_n_u8(bits, 4)));
}

static uint32_t scan_neon(const struct probe *p, const char *block, float least,
			  float bounds[BLOCK_CODES])
{
	uint16x8_t s0 = vdupq_n_u16(0), s1 = s0, s2 = s0, s3 = s0;
	uint16_t sums[BLOCK_CODES];
	const char *codes = block;

	for (unsigned t = 0; t < p->dims / 4; t += 4, codes += 64) {
		const uint8_t (*tables)[16] = p->tables + t;
		uint8x16_t low = vaddq_u8(look_up(tables, codes),
					  look_up(tables + 2, codes + 32));
		uint8x16_t high = vaddq_u8(look_up(tables, codes + 16),
					   look_up(tables + 2, codes + 48));

		s0 = vaddw_u8(s0, vget_low_u8(low));
		s1 = vaddw_high_u8(s1, low);
		s2 = vaddw_u8(s2, vget_low_u8(high));
		s3 = vaddw_high_u8(s3, high);
	}
	vst1q_u16(sums, s0);
	vst1q_u16(sums + 8, s1);
	vst1q_u16(sums + 16, s2);
	vst1q_u16(sums + 24, s3);
	return bounds_of(p, block, sums, least, bounds);
}

/* Every AArch64 processor that runs Linux has NEON. */
scan_fn *scan_choose(void)
{
	return scan_neon;
}

#else

scan_fn *scan_choose(void)
{
	return scan_portable;
}

#endif
