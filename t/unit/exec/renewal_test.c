/*
 * renewal_test.c - which writes the reply to a lock's renewal waits for.
 */
#include "check/simfs/simfs.h"
#include "exec/exec.h"
#include "store/store.h"
#include "test.h"

static struct store *s;

static struct reply run(enum op op, enum change_kind kind, uint64_t token)
{
	struct change c = {.kind = kind,
			   .key = slice_str("name"),
			   .value = slice_str("holder")};
	struct reply reply;

	store_execute(s,
		      &(struct request){.op = op,
					.changes = &c,
					.nchanges = 1,
					.ttl_ms = op == OP_LOCK ? 1000 : 0,
					.token = token},
		      &reply);
	return reply;
}

static void it_waits_only_for_writes_to_its_lock(void)
{
	struct simfs *sim = simfs_new((size_t)4 << 20);
	struct store_options o = {.fs = simfs_fs(sim), .create = true};
	struct reply reply;
	uint64_t token;

	CHECK_INT(store_open(&s, "/db", &o), 0);
	token = run(OP_LOCK, CHANGE_SET, 0).version;
	CHECK(run(OP_LOCK, CHANGE_SET, token).after > store_durable(s));
	CHECK_INT(store_sync(s), 0);

	CHECK_INT(run(OP_SET, CHANGE_SET, 0).code, 0);
	CHECK_INT(run(OP_DELETE, CHANGE_DELETE, 0).code, 0);
	reply = run(OP_LOCK, CHANGE_SET, token);
	CHECK_INT(reply.code, 0);
	CHECK(reply.after <= store_durable(s));

	CHECK_INT(run(OP_UNLOCK, CHANGE_SET, 0).code, 0);
	reply = run(OP_LOCK, CHANGE_SET, token);
	CHECK_INT(reply.code, KV_ECONDITION);
	CHECK_INT(reply.after, store_appended(s));
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

TEST_MAIN(T(it_waits_only_for_writes_to_its_lock))
