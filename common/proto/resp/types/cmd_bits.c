/*
 * cmd_bits.c - the commands for bitmaps, except BITFIELD.
 */
#include "proto/resp/types/cmd_bits.h"

#include "base/number.h"
#include "proto/resp/events.h"
#include "proto/resp/families.h"
#include "txn/pace.h"

#include <stdckdint.h>
#include <sys/param.h>

/* Bytes between two calls of txn_pace(). */
#define STRIDE ((size_t)PACE_UNITS * PACE_UNIT_BYTES)

bool call_bit_offset(struct call *c, struct slice word, unsigned width,
		     uint64_t *offset)
{
	bool scaled = width != 0 && slice_has_prefix(word, slice_str("#"));
	int64_t n;

	if (int_from_text(slice_from(word, scaled), &n) && n >= 0 &&
	    !ckd_mul(offset, n, scaled ? width : 1) &&
	    *offset / 8 < KV_VALUE_MAX)
		return true;
	resp_error(c->out, "ERR bit offset is not an integer or out of range");
	return false;
}

static unsigned byte_at(struct slice bits, uint64_t i)
{
	return i < bits.len ? (unsigned char)bits.data[i] : 0;
}

static bool bit_at(struct slice bits, uint64_t i)
{
	return byte_at(bits, i / 8) & 0x80u >> i % 8;
}

/* ---- single bits ---- */

static void cmd_getbit(struct call *c)
{
	struct item item = {0};
	uint64_t at;

	if (!call_bit_offset(c, c->argv[2], 0, &at))
		return;
	call_get_string(c, c->argv[1], &item);
	resp_integer(c->out,
		     bit_at(txn_read_at(c->txn, &item, at / 8, 1), at % 8));
}

static void cmd_setbit(struct call *c)
{
	struct item old = {0};
	struct slice before;
	uint64_t at;
	int64_t bit;
	bool was;
	char byte;

	if (!call_bit_offset(c, c->argv[2], 0, &at))
		return;
	if (!int_from_text(c->argv[3], &bit) || (bit != 0 && bit != 1)) {
		resp_error(c->out, "ERR bit is not an integer or out of range");
		return;
	}
	txn_get_string(c->txn, c->argv[1], &old);
	before = txn_read_at(c->txn, &old, at / 8, 1);
	was = bit_at(before, at % 8);
	resp_integer(c->out, was);
	if (c->txn->failed != 0 || (was == bit && before.len != 0))
		return;
	byte = (char)(byte_at(before, 0) ^ (was != bit ? 0x80u >> at % 8 : 0));
	if (call_done(c, txn_write_at(c->txn, c->argv[1], &old, at / 8,
				      slice_of(&byte, 1))))
		call_string_edited(c, !old.found, "setbit");
}

/* ---- ranges ---- */

struct span {
	int64_t start, end; /* as given: inclusive, and negative from the end */
	bool in_bits;
};

/* From word i on: [start [end [BYTE | BIT]]]. */
static bool read_span(struct call *c, size_t i, struct span *s)
{
	*s = (struct span){.end = -1};
	if (c->argc > i + 3) {
		call_syntax_error(c);
		return false;
	}
	if ((c->argc > i && !call_int(c, i, &s->start)) ||
	    (c->argc > i + 1 && !call_int(c, i + 1, &s->end)))
		return false;
	s->in_bits = c->argc > i + 2 && word_is(c->argv[i + 2], "bit");
	if (c->argc <= i + 2 || s->in_bits || word_is(c->argv[i + 2], "byte"))
		return true;
	call_syntax_error(c);
	return false;
}

/* The bits from *from up to *to, which may be less. */
static void place_span(struct span s, size_t len, uint64_t *from, uint64_t *to)
{
	int64_t unit = s.in_bits ? 1 : 8, n = (int64_t)len * 8 / unit;
	int64_t start = s.start < 0 ? MAX(s.start + n, 0) : s.start;
	int64_t end = s.end < 0 ? MAX(s.end + n, 0) : s.end;

	*from = (uint64_t)(MIN(start, n) * unit);
	*to = (uint64_t)((MIN(end, n - 1) + 1) * unit);
}

/* Reads the bytes that have those bits, and makes both relative to the result.
 * *base is its first bit. */
static struct slice read_bits(struct txn *t, const struct item *item,
			      uint64_t *from, uint64_t *to, uint64_t *base)
{
	*base = *from / 8 * 8;
	*to = MAX(*from, *to) - *base;
	*from -= *base;
	return txn_read_at(t, item, *base / 8, (*to + 7) / 8);
}

/* Whether a whole word begins at that bit. */
static bool load_word(struct txn *t, struct slice bits, uint64_t at,
		      uint64_t to, uint64_t *word)
{
	if (at % 64 != 0 || to - at < 64)
		return false;
	if (at / 8 % STRIDE == 0 && at != 0)
		(void)txn_pace(t, PACE_UNITS);
	memcpy(word, bits.data + at / 8, sizeof(*word));
	return true;
}

static void cmd_bitcount(struct call *c)
{
	uint64_t base, at, to, word, n = 0;
	struct slice bits;
	struct item item;
	struct span s;

	if (!call_get_string(c, c->argv[1], &item)) {
		resp_integer(c->out, 0);
		return;
	}
	if (c->argc == 3) {
		call_syntax_error(c);
		return;
	}
	if (!read_span(c, 2, &s))
		return;
	place_span(s, item_length(&item), &at, &to);
	if (s.start < 0 && s.end < 0 && s.start > s.end)
		to = 0;
	bits = read_bits(c->txn, &item, &at, &to, &base);
	while (at < to && c->txn->failed == 0) {
		bool whole = load_word(c->txn, bits, at, to, &word);

		n += whole ? (unsigned)__builtin_popcountll(word)
			   : bit_at(bits, at);
		at += whole ? 64 : 1;
	}
	resp_integer(c->out, (int64_t)n);
}

static void cmd_bitpos(struct call *c)
{
	uint64_t base, from, at, to, word;
	struct slice bits;
	struct item item;
	struct span s;
	int64_t bit;

	if (!call_int(c, 2, &bit))
		return;
	if (bit != 0 && bit != 1) {
		resp_error(c->out, "ERR The bit argument must be 1 or 0.");
		return;
	}
	if (!call_get_string(c, c->argv[1], &item)) {
		resp_integer(c->out, -bit);
		return;
	}
	if (!read_span(c, 3, &s))
		return;
	place_span(s, item_length(&item), &from, &to);
	bits = read_bits(c->txn, &item, &from, &to, &base);
	for (at = from;
	     at < to && bit_at(bits, at) != bit && c->txn->failed == 0;)
		at += load_word(c->txn, bits, at, to, &word) &&
				      word == (bit ? 0 : UINT64_MAX)
			      ? 64
			      : 1;
	/* Without an end, zeros follow the string. */
	resp_integer(c->out, at < to || (from < to && bit == 0 && c->argc < 5)
				     ? (int64_t)(base + at)
				     : -1);
}

/* ---- BITOP ---- */

enum bit_op { BIT_AND, BIT_OR, BIT_XOR, BIT_NOT, BIT_OPS };

static void combine(enum bit_op op, char *restrict into,
		    const char *restrict from, size_t n)
{
	for (size_t i = 0; i < n && op == BIT_AND; i++)
		into[i] &= from[i];
	for (size_t i = 0; i < n && op == BIT_OR; i++)
		into[i] |= from[i];
	for (size_t i = 0; i < n && op >= BIT_XOR; i++)
		into[i] ^= from[i];
}

static void combine_all(struct call *c, enum bit_op op,
			const struct slice *sources, char *result, size_t len)
{
	for (size_t at = 0; at < len; at += STRIDE) {
		size_t n = MIN(STRIDE, len - at);

		memset(result + at, op == BIT_AND || op == BIT_NOT ? 0xff : 0,
		       n);
		for (size_t i = 0; i < c->argc - 3; i++) {
			struct slice part =
				slice_from(sources[i], MIN(at, sources[i].len));
			size_t has = MIN(n, part.len);

			combine(op, result + at, part.data, has);
			if (op == BIT_AND)
				memset(result + at + has, 0, n - has);
			if (txn_pace(c->txn, 1 + n / PACE_UNIT_BYTES))
				return;
		}
	}
}

/* Returns the greatest length. */
static size_t get_sources(struct call *c, struct slice *sources)
{
	size_t len = 0;

	c->txn->tells_nothing = false;
	for (size_t i = 3; i < c->argc && !txn_pace(c->txn, 1); i++) {
		struct item item = {.value = slice_str("")};

		call_get(c, c->argv[i], &item);
		sources[i - 3] = item.value;
		len = MAX(len, item.value.len);
	}
	return len;
}

static void store_result(struct call *c, struct slice value)
{
	struct slice key = c->argv[2];
	bool existed = call_key_existed(c, key);

	if (value.len != 0)
		(void)call_set_string(c, key, value, 0);
	else if (call_delete(c, key) && existed)
		call_deleted(c, key);
	resp_integer(c->out, (int64_t)value.len);
}

static void cmd_bitop(struct call *c)
{
	static const char *const names[] = {"and", "or", "xor", "not"};
	enum bit_op op = BIT_AND;
	struct slice *sources;
	char *result;
	size_t len;

	while (op < BIT_OPS && !word_is(c->argv[1], names[op]))
		op++;
	if (op == BIT_OPS) {
		call_syntax_error(c);
		return;
	}
	if (op == BIT_NOT && c->argc != 4) {
		resp_error(c->out, "ERR BITOP NOT must be called with a single "
				   "source key.");
		return;
	}
	sources = call_alloc(c, c->argc * sizeof(*sources));
	if (sources == NULL)
		return;
	len = get_sources(c, sources);
	if (c->txn->failed != 0 || (result = call_alloc(c, len + 1)) == NULL)
		return;
	combine_all(c, op, sources, result, len);
	if (c->txn->failed == 0)
		store_result(c, slice_of(result, len));
}

#define BITS(name, run, arity, flags, key_flags, since, summary)           \
	COMMAND(name, run, arity, flags, 1, 1, 1, key_flags, GROUP_BITMAP, \
		since, "", summary, NULL)

const struct command bit_commands[] = {
	BITS("bitcount", cmd_bitcount, -2, CMD_READ, RO_ACCESS, "2.6.0",
	     "Count the set bits of a string"),
	COMMAND("bitfield", cmd_bitfield, -2, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		RW_ACCESS_UPDATE | KEY_VARIABLE, GROUP_BITMAP, "3.2.0", "",
		"Read and change integers within a string",
		"a number near -2^63 saturates to the minimum, not the "
		"maximum"),
	BITS("bitfield_ro", cmd_bitfield, -2, LOOKUP, RO_ACCESS, "6.0.0",
	     "Read integers within a string"),
	COMMAND("bitop", cmd_bitop, -4, CMD_WRITE | CMD_GROWS, 2, -1, 1,
		KEY_SPECS(OW_UPDATE, RO_ACCESS), GROUP_BITMAP, "2.6.0", "",
		"Store the AND, OR, XOR or NOT of strings", NULL),
	BITS("bitpos", cmd_bitpos, -3, CMD_READ, RO_ACCESS, "2.8.7",
	     "Find the first set or clear bit of a string"),
	BITS("getbit", cmd_getbit, 3, LOOKUP, RO_ACCESS, "2.2.0",
	     "Return a bit of a string"),
	BITS("setbit", cmd_setbit, 4, CMD_WRITE | CMD_GROWS, RW_ACCESS_UPDATE,
	     "2.2.0", "Set or clear a bit of a string"),
	COMMANDS_END,
};
