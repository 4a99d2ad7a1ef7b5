/*
 * transport.h - the two ways from a request to its reply: over a connection to
 * a server (remote.c), or through a store opened in this process (embedded.c).
 * kv.c knows nothing else about either.
 */
#ifndef CLIENT_TRANSPORT_H
#define CLIENT_TRANSPORT_H

#include "txn/request.h"

struct address_list;
struct secondary;
struct store;
struct transport;

struct transport_ops {
	/*
	 * Answers one request by the deadline (monotonic ms), to which the time
	 * is added in which it moves. 0 and the reply, which may itself be an
	 * error; its slices live until the next call. Or the reason why there
	 * is no reply:
	 *
	 *   KV_EUNREACHABLE  no server, and nothing was sent
	 *   KV_ETIMEOUT      a read was not answered in time
	 *   KV_EUNKNOWN      a write was sent and its reply never came: it may
	 *                    or may not be stored, and is not sent again
	 *                    (of several nodes: none could tell in time)
	 *   KV_EPROTO        the reply was not understood
	 */
	int (*ask)(struct transport *t, const struct request *req,
		   uint64_t deadline_ms, struct reply *reply);
	/* Gives the store in this process an index of its values, which is
	 * freed with `free` at the end. NULL: a server has its own. */
	void (*attach)(struct transport *t, struct secondary *index,
		       void (*free)(struct secondary *index));
	void (*close)(struct transport *t);
};

struct transport {
	const struct transport_ops *ops;
	/* Told several times a second, while a request takes its time, how much
	 * of it was sent. It may call remote_hang_up(). Or NULL. */
	void (*watch)(void *arg, size_t sent, size_t size);
	void *watch_arg;
	/* Called for each interim reply. NULL: they only restart the timeout.
	 */
	void (*progress)(void *arg, uint64_t keys);
	void *progress_arg;
	/* A server that got all of the last request and then was silent, so it
	 * may still execute it; or NULL. */
	const char *hung;
	/* Prepares this or another transport for searches; see search.c. */
	int (*add_index)(struct transport *t);
	/* Called for a store in this process, after its last compaction. */
	void (*before_close)(struct store *s);
	/* The timeout is not the user's, and yields to distance and load. */
	bool is_patient;
	bool on_demand; /* it has met such a server; see failover.h */
	bool was_reset; /* the last request's connection, by the server */
	bool search_was_stale;	/* the last one */
	uint64_t wait_until_ms; /* see search_options */
	bool is_snapshot;	/* of a directory, beside its writers */
	bool attached;		/* the store has an index */
};

static inline bool transport_is_embedded(const struct transport *t)
{
	return t->ops->attach != NULL;
}

/* Whether it changes what is stored, and may not be done twice. */
bool request_is_write(const struct request *req);
/* Whether it continues a snapshot, which only one server has. */
bool request_needs_connection(const struct request *req);

/* A connection to the first server of the list ("a:1,b:2") that answers. With
 * a deadline of 0, the first request connects. */
int remote_open(struct transport **out, const char *address,
		uint64_t deadline_ms);

/* The same for a parsed list, which it takes over even if it fails. */
int remote_open_list(struct transport **out, struct address_list *list,
		     uint64_t deadline_ms);

struct embedded_options {
	unsigned lock_timeout_ms;
	bool read_only;
	bool snapshot; /* with read_only: writers go on, and are not seen */
	bool create;
};

/* The next request connects again. */
void remote_hang_up(struct transport *t);

/* The addresses of such a list; they live as long as the transport. */
const struct address_list *remote_addresses(const struct transport *t);
/* dial_options.cluster for further connections to those addresses. */
struct cluster_identity *remote_cluster(struct transport *t);

/* A store in this process. KV_ELOCKED: another process has it. */
int embedded_open(struct transport **out, const char *dir,
		  const struct embedded_options *options);

/* Calls `fn` for the changes of such a store, as a server answers an OP_FOLLOW
 * with a goal, until `fn` returns other than 0; that is the result. */
int embedded_follow(struct transport *t, const struct request *req,
		    int (*fn)(void *arg, const struct reply *change, bool last),
		    void *arg);

/* Whether it is such a store, is open for reading, and has a log that takes
 * milliseconds to read. */
bool embedded_is_large(struct transport *t);

/* Its store. */
struct store *embedded_store(struct transport *t);

/* The address of the server that holds the store in dir, to be freed; NULL if
 * there is none. */
int embedded_find_server(const char *dir, char **address);

#endif
