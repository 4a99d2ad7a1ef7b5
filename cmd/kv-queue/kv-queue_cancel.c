/*
 * kv-queue_cancel.c - see kv-queue_cancel.h. Many jobs share a write.
 */
#include "kv-queue_cancel.h"

#include "cli/program.h"
#include "client/client.h"
#include "txn/name.h"

#define WRITE_JOBS 256U

struct cancellation {
	kv *db;
	struct change jobs[WRITE_JOBS];
	size_t n;
	bool missed;
};

static int check_keys(const struct client_queue *queue, char *const *keys)
{
	char text[KEY_TEXT_MAX], prefix[KEY_TEXT_MAX];

	for (; *keys != NULL; keys++) {
		struct slice key = slice_str(*keys);

		if (!slice_has_prefix(key, queue->prefix) ||
		    (!queue->nested &&
		     !name_covers(queue->prefix, key, queue->issued)))
			return err_set(KV_EUSAGE,
				       "'%s' is not a key of the queue '%s': "
				       "give it as 'kv-queue list' prints it",
				       key_text(key, text),
				       key_text(queue->prefix, prefix));
	}
	return 0;
}

static void miss(struct cancellation *c)
{
	program_complain();
	c->missed = true;
}

static int write_all(struct cancellation *c)
{
	const struct request req = {.op = OP_DELETE,
				    .changes = c->jobs,
				    .nchanges = c->n,
				    .cancels = true};
	struct reply reply = {0};
	int r = c->n != 0 ? client_ask(c->db, &req, &reply) : 0;

	if (r == 0 && reply.count < c->n) {
		err_set(0,
			"%zu of the jobs had ended before they could be "
			"cancelled",
			c->n - (size_t)reply.count);
		miss(c);
	}
	c->n = 0;
	return r;
}

/* The listing also has a job that is running without its key. */
static int add(struct cancellation *c, struct slice key)
{
	const struct request list = {.op = OP_LOCKS,
				     .range = {.prefix = key, .limit = 1},
				     .job.action = JOB_LIST};
	char text[KEY_TEXT_MAX];
	struct reply reply;
	int r;

	for (size_t i = 0; i < c->n; i++)
		if (slice_eq(c->jobs[i].key, key))
			return 0;
	r = client_ask(c->db, &list, &reply);
	if (r != 0)
		return r;
	if (reply.nitems == 0 || !slice_eq(reply.items->key, key)) {
		err_set(0, "cannot cancel '%s': there is no such job",
			key_text(key, text));
		miss(c);
		return 0;
	}
	c->jobs[c->n++] = (struct change){.key = key, .kind = CHANGE_DELETE};
	return c->n == WRITE_JOBS ? write_all(c) : 0;
}

int cancel_jobs(kv *db, const struct client_queue *queue, char *const *keys)
{
	struct cancellation c = {.db = db};
	int r = check_keys(queue, keys);

	if (r == 0)
		r = lock_refuse_masterless(db, "job queues");
	for (; r == 0 && *keys != NULL; keys++)
		r = add(&c, slice_str(*keys));
	if (r == 0)
		r = write_all(&c);
	return r == 0 && c.missed ? KV_ENOTFOUND : r;
}
