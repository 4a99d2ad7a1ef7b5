/*
 * sim_net.c - see sim_net.h: time, and what happens when. Each step does the
 * earliest thing that is due: a packet arrives, or a timer or job of a node
 * ends. Then the nodes that had input run an iteration of their loops.
 */
#include "check/sim/sim_impl.h"

#include "base/algo/heap.h"
#include "base/err.h"
#include "proto/json/json.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

bool sim_chance(struct sim_net *net, uint32_t of_ten_thousand)
{
	return of_ten_thousand != 0 && sim_draw(net, 10000) < of_ten_thousand;
}

/* ---- the heap ---- */

static bool is_before(const void *x, const void *y)
{
	const struct sim_packet *a = x, *b = y;

	return a->at_us != b->at_us ? a->at_us < b->at_us
				    : a->serial < b->serial;
}

static void push(struct sim_net *net, const struct sim_packet *f)
{
	net->packets = sim_grow(net->packets, &net->packets_cap,
				net->npackets + 1, sizeof(*net->packets));
	heap_push(net->packets, net->npackets++, sizeof(*f), f, is_before);
}

static void pop(struct sim_net *net, struct sim_packet *out)
{
	*out = net->packets[0];
	net->packets[0] = net->packets[--net->npackets];
	heap_sift_down(net->packets, net->npackets, sizeof(*out), 0, is_before);
}

void sim_deliver_at(struct sim_socket *to, struct slice bytes, uint64_t at_us)
{
	struct sim_packet p = {
		.at_us = at_us, .serial = ++to->net->serial, .to = to};

	buf_append_slice(&p.bytes, bytes);
	if (buf_failed(&p.bytes))
		abort();
	push(to->net, &p);
}

/* ---- links ---- */

void sim_cut(struct sim_net *net, unsigned from, unsigned to)
{
	struct sim_link *l = &net->links[from][to];

	if (!l->cut)
		l->cut_us = net->now_us;
	l->cut = true;
}

void sim_partition(struct sim_net *net, unsigned set)
{
	for (unsigned a = 1; a <= net->options.nodes; a++)
		for (unsigned b = 1; b <= net->options.nodes; b++)
			if (((set >> (a - 1)) & 1) != ((set >> (b - 1)) & 1))
				sim_cut(net, a, b);
}

/* ---- time and chance ---- */

#define CONNECT_US 5000u
#define WALL_START_MS 1750000000000u

/* xorshift64* by Marsaglia and Vigna. */
uint64_t sim_draw(struct sim_net *net, uint64_t n)
{
	net->random ^= net->random >> 12;
	net->random ^= net->random << 25;
	net->random ^= net->random >> 27;
	return n == 0 ? 0 : ((net->random * 0x2545f4914f6cdd1du) >> 16) % n;
}

uint64_t sim_between(struct sim_net *net, uint64_t from, uint64_t to)
{
	return to > from ? from + sim_draw(net, to - from + 1) : from;
}

uint64_t sim_now_us(const struct sim_net *net)
{
	return net->now_us;
}

/* Monotonic clocks begin anywhere. */
uint64_t sim_node_us(const struct sim_node *n)
{
	return n->net->now_us + n->clock_us;
}

uint64_t sim_node_ms(const struct sim_node *n)
{
	return sim_node_us(n) / 1000;
}

uint64_t sim_wall_ms(void *node)
{
	const struct sim_node *n = node;

	return (uint64_t)((int64_t)(WALL_START_MS + n->net->now_us / 1000) +
			  n->skew_ms);
}

uint64_t sim_steps(const struct sim_net *net)
{
	return net->steps;
}

uint64_t sim_bytes_sent(const struct sim_net *net)
{
	return net->bytes_sent;
}

uint64_t sim_trace_hash(const struct sim_net *net)
{
	return net->hash;
}

void sim_mark(struct sim_net *net, uint64_t a, uint64_t b)
{
	const uint64_t what[] = {net->now_us, a, b};

	net->hash = XXH64(what, sizeof(what), net->hash);
}

void sim_log(const struct sim_net *net, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX + 64], line[sizeof(text) + 32];
	va_list ap;

	if (net->options.log == NULL)
		return;
	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	snprintf(line, sizeof(line), "%10.3f %s", (double)net->now_us / 1000,
		 text);
	net->options.log(net->options.log_arg, line);
}

struct sim_node *sim_find(struct sim_net *net, const char *name)
{
	for (unsigned i = 1; i <= net->options.nodes; i++)
		if (strcmp(net->nodes[i].name, name) == 0)
			return &net->nodes[i];
	return NULL;
}

/* ---- steps ---- */

/* The time of the next step, and its node; NULL: a packet arrives. */
static uint64_t next_due(struct sim_net *net, struct sim_node **node)
{
	uint64_t due = net->npackets != 0 ? net->packets->at_us : UINT64_MAX;

	*node = NULL;
	for (unsigned i = 1; i <= net->options.nodes; i++) {
		struct sim_node *n = &net->nodes[i];
		uint64_t at_us = MAX(n->dirty ? 0 : n->loop.due_us, n->busy_us);

		if (n->up && !n->paused && at_us < due) {
			due = at_us;
			*node = n;
		}
	}
	return MAX(due, net->now_us);
}

static void deliver(struct sim_net *net)
{
	struct sim_packet p;

	pop(net, &p);
	sim_mark(net, (uint64_t)p.to->fd,
		 XXH3_64bits(p.bytes.data, p.bytes.len));
	sim_socket_receive(p.to, buf_slice(&p.bytes));
	buf_release(&p.bytes);
}

static void take_turns(struct sim_net *net)
{
	bool changed = false;

	for (unsigned i = 1; i <= net->options.nodes; i++) {
		struct sim_node *n = &net->nodes[i];

		if (n->up && !n->paused && n->dirty &&
		    n->busy_us <= net->now_us) {
			sim_turn(n);
			changed = true;
		}
	}
	if (changed)
		sim_check(net);
	sim_read_replies(net);
}

/* The next thing, if it is due by then; else only time passes. */
static void step(struct sim_net *net, uint64_t until_us)
{
	struct sim_node *node;
	uint64_t due_us = next_due(net, &node);

	if (net->connect_us <= MIN(due_us, until_us)) {
		net->now_us = MAX(net->now_us, net->connect_us);
		net->connect_us = net->now_us + CONNECT_US;
		sim_sockets_tick(net);
	} else if (due_us > until_us) {
		net->now_us = until_us;
	} else {
		net->now_us = due_us;
		net->steps++;
		if (node != NULL) {
			net->wakeups++;
			sim_mark(net, 0, node->number);
			node->dirty = true;
		} else {
			deliver(net);
		}
	}
	take_turns(net);
}

bool sim_run_until(struct sim_net *net, sim_condition *condition, void *arg,
		   uint64_t ms)
{
	uint64_t until_us = net->now_us + ms * 1000;

	take_turns(net);
	while (net->now_us < until_us && net->broken[0] == '\0') {
		if (condition != NULL && condition(net, arg))
			return true;
		take_turns(net); /* the condition may have sent a request */
		step(net, until_us);
	}
	return condition != NULL && condition(net, arg);
}

void sim_run_ms(struct sim_net *net, uint64_t ms)
{
	(void)sim_run_until(net, NULL, NULL, ms);
}

/* ---- life ---- */

void sim_weather(struct sim_net *net, const struct sim_weather *weather)
{
	net->weather = *weather;
}

static bool name_nodes(struct sim_net *net)
{
	for (unsigned i = 0; i <= net->options.nodes; i++) {
		net->nodes[i].net = net;
		TAILQ_INIT(&net->nodes[i].sockets);
		TAILQ_INIT(&net->nodes[i].ready);
	}
	for (unsigned i = 1; i <= net->options.nodes; i++) {
		struct sim_node *n = &net->nodes[i];
		struct member m = {.voter = true};

		n->number = i;
		snprintf(n->name, sizeof(n->name), "n%u", i);
		snprintf(n->address, sizeof(n->address), "127.0.0.1:%u",
			 10000 + i);
		n->disk = simfs_new(net->options.file_max);
		if (n->disk == NULL)
			return false;
		snprintf(m.name, sizeof(m.name), "%s", n->name);
		snprintf(m.address, sizeof(m.address), "%s", n->address);
		m.id = member_id(m.name, 0);
		if (i <= net->options.members &&
		    members_add(&net->first, &m) != 0)
			return false;
	}
	return true;
}

struct sim_net *sim_net_new(const struct sim_options *options)
{
	static const struct sim_weather calm = {
		.delay_min = 100,
		.delay_max = 400,
		.flush_min = 200,
		.flush_max = 2000,
	};
	struct sim_net *net = calloc(1, sizeof(*net));
	bool ok;

	if (net == NULL)
		return NULL;
	net->options = *options;
	net->weather = calm;
	net->model.unknown = options->solo; /* it has no replicated log */
	net->random = options->seed * 2 + 1;
	if (net->options.nodes < options->members)
		net->options.nodes = options->members;
	net->arena = arena_new();
	TAILQ_INIT(&net->dials);
	ok = name_nodes(net) && net->arena != NULL;
	for (unsigned i = 1; ok && i <= options->members; i++)
		ok = sim_start(net, i) == 0;
	if (!ok) {
		sim_net_free(net);
		return NULL;
	}
	return net;
}

void sim_net_free(struct sim_net *net)
{
	if (net == NULL)
		return;
	for (unsigned i = 1; i <= net->options.nodes; i++) {
		if (net->nodes[i].up)
			sim_crash(net, i, SIM_KILL);
		simfs_free(net->nodes[i].disk);
		simfs_free(net->nodes[i].backup);
		simfs_free(net->nodes[i].volume);
		sim_model_release(&net->nodes[i].told);
	}
	sim_free_clients(net);
	sim_current = NULL;
	for (size_t i = 0; i < net->npackets; i++)
		buf_release(&net->packets[i].bytes);
	free(net->packets);
	for (size_t i = 0; i < net->nsockets; i++)
		free(net->sockets[i]);
	free(net->sockets);
	free(net->committed);
	free(net->leaders);
	free(net->votes);
	free(net->seen);
	sim_free_questions(net);
	sim_model_release(&net->model);
	arena_free(net->arena);
	free(net);
}

unsigned sim_leader(const struct sim_net *net)
{
	struct raft_status status;
	uint64_t term = 0;
	unsigned leader = 0;

	for (unsigned i = 1; i <= net->options.nodes; i++) {
		const struct sim_node *n = &net->nodes[i];

		if (n->primary == NULL || n->paused ||
		    !primary_leads(n->primary))
			continue;
		raft_status(primary_core(n->primary), &status);
		if (status.term >= term) {
			term = status.term;
			leader = i;
		}
	}
	return leader;
}
