/*
 * resp_conn.h - the inside of a connection that speaks RESP: for the files
 * that need more than a call. See resp.h for the outside.
 */
#ifndef PROTO_RESP_CONN_H
#define PROTO_RESP_CONN_H

#include "base/err.h"
#include "proto/resp/channels.h"
#include "proto/resp/command.h"
#include "proto/resp/error_stats.h"
#include "proto/resp/resp.h"
#include "proto/resp/resp_parse.h"
#include "proto/resp/resp_wait.h"
#include "proto/resp/tracking.h"

/* What we are like, as far as clients care. */
#define REDIS_VERSION "7.2.4"

/*
 * Commands that were read ahead of the one under way, for one connection at a
 * time, so that the store can be told which keys are coming. They lie one
 * behind the other in the input, from `at` on.
 */
#define AHEAD_COMMANDS FEED_JOINED
#define AHEAD_WORDS 256u
#define AHEAD_KEYS 64u /* that the store is told of at once */

struct ahead_command {
	const struct command *command; /* NULL: not known */
	const struct slice *words;
	size_t nwords;
	size_t used;
};

struct ahead {
	const struct resp_conn *conn;
	const char *at;
	unsigned next, n;
	struct ahead_command list[AHEAD_COMMANDS];
	struct slice words[AHEAD_WORDS];
	struct slice keys[AHEAD_KEYS];
	size_t nkeys; /* 0 once the store has been told */
	bool reads;   /* their values are wanted */
};

struct resp_counts {
	uint64_t calls, errors;
	uint64_t hits, misses; /* keys that reads found, or did not */
};

/* Whether writes have to look notify-keyspace-events up; see notify.h. */
enum notify_state {
	NOTIFY_UNKNOWN,
	NOTIFY_UNSET, /* as long as this node runs all writes */
	NOTIFY_IN_USE,
};

/* What the connections of a loop share. */
struct resp_shared {
	struct resp_shared *first; /* of those that were joined: itself? */
	struct resp_shared *next;
	const struct command *table;
	struct command_lookup *lookup;
	struct scan_cursors *cursors;
	struct scripts *scripts; /* only in `first`; NULL until it is needed */
	struct idle_consumer *idle; /* likewise; see types/cmd_group.c */
	struct channels *channels;  /* the first one's serves all */
	struct channels *sentinel_channels; /* likewise, of the Sentinel port */
	struct inbox_list inboxes;
	struct buf published; /* by the transaction that runs, or ran last */
	enum notify_state notify; /* only in `first` */
	const char *master_name;  /* for SENTINEL */
	struct ahead ahead;
	bool clustered, redis_cluster, redirects_all;
	bool redirects; /* redis_cluster, and this node does not lead */
	bool stranded;	/* see resp_strand_all() */
	const struct capabilities *can; /* of the coordinator; may be NULL */
	size_t max;			/* see resp_shared_set_max(); 0: none */
	const struct resp_host_ops *host_ops; /* NULL: nobody can be asked */
	void *host;
	struct buf prepared; /* words that command.prepare has replaced */
	struct buf words;    /* see call_qualify() */
	struct buf reply;    /* of commands that need no store */
	char note[32];	     /* a tag or a reply, until the next request */
	char error[ERR_TEXT_MAX];
	struct resp_counts counts; /* of this loop */
	struct error_stats error_stats;
};

/* A command that waits for EXEC, with its words behind it. */
struct queued {
	const struct command *command;
	unsigned db;
	/* Of a script, as 1 + a place in the queue, or 0: the command that has
	 * the same text and owns it; if there is none, the previous owner. */
	size_t text_owner, older_owner;
	size_t argc;
	struct slice argv[];
};

struct watched {
	struct slice key; /* its bytes are our own */
	uint64_t mark;	  /* txn_mark() then */
};

/* The commands that run with a request's first: see dispatch/resp_join.h. */
struct join_group {
	enum join_kind {
		JOIN_READS,	 /* or none */
		JOIN_KEYS,	 /* writes, each to another key */
		JOIN_COLLECTION, /* one write command, all on the same key */
	} kind;
	const struct ahead_command *others;
	/* Of writes: */
	struct slice key; /* the first, as it was sent */
	uint64_t keys;	  /* a Bloom filter of all */
	size_t bytes;
	unsigned tried; /* up to the first that failed; 0: none has run */
	struct resp_counts counts; /* before they ran */
};

/* A command as the coordinator gets it; or the first of `count`. */
struct resp_request {
	struct txn_call base;
	struct call call;
	bool silent;  /* its reply is not wanted */
	bool crowded; /* its reply is over base.reply_max */
	unsigned count;
	unsigned ran; /* of these; the first counts in any case */
	unsigned char kinds[FEED_JOINED];
	struct join_group group;
};

struct resp_conn {
	struct resp_shared *shared;
	struct resp_parser parser;
	uint64_t id;
	/* As of the command under way; see struct feed. */
	const struct rights *rights;
	struct login *login;
	bool resp3;
	bool greeted; /* has sent a command */
	bool closing; /* close it when the reply is sent */
	bool no_evict, no_touch;
	bool is_sentinel;   /* see resp_set_sentinel() */
	bool asks_sentinel; /* it has sent SENTINEL */
	bool is_clone; /* see resp_clone(): EXEC leaves its state, to run again
			*/
	bool readonly; /* reads may be out of date */
	bool stranded; /* see resp_set_stranded() */
	bool forwards; /* it stands for the clients of another node */
	unsigned db;
	unsigned queue_db; /* after the SELECTs that are queued */
	bool no_database;  /* SELECT was refused: so is all else */
	bool replies_off;
	bool skip_reply; /* to the next command */
	unsigned
		unjoined; /* commands of a failed group that are still to run */
	const struct command *last;
	char *name, *lib_name, *lib_version; /* NULL: none */
	/* MULTI */
	bool multi, spoilt;  /* a command could not be queued */
	bool queue_writes;   /* one of them may change something */
	bool queue_searches; /* one of them is a search */
	bool queue_filters;  /* see traits.queues_filter */
	bool executes;	     /* its EXEC was submitted, and has not begun */
	struct queued **queue;
	size_t nqueued, queue_cap, queue_bytes;
	size_t last_owner; /* see struct queued */
	bool asks_receipt; /* by KV.RECEIPT */
	/* WATCH */
	struct watched *watched;
	size_t nwatched, watched_cap, watched_bytes;
	bool watch_failed; /* a transaction may rely on it all the same */
	/* The connection waits for another node: for the marks of the last
	 * `nasked` keys of WATCH, or for an EXEC with a SELECT. */
	bool asked;
	size_t nasked;
	struct inbox *inbox; /* NULL until it subscribes */
	/* Its subscriptions to keyspace notifications: see cmd_subscribe.c. */
	struct buf subscribed;
	bool subscribes; /* that has changed, and the session is to know */
	struct resp_tracking tracking;
	struct wait_attempt attempt; /* of a clone, or a forwarded command */
	struct resp_request request; /* under way */
};

/* For resp_parser.words_max: an argument of a few bytes takes many more in the
 * parser, and again in what the command makes of it. */
static inline size_t resp_words_max(const struct resp_shared *shared)
{
	return shared->max / 64;
}

/* Where the call appends what it publishes. */
static inline struct buf *call_messages(const struct call *c)
{
	struct buf *own = c->txn->messages;

	return own != NULL ? own : &c->conn->shared->published;
}

/* resp.c: txn_call.run. */
int resp_run_request(struct txn_call *base, struct txn *t, struct buf *out);

/* resp.c: does what words say, or has it done. */
enum feed_result resp_dispatch(struct resp_conn *conn, struct feed *feed,
			       const struct command *command,
			       const struct slice *words, size_t nwords);

/* The two halves of resp_dispatch(), for a command that is not a row of
 * command_table. Metrics count it as `row`, which must be one. */
static inline void resp_set_kind(struct resp_conn *conn, struct feed *feed,
				 const struct command *row)
{
	conn->request.kinds[0] = row->kind;
	feed->kinds = conn->request.kinds;
}

enum feed_result resp_start(struct resp_conn *conn, struct feed *feed,
			    const struct command *command,
			    const struct slice *words, size_t nwords);

/* resp_forward.c: see txn.h; the flags of a call that is neither a read nor a
 * write by itself. */
struct txn_call *resp_clone(struct txn_call *base, size_t *size);
enum reach resp_reach(const struct txn_call *base, reach_fn *fn, void *arg);
bool resp_may_detach(const struct txn_call *base);
void resp_classify(struct resp_request *request);
/* Skips the forwarded words that name the database, and returns it. */
unsigned resp_take_database(const struct slice **words, size_t *n);
struct slice resp_tag(const struct resp_request *request);
bool resp_tag_is_silent(struct slice tag); /* nobody wants the reply */
struct slice resp_arrived(void *own, const struct reply *reply,
			  struct slice tag);

/* blocking.c: resp_run() for an attempt. True: it has written a wait report. */
bool resp_run_attempt(struct call *c);

/* cmd_multi.c */
void multi_queue(struct call *c); /* writes QUEUED, or an error */
/* A copy of the call's words, and its bytes; NULL: out of memory. */
struct queued *queued_new(const struct call *c, size_t *size);
/* The same for a command of the connection's queue; with a `text_owner`, the
 * copy shares that one's script. */
struct queued *queued_share(const struct resp_conn *conn, const struct call *c,
			    size_t text_owner, size_t *size);
/* Replaces a queued command by KV.REPLY, which only replies with those bytes.
 * False: out of memory. */
#define REPLY_WORD "KV.REPLY"
extern const struct command forwarded_reply;
bool queued_answer(struct queued **q, struct slice reply);
void multi_discard(struct resp_conn *conn);
void multi_refuse_exec(struct call *c); /* EXEC takes no arguments */
void watch_forget(struct resp_conn *conn);
bool watch_has(const struct resp_conn *conn, struct slice key);
/* False: out of memory. */
bool watch_add(struct resp_conn *conn, struct slice key, uint64_t version);
/* Forgets the last n. */
void watch_drop(struct resp_conn *conn, size_t n);

/* call.c: whether the user may run the command; the transaction checks the
 * keys. False: the error has been written. */
bool conn_may_run(struct call *c);

/* Counts the call's reply, which is an error. */
void call_count_error(const struct call *c);

/* cmd_connection.c: whether the command may run here, after SELECT; false: the
 * error has been written. */
bool conn_has_database(struct call *c);

/* ... and whether it may while the connection is subscribed. */
bool conn_takes(struct call *c);
/* Whether there are users at all. */
bool conn_has_users(struct call *c);

/* SUBSCRIBE, UNSUBSCRIBE, and the same for patterns. */
static inline bool command_subscribes(const struct command *command)
{
	return command->flags & CMD_PUBSUB && command->flags & CMD_IN_MULTI;
}

static inline enum topic_kind call_channel_kind(const struct call *c)
{
	return c->command->flags & CMD_SHARDED ? TOPIC_SHARD : TOPIC_CHANNEL;
}

/* cmd_subscribe.c: whether there is a channel that it is subscribed to. */
bool conn_is_subscribed(const struct resp_conn *conn);
/* Whether one of them may get keyspace notifications. */
bool conn_follows(const struct resp_conn *conn);
/* Ends those subscriptions; and all of them. */
void conn_stop_following(struct resp_conn *conn);
void conn_unsubscribe(struct resp_conn *conn);

#define CHANNEL_NAME_MAX 65536u
#define CHANNEL_TOO_LONG "ERR channel name too long: the limit is %u bytes"
#define NO_CHANNEL_RIGHT                                                     \
	"NOPERM this user has no permissions to access one of the channels " \
	"used as arguments"

/* cmd_tracking.c */
void tracking_begin_command(const struct call *c);
void conn_stop_tracking(struct resp_conn *conn);

/* cmd_client.c */
command_fn cmd_client_unblock;
/* False: the error has been written. */
bool client_name_is_valid(struct call *c, struct slice name);

/* cmd_topology.c, if shared.redirects: true if the error has been written. */
bool call_is_redirected(struct call *c);

/* cmd_sentinel.c: whether a Sentinel publishes its events there. */
bool sentinel_owns_channel(struct slice channel);
bool sentinel_has_command(const struct command *command);
/* Appends the lines of INFO's section "sentinel". */
void sentinel_write_info(struct call *c, struct buf *out);

/* For INFO and HELLO. */
static inline const char *conn_server_mode(const struct resp_conn *conn)
{
	if (conn->is_sentinel)
		return "sentinel";
	return conn->shared->redis_cluster ? "cluster" : "standalone";
}

/* cmd_info.c: the host in "host:port" or "[::1]:port". */
struct slice resp_address_host(const char *address);

/* cmd_scan.c */
struct scan_cursors *scan_cursors_new(void); /* NULL: out of memory */
void scan_cursors_free(struct scan_cursors *cursors);

/* Replaces *text by a copy of the slice, or by NULL if that is empty. False:
 * out of memory, nothing changed. */
bool conn_set_text(char **text, struct slice value);

#endif
