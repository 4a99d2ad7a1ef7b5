/*
 * kv-queue_retry.h - moves dead letters back into their queue.
 */
#ifndef CMD_KV_QUEUE_RETRY_H
#define CMD_KV_QUEUE_RETRY_H

#include "cli/out.h"
#include "client/lock.h"

/* Moves the dead letters with these keys, or all if there are none, and prints
 * their new keys. KV_ENOTFOUND: none, or not all of them, could be moved. */
int retry_jobs(kv *db, const struct client_queue *queue, char *const *keys,
	       struct out *out);

#endif
