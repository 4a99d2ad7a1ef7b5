/*
 * resp_join.h - consecutive commands of a pipeline that run as one request.
 *
 * Quick reads share a transaction. The group ends early at a read that fails or
 * pauses, or when its replies get long; the rest is fed again.
 *
 * Quick writes share a transaction and so a record, a version and a Raft entry.
 * That is optimistic: unless the whole group succeeds at once, it has no effect
 * and its commands run one by one, up to the one that failed (protocol.split).
 * A command therefore never fails, waits or is rolled back because of another.
 *
 * Subscribers must see each write. So the keys of a group all differ, or it
 * repeats one command on one collection. Then the head is written once, and the
 * record carries the notification of each command. Pushes or pops of single
 * elements even run as one call, which opens the list once.
 */
#ifndef PROTO_RESP_JOIN_H
#define PROTO_RESP_JOIN_H

#include "proto/resp/resp_conn.h"

bool join_is_quick_read(const struct ahead_command *c);

/* The request that was just fed takes in the commands that were read ahead
 * after it, as far as they fit. */
void join_ahead(struct resp_conn *conn, struct feed *feed);

/* After the first read, whose reply begins at `start`. */
void join_run_reads(struct resp_request *request, size_t start);

/* Runs the whole group. 0, or an error that makes it run one by one. */
int join_run_writes(struct resp_request *request);

/* Passes the keys of joined writes to fn. */
void join_reach(const struct resp_request *request, reach_fn *fn, void *arg);

/* Leaves the commands that have not run in the input. */
void join_return_rest(struct resp_conn *conn, struct feed *feed);

#endif
