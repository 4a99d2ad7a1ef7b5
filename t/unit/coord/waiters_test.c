/*
 * waiters_test.c - a change wakes the queues of its key and no others; a read
 * whose client has gone is cancelled.
 */
#include "test.h"

#include "base/buf.h"
#include "coord/waiters.h"

static struct waiters table;
static int answers;

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	(void)arg;
	(void)reply;
	CHECK(req == NULL);
	answers++;
}

static void wait_for(enum wait_kind kind, struct slice key)
{
	CHECK(waiters_add(&table, kind, key, NULL,
			  &(struct request){.op = OP_PING}, on_reply,
			  NULL) != NULL);
}

static struct slice changed;

static void count_served(void *arg, struct wait_queue *q, uint64_t now_ms)
{
	(void)now_ms;
	CHECK(q->kind == WAIT_KEY ? slice_eq(changed, q->key)
				  : slice_has_prefix(changed, q->key));
	++*(int *)arg;
}

static int served(uint64_t now_ms)
{
	int n = 0;

	waiters_serve(&table, now_ms, count_served, &n);
	return n;
}

/* The word over "ab" whose letters are the bits of n below its highest. */
static struct slice word(unsigned n, char *room)
{
	size_t len = 0;

	for (; n > 1; n /= 2)
		room[len++] = "ab"[n % 2];
	return slice_of(room, len);
}

static void a_change_wakes_exactly_the_queues_of_its_key(void)
{
	char key[16], prefix[16];

	waiters_init(&table);
	for (unsigned i = 3; i < 128; i += 3) {
		wait_for(WAIT_PREFIX, word(i, prefix));
		wait_for(WAIT_KEY, word(i, prefix));
	}
	for (unsigned n = 2; n < 512; n++) {
		int expected = n < 128 && n % 3 == 0;

		changed = word(n, key);
		for (unsigned i = 3; i < 128; i += 3)
			expected += slice_has_prefix(changed, word(i, prefix));
		waiters_wake(&table, changed);
		waiters_wake(&table, changed);
		CHECK_INT(served(0), expected);
		CHECK_INT(served(0), 0);
	}
	answers = 0;
	waiters_end(&table, &(struct reply){0});
	CHECK_INT(answers, 84);
}

static void serve_later(void *arg, struct wait_queue *q, uint64_t now_ms)
{
	(void)arg;
	(void)now_ms;
	waiters_wake_queue(&table, q);
}

static void a_queue_woken_while_it_is_served_is_served_next_time(void)
{
	changed = slice_str("job:1");
	waiters_init(&table);
	wait_for(WAIT_PREFIX, slice_str("job:"));
	waiters_wake(&table, changed);
	waiters_serve(&table, 0, serve_later, NULL);
	CHECK_INT(served(0), 1);
	CHECK_INT(served(0), 0);
	waiters_end(&table, &(struct reply){0});
}

static void note_key(void *arg, struct wait_queue *q, uint64_t now_ms)
{
	(void)now_ms;
	buf_printf(arg, "%.*s ", (int)q->key.len, q->key.data);
}

static void nested_queues_are_served_oldest_first(void)
{
	struct buf order = {0};

	waiters_init(&table);
	wait_for(WAIT_PREFIX, slice_str("ab"));
	wait_for(WAIT_PREFIX, slice_str("a"));
	wait_for(WAIT_PREFIX, slice_str("abc"));
	waiters_wake(&table, slice_str("abcd"));
	waiters_serve(&table, 0, note_key, &order);
	CHECK_SLICE(buf_slice(&order), "ab a abc ");
	buf_release(&order);
	waiters_end(&table, &(struct reply){0});
}

static bool is_cancelled(enum op op, enum presence presence)
{
	_Atomic(enum presence) client = presence;
	struct task task = {.fn = on_reply};
	bool cancelled;

	answers = 0;
	CHECK_INT(
		task_keep(&task, &(struct request){.op = op,
						   .source.presence = &client}),
		0);
	cancelled = task_cancel_if_abandoned(&task);
	CHECK_INT(answers, cancelled);
	task_release(&task);
	return cancelled;
}

static void only_an_abandoned_read_is_cancelled(void)
{
	CHECK(is_cancelled(OP_SCAN, CLIENT_GONE));
	CHECK(!is_cancelled(OP_SCAN, CLIENT_SHUT_DOWN));
	CHECK(!is_cancelled(OP_SET, CLIENT_GONE));
}

TEST_MAIN(T(a_change_wakes_exactly_the_queues_of_its_key),
	  T(a_queue_woken_while_it_is_served_is_served_next_time),
	  T(nested_queues_are_served_oldest_first),
	  T(only_an_abandoned_read_is_cancelled))
