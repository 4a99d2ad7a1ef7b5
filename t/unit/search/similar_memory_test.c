/*
 * similar_memory_test.c - similarity and hybrid searches when any allocation
 * fails: the answer is complete or an error, and nothing leaks.
 */
#include "memory.h"
#include "search_store.h"

static void check_every_step(const struct search_query *q)
{
	char right[256];
	bool failed = true;
	unsigned refused = 0;

	snprintf(right, sizeof(right), "%s", found_by(q));
	CHECK(right[0] == 'k');
	for (unsigned long nth = 1; failed; nth++) {
		const char *answer;

		memory_fail(nth, false);
		answer = found_by(q);
		failed = memory_restore();
		if (failed && strstr(answer, "memory") != NULL)
			refused++;
		else
			CHECK_STR(answer, right);
	}
	CHECK(refused > 5);
}

static void every_step_may_lack_memory(void)
{
	struct search_query q = {
		.kind = SEARCH_SIMILAR,
		.text = slice_str("programs \"group3 of\" group4* -item3 a b c "
				  "d e f g h i j k l m n o p q"),
		.limit = 20,
	};
	long held = memory.held;

	begin();
	for (int i = 0; i < 200; i++) {
		char key[16], text[64];

		snprintf(key, sizeof(key), "k%d", i);
		snprintf(text, sizeof(text), "item%d group%d of kind%d %s", i,
			 i % 40, i % 20, i % 7 == 0 ? "programming" : "");
		CHECK_INT(set(key, text), 0);
	}
	check_every_step(&q);
	q.kind = SEARCH_BOTH;
	check_every_step(&q);
	q = (struct search_query){
		.kind = SEARCH_SIMILAR, .like = slice_str("k7"), .limit = 20};
	check_every_step(&q);
	end();
	CHECK_INT(memory.held, held);
}

TEST_MAIN(T_FULL(every_step_may_lack_memory))
