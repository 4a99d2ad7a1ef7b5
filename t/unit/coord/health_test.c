/*
 * health_test.c - which of the states that nodes report call for a repair.
 */
#include "coord/health.h"
#include "test.h"

static void damage_is_a_loss_but_a_delay_is_not(void)
{
	CHECK(health_is_loss("damaged: to be filled anew"));
	CHECK(health_is_loss(
		"damaged: lacks values that no node it reaches has"));
	CHECK(!health_is_loss("ok"));
	CHECK(!health_is_loss("fetching a snapshot"));
	CHECK(!health_is_loss("disk stalled"));
	CHECK(!health_is_loss("no room on its disk"));
}

TEST_MAIN(T(damage_is_a_loss_but_a_delay_is_not))
