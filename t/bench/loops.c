/*
 * loops - reads on two event loops against one, with requests from memory.
 *
 * Through sockets, the clients would need the processors. Here a thread for
 * each loop hands pipelines of requests to a session and discards the replies:
 * all of the server's path but the system calls. The store is made in the
 * current directory, and removed.
 */
#include "base/clock.h"
#include "base/random.h"
#include "coord/coord.h"
#include "exec/exec.h"
#include "serve/loop/committer.h"
#include "serve/loop/threads.h"
#include "serve/session/blocked.h"
#include "serve/session/hub_sessions.h"
#include "serve/session/session.h"
#include "store/store.h"

#include <err.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define KEYS 500000u
#define VALUE_BYTES 100u
#define DEPTH 16u
#define PIPELINES 8192u
#define PASSES 12u
#define ROUNDS 5u
#define LOOPS_MAX 2u

struct feeder {
	struct session *session;
	int client; /* the other end of its socket */
	struct buf input;
	pthread_t thread;
};

static void must(int r)
{
	if (r != 0)
		errx(1, "%s", err_text());
}

static void fill(struct store *store)
{
	static const char value[VALUE_BYTES + 1] =
		"01234567890123456789012345678901234567890123456789012345678901"
		"23"
		"456789012345678901234567890123456789";

	for (unsigned i = 0; i < KEYS; i++) {
		char key[32];
		struct change c = {.value = slice_str(value)};
		struct reply reply;

		snprintf(key, sizeof(key), "key:%012u", i);
		c.key = slice_str(key);
		store_execute(store,
			      &(struct request){.op = OP_SET,
						.changes = &c,
						.nchanges = 1},
			      &reply);
		must(reply.code);
		if (i % 10000 == 0)
			must(store_sync(store));
	}
	must(store_sync(store));
}

static void make_input(struct buf *out, bool json, uint64_t seed)
{
	for (unsigned i = 0; i < PIPELINES * DEPTH; i++)
		buf_printf(out,
			   json ? "{\"op\":\"get\",\"key\":\"key:%012u\"}\n"
				: "*2\r\n$3\r\nGET\r\n$16\r\nkey:%012u\r\n",
			   (unsigned)random_below(&seed, KEYS));
	if (buf_failed(out))
		errx(1, "out of memory");
}

static void *feed(void *arg)
{
	struct feeder *f = arg;
	struct buf *out = &f->session->transport.out;
	size_t size = f->input.len / PIPELINES;

	for (unsigned i = 0; i < PASSES * PIPELINES; i++) {
		struct slice input =
			slice_of(f->input.data + i % PIPELINES * size, size);

		if (!session_handle(f->session, &input) || input.len != 0 ||
		    out->len < (size_t)DEPTH * VALUE_BYTES)
			errx(1, "a pipeline was not answered");
		buf_clear(out);
	}
	return NULL;
}

static void open_session(struct feeder *f, struct hub *hub)
{
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0)
		err(1, "socketpair");
	hub->options.max_line = 1u << 20;
	hub->options.max_clients = LOOPS_MAX;
	hub->counts.sessions++;
	session_adopt(hub, (struct hub_arrival){ends[0], true});
	f->session = TAILQ_FIRST(&hub->sessions.all);
	f->client = ends[1];
}

static void turn_ended(void *arg, struct hub *hub)
{
	(void)arg;
	(void)hub;
}

/* Requests a second. */
static double measure(struct store *store, unsigned loops, bool json)
{
	struct coord *coord = solo_new(store, &(struct solo_options){0});
	struct feeder feeders[LOOPS_MAX] = {0};
	struct committer *committer;
	struct threads threads;
	uint64_t start, took;

	if (coord == NULL)
		errx(1, "out of memory");
	must(threads_open(&threads, loops, &hub_session_ops, turn_ended, NULL));
	threads.blocked = blocked_new(coord);
	if (threads.blocked == NULL)
		errx(1, "out of memory");
	budget_set(&threads.budget, 512u << 20, 1u << 20);
	must(committer_new(&committer, threads_hub(&threads, 0), store,
			   COMMITTER_AUTO, &(struct committer_events){0}));
	committer_hold(committer, true);
	for (unsigned i = 0; i < loops; i++) {
		struct hub *hub = threads_hub(&threads, i);

		hub->store = store;
		hub->coord = coord;
		hub->committer = committer;
		open_session(&feeders[i], hub);
		make_input(&feeders[i].input, json, i);
	}
	start = clock_monotonic_ns();
	for (unsigned i = 0; i < loops; i++)
		if (pthread_create(&feeders[i].thread, NULL, feed, &feeders[i]))
			errx(1, "cannot start a thread");
	for (unsigned i = 0; i < loops; i++)
		pthread_join(feeders[i].thread, NULL);
	took = clock_monotonic_ns() - start;
	for (unsigned i = 0; i < loops; i++) {
		session_close(feeders[i].session);
		close(feeders[i].client);
		buf_release(&feeders[i].input);
	}
	committer_free(committer);
	threads_close(&threads);
	threads_release(&threads);
	blocked_free(threads.blocked);
	coord_free(coord);
	return 1e9 * loops * PASSES * PIPELINES * DEPTH / (double)took;
}

static int compare(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

static double median(double *values)
{
	qsort(values, ROUNDS, sizeof(*values), compare);
	return values[ROUNDS / 2];
}

static int remove_one(const char *path, const struct stat *st, int kind,
		      struct FTW *place)
{
	(void)st;
	(void)kind;
	(void)place;
	return remove(path);
}

int main(void)
{
	char dir[] = "build/bench.XXXXXX";
	struct store *store;

	if (mkdtemp(dir) == NULL)
		err(1, "mkdtemp");
	must(store_open(&store, dir, &(struct store_options){.create = true}));
	fill(store);
	for (int json = 0; json < 2; json++) {
		double one[ROUNDS], ratio[ROUNDS];

		for (unsigned i = 0; i < ROUNDS; i++) {
			one[i] = measure(store, 1, json);
			ratio[i] = measure(store, 2, json) / one[i];
		}
		printf("%s, pipeline %u: one loop %.0f/s, two loops %.2f times "
		       "that (bar 1.7)\n",
		       json ? "JSON get" : "RESP GET", DEPTH, median(one),
		       median(ratio));
	}
	must(store_close(store));
	return nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS) != 0;
}
