/*
 * order.h - the order of a connection's requests on one node.
 *
 * A stream (request_source.stream) is the queue of a connection's unanswered
 * requests. A request may start if it is the only one that is under way, or if
 * all before it are in flight to the leader, which keeps their order in turn.
 * So a pipeline flows while nothing goes wrong.
 *
 * When a request comes back unanswered, the stream stops. Once nothing of it is
 * under way, it restarts from its first request, like go-back-N. A request that
 * has been overtaken by then must fail instead of being retried.
 *
 * Threads: the coordinator's.
 */
#ifndef EXEC_ORDER_H
#define EXEC_ORDER_H

#include <stdint.h>
#include <sys/queue.h>

#define ORDER_BUCKETS 1021u

/*
 *	HELD   -> ACTIVE	by a change of another entry
 *	ACTIVE -> SENT, HELD
 *	SENT   -> ACTIVE, HELD	stops the stream
 */
enum order_state {
	ORDER_HELD,   /* it waits for other requests of its stream */
	ORDER_ACTIVE, /* later ones wait for it */
	ORDER_SENT,   /* later ones may follow it */
};

struct order_entry {
	TAILQ_ENTRY(order_entry) link;
	struct order_stream *stream;
	uint64_t number; /* its position in the stream */
	enum order_state state;
	bool writes;
};

/* The streams that have requests. Empty if zeroed. */
struct order_table {
	LIST_HEAD(order_bucket, order_stream) buckets[ORDER_BUCKETS];
};

/* The last request of a stream, or NULL. */
struct order_entry *order_last(const struct order_table *o, uint64_t stream);
struct order_entry *order_previous(const struct order_entry *e);

/* Whether the next request of its stream may start before it is answered. */
bool order_may_follow(const struct order_entry *e);

/* Appends an ACTIVE entry. Stream 0 is no connection: its requests have no
 * order. False: out of memory. */
bool order_append(struct order_table *o, struct order_entry *e, uint64_t stream,
		  bool writes);

/* Of an ACTIVE entry. If not, the caller makes it HELD. */
bool order_may_start(const struct order_entry *e);

/* These two return the entry that the change has made ACTIVE, or NULL. The
 * caller starts it. */
struct order_entry *order_set(struct order_entry *e, enum order_state state);
struct order_entry *order_remove(struct order_entry *e);

/* The request has run, or may have. */
void order_note_effect(const struct order_entry *e);

/* Whether a later request may have run, and one of the two writes. */
bool order_is_overtaken(const struct order_entry *e);

#endif
