/*
 * list.c - lists locks and jobs.
 */
#include "cli/lock/parts.h"

#include "base/number.h"
#include "cli/out.h"
#include "cli/records.h"
#include "client/client.h"
#include "client/open.h"
#include "fs/flags.h"
#include "ops/ops.h"
#include "proto/json/json.h"
#include "txn/lock_name.h"
#include "txn/name.h"

#include <inttypes.h>
#include <sys/param.h>

/* Locks in one reply; a request for all would delay other clients. */
#define PAGE 1000u
#define VALUES_AT_ONCE 256u

/* The host and the process ID. A client of the protocol may send any bytes, so
 * only the first tab separates columns. */
static void print_holder(struct buf *out, struct slice holder)
{
	const char *tab = memchr(holder.data, '\t', holder.len);

	if (tab != NULL) {
		size_t host = (size_t)(tab - holder.data);

		record_escape(out, slice_of(holder.data, host));
		buf_append_char(out, '\t');
		holder = slice_of(tab + 1, holder.len - host - 1);
	}
	record_escape(out, holder);
}

static void print_lock(struct buf *out, const struct item *item)
{
	struct lock_facts facts = lock_read(item->value);
	time_t since = (time_t)(facts.since_ms / 1000);
	const char *last =
		facts.holder.len != 0
			? memrchr(facts.holder.data, '\t', facts.holder.len)
			: NULL;
	char text[sizeof("2026-12-17T06:01:25Z")];
	struct tm tm;

	if (last != NULL) /* what makes it unique is nobody's business */
		facts.holder.len = (size_t)(last - facts.holder.data);
	if (facts.holder.len == 0) /* a job that failed */
		facts.holder = slice_str("-\t-");
	gmtime_r(&since, &tm);
	strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &tm);
	record_escape(out, seat_read(item->key).lock);
	buf_printf(out, "\t%" PRIu64 "\t", item->version);
	print_holder(out, facts.holder);
	buf_printf(out, "\t%s\n", text);
}

/* Prints the locks after `last`, which becomes the last name seen. Returns
 * how many there were. */
static size_t print_page(kv *db, const struct reply *reply, struct buf *last,
			 struct buf *out, int *damage)
{
	size_t n = 0;

	for (size_t i = 0; i < reply->nitems; i++) {
		const struct item *item = &reply->items[i];

		if (slice_cmp(item->key, buf_slice(last)) <= 0)
			continue;
		if (item->damaged)
			*damage = client_damaged(item);
		else if (!client_holder_is_dead(db,
						lock_read(item->value).holder))
			print_lock(out, item);
		buf_clear(last);
		buf_append_slice(last, item->key);
		n++;
	}
	return n;
}

/* A server is preferred, because it ends the leases of dead holders. */
int lock_list_open(kv **db, const struct kv_options *where)
{
	const char *dir = open_named_dir(where);
	struct kv_options files = *where;

	files.server_only = false;
	files.read_only = true;
	if (dir != NULL &&
	    (access(dir, W_OK) != 0 || dir_has_flag(dir, DIR_EMBEDDED)) &&
	    kv_open(db, &files) == 0)
		return 0;
	return kv_open(db, where);
}

int lock_list(kv *db, struct slice prefix, struct buf *out)
{
	struct request req = {
		.op = OP_LOCKS,
		.range = {.prefix = prefix, .limit = PAGE},
	};
	struct reply reply;
	size_t before = out->len;
	struct buf last;
	int damage = 0, r = client_ask(db, &req, &reply);

	buf_init(&last);
	while (r == 0 && print_page(db, &reply, &last, out, &damage) != 0 &&
	       reply.nitems == req.range.limit) {
		req.range.from = buf_slice(&last);
		r = buf_failed(&last) ? txn_no_memory()
				      : client_ask(db, &req, &reply);
	}
	buf_release(&last);
	if (r == 0 && damage == 0 && out->len == before && !buf_failed(out))
		return KV_ENOTFOUND;
	return r != 0 ? r : damage;
}

/* ---- with the states of jobs ---- */

/* Cuts off the text up to the first tab. */
static struct slice next_column(struct slice *text)
{
	const char *tab =
		text->len != 0 ? memchr(text->data, '\t', text->len) : NULL;
	struct slice column = *text;

	if (tab == NULL) {
		text->len = 0;
		return column;
	}
	column.len = (size_t)(tab - text->data);
	*text = slice_of(tab + 1, text->len - column.len - 1);
	return column;
}

static void print_number(struct buf *out, const char *name, struct slice text)
{
	int64_t n;

	if (text.len != 0 && int_from_text(text, &n))
		buf_printf(out, ",\"%s\":%" PRId64, name, n);
	else
		buf_printf(out, ",\"%s\":null", name);
}

#define TIME_TEXT_MAX 64u

/* In whole seconds, which jq's fromdate requires. False: 0, or no date. */
static bool time_text(char text[TIME_TEXT_MAX], uint64_t ms)
{
	time_t seconds = (time_t)(ms / 1000);
	struct tm tm;

	return ms != 0 && gmtime_r(&seconds, &tm) != NULL &&
	       strftime(text, TIME_TEXT_MAX, "%Y-%m-%dT%H:%M:%SZ", &tm) != 0;
}

static void print_time(struct buf *out, const char *name, uint64_t ms)
{
	char text[TIME_TEXT_MAX];

	if (time_text(text, ms))
		buf_printf(out, ",\"%s\":\"%s\"", name, text);
	else
		buf_printf(out, ",\"%s\":null", name);
}

/* Rounded up: the job is available at that time. 0: it does not wait. */
static uint64_t next_try_ms(struct slice lock_text)
{
	struct lock_facts lock = lock_read(lock_text);

	return lock_text.len != 0 && lock.holder.len == 0
		       ? lock.since_ms + lock.ttl_ms + 999
		       : 0;
}

static void print_json_holder(struct buf *out, const struct item *item,
			      struct lock_facts lock)
{
	buf_printf(out, ",\"token\":\"%" PRIu64 "\",", item->version);
	json_write_bytes(out, "host", next_column(&lock.holder));
	print_number(out, "pid", next_column(&lock.holder));
	print_time(out, "since", lock.since_ms);
}

static void print_line(struct buf *out, const struct item *item,
		       const struct item *value)
{
	struct slice rest = item->value, columns[4];
	char text[TIME_TEXT_MAX];

	for (size_t i = 0; i < 4; i++)
		columns[i] = next_column(&rest);
	columns[2] = columns[3].len != 0 ? columns[3] : slice_str("-");
	record_escape(out, item->key);
	for (size_t i = 0; i < 3; i++) {
		buf_append_char(out, '\t');
		record_escape(out, columns[i]);
	}
	buf_printf(out, "\t%s",
		   time_text(text, next_try_ms(rest)) ? text : "-");
	if (value != NULL) {
		buf_append_char(out, '\t');
		record_escape(out, value->value);
	}
	buf_append_char(out, '\n');
}

/* Jobs that were never taken, such as dead letters, need a prefix. */
static bool is_shown(const struct item *item, bool has_prefix)
{
	return !slice_has_prefix(item->value, slice_str("deleted\t")) &&
	       (has_prefix ||
		!slice_has_prefix(item->value, slice_str("ready\t0\t")));
}

static void print_json(struct buf *out, const struct item *item,
		       const struct item *value)
{
	struct slice rest = item->value, state = next_column(&rest), last;
	struct lock_facts lock;
	size_t from = out->len;

	buf_append_char(out, '{');
	json_write_bytes(out, "key", item->key);
	buf_append_char(out, ',');
	json_write_bytes(out, "state", state);
	print_number(out, "attempts", next_column(&rest));
	print_number(out, "failures", next_column(&rest));
	last = next_column(&rest);
	print_number(out, "exit_status", last);
	buf_printf(out, ",\"worker_died\":%s",
		   slice_eq(last, slice_str("died")) ? "true" : "false");
	lock = lock_read(rest);
	print_time(out, "next_try", next_try_ms(rest));
	if (lock.holder.len != 0)
		print_json_holder(out, item, lock);
	if (value != NULL) {
		buf_append_char(out, ',');
		json_write_bytes(out, "value", value->value);
	}
	buf_append_str(out, "}\n");
	record_escape_json(out, from);
}

struct job_listing {
	kv *db;
	struct out *out;
	unsigned flags;
	struct slice prefix;
	int result; /* becomes 0 with the first line, or the damage */
	uint64_t issued;
};

#define FACTS_MAX 64u

/* Describes a dead holder's job as it is after the next server has counted the
 * failure. False: it is a plain lock, which is gone. */
static bool forget_dead_holder(kv *db, struct item *item, char facts[FACTS_MAX])
{
	struct slice rest = item->value, state = next_column(&rest);
	struct slice attempts = next_column(&rest);
	int64_t failures = 0;

	(void)int_from_text(next_column(&rest), &failures);
	(void)next_column(&rest);
	if (item->damaged || !client_holder_is_dead(db, lock_read(rest).holder))
		return true;
	snprintf(facts, FACTS_MAX, "ready\t%.*s\t%" PRId64 "\tdied\t",
		 (int)attempts.len, attempts.data, failures + 1);
	item->value = slice_str(facts);
	return slice_eq(state, slice_str("running"));
}

bool lock_lists_letter(const struct item *job)
{
	const struct slice untried = slice_str("ready\t0\t0\t");

	return job->value.len > untried.len &&
	       slice_has_prefix(job->value, untried) &&
	       job->value.data[untried.len] != '\t';
}

static void print_job(struct job_listing *l, struct item job,
		      const struct item *value)
{
	const struct item *item = &job;
	char facts[FACTS_MAX];

	if (l->issued != 0 && !name_covers(l->prefix, job.key, l->issued) &&
	    !lock_lists_letter(item))
		return;
	if (l->flags & LIST_QUEUE && name_ends_with(job.key, ADD_LOCK_SUFFIX))
		return;
	job.key = seat_read(job.key).lock;
	if (!forget_dead_holder(l->db, &job, facts))
		return;
	if (item->damaged || (value != NULL && value->damaged)) {
		l->result = client_damaged(item);
	} else if (is_shown(item, l->prefix.len != 0)) {
		(l->flags & LIST_JSON ? print_json : print_line)(&l->out->buf,
								 item, value);
		l->result = l->result == KV_ENOTFOUND ? 0 : l->result;
	}
}

/* A job that is done by now, or a plain lock, has no value and is left out. */
static int print_with_values(struct job_listing *l, const struct item *items,
			     size_t n)
{
	struct slice keys[VALUES_AT_ONCE];
	struct request req = {
		.op = OP_MGET, .keys = keys, .nkeys = VALUES_AT_ONCE};
	struct reply reply;
	int r = 0;

	while (r == 0 && n != 0) {
		req.nkeys = MIN(req.nkeys, n);
		for (size_t i = 0; i < req.nkeys; i++)
			keys[i] = items[i].key;
		r = client_get_some(l->db, &req, &reply);
		for (size_t i = 0; r == 0 && i < req.nkeys; i++) {
			const struct item *value = &reply.items[i];

			if (value->found && !value->part && !value->typed)
				print_job(l, items[i], value);
			r = out_step(l->out);
		}
		items += req.nkeys;
		n -= req.nkeys;
	}
	return r;
}

static int print_jobs(void *arg, const struct item *items, size_t n)
{
	struct job_listing *l = arg;

	if (l->flags & LIST_VALUES)
		return print_with_values(l, items, n);
	for (size_t i = 0; i < n; i++)
		print_job(l, items[i], NULL);
	return out_step(l->out);
}

int lock_walk_jobs(kv *db, enum job_action listing, struct slice prefix,
		   job_page_fn *fn, void *arg)
{
	struct request req = {
		.op = OP_LOCKS,
		.range.prefix = prefix,
		.job.action = listing,
	};
	struct arena memory = {0};
	struct reply reply, page;
	int r = 0;

	while (r == 0 && (r = client_ask(db, &req, &reply)) == 0) {
		size_t seen = 0; /* on the last page */

		while (seen < reply.nitems &&
		       slice_cmp(reply.items[seen].key, req.range.from) <= 0)
			seen++;
		if (seen == reply.nitems)
			break;
		arena_empty(&memory);
		if (!reply_clone(&page, &reply, &memory)) {
			r = txn_no_memory();
			break;
		}
		req.range.from = page.items[page.nitems - 1].key;
		r = fn(arg, page.items + seen, page.nitems - seen);
	}
	arena_release(&memory);
	return r;
}

int lock_list_jobs(kv *db, struct slice prefix, unsigned flags, uint64_t issued,
		   struct out *out)
{
	struct job_listing l = {db, out, flags, prefix, KV_ENOTFOUND, issued};
	int r = lock_walk_jobs(db, JOB_LIST, prefix, print_jobs, &l);

	return r != 0 ? r : l.result;
}
