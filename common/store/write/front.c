/*
 * front.c - see front.h.
 */
#include "store/write/front.h"

#include "base/memory_budget.h"
#include "segment/segment_writer.h"

#include <assert.h>
#include <sys/param.h>

#define UNINDEXED_MAX (1u << 20) /* bytes */

bool front_is_due(const struct store *s)
{
	const struct segment *seg = s->segs.active;

	return seg != NULL && !s->ident.replicated && !seg->failed &&
	       seg->index == NULL &&
	       seg->durable >=
		       UNINDEXED_MAX + (seg->front != NULL
						? segment_index_end(seg->front)
						: SEGMENT_RECORDS_AT);
}

bool front_begin(struct store *s, struct front_job *job, struct segment *seg,
		 uint64_t end)
{
	if (s->work.indexes_front)
		return false;
	s->work.indexes_front = true;
	*job = (struct front_job){.seg = seg, .end = end};
	return true;
}

void front_run(const struct store *s, struct front_job *job)
{
	const struct segment *seg = job->seg;
	/* The owner may be changing the other fields. */
	const struct segment part = {
		.header = seg->header,
		.seed = seg->seed,
		.format = seg->format,
		.file = seg->file,
		.base = seg->base,
		.mapped = seg->mapped,
		.tail = job->end,
		.durable = job->end,
	};
	uint64_t records;

	if (segment_make_index_within(s->fs, s->dir, &part,
				      memory_background_max(s->options.memory),
				      &records, &job->made) != 0)
		job->made = NULL;
}

void front_end(struct store *s, struct front_job *job)
{
	struct segment *seg = job->seg;

	if (seg == NULL)
		return;
	assert(s->work.indexes_front);
	s->work.indexes_front = false;
	if (job->made != NULL) {
		seg->saved += seg->front != NULL
				      ? segment_index_saved(seg->front)
				      : 0;
		seg->saved -= MIN(seg->saved, segment_index_saved(job->made));
		segment_index_close(seg->front);
		seg->front = job->made;
	}
	*job = (struct front_job){0};
}
