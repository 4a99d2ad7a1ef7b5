/*
 * difference.c - see difference.h.
 */
#include "cli/load/difference.h"

#include "base/clock.h"
#include "base/err.h"
#include "cli/delays.h"
#include "client/client.h"
#include "types/part.h"

#include <assert.h>
#include <sys/param.h>

/* A server ends a scan after a minute without a request. If the records take
 * this long to reach the end of a page, the scan begins again. */
constexpr uint64_t PAUSE_MAX_MS = 20'000;
/* A restored delay is counted from the time of its write. */
constexpr uint64_t DELAY_SLACK_MS = 1000;
constexpr uint64_t SHOWN_EACH = 4096;

struct merge {
	struct difference *difference;
	uint64_t now_ms;
	struct buf tag; /* of the first key that differs */

	/* The store. */
	struct client_pages pages;
	size_t next; /* item of the page */
	uint64_t fetched_ms;
	struct buf from, deleted;
	struct delays delays;
	bool has_queues;

	/* The key whose records are being read; empty before the first. */
	struct buf key;
	enum verdict verdict;
	struct record_sizes sizes;
	uint64_t version; /* in the store */
};

static int no_memory(void)
{
	return err_no_memory("the comparison with the store");
}

static void add_sizes(struct record_sizes *to, struct record_sizes more)
{
	to->keys += more.keys;
	to->bytes += more.bytes;
	to->elements += more.elements;
	to->delayed += more.delayed;
}

static int copy_key(struct buf *to, struct slice key)
{
	buf_clear(to);
	buf_append_slice(to, key);
	return buf_failed(to) ? no_memory() : 0;
}

/* ---- the store ---- */

/* Sets *item to the next one, or to nullptr at the end. It stays the next until
 * m->next is advanced. */
static int peek(struct merge *m, const struct item **item)
{
	struct client_pages *p = &m->pages;

	*item = nullptr;
	while (m->next == p->page.nitems && !p->has_ended) {
		int r = client_next_page(p);

		if (r != 0)
			return r;
		m->next = 0;
		m->fetched_ms = clock_monotonic_ms();
	}
	if (m->next != p->page.nitems)
		*item = &p->page.items[m->next];
	return 0;
}

/* The same, but *item is nullptr also if it has another key. */
static int peek_at(struct merge *m, struct slice key, const struct item **item)
{
	int r = peek(m, item);

	if (*item != nullptr && !slice_eq((*item)->key, key))
		*item = nullptr;
	return r;
}

/* Passes the remaining items of that key, and counts them. */
static int skip_key(struct merge *m, struct slice key, size_t *skipped)
{
	const struct item *item;
	int r;

	while ((r = peek_at(m, key, &item)) == 0 && item != nullptr) {
		m->next++;
		(*skipped)++;
	}
	return r;
}

/* Between two keys of the records. All items up to m->key have been passed. */
static int renew_scan(struct merge *m)
{
	size_t skipped = 0;
	int r;

	if (m->pages.has_ended || m->fetched_ms == 0 ||
	    clock_monotonic_ms() - m->fetched_ms < PAUSE_MAX_MS)
		return 0;
	r = copy_key(&m->from, buf_slice(&m->key));
	client_end_pages(&m->pages);
	m->next = 0;
	if (m->from.len != 0)
		m->pages.range.from = buf_slice(&m->from);
	return r != 0 ? r : skip_key(m, buf_slice(&m->key), &skipped);
}

/* ---- verdicts ---- */

static int note_verdict(struct merge *m, enum verdict verdict, struct slice key,
			struct record_sizes sizes)
{
	struct difference *d = m->difference;
	int r = 0;

	d->verdicts[verdict]++;
	if (verdict == VERDICT_SAME)
		return 0;
	if (d->changed.keys == 0)
		r = copy_key(&m->tag, key_tag(key));
	d->spans_tags =
		d->spans_tags || !slice_eq(key_tag(key), buf_slice(&m->tag));
	add_sizes(&d->changed, sizes);
	return r == 0 && d->on_key != nullptr ? d->on_key(d->arg, verdict, key)
					      : r;
}

/* Notes the store's keys before `end` as deleted; if that is empty, all. */
static int delete_before(struct merge *m, struct slice end)
{
	struct difference *d = m->difference;
	const struct item *item;
	int r;

	while ((r = peek(m, &item)) == 0 && item != nullptr &&
	       (end.len == 0 || slice_cmp(item->key, end) < 0)) {
		struct change c = {.kind = CHANGE_DELETE};
		size_t skipped = 0;

		r = copy_key(&m->deleted, item->key);
		c.key = buf_slice(&m->deleted);
		if (r == 0)
			r = note_verdict(
				m, VERDICT_DELETE, c.key,
				(struct record_sizes){1, .bytes = c.key.len});
		if (r == 0 && difference_is_small(d))
			r = batch_add(&d->deletions, &c);
		if (r == 0)
			r = skip_key(m, c.key, &skipped);
		if (r != 0)
			break;
	}
	return r;
}

static bool has_same_delay(const struct merge *m, const struct change *record)
{
	uint64_t wanted = MAX(change_due_ms(record), m->now_ms);
	uint64_t stored =
		MAX(delays_find(&m->delays, record->key, 0), m->now_ms);

	return !m->has_queues ||
	       MAX(wanted, stored) - MIN(wanted, stored) <= DELAY_SLACK_MS;
}

static int end_key(struct merge *m)
{
	struct difference *d = m->difference;
	const struct change check = {.key = buf_slice(&m->key),
				     .kind = CHANGE_NOTHING,
				     .condition = KV_IF_VERSION,
				     .if_version = m->version};
	size_t skipped = 0;
	int r = skip_key(m, check.key, &skipped);

	if (skipped != 0)
		m->verdict = VERDICT_CHANGE;
	if (d->all.keys % 8 == 0)
		buf_append_char(&d->bits, '\0');
	if (r != 0 || buf_failed(&d->bits))
		return r != 0 ? r : no_memory();
	if (m->verdict != VERDICT_SAME)
		((uint8_t *)d->bits.data)[d->all.keys / 8] |=
			(uint8_t)(1U << (d->all.keys % 8));
	add_sizes(&d->all, m->sizes);
	if (d->all.keys % SHOWN_EACH == 0)
		progress_on_keys(d->progress, d->all.keys);
	if (m->verdict == VERDICT_SAME &&
	    d->all.bytes <= DIFFERENCE_ATOMIC_BYTES)
		r = batch_add(&d->checks, &check);
	return r != 0 ? r : note_verdict(m, m->verdict, check.key, m->sizes);
}

static int begin_key(struct merge *m, const struct change *record)
{
	int r = m->key.len != 0 ? end_key(m) : 0;

	if (r == 0 && slice_cmp(buf_slice(&m->key), record->key) >= 0)
		r = err_set(KV_EDATA, "the records are not in key order");
	if (r == 0)
		r = renew_scan(m);
	if (r == 0)
		r = delete_before(m, record->key);
	m->verdict = VERDICT_SAME;
	m->sizes = (struct record_sizes){1, .delayed = change_due_ms(record) >
						       m->now_ms};
	return r != 0 ? r : copy_key(&m->key, record->key);
}

static int compare_record(void *arg, const struct change *record)
{
	struct merge *m = arg;
	struct difference *d = m->difference;
	const bool is_first = !change_is_continued(record);
	const struct item *item;
	int r = is_first ? begin_key(m, record) : 0;

	m->sizes.bytes += change_bytes(record);
	m->sizes.elements += change_elements(record);
	if (r == 0 && record->part && d->collection.len == 0)
		r = copy_key(&d->collection, record->key);
	if (r != 0 || m->verdict != VERDICT_SAME)
		return r;
	r = peek_at(m, record->key, &item);
	if (item == nullptr) {
		m->verdict = is_first ? VERDICT_ADD : VERDICT_UNFINISHED;
		return r;
	}
	if (!record_is_stored(record, item) || !has_same_delay(m, record))
		m->verdict = VERDICT_CHANGE;
	m->version = item->version;
	m->next++;
	return 0;
}

static int begin_scan(struct merge *m, kv *db)
{
	const struct key_range *range = &m->difference->range;
	const struct item *first;
	int r = client_has_queues(db, &m->has_queues);

	m->pages = (struct client_pages){
		db,
		{range->prefix, range->from, range->to, .whole = true},
		.flags = SCAN_EXACT};
	if (r == 0)
		r = delays_read(&m->delays, db, range);
	return r != 0 ? r : peek(m, &first);
}

int difference_find(struct difference *d, kv *db)
{
	struct merge m = {d, clock_wall_ms(), .pages.has_ended = true,
			  .delays.has_attempts = true, .has_queues = true};
	int r = db != nullptr ? begin_scan(&m, db) : 0;

	if (r == KV_EPERM) {
		d->is_unread = m.pages.has_ended = true;
		m.next = m.pages.page.nitems = 0;
		r = 0;
	}
	if (r == 0)
		r = d->records.read(d->records.arg, compare_record, &m);
	if (r == 0 && m.key.len != 0)
		r = end_key(&m);
	if (r == 0)
		r = renew_scan(&m);
	if (r == 0)
		r = delete_before(&m, slice_str(""));
	/* A quorum may show a value that only a minority has. */
	if (d->is_unread || !m.has_queues)
		difference_take_all(d);
	progress_erase(d->progress);
	client_end_pages(&m.pages);
	delays_release(&m.delays);
	buf_release(&m.tag);
	buf_release(&m.from);
	buf_release(&m.deleted);
	buf_release(&m.key);
	return r;
}

void difference_take_all(struct difference *d)
{
	d->changed = d->all;
	d->changed.keys += d->verdicts[VERDICT_DELETE];
	d->takes_all = true;
	batch_clear(&d->checks);
}

/* ---- reading it ---- */

enum { NONE_LEFT = 1 };

struct selection {
	const struct difference *difference;
	sorted_record_fn *fn;
	void *arg;
	uint64_t number; /* of the next key */
	uint64_t left;	 /* changed keys */
	bool is_changed; /* the current key */
};

static int select_record(void *arg, const struct change *record)
{
	struct selection *s = arg;
	const struct difference *d = s->difference;

	if (!change_is_continued(record)) {
		const uint8_t *bits = (const uint8_t *)d->bits.data;

		if (s->left == 0)
			return NONE_LEFT;
		assert(s->number < d->all.keys);
		s->is_changed = d->takes_all ||
				(bits[s->number / 8] >> (s->number % 8) & 1);
		s->number++;
		s->left -= s->is_changed;
	}
	return s->is_changed ? s->fn(s->arg, record) : 0;
}

int difference_read(const struct difference *d, sorted_record_fn *fn, void *arg)
{
	struct selection s = {d, fn, arg,
			      .left = d->changed.keys -
				      d->verdicts[VERDICT_DELETE]};
	int r = s.left != 0 ? d->records.read(d->records.arg, select_record, &s)
			    : 0;

	return MIN(r, 0);
}

void difference_release(struct difference *d)
{
	buf_release(&d->collection);
	buf_release(&d->bits);
	batch_release(&d->deletions);
	batch_release(&d->checks);
	*d = (struct difference){d->records, d->range, d->progress,
				 .on_key = d->on_key, .arg = d->arg};
}
