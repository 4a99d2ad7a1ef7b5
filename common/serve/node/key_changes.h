/*
 * key_changes.h - a change stream that is either current or closed.
 *
 * It reports the keys that change from now on, in any mode. It closes when it
 * has a gap, when it is a second behind, or when the node cannot tell how far
 * behind it is.
 *
 * Threads: the hub's, inside the gate except for key_changes_close().
 */
#ifndef SERVE_KEY_CHANGES_H
#define SERVE_KEY_CHANGES_H

#include "serve/loop/hub.h"
#include "store/follow.h"

/* The caller sets the first three members, and the rest to zeros. */
struct key_changes {
	struct hub *hub;
	follow_fn *fn; /* gets the changes of clients' keys, and FLUSH_KEY */
	void *arg;
	enum key_changes_state {
		CHANGES_CLOSED,
		CHANGES_SEEKING, /* its start; it may skip changes until then */
		CHANGES_CURRENT,
	} state;
	bool is_due; /* a step would find something */
	bool has_gap;
	uint64_t goal;	    /* a position that the cluster has committed */
	uint64_t behind_ms; /* since when it lags; or 0 */
	struct follow follow;
	struct subscription *source; /* instead, if the coordinator has it */
};

/* Opens it if necessary, and reads until `fn` has returned `work` in all. After
 * an error it is closed; KV_EUSAGE: this server has no change stream. */
int key_changes_step(struct key_changes *k, size_t work);
void key_changes_close(struct key_changes *k);

#endif
