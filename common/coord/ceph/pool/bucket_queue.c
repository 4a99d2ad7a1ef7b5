/*
 * bucket_queue.c - see bucket_queue.h.
 */
#include "coord/ceph/pool/bucket_queue.h"

#include "base/err.h"

#include <sys/param.h>

#define POINTER sizeof(struct bucket *)

void bucket_queue_add(struct bucket_queue *q, struct bucket *b)
{
	if (b->halves != NULL) {
		bucket_queue_add(q, &b->halves[0]);
		bucket_queue_add(q, &b->halves[1]);
	} else if (!b->is_queued) {
		buf_append(&q->list, &b, POINTER);
		b->is_queued = !buf_failed(&q->list);
		q->has_lost |= !b->is_queued;
	}
}

void bucket_queue_add_all(struct bucket_queue *q, struct layout *l)
{
	for (size_t i = 0; i < l->nbuckets; i++)
		bucket_queue_add(q, &l->buckets[i]);
}

/* NULL: there is none. */
static struct bucket *take(struct bucket_queue *q)
{
	struct bucket *b;

	if (q->list.len == 0)
		return NULL;
	b = ((struct bucket **)q->list.data)[q->first / POINTER];
	b->is_queued = false;
	q->first += POINTER;
	if (2 * q->first >= q->list.len) {
		buf_consume(&q->list, q->first);
		q->first = 0;
	}
	return b;
}

void bucket_queue_release(struct bucket_queue *q)
{
	while (take(q) != NULL)
		;
	buf_release(&q->list);
	*q = (struct bucket_queue){0};
}

int bucket_queue_read(struct bucket_queue *q, struct layout *l,
		      void (*prepare)(struct ceph_call *call),
		      struct bucket_batch *batch)
{
	struct bucket *b;
	size_t n = 0;
	int failed = 0;

	batch->n = 0;
	if (q->has_lost) {
		bucket_queue_release(q);
		bucket_queue_add_all(q, l);
		return err_set(KV_ENOMEM, "out of memory");
	}
	for (; n < BUCKET_BATCH && (b = take(q)) != NULL; n++) {
		struct bucket_read *read = &batch->reads[n];

		read->bucket = b;
		read->call = bucket_call(b, CEPH_READ);
		if (prepare != NULL)
			prepare(&read->call);
		ceph_start(l->ceph, &read->call);
	}
	ceph_drain(l->ceph);
	for (size_t i = 0; i < n; i++) {
		struct bucket_read *read = &batch->reads[i];
		int r = bucket_result(read->bucket, &read->call, &read->head);

		if (r == 0 && read->bucket->halves == NULL) {
			batch->reads[batch->n++] = *read;
			continue;
		}
		failed = r != 0 ? r : failed;
		bucket_queue_add(q, read->bucket);
		ceph_call_release(&read->call);
	}
	return failed;
}

void bucket_batch_release(struct bucket_batch *batch)
{
	while (batch->n != 0)
		ceph_call_release(&batch->reads[--batch->n].call);
}

/* Replaces the read by a write, if the head needs one. */
static void start_raise(struct ceph *ceph, struct bucket_read *read,
			const struct entry *like)
{
	struct entry next = read->head;

	if (next.version >= like->version &&
	    (head_logs(&next) || !head_logs(like)))
		return;
	next.version = MAX(next.version, like->version);
	next.head.state = BUCKET_OPEN;
	if (head_logs(like))
		next.value = like->value;
	ceph_call_release(&read->call);
	read->call = bucket_call(read->bucket, CEPH_UPDATE);
	bucket_guard(&read->call, &read->head, &next);
	ceph_start(ceph, &read->call);
}

int bucket_queue_raise(struct bucket_queue *q, struct layout *l,
		       const struct entry *like)
{
	struct bucket_batch batch;
	int r = 0;

	while (r == 0 && !bucket_queue_is_empty(q)) {
		r = bucket_queue_read(q, l, NULL, &batch);
		for (size_t i = 0; i < batch.n && r == 0; i++)
			start_raise(l->ceph, &batch.reads[i], like);
		ceph_drain(l->ceph);
		for (size_t i = 0; i < batch.n && r == 0; i++) {
			r = ceph_result(&batch.reads[i].call);
			if (r != KV_ECONDITION)
				continue;
			bucket_queue_add(q, batch.reads[i].bucket);
			r = 0;
		}
		bucket_batch_release(&batch);
	}
	return r;
}
