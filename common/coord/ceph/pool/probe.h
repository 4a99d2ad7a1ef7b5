/*
 * probe.h - whether a pool answers, and whether it has room.
 *
 * Writes are sent so that a full pool does not hold them back, for deletions
 * must go on. Ceph then refuses only what adds bytes or objects, and does not
 * count an omap as either. So a front end has to find out by itself: it appends
 * a byte to an object now and then.
 *
 * Threads: that of the struct ceph.
 */
#ifndef RADOS_PROBE_H
#define RADOS_PROBE_H

#include "base/err.h"
#include "coord/ceph/pool/ceph.h"

/* Made with the first three, and zeros. Drain the calls before it goes. */
struct probe {
	struct ceph *ceph;
	void (*log)(void *arg, const char *line); /* told when `code` changes */
	void *log_arg;

	int code; /* of the last probe: see ceph_result() */
	char why[ERR_TEXT_MAX];
	uint64_t due_ms;
	struct ceph_call call;
};

/* Begins the next one when it is time. */
void probe_tick(struct probe *p, uint64_t now_ms);

#endif
