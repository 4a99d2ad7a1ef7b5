/*
 * sim_interim_test.c - a server sends interim replies to a request that waits
 * behind another client's write, while that write advances. Time is virtual.
 */
#include "coord/primary_cluster.h"

#include "check/sim/sim_impl.h"

#define KEYS 4000u

static struct sim_op *begin_bulk_write(void)
{
	static char names[KEYS][16];
	static struct change changes[KEYS];

	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(names[i], sizeof(names[i]), "key%u", i);
		changes[i].key = changes[i].value = slice_str(names[i]);
	}
	return sim_submit(net, 1,
			  &(struct request){.op = OP_BULK_SET,
					    .changes = changes,
					    .nchanges = KEYS});
}

static struct sim_op *begin_write_with_progress(void)
{
	struct change c = {.key = slice_str("a"), .value = slice_str("1")};

	return sim_submit(net, 1,
			  &(struct request){.op = OP_SET,
					    .changes = &c,
					    .nchanges = 1,
					    .wants_progress = true});
}

static void begin_solo(void)
{
	begin_with((struct sim_options){.solo = true,
					.members = 1,
					.step = 1,
					.segment_size = 1u << 20});
	set(1, "a", "0");
}

static bool applies(struct sim_net *n, void *arg)
{
	(void)arg;
	return store_is_in_steps(sim_store(n, 1));
}

/* Otherwise a solo server's iterations take no virtual time. */
static void run_slowly(unsigned ms)
{
	for (; ms != 0; ms--) {
		net->nodes[1].busy_us = sim_now_us(net) + 1000;
		sim_run_ms(net, 1);
	}
}

static void a_write_behind_a_bulk_write_gets_interim_replies(void)
{
	struct sim_op *bulk, *write;

	begin_solo();
	bulk = begin_bulk_write();
	CHECK(sim_run_until(net, applies, NULL, 1000));
	write = begin_write_with_progress();
	run_slowly(600);
	CHECK(!bulk->done && !write->done);
	CHECK(write->interims >= 3);
	CHECK_INT(outcome(write), 0);
	CHECK_INT(outcome(bulk), 0);
	CHECK_INT(bulk->interims, 0);
	finish();
}

static void a_write_on_a_hung_disk_gets_none(void)
{
	struct sim_op *write;

	begin_solo();
	sim_hang_disk(net, 1, sim_now_us(net) + 2000000);
	write = begin_write_with_progress();
	sim_run_ms(net, 1000);
	CHECK(!write->done);
	CHECK_INT(outcome(write), 0);
	CHECK_INT(write->interims, 0);
	finish();
}

static void a_request_gets_them_while_it_is_parsed(void)
{
	static char value[2u << 20];
	struct change c = {.key = slice_str("a"),
			   .value = slice_of(value, sizeof(value))};

	memset(value, 'x', sizeof(value));
	for (unsigned wants = 0; wants <= 1; wants++) {
		struct sim_op *write;

		begin_solo();
		/* This holds up every job on another thread. */
		sim_hang_disk(net, 1, sim_now_us(net) + 1000000);
		write = sim_submit(net, 1,
				   &(struct request){.op = OP_SET,
						     .changes = &c,
						     .nchanges = 1,
						     .wants_progress = wants});
		CHECK_INT(outcome(write), 0);
		CHECK(wants ? write->interims >= 5 : write->interims == 0);
		finish();
	}
}

TEST_MAIN(T(a_request_gets_them_while_it_is_parsed),
	  T(a_write_behind_a_bulk_write_gets_interim_replies),
	  T(a_write_on_a_hung_disk_gets_none))
