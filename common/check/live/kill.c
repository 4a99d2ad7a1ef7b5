/*
 * kill.c - see kill.h: the clients, the rounds, and what is verified between
 * them.
 */
#include "check/live/kill.h"

#include "base/clock.h"
#include "base/random.h"
#include "base/thread.h"
#include "check/history/history.h"
#include "cluster/kill_server.h"
#include "kv.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define KILL_KEY_MAX 32
#define KILL_BULK_MAX 8

/* Which write a value is of: client << 40 | number; 0: missing. */
typedef uint64_t kill_write;

/* One operation as it was seen; a bulk is one entry for each of its keys. */
struct kill_op {
	uint64_t invoke, ret;
	kill_write write; /* written or read */
	uint32_t key;	  /* own keys, then the shared ones behind them */
	uint8_t kind, result, found;
	bool in_bulk, bulk_ends;
};

/* The write that is under way, or whose outcome the kill left open. */
struct kill_pending {
	unsigned n; /* keys; 0: none */
	uint32_t keys[KILL_BULK_MAX];
	kill_write write;
};

/* One of the clients, and what it knows. */
struct kill_client {
	unsigned id;	      /* from 1 */
	unsigned own, shared; /* keys */
	bool reads;	      /* the one that reads back */
	const char *address;
	uint64_t random;
	uint64_t begun_ns; /* of the recording */
	atomic_bool *stop;
	atomic_ullong *total; /* writes acknowledged to all clients */
	kill_write *acked;    /* of the own keys */
	uint64_t next_write;
	struct kill_pending pending;
	struct kill_op *log;
	size_t nlog, cap_log;
	uint64_t acks; /* writes acknowledged, in all rounds */
	uint64_t wrong;
	struct buf details;
	struct buf value; /* scratch */
	pthread_t thread;
};

#define WRITE_BITS 40
#define VALUE_MAX 65536u
#define TIMEOUT_MS 20000

static unsigned client_lot(struct kill_client *c, unsigned n)
{
	return (unsigned)(random_next(&c->random) % n);
}

static int kill_client_init(struct kill_client *c, unsigned id, unsigned own,
			    unsigned shared, uint64_t seed)
{
	*c = (struct kill_client){.id = id,
				  .own = own,
				  .shared = shared,
				  .random = seed + id * UINT64_C(7919),
				  .next_write = 1};
	c->acked = calloc(own, sizeof(*c->acked));
	return c->acked != NULL ? 0 : err_set(KV_ENOMEM, "out of memory");
}

static void kill_client_release(struct kill_client *c)
{
	free(c->acked);
	free(c->log);
	buf_release(&c->details);
	buf_release(&c->value);
}

/* "own-3-17", "shared-5". */
static void kill_key(const struct kill_client *c, uint32_t key,
		     char text[KILL_KEY_MAX])
{
	if (key < c->own)
		snprintf(text, KILL_KEY_MAX, "own-%u-%u", c->id, key);
	else
		snprintf(text, KILL_KEY_MAX, "shared-%u", key - c->own);
}

/* Mostly small, some of a few blocks, few large: all kinds of records. */
static size_t value_len(kill_write write, uint32_t key)
{
	uint64_t state = write ^ ((uint64_t)key << 17);
	uint64_t r = random_next(&state);

	if (r % 100 < 85)
		return r / 100 % 200;
	return r / 100 % (r % 100 < 99 ? 4000 : VALUE_MAX);
}

/* The bytes of a write's value: "w3.17 ", the key's number, and filler of a
 * length that follows from them. */
static void kill_value(struct buf *out, kill_write write, uint32_t key)
{
	size_t len = value_len(write, key);

	buf_clear(out);
	buf_printf(out, "w%" PRIu64 ".%" PRIu64 " %" PRIu32 " ",
		   write >> WRITE_BITS,
		   write & ((UINT64_C(1) << WRITE_BITS) - 1), key);
	if (len > out->len && buf_reserve(out, len - out->len) != NULL) {
		memset(out->data + out->len, (int)('a' + write % 26),
		       len - out->len);
		buf_advance(out, len - out->len);
	}
}

/* What was found under `key`: which write is it? false: none. */
static bool kill_value_parse(struct slice value, uint32_t key,
			     struct buf *scratch, kill_write *write)
{
	uint64_t client, number;
	char head[64] = "";

	memcpy(head, value.data,
	       value.len < sizeof(head) - 1 ? value.len : sizeof(head) - 1);
	if (sscanf(head, "w%" SCNu64 ".%" SCNu64, &client, &number) != 2)
		return false;
	*write = client << WRITE_BITS | number;
	kill_value(scratch, *write, key);
	return slice_eq(value, buf_slice(scratch));
}

/* Appends to the log; false: no memory. */
static bool kill_log(struct kill_client *c, struct kill_op op)
{
	if (c->nlog == c->cap_log) {
		size_t cap = c->cap_log ? c->cap_log * 2 : 256;
		void *v = reallocarray(c->log, cap, sizeof(*c->log));

		if (v == NULL)
			return false;
		c->log = v;
		c->cap_log = cap;
	}
	c->log[c->nlog++] = op;
	return true;
}

/* ---- operations; false: the server is gone, or the test broken ---- */

static uint64_t now_ns(const struct kill_client *c)
{
	return clock_monotonic_ns() - c->begun_ns;
}

static kill_write new_write(struct kill_client *c)
{
	return (kill_write)c->id << WRITE_BITS | c->next_write++;
}

/* Own keys: remembers what is under way, so that the state after a kill can be
 * judged. */
static void begin_write(struct kill_client *c, const uint32_t *keys, unsigned n,
			kill_write write)
{
	c->pending = (struct kill_pending){.write = write};
	for (unsigned i = 0; i < n; i++)
		if (keys[i] < c->own)
			c->pending.keys[c->pending.n++] = keys[i];
}

/* Notes the outcome of a write. */
static bool end_write(struct kill_client *c, const uint32_t *keys, unsigned n,
		      struct kill_op op, int code)
{
	bool done = code == 0 || code == KV_ENOTFOUND;

	op.ret = done ? now_ns(c) : HISTORY_NEVER;
	op.result = done ? HISTORY_OK : HISTORY_UNKNOWN;
	op.in_bulk = n > 1;
	for (unsigned i = 0; i < n; i++) {
		op.key = keys[i];
		op.bulk_ends = i + 1 == n;
		if (!kill_log(c, op))
			return false;
	}
	if (!done)
		return false;
	for (unsigned i = 0; i < c->pending.n; i++)
		c->acked[c->pending.keys[i]] = c->pending.write;
	c->pending.n = 0;
	c->acks++;
	atomic_fetch_add(c->total, 1);
	return true;
}

static bool do_set(struct kill_client *c, kv *db, uint32_t key)
{
	struct kill_op op = {.kind = HISTORY_SET, .write = new_write(c)};
	char name[KILL_KEY_MAX];
	int code;

	kill_key(c, key, name);
	kill_value(&c->value, op.write, key);
	if (buf_failed(&c->value))
		return false;
	begin_write(c, &key, 1, op.write);
	op.invoke = now_ns(c);
	code = kv_set(db, name, strlen(name), c->value.data, c->value.len, NULL,
		      NULL);
	return end_write(c, &key, 1, op, code);
}

static bool do_delete(struct kill_client *c, kv *db, uint32_t key)
{
	struct kill_op op = {.kind = HISTORY_DELETE};
	char name[KILL_KEY_MAX];
	int code;

	kill_key(c, key, name);
	begin_write(c, &key, 1, 0);
	op.invoke = now_ns(c);
	code = kv_delete(db, name, strlen(name), NULL);
	op.found = code == 0 ? HISTORY_FOUND : HISTORY_ABSENT;
	return end_write(c, &key, 1, op, code);
}

static bool do_bulk(struct kill_client *c, kv *db)
{
	struct kill_op op = {.kind = HISTORY_SET, .write = new_write(c)};
	struct kv_pair pairs[KILL_BULK_MAX] = {0};
	struct buf values[KILL_BULK_MAX] = {0};
	char names[KILL_BULK_MAX][KILL_KEY_MAX];
	uint32_t keys[KILL_BULK_MAX] = {0};
	unsigned n = 2 + client_lot(c, KILL_BULK_MAX - 1),
		 first = client_lot(c, c->own);
	bool ok = true;

	if (n > c->own)
		n = c->own;
	for (unsigned i = 0; i < n; i++) {
		keys[i] = (first + i) % c->own;
		kill_key(c, keys[i], names[i]);
		kill_value(&values[i], op.write, keys[i]);
		ok = ok && !buf_failed(&values[i]);
		pairs[i] = (struct kv_pair){.key = names[i],
					    .key_len = strlen(names[i]),
					    .value = values[i].data,
					    .value_len = values[i].len};
	}
	begin_write(c, keys, n, op.write);
	op.invoke = now_ns(c);
	ok = ok && end_write(c, keys, n, op, kv_bulk_set(db, pairs, n, NULL));
	for (unsigned i = 0; i < n; i++)
		buf_release(&values[i]);
	return ok;
}

static bool do_get(struct kill_client *c, kv *db, uint32_t key)
{
	struct kill_op op = {.kind = HISTORY_GET, .key = key};
	char name[KILL_KEY_MAX];
	void *value = NULL;
	size_t len = 0;
	bool known;
	int code;

	kill_key(c, key, name);
	op.invoke = now_ns(c);
	code = kv_get(db, name, strlen(name), &value, &len, NULL);
	op.ret = now_ns(c);
	if (code != 0 && code != KV_ENOTFOUND)
		return false;
	known = code == KV_ENOTFOUND ||
		kill_value_parse(slice_of(value, len), key, &c->value,
				 &op.write);
	kv_free(value);
	if (!known || (key < c->own && op.write != c->acked[key])) {
		c->wrong++;
		buf_printf(&c->details,
			   "a read of '%s' returned %s while its client was "
			   "running\n",
			   name,
			   known ? "a stale value"
				 : "a value that was never written");
	}
	return kill_log(c, op);
}

static bool work(struct kill_client *c, kv *db)
{
	unsigned l = client_lot(c, 100);
	uint32_t own = client_lot(c, c->own);
	uint32_t shared = c->own + client_lot(c, c->shared);

	if (l < 50)
		return do_set(c, db, own);
	if (l < 62)
		return do_delete(c, db, own);
	if (l < 78)
		return do_bulk(c, db);
	if (l < 83)
		return do_get(c, db, own);
	if (l < 90)
		return do_set(c, db, shared);
	return l < 92 ? do_delete(c, db, shared) : do_get(c, db, shared);
}

/* Connects and works until *stop, or until the server is gone. */
static void *kill_client_thread(void *client)
{
	struct kill_client *c = client;
	struct kv_options options = {.address = c->address,
				     .timeout_ms = TIMEOUT_MS};
	kv *db;

	if (kv_open(&db, &options) != 0)
		return NULL; /* killed already: nothing was asked */
	while (!atomic_load(c->stop) && work(c, db))
		;
	kv_close(db);
	return NULL;
}

/* ---- the test ---- */

/* Further things that are wrong are counted, not told. */
#define KILL_DETAILS_MAX 20

struct kill_test {
	const struct kill_options *options;
	struct kill_report *report;
	struct kill_server server;
	struct kill_client *clients; /* 0 is the one that reads back */
	unsigned shared;	     /* keys */
	uint64_t random;
	uint64_t begun_ns;
	char *dir, *log, *address;
	struct history *history;
	struct buf lines;  /* scratch */
	kill_write *found; /* own keys of all clients, then shared ones */
	uint64_t details;
	bool opened; /* the server was ready at least once */
	atomic_bool stop;
	atomic_ullong total; /* acknowledged writes */
};

#define VERIFY_TIMEOUT_MS 60000

/* Clients work until so many writes are acknowledged, or so long. */
#define ROUND_ACKS 1800u
#define ROUND_MS 3000u
#define LOOK_US 300u
#define START_US 30000u
#define STOP_US 20000u
#define AFTER_US 3000u

/* ---- what the clients saw ---- */

/* Adds a line to the report's details. */
__attribute__((format(printf, 2, 3))) static void kill_tell(struct kill_test *t,
							    const char *fmt,
							    ...)
{
	char line[256];
	va_list ap;

	if (t->details++ >= KILL_DETAILS_MAX)
		return;
	va_start(ap, fmt);
	vsnprintf(line, sizeof(line), fmt, ap);
	va_end(ap);
	buf_printf(&t->report->details, "round %" PRIu64 ": %s\n",
		   t->report->rounds + 1, line);
}

/* ---- the history ---- */

static void op_text(const struct kill_client *c, const struct kill_op *op,
		    char key[KILL_KEY_MAX], char value[KILL_KEY_MAX],
		    struct history_op *out)
{
	kill_key(c, op->key, key);
	/* The beginning of the value, which is unique; the rest follows from
	 * it and was compared when it was read. */
	snprintf(value, KILL_KEY_MAX, "w%" PRIu64 ".%" PRIu64, op->write >> 40,
		 op->write & ((UINT64_C(1) << 40) - 1));
	*out = (struct history_op){.client = c->reads ? 0 : c->id,
				   .kind = op->kind,
				   .result = op->result,
				   .found = op->found,
				   .in_bulk = op->in_bulk,
				   .key = slice_str(key),
				   .value = op->write != 0 ? slice_str(value)
							   : history_missing(),
				   .invoke = op->invoke,
				   .ret = op->ret};
	if (op->kind == HISTORY_DELETE && op->result == HISTORY_UNKNOWN)
		out->found = HISTORY_UNSAID;
}

/* Moves a client's log into the history, and out to who wants its lines. */
static int take_log(struct kill_test *t, struct kill_client *c)
{
	char keys[KILL_BULK_MAX][KILL_KEY_MAX];
	char values[KILL_BULK_MAX][KILL_KEY_MAX];
	struct history_op ops[KILL_BULK_MAX];
	size_t n = 0;
	int r = 0;

	buf_clear(&t->lines);
	for (size_t i = 0; r == 0 && i < c->nlog; i++) {
		op_text(c, &c->log[i], keys[n], values[n], &ops[n]);
		r = history_add(t->history, &ops[n]);
		n++;
		if (c->log[i].in_bulk && !c->log[i].bulk_ends)
			continue;
		if (t->options->history != NULL && c->log[i].in_bulk)
			history_write_bulk(&t->lines, ops, n);
		else if (t->options->history != NULL)
			history_write_line(&t->lines, &ops[0]);
		n = 0;
	}
	c->nlog = 0;
	if (r == 0 && buf_failed(&t->lines))
		r = err_set(KV_ENOMEM, "out of memory for the history");
	if (r == 0 && t->lines.len > 0)
		r = t->options->history(t->options->arg, buf_slice(&t->lines));
	return r;
}

/* Moves what the clients saw into the history. */
static int kill_take_logs(struct kill_test *t)
{
	int r = 0;

	/* Entry 0 is the reader that verifies. */
	for (unsigned i = 0; r == 0 && i <= t->options->clients; i++)
		r = take_log(t, &t->clients[i]);
	return r;
}

/* ---- reading back ---- */

static kill_write *cell(struct kill_test *t, unsigned client, uint32_t key)
{
	const struct kill_client *c = &t->clients[client];
	size_t own = (size_t)t->clients[1].own;

	return key < c->own
		       ? &t->found[(client - 1) * own + key]
		       : &t->found[t->options->clients * own + key - c->own];
}

static int found_pair(void *arg, const void *key, size_t key_len,
		      const void *value, size_t value_len)
{
	struct kill_test *t = arg;
	char name[KILL_KEY_MAX] = "";
	unsigned client = 1;
	uint32_t number = 0;
	kill_write write = 0;
	bool known;

	if (key_len < sizeof(name))
		memcpy(name, key, key_len);
	if (sscanf(name, "shared-%" SCNu32, &number) == 1)
		number += t->clients[1].own;
	else if (sscanf(name, "own-%u-%" SCNu32, &client, &number) != 2)
		client = 0;
	known = client >= 1 && client <= t->options->clients &&
		number < t->clients[client].own + t->shared &&
		kill_value_parse(slice_of(value, value_len), number,
				 &t->clients[0].value, &write);
	if (!known) {
		t->report->wrong++;
		kill_tell(t, "'%.*s' has a value that was never written",
			  (int)key_len, (const char *)key);
		return 0;
	}
	*cell(t, client, number) = write;
	return 0;
}

/* The read that verified is a part of the history, for every key. */
static int log_reads(struct kill_test *t, uint64_t invoke, uint64_t ret)
{
	struct kill_client *reader = &t->clients[0];
	bool ok = true;
	int r = 0;

	for (unsigned i = 1; r == 0 && i <= t->options->clients; i++) {
		struct kill_client *c = &t->clients[i];
		uint32_t n = c->own + (i == 1 ? t->shared : 0);

		/* Keys are named by their client: it lends its number. */
		reader->id = c->id;
		reader->own = c->own;
		for (uint32_t key = 0; ok && key < n; key++)
			ok = kill_log(
				reader,
				(struct kill_op){.kind = HISTORY_GET,
						 .invoke = invoke,
						 .ret = ret,
						 .key = key,
						 .write = *cell(t, i, key)});
		r = ok ? take_log(t, reader)
		       : err_set(KV_ENOMEM, "out of memory for the history");
	}
	return r;
}

static void judge_key(struct kill_test *t, struct kill_client *c, uint32_t key,
		      unsigned *applied)
{
	kill_write found = *cell(t, c->id, key);
	bool pending = false;
	char name[KILL_KEY_MAX];

	for (unsigned i = 0; i < c->pending.n; i++)
		pending |= c->pending.keys[i] == key;
	if (pending && found == c->pending.write)
		(*applied)++;
	else if (found != c->acked[key]) {
		kill_key(c, key, name);
		t->report->lost++;
		kill_tell(t,
			  "'%s' holds write %" PRIu64
			  " of its client instead of the acknowledged write "
			  "%" PRIu64 " (0: missing)",
			  name, found & ((UINT64_C(1) << 40) - 1),
			  c->acked[key] & ((UINT64_C(1) << 40) - 1));
	}
}

/* Compares what was found with what each client knows. */
static void judge(struct kill_test *t)
{
	for (unsigned i = 1; i <= t->options->clients; i++) {
		struct kill_client *c = &t->clients[i];
		unsigned applied = 0, same = 0;

		for (uint32_t key = 0; key < c->own; key++)
			judge_key(t, c, key, &applied);
		/* A delete of what was missing anyway tells nothing. */
		for (unsigned k = 0; k < c->pending.n; k++)
			same += c->acked[c->pending.keys[k]] ==
				c->pending.write;
		if (same == 0 && applied != 0 && applied != c->pending.n) {
			t->report->torn++;
			kill_tell(t,
				  "torn bulk write of %u keys by client %u: "
				  "only %u were applied",
				  c->pending.n, i, applied);
		}
		c->pending.n = 0;
		for (uint32_t key = 0; key < c->own; key++)
			c->acked[key] = *cell(t, i, key);
	}
}

/* Reads the whole store back, judges it, and takes it for the truth. */
static int kill_read_back(struct kill_test *t)
{
	struct kv_options options = {.address = t->address,
				     .timeout_ms = VERIFY_TIMEOUT_MS};
	size_t cells =
		(size_t)t->options->clients * t->clients[1].own + t->shared;
	uint64_t invoke;
	kv *db;
	int r = kv_open(&db, &options);

	if (r != 0)
		return r;
	memset(t->found, 0, cells * sizeof(*t->found));
	invoke = clock_monotonic_ns() - t->begun_ns;
	r = kv_scan(db, &(struct kv_range){0}, found_pair, t);
	if (r == 0)
		r = log_reads(t, invoke, clock_monotonic_ns() - t->begun_ns);
	kv_close(db);
	if (r == 0)
		judge(t);
	return r;
}

/* ---- rounds ---- */

static uint64_t lot(struct kill_test *t, uint64_t n)
{
	return random_next(&t->random) % n;
}

static void pause_us(uint64_t us)
{
	struct timespec t = {.tv_sec = (time_t)(us / 1000000),
			     .tv_nsec = (long)(us % 1000000 * 1000)};

	while (nanosleep(&t, &t) != 0 && errno == EINTR)
		;
}

static int start_and_read(struct kill_test *t)
{
	int r = kill_server_start(&t->server, t->options->server, t->dir,
				  t->options->threads, t->log);

	if (r == 0)
		r = kill_server_ready(&t->server);
	if (r != 0)
		return r;
	t->opened = true;
	return kill_read_back(t);
}

static void kill_and_wait(struct kill_test *t)
{
	kill_server_signal(&t->server, SIGKILL);
	(void)kill_server_wait(&t->server);
}

/* Asks the server, busy as it is, how much compaction has copied since it was
 * started: the test should have killed some of that, too. */
static void note_compaction(struct kill_test *t)
{
	static const char name[] = "compacted_bytes:";
	struct kv_options options = {.address = t->address};
	char *text, *line;
	kv *db;

	if (kv_open(&db, &options) != 0)
		return;
	if (kv_info(db, &text) == 0) {
		line = strstr(text, name);
		if (line != NULL)
			t->report->compacted +=
				strtoull(line + sizeof(name) - 1, NULL, 10);
		kv_free(text);
	}
	kv_close(db);
}

/* By count, so that a round means the same on a slow disk; the moment is as
 * random as the disk. */
static void wait_for_acks(struct kill_test *t, uint64_t more)
{
	uint64_t end = clock_monotonic_ms() + ROUND_MS;
	uint64_t target = atomic_load(&t->total) + more;

	while (atomic_load(&t->total) < target && clock_monotonic_ms() < end)
		pause_us(lot(t, 2 * LOOK_US));
}

/* Lets the clients work, and ends the server under them. */
static int work_and_kill(struct kill_test *t)
{
	unsigned started = 0;
	int r = 0;

	atomic_store(&t->stop, false);
	while (started < t->options->clients) {
		struct kill_client *c = &t->clients[started + 1];
		int e = thread_start(&c->thread, kill_client_thread, c);
		if (e != 0) {
			r = err_sys(e, "cannot start a client");
			break;
		}
		started++;
	}
	wait_for_acks(t, lot(t, lot(t, 4) == 0 ? ROUND_ACKS / 10 : ROUND_ACKS));
	note_compaction(t);
	pause_us(lot(t, AFTER_US));
	if (lot(t, 5) == 0) {
		t->report->stopping++;
		kill_server_signal(&t->server, SIGTERM);
		pause_us(lot(t, STOP_US));
	}
	kill_server_signal(&t->server, SIGKILL);
	atomic_store(&t->stop, true);
	for (unsigned i = 1; i <= started; i++)
		pthread_join(t->clients[i].thread, NULL);
	(void)kill_server_wait(&t->server);
	return r;
}

static void gather(struct kill_test *t)
{
	t->report->acked = 0;
	for (unsigned i = 1; i <= t->options->clients; i++) {
		struct kill_client *c = &t->clients[i];

		t->report->acked += c->acks;
		t->report->wrong += c->wrong;
		c->wrong = 0;
		if (t->details < KILL_DETAILS_MAX)
			buf_append_slice(&t->report->details,
					 buf_slice(&c->details));
		t->details += c->details.len > 0;
		buf_clear(&c->details);
	}
}

static int one_round(struct kill_test *t)
{
	int r = 0;

	if (lot(t, 5) == 0) {
		t->report->starting++;
		r = kill_server_start(&t->server, t->options->server, t->dir,
				      t->options->threads, t->log);
		if (r != 0)
			return r;
		pause_us(lot(t, START_US));
		kill_and_wait(t);
	}
	r = start_and_read(t);
	if (r == 0)
		r = work_and_kill(t);
	if (r == 0)
		r = kill_take_logs(t);
	gather(t);
	if (r == 0)
		t->report->rounds++;
	return r;
}

/* Once more, to its regular end. */
static int last_round(struct kill_test *t)
{
	int r = start_and_read(t), status;

	if (r != 0)
		return r;
	kill_server_signal(&t->server, SIGTERM);
	status = kill_server_wait(&t->server);
	if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
		t->report->wrong++;
		kill_tell(t, "the server exited abnormally: wait status %d",
			  status);
	}
	return 0;
}

/* ---- around them ---- */

static int make_places(struct kill_test *t)
{
	const char *top = t->options->dir;

	if (asprintf(&t->dir, "%s/store", top) < 0)
		t->dir = NULL;
	if (asprintf(&t->log, "%s/kv-serve.log", top) < 0)
		t->log = NULL;
	if (asprintf(&t->address, "unix:%s/store/kv.sock", top) < 0)
		t->address = NULL;
	return t->dir != NULL && t->log != NULL && t->address != NULL
		       ? 0
		       : err_set(KV_ENOMEM, "out of memory");
}

static int make_clients(struct kill_test *t)
{
	const struct kill_options *o = t->options;
	unsigned own = o->keys / o->clients;
	int r = 0;

	own = own < 2 ? 2 : own;
	t->shared = own / 4 + 1;
	t->clients = calloc((size_t)o->clients + 1, sizeof(*t->clients));
	t->found =
		calloc((size_t)o->clients * own + t->shared, sizeof(*t->found));
	t->history = history_new();
	if (t->clients == NULL || t->found == NULL || t->history == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	for (unsigned i = 0; r == 0 && i <= o->clients; i++) {
		struct kill_client *c = &t->clients[i];

		r = kill_client_init(c, i, own, t->shared, o->seed);
		c->address = t->address;
		c->begun_ns = t->begun_ns;
		c->stop = &t->stop;
		c->total = &t->total;
		c->reads = i == 0;
	}
	return r;
}

static void test_release(struct kill_test *t)
{
	kill_and_wait(t);
	for (unsigned i = 0; t->clients && i <= t->options->clients; i++)
		kill_client_release(&t->clients[i]);
	free(t->clients);
	free(t->found);
	history_free(t->history);
	buf_release(&t->lines);
	free(t->dir);
	free(t->log);
	free(t->address);
}

int kill_run(const struct kill_options *options, struct kill_report *report)
{
	struct kill_test t = {.options = options,
			      .report = report,
			      .random = options->seed,
			      .begun_ns = clock_monotonic_ns(),
			      .server.ready_fd = -1};
	int r;

	*report = (struct kill_report){0};
	r = make_places(&t);
	if (r == 0)
		r = make_clients(&t);
	for (unsigned i = 0; r == 0 && i < options->rounds; i++) {
		r = one_round(&t);
		if (r == 0 && options->progress != NULL)
			options->progress(options->arg, report);
	}
	if (r == 0)
		r = last_round(&t);
	if (r == KV_EUNAVAILABLE && t.opened) {
		/* A store that does not open any more is what we look for. */
		report->wrong++;
		kill_tell(&t, "%s", err_text());
		r = 0;
	}
	if (r == 0)
		r = history_check(t.history, 0, &report->history);
	if (t.history != NULL)
		report->operations = history_count(t.history);
	test_release(&t);
	return r;
}

void kill_report_release(struct kill_report *report)
{
	buf_release(&report->details);
	history_report_release(&report->history);
}

bool kill_passed(const struct kill_report *report)
{
	return report->lost == 0 && report->torn == 0 && report->wrong == 0 &&
	       report->history.verdict != HISTORY_VIOLATION;
}
