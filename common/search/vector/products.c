/*
 * products.c - see products.h. In C for all processors, and once more for those
 * with AVX2, where it is six times faster.
 */
#include "search/vector/products.h"

static uint32_t in_c(const int16_t *a, const int8_t *b, unsigned dims,
		     const float *scales, float least, float *scores)
{
	uint32_t above = 0;

	for (unsigned i = 0; i < PRODUCTS; i++, b += dims) {
		int32_t sum = 0;

		for (unsigned j = 0; j < dims; j++)
			sum += a[j] * b[j];
		scores[i] = (float)sum * scales[i];
		above |= (uint32_t)(scores[i] > least) << i;
	}
	return above;
}

#ifdef __x86_64__
#include <immintrin.h>

#define AVX2 __attribute__((target("avx2")))

/* Eight sums, each over the eight numbers of one vector. */
AVX2 static inline __m256i add_up(const __m256i s[PRODUCTS])
{
	__m256i low = _mm256_hadd_epi32(_mm256_hadd_epi32(s[0], s[1]),
					_mm256_hadd_epi32(s[2], s[3]));
	__m256i high = _mm256_hadd_epi32(_mm256_hadd_epi32(s[4], s[5]),
					 _mm256_hadd_epi32(s[6], s[7]));

	return _mm256_add_epi32(_mm256_permute2x128_si256(low, high, 0x20),
				_mm256_permute2x128_si256(low, high, 0x31));
}

AVX2 static uint32_t in_avx2(const int16_t *a, const int8_t *b, unsigned dims,
			     const float *scales, float least, float *scores)
{
	__m256i sums[PRODUCTS] = {0};
	__m256 all;

	for (unsigned j = 0; j < dims; j += 16) {
		__m256i x = _mm256_loadu_si256((const __m256i_u *)(a + j));

		for (unsigned i = 0; i < PRODUCTS; i++) {
			__m128i y = _mm_loadu_si128(
				(const __m128i_u *)(b + i * dims + j));

			sums[i] = _mm256_add_epi32(
				sums[i],
				_mm256_madd_epi16(x, _mm256_cvtepi8_epi16(y)));
		}
	}
	all = _mm256_mul_ps(_mm256_cvtepi32_ps(add_up(sums)),
			    _mm256_loadu_ps(scales));
	_mm256_storeu_ps(scores, all);
	return (uint32_t)_mm256_movemask_ps(
		_mm256_cmp_ps(all, _mm256_set1_ps(least), _CMP_GT_OQ));
}
#endif

uint32_t products_above(const int16_t *a, const int8_t *b, unsigned dims,
			const float *scales, float least,
			float scores[PRODUCTS])
{
#ifdef __x86_64__
	if (__builtin_cpu_supports("avx2"))
		return in_avx2(a, b, dims, scales, least, scores);
#endif
	return in_c(a, b, dims, scales, least, scores);
}
