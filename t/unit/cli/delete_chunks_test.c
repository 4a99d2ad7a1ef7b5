/*
 * delete_chunks_test.c - which chunks a full masterless cluster is sent again.
 */
#include "test.h"

#include "base/cause.h"
#include "base/err.h"
#include "cli/delete_chunks.h"

static unsigned writes;

/* The first write fails with the code in `arg`. One key of the chunk exists. */
static int write_chunk(void *arg, struct request *req, struct reply *reply)
{
	(void)req;
	*reply = (struct reply){.count = 1};
	if (writes++ != 0)
		return 0;
	return err_cause_set(CAUSE_MAKING_ROOM, *(int *)arg, "no room");
}

/* A single chunk of a list needs no connection. */
static int delete_two(int code, uint64_t *deleted)
{
	const struct change list[] = {
		{.kind = CHANGE_DELETE, .key = slice_str("a")},
		{.kind = CHANGE_DELETE, .key = slice_str("b")},
	};
	const struct delete_options options = {
		.list = list,
		.total = 2,
		.chunk = 2,
		.write = write_chunk,
		.arg = &code,
		.progress_fd = -1,
	};

	writes = 0;
	return delete_chunks(NULL, &options, deleted);
}

static void a_refused_chunk_is_repeated(void)
{
	uint64_t deleted;

	CHECK_INT(delete_two(KV_EUNAVAILABLE, &deleted), 0);
	CHECK_INT(deleted, 1);
}

static void a_listed_chunk_in_doubt_is_not_counted(void)
{
	uint64_t deleted;

	CHECK_INT(delete_two(KV_EUNKNOWN, &deleted), KV_EUNKNOWN);
	CHECK_INT(deleted, 0);
	CHECK_INT(writes, 1);
}

TEST_MAIN(T(a_refused_chunk_is_repeated),
	  T(a_listed_chunk_in_doubt_is_not_counted))
