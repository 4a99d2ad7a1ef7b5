/*
 * cmd_bitfield.c - BITFIELD and BITFIELD_RO: big-endian integers of any width
 * at any bit of a string.
 */
#include "proto/resp/types/cmd_bits.h"

#include "base/number.h"
#include "proto/resp/events.h"
#include "txn/pace.h"

#include <sys/param.h>

/* Holds any field plus any increment, and the nine bytes of a field. */
__extension__ typedef __int128 wide;

enum overflow { OVERFLOW_WRAP, OVERFLOW_SAT, OVERFLOW_FAIL, OVERFLOWS };

struct step {
	enum { STEP_GET, STEP_SET, STEP_INCRBY } op;
	enum overflow overflow;
	bool is_signed;
	unsigned width;
	uint64_t offset;
	int64_t operand;
};

struct plan {
	struct step *steps;
	size_t n;
	size_t len; /* that the writes need; 0: there are none */
};

/* ---- parsing; false: the error has been written ---- */

static bool read_type(struct call *c, struct slice word, struct step *s)
{
	int64_t width;

	s->is_signed = slice_has_prefix(word, slice_str("i"));
	if ((s->is_signed || slice_has_prefix(word, slice_str("u"))) &&
	    int_from_text(slice_from(word, 1), &width) && width >= 1 &&
	    width <= 63 + s->is_signed) {
		s->width = (unsigned)width;
		return true;
	}
	resp_error(c->out, "ERR Invalid bitfield type. Use something like i16 "
			   "u8. Note that u64 is not supported but i64 is.");
	return false;
}

static bool read_overflow(struct call *c, struct slice word, enum overflow *o)
{
	static const char *const names[] = {"wrap", "sat", "fail"};

	for (*o = OVERFLOW_WRAP; *o < OVERFLOWS; ++*o)
		if (word_is(word, names[*o]))
			return true;
	resp_error(c->out, "ERR Invalid OVERFLOW type specified");
	return false;
}

/* The step that begins at word i. */
static bool read_step(struct call *c, size_t i, struct step *s)
{
	size_t left = c->argc - i - 1;

	if (word_is(c->argv[i], "get") && left >= 2) {
		s->op = STEP_GET;
	} else if (word_is(c->argv[i], "set") && left >= 3) {
		s->op = STEP_SET;
	} else if (word_is(c->argv[i], "incrby") && left >= 3) {
		s->op = STEP_INCRBY;
	} else {
		call_syntax_error(c);
		return false;
	}
	return read_type(c, c->argv[i + 1], s) &&
	       call_bit_offset(c, c->argv[i + 2], s->width, &s->offset) &&
	       (s->op == STEP_GET || call_int(c, i + 3, &s->operand));
}

static size_t end_byte(const struct step *s)
{
	return (s->offset + s->width + 7) / 8;
}

static bool read_plan(struct call *c, struct plan *p)
{
	struct step s = {0};

	for (size_t i = 2; i < c->argc;) {
		if (word_is(c->argv[i], "overflow") && i + 1 < c->argc) {
			if (!read_overflow(c, c->argv[i + 1], &s.overflow))
				return false;
			i += 2;
			continue;
		}
		if (!read_step(c, i, &s))
			return false;
		if (s.op != STEP_GET)
			p->len = MAX(p->len, end_byte(&s));
		p->steps[p->n++] = s;
		i += s.op == STEP_GET ? 3 : 4;
	}
	if (p->len == 0 || c->command->flags & CMD_WRITE)
		return call_check_length(c, p->len);
	resp_error(c->out, "ERR BITFIELD_RO only supports the GET subcommand");
	return false;
}

/* ---- fields ---- */

/* The bytes that the field touches. */
static wide load(struct txn *t, const struct item *item, const struct step *s)
{
	size_t at = s->offset / 8, len = end_byte(s) - at;
	struct slice value = txn_read_at(t, item, at, len);
	wide bytes = 0;

	for (size_t i = 0; i < len; i++)
		bytes = bytes << 8 |
			(i < value.len ? (unsigned char)value.data[i] : 0);
	return bytes;
}

static unsigned shift_of(const struct step *s)
{
	return (unsigned)(8 * end_byte(s) - s->offset - s->width);
}

static wide mask_of(const struct step *s)
{
	return ((wide)1 << s->width) - 1;
}

static wide least_of(const struct step *s)
{
	return s->is_signed ? -((wide)1 << (s->width - 1)) : 0;
}

static wide wrap(const struct step *s, wide n)
{
	return ((n - least_of(s)) & mask_of(s)) + least_of(s);
}

/* False: it overflows, and that is to fail. */
static bool compute(const struct step *s, wide old, wide *next)
{
	wide least = least_of(s), most = least + mask_of(s);
	wide n = s->op == STEP_INCRBY ? old + s->operand
		 : s->is_signed	      ? (wide)s->operand
				      : (wide)(uint64_t)s->operand;

	*next = s->overflow == OVERFLOW_SAT ? MAX(least, MIN(n, most))
					    : wrap(s, n);
	return *next == n || s->overflow != OVERFLOW_FAIL;
}

/* Refreshes *item. */
static bool write_bytes(struct call *c, struct item *item, size_t at,
			struct slice bytes)
{
	return call_done(c,
			 txn_write_at(c->txn, c->argv[1], item, at, bytes)) &&
	       txn_get_string(c->txn, c->argv[1], item);
}

static bool store(struct call *c, struct item *item, const struct step *s,
		  wide n)
{
	wide bytes = (load(c->txn, item, s) & ~(mask_of(s) << shift_of(s))) |
		     (n & mask_of(s)) << shift_of(s);
	size_t at = s->offset / 8, len = end_byte(s) - at;
	char room[9];

	for (size_t i = len; i-- > 0; bytes >>= 8)
		room[i] = (char)(bytes & 0xff);
	return write_bytes(c, item, at, slice_of(room, len));
}

/* Returns whether it has changed the string. */
static bool run_step(struct call *c, struct item *item, const struct step *s)
{
	wide old = wrap(s, load(c->txn, item, s) >> shift_of(s)), next = old;

	if (s->op != STEP_GET && !compute(s, old, &next)) {
		call_null(c);
		return false;
	}
	resp_integer(c->out, (int64_t)(s->op == STEP_INCRBY ? next : old));
	return next != old && store(c, item, s, next);
}

void cmd_bitfield(struct call *c)
{
	struct plan p = {
		.steps = call_alloc(c, (c->argc / 3 + 1) * sizeof(*p.steps))};
	struct item item = {0};
	bool creates, changed;

	if (p.steps == NULL || !read_plan(c, &p))
		return;
	creates = !(p.len != 0 ? txn_get_string(c->txn, c->argv[1], &item)
			       : call_get_string(c, c->argv[1], &item));
	/* The string grows even for a write that overflows. */
	changed = c->txn->failed == 0 && p.len > item_length(&item) &&
		  write_bytes(c, &item, p.len, slice_str(""));
	resp_array(c->out, p.n);
	for (size_t i = 0; i < p.n && c->failed == 0 && c->txn->failed == 0 &&
			   !txn_pace(c->txn, 1);
	     i++)
		changed |= run_step(c, &item, &p.steps[i]);
	if (changed && c->failed == 0)
		call_string_edited(c, creates, "setbit");
}
