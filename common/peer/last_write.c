/*
 * last_write.c - see last_write.h.
 */
#include "peer/last_write.h"

#include <inttypes.h>
#include <stdio.h>

void last_write_format(struct last_write w, struct buf *out)
{
	if (w.term == 0)
		buf_printf(out, "version %" PRIu64, w.index);
	else
		buf_printf(out, "term %" PRIu64 " entry %" PRIu64, w.term,
			   w.index);
	if (w.sum != 0)
		buf_printf(out, " sum %" PRIx64, w.sum);
}

struct last_write last_write_parse(struct slice text)
{
	struct last_write w = {0};
	char line[64];

	(void)snprintf(line, sizeof(line), "%.*s", (int)text.len, text.data);
	/* NOLINTBEGIN(cert-err34-c): last_write_format() has written it */
	if (sscanf(line, "term %" SCNu64 " entry %" SCNu64, &w.term,
		   &w.index) == 2 ||
	    sscanf(line, "version %" SCNu64 " sum %" SCNx64, &w.index,
		   &w.sum) >= 1)
		return w;
	/* NOLINTEND(cert-err34-c) */
	return (struct last_write){0};
}
