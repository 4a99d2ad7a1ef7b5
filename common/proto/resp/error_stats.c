/*
 * error_stats.c - see error_stats.h.
 */
#include "proto/resp/error_stats.h"

static void add(struct error_stats *stats, const struct error_count *e)
{
	for (size_t i = 0; i < stats->n; i++) {
		if (strcmp(stats->list[i].code, e->code) == 0) {
			stats->list[i].count += e->count;
			return;
		}
	}
	if (stats->n < ERROR_CODES_MAX)
		stats->list[stats->n++] = *e;
}

/* As in Redis, a reply without a short first word and a space counts as ERR. */
void error_stats_note(struct error_stats *stats, struct slice reply)
{
	struct error_count e = {.count = 1};
	size_t n = 1;

	for (; n < reply.len && n < ERROR_CODE_BYTES; n++) {
		char c = reply.data[n];

		if (c == ' ' || c == '\r')
			break;
		/* These would break INFO's lines. */
		if (c == ':' || c == '#' || c == '\n' || c == '\0')
			c = '_';
		e.code[n - 1] = c;
	}
	if (n == reply.len || n == ERROR_CODE_BYTES || reply.data[n] != ' ')
		e = (struct error_count){.code = "ERR", .count = 1};
	add(stats, &e);
}

void error_stats_mark(struct error_stats *stats)
{
	stats->marked = stats->n;
	for (size_t i = 0; i < stats->n; i++)
		stats->list[i].marked = stats->list[i].count;
}

void error_stats_rewind(struct error_stats *stats)
{
	stats->n = stats->marked;
	for (size_t i = 0; i < stats->n; i++)
		stats->list[i].count = stats->list[i].marked;
}

void error_stats_merge(struct error_stats *into, const struct error_stats *from)
{
	for (size_t i = 0; i < from->n; i++)
		add(into, &from->list[i]);
}
