/*
 * search_truncate_test.c - a Raft log is truncated while the search index reads
 * it in the background. On real files, where a freed mapping cannot be read.
 */
#include "search/search.h"
#include "store/log/store_log.h"
#include "store_ask.h"
#include "test.h"

#include <ftw.h>

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path);
}

static uint64_t count_hits(const char *word)
{
	const struct search_query query = {.text = slice_str(word)};
	struct reply reply = execute(
		&(struct request){.op = OP_SEARCH_FULL_TEXT, .search = &query});

	CHECK_INT(reply.code, 0);
	return reply.count;
}

static void a_job_outlives_the_segments_that_it_reads(void)
{
	for (unsigned tasks = 0; tasks < 8; tasks++) {
		char dir[] = "/tmp/kv-truncate-XXXXXX", key[16];
		struct store_options o = {.segment_min = 16384,
					  .segment_max = 16384,
					  .replicated = true,
					  .create = true};
		struct store_task *task;

		CHECK(mkdtemp(dir) != NULL);
		CHECK_INT(search_new(&o.secondary,
				     &(struct search_options){.backlog = 1024,
							      .eager = true}),
			  0);
		CHECK_INT(store_open(&s, dir, &o), 0);
		CHECK_INT(store_log_lead(s, 1), 0);
		for (unsigned i = 0; i < 2000; i++) {
			snprintf(key, sizeof(key), "k%u", i);
			CHECK_INT(set(key, "some words"), 0);
		}
		CHECK_INT(store_sync(s), 0);
		CHECK_INT(store_log_commit(s, 1), 0);
		for (unsigned i = 0;; i++) {
			task = store_task_begin(s);
			CHECK(task != NULL);
			if (i == tasks)
				break;
			store_task_run(task);
			CHECK_INT(store_task_end(s, task), 0);
		}
		store_log_follow(s);
		CHECK_INT(store_log_truncate(s, 2), 0);
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
		CHECK_INT(count_hits("words"), 1);
		CHECK_INT(store_close(s), 0);
		search_free(o.secondary);
		CHECK_INT(nftw(dir, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
	}
}

TEST_MAIN(T(a_job_outlives_the_segments_that_it_reads))
