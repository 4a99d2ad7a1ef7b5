/*
 * iterations_test.c - the longest event-loop iteration, ever and recently.
 */
#include "serve/loop/timings.h"
#include "test.h"

static void the_recent_maximum_lasts_a_minute(void)
{
	struct iterations it = {0};

	CHECK_INT(iterations_recent_ms(&it, 100000), 0);
	iterations_note(&it, 900, 100000);
	iterations_note(&it, 3, 100001);
	iterations_note(&it, 40, 130000);
	CHECK_INT(iterations_recent_ms(&it, 159999), 900);
	CHECK_INT(iterations_recent_ms(&it, 160000), 40);
	iterations_note(&it, 7, 160000); /* in the slot of the 900 */
	CHECK_INT(iterations_recent_ms(&it, 190000), 7);
	CHECK_INT(iterations_recent_ms(&it, 220000), 0);
	CHECK_INT(it.max_ms, 900);
}

TEST_MAIN(T(the_recent_maximum_lasts_a_minute))
