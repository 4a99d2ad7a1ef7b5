/*
 * arguments.c - arguments that several families of commands take; see
 * command.h.
 */
#include "base/number.h"
#include "proto/resp/command.h"

#include <math.h>
#include <stdckdint.h>

#define SCAN_COUNT 10 /* examined if COUNT does not say */

/* Digits only, 64 bits; Redis takes no digit for 0. */
bool call_cursor(struct call *c, size_t i, uint64_t *cursor)
{
	struct slice word = c->argv[i];

	*cursor = 0;
	for (size_t at = 0; at < word.len; at++) {
		unsigned digit = (unsigned)(word.data[at] - '0');

		if (digit > 9 || ckd_mul(cursor, *cursor, 10) ||
		    ckd_add(cursor, *cursor, digit)) {
			resp_error(c->out, "ERR invalid cursor");
			return false;
		}
	}
	return true;
}

bool call_scan_options(struct call *c, size_t i, bool takes_type,
		       struct scan_options *o)
{
	int64_t count = SCAN_COUNT;

	*o = (struct scan_options){0};
	for (; i < c->argc && count > 0; i++) {
		bool has_argument = i + 1 < c->argc;

		if (c->command->group == GROUP_HASH &&
		    word_is(c->argv[i], "novalues")) {
			o->no_values = true;
		} else if (has_argument && word_is(c->argv[i], "count")) {
			if (!call_int(c, ++i, &count))
				return false;
		} else if (has_argument && word_is(c->argv[i], "match")) {
			o->pattern = c->argv[++i];
			o->has_pattern = !slice_eq(o->pattern, slice_str("*"));
		} else if (has_argument && takes_type &&
			   word_is(c->argv[i], "type")) {
			o->type = c->argv[++i];
			o->has_type = true;
		} else {
			break;
		}
	}
	o->count = (uint64_t)count;
	if (i == c->argc && count > 0)
		return true;
	call_syntax_error(c);
	return false;
}

bool call_timeout(struct call *c, size_t i, uint64_t *timeout_ms)
{
	long double ms;

	if (!float_from_text(c->argv[i], &ms)) {
		resp_error(c->out,
			   "ERR timeout is not a float or out of range");
		return false;
	}
	ms = ceill(ms * 1000);
	if (ms < 0) {
		resp_error(c->out, "ERR timeout is negative");
		return false;
	}
	if (ms > (long double)(INT64_MAX - (int64_t)txn_now(c->txn))) {
		resp_error(c->out, "ERR timeout is out of range");
		return false;
	}
	*timeout_ms = (uint64_t)ms;
	return true;
}
