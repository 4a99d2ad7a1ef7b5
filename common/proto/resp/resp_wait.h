/*
 * resp_wait.h - how a blocking command tells the server that it has to wait.
 *
 * A command never waits inside the store. Each attempt runs to its end, on this
 * node or on the leader, and one that finds nothing returns a wait report in
 * place of its reply. The server keeps the command and runs it again: see
 * serve/session/blocked.h. No client sees a report.
 *
 *	mark (1), flags (1), timeout in ms (8), number of keys (4), of words (4)
 *	the keys and then the words, each as length (4) and bytes
 *	the reply for a timeout
 */
#ifndef PROTO_RESP_WAIT_H
#define PROTO_RESP_WAIT_H

#include "txn/txn.h"

/* Where an attempt stands; it travels with a forwarded command. */
struct wait_attempt {
	uint64_t ticket; /* names the wait on the client's node; 0: no wait */
	bool again;	 /* an earlier attempt has found nothing */
	bool remote;	 /* another node has forwarded it */
};

struct wait_report {
	bool remote; /* the leader will say when to try again */
	bool absent; /* none of the keys exists */
	size_t nkeys;
	struct slice keys; /* see wait_report_next() */
	/* Of a first attempt only: */
	uint64_t timeout_ms; /* 0: none */
	size_t nwords;	     /* to run from now on; 0: the same */
	struct slice words;
	struct slice timeout_reply;
};

/* False: the bytes are an ordinary reply. */
bool wait_report_read(struct slice bytes, struct wait_report *report);

/* Takes the next of a report's keys or words. */
struct slice wait_report_next(struct slice *list);

/* The attempt of a RESP call. The caller sets it in a clone. */
struct wait_attempt *resp_call_attempt(struct txn_call *call);

/* A hash of the consumer group that the call reads; 0: it is no XREADGROUP. */
uint64_t resp_call_group(const struct txn_call *call);

/* Has a clone run the report's words from now on. False: out of memory. */
bool resp_call_set_words(struct txn_call *clone,
			 const struct wait_report *report);

#endif
