/*
 * verdict.c - see verdict.h.
 */
#include "cli/load/verdict.h"

#include "cli/records.h"
#include "types/part.h"

#include <assert.h>

/* A part's count may be unknown, and only the reader knows if more follow. */
static bool is_same_part(struct slice a, struct slice b)
{
	struct part x = {}, y = {};

	return part_open(&x, a) && part_open(&y, b) && x.type == y.type &&
	       slice_eq(x.elements, y.elements) &&
	       memcmp(&x.stream, &y.stream, sizeof(x.stream)) == 0;
}

bool record_is_stored(const struct change *record, const struct item *item)
{
	if (!item->found || item->damaged || item->part != record->part ||
	    item->expires_ms != record->expires_ms)
		return false;
	return record->part ? is_same_part(record->value, item->value)
			    : slice_eq(record->value, item->value) &&
				      slice_eq(record->vector, item->vector);
}

int verdict_print(struct out *out, enum verdict verdict, struct slice key)
{
	static const char *const words[VERDICTS] = {
		[VERDICT_ADD] = "add",
		[VERDICT_CHANGE] = "change",
		[VERDICT_UNFINISHED] = "change",
		[VERDICT_DELETE] = "delete",
	};

	assert(words[verdict] != nullptr);
	buf_printf(&out->buf, "%s\t", words[verdict]);
	record_escape(&out->buf, key);
	buf_append_char(&out->buf, '\n');
	return out_step(out);
}
