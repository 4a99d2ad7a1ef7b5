/*
 * missed.c - jobs that the replies to a worker do not mention.
 *
 * The server gives up on a job when the worker of its last attempt dies, and
 * notifies nobody. So the other workers compare the dead letters with those
 * that were there when they started.
 */
#include "cli/program.h"

#include "cli/lock/parts.h"
#include "client/client.h"
#include "client/follow.h"
#include "txn/name.h"

#include <stdlib.h>

/* Dead letters that may be listed for each ms of work, to take a tenth of it.
 */
#define LISTED_PER_MS 20u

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

/* It reads the files, because a server that starts finds the dead workers. */
int deaths_begin(struct deaths *d, const struct each *each)
{
	struct kv_options where = *each->where;
	int r;

	*d = (struct deaths){.queue = each->lock->queue};
	if (d->queue->dead.len == 0)
		return 0;
	where.server_only = where.create = false;
	where.read_only = true;
	r = list_dead(d, &where, remember);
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
