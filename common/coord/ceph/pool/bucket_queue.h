/*
 * bucket_queue.h - work on many buckets, a batch at a time, following splits.
 *
 * Threads: that of the layout, which can have one queue at a time. Functions
 * that return int wait for Ceph.
 */
#ifndef RADOS_BUCKET_QUEUE_H
#define RADOS_BUCKET_QUEUE_H

#include "coord/ceph/pool/layout.h"

#define BUCKET_BATCH 32u

/* Empty if zeroed. A bucket is in it at most once. */
struct bucket_queue {
	struct buf list;
	size_t first;
	bool has_lost; /* memory was short: all buckets are queued again */
};

struct bucket_read {
	struct bucket *bucket;
	struct ceph_call call;
	struct entry head;
};

struct bucket_batch {
	struct bucket_read reads[BUCKET_BATCH];
	size_t n;
};

void bucket_queue_add(struct bucket_queue *q, struct bucket *b);
void bucket_queue_add_all(struct bucket_queue *q, struct layout *l);
void bucket_queue_release(struct bucket_queue *q);

static inline bool bucket_queue_is_empty(const struct bucket_queue *q)
{
	return q->list.len == 0 && !q->has_lost;
}

/*
 * Removes the first buckets and reads them at once, with the calls that
 * `prepare` completes (it may be NULL). The batch gets those that could be read
 * and are not split; halves and failed ones go to the end of the queue. Returns
 * the last failure. Release the batch in any case.
 */
int bucket_queue_read(struct bucket_queue *q, struct layout *l,
		      void (*prepare)(struct ceph_call *call),
		      struct bucket_batch *batch);
void bucket_batch_release(struct bucket_batch *batch);

/* Gives each head in the queue at least the version of `like` and, if that has
 * one, its value. A split that is under way has to start again. */
int bucket_queue_raise(struct bucket_queue *q, struct layout *l,
		       const struct entry *like);

#endif
