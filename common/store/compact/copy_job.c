/*
 * copy_job.c - see copy_job.h.
 */
#include "store/compact/copy_job.h"

#include "store/write/compression.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#define CHECK_MS 1000u

struct copy_job {
	const struct store *store; /* _run reads only what does not change */
	enum copy_kind kind;
	bool only_reads; /* the original is damaged, so the file must stay */
	struct buf wanted, found;
	int result; /* 0 or -errno */
};

/* Changes with what the file should hold. 0: leave the file alone for now. */
static uint64_t signature(struct store *s, enum copy_kind kind)
{
	location at;

	/* A Raft store has to replay its log before it knows what it has. */
	if (commit_version_settled(s) <
	    MIN(s->commit.found_version, s->commit.version))
		return 0;
	if (kind == COPY_ZSTD)
		return compression_signature(s);
	if (!commit_is_local(s) ||
	    !keydir_get(&s->keys, slice_str(FLOOR_KEY), &at))
		return 0;
	return location_offset(at) < store_segment(s, at)->durable ? at : 0;
}

static bool is_missing(const struct store *s, enum copy_kind kind)
{
	struct fs_identity id;

	return directory_stat(s->fs, s->dir, copy_names[kind], &id) == -ENOENT;
}

/* If so, the state counts as failed until copy_job_end(). */
static bool take_turn(struct store *s, enum copy_kind kind, uint64_t now_ms)
{
	struct copy_state *state = &s->work.copies[kind];
	const struct copy_state next = {
		.signature = signature(s, kind),
		.events = s->scrub.passes + s->stats.damaged_items,
		.checked_ms = now_ms,
		.failed = true,
	};

	if (next.signature == 0)
		return false;
	if (next.signature == state->signature) {
		if (now_ms - state->checked_ms < CHECK_MS)
			return false;
		state->checked_ms = now_ms;
		if (!state->failed && next.events == state->events &&
		    !(state->exists && is_missing(s, kind)))
			return false;
	}
	*state = next;
	return true;
}

struct copy_job *copy_job_begin(struct store *s, uint64_t now_ms)
{
	enum copy_kind kind = COPY_ZSTD;
	struct copy_job *job;
	int r;

	while (!take_turn(s, kind, now_ms))
		if (++kind == COPY_KINDS)
			return NULL;
	job = malloc(sizeof(*job));
	if (job == NULL)
		return NULL;
	*job = (struct copy_job){.store = s, .kind = kind};
	r = kind == COPY_ZSTD
		    ? compression_copy(&s->compression, &job->wanted)
		    : store_item_bytes(s, slice_str(FLOOR_KEY), &job->wanted);
	job->only_reads = r != 0;
	return job;
}

int copy_job_run(struct copy_job *job)
{
	const struct store *s = job->store;
	const char *name = copy_names[job->kind];
	struct slice wanted = buf_slice(&job->wanted);
	int r = copy_read(s->fs, s->dir, job->kind,
			  s->duties.is_program ? 0 : FS_DIRECT, &job->found);

	if (buf_failed(&job->wanted))
		r = -ENOMEM;
	else if (!job->only_reads &&
		 (r != 0 || !slice_eq(wanted, buf_slice(&job->found))))
		r = wanted.len != 0 ? directory_replace(s->fs, s->dir, name,
							wanted.data, wanted.len)
				    : directory_unlink(s->fs, s->dir, name);
	job->result = r;
	return r == 0 || space_is_short(r)
		       ? 0
		       : err_sys(-r, "cannot update '%s/%s'", s->dir, name);
}

void copy_job_end(struct store *s, struct copy_job *job)
{
	struct copy_state *state = &s->work.copies[job->kind];
	struct slice rest = buf_slice(&job->found);
	struct stored_item item;
	bool heals = job->only_reads && !store_is_flushing(s);

	state->exists = job->wanted.len != 0;
	state->failed = job->result != 0 || job->only_reads;
	while (heals && copy_next(&rest, &item))
		if (store_heal(s, slice_of(rest.data - item.size, item.size)) ==
		    0)
			heals = store_sync_healed(s) == 0;
	/* The pause begins now, or slow failures would starve other tasks. */
	for (unsigned i = 0; i < COPY_KINDS && state->failed; i++)
		s->work.copies[i].checked_ms = store_now(s);
	buf_release(&job->wanted);
	buf_release(&job->found);
	free(job);
}
