/*
 * twin.h - keeps a local cluster apart from copies of its directory.
 *
 * A copy has the same ports and the same secret. A node started in one would
 * join the running nodes of the other, and forward requests to them.
 */
#ifndef CLUSTER_TWIN_H
#define CLUSTER_TWIN_H

#include "cluster/local.h"

/* KV_EIO if a node of another directory with the same secret answers
 * at one of the cluster's addresses within timeout_ms; otherwise 0. */
int twin_check(const struct local *l, unsigned timeout_ms);

/* Whether the process has a subdirectory of this very cluster open, even one
 * that was deleted. */
bool twin_runs_here(const struct local *l, uint64_t pid);

#endif
