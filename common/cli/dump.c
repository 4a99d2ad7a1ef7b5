/*
 * dump.c - see dump.h.
 */
#include "cli/dump.h"

#include "base/err.h"
#include "base/number.h"
#include "ops/floor.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#define DUMP_END "{\"kv_dump_end\":"
#define BEFORE_FLOOR(version) DUMP_BEGIN #version ",\"floor\":\""

void dump_write_header(struct buf *out, struct dump_sum *sum,
		       const struct dump_header *h)
{
	bool is_whole = key_range_is_all(&h->range);
	size_t from = out->len;

	if (is_whole && !h->has_delays && h->floor <= FLOOR_DEFAULT) {
		buf_append_str(out, DUMP_FIRST_LINE);
	} else {
		buf_printf(out, "%s%" PRIu64 "\"",
			   h->has_delays ? BEFORE_FLOOR(4)
			   : is_whole	 ? BEFORE_FLOOR(2)
					 : BEFORE_FLOOR(3),
			   MAX(h->floor, FLOOR_DEFAULT));
		json_range_write(out, &h->range);
		buf_append_str(out, "}\n");
	}
	if (!buf_failed(out))
		dump_sum_add(sum, slice_of(out->data + from, out->len - from));
}

void dump_write_due(struct buf *out, uint64_t due_ms)
{
	if (due_ms == 0 || buf_failed(out))
		return;
	out->len -= strlen("}\n");
	buf_printf(out, ",\"due_ms\":%" PRIu64 "}\n", due_ms);
}

/* `text` follows the opening quote. */
static bool read_floor(struct slice text, uint64_t *floor)
{
	const char *quote = memchr(text.data, '"', text.len);
	int64_t n;

	if (quote == NULL ||
	    !int_from_text(slice_of(text.data, (size_t)(quote - text.data)),
			   &n))
		return false;
	*floor = (uint64_t)n;
	return *floor <= FLOOR_MAX;
}

int dump_read_header(struct arena *a, struct slice line, struct dump_header *h)
{
	const size_t before = strlen(BEFORE_FLOOR(2));

	*h = (struct dump_header){.floor = FLOOR_DEFAULT};
	if (slice_eq(line, slice_str(DUMP_FIRST_LINE)))
		return 0;
	if (line.data[line.len - 1] != '\n')
		return err_set(KV_EDATA,
			       "the dump is truncated in its first line");
	if (!slice_has_prefix(line, slice_str(BEFORE_FLOOR(2))) &&
	    !slice_has_prefix(line, slice_str(BEFORE_FLOOR(3))) &&
	    !slice_has_prefix(line, slice_str(BEFORE_FLOOR(4))))
		return err_set(KV_EDATA, "unsupported dump version");
	if (!read_floor(slice_of(line.data + before, line.len - before),
			&h->floor))
		return err_set(KV_EDATA,
			       "the dump's token floor is not a number from 0 "
			       "to %" PRIu64,
			       FLOOR_MAX);
	return json_range_parse(a, slice_of(line.data, line.len - 1),
				&h->range);
}

struct dump_sum {
	XXH3_state_t *state;
	uint64_t lines;
};

struct dump_sum *dump_sum_new(void)
{
	struct dump_sum *sum = malloc(sizeof(*sum));

	if (sum == NULL)
		return NULL;
	sum->state = XXH3_createState();
	if (sum->state == NULL) {
		free(sum);
		return NULL;
	}
	dump_sum_reset(sum);
	return sum;
}

void dump_sum_free(struct dump_sum *sum)
{
	if (sum == NULL)
		return;
	XXH3_freeState(sum->state);
	free(sum);
}

void dump_sum_reset(struct dump_sum *sum)
{
	sum->lines = 0;
	XXH3_64bits_reset(sum->state);
}

void dump_sum_add(struct dump_sum *sum, struct slice lines)
{
	const char *at = lines.data, *end = at + lines.len;

	for (; (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++)
		sum->lines++;
	XXH3_64bits_update(sum->state, lines.data, lines.len);
}

void dump_write_end(struct buf *out, struct dump_sum *sum)
{
	buf_printf(out, DUMP_END "%" PRIu64 ",\"xxh3\":\"%016" PRIx64 "\"}\n",
		   sum->lines - 1, (uint64_t)XXH3_64bits_digest(sum->state));
}

bool dump_is_end(struct slice line)
{
	return slice_has_prefix(line, slice_str(DUMP_END));
}
