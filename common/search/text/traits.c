/*
 * traits.c - see traits.h.
 */
#include "search/text/traits.h"

#include "base/algo/byte_scan.h"
#include "base/bytes.h"
#include "search/text/cell.h"
#include "search/text/figure.h"

static uint32_t minor_of(struct slice decimals, bool is_string)
{
	const unsigned digit = (unsigned)(*decimals.data - '0');

	if (decimals.len == 2 && digit == 0)
		return MINOR_AMOUNT;
	if (!is_string || (decimals.len == 2 && decimals.data[1] != '0'))
		return 0;
	return (decimals.len == 1 ? MINOR_SHORT : MINOR_PADDED) << digit;
}

static uint32_t traits_of_places(int64_t places)
{
	return (places >= 1 ? SHOWS_DECIMALS : 0) |
	       (places >= 3 ? SHOWS_THOUSANDTHS : 0);
}

static uint32_t traits_with_exponent(struct slice text)
{
	struct decimal d;

	if (!scalar_parse_decimal(text, &d) || d.first == nullptr)
		return 0;
	return traits_of_places(
		d.last - d.first + 1 - d.exponent -
		(memchr(d.first, '.', (size_t)(d.last - d.first)) != nullptr));
}

struct value_traits traits_of_decimals(struct slice text, bool is_string)
{
	constexpr uint32_t TENS = MINOR_PADDED * 0b1110;
	struct value_traits t = {};
	size_t point = text.len;
	unsigned major = 0;

	for (size_t i = 0; i < text.len; i++) {
		if (text.data[i] == '.')
			point = i;
		else if (text.data[i] > '9')
			return (struct value_traits){
				.bits = traits_with_exponent(text)};
		else if (point == text.len)
			major = (10 * major) + (unsigned)(text.data[i] - '0');
	}
	if (point + 1 >= text.len)
		return t;
	t.bits = traits_of_places((int64_t)(text.len - point - 1));
	if ((t.bits & SHOWS_THOUSANDTHS) != 0 || !cell_is_digit(*text.data))
		return t;
	t.minor = minor_of(slice_from(text, point + 1), is_string);
	t.major = t.minor != 0 ? major % MAJORS : 0;
	t.bits |= (t.minor == MINOR_AMOUNT ? SHOWS_HUNDREDTHS : 0) |
		  ((t.minor & (MINOR_PADDED - 1)) != 0 ? SHOWS_TENTHS : 0) |
		  ((t.minor & TENS) != 0 ? SHOWS_TENS : 0);
	return t;
}

static struct value_traits traits_of_number(struct slice key, struct slice json)
{
	const bool is_string = *json.data == '"';
	const int size = scalar_magnitude(key);
	struct slice text = json;
	struct value_traits t;

	if (is_string) {
		text = scalar_spelling(key);
		if (text.len == 0)
			text = slice_of(json.data + 1, json.len - 2);
	}
	t = traits_of_decimals(text, is_string);
	t.bits |= SHOWS_NUMBER | (is_string ? 0 : SHOWS_BARE) |
		  (is_string && scalar_is_code(key) ? SHOWS_CODE : 0) |
		  (size > 3 ? SHOWS_THOUSAND : 0) |
		  (size <= 0 && *key.data != SCALAR_ZERO ? SHOWS_FRACTION : 0);
	return t;
}

static inline bytes16 is_digit_or_bar(bytes16 v)
{
	return ((v >= '0') & (v <= '9')) | (v == '|');
}

static inline bytes16 is_any_digit(bytes16 v)
{
	return (v >= '0') & (v <= '9');
}

static uint32_t traits_of_text(struct slice text, fact_set kind)
{
	static const uint32_t figures[] = {
		[FIGURE_ODD] = SHOWS_ODD_FIGURE,
		[FIGURE_BAND] = SHOWS_BAND,
		[FIGURE_MINUTES] = SHOWS_MINUTES,
		[FIGURE_SECONDS] = SHOWS_SECONDS,
		[FIGURE_UNIT] = SHOWS_UNIT,
	};
	const char *end = text.data + text.len;
	const char *at = byte_scan(text.data, end, is_digit_or_bar);
	uint32_t bits = (uint32_t)kind;

	if (at == end)
		return bits;
	if (memchr(at, '|', (size_t)(end - at)) != nullptr)
		bits |= SHOWS_BAR;
	if (kind == SHOWS_FIGURE)
		return bits | figures[figure_read(text).kind];
	return byte_scan(at, end, is_any_digit) != end ? bits | SHOWS_DIGITS
						       : bits;
}

struct value_traits traits_of(struct slice key, struct slice json)
{
	const fact_set kind = traits_kind(key);

	if (kind == SHOWS_NUMBER)
		return traits_of_number(key, json);
	return (struct value_traits){
		.bits = kind == SHOWS_WORD || kind == SHOWS_FIGURE
				? traits_of_text(slice_from(key, 1), kind)
				: (uint32_t)kind};
}

struct slice traits_key(struct value_traits t,
			char room[static TRAITS_KEY_BYTES])
{
	room[0] = SCALAR_END;
	put_le32(room + 1, t.bits);
	put_le32(room + 5, t.minor);
	put_le16(room + 9, t.major);
	return slice_of(room, TRAITS_KEY_BYTES);
}

struct value_traits traits_of_key(struct slice key)
{
	if (key.len != TRAITS_KEY_BYTES)
		return (struct value_traits){};
	return (struct value_traits){get_le32(key.data + 1) & SHOWS_ANYTHING,
				     get_le32(key.data + 5),
				     get_le16(key.data + 9) % MAJORS};
}

void value_profile_join(struct value_profile *p,
			const struct value_profile *other)
{
	p->traits |= other->traits;
	for (size_t i = 0; i < MAJORS; i++)
		p->minors[i] |= other->minors[i];
}

fact_set value_profile_facts(const struct value_profile *p)
{
	constexpr fact_set BOTH = SHOWS_TENTHS | SHOWS_TENS;

	for (size_t i = 0; (p->traits & BOTH) == BOTH && i < MAJORS; i++)
		if ((p->minors[i] & MINORS_SHORT) != 0 &&
		    (p->minors[i] & (MINOR_PADDED << 1 | MINOR_AMOUNT)) ==
			    MINOR_PADDED << 1)
			return p->traits | SHOWS_VERSIONS;
	return p->traits;
}
