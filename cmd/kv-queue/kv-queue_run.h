/*
 * kv-queue_run.h - kv-queue run: runs a command once for each line of input.
 */
#ifndef CMD_KV_QUEUE_RUN_H
#define CMD_KV_QUEUE_RUN_H

#include "kv-queue_add.h"

#include "cli/lock/holder.h"

/* The holder is a worker with results and a limit of tries. Returns the exit
 * status. */
int run_batch(struct holder *h, const struct add_options *how, bool resumes);

#endif
