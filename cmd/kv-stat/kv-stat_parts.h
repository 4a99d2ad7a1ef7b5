/*
 * kv-stat_parts.h - kv-stat_poll.c asks the nodes, kv-stat_digest.c sums their
 * replies up, and kv-stat_text.c and kv-stat_json.c print that.
 */
#ifndef CMD_KV_STAT_PARTS_H
#define CMD_KV_STAT_PARTS_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/cause.h"
#include "client/client.h"
#include "peer/members.h"

#define NODES_MAX 32u
#define ADDRESS_TEXT_MAX (MEMBER_ADDRESS_MAX + 5)

/* What a node said at one time. */
struct sample {
	struct arena memory;
	struct reply info, timings; /* without lines: it did not answer */
	uint64_t at_ms;
	uint64_t disk_bytes; /* with the search index */
};

struct node {
	char name[MEMBER_NAME_MAX + 1]; /* empty outside a cluster */
	char address[ADDRESS_TEXT_MAX]; /* empty: what the options name */
	kv *db;
	struct sample now, before; /* the latter is of the same process */
	int code;		   /* of the last poll */
	bool refuses;		   /* see status_is_refusal() */
	struct err_saved error;
};

struct nodes {
	struct kv_options where;
	bool tls;
	/* The only address given, or NULL; and the member that answers there.
	 */
	char *entry;
	char entry_name[MEMBER_NAME_MAX + 1];
	size_t n;
	struct node list[NODES_MAX];
};

/* Finds the nodes on the first call. KV_E...: none has answered. */
int nodes_poll(struct nodes *nodes);
void nodes_release(struct nodes *nodes);

/* Empty, or 0, if the line is missing. */
struct slice line_text(const struct reply *reply, const char *name);
uint64_t line_number(const struct reply *reply, const char *name);

static inline bool node_is_up(const struct node *node)
{
	return node->now.info.ninfo != 0;
}

/* ---- the digest: since the sample before, or else since the start ---- */

#define BUCKETS_MAX 32u
#define OPERATIONS_MAX 256u
#define SLOW_MAX 10u
#define TEXT_MAX 256u

struct latency {
	uint64_t count, buckets[BUCKETS_MAX];
	double per_second;
};

struct operation {
	char name[48]; /* "resp get" */
	struct latency latency;
};

/* All texts are printable. */
struct node_digest {
	uint64_t disk_bytes;
	char name[TEXT_MAX], role[16], release[16];
	const struct reply *info; /* NULL: it did not answer */
	bool refuses;
	const char *reported_by; /* it is up according to that node; or NULL */
	bool has_lag;
	uint64_t lag;
	struct latency requests, syncs;
};

struct slow {
	uint64_t took_us, age_ms;
	const struct node_digest *node;
	char op[48], client[64], key[TEXT_MAX];
};

struct digest {
	char mode[16];
	bool has_quorum, has_tolerated;
	uint64_t tolerated;	    /* further failures of nodes */
	char unasked[ERR_TEXT_MAX]; /* why some node is only reported */
	bool is_recent;		    /* not since the start */
	uint64_t bounds_us[BUCKETS_MAX];
	struct node_digest nodes[NODES_MAX];
	size_t nnodes, noperations, nslow;
	struct latency requests; /* without those that wait on purpose */
	struct operation operations[OPERATIONS_MAX]; /* most frequent first */
	struct slow slow[SLOW_MAX];		     /* slowest first */
	struct buf problems, warnings;		     /* a line each */
};

/* It refers to the nodes. The caller releases the two buffers. */
void digest_make(struct digest *d, const struct nodes *nodes);

/* The bound of the bucket that holds the quantile; UINT64_MAX for the last
 * bucket, and 0 without requests. */
uint64_t digest_quantile_us(const struct digest *d, const struct latency *l,
			    double q);

/* ---- output ---- */

#define HISTORY 56u

struct style {
	bool colour, unicode;
	/* For sparklines, oldest first. */
	double rates[HISTORY], p99s[HISTORY];
	size_t n;
};

void style_note(struct style *s, const struct digest *d);
void print_text(struct buf *out, const struct digest *d, const struct style *s);
void print_json(struct buf *out, const struct digest *d);

#endif
