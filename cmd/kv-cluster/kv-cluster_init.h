/*
 * kv-cluster_init.h - kv-cluster init: the files that deploy a cluster.
 */
#ifndef CMD_KV_CLUSTER_INIT_H
#define CMD_KV_CLUSTER_INIT_H

#include "cli/options.h"
#include "kv-cluster_parts.h"
#include "kv-cluster_secret.h"

#define INIT_NAMES_MAX 100u

struct init_options {
	bool renew;
	unsigned days; /* 0: not given */
	enum rotation rotation;
	const char *names[INIT_NAMES_MAX]; /* of --san */
	unsigned nnames;
};

void init_add_options(struct options *o, struct init_options *init);

/* `nodes` are the operands. Returns an exit status. */
int cluster_init(const struct cluster_job *job,
		 const struct init_options *options, char **nodes);

#endif
