/*
 * wait.c - waits until a key exists, or a queue is empty; see watch.h.
 *
 * The change stream only says when to look. A read decides, because the node
 * that serves the stream may lag. The key is also read once the stream has
 * begun, so no write falls between the two.
 */
#include "cli/watch/watch.h"

#include "base/clock.h"
#include "cli/program.h"
#include "client/follow.h"
#include "client/open.h"

#include <poll.h>
#include <stdio.h>
#include <sys/param.h>

/* Between reads where there is no change stream, and after a failure. */
#define POLL_MS 100u
/* A read just before the deadline still gets this long. */
#define LAST_READ_MS 1000u

#define IS_MET 1

struct key_wait {
	kv *db;
	struct slice key;
	wait_test_fn *test; /* not NULL: `key` is a prefix */
	void *arg;
	bool has_changed; /* since the last read */
	uint64_t deadline_ms;
	unsigned timeout_ms;
	bool has_begun; /* the stream */
	bool polls;	/* the store has none */
};

static uint64_t left_ms(const struct key_wait *w)
{
	uint64_t now = clock_monotonic_ms();

	return w->deadline_ms > now ? w->deadline_ms - now : 0;
}

static unsigned request_timeout_ms(const struct key_wait *w)
{
	uint64_t left = left_ms(w);

	return (unsigned)MIN(w->timeout_ms, MAX(left, LAST_READ_MS));
}

/* IS_MET, 0 or KV_E... */
static int look(struct key_wait *w)
{
	struct request req = {.op = OP_GET, .keys = &w->key, .nkeys = 1};
	struct reply reply;
	int r;

	client_set_timeout(w->db, request_timeout_ms(w));
	/* Unlike a scan, this fails unless the user may read the whole prefix.
	 */
	r = client_ask_any_type(w->db, &req, &reply);
	if (r == 0 && w->test != NULL)
		return w->test(w->arg, w->db);
	return r == 0 && reply.nitems == 1 && reply.items->found ? IS_MET : r;
}

static int on_change(void *arg, const struct reply *change, bool last)
{
	struct key_wait *w = arg;

	if (change != NULL)
		w->has_changed |= w->test != NULL || !w->has_begun ||
				  (change->nitems != 0 &&
				   slice_eq(change->items->key, w->key));
	if (!w->has_changed || (w->test != NULL && change != NULL && !last))
		return 0;
	w->has_begun = true;
	w->has_changed = false;
	return look(w);
}

static void disconnect(struct key_wait *w)
{
	kv_close(w->db);
	w->db = NULL;
}

/* False if the stream ended first. The next read reports any lasting error. */
static bool appears(struct key_wait *w, struct kv_options where)
{
	const struct kv_follow what = {w->key.data, w->key.len, "now"};
	const struct follow_options options = {.until_ms = w->deadline_ms};
	int r = 0;

	where.server_only = true;
	where.create = true;
	where.timeout_ms = w->timeout_ms; /* the default may be extended */
	w->has_begun = false;
	if (w->db == NULL)
		r = kv_open(&w->db, &where);
	if (r == 0)
		r = client_follow(w->db, &what, &options, on_change, w);
	w->polls = !client_is_transient(r);
	return r == IS_MET;
}

/* IS_MET; 0 at the deadline; or KV_E... */
static int await(const struct kv_options *where, struct key_wait w)
{
	struct kv_options o = *where;
	char refusal[ERR_TEXT_MAX] = "";
	bool has_warned = false;
	int r = client_check_key(w.key);

	w.timeout_ms = open_timeout_ms(where);
	while (r == 0) {
		uint64_t left;

		o.timeout_ms = request_timeout_ms(&w);
		if (w.db == NULL)
			r = kv_open(&w.db, &o);
		if (r == 0)
			r = look(&w);
		/* The last read may have too little time to learn the cause. */
		if (r == KV_ETIMEOUT && refusal[0] != '\0')
			err_set(r, "%s", refusal);
		snprintf(refusal, sizeof(refusal), "%s",
			 r == KV_EUNAVAILABLE || r == KV_ETIMEOUT ? err_text()
								  : "");
		if (left_ms(&w) == 0 ||
		    (r != 0 && r != KV_ELOCKED && !client_is_transient(r)))
			break;
		if (r == KV_EUNAVAILABLE && !has_warned &&
		    w.deadline_ms == UINT64_MAX) {
			err_set(r, "still waiting: %s", refusal);
			program_complain();
			has_warned = true;
		}
		/* A directory that stayed open would keep the writer out. */
		if (r != 0 || client_is_embedded(w.db))
			disconnect(&w);
		r = !w.polls && appears(&w, o) ? IS_MET : 0;
		if (!w.polls)
			disconnect(&w);
		left = left_ms(&w);
		if (r == 0)
			poll(NULL, 0, (int)MIN(left, POLL_MS));
	}
	disconnect(&w);
	return r;
}

int wait_for_key(const struct kv_options *where, struct slice key,
		 uint64_t deadline_ms)
{
	int r = await(where, (struct key_wait){.key = key,
					       .deadline_ms = deadline_ms});

	return r == IS_MET ? 0 : r;
}

int wait_for_prefix(const struct kv_options *where, struct slice prefix,
		    wait_test_fn *is_met, void *arg, uint64_t deadline_ms)
{
	int r = await(where, (struct key_wait){.key = prefix,
					       .test = is_met,
					       .arg = arg,
					       .deadline_ms = deadline_ms});

	if (r == 0)
		return err_set(KV_ECONDITION, "the queue is not empty");
	return r == IS_MET ? 0 : r;
}
