/*
 * storm.c - see storm.h: the test from beginning to end.
 */
#include "check/live/storm.h"
#include "base/clock.h"
#include "base/random.h"
#include "base/thread.h"
#include "client/dial.h"
#include "client/resp_client.h"
#include "cluster/local.h"
#include "cluster/order.h"
#include "cluster/status.h"
#include "kv.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define STORM_KEY_MAX 32
#define STORM_VALUE_MAX 48
#define STORM_BULK_MAX 4

struct storm;

struct storm_client {
	struct storm *storm;
	unsigned id; /* from 1 */
	bool resp;   /* speaks RESP, not JSON */
	uint64_t random;
	uint64_t written; /* number of its last write */
	pthread_t thread;
};

struct storm {
	const struct storm_options *options;
	struct storm_report *report;
	struct local cluster;
	struct ports ports; /* reserved, also while a node is down */
	char *addresses;
	uint64_t begun_ns;
	uint64_t random; /* the weather's */
	unsigned down;	 /* the nodes that it has killed, one bit each */
	struct storm_client *clients;
	atomic_bool stop;

	pthread_mutex_t lock; /* all below, and the report's counts */
	struct history *history;
	struct buf lines;
	int failed; /* KV_E...: the test itself */
};

/* ns since it began */
static uint64_t storm_now(const struct storm *s)
{
	return clock_monotonic_ns() - s->begun_ns;
}

/* Adds an operation, or a bulk of several, to the history. */
static void storm_record(struct storm *s, const struct history_op *ops,
			 size_t n)
{
	int r = 0;

	pthread_mutex_lock(&s->lock);
	for (size_t i = 0; i < n && r == 0; i++)
		r = history_add(s->history, &ops[i]);
	if (r == 0 && s->options->history != NULL) {
		buf_clear(&s->lines);
		if (n > 1)
			history_write_bulk(&s->lines, ops, n);
		else
			history_write_line(&s->lines, &ops[0]);
		r = buf_failed(&s->lines)
			    ? err_set(KV_ENOMEM, "out of memory")
			    : s->options->history(s->options->arg,
						  buf_slice(&s->lines));
	}
	if (r != 0 && s->failed == 0) {
		s->failed = r;
		buf_printf(&s->report->details, "%s\n", err_text());
	}
	pthread_mutex_unlock(&s->lock);
}

/*
 * A client in the storm: random operations on keys that all share, in JSON
 * through the library, which goes from node to node, or in RESP through one
 * node after the other.
 *
 * What an answer means is taken at its word: an operation that was refused for
 * want of a quorum did not happen and never will; only where no answer came, or
 * it says so, may it have happened.
 */

#define TIMEOUT_MS 3000u
#define FOREIGN_MS 200 /* before a node that is not there is tried again */

/* The way to the store. */
struct way {
	kv *db;
	struct resp_client resp;
	unsigned node; /* RESP: which one it is connected to */
};

static unsigned lot(struct storm_client *c, unsigned n)
{
	return (unsigned)random_below(&c->random, n);
}

static void make_key(char key[STORM_KEY_MAX], unsigned number)
{
	snprintf(key, STORM_KEY_MAX, "key-%u", number);
}

static void make_value(struct storm_client *c, char value[STORM_VALUE_MAX])
{
	snprintf(value, STORM_VALUE_MAX, "w%u.%" PRIu64, c->id, ++c->written);
}

/* ---- RESP ---- */

static int resp_connect(struct storm_client *c, struct way *way)
{
	const struct members *m = &c->storm->cluster.nodes;
	struct address_list list = {0};
	struct dial_options o = {
		.count = 1, .deadline_ms = clock_monotonic_ms() + FOREIGN_MS};
	size_t at;
	int r;

	way->node = (way->node + 1) % m->n;
	way->resp.name = m->list[way->node].address;
	r = address_list_parse(&list, way->resp.name);
	o.servers = list.items;
	if (r == 0)
		r = dial(&o, &way->resp.socket, &at);
	address_list_release(&list);
	return r;
}

static int resp_ask(struct storm_client *c, struct way *way,
		    const char *command, struct resp_reply *reply)
{
	if (way->resp.socket.fd < 0 && resp_connect(c, way) != 0)
		return KV_EUNREACHABLE;
	if (resp_client_ask(&way->resp, command,
			    clock_monotonic_ms() + TIMEOUT_MS, reply) != 0)
		return KV_EUNKNOWN;
	if (reply->type != '-')
		return 0;
	if (!slice_has_prefix(reply->text, slice_str("CLUSTERDOWN")))
		return KV_EUNKNOWN;
	resp_client_close(&way->resp); /* another node may do better */
	return KV_EUNAVAILABLE;
}

static int resp_do(struct storm_client *c, struct way *way,
		   struct history_op *op, struct buf *read)
{
	char command[STORM_KEY_MAX + STORM_VALUE_MAX + 8];
	struct resp_reply reply;
	int r;

	snprintf(command, sizeof(command), "%s %s%s%s",
		 op->kind == HISTORY_SET      ? "SET"
		 : op->kind == HISTORY_DELETE ? "DEL"
					      : "GET",
		 op->key.data, op->kind == HISTORY_SET ? " " : "",
		 op->kind == HISTORY_SET ? op->value.data : "");
	r = resp_ask(c, way, command, &reply);
	if (r != 0)
		return r;
	if (op->kind == HISTORY_DELETE)
		op->found = reply.number != 0 ? HISTORY_FOUND : HISTORY_ABSENT;
	if (op->kind == HISTORY_GET && !reply.null) {
		buf_append_slice(read, reply.text);
		op->value = buf_slice(read);
	}
	return 0;
}

/* ---- JSON ---- */

static int json_do(struct way *way, struct history_op *op, struct buf *read)
{
	void *value = NULL;
	size_t len;
	int r;

	switch (op->kind) {
	case HISTORY_SET:
		return kv_set(way->db, op->key.data, op->key.len,
			      op->value.data, op->value.len, NULL, NULL);
	case HISTORY_DELETE:
		r = kv_delete(way->db, op->key.data, op->key.len, NULL);
		op->found = r == 0 ? HISTORY_FOUND : HISTORY_ABSENT;
		return r == KV_ENOTFOUND ? 0 : r;
	default:
		r = kv_get(way->db, op->key.data, op->key.len, &value, &len,
			   NULL);
		if (r == 0) {
			buf_append(read, value, len);
			op->value = buf_slice(read);
		}
		kv_free(value);
		return r == KV_ENOTFOUND ? 0 : r;
	}
}

/* The nodes in an order of each client's own, so that all are used. */
static int json_open(struct storm_client *c, struct way *way)
{
	const struct members *m = &c->storm->cluster.nodes;
	struct kv_options options = {.timeout_ms = TIMEOUT_MS};
	struct buf list;
	int r;

	buf_init(&list);
	for (unsigned i = 0; i < m->n; i++)
		buf_printf(&list, "%s%s", i != 0 ? "," : "",
			   m->list[(c->id + i) % m->n].address);
	buf_append_char(&list, '\0');
	options.address = list.data;
	r = buf_failed(&list) ? KV_ENOMEM : kv_open(&way->db, &options);
	buf_release(&list);
	return r;
}

/* ---- operations ---- */

static void settle(struct storm_client *c, struct history_op *ops, size_t n,
		   int code)
{
	struct storm *s = c->storm;
	bool write = ops[0].kind != HISTORY_GET;
	enum history_result result =
		code == 0 ? HISTORY_OK
		: code == KV_EUNAVAILABLE || code == KV_EUNREACHABLE
			? HISTORY_FAIL
			: HISTORY_UNKNOWN;
	uint64_t now = storm_now(s);

	pthread_mutex_lock(&s->lock);
	s->report->acked += write && code == 0;
	s->report->unknown += write && result == HISTORY_UNKNOWN;
	s->report->refused += result == HISTORY_FAIL;
	pthread_mutex_unlock(&s->lock);
	if (!write && code != 0)
		return; /* a read that told nothing */
	for (size_t i = 0; i < n; i++) {
		ops[i].result = result;
		ops[i].ret = result == HISTORY_UNKNOWN ? HISTORY_NEVER : now;
		/* Masterless, a deletion says what was there a moment before,
		 * when others may have been writing. */
		if (result != HISTORY_OK || s->options->masterless)
			ops[i].found = HISTORY_UNSAID;
	}
	storm_record(s, ops, n);
}

static void do_one(struct storm_client *c, struct way *way,
		   enum history_kind kind)
{
	char key[STORM_KEY_MAX], value[STORM_VALUE_MAX];
	struct history_op op = {.client = c->id, .kind = kind};
	struct buf read;
	int r;

	buf_init(&read);
	make_key(key, lot(c, c->storm->options->keys));
	op.key = slice_str(key);
	if (kind == HISTORY_SET) {
		make_value(c, value);
		op.value = slice_str(value);
	}
	op.invoke = storm_now(c->storm);
	r = c->resp ? resp_do(c, way, &op, &read) : json_do(way, &op, &read);
	settle(c, &op, 1, r);
	buf_release(&read);
}

static void do_bulk(struct storm_client *c, struct way *way)
{
	char keys[STORM_BULK_MAX][STORM_KEY_MAX], value[STORM_VALUE_MAX];
	struct history_op ops[STORM_BULK_MAX];
	struct kv_pair pairs[STORM_BULK_MAX];
	unsigned first = lot(c, c->storm->options->keys);
	uint64_t now;

	make_value(c, value);
	now = storm_now(c->storm);
	for (unsigned i = 0; i < STORM_BULK_MAX; i++) {
		make_key(keys[i], (first + i) % c->storm->options->keys);
		pairs[i] = (struct kv_pair){.key = keys[i],
					    .key_len = strlen(keys[i]),
					    .value = value,
					    .value_len = strlen(value)};
		ops[i] = (struct history_op){.client = c->id,
					     .kind = HISTORY_SET,
					     .in_bulk = true,
					     .key = slice_str(keys[i]),
					     .value = slice_str(value),
					     .invoke = now};
	}
	settle(c, ops, STORM_BULK_MAX,
	       kv_bulk_set(way->db, pairs, STORM_BULK_MAX, NULL));
}

static void work(struct storm_client *c, struct way *way)
{
	unsigned l = lot(c, 100);

	if (l < 45)
		do_one(c, way, HISTORY_GET);
	else if (l < 80)
		do_one(c, way, HISTORY_SET);
	else if (l < 90 || c->resp)
		do_one(c, way, HISTORY_DELETE);
	else
		do_bulk(c, way);
}

/* One client's work, until s->stop. */
static void *storm_client_thread(void *client)
{
	struct storm_client *c = client;
	struct way way = {.resp.socket = SOCKET_NONE, .node = c->id};

	while (!atomic_load(&c->storm->stop)) {
		if (!c->resp && way.db == NULL && json_open(c, &way) != 0)
			continue;
		work(c, &way);
	}
	kv_close(way.db);
	resp_client_close(&way.resp);
	return NULL;
}

/*
 * What happens to the cluster meanwhile.
 *
 * One fault at a time, each for a while, with some fair weather between: so
 * mostly there is a majority, and the clients get somewhere. Now and then all
 * nodes are killed at once. The leader is hit more often than others.
 */

#define FAIR_MS 1200u  /* at most, between two faults */
#define FAULT_MS 2000u /* at most, one lasts */
#define ASK_MS 200u
#define ORDER_MS 1000u
#define LOOK_MS 20u
#define FAULT_END_MS 10000u

/* Until then, or the end of the test. */
static void wait_ms(struct storm *s, uint64_t ms)
{
	uint64_t end = clock_monotonic_ms() + ms;

	while (clock_monotonic_ms() < end && !atomic_load(&s->stop)) {
		struct timespec t = {.tv_nsec = LOOK_MS * 1000000};

		nanosleep(&t, NULL);
	}
}

/* The leader, or any node. */
static const struct member *choose(struct storm *s)
{
	const struct members *m = &s->cluster.nodes;
	struct cluster_status status;

	if (random_below(&s->random, 2) == 0) {
		status_gather(&status, m, &s->cluster, ASK_MS);
		if (status.leader != NULL)
			return members_find_name(m, status.leader->name);
	}
	return &m->list[random_below(&s->random, m->n)];
}

static unsigned place(const struct storm *s, const struct member *node)
{
	return (unsigned)(node - s->cluster.nodes.list);
}

static int start(struct storm *s, unsigned which)
{
	int r = local_start(&s->cluster, s->options->server, which);

	if (r == 0)
		s->down &= ~which;
	return r;
}

/* A node that crashed must not pass for one that was killed. */
static void note_ends(struct storm *s, unsigned which)
{
	const struct members *m = &s->cluster.nodes;

	for (unsigned i = 0; i < m->n; i++) {
		if (!(which >> i & 1) || s->down >> i & 1 ||
		    local_pid(&s->cluster, &m->list[i]) != 0)
			continue;
		s->down |= 1u << i;
		pthread_mutex_lock(&s->lock);
		s->report->ended++;
		buf_printf(&s->report->details, "%s exited unexpectedly\n",
			   m->list[i].name);
		pthread_mutex_unlock(&s->lock);
	}
}

static int kill_nodes(struct storm *s, unsigned which)
{
	note_ends(s, which);
	s->down |= which;
	(void)local_stop(&s->cluster, which, SIGKILL, FAULT_END_MS, NULL);
	s->report->kills++;
	wait_ms(s, random_below(&s->random, FAULT_MS));
	return start(s, which);
}

static int pause_node(struct storm *s, const struct member *node)
{
	int r = local_signal(&s->cluster, node, SIGSTOP);

	s->report->pauses++;
	wait_ms(s, random_below(&s->random, FAULT_MS));
	if (r == 0)
		r = local_signal(&s->cluster, node, SIGCONT);
	return r;
}

static int isolate_node(struct storm *s, const struct member *node)
{
	const struct members *m = &s->cluster.nodes;
	int r = order_isolate(m, node, true, ORDER_MS);

	s->report->partitions++;
	wait_ms(s, random_below(&s->random, FAULT_MS));
	if (r == 0)
		r = order_isolate(m, node, false, ORDER_MS);
	return r;
}

static int one_fault(struct storm *s)
{
	const struct member *node = choose(s);

	switch (random_below(&s->random, 10)) {
	case 0:
		return kill_nodes(s, (1u << s->cluster.nodes.n) - 1);
	case 1:
	case 2:
	case 3:
	case 4:
		return kill_nodes(s, 1u << place(s, node));
	case 5:
	case 6:
		return pause_node(s, node);
	default:
		return isolate_node(s, node);
	}
}

/* Ends every fault: all nodes run and see each other. */
static int storm_clear(struct storm *s)
{
	const struct members *m = &s->cluster.nodes;
	int r;

	for (unsigned i = 0; i < m->n; i++)
		(void)local_signal(&s->cluster, &m->list[i], SIGCONT);
	note_ends(s, (1u << m->n) - 1);
	r = start(s, (1u << m->n) - 1);
	return r != 0 ? r : order_partition(m, NULL, FAULT_END_MS);
}

/* Until s->stop; then the sky is clear again. */
static void *storm_weather_thread(void *storm)
{
	struct storm *s = storm;
	int r = 0;

	while (!atomic_load(&s->stop) && r == 0) {
		wait_ms(s, random_below(&s->random, FAIR_MS));
		if (!atomic_load(&s->stop))
			r = one_fault(s);
		/* An order that a busy node did not take in time. */
		if (r == KV_ETIMEOUT || r == KV_EUNREACHABLE ||
		    r == KV_EUNKNOWN)
			r = storm_clear(s);
	}
	if (r != 0) {
		pthread_mutex_lock(&s->lock);
		s->failed = r;
		buf_printf(&s->report->details, "%s\n", err_text());
		pthread_mutex_unlock(&s->lock);
	}
	return NULL;
}

/*
 * The end of the storm: what is there is read back, by one read of everything
 * that is part of the history, and from each node, which must all hold the
 * same.
 */

#define VERIFY_MS 60000u
#define VERIFY_ASK_MS 1000u

/* Between two looks at a masterless cluster. */
#define REPAIR_MS 500u

/* What a scan found: by number of the key; empty: missing. */
struct found {
	char (*values)[STORM_VALUE_MAX];
	unsigned keys;
	unsigned strange; /* keys that nobody wrote */
};

static int found_pair(void *arg, const void *key, size_t key_len,
		      const void *value, size_t value_len)
{
	struct found *f = arg;
	char name[STORM_KEY_MAX] = "";
	unsigned number;

	if (key_len < sizeof(name))
		memcpy(name, key, key_len);
	if (sscanf(name, "key-%u", &number) != 1 || number >= f->keys ||
	    value_len == 0 || value_len >= STORM_VALUE_MAX) {
		f->strange++;
		return 0;
	}
	memcpy(f->values[number], value, value_len);
	f->values[number][value_len] = '\0';
	return 0;
}

static int read_all(const char *address, bool stale, struct found *f)
{
	struct kv_options options = {
		.address = address, .timeout_ms = VERIFY_MS, .stale_ok = stale};
	kv *db;
	int r = kv_open(&db, &options);

	if (r != 0)
		return r;
	memset(f->values, 0, f->keys * sizeof(*f->values));
	f->strange = 0;
	r = kv_scan(db, &(struct kv_range){0}, found_pair, f);
	kv_close(db);
	return r;
}

static void record_reads(struct storm *s, const struct found *f,
			 uint64_t invoke)
{
	uint64_t ret = storm_now(s);

	for (unsigned i = 0; i < f->keys; i++) {
		char key[STORM_KEY_MAX];
		struct history_op op = {
			.kind = HISTORY_GET, .invoke = invoke, .ret = ret};

		snprintf(key, sizeof(key), "key-%u", i);
		op.key = slice_str(key);
		if (f->values[i][0] != '\0')
			op.value = slice_str(f->values[i]);
		storm_record(s, &op, 1);
	}
}

static int await_calm(struct storm *s)
{
	uint64_t deadline = clock_monotonic_ms() + VERIFY_MS;
	struct cluster_status status;

	for (;;) {
		uint64_t lag = 0;

		status_gather(&status, &s->cluster.nodes, &s->cluster,
			      VERIFY_ASK_MS);
		for (unsigned i = 0; i < status.n; i++)
			lag += status_lag(&status, &status.nodes[i]);
		if (status.up == status.n && status.quorum && lag == 0)
			return 0;
		if (clock_monotonic_ms() > deadline)
			return err_set(
				KV_ETIMEOUT,
				"the cluster did not recover within a minute: "
				"%u of %u nodes up, %llu entries behind",
				status.up, status.n, (unsigned long long)lag);
		nanosleep(&(struct timespec){.tv_nsec = LOOK_MS * 1000000},
			  NULL);
	}
}

/* How many keys the node has differently; `details` says which. */
static uint64_t compare(const char *node, const struct found *all,
			const struct found *one, struct buf *details)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < all->keys; i++) {
		if (strcmp(all->values[i], one->values[i]) == 0)
			continue;
		if (n++ < 20)
			buf_printf(details,
				   "'key-%u' is '%s' on %s, '%s' elsewhere\n",
				   i, one->values[i], node, all->values[i]);
	}
	return n + one->strange;
}

/* Reads everything, as a part of the history, and then from each node. */
static int look(struct storm *s, struct found *all, struct found *one,
		struct buf *details, uint64_t *differing)
{
	const struct members *m = &s->cluster.nodes;
	uint64_t invoke = storm_now(s);
	int r = read_all(s->addresses, false, all);

	buf_clear(details);
	*differing = all->strange;
	if (r != 0)
		return r;
	record_reads(s, all, invoke);
	/* The read itself may have led to an entry: what expired, say. */
	r = await_calm(s);
	for (unsigned i = 0; i < m->n && r == 0; i++) {
		r = read_all(m->list[i].address, true, one);
		*differing += compare(m->list[i].name, all, one, details);
	}
	return r;
}

/* In a masterless cluster a write that was not answered can still take effect,
 * when the nodes are compared: so it may take several looks. */
static int verify(struct storm *s, struct found *all, struct found *one)
{
	uint64_t deadline = clock_monotonic_ms() + VERIFY_MS, differing = 0;
	struct timespec pause = {.tv_nsec = REPAIR_MS * 1000000};
	struct buf details = {0};
	int r = await_calm(s);

	if (r == 0)
		r = look(s, all, one, &details, &differing);
	while (r == 0 && differing != 0 && s->options->masterless &&
	       clock_monotonic_ms() < deadline) {
		nanosleep(&pause, NULL);
		r = look(s, all, one, &details, &differing);
	}
	s->report->differing += differing;
	buf_append_slice(&s->report->details, buf_slice(&details));
	buf_release(&details);
	return r;
}

/* The last reads, and whether all nodes agree. */
static int storm_verify(struct storm *s)
{
	unsigned keys = s->options->keys;
	struct found all = {calloc(keys, STORM_VALUE_MAX), keys, 0};
	struct found one = {calloc(keys, STORM_VALUE_MAX), keys, 0};
	int r = all.values != NULL && one.values != NULL
			? verify(s, &all, &one)
			: err_set(KV_ENOMEM, "out of memory");

	free(all.values);
	free(one.values);
	return r;
}

/* ---- the cluster ---- */

#define PROGRESS_MS 500u
#define END_MS 20000u

static int start_cluster(struct storm *s)
{
	const char *dir = s->options->dir;
	unsigned n = s->options->nodes;
	int r;

	r = ports_choose(&s->ports, n, 0);
	if (r == 0)
		r = local_create(dir,
				 s->options->masterless ? LOCAL_MASTERLESS
							: LOCAL_PRIMARY,
				 &s->ports);
	if (r == 0)
		r = local_open(&s->cluster, dir);
	if (r == 0)
		r = local_start(&s->cluster, s->options->server, (1u << n) - 1);
	if (r != 0)
		return r;
	s->addresses = members_addresses(&s->cluster.nodes);
	return s->addresses != NULL ? 0 : KV_ENOMEM;
}

static void end_cluster(struct storm *s)
{
	(void)local_stop(&s->cluster, LOCAL_ALL, SIGKILL, END_MS, NULL);
	ports_release(&s->ports);
	free(s->addresses);
}

/* ---- the storm ---- */

static void watch(struct storm *s)
{
	const struct storm_options *o = s->options;
	uint64_t begun = clock_monotonic_ms(), elapsed = 0;
	bool failed = false;

	while (elapsed < o->duration_ms && !failed) {
		uint64_t left = o->duration_ms - elapsed;
		uint64_t ms = left < PROGRESS_MS ? left : PROGRESS_MS;

		nanosleep(&(struct timespec){.tv_nsec = (long)ms * 1000000},
			  NULL);
		elapsed = clock_monotonic_ms() - begun;
		pthread_mutex_lock(&s->lock);
		failed = s->failed != 0;
		if (o->progress != NULL)
			o->progress(o->arg, s->report, elapsed);
		pthread_mutex_unlock(&s->lock);
	}
}

static int blow(struct storm *s)
{
	unsigned started = 0, n = s->options->clients;
	pthread_t weather;
	/* Not thread_start(): its servers would inherit the signal mask. */
	int e = thread_create(&weather, storm_weather_thread, s);

	if (e != 0)
		return err_sys(e, "cannot start a thread");
	while (started < n && e == 0) {
		struct storm_client *c = &s->clients[started];

		*c = (struct storm_client){
			.storm = s,
			.id = started + 1,
			.resp = started % 2 != 0,
			.random = s->options->seed + started * UINT64_C(7919),
		};
		e = thread_start(&c->thread, storm_client_thread, c);
		started += e == 0;
	}
	if (e == 0)
		watch(s);
	atomic_store(&s->stop, true);
	for (unsigned i = 0; i < started; i++)
		pthread_join(s->clients[i].thread, NULL);
	pthread_join(weather, NULL);
	if (e != 0)
		return err_sys(e, "cannot start a client");
	return s->failed;
}

static int run(struct storm *s)
{
	int r = start_cluster(s);

	if (r == 0)
		r = blow(s);
	if (r == 0)
		r = storm_clear(s);
	if (r == 0)
		r = storm_verify(s);
	if (r == 0)
		r = s->failed;
	if (r == 0)
		r = history_check(s->history, 0, &s->report->history);
	s->report->operations = history_count(s->history);
	return r;
}

int storm_run(const struct storm_options *options, struct storm_report *report)
{
	struct storm s = {
		.options = options,
		.report = report,
		.begun_ns = clock_monotonic_ns(),
		.random = options->seed,
		.lock = PTHREAD_MUTEX_INITIALIZER,
	};
	char text[ERR_TEXT_MAX];
	int r;

	*report = (struct storm_report){0};
	s.history = history_new();
	s.clients = calloc(options->clients, sizeof(*s.clients));
	r = s.history != NULL && s.clients != NULL
		    ? run(&s)
		    : err_set(KV_ENOMEM, "out of memory");
	snprintf(text, sizeof(text), "%s", err_text());
	end_cluster(&s);
	history_free(s.history);
	buf_release(&s.lines);
	free(s.clients);
	return r != 0 ? err_set(r, "%s", text) : 0;
}

void storm_report_release(struct storm_report *report)
{
	buf_release(&report->details);
	history_report_release(&report->history);
}

bool storm_passed(const struct storm_report *report)
{
	return report->differing == 0 && report->ended == 0 &&
	       report->history.verdict != HISTORY_VIOLATION;
}
