/*
 * report_dump.c - see report.h.
 */
#include "backup/report.h"

#include "backup/archived.h"
#include "base/err.h"
#include "cli/dump.h"
#include "cli/records.h"

struct dump {
	struct out *out;
	struct dump_sum *sum;
};

static int print_item(void *arg, const struct item *item, uint64_t due_ms)
{
	struct dump *d = arg;
	struct buf *to = &d->out->buf;
	size_t from = to->len;
	int r = record_write(to, RECORD_DUMP, item, false);

	if (r != 0)
		return r;
	dump_write_due(to, due_ms);
	if (buf_failed(to))
		return backup_no_memory();
	dump_sum_add(d->sum, slice_of(to->data + from, to->len - from));
	return out_step(d->out);
}

static int print_all(struct dump *d, struct archived *s)
{
	char room[KV_KEY_MAX];
	const struct dump_header header = {
		s->floor, scope_range(s->scope, room), s->delays.list.len != 0};
	int r;

	dump_write_header(&d->out->buf, d->sum, &header);
	r = out_flush(d->out);
	if (r == 0)
		r = archived_read(s, print_item, d);
	if (r == 0)
		dump_write_end(&d->out->buf, d->sum);
	return r;
}

int report_dump(struct archive *a, struct moment at, struct scope scope,
		struct out *out)
{
	struct dump d = {out, dump_sum_new()};
	struct archived s = {};
	int r = d.sum != NULL ? archived_open(&s, a, at, scope)
			      : backup_no_memory();

	if (r == 0)
		r = print_all(&d, &s);
	archived_close(&s);
	dump_sum_free(d.sum);
	return r;
}
