/*
 * turn_test.c - a queued writer waits for as long as the queue moves.
 */
#include "fs/turn.h"
#include "test.h"

static char dir[32];

static void shell(const char *command)
{
	CHECK_INT(setenv("D", dir, 1), 0);
	CHECK_INT(system(command), 0); // NOLINT(cert-env33-c)
}

static bool waits_past_its_deadline(struct turn *t)
{
	t->deadline_ms = t->began_ms;
	return turn_wait(t);
}

static void the_timeout_restarts_when_another_writer_gets_its_turn(void)
{
	struct turn t;

	snprintf(dir, sizeof(dir), "/tmp/turn_test.XXXXXX");
	CHECK(mkdtemp(dir) != NULL);
	/* File times are coarse. */
	shell("kv-set -d $D a 1 && touch -d yesterday $D/lock");
	turn_begin(&t, dir, true, 60000);
	CHECK(!waits_past_its_deadline(&t));
	shell("kv-set -d $D a 2");
	CHECK(waits_past_its_deadline(&t));
	CHECK(!waits_past_its_deadline(&t));
	turn_end(&t);
	shell("rm -r $D");
}

TEST_MAIN(T(the_timeout_restarts_when_another_writer_gets_its_turn))
