/*
 * missed.c - the jobs of dead workers, for kv-queue work --halt.
 *
 * The server gives up on a job when the worker of its last attempt dies, and
 * notifies nobody. So a worker that is to halt looks for dead letters that came
 * from its queue in this way, and are newer than all that it saw at the start.
 */
#include "cli/program.h"

#include "cli/lock/parts.h"
#include "client/client.h"
#include "client/follow.h"
#include "client/open.h"
#include "txn/name.h"

/* Dead letters that may be listed for each ms of work, to take a tenth of it.
 */
#define LISTED_PER_MS 20u

static bool has_job(const struct client_queue *q, struct slice key)
{
	return q->nested || name_has_job(q->prefix, key, q->issued);
}

enum purpose { REMEMBER, FIND, ANNOUNCE };

static void note_death(struct deaths *d, const struct item *letter,
		       enum purpose purpose)
{
	char key[KEY_TEXT_MAX];

	if (!slice_has_prefix(letter->value, d->queue->prefix) ||
	    !has_job(d->queue, letter->value))
		return;
	d->found = true;
	if (purpose != ANNOUNCE)
		return;
	err_set(0, "a job's worker died: moved to '%s'",
		key_text(letter->key, key));
	program_complain();
}

static int walk(struct deaths *d, kv *db, enum purpose purpose)
{
	struct request req = {
		.op = OP_LOCKS,
		.range.prefix = d->queue->dead,
		.job = {.action = JOB_DEATHS,
			.after = purpose == REMEMBER ? UINT64_MAX : d->earlier},
	};
	struct buf from = {0};
	struct reply reply;
	int r;

	d->listed = 0;
	while ((r = client_ask(db, &req, &reply)) == 0) {
		for (size_t i = 0; i < reply.nitems; i++)
			note_death(d, &reply.items[i], purpose);
		d->listed += reply.count;
		if (purpose == REMEMBER)
			d->earlier = reply.version;
		buf_clear(&from);
		buf_append_slice(&from, reply.cursor);
		if (buf_failed(&from))
			r = err_no_memory("a key");
		if (r != 0 || reply.cursor.len == 0)
			break;
		req.range.from = buf_slice(&from);
	}
	buf_release(&from);
	return r;
}

static int list_dead(struct deaths *d, const struct kv_options *where,
		     enum purpose purpose)
{
	kv *db = NULL;
	int r = kv_open(&db, where);

	if (r == 0)
		r = walk(d, db, purpose);
	kv_close(db);
	return r;
}

/* It reads the files, because a server that starts finds the dead workers.
 * Without such files, it waits for the server as the workers do. */
int deaths_begin(struct deaths *d, const struct each *each)
{
	struct kv_options files = *each->where;
	int r = KV_EUNREACHABLE;

	*d = (struct deaths){0};
	if (!each->halts || each->expects_deaths ||
	    each->lock->queue->limit == 0)
		return 0;
	d->queue = each->lock->queue;
	files.server_only = files.create = false;
	files.read_only = true;
	if (open_named_dir(&files) != NULL)
		r = list_dead(d, &files, REMEMBER);
	if (client_is_transient(r))
		r = list_dead(d, each->where, REMEMBER);
	return client_is_transient(r) ? KV_EUNREACHABLE : 0;
}

bool deaths_found(struct deaths *d, kv *db, uint64_t timeout_ms)
{
	unsigned usual_ms = client_timeout_ms(db);

	if (d->queue == NULL || lock_clock_ms() < d->next_ms)
		return false;
	client_set_timeout(db, (unsigned)timeout_ms);
	(void)walk(d, db, FIND);
	client_set_timeout(db, usual_ms);
	d->next_ms = lock_clock_ms() + (d->listed / LISTED_PER_MS);
	return d->found;
}

int deaths_report(struct deaths *d, const struct kv_options *where)
{
	return d->queue != NULL ? list_dead(d, where, ANNOUNCE) : 0;
}
