/*
 * interrupt_test.c - a scan stops while its thread is interrupted.
 */
#include "txn/pace.h"

#include "check/simfs/simfs.h"
#include "store_ask.h"
#include "test.h"

static void an_interrupted_scan_fails(void)
{
	struct simfs *sim = simfs_new(64 << 20);
	struct store_options options = {.create = true, .fs = simfs_fs(sim)};
	struct request scan = {.op = OP_SCAN};

	CHECK_INT(store_open(&s, "/db", &options), 0);
	CHECK_INT(set_ttl("a", slice_str("1"), 0), 0);
	txn_interrupt = true;
	CHECK_INT(execute(&scan).code, KV_ETOOBIG);
	txn_interrupt = false;
	CHECK_INT(execute(&scan).nitems, 1);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

TEST_MAIN(T(an_interrupted_scan_fails))
