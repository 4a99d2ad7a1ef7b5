/*
 * kv-queue_add.h - adds jobs to a queue, in one atomic write.
 */
#ifndef CMD_KV_QUEUE_ADD_H
#define CMD_KV_QUEUE_ADD_H

#include "cli/out.h"
#include "client/lock.h"

struct add_options {
	uint64_t delay_ms, ttl_ms;
	bool lines, nul, escapes, only_new;
};

/* Adds `value`, standard input if that is "-", or with `lines` each line of
 * standard input, and prints the keys. 0 or KV_E... with err_text(). */
int add_jobs(struct kv_options where, const struct client_queue *queue,
	     const char *value, const struct add_options *how, struct out *out);

#endif
