/*
 * kv-queue_cancel.h - removes jobs, and has their workers stop them.
 */
#ifndef CMD_KV_QUEUE_CANCEL_H
#define CMD_KV_QUEUE_CANCEL_H

#include "client/lock.h"

/* KV_ENOTFOUND: some of the keys are not in the queue, and are reported. The
 * others are cancelled all the same. */
int cancel_jobs(kv *db, const struct client_queue *queue, char *const *keys);

#endif
