/*
 * health_test.c - nodes report their states.
 */
#include "coord/health.h"
#include "test.h"

static const struct health_report *receive(struct slice body)
{
	static struct health_reports h;
	const struct frame f = {.kind = FRAME_HEALTH,
				.health = {member_id("n1", 0)},
				.body = body};

	health_take(&h, &f, 1);
	return health_find(&h, "n1", 1);
}

static void each_state_arrives_with_its_text(void)
{
	for (unsigned i = 0; i < HEALTH_STATES; i++) {
		enum health_state state = (enum health_state)i;
		char room[HEALTH_TEXT_MAX];
		const struct health_report *r =
			receive(health_encode(state, room));

		CHECK_INT(r->state, state);
		CHECK_STR(r->text, health_text(state));
		CHECK_INT(health_from_name(slice_str(health_name(state))),
			  state);
	}
}

static void the_words_of_a_text_decide_nothing(void)
{
	CHECK_INT(receive(slice_of("damaged, failed\0\1", 17))->state,
		  HEALTH_OK);
	CHECK_INT(receive(slice_of("ok\0\377", 4))->state, HEALTH_OTHER);
	CHECK_INT(receive(slice_str("ok"))->state, HEALTH_OTHER);
	CHECK_INT(health_from_name(slice_str("later")), HEALTH_OTHER);
}

static void damage_is_a_loss_but_a_delay_is_not(void)
{
	CHECK(health_is_loss(HEALTH_LACKS_VALUES));
	CHECK(!health_is_loss(HEALTH_OK));
	CHECK(!health_is_loss(HEALTH_FETCHING));
	CHECK(!health_is_loss(HEALTH_REWRITING));
	CHECK(!health_is_loss(HEALTH_STALLED));
	CHECK(!health_is_loss(HEALTH_FULL));
}

TEST_MAIN(T(each_state_arrives_with_its_text),
	  T(the_words_of_a_text_decide_nothing),
	  T(damage_is_a_loss_but_a_delay_is_not))
