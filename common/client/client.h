/*
 * client.h - what the programs of this toolkit use beyond the public kv.h: a
 * request of their own making, answered whole.
 */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include "base/buf.h"
#include "kv.h"
#include "txn/request.h"

/* As kv_open(), but a TCP connection is made by the first request. That saves a
 * round trip if it is a read. */
int client_open_lazily(kv **out, const struct kv_options *options);

/*
 * Asks for one request and waits for its reply until the kv's timeout. An
 * error in the reply is returned like any other: 0 means that *reply is the
 * answer. Its slices live until the next call on this kv.
 */
int client_ask(kv *db, const struct request *req, struct reply *reply);

/* The same for a get, mget or scan that may meet collections. */
int client_ask_any_type(kv *db, struct request *req, struct reply *reply);

/* An mget of any types. It lowers req->nkeys until the reply is not too large.
 */
int client_get_some(kv *db, struct request *req, struct reply *reply);

/* *has becomes false for a masterless cluster. Errors as client_ask(). */
int client_has_queues(kv *db, bool *has);

/* The same for whether the store is in Ceph, or in a Raft cluster. */
int client_is_in_ceph(kv *db, bool *is);
int client_is_in_raft(kv *db, bool *is);

/* Gets a key as a copy in `memory`, with its expiry time as it is stored. It
 * need not be found. KV_EDAMAGED; KV_EDATA: it holds a collection. */
struct arena;
int client_get_string(kv *db, struct slice key, struct arena *memory,
		      struct item *item);

/* From now on each write happens only while the lock that kv-lock(1) holds for
 * this process is still held: $KV_LOCK, with $KV_LOCK_TOKEN; else it is
 * KV_ECONDITION. KV_EUSAGE: there is none. KV_EUNREACHABLE: no server, and so
 * nobody who counts its time. */
int client_fence(kv *db);

/* kv_close(), which first caches the columns of what was written to a
 * directory, if that was much. */
void client_close_after_import(kv *db);

/* The way to the store: see transport.h. */
struct transport;
struct transport *client_transport(kv *db);

/* Whether the store is open in this process. */
bool client_is_embedded(kv *db);

/* Whether it is, and not as a snapshot. Then writers have to wait for
 * kv_close(), which itself should wait for nobody. */
bool client_blocks_writers(kv *db);

/* Whether a lock that a snapshot shows belongs to a process that has died. */
bool client_holder_is_dead(kv *db, struct slice holder);

/* A new snapshot of its directory, to be closed; NULL if that fails at once. */
kv *client_snapshot(const kv *db);

/* The same for a long read that would end with its on-demand server. NULL: go
 * on with `db`, whose last reply is still valid. */
kv *client_bypass(kv *db);

/* NULL if it was opened by an address. */
const char *client_directory(const kv *db);

/* Call it between the writes of a long job, with no scan open. If other writers
 * wait for the directory, it lets them in. After an error, only close the kv.
 */
int client_take_turns(kv *db);

/* The same before a read from `fd`. If no input comes for idle_ms, a directory
 * is closed, and *db becomes NULL. It may be NULL already. */
void client_await_input(kv **db, int fd, int idle_ms);

/* See autostart_is_delayed(). */
bool client_server_is_delayed(const kv *db);

/* A scan, page by page to its end: fn gets each item. A result
 * of fn other than 0 ends it and is returned. fn must not use the kv. Items
 * that are damaged are left out, and the scan is KV_EDAMAGED in the end.
 * A collection comes as its parts (types/part.h), one item each.
 * `after_page`, unless NULL, is called after the items of each page, and ends
 * the scan like fn. After the first page, it may use the kv.
 */
enum scan_flag {
	SCAN_EXACT = 1,	     /* see request.exact_deadlines */
	SCAN_DATABASE_0 = 2, /* items of the other databases are left out */
	SCAN_DAMAGED = 4,    /* damaged items are passed on, and are no error */
	SCAN_INTERLEAVED = 8, /* `after_page` may use the kv after any page */
};
typedef int client_item_fn(void *arg, const struct item *item);
int client_scan(kv *db, const struct range *range, unsigned flags,
		client_item_fn *fn, int (*after_page)(void *arg), void *arg);

/* The same scan for a caller that fetches each page itself. Set the first
 * four, and zero the rest. */
struct client_pages {
	kv *db;
	struct range range;
	unsigned flags; /* SCAN_EXACT, SCAN_INTERLEAVED */
	bool strings_only;
	struct reply page; /* valid until the next call on the kv */
	bool has_ended;	   /* that page is the last */
	struct buf cursor;
	kv *snapshot;
};

/* A page may be empty although more follow. Errors as client_ask(). */
int client_next_page(struct client_pages *p);
/* After this, the scan can begin again, with another range. */
void client_end_pages(struct client_pages *p);

/* The same for one key: all parts of a collection, from a snapshot. */
int client_scan_key(kv *db, struct slice key, client_item_fn *fn, void *arg);

/* The same for keys only, including those whose values are damaged. */
int client_scan_keys(kv *db, const struct range *range, client_item_fn *fn,
		     void *arg);

/* As kv_follow_all(), with the changes as the server sends them. `last`: no
 * more has come yet. NULL, about once a second: there was none. */
typedef int client_change_fn(void *arg, const struct reply *change, bool last);
int client_follow_all(kv *db, const struct kv_follow *what,
		      client_change_fn *fn, void *arg);

/* As client_follow_all(), for a copy of a whole store: changes have their
 * commit times, and expiry times as they are stored. `goal`: see request.goal.
 */
int client_follow_exact(kv *db, const char *after, uint64_t goal,
			client_change_fn *fn, void *arg);

/* A search of any kind; otherwise as kv_search_full_text(). The slices are as
 * in txn/query.h, and absent if their data are NULL. */
struct client_search {
	const struct kv_search *options; /* may be NULL */
	struct slice text, near, field, sort, count_by, sum, summaries;
	const char *const *where;
	size_t nwhere;
	uint32_t alternatives;
	bool similar;
	kv_group_fn *on_group; /* takes the place of `fn`, with `count_by` */
	kv_sum_fn *on_sum;     /* takes the place of both, with `sum` */
	/* Takes the place of all, where search_has_rows(). */
	int (*on_row)(void *arg, struct slice cells);
	/* If there are hits, it gets them before `fn` until it returns 1, and
	 * then NULL. Its result for that ends the search, unless it is 0. */
	kv_hit_fn *preview;
};

static inline bool client_search_groups(const struct client_search *what)
{
	return what->count_by.data != NULL || what->sum.data != NULL ||
	       what->summaries.data != NULL;
}

int client_search(kv *db, const struct client_search *what, kv_hit_fn *fn,
		  void *arg, uint64_t *total);

/* How long it waits for an answer. */
unsigned client_timeout_ms(const kv *db);
void client_set_timeout(kv *db, unsigned timeout_ms);
/* The timeout yields to distance and load, as the default one does. */
void client_be_patient(kv *db);

/* KV_EDAMAGED, with the key in the text. */
int client_damaged(const struct item *item);

/* How far behind the others were the nodes that answered on this kv because it
 * takes stale answers: the most of all its answers so far. */
struct client_lag {
	bool stale;	   /* one answered that did not lead; else all is 0 */
	bool unknown;	   /* one of them had not heard of a leader yet */
	uint64_t entries;  /* of the log, at least */
	uint64_t heard_ms; /* how long ago the leader was heard of */
};

struct client_lag client_lag(const kv *db);

/* Has fn told several times a second, while a request to a server takes its
 * time, how many of its bytes were sent. It must not use the kv. */
typedef void client_watch_fn(void *arg, size_t sent, size_t size);
void client_watch(kv *db, client_watch_fn *fn, void *arg);

/* Has fn called when a server reports that a count, a scan or a range delete
 * has advanced to so many keys, or a search has indexed so many bytes. It must
 * not use the kv. NULL: no more. */
typedef void client_progress_fn(void *arg, uint64_t keys);
void client_on_progress(kv *db, client_progress_fn *fn, void *arg);

/* The deadline of a time to live that begins now; 0 (for ever) stays 0. */
uint64_t client_expiry(uint64_t ttl_ms);

/* 0, or what is wrong with a key (KV_EUSAGE: empty, KV_ETOOBIG) or value. */
int client_check_key(struct slice key);
int client_check_value(struct slice value);

#endif
