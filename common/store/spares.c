/*
 * spares.c - see spares.h.
 */
#include "store/store_internal.h"

#include <stdlib.h>
#include <sys/param.h>

void spares_release(struct spares *spares)
{
	while (spares->nshed != 0)
		file_close(spares->shed[--spares->nshed]);
	for (unsigned i = 0; i < spares->n; i++) {
		file_close(spares->list[i].file);
		free(spares->list[i].path);
	}
}

uint64_t spares_bytes(const struct spares *spares)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < spares->n; i++)
		bytes += spares->list[i].size;
	return bytes;
}

/* The smallest that will do, or NULL. Near a full disk, a large one is needed
 * for the reserve. */
static const struct spare *find(const struct store *s, uint64_t need)
{
	const struct space_sum *sum = &s->space.sum;
	uint64_t most = MAX((uint64_t)MAX(sum->surplus, 0) / 4, sum->least / 2);
	const struct spare *best = NULL;

	for (const struct spare *p = s->spares.list;
	     p < s->spares.list + s->spares.n; p++)
		if (p->size >= need && p->size <= most &&
		    (best == NULL || p->size < best->size))
			best = p;
	return best;
}

static struct spare take(struct spares *spares, size_t i)
{
	struct spare taken = spares->list[i];

	spares->list[i] = spares->list[--spares->n];
	return taken;
}

uint64_t spares_size_for(const struct store *s, uint64_t need)
{
	const struct spare *spare = find(s, need);

	return spare != NULL ? spare->size : 0;
}

void spares_take(struct store *s, struct group *g, uint64_t need)
{
	const struct spare *spare = find(s, need);

	if (spare == NULL)
		return;
	g->spare = take(&s->spares, (size_t)(spare - s->spares.list));
	g->seg->header.size = g->spare.size;
}

static void drop(struct store *s, struct spare spare)
{
	if (spare.file != NULL)
		(void)fs_unlink(s->fs, spare.path);
	file_close(spare.file);
	free(spare.path);
}

void spares_give_back(struct store *s, struct spare *spare)
{
	if (spare->file != NULL && s->spares.n < STORE_SPARES)
		s->spares.list[s->spares.n++] = *spare;
	else
		drop(s, *spare);
	*spare = (struct spare){0};
}

void spares_shed(struct store *s, unsigned keep)
{
	struct spares *spares = &s->spares;

	while (spares->n > keep) {
		struct spare spare = take(spares, 0);

		if (spares->nshed < STORE_SPARES &&
		    fs_unlink(s->fs, spare.path) == 0) {
			spares->shed[spares->nshed++] = spare.file;
			spare.file = NULL;
		}
		drop(s, spare);
	}
}

uint64_t spares_delete(struct store *s)
{
	uint64_t bytes = spares_bytes(&s->spares);

	while (s->spares.n != 0)
		drop(s, take(&s->spares, 0));
	return bytes;
}

/* After a failure, making one shows that files can be made again. */
uint64_t spares_wanted(struct store *s)
{
	const struct segment *seg = s->segs.active;
	struct space *sp = &s->space;
	uint64_t size;

	if (sp->starved || space_is_shut(s) ||
	    (!sp->full &&
	     (s->spares.n != 0 || seg == NULL || segment_full(seg) ||
	      seg->tail <= seg->header.size / 2)))
		return 0;
	size = store_segment_size(s, 0);
	if (s->spares.n == 0 && !sp->is_short && sp->free >= 2 * size)
		return size;
	sp->full = false;
	return 0;
}

/* Commits wait while a file is deleted, and while a new one is filled. So a
 * busy store keeps all the files that it can use again. */
unsigned spares_to_recycle(const struct store *s)
{
	if (space_is_wanted(s) || s->work.tidy.is_on)
		return 0;
	return s->work.tidy.is_busy ? STORE_SPARES - s->spares.n
				    : s->spares.n == 0;
}
