/*
 * publisher.c - see publisher.h.
 *
 * The receipt has, for each bucket: its object's name (CEPH_OBJECT_MAX bytes),
 * a count (2), and as many names of pieces.
 */
#include "coord/ceph/pool/publisher.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/err.h"
#include "coord/ceph/pool/hints.h"

#include <bsd/stdlib.h>
#include <poll.h>
#include <sys/param.h>

#define RECEIPT_NAME slice_of("r", 1)
#define RECEIPT_HEADER (CEPH_OBJECT_MAX + 2u)

/* Pieces that are listed of one bucket at a time; a batch then takes at most
 * 128 MiB. */
#define PAGE 64u
#define BACKOFF_MAX_MS 32u

struct append {
	struct ceph_call call;
	struct journal next;
	struct buf receipt;
	size_t bytes;
	/* Small pieces are joined. These are not in the call yet. */
	struct buf joined;
	uint64_t joined_ends;
	/* Pieces in a row that end in the same atomic write. */
	uint64_t named;
	unsigned nth;
};

/* ---- receipts ---- */

static int remove_pieces(struct ceph *ceph, struct slice receipt)
{
	struct ceph_call calls[BUCKET_BATCH];
	const char *at = receipt.data;
	size_t left = receipt.len, n = 0;
	int r = 0;

	for (; n < BUCKET_BATCH && left >= RECEIPT_HEADER; n++) {
		size_t count = get_le16(at + CEPH_OBJECT_MAX);

		calls[n] = (struct ceph_call){.verb = CEPH_UPDATE};
		memcpy(calls[n].object, at, CEPH_OBJECT_MAX - 1);
		at += RECEIPT_HEADER;
		left -= RECEIPT_HEADER;
		for (; count != 0 && left >= OUTBOX_NAME_SIZE; count--) {
			pairs_add_name(&calls[n].unset,
				       slice_of(at, OUTBOX_NAME_SIZE));
			at += OUTBOX_NAME_SIZE;
			left -= OUTBOX_NAME_SIZE;
		}
		ceph_start(ceph, &calls[n]);
	}
	ceph_drain(ceph);
	for (size_t i = 0; i < n; i++) {
		if (r == 0 || r == KV_ENOTFOUND)
			r = ceph_result(&calls[i]);
		ceph_call_release(&calls[i]);
	}
	return r == KV_ENOTFOUND ? 0 : r;
}

static int refuse_missing(void)
{
	return err_set(KV_EDAMAGED,
		       "Ceph object '" JOURNAL_OBJECT "' is missing; restart "
		       "the front ends with --change-log");
}

/* Step 1. */
static int catch_up(struct publisher *p)
{
	struct ceph_call call = journal_call(CEPH_READ);
	struct entry receipt;
	int r;

	pairs_add_name(&call.get, RECEIPT_NAME);
	(void)ceph_run(p->layout->ceph, &call);
	r = journal_result(&call, &p->journal);
	receipt = entry_decode(RECEIPT_NAME,
			       pairs_find(&call.found, RECEIPT_NAME));
	if (r == 0 && p->journal.id == 0)
		r = refuse_missing();
	if (r == 0 && p->cleaned != p->journal.last)
		r = remove_pieces(p->layout->ceph, receipt.value);
	if (r == 0)
		p->cleaned = p->journal.last;
	p->is_current = r == 0;
	ceph_call_release(&call);
	return r;
}

/* ---- appending ---- */

static void add_piece(struct append *a, struct entry piece)
{
	uint64_t ends = piece_number(&piece);
	bool is_open = piece_is_open(&piece);
	uint64_t last = a->next.last + ends + is_open;
	char room[JOURNAL_NAME_SIZE];

	a->nth = last == a->named ? a->nth + 1 : 0;
	a->named = last;
	piece.version = piece_version(a->next.last + 1, is_open);
	call_add_entry(&a->call, &a->call.set, journal_name(room, last, a->nth),
		       &piece);
	a->next.last += ends;
	a->next.pieces++;
	a->next.loose++;
	a->next.bytes += journal_weight(&piece);
}

static void add_joined(struct append *a)
{
	a->call.set.buf.failed |= buf_failed(&a->joined);
	if (a->joined.len != 0)
		add_piece(a, (struct entry){
				     .kind = ENTRY_VALUE,
				     .version = piece_version(a->joined_ends,
							      false),
				     .value = buf_slice(&a->joined),
			     });
	buf_clear(&a->joined);
	a->joined_ends = 0;
}

static void take_piece(struct append *a, struct pair p)
{
	struct entry piece = entry_decode(p.name, p.value);
	bool joins = piece.kind == ENTRY_VALUE && !piece_is_open(&piece);

	a->bytes += p.value.len;
	if (!joins || a->joined.len + piece.value.len > LAYOUT_INLINE_MAX)
		add_joined(a);
	if (joins) {
		buf_append_slice(&a->joined, piece.value);
		a->joined_ends += piece_number(&piece);
	} else if (piece.kind == ENTRY_DAMAGED) {
		/* Changes are lost: every subscriber gets a reset. */
		a->next.trimmed = ++a->next.last;
	} else {
		add_piece(a, piece);
	}
}

/* How many of the listed pieces form whole atomic writes. */
static size_t count_whole(const struct pairs *page)
{
	size_t n = pairs_count(page);

	for (; n != 0; n--) {
		struct pair p = pairs_at(page, n - 1);
		struct entry piece = entry_decode(p.name, p.value);

		if (!piece_is_open(&piece))
			break;
	}
	return n;
}

static void list_outbox(struct ceph_call *call)
{
	call->list.prefix = CHANGES_PREFIX;
	call->list.max = PAGE;
}

/* One atomic write has more pieces than a page. They are nearly all references.
 */
static int list_again(struct ceph *ceph, struct bucket_read *read)
{
	ceph_call_release(&read->call);
	read->call = bucket_call(read->bucket, CEPH_READ);
	list_outbox(&read->call);
	read->call.list.max = CEPH_PAGE_MAX;
	return ceph_run(ceph, &read->call);
}

static int take_bucket(struct publisher *p, struct append *a,
		       struct bucket_read *read)
{
	const struct pairs *page = &read->call.listed;
	int r = read->call.more && count_whole(page) == 0
			? list_again(p->layout->ceph, read)
			: 0;
	size_t n =
		r == 0 && a->bytes < CEPH_WRITE_BYTES ? count_whole(page) : 0;
	char count[2];

	if (read->call.more || (n == 0 && a->bytes >= CEPH_WRITE_BYTES))
		bucket_queue_add(&p->queue, read->bucket);
	if (n == 0)
		return r;
	put_le16(count, (uint16_t)n);
	buf_append(&a->receipt, read->bucket->object, CEPH_OBJECT_MAX);
	buf_append(&a->receipt, count, sizeof(count));
	for (size_t i = 0; i < n; i++) {
		if (pairs_at(page, i).name.len != OUTBOX_NAME_SIZE)
			return err_set(KV_EDAMAGED,
				       "Ceph object '%s' has an invalid entry",
				       read->bucket->object);
		buf_append_slice(&a->receipt, pairs_at(page, i).name);
		take_piece(a, pairs_at(page, i));
	}
	return 0;
}

/* Steps 3 and 4. */
static int commit(struct publisher *p, struct append *a)
{
	const struct entry receipt = {.kind = ENTRY_VALUE,
				      .value = buf_slice(&a->receipt)};
	struct ceph *ceph = p->layout->ceph;
	int r;

	add_joined(a);
	call_add_entry(&a->call, &a->call.set, RECEIPT_NAME, &receipt);
	journal_guard(&a->call, &p->journal, &a->next);
	p->is_current = false;
	r = ceph_run(ceph, &a->call);
	if (r != 0)
		return r;
	p->journal = a->next;
	hints_send_position(ceph, a->next.last);
	p->is_current = remove_pieces(ceph, receipt.value) == 0;
	if (p->is_current)
		p->cleaned = a->next.last;
	return 0;
}

static int publish(struct publisher *p, struct bucket_batch *batch)
{
	struct append a = {.call = journal_call(CEPH_UPDATE),
			   .next = p->journal};
	int r = 0;

	for (size_t i = 0; i < batch->n && r == 0; i++)
		r = take_bucket(p, &a, &batch->reads[i]);
	if (r == 0 && buf_failed(&a.receipt))
		r = err_set(KV_ENOMEM, "out of memory");
	if (r == 0 && a.receipt.len != 0)
		r = commit(p, &a);
	for (size_t i = 0; i < batch->n && r != 0; i++)
		bucket_queue_add(&p->queue, batch->reads[i].bucket);
	ceph_call_release(&a.call);
	buf_release(&a.receipt);
	buf_release(&a.joined);
	return r;
}

/* A bucket that cannot be read stays queued, and fails the run when no other
 * is left in its batch. */
static int run_batch(struct publisher *p)
{
	struct bucket_batch batch;
	int unread, r = p->is_current ? 0 : catch_up(p);

	p->is_blocked = r != 0;
	if (r != 0)
		return r;
	unread = bucket_queue_read(&p->queue, p->layout, list_outbox, &batch);
	r = publish(p, &batch);
	p->is_blocked = r != 0;
	if (batch.n == 0)
		r = unread;
	bucket_batch_release(&batch);
	return r;
}

int publisher_run(struct publisher *p)
{
	uint64_t timeout_ms = ceph_timeout_ms(p->layout->ceph);
	uint64_t until_ms = clock_monotonic_ms() + timeout_ms;
	uint32_t backoff_ms = 1;

	while (!bucket_queue_is_empty(&p->queue)) {
		int r = run_batch(p);

		if (r == 0) {
			until_ms = clock_monotonic_ms() + timeout_ms;
			backoff_ms = 1;
			continue;
		}
		if (r != KV_ECONDITION || clock_monotonic_ms() >= until_ms)
			return r;
		p->conflicts++;
		poll(NULL, 0, (int)arc4random_uniform(backoff_ms));
		backoff_ms = MIN(2 * backoff_ms, BACKOFF_MAX_MS);
	}
	return 0;
}

void publisher_release(struct publisher *p)
{
	bucket_queue_release(&p->queue);
}
