/*
 * trim.c - see trim.h.
 */
#include "store/trim.h"

#include "fs/blocks.h"
#include "store/store_internal.h"

#include <sys/param.h>

/* A trimmed file is not recycled, so the gain must be at least this many bytes,
 * and this part of the file. */
#define HOLE_MIN ((uint64_t)1 << 20)
#define HOLE_PART 32

/* Keeps the final record, which may lie just after the tail. */
static uint64_t needed_bytes(const struct segment *seg)
{
	uint64_t end = roundup(seg->tail + RECORD_HEADER, FS_DIRECT_ALIGN);

	return end + MAX(HOLE_MIN, seg->mapped / HOLE_PART) <= seg->mapped
		       ? end
		       : seg->mapped;
}

void trim_segment(const struct segment *seg)
{
	uint64_t end = needed_bytes(seg);

	if (end < seg->mapped)
		(void)file_punch(seg->file, end, seg->mapped - end);
}

uint64_t trim_disk_bytes(const struct segment *seg)
{
	uint64_t end = needed_bytes(seg);

	return end < seg->mapped && file_is_sparse(seg->file) ? end
							      : seg->mapped;
}

void trim_before_close(struct store *s)
{
	uint64_t ballast;

	for (unsigned i = 0; i < s->spares.n && s->duties.is_program; i++)
		if (s->spares.list[i].size > s->options.segment_min)
			(void)spares_delete(s);
	if (s->space.resizes)
		space_look(s);
	ballast = space_wants_ballast(s, true);
	if (ballast != 0)
		(void)ballast_fill(s->fs, s->dir, ballast);
}
