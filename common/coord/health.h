/*
 * health.h - the state that each member last reported of itself.
 *
 * Raft followers hear only from the leader, and a masterless node answers pings
 * even if it cannot write. So every node sends its state to all others in
 * FRAME_HEALTH. Replication ignores the reports; admin commands use them.
 */
#ifndef COORD_HEALTH_H
#define COORD_HEALTH_H

#include "peer/frame.h"
#include "peer/health_state.h"

#define HEALTH_INTERVAL_MS 500u
#define HEALTH_VALID_MS 2000u

#define HEALTH_TEXT_MAX 64u

struct health_report {
	uint64_t id;
	uint64_t expires_ms;
	enum health_state state;
	char text[HEALTH_TEXT_MAX];
};

/* Starts as {0}. */
struct health_reports {
	struct health_report reports[MEMBERS_MAX];
	enum health_state sent; /* this node's last report */
	uint64_t due_ms;	/* when it is repeated */
	unsigned unsent; /* a bit for each peer that had no link for it */
};

/* The body of a FRAME_HEALTH. */
struct slice health_encode(enum health_state state, char room[HEALTH_TEXT_MAX]);
void health_take(struct health_reports *h, const struct frame *f,
		 uint64_t now_ms);
/* The link to that member has broken. */
void health_forget(struct health_reports *h, uint64_t id);
/* The newest report from the node of that name; NULL if it has expired. */
const struct health_report *health_find(const struct health_reports *h,
					const char *name, uint64_t now_ms);

#endif
