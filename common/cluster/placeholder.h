/*
 * placeholder.h - a solo store where a cluster, a node or a Ceph front end is
 * to start: one that was never written to, or one without keys that a client
 * has just created.
 */
#ifndef CLUSTER_PLACEHOLDER_H
#define CLUSTER_PLACEHOLDER_H

#define PLACEHOLDER_WARNING                                             \
	"warning: discarding the solo store in this directory: it has " \
	"no keys, and its locks were not shared with other servers"

/* Notes that an on-demand server has created the store just now, or forgets
 * that. `dir` is a descriptor. */
void placeholder_mark(int dir);
void placeholder_unmark(int dir);

/* Stops the on-demand server of such a store and deletes it, unless it is in
 * use. 1: it was deleted. 0: there is none, or it stays. Or KV_E... */
int placeholder_discard(const char *dir);

#endif
