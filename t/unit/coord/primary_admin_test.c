/*
 * primary_admin_test.c - an impatient operator, in a simulated cluster whose
 * copies are slow. Admin commands are abandoned, repeated and overlapped.
 *
 *	a majority of the members always has the data
 *	a node is erased again only after its last repair was reported
 *	a copy can be cancelled, and holds up no command that is safe
 *
 * A node that is being added counts as a member once it has had a vote.
 */
#include "primary_cluster.h"

#include "check/sim/sim_impl.h"

#include <stdcountof.h>

#define DATA_KEYS 60u
#define VALUE_BYTES 4000u
#define SLOW_BYTES_PER_MS 10u /* a copy takes at least 24 s */
#define PROMPT_MS 9000u
#define COMMANDS_MAX 4u

struct command {
	struct sim_op *op; /* NULL: the slot is free */
	enum cluster_order_kind kind;
	unsigned about, via;
	uint64_t stream;
	uint64_t voter_id; /* of `about` when it was sent; 0: no voter */
};

static struct model {
	bool masterless;
	unsigned nodes;
	uint64_t digest, streams;
	struct command commands[COMMANDS_MAX];
	struct model_node {
		uint64_t id; /* 0: it is no member */
		bool counts; /* it has had a vote */
	} of[SIM_NODES_MAX + 1];
} model;

static void set_rate(unsigned bytes_per_ms)
{
	struct sim_weather weather = net->weather;

	weather.bytes_per_ms = bytes_per_ms;
	sim_weather(net, &weather);
}

static bool has_data(unsigned node)
{
	return sim_is_up(net, node) && sim_store(net, node) != NULL &&
	       sim_digest_of(net, node, "data") == model.digest;
}

static const struct member *member(unsigned node)
{
	return sim_member(net, leader(), node);
}

static bool is_learner(unsigned node)
{
	return member(node) != NULL && !member(node)->voter;
}

static void note_members(void)
{
	for (unsigned i = 1; i <= model.nodes; i++) {
		const struct member *m = member(i);
		struct model_node *n = &model.of[i];

		if (m == NULL) {
			*n = (struct model_node){0};
			continue;
		}
		n->id = m->id;
		n->counts |= m->voter;
	}
}

static unsigned count_members(void)
{
	unsigned n = 0;

	for (unsigned i = 1; i <= model.nodes; i++)
		n += model.of[i].counts;
	return n;
}

static void check_copies(void)
{
	unsigned copies = 0;

	for (unsigned i = 1; i <= model.nodes; i++)
		copies += model.of[i].counts && has_data(i);
	CHECK(copies > count_members() / 2);
}

static void collect_replies(void)
{
	for (unsigned i = 0; i < COMMANDS_MAX; i++) {
		struct command *c = &model.commands[i];

		if (c->op == NULL || !c->op->done)
			continue;
		sim_log(net, "command %d about n%u: %d %s", c->kind, c->about,
			c->op->code, c->op->message);
		/* Success means that all of its data was copied anew. */
		if (c->kind == CLUSTER_REPAIR && c->op->code == 0 &&
		    member(c->about) != NULL)
			CHECK(member(c->about)->id != c->voter_id);
		c->op = NULL;
	}
}

static void pass(unsigned ms)
{
	for (unsigned i = 0; i < ms; i += 100) {
		sim_run_ms(net, 100);
		CHECK(sim_broken(net) == NULL);
		collect_replies();
		note_members();
		if (i % 500 == 0)
			check_copies();
	}
}

static struct command submit(enum cluster_order_kind kind, unsigned about)
{
	const struct sim_node *n = &net->nodes[about];
	struct command c = {NULL, kind, about, leader(), ++model.streams, 0};
	struct request req = {
		.op = OP_CLUSTER,
		.order = {.kind = kind, .node = slice_str(n->name)},
		.source.stream = c.stream,
	};

	if (kind == CLUSTER_ADD)
		req.order.address = slice_str(n->address);
	if (member(about) != NULL && member(about)->voter)
		c.voter_id = member(about)->id;
	sim_log(net, "command %d about n%u", kind, about);
	c.op = sim_submit(net, c.via, &req);
	return c;
}

/* A reply that is on its way counts as reported, so none is cut off. */
static void abandon(struct command *c)
{
	if (c->op == NULL)
		return;
	if (c->kind == CLUSTER_REPAIR &&
	    (!is_learner(c->about) || has_data(c->about)))
		pass(1000);
	if (c->op == NULL)
		return;
	sim_log(net, "command %d about n%u is abandoned", c->kind, c->about);
	sim_disconnect(net, c->via, c->stream);
	c->op = NULL;
}

static void begin_and_abandon(enum cluster_order_kind kind, unsigned about)
{
	model.commands[0] = submit(kind, about);
	for (unsigned ms = 0; ms < PROMPT_MS && !is_learner(about); ms += 100)
		pass(100);
	pass(3000);
	CHECK(is_learner(about));
	abandon(&model.commands[0]);
}

/* Retries as kv-cluster does. Returns the last attempt, which may still run. */
static struct sim_op *insist(enum cluster_order_kind kind, unsigned about)
{
	struct command *c = &model.commands[0];
	struct sim_op *op = NULL;

	for (unsigned ms = 0; ms < PROMPT_MS; ms += 100) {
		if (op == NULL || (op->done && op->code == KV_EUNAVAILABLE)) {
			*c = submit(kind, about);
			op = c->op;
		}
		pass(100);
		if (op->done && op->code != KV_EUNAVAILABLE)
			break;
	}
	return op;
}

static void check_succeeds(enum cluster_order_kind kind, unsigned about)
{
	struct sim_op *op = insist(kind, about);

	CHECK(op->done);
	CHECK_INT(op->code, 0);
}

static void transfer_to(unsigned node)
{
	if (!model.masterless)
		check_succeeds(CLUSTER_TRANSFER, node);
}

static void begin_model(bool masterless, unsigned members, uint64_t seed)
{
	static char value[VALUE_BYTES + 1];
	char key[16];

	model = (struct model){.masterless = masterless, .nodes = members + 2};
	begin_with((struct sim_options){.seed = seed,
					.masterless = masterless,
					.members = members,
					.nodes = model.nodes,
					.piece_bytes = 4096});
	for (unsigned i = members + 1; i <= model.nodes; i++)
		CHECK_INT(sim_start(net, i), 0);
	(void)leader();
	sim_run_ms(net, 2000);
	memset(value, 'x', VALUE_BYTES);
	for (unsigned i = 0; i < DATA_KEYS; i++) {
		snprintf(key, sizeof(key), "data%u", i);
		set(leader(), key, value);
	}
	sim_run_ms(net, 3000);
	model.digest = sim_digest_of(net, leader(), "data");
	set_rate(SLOW_BYTES_PER_MS);
	pass(100);
}

static void finish_copies(void)
{
	set_rate(0);
	for (unsigned i = 1; i <= model.nodes; i++)
		for (unsigned ms = 0; is_learner(i); ms += 100) {
			CHECK(ms < 60000);
			pass(100);
		}
	pass(1000);
}

static void finish_model(void)
{
	for (unsigned i = 0; i < COMMANDS_MAX; i++)
		abandon(&model.commands[i]);
	finish_copies();
	pass(5000);
	finish_copies();
	for (unsigned i = 1; i <= model.nodes; i++)
		CHECK(member(i) == NULL || !sim_is_up(net, i) || has_data(i));
	finish();
}

/* The nth voter that does not lead, from 0. */
static unsigned voter(unsigned nth)
{
	for (unsigned i = 1; i <= model.nodes; i++)
		if (i != leader() && member(i) != NULL && member(i)->voter &&
		    nth-- == 0)
			return i;
	CHECK(false);
	return 0;
}

static void in_each_cluster(void (*scenario)(unsigned members))
{
	for (unsigned i = 0; i < 4; i++) {
		begin_model(i % 2, i < 2 ? 3 : 5, 1);
		scenario(i < 2 ? 3 : 5);
		finish_model();
	}
}

/* ---- scenarios ---- */

static void erase_too_many(unsigned members)
{
	struct sim_op *op;
	unsigned next;

	for (unsigned i = 0; i < members / 2; i++)
		begin_and_abandon(CLUSTER_REPAIR, voter(0));
	next = voter(0);
	for (unsigned removes = 0; removes <= 1; removes++) {
		op = insist(removes ? CLUSTER_REMOVE : CLUSTER_REPAIR, next);
		CHECK_INT(outcome(op), KV_EUNAVAILABLE);
		CHECK(strstr(op->message, "is being synchronised") != NULL);
	}
	finish_copies();
	pass(60000); /* what has queued on the slow links arrives */
	check_succeeds(CLUSTER_REPAIR, next);
}

/* All but two are removed, and a third is being added. */
static void erase_beside_a_replacement(unsigned members)
{
	struct sim_op *op;

	for (unsigned i = 2; i < members; i++)
		check_succeeds(CLUSTER_REMOVE, voter(0));
	begin_and_abandon(CLUSTER_ADD, members + 1);
	op = insist(CLUSTER_REPAIR, voter(0));
	CHECK(op->done && strstr(op->message, "is being synchronised") != NULL);
}

static void a_majority_keeps_the_data(void)
{
	in_each_cluster(erase_too_many);
	in_each_cluster(erase_beside_a_replacement);
}

/* The node is erased once, and again only after a reported repair. */
static void repeat_a_repair(unsigned members)
{
	unsigned node = voter(0);
	uint64_t id;

	(void)members;
	begin_and_abandon(CLUSTER_REPAIR, node);
	id = member(node)->id;
	begin_and_abandon(CLUSTER_REPAIR, node);
	finish_copies();
	CHECK(member(node)->id == id);
	transfer_to(voter(0) != node ? voter(0) : voter(1));
	check_succeeds(CLUSTER_REPAIR, node);
	CHECK(member(node)->id != id);
}

static void a_repair_resumes_only_a_running_copy(void)
{
	in_each_cluster(repeat_a_repair);
}

/* Leaves it stopped. */
static void restore_from_copy(unsigned node)
{
	sim_back_up(net, node);
	sim_crash(net, node, SIM_KILL);
	sim_restore(net, node, SIM_FILES);
}

static void restore_a_learner(unsigned members)
{
	unsigned node = voter(0);

	(void)members;
	begin_and_abandon(CLUSTER_REPAIR, node);
	restore_from_copy(node);
	CHECK_INT(sim_start(net, node), 0);
	set_rate(0);
	pass(2000);
	CHECK(is_learner(node));
	check_succeeds(CLUSTER_REPAIR, node);
}

static void restore_a_repaired_node_unseen(unsigned members)
{
	unsigned node = voter(0);
	uint64_t id;

	(void)members;
	begin_and_abandon(CLUSTER_REPAIR, node);
	finish_copies();
	id = member(node)->id;
	restore_from_copy(node);
	pass(100);
	CHECK(!insist(CLUSTER_REPAIR, node)->done);
	CHECK(member(node)->id != id);
	CHECK_INT(sim_start(net, node), 0);
}

static void restore_a_learner_during_the_wait(unsigned members)
{
	unsigned node = voter(0);
	struct sim_op *op;

	(void)members;
	begin_and_abandon(CLUSTER_REPAIR, node);
	op = submit(CLUSTER_REPAIR, node).op;
	pass(100);
	restore_from_copy(node);
	CHECK_INT(sim_start(net, node), 0);
	set_rate(0);
	pass(2000);
	CHECK(op->done && op->code == KV_EUNAVAILABLE);
	check_succeeds(CLUSTER_REPAIR, node);
}

static void unless_the_node_needs_another(void)
{
	in_each_cluster(restore_a_learner_during_the_wait);
	in_each_cluster(restore_a_repaired_node_unseen);
	in_each_cluster(restore_a_learner);
}

static void cancel_copies(unsigned members)
{
	unsigned node = voter(0);

	begin_and_abandon(CLUSTER_ADD, members + 1);
	begin_and_abandon(CLUSTER_ADD, members + 2);
	check_succeeds(CLUSTER_REMOVE, members + 1);
	check_succeeds(CLUSTER_REMOVE, members + 2);
	begin_and_abandon(CLUSTER_REPAIR, node);
	check_succeeds(CLUSTER_REMOVE, node);
}

/* Its client must not resume it, as it does after a leader change. */
static void cancel_a_waiting_addition(unsigned members)
{
	struct sim_op *op = submit(CLUSTER_ADD, members + 1).op;

	pass(3000);
	CHECK(is_learner(members + 1) && !op->done);
	check_succeeds(CLUSTER_REMOVE, members + 1);
	CHECK(op->done);
	CHECK_INT(op->code, KV_ETIMEOUT);
}

static void a_copy_can_be_cancelled(void)
{
	in_each_cluster(cancel_a_waiting_addition);
	in_each_cluster(cancel_copies);
}

static void remove_a_dead_node(unsigned members)
{
	unsigned node = voter(0);

	begin_and_abandon(CLUSTER_ADD, members + 1);
	sim_crash(net, node, SIM_KILL);
	check_succeeds(CLUSTER_REMOVE, node);
	transfer_to(voter(0));
	CHECK(is_learner(members + 1));
}

static void repair_beside_an_addition(unsigned members)
{
	begin_and_abandon(CLUSTER_ADD, members + 1);
	transfer_to(voter(0));
	begin_and_abandon(CLUSTER_REPAIR, voter(0));
	CHECK(is_learner(members + 1));
}

static void an_abandoned_addition_blocks_nothing(void)
{
	in_each_cluster(remove_a_dead_node);
	in_each_cluster(repair_beside_an_addition);
}

/* kv-cluster would take the refused writes for progress. */
static void a_full_node_reports_no_anti_entropy(void)
{
	char before[32];
	unsigned node;

	begin_model(true, 3, 1);
	node = voter(0);
	begin_and_abandon(CLUSTER_REPAIR, node);
	simfs_limit(sim_disk(net, node), 1);
	set_rate(0);
	for (unsigned i = 0; i < 200; i++) {
		char key[16], value[4000] = {0};

		snprintf(key, sizeof(key), "more%u", i);
		set(leader(), key, memset(value, 'x', sizeof(value) - 1));
	}
	pass(20000);
	snprintf(before, sizeof(before), "%s", info(node, "sweep_writes"));
	pass(20000);
	CHECK(is_learner(node));
	CHECK_STR(info(node, "sweep_writes"), before);
	simfs_limit(sim_disk(net, node), UINT64_MAX);
	finish_copies();
	CHECK(strcmp(info(node, "sweep_writes"), before) != 0);
	finish_model();
}

/* ---- at random ---- */

/* Two members have no majority during any repair. An abandoned removal may take
 * effect later, so a run has a budget of them. */
static void give_any_command(struct command *c, unsigned *removals)
{
	static const enum cluster_order_kind kinds[] = {
		CLUSTER_REPAIR, CLUSTER_REPAIR,	  CLUSTER_ADD,
		CLUSTER_REMOVE, CLUSTER_TRANSFER,
	};
	enum cluster_order_kind kind = kinds[sim_draw(net, countof(kinds))];
	unsigned about = 1 + (unsigned)sim_draw(net, model.nodes);

	if (c->about != 0 && c->kind != CLUSTER_REMOVE &&
	    sim_draw(net, 3) == 0) {
		kind = c->kind;
		about = c->about;
	}
	if (kind == CLUSTER_REMOVE && about <= model.nodes - 2) {
		if (*removals == 0)
			return;
		--*removals;
	}
	*c = submit(kind, about);
}

static void run_at_random(bool masterless, unsigned members, uint64_t seed)
{
	unsigned removals = members - 3;

	begin_model(masterless, members, seed);
	set_rate(SLOW_BYTES_PER_MS * 3);
	for (unsigned step = 0; step < 25; step++) {
		struct command *c =
			&model.commands[sim_draw(net, COMMANDS_MAX)];

		abandon(c);
		give_any_command(c, &removals);
		pass(100 + (unsigned)sim_draw(net, 3000));
	}
	finish_model();
}

static void any_sequence_of_commands_is_safe(void)
{
	for (uint64_t seed = 1; seed <= test_rounds(16); seed++) {
		printf("# seed %llu\n", (unsigned long long)seed);
		run_at_random(seed % 2, seed % 4 < 2 ? 3 : 5, seed);
	}
}

TEST_MAIN(T_FULL(a_majority_keeps_the_data),
	  T_FULL(a_repair_resumes_only_a_running_copy),
	  T_FULL(unless_the_node_needs_another), T(a_copy_can_be_cancelled),
	  T_FULL(an_abandoned_addition_blocks_nothing),
	  T(a_full_node_reports_no_anti_entropy),
	  T_FULL(any_sequence_of_commands_is_safe))
