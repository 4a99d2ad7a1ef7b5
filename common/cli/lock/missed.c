/*
 * missed.c - jobs that the replies to a worker do not mention.
 *
 * The server gives up on a job when the worker of its last attempt dies, and
 * notifies nobody. So the other workers compare the dead letters with those
 * that were there when they started.
 *
 * A queue that has only the jobs of nested queues is reported as empty.
 */
#include "cli/program.h"

#include "cli/lock/parts.h"
#include "client/client.h"
#include "client/follow.h"
#include "client/open.h"
#include "txn/name.h"
#include "txn/range.h"
#include "types/part.h"

#include <stdlib.h>

/* Dead letters that may be listed for each ms of work, to take a tenth of it.
 */
#define LISTED_PER_MS 20u
#define SCAN_PAGE 256u

/* ---- the jobs of dead workers ---- */

static int by_key(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

static bool has_died(const struct deaths *d, const struct item *job)
{
	const struct client_queue *q = d->queue;

	return !job->damaged && lock_job_has_died(job) &&
	       (q->nested || name_has_job(q->dead, job->key, q->issued));
}

static int remember(void *arg, const struct item *jobs, size_t n)
{
	struct deaths *d = arg;

	for (const struct item *job = jobs; job < jobs + n; job++) {
		struct slice key;
		char *copy;

		if (!has_died(d, job))
			continue;
		copy = arena_alloc(&d->memory, 1, job->key.len);
		if (copy == NULL)
			return err_no_memory("the dead letters");
		key = slice_of(memcpy(copy, job->key.data, job->key.len),
			       job->key.len);
		buf_append(&d->earlier, &key, sizeof(key));
	}
	return buf_failed(&d->earlier) ? err_no_memory("the dead letters") : 0;
}

static bool is_new(const struct deaths *d, const struct item *job)
{
	return has_died(d, job) && (d->earlier.len == 0 ||
				    bsearch(&job->key, d->earlier.data,
					    d->earlier.len / sizeof(job->key),
					    sizeof(job->key), by_key) == NULL);
}

static int compare(void *arg, const struct item *jobs, size_t n)
{
	struct deaths *d = arg;

	for (size_t i = 0; i < n; i++)
		d->found |= is_new(d, &jobs[i]);
	d->listed += n;
	return 0;
}

static int announce(void *arg, const struct item *jobs, size_t n)
{
	char key[KEY_TEXT_MAX];

	for (size_t i = 0; i < n; i++) {
		if (!is_new(arg, &jobs[i]))
			continue;
		err_set(0, "a job's worker died: moved to '%s'",
			key_text(jobs[i].key, key));
		program_complain();
	}
	return compare(arg, jobs, n);
}

static int list_dead(struct deaths *d, const struct kv_options *where,
		     job_page_fn *fn)
{
	kv *db = NULL;
	int r = kv_open(&db, where);

	if (r == 0)
		r = lock_walk_jobs(db, d->queue->dead, fn, d);
	kv_close(db);
	return r;
}

/* It reads the files, because a server that starts finds the dead workers.
 * Without such files, it waits for the server as the workers do. */
int deaths_begin(struct deaths *d, const struct each *each)
{
	struct kv_options files = *each->where;
	int r = KV_EUNREACHABLE;

	*d = (struct deaths){.queue = each->lock->queue};
	if (d->queue->dead.len == 0)
		return 0;
	files.server_only = files.create = false;
	files.read_only = true;
	if (open_named_dir(&files) != NULL)
		r = list_dead(d, &files, remember);
	if (client_is_transient(r)) {
		buf_clear(&d->earlier);
		r = list_dead(d, each->where, remember);
	}
	return client_is_transient(r) ? KV_EUNREACHABLE : 0;
}

bool deaths_found(struct deaths *d, kv *db, uint64_t timeout_ms)
{
	unsigned usual_ms = client_timeout_ms(db);

	if (d->queue->dead.len == 0 || lock_clock_ms() < d->next_ms)
		return false;
	d->listed = 0;
	client_set_timeout(db, (unsigned)timeout_ms);
	(void)lock_walk_jobs(db, d->queue->dead, compare, d);
	client_set_timeout(db, usual_ms);
	d->next_ms = lock_clock_ms() + (d->listed / LISTED_PER_MS);
	return d->found;
}

int deaths_report(struct deaths *d, const struct kv_options *where)
{
	return d->queue->dead.len != 0 ? list_dead(d, where, announce) : 0;
}

void deaths_release(struct deaths *d)
{
	buf_release(&d->earlier);
	arena_release(&d->memory);
}

/* ---- the keys of other queues ---- */

static bool has_job(const struct client_queue *q, struct slice key)
{
	return q->nested || name_has_job(q->prefix, key, q->issued);
}

int queue_find_key(kv *db, const struct client_queue *q, bool is_job,
		   struct buf *key)
{
	struct request req = {.op = OP_SCAN,
			      .range = {q->prefix, .limit = SCAN_PAGE},
			      .has_range = true,
			      .wants_sizes = true};
	struct reply reply;
	int r;

	while ((r = client_ask(db, &req, &reply)) == 0) {
		struct slice last = {0}, rest;

		buf_clear(key);
		for (size_t i = 0; i < reply.nitems; i++) {
			last = reply.items[i].key;
			if (item_summary(&reply.items[i]).type == TYPE_STRING &&
			    has_job(q, last) == is_job) {
				buf_append_slice(key, last);
				return buf_failed(key) ? err_no_memory("a key")
						       : 0;
			}
		}
		if (reply.cursor.len == 0 || last.len == 0)
			return KV_ENOTFOUND;
		rest = is_job && !has_job(q, last)
			       ? name_foreign_range(q->prefix, last)
			       : slice_of(NULL, 0);
		if (!prefix_end(rest, key)) {
			buf_append_slice(key, last);
			buf_append_char(key, '\0');
		}
		if (buf_failed(key))
			return err_no_memory("a key");
		req.range.from = buf_slice(key);
	}
	return r;
}

bool queue_has_nested(kv *db, const struct client_queue *q)
{
	char prefix[KEY_TEXT_MAX], text[KEY_TEXT_MAX];
	struct buf key = {0};
	bool found = !q->nested && !name_is_bare(q->prefix) &&
		     queue_find_key(db, q, false, &key) == 0;

	if (found)
		err_set(0,
			"'%s' has only jobs of nested queues, such as '%s': "
			"name that queue, or add --nested to run them all",
			key_text(q->prefix, prefix),
			key_text(buf_slice(&key), text));
	buf_release(&key);
	return found;
}
