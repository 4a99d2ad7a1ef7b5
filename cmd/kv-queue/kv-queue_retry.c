/*
 * kv-queue_retry.c - see kv-queue_retry.h.
 *
 * Each move is one conditional write, so a job is never lost or doubled. It
 * gets its old name back, and with that its place in the queue.
 */
#include "kv-queue_retry.h"

#include "base/arena.h"
#include "cli/program.h"
#include "client/client.h"
#include "txn/name.h"

struct retry {
	kv *db;
	const struct client_queue *queue;
	struct out *out;
	struct buf name; /* in the queue */
	struct buf page; /* dead letters, each with its length in front */
	bool moved, missed;
};

static int write_move(struct retry *t, struct slice key, const struct item *job)
{
	struct change changes[] = {
		{key, .kind = CHANGE_DELETE, .condition = KV_IF_VERSION,
		 .if_version = job->version},
		{buf_slice(&t->name), job->value, job->vector, job->expires_ms,
		 .condition = KV_IF_ABSENT},
	};
	const struct request req = {.op = OP_BULK_SET,
				    .changes = changes,
				    .nchanges = 2,
				    .exact_deadlines = true};
	struct reply reply;

	return client_ask(t->db, &req, &reply);
}

static int move(struct retry *t, struct slice key)
{
	struct slice dead = t->queue->dead;
	struct item job = {0};
	struct arena memory = {0};
	int r;

	if (!slice_has_prefix(key, dead))
		return err_set(KV_ENOTFOUND,
			       "it does not begin with the --dead prefix '%s'",
			       key_text(dead, (char[KEY_TEXT_MAX]){0}));
	buf_clear(&t->name);
	buf_append_slice(&t->name, t->queue->prefix);
	buf_append(&t->name, key.data + dead.len, key.len - dead.len);
	r = buf_failed(&t->name) ? err_set(KV_ENOMEM, "out of memory")
				 : client_get_string(t->db, key, &memory, &job);
	if (r == 0)
		r = job.found ? write_move(t, key, &job)
			      : err_set(KV_ENOTFOUND, "there is no such key");
	arena_release(&memory);
	return r;
}

/* A job that cannot be moved does not hold up the others. */
static int retry_one(struct retry *t, struct slice key)
{
	char text[KEY_TEXT_MAX];
	int r = move(t, key);

	if (r == 0) {
		t->moved = true;
		record_escape(&t->out->buf, buf_slice(&t->name));
		buf_append_char(&t->out->buf, '\n');
		return out_step(t->out);
	}
	if (r != KV_ENOTFOUND && r != KV_ECONDITION && r != KV_EDAMAGED &&
	    r != KV_EDATA)
		return r;
	err_set(0, "cannot retry '%s': %s", key_text(key, text), err_text());
	program_complain();
	t->missed = true;
	return 0;
}

static int note_key(void *arg, const struct item *item)
{
	struct retry *t = arg;

	if (!t->queue->nested && !name_covers(t->queue->dead, item->key))
		return 0;
	buf_append(&t->page, &item->key.len, sizeof(item->key.len));
	buf_append_slice(&t->page, item->key);
	return buf_failed(&t->page) ? err_set(KV_ENOMEM, "out of memory") : 0;
}

static int retry_page(void *arg)
{
	struct retry *t = arg;
	size_t len;
	int r = 0;

	for (size_t at = 0; r == 0 && at < t->page.len;
	     at += sizeof(len) + len) {
		memcpy(&len, t->page.data + at, sizeof(len));
		r = retry_one(t,
			      slice_of(t->page.data + at + sizeof(len), len));
	}
	buf_clear(&t->page);
	return r;
}

int retry_jobs(kv *db, const struct client_queue *queue, char *const *keys,
	       struct out *out)
{
	const struct range all = {.prefix = queue->dead, .keys_only = true};
	struct retry t = {.db = db, .queue = queue, .out = out};
	int r = 0;

	if (keys[0] == NULL)
		r = client_scan(db, &all, SCAN_DAMAGED | SCAN_INTERLEAVED,
				note_key, retry_page, &t);
	for (; r == 0 && *keys != NULL; keys++)
		r = retry_one(&t, slice_str(*keys));
	if (r == 0 && !t.moved &&
	    slice_has_prefix(queue->prefix, slice_str("dead:"))) {
		err_set(0, "name the queue's own prefix, without 'dead:'");
		program_complain();
	}
	buf_release(&t.name);
	buf_release(&t.page);
	return r == 0 && (t.missed || !t.moved) ? KV_ENOTFOUND : r;
}
