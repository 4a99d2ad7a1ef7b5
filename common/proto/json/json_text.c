/*
 * json_text.c - see json.h and json_text.h.
 */
#include "proto/json/json_text.h"

#include "proto/json/json.h"

#include <stdckdint.h>
#include <sys/param.h>

const char *json_shown(struct slice s, char room[JSON_SHOWN_MAX])
{
	size_t n = s.len < JSON_SHOWN_MAX - 1 ? s.len : JSON_SHOWN_MAX - 1;

	for (size_t i = 0; i < n; i++)
		room[i] =
			(char)(s.data[i] >= ' ' && s.data[i] <= '~' ? s.data[i]
								    : '?');
	room[n] = '\0';
	return room;
}

void json_write_rest(struct buf *out, struct slice s)
{
	const char *end = s.data + s.len;
	char *to;

	if (s.len == 0 || json_skip_plain(s.data, end) == end) {
		to = buf_reserve(out, s.len + 4);
		if (to == NULL)
			return;
		memcpy(to, "\":\"", 3);
		if (s.len != 0)
			memcpy(to + 3, s.data, s.len);
		to[s.len + 3] = '"';
		buf_advance(out, s.len + 4);
	} else if (json_is_text(s)) {
		LITERAL(out, "\":");
		json_write_string(out, s);
	} else {
		LITERAL(out, "64\":\"");
		base64_write(out, s);
		buf_append_char(out, '"');
	}
}

void json_write_ttl(struct buf *out, uint64_t expires_ms, uint64_t now_ms)
{
	const uint64_t longest = (uint64_t)JSON_TTL_MAX_S * 1000;
	uint64_t left = expires_ms > now_ms ? expires_ms - now_ms : 1;
	unsigned ms = (unsigned)((left < longest ? left : longest) % 1000);
	char text[4] = {'.', (char)('0' + ms / 100), (char)('0' + ms / 10 % 10),
			(char)('0' + ms % 10)};
	size_t len = sizeof(text);

	buf_append_u64(out, (left < longest ? left : longest) / 1000);
	if (ms == 0)
		return;
	while (text[len - 1] == '0')
		len--;
	buf_append(out, text, len);
}

void json_write_deadline(struct buf *out, uint64_t expires_ms)
{
	const uint64_t last = UINT64_C(1) << 53; /* that a double holds */

	LITERAL(out, ",\"expires_ms\":");
	buf_append_u64(out, expires_ms < last ? expires_ms : last);
}

/* Base64 is converted in blocks of 12 bytes or 16 digits, without tables or
 * branches. The last block is padded, and takes the same way. */
typedef uint64_t words2 __attribute__((vector_size(16)));

#define LOW_6_OF_16 UINT64_C(0x003f003f003f003f)
#define LOW_12_OF_32 UINT64_C(0x00000fff00000fff)

static inline words2 little_endian(words2 w)
{
	return (words2){le64toh(w[0]), le64toh(w[1])};
}

static inline void encode_block(const char *from, char *to)
{
	uint64_t first, second;
	words2 w;
	bytes16 v;

	memcpy(&first, from, 8);
	memcpy(&second, from + 4, 8);
	w = (words2){be64toh(first) >> 16, be64toh(second) << 16 >> 16};
	w = w >> 24 | (w & 0xffffff) << 32;
	w = (w >> 12 & LOW_12_OF_32) | (w & LOW_12_OF_32) << 16;
	w = (w >> 6 & LOW_6_OF_16) | (w & LOW_6_OF_16) << 8;
	v = (bytes16)little_endian(w);
	v += 'A' + ((v > 25) & ('a' - 'Z' - 1)) - ((v > 51) & ('z' + 1 - '0')) -
	     ((v > 61) & ('9' + 1 - '+')) + ((v > 62) & ('/' - '+' - 1));
	memcpy(to, &v, 16);
}

void base64_write(struct buf *out, struct slice s)
{
	size_t len = (s.len + 2) / 3 * 4, pad = len / 4 * 3 - s.len;
	char *to = buf_reserve(out, len), last[16] = "";

	if (to == NULL)
		return;
	for (; s.len >= 12; s = slice_from(s, 12), to += 16)
		encode_block(s.data, to);
	if (s.len != 0) {
		size_t digits = (s.len + pad) / 3 * 4 - pad;

		memcpy(last, s.data, s.len);
		encode_block(last, last);
		memcpy(to, last, digits);
		memset(to + digits, '=', pad);
	}
	buf_advance(out, len);
}

/* Returns true for each character that is a digit. */
static inline bytes16 decode_block(const char *from, char *to)
{
	bytes16 v, upper, lower, number, plus, slash;
	uint64_t first, second;
	words2 w;

	memcpy(&v, from, 16);
	upper = (v > 'A' - 1) & (v < 'Z' + 1);
	lower = (v > 'a' - 1) & (v < 'z' + 1);
	number = (v > '0' - 1) & (v < '9' + 1);
	plus = v == '+';
	slash = v == '/';
	v += (upper & -'A') | (lower & (26 - 'a')) | (number & (52 - '0')) |
	     (plus & (62 - '+')) | (slash & (63 - '/'));
	w = little_endian((words2)v);
	w = (w & LOW_6_OF_16) << 6 | (w >> 8 & LOW_6_OF_16);
	w = (w & LOW_12_OF_32) << 12 | (w >> 16 & LOW_12_OF_32);
	w = w << 40 | w >> 32 << 16;
	first = htobe64(w[0]);
	second = htobe64(w[1]);
	memcpy(to, &first, 8);
	memcpy(to + 6, &second, 6);
	return upper | lower | number | plus | slash;
}

bool base64_decode(const char *from, size_t len, char *to, size_t *to_len)
{
	bytes16 valid = ~(bytes16){0};
	size_t pad, rest, n = 0;
	char last[16];

	*to_len = 0;
	if (len == 0 || len % 4 != 0)
		return len == 0;
	pad = from[len - 1] != '=' ? 0 : from[len - 2] != '=' ? 1 : 2;
	for (; len > 16; len -= 16, from += 16, n += 12)
		valid &= decode_block(from, to + n);
	memset(last, 'A', sizeof(last));
	memcpy(last, from, len - pad);
	valid &= decode_block(last, last);
	rest = len / 4 * 3 - pad;
	if (bytes16_first(~valid) != 16 || (pad != 0 && last[rest] != 0))
		return false;
	memcpy(to + n, last, rest);
	*to_len = n + rest;
	return true;
}

bool json_parse_u64(struct slice s, uint64_t *out)
{
	uint64_t v = 0;

	if (s.len == 0 || (s.data[0] == '0' && s.len != 1))
		return false;
	for (size_t i = 0; i < s.len; i++) {
		char c = s.data[i];

		if (c < '0' || c > '9' || ckd_mul(&v, v, 10) ||
		    ckd_add(&v, v, (uint64_t)(c - '0')))
			return false;
	}
	*out = v;
	return true;
}
