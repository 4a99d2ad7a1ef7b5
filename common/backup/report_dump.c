/*
 * report_dump.c - see report.h.
 */
#include "backup/report.h"

#include "backup/collections.h"
#include "backup/records.h"
#include "base/err.h"
#include "cli/delays.h"
#include "cli/dump.h"
#include "cli/records.h"
#include "txn/typed.h"

#include <inttypes.h>

struct dump {
	struct out *out;
	struct dump_sum *sum;
	struct subkeys subkeys;
	struct buf string;
	struct delays delays;
	uint64_t due_ms; /* of the current entry */
	bool database_0;
	uint64_t time_ms;
	uint64_t damaged;
	char damaged_key[KEY_TEXT_MAX];
};

static int print_item(void *arg, const struct item *item)
{
	struct dump *d = arg;
	struct buf *to = &d->out->buf;
	size_t from = to->len;
	int r = record_write(to, RECORD_DUMP, item, false);

	if (r != 0)
		return r;
	dump_write_due(to, item->part ? 0 : d->due_ms);
	if (buf_failed(to))
		return backup_no_memory();
	dump_sum_add(d->sum, slice_of(to->data + from, to->len - from));
	return out_step(d->out);
}

static int print_entry(void *arg, const struct entry *e)
{
	struct dump *d = arg;
	struct item item = {
		.key = e->key,
		.value = e->value,
		.vector = e->vector,
		.expires_ms = e->expires_ms,
		.found = true,
	};
	bool intact = !(e->flags & ENTRY_DAMAGED);
	int r = 0;

	if ((e->expires_ms != 0 && e->expires_ms <= d->time_ms) ||
	    key_is_system(e->key) ||
	    (d->database_0 && key_has_database(e->key)))
		return 0;
	d->due_ms = delays_find(&d->delays, e->key, e->version);
	if (collections_is_chunked(e->flags, e->value)) {
		r = collections_read_string(&d->subkeys, e->value, &d->string,
					    &intact);
		item.value = buf_slice(&d->string);
		if (r == 0 && intact)
			r = print_item(d, &item);
	} else if (e->flags & (ENTRY_TYPED | ENTRY_PARTS)) {
		r = collections_read(&d->subkeys, e, print_item, d, &intact);
	} else if (intact) {
		r = print_item(d, &item);
	}
	if (!intact && d->damaged++ == 0)
		key_text(e->key, d->damaged_key);
	return r;
}

static int add_delay(void *arg, const struct entry *e)
{
	struct dump *d = arg;
	const struct delay delay = {slice_from(e->key, strlen(LOCK_KEY_PREFIX)),
				    e->expires_ms, e->version};

	return delay.due_ms > d->time_ms ? delays_add(&d->delays, delay) : 0;
}

static int read_delays(struct dump *d, struct archive *a, const struct point *p,
		       struct slice prefix)
{
	struct merger m = archive_merger(a, a->spool_dir);
	struct buf locks = {0};
	int r;

	m.prefix =
		records_delay_entry(&(struct delay){.key = prefix}, &locks).key;
	r = buf_failed(&locks) ? backup_no_memory() : timeline_merge(a, p, &m);
	if (r == 0)
		r = merger_run(&m, add_delay, d);
	merger_release(&m);
	buf_release(&locks);
	return r;
}

static int print_all(struct dump *d, struct merger *m, uint64_t floor)
{
	const struct dump_header header = {
		floor,
		{.prefix = m->prefix, .database_0 = d->database_0},
		d->delays.list.len != 0};
	int r;

	dump_write_header(&d->out->buf, d->sum, &header);
	r = out_flush(d->out);
	if (r == 0)
		r = merger_run(m, print_entry, d);
	if (r == 0 && d->damaged != 0)
		return err_set(KV_EDAMAGED,
			       "the dump lacks values that were damaged in the "
			       "store (%" PRIu64 "), such as that of '%s'",
			       d->damaged, d->damaged_key);
	if (r == 0)
		dump_write_end(&d->out->buf, d->sum);
	return r;
}

int report_dump(struct archive *a, struct moment at, struct slice prefix,
		bool database_0, struct out *out)
{
	struct dump d = {
		.out = out, .database_0 = database_0, .sum = dump_sum_new()};
	struct merger m = archive_merger(a, a->spool_dir);
	struct timeline t = {0};
	struct point p = {0};
	int r = d.sum != NULL ? timeline_read(&t, a) : backup_no_memory();

	m.prefix = prefix;
	if (r == 0)
		r = timeline_find(&t, a, at, &p);
	d.time_ms = p.time_ms;
	if (r == 0)
		r = read_delays(&d, a, &p, prefix);
	if (r == 0)
		r = timeline_merge(a, &p, &m);
	d.subkeys = (struct subkeys){.archive = a, .point = &p};
	/* The newest floor: later tokens may still be in use. */
	if (r == 0)
		r = print_all(&d, &m, t.floor);
	subkeys_release(&d.subkeys);
	buf_release(&d.string);
	delays_release(&d.delays);
	merger_release(&m);
	timeline_release(&t);
	dump_sum_free(d.sum);
	return r;
}
