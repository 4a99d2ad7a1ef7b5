/*
 * job_cursor.c - see job_cursor.h.
 */
#include "coord/job_cursor.h"

#include "btree/index.h"

#include <stdlib.h>

struct job_cursor *job_cursor_new(void)
{
	struct job_cursor *c = calloc(1, sizeof(*c));

	if (c == NULL)
		return NULL;
	buf_init(&c->frontier);
	c->marks = index_new();
	if (c->marks != NULL)
		return c;
	free(c);
	return NULL;
}

void job_cursor_free(struct job_cursor *c)
{
	if (c == NULL)
		return;
	buf_release(&c->frontier);
	index_free(c->marks);
	free(c);
}

static bool is_passed(const struct job_cursor *c, struct slice key)
{
	return slice_cmp(key, buf_slice(&c->frontier)) < 0;
}

static void set_frontier(struct job_cursor *c, struct slice key)
{
	buf_clear(&c->frontier);
	buf_append_slice(&c->frontier, key);
	if (buf_failed(&c->frontier))
		buf_clear(&c->frontier);
}

void job_cursor_rewind(struct job_cursor *c, struct slice key)
{
	if (is_passed(c, key))
		set_frontier(c, key);
}

/* Replaces the highest mark, which is needed last, by the frontier. */
static void drop_last_mark(struct job_cursor *c)
{
	struct index_cursor last;
	struct buf key;
	uint64_t old;

	buf_init(&key);
	index_seek_before(c->marks, slice_of(NULL, 0), &last);
	index_cursor_key(&last, &key);
	job_cursor_rewind(c, buf_slice(&key));
	if (!buf_failed(&key))
		(void)index_delete(c->marks, buf_slice(&key), &old);
	buf_release(&key);
}

void job_cursor_mark(struct job_cursor *c, struct slice key)
{
	uint64_t old;
	bool existed;

	if (!is_passed(c, key))
		return;
	if (index_put(c->marks, key, 0, &existed, &old) != 0)
		job_cursor_rewind(c, key);
	else if (index_count(c->marks) > c->marks_max)
		drop_last_mark(c);
}

bool job_cursor_next(const struct job_cursor *c, struct buf *from)
{
	struct index_cursor first;

	index_seek(c->marks, slice_of(NULL, 0), &first);
	if (first.valid) {
		index_cursor_key(&first, from);
		if (is_passed(c, buf_slice(from)))
			return true;
	}
	buf_clear(from);
	buf_append_slice(from, buf_slice(&c->frontier));
	return false;
}

void job_cursor_pass(struct job_cursor *c, struct slice from, struct slice last)
{
	uint64_t old;

	if (from.len != 0)
		(void)index_delete(c->marks, from, &old);
	/* The frontier may have moved back since `from` was chosen. */
	if (slice_cmp(from, buf_slice(&c->frontier)) <= 0 &&
	    !is_passed(c, last))
		set_frontier(c, last);
}
