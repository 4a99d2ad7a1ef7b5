/*
 * kv.h - client library of the kv toolkit.
 *
 * A `kv` is a connection to a server, or a store directory opened in this
 * process; the calls are the same. libkv(3) has a worked example.
 * kv-consistency(7) lists the features of each server mode; an unsupported call
 * returns KV_EUSAGE.
 *
 * Writes: each is atomic, and durable once it has returned 0. After KV_EUNKNOWN
 * it may or may not have been applied. In Ceph, all keys of one write must have
 * the same hash tag.
 *
 * Threads: a kv belongs to one thread at a time; different kvs are
 * independent. Error texts are kept per thread.
 *
 * Memory: what a call hands out through a `void **` belongs to the caller, who
 * releases it with kv_free(). Keys and values are bytes and may hold NUL; a
 * value handed out has a NUL behind its last byte that is not part of it.
 */
#ifndef KV_H
#define KV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/*
 * Results: X(symbol, number, name on the wire, exit status, text).
 * 0 is success. The numbers are stable.
 */
#define KV_RESULTS(X)                                                       \
	X(KV_ENOTFOUND, -1, "NOTFOUND", 1, "key not found")                 \
	X(KV_ECONDITION, -2, "CONDITION", 1, "condition not met")           \
	X(KV_EUSAGE, -3, "USAGE", 2, "invalid argument")                    \
	X(KV_EDATA, -4, "BADREQUEST", 65, "bad input data")                 \
	X(KV_ETOOBIG, -5, "TOOBIG", 65, "limit exceeded")                   \
	X(KV_EDAMAGED, -6, "DAMAGED", 65, "store is damaged")               \
	X(KV_EFORMAT, -7, "FORMAT", 65, "unknown store format")             \
	X(KV_EPROTO, -8, "PROTOCOL", 69, "invalid reply")                   \
	X(KV_EUNREACHABLE, -9, "UNREACHABLE", 69, "cannot reach a server")  \
	X(KV_EUNAVAILABLE, -10, "UNAVAILABLE", 69, "cannot reach a quorum") \
	X(KV_EIO, -11, "IO", 74, "input/output error")                      \
	X(KV_EFULL, -12, "FULL", 74, "no space left")                       \
	X(KV_EREADONLY, -13, "READONLY", 74, "store is read-only")          \
	X(KV_ENOMEM, -14, "NOMEM", 74, "out of memory")                     \
	X(KV_EUNKNOWN, -15, "UNKNOWN", 75, "outcome unknown")               \
	X(KV_ETIMEOUT, -16, "TIMEOUT", 75, "timed out")                     \
	X(KV_ELOCKED, -17, "LOCKED", 75, "store is in use")                 \
	X(KV_EPERM, -18, "PERM", 77, "permission denied")

enum kv_result {
	KV_OK = 0,
#define KV_RESULT_ENUM(symbol, number, name, status, text) symbol = number,
	KV_RESULTS(KV_RESULT_ENUM)
#undef KV_RESULT_ENUM
};

/* Largest key and value, in bytes. A key has at least one byte. */
#define KV_KEY_MAX 65536u
#define KV_VALUE_MAX (64u << 20)
/* Most numbers in a key's vector. */
#define KV_VECTOR_MAX 4096u

typedef struct kv kv;

struct kv_options {
	/* "host:port[,host:port...]", "tls:host:port[,...]" or "unix:PATH";
	 * NULL: use dir. */
	const char *address;
	/* Store directory: through the server that holds it if one runs, else
	 * opened in this process. NULL with address NULL: $KV_ADDR or $KV_DIR,
	 * and without them 127.0.0.1:65432. */
	const char *dir;
	/* Milliseconds to wait for an answer, while nothing moves; 0 means
	 * 5000. A large request may take a second more for each 8 MB. */
	unsigned timeout_ms;
	/* A directory opened in this process is opened for reading only. */
	bool read_only;
	/* Any node of a cluster may answer a read from what it knows, which can
	 * be behind what others were told. */
	bool stale_ok;
	/* A missing directory is created (not with read_only). */
	bool create;
	/* Only through a server, which is waited for as long as for an answer;
	 * a directory is not opened in this process. */
	bool server_only;
};

/* A pair for kv_bulk_set(). ttl_ms is a time to live in milliseconds; 0 keeps
 * the pair for ever. */
struct kv_pair {
	const void *key;
	size_t key_len;
	const void *value;
	size_t value_len;
	uint64_t ttl_ms;
};

enum kv_condition {
	KV_ALWAYS,
	KV_IF_ABSENT,
	KV_IF_PRESENT,
	KV_IF_VERSION,
};

/* Modifiers of one write; zero is the plain case. NULL means all zero. */
struct kv_write {
	enum kv_condition condition;
	uint64_t version; /* for KV_IF_VERSION */
	/* Of kv_set() and kv_touch(), and of a key that kv_add() or kv_append()
	 * makes; 0: for ever. kv_bulk_set() ignores it. */
	uint64_t ttl_ms;
	bool debug_unreliable; /* the server may fail the sync, on purpose */
};

/*
 * What to scan: the keys that begin with `prefix` and lie in from <= key < to,
 * in order of their bytes. Empty prefix, from or to mean no bound on that
 * side.
 */
struct kv_range {
	const void *prefix;
	size_t prefix_len;
	const void *from;
	size_t from_len;
	const void *to;
	size_t to_len;
	uint64_t limit; /* 0: no limit */
	bool reverse;
	bool keys_only; /* values are handed out empty */
};

/* Called once a record, in order; the bytes are valid during the call. A
 * result other than 0 ends the scan and is what kv_scan() returns. It must not
 * use the kv. */
typedef int kv_scan_fn(void *arg, const void *key, size_t key_len,
		       const void *value, size_t value_len);

/*
 * What a search is to find, and to tell. Zero is the plain case, and NULL means
 * all zero.
 */
struct kv_search {
	const void *prefix; /* only keys that begin with it */
	size_t prefix_len;
	uint64_t limit; /* the best so many; 0: no limit */
	bool values;	/* hits come with their values */
	bool snippets;	/* ... and with a passage that shows the words */
	/* In front of each matching word of a snippet, and behind it; at most
	 * 64 bytes. NULL: "[" and "]". */
	const char *mark;
	const char *unmark;

	uint64_t offset; /* leaves out so many of the best */

	/* Of kv_search_full_text(): */
	bool any;   /* one word is enough */
	bool fuzzy; /* words may have a typo, long ones two */

	/* Of kv_search_embedding(): */
	bool like_key; /* the text is a key: its value is compared */
	bool hybrid;   /* both rankings in one: by similarity, and by words */
};

/* An element of kv_query.where that makes its two neighbours alternatives:
 * {"status=paid", KV_OR, "status=open", "total>100"}. */
#define KV_OR "[or]"

/* A search of any kind, with conditions on the members of JSON values. Zero or
 * NULL leaves a part out. kv-query(7) has the syntax. */
struct kv_query {
	const char *const *where; /* such as "total>100"; all must hold */
	size_t nwhere;
	const char *sort; /* paths, as in "city,-total"; a dash: descending */
	/* Words. Beside conditions or `sort` they may be left out. */
	const void *text;
	size_t text_len;
	const char *field;   /* as in kv_search_field() */
	bool similar;	     /* the text is as in kv_search_embedding() */
	const float *vector; /* as in kv_search_near() */
	size_t dims;
};

/* A value of a member, and how many matches have it. The empty string also
 * stands for null and for a missing member. */
struct kv_group {
	const char *value; /* no NUL behind it */
	size_t value_len;
	bool is_string; /* else a number, true or false, as JSON */
	uint64_t count;
};

/* As kv_hit_fn; the largest group comes first, and the empty one last. */
typedef int kv_group_fn(void *arg, const struct kv_group *group);

/* The sum of a member over a group of matches. */
struct kv_sum {
	struct kv_group group; /* its value is NULL if it is all matches */
	const char *sum;       /* an exact JSON number; not NUL-terminated */
	size_t sum_len;
	uint64_t summed;  /* how many numbers were added */
	uint64_t skipped; /* how many values were not numbers */
};

/* As kv_group_fn. */
typedef int kv_sum_fn(void *arg, const struct kv_sum *sum);

struct kv_hit {
	const void *key;
	size_t key_len;
	double score;	   /* greater is better */
	const void *value; /* NULL: not asked for */
	size_t value_len;
	const char *snippet; /* NULL: not asked for; no NUL behind it */
	size_t snippet_len;
};

/* Called once a hit, the best first; the bytes are valid during the call. A
 * result other than 0 ends the search and is what it returns. Hits whose value
 * or passage is wanted, but is damaged on the disk, are left out, and the
 * search is KV_EDAMAGED in the end. */
typedef int kv_hit_fn(void *arg, const struct kv_hit *hit);

/* A change, as a follower is told of it. */
enum kv_change_kind {
	KV_CHANGE_NONE,	  /* only the position has moved */
	KV_CHANGE_RESET,  /* forget all: what there is comes as KV_CHANGE_SET */
	KV_CHANGE_SET,	  /* key, value */
	KV_CHANGE_DELETE, /* key */
	KV_CHANGE_EXPIRE, /* key: its time had come */
	/* key: it was set, but its value is corrupt; see kv_follow_all() */
	KV_CHANGE_DAMAGED,
};

struct kv_change {
	enum kv_change_kind kind;
	uint64_t position;
	/* Where to go on later; NULL: more of the same atomic write follows. */
	const char *cursor;
	const void *key;
	size_t key_len;
	const void *value;
	size_t value_len;
	uint64_t version; /* of the key */
	uint64_t ttl_ms;  /* that it has left; 0: for ever */
};

/* What to follow. Zero is all there is, and what comes then. */
struct kv_follow {
	const void *prefix; /* only keys that begin with it */
	size_t prefix_len;
	/* A cursor, or a position: what came after it. "now": only what comes
	 * from now on. */
	const char *after;
};

/* Called for each change, in order; the bytes are valid during the call. It may
 * use the kv. A result other than 0 ends following and is what kv_follow()
 * returns. */
typedef int kv_change_fn(void *arg, const struct kv_change *change);

/* Opens; *out is set only on success. A server is connected to at once. */
int kv_open(kv **out, const struct kv_options *options);
void kv_close(kv *db); /* NULL is allowed */

/* KV_ENOTFOUND if there is no such key. `version` may be NULL. */
int kv_get(kv *db, const void *key, size_t key_len, void **value,
	   size_t *value_len, uint64_t *version);

/* Returns once the write is on disk. `version` may be NULL. */
int kv_set(kv *db, const void *key, size_t key_len, const void *value,
	   size_t value_len, const struct kv_write *write, uint64_t *version);

/*
 * As kv_set(), and stores `dims` numbers with the value, in the same atomic
 * write. All vectors of a store have the same dimension. KV_EDATA: another
 * dimension, no numbers, NaN, infinity, or only zeros. KV_ETOOBIG: more than
 * KV_VECTOR_MAX. kv_touch() keeps a key's vector; other writes drop it.
 */
int kv_set_vector(kv *db, const void *key, size_t key_len, const void *value,
		  size_t value_len, const float *vector, size_t dims,
		  const struct kv_write *write, uint64_t *version);

/* *vector is for kv_free(); it is NULL, and *dims is 0, if the key has none.
 * Otherwise as kv_get(). */
int kv_get_vector(kv *db, const void *key, size_t key_len, float **vector,
		  size_t *dims, uint64_t *version);

/* Adds to a value that is a whole number, atomically; *sum, unless NULL, is the
 * new value. A missing key counts as 0; one that exists keeps its deadline.
 * KV_EDATA if the value is not a number, or the sum has more than 64 bits. */
int kv_add(kv *db, const void *key, size_t key_len, int64_t by,
	   const struct kv_write *write, int64_t *sum);

/* Puts bytes behind a value, atomically. A missing key counts as empty; one
 * that exists keeps its deadline. `version` may be NULL. */
int kv_append(kv *db, const void *key, size_t key_len, const void *value,
	      size_t value_len, const struct kv_write *write,
	      uint64_t *version);

/* Stores a value under a new key: the prefix and an increasing serial number.
 * *made is the key, NUL-terminated, for kv_free(). A condition is KV_EUSAGE. */
int kv_push(kv *db, const void *prefix, size_t prefix_len, const void *value,
	    size_t value_len, const struct kv_write *write, void **made,
	    size_t *made_len);

/* Gives a key a new deadline, that of write->ttl_ms, and leaves its value.
 * KV_ENOTFOUND if there is no such key. `version` may be NULL. */
int kv_touch(kv *db, const void *key, size_t key_len,
	     const struct kv_write *write, uint64_t *version);

/* KV_ENOTFOUND if there was no such key. KV_IF_ABSENT is KV_EUSAGE. */
int kv_delete(kv *db, const void *key, size_t key_len,
	      const struct kv_write *write);

/* All of the pairs or none, also across a crash. A condition is KV_EUSAGE. */
int kv_bulk_set(kv *db, const struct kv_pair *pairs, size_t count,
		const struct kv_write *write);

/* Deletes every key that begins with prefix, atomically; an empty prefix is
 * every key. In a masterless cluster, a matching key that is written
 * concurrently may survive. In Ceph, the prefix must lie within one hash tag.
 * `deleted` may be NULL. */
int kv_delete_prefix(kv *db, const void *prefix, size_t prefix_len,
		     uint64_t *deleted);

/*
 * Reads a consistent snapshot in an embedded store, on a solo server and in a
 * Raft cluster. It is not a snapshot across hash tags in Ceph, or in a
 * masterless cluster, where a scan can also return a value that a later scan
 * does not. See kv-consistency(7).
 */
int kv_scan(kv *db, const struct kv_range *range, kv_scan_fn *fn, void *arg);
int kv_count(kv *db, const struct kv_range *range, uint64_t *count);

/*
 * Calls `fn` for each durable change, until `fn` stops it, a server rejects it,
 * or no server answers within the timeout. If the server no longer has the
 * changes since the cursor, the stream restarts with KV_CHANGE_RESET. After a
 * reconnection, part of an incomplete atomic write can be delivered again.
 * KV_EUNAVAILABLE if the store is open in this process.
 */
int kv_follow(kv *db, const struct kv_follow *what, kv_change_fn *fn,
	      void *arg);

/* As kv_follow(), which ends with KV_EDAMAGED at a corrupt value; this reports
 * it as KV_CHANGE_DAMAGED and continues, if the server supports that. */
int kv_follow_all(kv *db, const struct kv_follow *what, kv_change_fn *fn,
		  void *arg);

/*
 * The values that have all words of the query, whose language kv-query(7)
 * describes. *total gets how many there are, whatever the limit; it may be
 * NULL, and so may `fn` if nothing else is to be known. None at all is no
 * error.
 */
int kv_search_full_text(kv *db, const void *query, size_t query_len,
			const struct kv_search *search, kv_hit_fn *fn,
			void *arg, uint64_t *total);

/* The values that are most like a text. KV_ENOTFOUND: like_key, and there is no
 * such key. */
int kv_search_embedding(kv *db, const void *text, size_t text_len,
			const struct kv_search *search, kv_hit_fn *fn,
			void *arg);

/* As kv_search_full_text(), in one member of the values that are JSON objects.
 * A dotted path, such as "user.name", names a nested member. */
int kv_search_field(kv *db, const char *field, const void *query,
		    size_t query_len, const struct kv_search *search,
		    kv_hit_fn *fn, void *arg, uint64_t *total);

/* The keys whose vectors are nearest to `vector`, by cosine. With
 * search->hybrid, that ranking is fused with the word ranking of `text`;
 * otherwise text_len must be 0. */
int kv_search_near(kv *db, const float *vector, size_t dims, const void *text,
		   size_t text_len, const struct kv_search *search,
		   kv_hit_fn *fn, void *arg);

/* The values that match the query. `fn` and `total` are as in
 * kv_search_full_text(); a similarity search has no total. */
int kv_search_where(kv *db, const struct kv_query *query,
		    const struct kv_search *search, kv_hit_fn *fn, void *arg,
		    uint64_t *total);

/* Counts those values by their member at `path`. The limit and the offset apply
 * to the groups. */
int kv_count_by(kv *db, const char *path, const struct kv_query *query,
		const struct kv_search *search, kv_group_fn *fn, void *arg,
		uint64_t *total);

/* Adds up the numbers at `path` for each group that kv_count_by() makes of
 * `by`. If `by` is NULL, all matches are one group. */
int kv_sum_by(kv *db, const char *path, const char *by,
	      const struct kv_query *query, const struct kv_search *search,
	      kv_sum_fn *fn, void *arg, uint64_t *total);

/* Whether the last search on this kv was answered by a node that may lack
 * acknowledged writes; see kv_options.stale_ok. */
bool kv_search_was_stale(const kv *db);

/* The server's or store's description of itself: one "name: value" a line,
 * NUL-terminated; kv_free() it. */
int kv_info(kv *db, char **text);
int kv_ping(kv *db);

void kv_free(void *p);

/* The fixed text of a code; and what this thread's last failed call said in
 * full (what failed, on what, why). */
const char *kv_strerror(int code);
const char *kv_error_detail(void);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif
#endif
