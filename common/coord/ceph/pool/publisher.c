/*
 * publisher.c - see publisher.h.
 *
 * A receipt is the names of its pieces, in order.
 */
#include "coord/ceph/pool/publisher.h"

#include "base/algo/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/err.h"
#include "coord/ceph/pool/hints.h"

#include <bsd/stdlib.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>

/* Pieces that are listed of one bucket at a time; a batch then takes at most
 * 128 MiB. */
#define PAGE 64u

/* An outbox is emptied at this size, for each listing reads all of it. */
#define LINGER_PIECES 24u
#define LINGER_BYTES ((uint64_t)64 << 10)

/* The work on one bucket. */
struct outbox {
	char name[1 + CEPH_OBJECT_MAX]; /* of its receipt */
	size_t taken; /* the first listed pieces: in the journal after step 4 */
};

struct append {
	struct ceph_call call;
	struct journal next;
	struct ceph_call receipts;
	struct outbox outboxes[BUCKET_BATCH];
	size_t bytes;
	/* Small pieces are joined. These are not in the call yet. */
	struct buf joined;
	uint64_t joined_ends;
	/* Pieces in a row that end in the same atomic write. */
	uint64_t named;
	unsigned nth;
};

/* ---- receipts ---- */

static int check_head(int code, const struct journal *j)
{
	return code != 0 || j->id != 0
		       ? code
		       : err_set(KV_EDAMAGED,
				 "Ceph object '" JOURNAL_OBJECT "' is missing; "
				 "restart the front ends with --change-log");
}

/* Step 3. KV_ECONDITION: the listing may have pieces that no receipt names any
 * more. */
static int read_receipts(struct publisher *p, struct append *a,
			 const struct bucket_batch *batch)
{
	int r;

	for (size_t i = 0; i < batch->n; i++) {
		char *name = a->outboxes[i].name;

		snprintf(name, sizeof(a->outboxes[i].name), "r%s",
			 batch->reads[i].bucket->object);
		if (pairs_count(&batch->reads[i].call.listed) != 0)
			pairs_add_name(&a->receipts.get, slice_str(name));
	}
	if (pairs_count(&a->receipts.get) == 1)
		return 0;
	(void)ceph_run(p->layout->ceph, &a->receipts);
	r = check_head(journal_result(&a->receipts, &a->next), &a->next);
	if (r == 0 &&
	    (a->next.id != p->journal.id || a->next.last != p->journal.last))
		r = err_set(KV_ECONDITION, "the journal keeps changing");
	if (r == 0 || r == KV_ECONDITION)
		p->journal = a->next;
	else
		p->is_current = false;
	return r;
}

/* Removes the names up to this one from the receipt. True: it was there. */
static bool strike(struct slice *receipt, struct slice name)
{
	int order = -1;

	while (order < 0 && receipt->len >= OUTBOX_NAME_SIZE) {
		order = memcmp(receipt->data, name.data, OUTBOX_NAME_SIZE);
		if (order > 0)
			break;
		receipt->data += OUTBOX_NAME_SIZE;
		receipt->len -= OUTBOX_NAME_SIZE;
	}
	return order == 0;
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

/* The new receipt keeps the names that the listing has not reached. */
static int take_pieces(struct append *a, const struct bucket_read *read,
		       const struct outbox *o)
{
	struct slice name = slice_str(o->name);
	struct entry receipt =
		entry_decode(name, pairs_find(&a->receipts.found, name));
	/* Then nobody knows which pieces are new: they count as damaged. */
	bool is_damaged = receipt.kind == ENTRY_DAMAGED;
	bool has_news = false;
	struct buf names = {0};

	for (size_t i = 0; i < o->taken; i++) {
		struct pair p = pairs_at(&read->call.listed, i);

		if (p.name.len != OUTBOX_NAME_SIZE) {
			buf_release(&names);
			return err_set(KV_EDAMAGED,
				       "Ceph object '%s' has an invalid entry",
				       read->bucket->object);
		}
		buf_append_slice(&names, p.name);
		if (strike(&receipt.value, p.name))
			continue;
		take_piece(a, is_damaged ? (struct pair){p.name, slice_str("")}
					 : p);
		has_news = true;
	}
	buf_append_slice(&names, receipt.value);
	a->call.set.buf.failed |= buf_failed(&names);
	if (has_news)
		call_add_entry(&a->call, &a->call.set, name,
			       &(struct entry){.kind = ENTRY_VALUE,
					       .value = buf_slice(&names)});
	buf_release(&names);
	return 0;
}

static int take_bucket(struct publisher *p, struct append *a,
		       struct bucket_read *read, struct outbox *o)
{
	bool is_full = a->bytes >= CEPH_WRITE_BYTES;
	int r = read->call.more && count_whole(&read->call.listed) == 0
			? list_again(p->layout->ceph, read)
			: 0;

	if (read->call.more || is_full)
		bucket_queue_add(&p->queue, read->bucket);
	if (r != 0 || is_full)
		return r;
	o->taken = count_whole(&read->call.listed);
	return take_pieces(a, read, o);
}

/* Step 4. */
static int commit(struct publisher *p, struct append *a)
{
	int r;

	add_joined(a);
	if (a->next.last == p->journal.last && !buf_failed(&a->call.set.buf))
		return 0;
	journal_guard(&a->call, &p->journal, &a->next);
	r = ceph_run(p->layout->ceph, &a->call);
	p->is_current = r == 0;
	if (r != 0)
		return r;
	p->journal = a->next;
	hints_send_position(p->layout->ceph, a->next.last);
	return 0;
}

static bool has_grown(const struct bucket_read *read, size_t taken)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < taken; i++) {
		struct pair p = pairs_at(&read->call.listed, i);
		struct entry piece = entry_decode(p.name, p.value);

		bytes += piece_bytes(&piece);
	}
	return read->call.more || taken >= LINGER_PIECES ||
	       bytes >= LINGER_BYTES;
}

/* Step 5. */
static int remove_pieces(struct publisher *p, const struct append *a,
			 const struct bucket_batch *batch)
{
	struct ceph_call calls[BUCKET_BATCH];
	size_t n = 0;
	int r = 0;

	for (size_t i = 0; i < batch->n; i++) {
		const struct bucket_read *read = &batch->reads[i];
		size_t taken = a->outboxes[i].taken;

		if (taken == 0 || !(p->is_thorough || has_grown(read, taken)))
			continue;
		calls[n] = bucket_call(read->bucket, CEPH_UPDATE);
		for (size_t j = 0; j < taken; j++)
			pairs_add_name(&calls[n].unset,
				       pairs_at(&read->call.listed, j).name);
		ceph_start(p->layout->ceph, &calls[n++]);
	}
	ceph_drain(p->layout->ceph);
	for (size_t i = 0; i < n; i++) {
		r = r != 0 ? r : ceph_result(&calls[i]);
		ceph_call_release(&calls[i]);
	}
	return r;
}

static int publish(struct publisher *p, struct bucket_batch *batch)
{
	struct append a = {.call = journal_call(CEPH_UPDATE),
			   .receipts = journal_call(CEPH_READ),
			   .next = p->journal};
	int r = read_receipts(p, &a, batch);

	for (size_t i = 0; i < batch->n && r == 0; i++)
		r = take_bucket(p, &a, &batch->reads[i], &a.outboxes[i]);
	if (r == 0)
		r = commit(p, &a);
	if (r == 0)
		r = remove_pieces(p, &a, batch);
	for (size_t i = 0; i < batch->n && r != 0; i++)
		bucket_queue_add(&p->queue, batch->reads[i].bucket);
	ceph_call_release(&a.call);
	ceph_call_release(&a.receipts);
	buf_release(&a.joined);
	return r;
}

/* A bucket that cannot be read stays queued, and fails the run when no other
 * is left in its batch. */
static int run_batch(struct publisher *p)
{
	struct bucket_batch batch;
	int unread, r = 0;

	if (!p->is_current)
		r = check_head(journal_read(p->layout->ceph, &p->journal),
			       &p->journal);
	p->is_current = r == 0;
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
	struct backoff pause = {.next_ms = 1, .max_ms = 32};

	while (!bucket_queue_is_empty(&p->queue)) {
		int r = run_batch(p);

		if (r == 0) {
			until_ms = clock_monotonic_ms() + timeout_ms;
			pause.next_ms = 1;
			continue;
		}
		if (r != KV_ECONDITION || clock_monotonic_ms() >= until_ms)
			return r;
		p->conflicts++;
		poll(NULL, 0, (int)arc4random_uniform(backoff_next(&pause)));
	}
	return 0;
}

void publisher_release(struct publisher *p)
{
	bucket_queue_release(&p->queue);
}
