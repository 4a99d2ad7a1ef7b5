/*
 * part_test.c - the head of a collection in a dump or an archive.
 */
#include "test.h"
#include "types/part.h"

/* XSETID of 0.6.0 could go below a deleted ID, which no release would load. */
static void the_greatest_deleted_id_is_at_most_the_last_id(void)
{
	for (uint64_t seq = 4; seq <= 6; seq++) {
		struct part p = {
			.type = TYPE_STREAM,
			.stream = {.last = {1, 5}, .max_deleted = {1, seq}}};
		struct buf bytes = {0};

		part_begin(&bytes, &p);
		CHECK(part_open(&p, buf_slice(&bytes)));
		CHECK_INT(p.stream.max_deleted.seq, seq < 5 ? seq : 5);
		buf_release(&bytes);
	}
}

TEST_MAIN(T(the_greatest_deleted_id_is_at_most_the_last_id))
