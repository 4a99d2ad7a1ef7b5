/*
 * primary_heal_test.c - nodes whose disks damage what they hold: nobody is told
 * anything wrong, and the others make them whole again.
 *
 * KV_DAMAGE_STRIDE=1 flips every bit of a node's segments, one after the other;
 * by default one in 97.
 */
#include "primary_cluster.h"

#include "coord/primary/primary_impl.h"
#include "store/read/read.h"
#include "store/repair/scrub.h"
#include "store/store_internal.h"

#include <errno.h>

/* ---- damage ---- */

static unsigned number(unsigned node, const char *name)
{
	return (unsigned)strtoul(info(node, name), NULL, 10);
}

static bool is_whole(struct sim_net *n, void *arg)
{
	const unsigned *nodes = arg;
	unsigned all = *nodes;

	for (unsigned i = 1; i <= all; i++)
		if (!sim_is_up(n, i) || strcmp(info(i, "state"), "ok") != 0 ||
		    primary_is_damaged(sim_primary(n, i)))
			return false;
	return true;
}

/* Somebody has to look for it. */
static void await_whole(unsigned nodes)
{
	for (unsigned i = 1; i <= nodes; i++)
		if (sim_store(net, i) != NULL)
			(void)sim_digest(net, i);
	if (!sim_run_until(net, is_whole, &nodes, 20000))
		test_fail(__FILE__, __LINE__, "a node is not whole: %s",
			  sim_broken(net) != NULL ? sim_broken(net) : "");
	check_same(nodes);
}

/* ---- the end of the log ---- */

/* It looks like a write that a power cut has torn, and the node that has it
 * whole is away. */
static void a_node_whose_last_entry_is_damaged_elects_nobody(void)
{
	unsigned lead, node, third;

	begin(3);
	set(leader(), "a", "1");
	lead = leader();
	node = follower();
	third = 6 - lead - node;
	sim_crash(net, third, SIM_KILL);
	set(lead, "b", "needle");
	sim_crash(net, node, SIM_KILL);
	sim_crash(net, lead, SIM_KILL);
	damage(node, "needle");
	CHECK_INT(sim_start(net, node), 0);
	CHECK_INT(sim_start(net, third), 0);
	sim_run_ms(net, 5000);
	CHECK_INT(sim_leader(net), 0);
	CHECK_INT(sim_start(net, lead), 0);
	CHECK(has(leader(), "b", "needle"));
	await_whole(3);
	finish();
}

/* ---- values ---- */

static void a_damaged_value_is_right_again_a_moment_later(void)
{
	unsigned lead, other;

	begin(3);
	set(leader(), "a", "the value of a");
	set(leader(), "b", "the value of b");
	check_same(3);
	lead = leader();
	other = follower();
	damage(lead, "the value of a");
	CHECK(has(lead, "a", "the value of a"));
	CHECK_INT(number(lead, "damaged_items"), 0);
	damage(other, "the value of b");
	CHECK_INT(outcome(begin_get(other, "b", true)), 0);
	await_whole(3);
	damage(lead, "the value of a");
	damage(other, "the value of b");
	CHECK(has(other, "a", "the value of a"));
	CHECK(has(other, "b", "the value of b"));
	await_whole(3);
	finish();
}

static void conditions_and_commands_wait_for_the_value_too(void)
{
	struct change c = {.key = slice_str("a"),
			   .value = slice_str("new"),
			   .condition = KV_IF_VERSION};
	struct request req = {.op = OP_SET, .changes = &c, .nchanges = 1};
	struct slice keys[] = {slice_str("a"), slice_str("b")};
	struct request both = {.op = OP_MGET, .keys = keys, .nkeys = 2};
	struct sim_op *op;
	unsigned lead;

	begin(3);
	lead = leader();
	set(lead, "a", "the old value");
	set(lead, "b", "another value");
	CHECK_INT(outcome(sim_increment(net, lead, "count")), 0);
	CHECK_INT(outcome(sim_increment(net, lead, "count")), 0);
	op = sim_get(net, lead, "a");
	c.if_version = op->version;
	damage(lead, "the old value");
	damage(lead, "another value");
	op = sim_call(net, lead, &both, 1000);
	CHECK_INT(op->code, 0);
	CHECK(slice_eq(buf_slice(&op->value), slice_str("the old value")));
	CHECK(slice_eq(buf_slice(&op->value_2), slice_str("another value")));
	damage(lead, "the old value");
	CHECK_INT(outcome(sim_submit(net, lead, &req)), 0);
	CHECK(has(lead, "a", "new"));
	damage(lead, "count");
	op = sim_increment(net, lead, "count");
	CHECK_INT(outcome(op), 0);
	CHECK_INT(op->count, 3);
	await_whole(3);
	finish();
}

/* Repeating a long read would delay the answer that it waits for. */
static void a_leader_repeats_a_read_only_when_a_peer_has_answered(void)
{
	const struct primary *p;
	struct sim_op *op;
	unsigned lead, other;
	uint64_t retry_ms;

	begin(3);
	set(leader(), "a", "the value of a");
	check_same(3);
	lead = leader();
	other = follower();
	p = sim_primary(net, lead);
	damage(lead, "the value of a");
	sim_pause(net, other);
	sim_pause(net, 6 - lead - other);
	op = begin_get(lead, "a", false);
	sim_run_ms(net, 80);
	retry_ms = p->requests.retry_ms;
	sim_run_ms(net, 100);
	CHECK(primary_has_pending(p, PENDING_WAITS));
	CHECK_INT(p->requests.retry_ms, retry_ms);
	sim_resume(net, other);
	sim_resume(net, 6 - lead - other);
	CHECK_INT(outcome(op), 0);
	CHECK(p->now < retry_ms);
	finish();
}

static bool was_told;

static void listen_for_healing(void *arg, const char *line)
{
	(void)arg;
	was_told =
		was_told || strstr(line, "restored from other nodes") != NULL;
}

static void what_has_healed_is_told_and_outlives_a_power_cut(void)
{
	unsigned node;

	begin_with(
		(struct sim_options){.members = 3, .log = listen_for_healing});
	set_many("key", 2000);
	check_same(3);
	sim_run_ms(net, 1000);
	for (unsigned i = 0; i < 10; i++) {
		node = follower();
		damage(node, "key10");
		was_told = false;
		await_whole(3);
		sim_run_ms(net, 100);
		CHECK(was_told);
		sim_crash(net, node, SIM_POWER);
		CHECK_INT(sim_start(net, node), 0);
		(void)sim_digest(net, node);
		CHECK(!primary_is_damaged(sim_primary(net, node)));
	}
	finish();
}

/* More than one answer holds. */
static void many_damaged_values_heal(void)
{
	unsigned lead;

	begin(3);
	set_many("key", 600);
	check_same(3);
	lead = leader();
	damage(lead, "key");
	CHECK(has_many(lead, "key", 600));
	await_whole(3);
	CHECK(number(lead, "healed_items") + number(lead, "healed_entries") >
	      10);
	finish();
}

static void values_heal_after_more_unhealable_ones_than_are_listed(void)
{
	unsigned lead;

	begin(3);
	set_many("lost", 1500);
	set_many("rest", 300);
	set_many("then", 4000); /* so that their entries leave the log */
	check_same(3);
	sim_run_ms(net, 1000);
	lead = leader();
	for (unsigned node = 1; node <= 3; node++)
		damage(node, "lost");
	damage(lead, "rest");
	SEGMENTS_FOREACH (seg, &sim_store(net, lead)->segs)
		damage_find_anew(sim_store(net, lead), seg);
	sim_run_ms(net, 8000);
	CHECK(has_many(lead, "rest", 300));
	finish();
}

static void a_node_goes_on_when_a_heal_finds_no_space(void)
{
	const struct simfs_fault full = {.kind = SIMFS_FAIL,
					 .nth = 1,
					 .only = SIMFS_ONLY(SIMFS_SYNC),
					 .error = ENOSPC};
	unsigned node;

	begin(3);
	set(leader(), "a", "the value of a");
	check_same(3);
	sim_run_ms(net, 1000);
	node = follower();
	damage(node, "the value of a");
	simfs_inject(sim_disk(net, node), &full);
	CHECK_INT(outcome(begin_get(node, "a", true)), 0);
	for (unsigned i = 0;
	     i < 1000 && !sim_store(net, node)->segs.active->unsyncable; i++)
		sim_run_ms(net, 1);
	CHECK(sim_store(net, node)->segs.active->unsyncable);
	set(leader(), "b", "later");
	await_whole(3);
	sim_run_ms(net, 1000);
	sim_crash(net, node, SIM_POWER);
	CHECK_INT(sim_start(net, node), 0);
	CHECK(!primary_is_damaged(sim_primary(net, node)));
	finish();
}

/* The cursor of the page's reply: NULL on the last one. */
static struct slice cursor_of(const struct sim_op *op)
{
	static const char field[] = "\"cursor\":\"";
	const char *at = strstr(op->text.data, field);

	if (at == NULL)
		return slice_of(NULL, 0);
	at += strlen(field);
	return slice_of(at, strcspn(at, "\""));
}

/* The rest of a scan is known to no other node. */
static void a_stale_scan_of_a_damaged_node_goes_on_there(void)
{
	/* Another part of all values is damaged before each page. */
	static const char *const parts[] = {"first part", "second part",
					    "third part"};
	struct request req = {
		.op = OP_SCAN, .has_range = true, .stale_ok = true};
	static char value[20001];
	unsigned node, found = 0, pages = 0;
	char key[32];

	begin(3);
	memset(value, 'v', sizeof(value) - 1);
	for (unsigned i = 0; i < 3; i++)
		memcpy(value + (size_t)100 * i, parts[i], strlen(parts[i]));
	for (unsigned i = 0; i < 120; i++) {
		snprintf(key, sizeof(key), "key%u", i);
		set(leader(), key, value);
	}
	check_same(3);
	node = follower();
	do {
		struct sim_op *op;

		CHECK(pages < 3);
		damage(node, parts[pages]);
		op = sim_submit(net, node, &req);
		CHECK_INT(outcome(op), 0);
		CHECK(strstr(op->text.data, "\"damaged\"") == NULL);
		for (const char *at = op->text.data;
		     (at = strstr(at, "\"key\":")) != NULL; at++)
			found++;
		req.cursor = cursor_of(op);
		pages++;
	} while (req.cursor.len != 0);
	CHECK_INT(found, 120);
	CHECK_INT(pages, 3);
	finish();
}

/* A store knows no more than a thousand at a time. */
static void whatever_was_read_once_heals_to_the_last_value(void)
{
	unsigned lead;

	begin(3);
	set_many("key", 4000);
	check_same(3);
	sim_run_ms(net, 1000); /* most of it is sealed */
	lead = leader();
	damage(lead, "key");
	await_whole(3);
	CHECK(number(lead, "healed_items") > 1500);
	finish();
}

static void what_nobody_has_is_an_error_until_it_is_set_anew(void)
{
	struct sim_op *op;
	unsigned lead;

	begin(3);
	set(leader(), "a", "the value of a");
	set(leader(), "b", "the value of b");
	check_same(3);
	lead = leader();
	for (unsigned i = 1; i <= 3; i++)
		damage(i, "the value of a");
	op = begin_get(lead, "a", false);
	CHECK_INT(outcome(op), KV_EDAMAGED);
	CHECK(strstr(op->message, "'a'") != NULL);
	/* From then on nobody has to wait. */
	CHECK(has(lead, "b", "the value of b"));
	CHECK_STR(info(lead, "state"),
		  "damaged: lacks values that no node it reaches has");
	set(lead, "a", "another");
	CHECK(has(lead, "a", "another"));
	sim_run_ms(net, 2000);
	await_whole(3);
	finish();
}

static bool has_asked_in_vain(struct sim_net *n, void *node)
{
	const struct primary *p = sim_primary(n, *(unsigned *)node);

	return primary_lacks_values(p) && primary_heals_in_vain(p);
}

static void a_new_leader_asks_again_for_what_it_lacks(void)
{
	unsigned lead, node, other;

	begin(3);
	set(leader(), "a", "the value of a");
	sim_run_ms(net, 2000); /* until all have saved that it is committed */
	lead = leader();
	node = follower();
	other = 6 - lead - node;
	sim_cut(net, lead, other); /* so that it cannot be elected */
	set(lead, "b", "the value of b");
	CHECK(has(node, "b", "the value of b"));
	sim_crash(net, lead, SIM_KILL);
	sim_crash(net, other, SIM_KILL);
	damage(node, "the value of a");
	(void)begin_get(node, "a", true);
	CHECK(sim_run_until(net, has_asked_in_vain, &node, 5000));
	sim_primary(net, node)->heal.next_ms = UINT64_MAX / 2;
	CHECK_INT(sim_start(net, other), 0);
	CHECK_INT(other_leader(lead), node);
	CHECK(has(node, "a", "the value of a"));
	finish();
}

static void what_nobody_has_keeps_no_cluster_from_starting(void)
{
	begin(3);
	set(leader(), "a", "the value of a");
	set(leader(), "b", "the value of b");
	sim_run_ms(net, 2000);
	for (unsigned i = 1; i <= 3; i++)
		sim_crash(net, i, SIM_KILL);
	for (unsigned i = 1; i <= 3; i++) {
		/* Alone, it hears nothing of what is committed. */
		CHECK_INT(sim_start(net, i), 0);
		sim_run_ms(net, 2000);
		sim_crash(net, i, SIM_KILL);
		damage(i, "the value of a");
	}
	for (unsigned i = 1; i <= 3; i++)
		CHECK_INT(sim_start(net, i), 0);
	CHECK(has(leader(), "b", "the value of b"));
	CHECK_INT(outcome(begin_get(leader(), "a", false)), KV_EDAMAGED);
	set(leader(), "a", "another");
	await_whole(3);
	finish();
}

static void a_node_alone_says_what_is_damaged(void)
{
	begin(1);
	set(leader(), "a", "the value of a");
	damage(1, "the value of a");
	CHECK_INT(outcome(begin_get(1, "a", false)), KV_EDAMAGED);
	CHECK_STR(info(1, "state"),
		  "damaged: lacks values that no node it reaches has");
	set(1, "a", "b");
	finish();
}

/* ---- every bit ---- */

/* Reads everything again, whatever the real clock says. */
static void scrub(struct store *s)
{
	struct store_scrub *job;

	s->scrub.next_ms = s->scrub.number = s->scrub.at = 0;
	while ((job = store_scrub_begin(s)) != NULL) {
		store_scrub_run(job);
		store_scrub_end(s, job);
		s->scrub.next_ms = 0;
	}
}

static bool has_healed(struct sim_net *n, void *arg)
{
	return !primary_is_damaged(sim_primary(n, *(unsigned *)arg));
}

struct file_names {
	char list[16][64];
	unsigned n;
};

static void note_log(void *arg, const char *name)
{
	struct file_names *names = arg;

	if (strstr(name, ".log") != NULL && names->n < 16)
		snprintf(names->list[names->n++], 64, "/d/%s", name);
}

/* False: there is no such byte, or no such file any more. */
static bool byte_at(struct simfs *disk, const char *path, uint64_t at, char *c)
{
	struct file *f;
	bool there;

	if (fs_open(simfs_fs(disk), path, FS_READ, &f) != 0)
		return false;
	there = file_pread(f, c, 1, at) == 1;
	file_close(f);
	return there;
}

/* What nobody can see any more stays damaged: it is put right again. But a file
 * that lost more than values is replaced. False: there is no such bit. */
static bool flip_and_heal(unsigned node, const char *path, uint64_t bit,
			  uint64_t digest)
{
	struct simfs *disk = sim_disk(net, node);
	char was, is;

	if (!byte_at(disk, path, bit / 8, &was))
		return false;
	CHECK_INT(simfs_damage(disk, path, bit / 8,
			       (unsigned char)(1u << bit % 8)),
		  0);
	scrub(sim_store(net, node));
	if (!sim_run_until(net, has_healed, &node, 5000) ||
	    sim_digest(net, node) != digest)
		test_fail(__FILE__, __LINE__, "bit %llu of %s",
			  (unsigned long long)bit, path);
	if (byte_at(disk, path, bit / 8, &is) && is != was)
		CHECK_INT(simfs_damage(disk, path, bit / 8,
				       (unsigned char)(is ^ was)),
			  0);
	return true;
}

static void every_flipped_bit_heals(void)
{
	const char *text = getenv("KV_DAMAGE_STRIDE");
	uint64_t stride = text != NULL ? strtoull(text, NULL, 10) : 97;
	uint64_t digest, flips = 0;
	unsigned node;

	begin_with((struct sim_options){.members = 3, .segment_size = 16384});
	for (unsigned i = 0; i < 3; i++)
		set_many("key", 150);
	check_same(3);
	sim_run_ms(net, 2000);
	node = follower();
	sim_trust(net, node, false);
	digest = sim_digest(net, node);
	for (uint64_t bit = 0; bit < 8 * 16384; bit += stride) {
		struct file_names names = {0};

		CHECK_INT(fs_list(simfs_fs(sim_disk(net, node)), "/d", note_log,
				  &names),
			  0);
		CHECK(names.n >= 2);
		for (unsigned i = 0; i < names.n; i++)
			flips +=
				flip_and_heal(node, names.list[i], bit, digest);
	}
	printf("# %llu bits flipped: %u items and %u entries healed\n",
	       (unsigned long long)flips, number(node, "healed_items"),
	       number(node, "healed_entries"));
	CHECK(number(node, "healed_items") != 0);
	CHECK(number(node, "healed_entries") != 0);
	finish();
}

/* ---- entries ---- */

static void a_follower_gets_entries_that_the_leader_has_damaged(void)
{
	unsigned lead, away;

	begin(3);
	lead = leader();
	away = follower();
	sim_crash(net, away, SIM_KILL);
	set_many("key", 50);
	damage(lead, "key3");
	CHECK_INT(sim_start(net, away), 0);
	await_whole(3);
	finish();
}

/* Its own entry, which nobody else got: another one leads, without it. */
static void a_leader_that_cannot_read_its_entries_gives_way(void)
{
	unsigned lead;

	begin(3);
	set(leader(), "a", "1");
	lead = leader();
	for (unsigned i = 1; i <= 3; i++)
		if (i != lead)
			sim_crash(net, i, SIM_KILL);
	(void)begin_set(lead, "lost", "the lost value");
	sim_run_ms(net, 20);
	/* It has kept in memory what it sent last. */
	(void)begin_set(lead, "after", "it");
	sim_run_ms(net, 20);
	damage(lead, "the lost value");
	for (unsigned i = 1; i <= 3; i++)
		if (i != lead)
			CHECK_INT(sim_start(net, i), 0);
	CHECK(other_leader(lead) != lead);
	CHECK(has(lead, "a", "1"));
	await_whole(3);
	finish();
}

/* The only node that can be reached and has the entry cannot read it. It may
 * have been committed: so nobody leads without it. */
static void an_entry_that_cannot_be_read_is_not_given_up(void)
{
	unsigned lead, has_it, lacks_it;
	struct buf out = {0};
	uint64_t last;

	begin(3);
	set(leader(), "a", "1");
	check_same(3);
	lead = leader();
	has_it = follower();
	lacks_it = 6 - lead - has_it;
	sim_crash(net, lacks_it, SIM_KILL);
	sim_cut(net, has_it, lead);
	(void)begin_set(lead, "b", "the value of b");
	sim_run_ms(net, 20);
	sim_crash(net, lead, SIM_KILL);
	sim_heal(net);
	damage(has_it, "the value of b");
	last = store_appended(sim_store(net, has_it));
	CHECK_INT(store_log_read(sim_store(net, has_it), last, last, 1, &out,
				 &last),
		  KV_EDAMAGED);
	CHECK_INT(sim_start(net, lacks_it), 0);
	for (unsigned i = 0; i < 300; i++) {
		sim_run_ms(net, 10);
		CHECK_INT(sim_leader(net), 0);
	}
	CHECK_STR(info(has_it, "state"),
		  "damaged: lacks entries that no node it reaches has");
	CHECK_INT(sim_start(net, lead), 0);
	CHECK(has(leader(), "b", "the value of b"));
	await_whole(3);
	finish();
}

/* Notes that the entry behind `last` is damaged. */
static void lose_entry(unsigned node, uint64_t last, const char *value)
{
	struct buf out = {0};
	uint64_t got;

	damage(node, value);
	CHECK_INT(store_log_read(sim_store(net, node), last + 1, last + 1, 1,
				 &out, &got),
		  KV_EDAMAGED);
}

/* Two of three have it on disk, and neither can read it. */
static void what_no_majority_can_read_is_not_committed(void)
{
	unsigned lead, has_it;
	struct sim_op *op;
	uint64_t last;

	begin(3);
	set(leader(), "a", "1");
	check_same(3);
	lead = leader();
	has_it = follower();
	last = store_appended(sim_store(net, lead));
	sim_crash(net, 6 - lead - has_it, SIM_KILL);
	sim_cut(net, has_it, lead);
	op = begin_set(lead, "b", "the value of b");
	lose_entry(has_it, last, "the value of b");
	lose_entry(lead, last, "the value of b");
	sim_run_ms(net, 50); /* the leader reacts before the acknowledgement */
	sim_heal(net);
	for (unsigned i = 0; i < 300; i++) {
		sim_run_ms(net, 10);
		CHECK_INT(store_log_committed(sim_store(net, lead)), last);
	}
	CHECK(!op->done || op->code != 0);
	finish();
}

/* ---- snapshots ---- */

static void a_damaged_source_heals_before_it_fills_a_node(void)
{
	unsigned lead, node;

	begin(3);
	set_many("key", 50);
	check_same(3);
	lead = leader();
	node = follower();
	damage(lead, "key3");
	CHECK_INT(outcome(sim_order(net, lead, CLUSTER_REPAIR, node)), 0);
	CHECK_STR(info(node, "state"), "ok");
	CHECK(has_many(node, "key", 50));
	await_whole(3);
	finish();
}

static bool awaits_second_piece(struct sim_net *n, void *arg)
{
	return sim_primary(n, *(unsigned *)arg)->fetch.piece == 1;
}

/* The reader takes it, and need not ask again. */
static void a_piece_that_has_healed_goes_out_as_what_it_is(void)
{
	unsigned lead, node;

	begin_with((struct sim_options){.members = 3, .segment_size = 16384});
	set(leader(), "a", "1");
	check_same(3);
	lead = leader();
	node = follower();
	sim_crash(net, node, SIM_KILL);
	set(lead, "z", "the last value");
	for (unsigned i = 0; i < 10; i++) {
		set_many("key", 200);
		sim_run_ms(net, 500);
	}
	damage(lead, "the last value");
	sim_cut(net, 6 - lead - node, lead);
	CHECK_INT(sim_start(net, node), 0);
	CHECK(sim_run_until(net, awaits_second_piece, &node, 5000));
	sim_run_ms(net, 20);
	sim_heal(net);
	CHECK(sim_run_until(net, has_healed, &lead, 5000));
	sim_run_ms(net, 2);
	CHECK(!awaits_second_piece(net, &node));
	check_same(3);
	finish();
}

static void what_no_source_has_whole_ends_the_order(void)
{
	struct sim_op *op;
	unsigned lead, node;

	begin(3);
	set(leader(), "a", "the value of a");
	set(leader(), "b", "the value of b");
	check_same(3);
	lead = leader();
	node = follower();
	for (unsigned i = 1; i <= 3; i++)
		damage(i, "the value of a");
	op = sim_order(net, lead, CLUSTER_REPAIR, node);
	CHECK_INT(outcome(op), KV_EDAMAGED);
	CHECK(strstr(op->message, "'a'") != NULL);
	set(lead, "a", "another");
	await_whole(3);
	finish();
}

/* ---- stores that do not open ---- */

static void damage_all_of(void *arg, const char *name)
{
	struct simfs *disk = sim_disk(net, *(unsigned *)arg);
	uint64_t at = strstr(name, ".log") != NULL ? SEGMENT_RECORDS_AT : 100;
	char path[64];

	if (strstr(name, ".log") == NULL && strstr(name, ".idx") == NULL)
		return;
	snprintf(path, sizeof(path), "/d/%s", name);
	while (simfs_damage(disk, path, at, 1) == 0)
		at += 50;
}

/* It could heal only when the snapshot has ended. */
static void no_snapshot_waits_for_damage_that_has_no_name(void)
{
	const struct frame first = {.kind = FRAME_FETCH, .fetch = {.node = 7}};
	struct primary *p;
	unsigned lead;

	begin_with((struct sim_options){.members = 3, .segment_size = 16384});
	set(leader(), "a long key that comes first", "1");
	set_many("key", 600);
	sim_run_ms(net, 1000);
	lead = leader();
	p = sim_primary(net, lead);
	damage(lead, "a long key");
	CHECK_INT(fs_list(simfs_fs(sim_disk(net, lead)), "/d", damage_all_of,
			  &lead),
		  0);
	primary_serve_fetch(p, &first);
	CHECK(!primary_lacks_values(p));
	CHECK(!snapshots_out_lack(&p->snapshots, 7));
	finish();
}

/* While it runs: the next start would find that it cannot. */
static void a_node_that_could_not_start_again_is_filled_anew(void)
{
	unsigned node;

	begin_with((struct sim_options){.members = 3, .segment_size = 16384});
	for (unsigned i = 0; i < 10; i++) {
		set_many("key", 200);
		sim_run_ms(net, 500);
	}
	check_same(3);
	for (unsigned i = 0; i < 2; i++) {
		node = i == 0 ? follower() : leader();
		sim_trust(net, node, false);
		CHECK_INT(fs_list(simfs_fs(sim_disk(net, node)), "/d",
				  damage_all_of, &node),
			  0);
		scrub(sim_store(net, node));
		await_whole(3);
		sim_crash(net, node, SIM_KILL);
		CHECK_INT(sim_start(net, node), 0);
		CHECK(has_many(node, "key", 200));
	}
	finish();
}

static bool there_is(unsigned node, const char *path)
{
	struct file *f;

	if (fs_open(simfs_fs(sim_disk(net, node)), path, FS_READ, &f) != 0)
		return false;
	file_close(f);
	return true;
}

/* What the store keeps beside the log goes with it; what people keep in the
 * directory stays, and is in nobody's way. */
static void a_node_that_lacks_a_file_is_filled_anew(void)
{
	char path[64];
	unsigned node;
	struct fs *fs;

	begin(3);
	set_many("key", 1200);
	check_same(3);
	sim_run_ms(net, 1000);
	node = follower();
	sim_crash(net, node, SIM_KILL);
	sim_trust(net, node, false);
	fs = simfs_fs(sim_disk(net, node));
	CHECK_INT(fs_unlink(fs, "/d/0000000000000001.log"), 0);
	CHECK_INT(fs_replace(fs, "/d", "/d/kv.search", "words", 5), 0);
	CHECK_INT(fs_replace(fs, "/d", "/d/notes", "mine", 4), 0);
	CHECK_INT(sim_start(net, node), KV_EDAMAGED);
	CHECK_INT(primary_quarantine("/d", fs, path, sizeof(path)), 0);
	CHECK(!there_is(node, "/d/kv.search"));
	CHECK(there_is(node, "/d/damaged-1/kv.search"));
	CHECK_INT(sim_start(net, node), 0);
	CHECK(there_is(node, "/d/notes"));
	CHECK_STR(info(node, "state"),
		  "has damaged data: to be resynchronised");
	await_whole(3);
	CHECK(has_many(node, "key", 1200));
	finish();
}

/* Nothing but the list of members tells who may vote. */
static void a_node_with_damaged_members_is_filled_anew(void)
{
	unsigned node;

	begin(3);
	for (unsigned i = 0; i < 3; i++) { /* the last one vouches for all */
		set(leader(), "a", "1");
		sim_run_ms(net, 20);
	}
	check_same(3);
	node = follower();
	sim_crash(net, node, SIM_KILL);
	damage(node, "127.0.0.1:10002");
	CHECK_INT(sim_start(net, node), 0);
	CHECK_STR(info(node, "state"),
		  "has damaged data: to be resynchronised");
	await_whole(3);
	finish();
}

/* It ignores the leader then, and is silent, so the leader stays. */
static void a_damaged_node_with_a_higher_term_is_filled_anew(void)
{
	struct primary *p;
	unsigned node;

	begin(3);
	set(leader(), "a", "1");
	check_same(3);
	node = follower();
	p = sim_primary(net, node);
	sim_trust(net, node, false);
	p->state.term++;
	p->state.vote = 0;
	primary_give_up(p);
	sim_crash(net, node, SIM_KILL);
	CHECK_INT(sim_start(net, node), 0);
	await_whole(3);
	CHECK(has(node, "a", "1"));
	finish();
}

/* What whoever opens the node's store next finds of a system key:
 * it begins with what is sealed. */
static int read_as_next_owner(unsigned node, const char *key)
{
	struct simfs *copy = simfs_clone(sim_disk(net, node));
	struct store_options o = {.replicated = true, .role = STORE_INSPECTOR};
	struct slice value;
	struct store *s;
	int r;

	CHECK(copy != NULL);
	o.fs = simfs_fs(copy);
	CHECK_INT(store_open(&s, "/d", &o), 0);
	r = store_system_get(s, slice_str(key), &value);
	CHECK_INT(store_close(s), 0);
	simfs_free(copy);
	return r;
}

/* It counts no more, but would if the node started again. */
static void an_older_list_of_members_heals_as_well(void)
{
	static const char key[] = KEY_SYSTEM_PREFIX "members";
	unsigned node;

	begin_with((struct sim_options){
		.members = 3, .nodes = 4, .segment_size = 16384});
	set_many("key", 200);
	sim_run_ms(net, 1000);
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_ADD, 4)), 0);
	check_same(4);
	node = follower();
	damage(node, "127.0.0.1:10002");
	CHECK_INT(read_as_next_owner(node, key), KV_EDAMAGED);
	scrub(sim_store(net, node));
	await_whole(4);
	CHECK_INT(read_as_next_owner(node, key), 0);
	finish();
}

TEST_MAIN(T(a_node_whose_last_entry_is_damaged_elects_nobody),
	  T(a_damaged_value_is_right_again_a_moment_later),
	  T(conditions_and_commands_wait_for_the_value_too),
	  T(a_leader_repeats_a_read_only_when_a_peer_has_answered),
	  T(what_has_healed_is_told_and_outlives_a_power_cut),
	  T(many_damaged_values_heal),
	  T(a_stale_scan_of_a_damaged_node_goes_on_there),
	  T(whatever_was_read_once_heals_to_the_last_value),
	  T(what_nobody_has_is_an_error_until_it_is_set_anew),
	  T(a_new_leader_asks_again_for_what_it_lacks),
	  T(what_nobody_has_keeps_no_cluster_from_starting),
	  T(no_snapshot_waits_for_damage_that_has_no_name),
	  T(a_node_alone_says_what_is_damaged), T(every_flipped_bit_heals),
	  T(a_follower_gets_entries_that_the_leader_has_damaged),
	  T(a_leader_that_cannot_read_its_entries_gives_way),
	  T(an_entry_that_cannot_be_read_is_not_given_up),
	  T(what_no_majority_can_read_is_not_committed),
	  T(a_damaged_source_heals_before_it_fills_a_node),
	  T(a_piece_that_has_healed_goes_out_as_what_it_is),
	  T(what_no_source_has_whole_ends_the_order),
	  T_FULL(values_heal_after_more_unhealable_ones_than_are_listed),
	  T(a_node_goes_on_when_a_heal_finds_no_space),
	  T(a_node_that_lacks_a_file_is_filled_anew),
	  T(a_node_that_could_not_start_again_is_filled_anew),
	  T(a_node_with_damaged_members_is_filled_anew),
	  T(a_damaged_node_with_a_higher_term_is_filled_anew),
	  T(an_older_list_of_members_heals_as_well))
