/*
 * embedded.c - requests to a store opened in this process: executed, synced
 * and answered in place, by the very code that a server runs.
 */
#include "client/transport.h"

#include "base/arena.h"
#include "base/err.h"
#include "base/thread.h"
#include "exec/exec.h"
#include "ops/ops.h"
#include "store/follow.h"
#include "store/history_size.h"
#include "store/secondary.h"

#include <bsd/stdlib.h>
#include <errno.h>
#include <stdlib.h>

/* Bytes of one page of a scan: large enough to forget the cost of a call. */
#define PAGE_BYTES (1u << 18)
/* A page of keys has many more items, and those should stay in the cache. */
#define KEY_PAGE_BYTES (1u << 16)

/* One write in so many that asks for it meets a failing sync. */
#define UNRELIABLE_ONE_IN 100

/* The next page of a scan, which a thread reads while the caller is busy with
 * the last. The store is that thread's until await_page(). */
struct next_page {
	struct request *request; /* NULL: there is none */
	pthread_t thread;
	bool is_running;
	bool is_ready;
	struct reply reply;
	struct arena memory[2]; /* of the last page, and of this one */
};

struct embedded {
	struct transport transport;
	struct store *store;
	struct secondary *index;
	void (*free_index)(struct secondary *index);
	bool read_only, wrote;
	struct next_page next;
};

static int run_request(struct embedded *e, const struct request *req,
		       struct reply *reply)
{
	const char *why;
	int r;

	store_execute(e->store, req, reply);
	if (reply->code != 0 || request_traits(req)->reads_only) {
		/* Only tombstones of expired keys can be waiting. If they are
		 * rolled back, the floor covers those keys. */
		if (store_waiting(e->store) != 0)
			(void)store_sync(e->store);
		store_raise_expiry_floor(e->store);
		return 0;
	}
	store_raise_expiry_floor(e->store);
	e->wrote = true;
	if (req->debug_unreliable && arc4random_uniform(UNRELIABLE_ONE_IN) == 0)
		store_inject_sync_failure(e->store);
	r = store_sync(e->store);
	if (r == 0)
		store_keep_up(e->store);
	else if (store_failed(e->store, &why) != 0)
		r = err_set(KV_EUNKNOWN,
			    "the write may or may not have been applied: %s",
			    why);
	return r;
}

static void *read_page(void *arg)
{
	struct embedded *e = arg;
	struct next_page *next = &e->next;
	struct reply reply;

	arena_empty(&next->memory[1]);
	next->is_ready = run_request(e, next->request, &reply) == 0 &&
			 reply.code == 0 &&
			 reply_clone(&next->reply, &reply, &next->memory[1]);
	return NULL;
}

static struct embedded *await_page(struct transport *t)
{
	struct embedded *e = (struct embedded *)t;

	if (e->next.is_running)
		pthread_join(e->next.thread, NULL);
	e->next.is_running = false;
	return e;
}

/* The cursor names the page, because only a scan that continues reads ahead. */
static bool take_page(struct next_page *next, const struct request *req,
		      struct reply *reply)
{
	bool is_wanted = next->is_ready && req->reads_ahead &&
			 slice_eq(req->cursor, next->request->cursor);
	struct arena last = next->memory[0];

	request_free(next->request);
	next->request = NULL;
	next->is_ready = false;
	if (is_wanted) {
		*reply = next->reply;
		next->memory[0] = next->memory[1];
		next->memory[1] = last;
	}
	return is_wanted;
}

/* `is_kept`: the reply no longer borrows from the store. */
static void read_ahead(struct embedded *e, struct request req,
		       struct reply *reply, bool is_kept)
{
	struct next_page *next = &e->next;
	struct reply kept;
	size_t size;

	if (!req.reads_ahead || !e->read_only || req.range.keys_only ||
	    req.wants_sizes || reply->code != 0 || reply->cursor.len == 0 ||
	    reply_size(reply) > 2 * (size_t)PAGE_BYTES ||
	    thread_processors() == 1)
		return;
	if (!is_kept) {
		arena_empty(&next->memory[0]);
		if (!reply_clone(&kept, reply, &next->memory[0]))
			return;
		*reply = kept;
	}
	req.cursor = reply->cursor;
	next->request = request_clone(&req, &size);
	next->is_running = next->request != NULL &&
			   thread_start(&next->thread, read_page, e) == 0;
}

static int embedded_ask(struct transport *t, const struct request *req,
			uint64_t deadline_ms, struct reply *reply)
{
	struct embedded *e = await_page(t);
	struct request paged = *req;
	bool is_kept = take_page(&e->next, req, reply);
	int r;

	(void)deadline_ms; /* nothing here waits for anybody else */
	if (req->op == OP_SCAN)
		paged.reply_max =
			req->range.keys_only ? KEY_PAGE_BYTES : PAGE_BYTES;
	r = is_kept ? 0 : run_request(e, &paged, reply);
	if (r == 0)
		read_ahead(e, paged, reply, is_kept);
	if (r != KV_EFULL && reply->code != KV_EFULL)
		return r;
	/* There may be garbage. What was refused has changed nothing. */
	store_make_room(e->store);
	return run_request(e, &paged, reply);
}

static void embedded_attach(struct transport *t, struct secondary *index,
			    void (*free_index)(struct secondary *index))
{
	struct embedded *e = await_page(t);

	e->index = index;
	e->free_index = free_index;
	store_attach(e->store, index);
	t->attached = true;
}

static void embedded_close(struct transport *t)
{
	struct embedded *e = await_page(t);

	request_free(e->next.request);
	arena_release(&e->next.memory[0]);
	arena_release(&e->next.memory[1]);
	/* Every write was synced when it was answered, so neither failure can
	 * lose one; upkeep that failed is tried again by the next owner. */
	if (e->wrote)
		(void)store_maintain(e->store);
	if (e->wrote && t->before_close != NULL)
		t->before_close(e->store);
	(void)store_close(e->store);
	if (e->index != NULL)
		e->free_index(e->index);
	free(e);
}

int embedded_open(struct transport **out, const char *dir,
		  const struct embedded_options *options)
{
	static const struct transport_ops ops = {
		.ask = embedded_ask,
		.attach = embedded_attach,
		.close = embedded_close,
	};
	struct store_options so = {
		.lock_timeout_ms = options->lock_timeout_ms,
		.role = options->read_only ? STORE_READER : STORE_WRITER,
		.create = options->create && !options->read_only,
		.company = options->read_only && !options->snapshot ? FS_ALONE
								    : FS_BESIDE,
	};
	struct embedded *e = calloc(1, sizeof(*e));
	int r;

	if (e == NULL)
		return err_sys(ENOMEM, "cannot open '%s'", dir);
	e->transport.ops = &ops;
	e->read_only = options->read_only;
	so.keeps_history = history_size_recall(dir, &so.log_keep);
	r = store_open(&e->store, dir, &so);
	if (r != 0) {
		free(e);
		return r;
	}
	e->transport.is_snapshot = store_is_snapshot(e->store);
	*out = &e->transport;
	return 0;
}

struct subscriber {
	int (*fn)(void *arg, const struct reply *change, bool last);
	void *arg;
	int result;
};

static size_t deliver(void *arg, const struct reply *change)
{
	struct subscriber *s = arg;

	if (s->result == 0)
		s->result = s->fn(s->arg, change, false);
	return 1 + reply_size(change);
}

int embedded_follow(struct transport *t, const struct request *req,
		    int (*fn)(void *arg, const struct reply *change, bool last),
		    void *arg)
{
	struct store *store = await_page(t)->store;
	struct subscriber s = {.fn = fn, .arg = arg};
	struct follow_step step = {
		.max = PAGE_BYTES,
		.value_max = SIZE_MAX,
		.fn = deliver,
		.arg = &s,
	};
	struct follow f;
	int r = follow_begin(store, &f, 0, req->range.prefix, req->cursor);

	f.wants_times = req->wants_times;
	f.past_damage = req->past_damage;
	follow_set_goal(store, &f, req->goal);
	while (r == 0 && s.result == 0) {
		r = follow_step(store, &f, &step);
		if (r == 0 && step.told == 0 && !step.more)
			r = err_set(KV_EUNAVAILABLE,
				    "cannot read the log to its end without a "
				    "server");
	}
	follow_end(&f);
	/* As in embedded_ask(): a key that was hidden stays expired. */
	store_raise_expiry_floor(store);
	return s.result != 0 ? s.result : r;
}

bool embedded_is_large(struct transport *t)
{
	return transport_is_embedded(t) && await_page(t)->read_only &&
	       store_is_large(embedded_store(t));
}

struct store *embedded_store(struct transport *t)
{
	return await_page(t)->store;
}

int embedded_find_server(const char *dir, char **address)
{
	return store_find_server(dir, address);
}
