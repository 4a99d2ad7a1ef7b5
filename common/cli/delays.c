/*
 * delays.c - see delays.h.
 */
#include "cli/delays.h"

#include "base/err.h"
#include "client/client.h"
#include "ops/ops.h"

#include <assert.h>
#include <stdlib.h>

int delays_add(struct delays *d, struct delay delay)
{
	char *key = arena_alloc(&d->keys, 1, delay.key.len);
	size_t n;
	const struct delay *list = delays_list(d, &n);

	assert(n == 0 || slice_cmp(list[n - 1].key, delay.key) < 0);
	if (key == NULL)
		return err_no_memory("the delays of jobs");
	delay.key.data = memcpy(key, delay.key.data, delay.key.len);
	buf_append(&d->list, &delay, sizeof(delay));
	return buf_failed(&d->list) ? err_no_memory("the delays of jobs") : 0;
}

/* The number of attempts follows the state. */
static bool was_tried(struct slice job)
{
	const char *tab = memchr(job.data, '\t', job.len);

	return tab != NULL && tab + 1 != job.data + job.len && tab[1] != '0';
}

/* kv-protocol(7) describes the value: a job's state, and then its lock. */
static int add_listed(struct delays *d, const struct item *job)
{
	struct lock_facts lock = lock_read(job->value);

	if (!job->damaged && d->has_attempts && was_tried(job->value))
		return delays_add(
			d, (struct delay){job->key, .due_ms = UINT64_MAX});
	if (job->damaged ||
	    !slice_has_prefix(job->value, slice_str("delayed\t")))
		return 0;
	return delays_add(
		d, (struct delay){.key = job->key,
				  .due_ms = lock.since_ms + lock.ttl_ms});
}

static bool is_past(const struct key_range *range, struct slice key)
{
	return !slice_has_prefix(key, range->prefix) ||
	       (range->to.len != 0 && slice_cmp(key, range->to) >= 0);
}

/* With a prefix, the listing would include every key that has no state. */
int delays_read(struct delays *d, kv *db, const struct key_range *range)
{
	struct request req = {.op = OP_LOCKS, .job.action = JOB_LIST};
	struct buf from = {0};
	struct reply reply = {0};
	bool goes_on, has_begun = false;
	int r = client_has_queues(db, &goes_on);

	buf_append_slice(&from, slice_cmp(range->from, range->prefix) > 0
					? range->from
					: range->prefix);
	while (r == 0 && goes_on) {
		req.range.from = buf_slice(&from);
		r = buf_failed(&from) ? err_no_memory("the delays of jobs")
				      : client_ask(db, &req, &reply);
		goes_on = false;
		for (size_t i = 0; r == 0 && i < reply.nitems; i++) {
			const struct item *job = &reply.items[i];

			if (has_begun && slice_eq(job->key, buf_slice(&from)))
				continue; /* pages overlap */
			has_begun = true;
			goes_on = !is_past(range, job->key);
			if (!goes_on)
				break;
			r = add_listed(d, job);
			buf_clear(&from);
			buf_append_slice(&from, job->key);
		}
	}
	buf_release(&from);
	return r;
}

static int by_key(const void *key, const void *delay)
{
	return slice_cmp(*(const struct slice *)key,
			 ((const struct delay *)delay)->key);
}

uint64_t delays_find(const struct delays *d, struct slice key, uint64_t version)
{
	size_t n;
	const struct delay *list = delays_list(d, &n);
	const struct delay *found =
		n != 0 ? bsearch(&key, list, n, sizeof(*list), by_key) : NULL;

	return found != NULL && found->version == version ? found->due_ms : 0;
}

void delays_release(struct delays *d)
{
	buf_release(&d->list);
	arena_release(&d->keys);
}
