/*
 * resp.h - the protocol of Redis, versions 2 and 3: what a connection that
 * speaks it says becomes transactions and replies. kv-redis(7) has the table
 * of commands and where they differ from Redis.
 *
 * A connection has more state here than in JSON lines: the version it asked
 * for, what MULTI has queued, what it watches. Commands that need no store are
 * answered at once; all others become a request of kind OP_COMMAND.
 *
 * Threads: a resp_shared and its connections belong to one loop. Those that
 * were joined, and the host that commands ask, are used by one loop at a time.
 */
#ifndef PROTO_RESP_H
#define PROTO_RESP_H

#include "base/buf.h"
#include "peer/frame.h"
#include "proto/protocol.h"
#include "txn/txn.h"

struct resp_shared;
struct resp_conn;

/* What the server tells of a connection. */
struct resp_client {
	uint64_t id;
	const char *address, *local; /* "127.0.0.1:4711", "/path/kv.sock:0" */
	int fd;
	bool is_unix, is_blocked;
	uint64_t age_ms, idle_ms;
	size_t input, input_free;     /* bytes that wait to be understood */
	size_t output;		      /* bytes that wait to be sent */
	size_t replies;		      /* that wait for the disk */
	const char *user;	      /* NULL: not authenticated */
	const struct resp_conn *conn; /* NULL: it speaks something else */
};

/* Of the cluster that it is a node of. */
struct resp_cluster_facts {
	bool clustered; /* if not, nothing else means anything */
	bool leads;
	bool linked; /* to the leader */
	bool synced; /* linked, and it serves stale reads and subscribers */
	/* Where the leader is, if it is known and another: "" if not. */
	char leader[MEMBER_ADDRESS_MAX + 1];
	uint64_t offset;   /* last entry that has taken effect here */
	uint64_t appended; /* last entry in the log of a Raft leader */
	unsigned majority; /* of the members that vote */
	uint64_t term;
	char self[MEMBER_ADDRESS_MAX + 1]; /* this node's address */
	/* Other members that a leader is connected to. A follower knows only
	 * that its leader has a majority. */
	unsigned connected;
	unsigned nothers; /* the other members */
	struct {
		char address[MEMBER_ADDRESS_MAX + 1];
		uint64_t offset;	/* on its disk, as a leader knows */
		unsigned sentinel_port; /* 0: none is known */
		/* As `linked`, but a leader has also heard it lately. */
		bool online;
		bool linked;
		bool silent; /* has sent nothing lately; not set on a leader */
	} others[MEMBERS_MAX];
};

/* Those that a master lists. A masterless node lists none. */
static inline unsigned resp_replicas(const struct resp_cluster_facts *f)
{
	return f->nothers != 0 ? f->connected : 0;
}

/* And of itself. */
struct memory_budget;

struct resp_server_facts {
	struct resp_cluster_facts cluster;
	uint64_t up_ms;
	uint64_t clients, clients_max, blocked;
	uint64_t accepted, refused, requests;
	uint64_t tracked_keys, tracked_items;
	uint64_t received, sent;	    /* bytes */
	const struct memory_budget *memory; /* NULL: not known */
	/* The longest event-loop iteration: ever, and in the last minute */
	uint64_t loop_max_ms, loop_recent_ms;
	unsigned threads;
	unsigned port, sentinel_port;
	const char *host, *socket, *dir; /* NULL: not known */
};

typedef void resp_client_fn(void *arg, const struct resp_client *client);

struct resp_slow {
	uint64_t id, ended_ms, took_us;
	struct slice name, key; /* the start of the first key, or empty */
	const char *client;
};

typedef void resp_slow_fn(void *arg, const struct resp_slow *entry);

struct login;

enum login_result {
	LOGIN_DONE,
	LOGIN_WRONG,	 /* there is no such user with such a token */
	LOGIN_NOT_ASKED, /* everybody may do everything */
};

/* How commands ask the server that they run in. */
struct resp_host_ops {
	void (*clients)(void *host, resp_client_fn *fn, void *arg);
	/* Closes the connection soon; not that of the caller. */
	void (*kill)(void *host, uint64_t id);
	/* Ends its wait as a timeout does, or with an error. False: it is not
	 * blocked. */
	bool (*unblock)(void *host, uint64_t id, bool with_error);
	void (*facts)(void *host, struct resp_server_facts *facts);
	/* How many requests of that command.kind there were, and their time. */
	uint64_t (*calls)(void *host, unsigned kind, uint64_t *ns);
	void (*each_slow)(void *host, resp_slow_fn *fn,
			  void *arg); /* newest first */
	void (*clear_slow)(void *host);
	/* What the server announces, or else the TCP address at which that
	 * connection has reached it. */
	void (*local_address)(void *host, uint64_t id, char *text, size_t size);
	/* A client has asked a cluster's node where the master is. */
	void (*note_sentinel)(void *host);
	/* A connection turns CLIENT TRACKING on. 0 or KV_E... */
	int (*prepare_tracking)(void *host);
	/* The connection's user from now on, and what that one may do. An empty
	 * name is anybody's; without a token (NULL) it is nobody. */
	enum login_result (*login)(void *host, struct login *login,
				   struct slice name, struct slice token,
				   const struct rights **rights);
};

struct resp_shared *resp_shared_new(void); /* NULL: out of memory */
void resp_shared_free(struct resp_shared *shared);
void resp_shared_set_host(struct resp_shared *shared,
			  const struct resp_host_ops *ops, void *host);

/* Uses the cursors of `first`, which must outlive it, and counts with it. */
void resp_shared_join(struct resp_shared *shared, struct resp_shared *first);
/* The server is a node of a cluster: what changes how replies are written
 * cannot be part of a transaction, which another node may have to run. */
void resp_shared_set_clustered(struct resp_shared *shared, bool on);
/* The server answers CLUSTER, and reports that it is in cluster mode. With
 * `redirect`, a follower answers every client with MOVED. */
void resp_shared_set_redis_cluster(struct resp_shared *shared, bool on,
				   bool redirect);
/* What the coordinator supports; NULL: everything. */
void resp_shared_set_capabilities(struct resp_shared *shared,
				  const struct capabilities *capabilities);
/* Lowers the limits on a reply, and on what MULTI and WATCH keep, to so many
 * bytes each. */
void resp_shared_set_max(struct resp_shared *shared, size_t bytes);
/* The name by which SENTINEL knows the master; it is not copied. */
#define RESP_MASTER_NAME "mymaster"
void resp_shared_set_master_name(struct resp_shared *shared, const char *name);

/* See channels.h: the server's registry, this loop's inboxes, and the batch of
 * the command that this loop has run last, which the caller empties. */
struct channels *resp_channels(const struct resp_shared *shared);
struct inbox_list *resp_inboxes(struct resp_shared *shared);
struct buf *resp_published(struct resp_shared *shared);

/* Publishes Sentinel's events for a new leader, here only. */
void resp_announce_master(struct resp_shared *shared, const char *from,
			  const char *to);

/* Another node may have run writes since this one last did. */
void resp_leader_changed(struct resp_shared *shared, bool leads);

/* Turns a change stream into a connection's keyspace notifications. The stream
 * must include the system keys with NOTIFY_PREFIX; see proto/resp/notify.h. */
struct notifier {
	unsigned classes;   /* the setting, at the stream's position */
	uint64_t described; /* the version of the last record with events */
};

typedef void notification_fn(void *arg, struct slice channel,
			     struct slice message);

/* False: events were lost. */
bool resp_notify(struct notifier *n, const struct reply *change,
		 const struct rights *rights, notification_fn *fn, void *arg);

/* Appends it once for each subscription that it matches. `list` is the tag of
 * the connection's OP_FOLLOW. */
void resp_write_notification(struct buf *out, struct slice list,
			     struct slice channel, struct slice message);

/* The connection sees a Sentinel, which has no data. */
void resp_set_sentinel(struct resp_conn *conn);
bool resp_is_sentinel(const struct resp_conn *conn);

/* Whether the connection has asked for stale reads, with READONLY. */
bool resp_is_readonly(const struct resp_conn *conn);

/* The connection has waited in vain for a leader, and there still is none. */
void resp_set_stranded(struct resp_conn *conn, bool on);
/* The same for all, future ones included, until resp_leader_changed(). */
void resp_strand_all(struct resp_shared *shared);

/* Between requests: frees what an unusually large reply has left. */
void resp_shared_trim(struct resp_shared *shared, size_t keep);

/*
 * What the protocol's functions do here (protocol_resp in protocol.h).
 *
 * feed: quick reads or writes that follow each other may become one request,
 * with one reply that holds all of theirs; see dispatch/resp_join.h.
 *
 * A call that is cloned (resp_forward.c) has left the connection. It runs on a
 * stand-in, here or on the leader. What it would have done to the connection is
 * done on this side: a transaction is handed over to the clone, and what WATCH
 * found is in the reply.
 */

/* A connection that stands for those of another node that speak that protocol;
 * NULL: out of memory. And what they ask, one encoded call that is all of
 * `command`: FEED_REQUEST, FEED_REPLY, or FEED_CLOSE if it is not understood.
 */
struct resp_conn *resp_open_forwarded(struct parser *parser, uint64_t id,
				      enum forward_protocol protocol);
enum feed_result resp_feed_forwarded(struct resp_conn *conn,
				     struct slice command, struct feed *feed);

/* After FEED_REQUEST: whether writes may join that request. Then the next
 * forwarded command does, or false. */
bool resp_begin_writes(struct resp_conn *conn, const struct feed *feed);
bool resp_join_forwarded(struct resp_conn *conn, struct slice command,
			 struct feed *feed);
/* They were not carried out, and will not join again. */
void resp_split_writes(struct resp_conn *conn);

#endif
