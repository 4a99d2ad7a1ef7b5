/*
 * kv-queue_retry.c - see kv-queue_retry.h.
 *
 * Many moves are one conditional write, so they share a sync, and a job is
 * never lost or doubled. It gets its old name back, and with that its place in
 * the queue. A write that is refused is bisected, down to the jobs that are at
 * fault. That also meets a server's size limit, and Ceph's need for a single
 * hash tag. The same write deletes the job's result.
 */
#include "kv-queue_retry.h"

#include "base/arena.h"
#include "cli/lock/census.h"
#include "cli/program.h"
#include "client/client.h"
#include "types/part.h"

#include <sys/param.h>

#define WRITE_JOBS 1000u

struct move {
	struct change from, to;
	struct slice result; /* its key; or empty */
};

struct retry {
	kv *db;
	const struct client_queue *queue;
	struct letters letters;
	struct out *out;
	struct buf moves; /* that are not written yet: about a page of a scan */
	struct buf changes;  /* of one write */
	struct arena memory; /* of their keys and values */
	bool moved, missed;
};

static bool is_about_job(int r)
{
	return r == KV_ENOTFOUND || r == KV_ECONDITION || r == KV_EDAMAGED ||
	       r == KV_EDATA;
}

/* A job that cannot be moved does not hold up the others. */
static int pass_over(struct retry *t, struct slice key, int r)
{
	char text[KEY_TEXT_MAX];

	if (!is_about_job(r))
		return r;
	err_set(0, "cannot retry '%s': %s", key_text(key, text), err_text());
	program_complain();
	t->missed = true;
	return 0;
}

static int try_moves(struct retry *t, const struct move *moves, size_t n)
{
	struct request req = {.op = OP_BULK_SET, .exact_deadlines = true};
	struct reply reply;

	buf_clear(&t->changes);
	for (size_t i = 0; i < n; i++) {
		const struct change changes[] = {
			moves[i].from,
			moves[i].to,
			{.key = moves[i].result, .kind = CHANGE_DELETE}};

		buf_append(&t->changes, changes,
			   (moves[i].result.len != 0 ? 3 : 2) *
				   sizeof(*changes));
	}
	if (buf_failed(&t->changes))
		return err_no_memory("the dead letters");
	req.changes = (struct change *)t->changes.data;
	req.nchanges = t->changes.len / sizeof(*req.changes);
	return client_ask(t->db, &req, &reply);
}

static int write_moves(struct retry *t, struct move *moves, size_t n)
{
	int r = try_moves(t, moves, n);

	if (n > 1 && (is_about_job(r) || r == KV_EUSAGE || r == KV_ETOOBIG ||
		      r == KV_EPERM || r == KV_EFULL)) {
		r = write_moves(t, moves, n / 2);
		return r != 0 ? r : write_moves(t, moves + n / 2, n - n / 2);
	}
	if (r != 0)
		return pass_over(t, moves->from.key, r);
	t->moved = true;
	for (size_t i = 0; i < n; i++) {
		record_escape(&t->out->buf, moves[i].to.key);
		buf_append_char(&t->out->buf, '\n');
	}
	return out_step(t->out);
}

/* Looks up the results that the states of these dead letters name. */
static int find_results(struct retry *t, struct move *moves, size_t n)
{
	struct request req = {.op = OP_LOCKS,
			      .range.prefix = t->queue->dead,
			      .job.action = JOB_RESULTS};
	struct reply reply, page;

	for (size_t i = 0; i < n;) {
		const struct item *item, *end;
		int r;

		req.range.from = moves[i].from.key;
		req.range.limit = n - i;
		r = client_ask(t->db, &req, &reply);
		if (r != 0)
			return r;
		if (!reply_clone(&page, &reply, &t->memory))
			return err_no_memory("the dead letters");
		item = page.items;
		end = item + page.nitems;
		/* The page serves as long as the keys ascend within it. */
		do {
			while (item != end &&
			       slice_cmp(item->key, moves[i].from.key) < 0)
				item++;
			if (item != end && item->value.len != 0 &&
			    slice_eq(item->key, moves[i].from.key))
				moves[i].result = item->value;
		} while (++i < n &&
			 slice_cmp(moves[i - 1].from.key, moves[i].from.key) <
				 0 &&
			 (page.nitems == 0 ||
			  slice_cmp(moves[i].from.key, end[-1].key) <= 0));
	}
	return 0;
}

static int write_all(void *arg)
{
	struct retry *t = arg;
	struct move *moves = (struct move *)t->moves.data;
	size_t n = t->moves.len / sizeof(*moves);
	int r = find_results(t, moves, n);

	for (size_t i = 0; r == 0 && i < n; i += WRITE_JOBS)
		r = write_moves(t, moves + i, MIN(n - i, WRITE_JOBS));
	buf_clear(&t->moves);
	arena_release(&t->memory);
	return r;
}

static struct slice copy_to(char **at, struct slice s)
{
	if (s.len != 0)
		memcpy(*at, s.data, s.len);
	*at += s.len;
	return slice_of(*at - s.len, s.len);
}

static int add_move(struct retry *t, const struct item *job)
{
	struct slice prefix = t->queue->prefix, results = t->queue->results;
	struct slice rest = slice_from(job->key, t->queue->dead.len);
	char *at = arena_alloc(&t->memory, 1,
			       item_bytes(job) + prefix.len + results.len +
				       2 * rest.len);
	struct move m = {
		.from = {.kind = CHANGE_DELETE,
			 .condition = KV_IF_VERSION,
			 .if_version = job->version},
		.to = {.expires_ms = job->expires_ms,
		       .condition = KV_IF_ABSENT},
	};

	if (at == NULL)
		return err_no_memory("the dead letters");
	m.from.key = copy_to(&at, job->key);
	m.to.key = copy_to(&at, prefix);
	m.to.key.len += copy_to(&at, rest).len;
	m.to.value = copy_to(&at, job->value);
	m.to.vector = copy_to(&at, job->vector);
	m.result = copy_to(&at, results);
	if (results.len != 0)
		m.result.len += copy_to(&at, rest).len;
	buf_append(&t->moves, &m, sizeof(m));
	return buf_failed(&t->moves) ? err_no_memory("the dead letters") : 0;
}

static int add_scanned(void *arg, const struct item *item)
{
	struct retry *t = arg;
	char text[KEY_TEXT_MAX];
	int r;

	if (!item_is_last(item) ||
	    (!t->queue->nested && !letters_have(&t->letters, item->key)))
		return 0;
	if (item->part)
		r = err_set(KV_EDATA, "'%s' holds a collection, not a string",
			    key_text(item->key, text));
	else
		r = item->damaged ? client_damaged(item) : add_move(t, item);
	return pass_over(t, item->key, r);
}

/* A key that is named twice is gone by the second time. */
static bool must_write_before(const struct retry *t, struct slice key)
{
	const struct move *moves = (const struct move *)t->moves.data;
	size_t n = t->moves.len / sizeof(*moves), bytes = 0;

	for (size_t i = 0; i < n; i++) {
		if (slice_eq(moves[i].from.key, key))
			return true;
		bytes += change_bytes(&moves[i].to);
	}
	return n == WRITE_JOBS || bytes >= REQUEST_PAGE_MAX;
}

static int add_named(struct retry *t, struct slice key)
{
	struct slice dead = t->queue->dead;
	struct arena memory = {0};
	struct item job = {0};
	int r = must_write_before(t, key) ? write_all(t) : 0;

	if (r != 0)
		return r;
	r = slice_has_prefix(key, dead)
		    ? client_get_string(t->db, key, &memory, &job)
		    : err_set(KV_ENOTFOUND,
			      "it does not begin with the --dead prefix '%s'",
			      key_text(dead, (char[KEY_TEXT_MAX]){0}));
	if (r == 0)
		r = job.found ? add_move(t, &job)
			      : err_set(KV_ENOTFOUND, "there is no such key");
	arena_release(&memory);
	return pass_over(t, key, r);
}

int retry_jobs(kv *db, const struct client_queue *queue, char *const *keys,
	       struct out *out)
{
	const struct range all = {.prefix = queue->dead};
	struct retry t = {.db = db, .queue = queue, .out = out};
	int r = 0;
	struct queue_names names = queue_with_nested(queue);

	names.nested = true; /* it also moves what does not fit a bare name */
	if (keys[0] == NULL)
		r = letters_open(&t.letters, db, names);
	if (r == 0 && keys[0] == NULL)
		r = client_scan(db, &all,
				SCAN_EXACT | SCAN_DAMAGED | SCAN_INTERLEAVED,
				add_scanned, write_all, &t);
	for (; r == 0 && *keys != NULL; keys++)
		r = add_named(&t, slice_str(*keys));
	if (r == 0)
		r = write_all(&t);
	if (r == 0 && !t.moved &&
	    slice_has_prefix(queue->prefix, slice_str("dead:"))) {
		err_set(0, "name the queue's own prefix, without 'dead:'");
		program_complain();
	}
	letters_release(&t.letters);
	buf_release(&t.moves);
	buf_release(&t.changes);
	arena_release(&t.memory);
	return r == 0 && (t.missed || !t.moved) ? KV_ENOTFOUND : r;
}
