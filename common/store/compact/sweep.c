/*
 * sweep.c - a program frees disk space in place, before it refuses a write; see
 * space.c. A server does the same in its background work.
 */
#include "store/compact/compact.h"
#include "store/secondary.h"
#include "store/write/tidy.h"

#include <sys/param.h>

/* Each round puts to use the space that the one before it has freed. */
#define ROUNDS_MAX 8u

static uint64_t size_of(const struct store *s, const char *name)
{
	struct file *f = NULL;
	uint64_t size = 0;

	if (directory_open(s->fs, s->dir, name, FS_READ, &f) != 0 ||
	    file_size(f, &size) != 0)
		size = 0;
	file_close(f);
	return size;
}

/* Deletes them if that frees so many bytes. The next search rebuilds them. An
 * engine in this process keeps its index. */
static void drop_search_files(struct store *s, int64_t bytes)
{
	struct buf names = {0}, files = {0};
	uint64_t n;

	if (directory_list(s->fs, s->dir, &names) != 0)
		buf_clear(&names);
	NAMES_FOREACH (name, &names) {
		if (!segment_name_is_cache(name) &&
		    (s->secondary != NULL ||
		     !numbered_name_parse(name, STORE_SEARCH_PREFIX, &n)))
			continue;
		bytes -= (int64_t)size_of(s, name);
		buf_append(&files, name, strlen(name) + 1);
	}
	if (bytes <= 0 && !buf_failed(&files))
		(void)directory_remove(s, &files);
	buf_release(&files);
	buf_release(&names);
}

int store_make_room(struct store *s)
{
	struct space *sp = &s->space;
	int64_t goal = (int64_t)sp->goal;
	bool again = true;
	int r = 0;

	for (unsigned i = 0; i < ROUNDS_MAX && again; i++) {
		uint64_t released = s->stats.released_segments;

		s->work.survey_ms = 0;
		memset(s->work.task_failed_ms, 0,
		       sizeof(s->work.task_failed_ms));
		r = store_maintain(s);
		again = s->stats.released_segments != released;
		if (again)
			sp->starved_ms = sp->drawn_ms = 0;
		space_look_again(s, store_now(s));
		again = space_is_wanted(s) && (tidy_end_wasted(s) || again);
	}
	if (sp->sum.surplus < goal)
		drop_search_files(s, goal - sp->sum.surplus);
	sp->goal = sp->checked_ms = 0;
	sp->is_swept = true;
	return r;
}

/* One task for each write keeps pace with any writer. */
void store_keep_up(struct store *s)
{
	struct store_task *task = store_task_begin(s);

	if (task != NULL) {
		store_task_run(task);
		(void)store_task_end(s, task);
	}
	/* A deletion beyond the reserve has begun a segment. More of them would
	 * use up what compaction has left. */
	if (s->space.goal != 0 && s->segs.active != NULL &&
	    s->segs.active->records == 1)
		(void)store_make_room(s);
}
