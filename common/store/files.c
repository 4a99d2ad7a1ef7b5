/*
 * files.c - writes a store's manifests, and checks its files against them.
 *
 * Opening also removes obsolete segments, which came back with an older copy.
 * That destroys data if it is wrong, so these hold whatever the files say:
 *
 *  - Nothing is obsolete in a store without a manifest, or in a replicated one.
 *  - A segment that the newest manifest lists, or that is newer than what that
 *    has settled, is obsolete only if a compaction has replaced it.
 *  - Nothing is removed if the files may be those of two diverged copies.
 *  - Only a writer removes files, and only those that it does not use.
 */
#include "segment/walk.h"
#include "store/store_internal.h"

#include <assert.h>
#include <stdlib.h>

/* Has a file with its name, as far as a later owner can tell. */
static bool is_there(const struct segment *seg)
{
	return seg->state != SEGMENT_FORMING && !seg->released &&
	       seg->durable != SEGMENT_RECORDS_AT;
}

int segments_make_manifest(struct segment_table *t, const struct segment *seg,
			   char *at, uint64_t *number)
{
	uint64_t *list = reallocarray(NULL, 2 * t->nslots + 1, sizeof(*list));
	struct manifest m = {
		.number = t->manifest + 1,
		.settled = t->settled,
		.others = list,
	};

	assert(t->settled <= t->manifest);
	if (list == NULL)
		return err_set(KV_ENOMEM, "out of memory for a new segment");
	SEGMENTS_FOREACH (other, t)
		if (other != seg && is_there(other))
			list[m.nothers++] = other->header.number;
	m.replaced = list + m.nothers;
	/* What compaction replaces by it: older manifests miss that, once it is
	 * gone. One that stays has items that are nowhere else. */
	SEGMENTS_FOREACH (old, t)
		if (seg == t->output && old->victim && !old->revived)
			m.replaced[m.nreplaced++] = old->header.number;
	manifest_encode(at, &m, seg->seed);
	free(list);
	*number = ++t->manifest;
	return 0;
}

static int missing(void *arg, uint64_t number)
{
	const struct store *s = arg;
	char name[SEGMENT_NAME_MAX];

	if (number == 0)
		return err_set(KV_EDAMAGED,
			       "'%s' is missing its newest segments: files "
			       "were deleted or replaced by older ones",
			       s->dir);
	segment_name(name, number, SEGMENT_LOG);
	return err_set(KV_EDAMAGED,
		       "'%s' is missing the file '%s': it was deleted, or the "
		       "directory was copied while in use",
		       s->dir, name);
}

/* Without it nobody can be sure which files there were. A node can do without
 * them all, for others have what it holds; any other store has to go on. */
static int lost_manifest(const struct segment *seg)
{
	return segment_damaged(seg, SEGMENT_MANIFEST_AT, "no valid manifest");
}

/* Of one that was valid when the segment was opened. */
static int read_manifest(const struct segment *seg, struct manifest *m,
			 struct buf *others, struct buf *replaced)
{
	char at[MANIFEST_SIZE];
	ssize_t n = file_pread(seg->file, at, sizeof(at), SEGMENT_MANIFEST_AT);

	if (fs_is_exhausted(n))
		return err_sys((int)-n, "cannot read a manifest");
	if (n != (ssize_t)sizeof(at))
		return lost_manifest(seg);
	return manifest_decode(at, seg->seed, m, others, replaced)
		       ? 0
		       : err_set(KV_ENOMEM,
				 "cannot read a manifest: out of memory");
}

/* What compactions have replaced since the newest manifest was made. */
static int collect_replaced(const struct store *s, uint64_t settled,
			    struct buf *replaced)
{
	struct manifest m;
	int r = 0;

	/* Salvage also has segments without a header, whose size is 0. */
	SEGMENTS_FOREACH (seg, &s->segs)
		if (r == 0 && seg->manifest > settled &&
		    (seg->header.compacted || seg->header.size == 0))
			r = read_manifest(seg, &m, NULL, replaced);
	return r;
}

static bool contains(const struct buf *numbers, uint64_t number)
{
	for (size_t at = 0; at < numbers->len; at += 8)
		if (get_le64(numbers->data + at) == number)
			return true;
	return false;
}

static const struct segment *find_newest(const struct store *s)
{
	const struct segment *newest = NULL;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->manifest > (newest != NULL ? newest->manifest : 0))
			newest = seg;
	return newest;
}

/* What the newest manifest says, and the compactions that it does not know. */
struct segment_lists {
	struct manifest newest;
	struct buf others, replaced;
};

static int read_lists(const struct store *s, struct segment_lists *l)
{
	const struct segment *newest = find_newest(s);
	int r;

	*l = (struct segment_lists){0};
	if (newest == NULL)
		return 0;
	r = read_manifest(newest, &l->newest, &l->others, NULL);
	return r == 0 ? collect_replaced(s, l->newest.settled, &l->replaced)
		      : r;
}

static void release_lists(struct segment_lists *l)
{
	buf_release(&l->others);
	buf_release(&l->replaced);
}

static int check_listed(struct store *s, store_missing_fn *fn, void *arg)
{
	struct segment_lists l;
	int r = read_lists(s, &l);

	for (size_t at = 0; at < l.others.len && r == 0; at += 8) {
		uint64_t number = get_le64(l.others.data + at);

		if (segments_numbered(&s->segs, number) == NULL &&
		    !contains(&l.replaced, number))
			r = fn(arg, number);
	}
	release_lists(&l);
	return r;
}

/* A manifest omits the empty segments, and the last one of the log may have got
 * its records since. */
static bool may_have_been_empty(const struct store *s,
				const struct segment *seg)
{
	bool is_last = true;

	if (segment_sealed(seg))
		return seg->tail == SEGMENT_RECORDS_AT;
	SEGMENTS_FOREACH (next, &s->segs) {
		if (next->header.compacted || next->header.size == 0 ||
		    next->header.number <= seg->header.number)
			continue;
		if (next->header.prev_number == seg->header.number &&
		    next->header.prev_end == SEGMENT_RECORDS_AT)
			return true;
		is_last = false;
	}
	return is_last;
}

/* Whether the compactions that no manifest has settled are complete. Until
 * then, a victim may hold the only durable item of a key. */
static bool victims_were_removed(const struct store *s, uint64_t settled)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->manifest > settled &&
		    (seg->header.compacted || seg->header.size == 0) &&
		    !directory_has_marker(s, COMPACTED_PREFIX, seg->seed))
			return false;
	return true;
}

static bool is_obsolete(const struct store *s, const struct segment_lists *l,
			const struct segment *seg)
{
	if (contains(&l->replaced, seg->header.number) &&
	    victims_were_removed(s, l->newest.settled))
		return true;
	return seg->manifest != 0 && !l->newest.may_omit &&
	       seg->manifest <= l->newest.settled &&
	       !contains(&l->others, seg->header.number) &&
	       !may_have_been_empty(s, seg);
}

/* Then a copy that is behind was written over one that is ahead. A crash alone
 * leaves the mark on the segment before the last, which is still in use. */
static bool mark_is_behind(const struct store *s, const struct segment_lists *l)
{
	const struct segment *marked;
	struct segment_seal mark;
	bool is_in_use;

	store_read_mark(s, &mark);
	marked = segments_numbered(&s->segs, mark.next);
	is_in_use = marked != NULL && !is_obsolete(s, l, marked);
	SEGMENTS_FOREACH (seg, &s->segs)
		if (mark.next != 0 && seg->header.size != 0 &&
		    !seg->header.compacted &&
		    seg->manifest > mark.next_manifest &&
		    (!is_in_use || seg->header.prev_number != mark.next))
			return true;
	return false;
}

/* Whether an obsolete segment may have writes that the newest copy never had.
 * Unless the clock stepped back, that copy has removed only older segments. */
static bool may_have_diverged(const struct store *s,
			      const struct segment_lists *l)
{
	const struct segment *newest = find_newest(s);

	SEGMENTS_FOREACH (seg, &s->segs)
		if (is_obsolete(s, l, seg) &&
		    (seg->header.started_ms > newest->header.started_ms ||
		     mark_is_behind(s, l)))
			return true;
	return false;
}

/* Whether the store itself may have left obsolete segments behind. */
static bool last_compaction_is_unfinished(const struct store *s)
{
	uint64_t last = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->header.compacted && seg->manifest > last)
			last = seg->manifest;
	return last != 0 && !victims_were_removed(s, last - 1);
}

static int refuse_mixture(const struct store *s)
{
	return err_set(KV_EFORMAT,
		       "'%s' mixes files of two copies of a store; "
		       "restore one into an empty directory, or "
		       "merge them with 'kv-serve --salvage --to NEWDIR'",
		       s->dir);
}

/*
 * An older copy brings a shorter version of what was then the active segment,
 * and a kv.mark that agrees with it. The newer files show that in one of two
 * ways, neither of which a crash can cause:
 *
 *  - The log goes on, but no segment names this one's end. Compaction removes a
 *    segment only after its predecessor is sealed. An empty one may never
 *    have got its file.
 *  - The log ends here, before a change that was durable when a compaction left
 *    out what that change had overwritten.
 */
int store_check_end(const struct store *s, const struct segment *seg,
		    uint64_t version)
{
	const struct segment *next = segments_next_in_log(&s->segs, seg);

	if (s->ident.replicated || codec_is_old(seg->format) || seg->bad_seal)
		return 0;
	if (next != NULL)
		return next->header.prev_end == SEGMENT_RECORDS_AT
			       ? 0
			       : refuse_mixture(s);
	version = MAX(version, seg->header.base_version);
	SEGMENTS_FOREACH (other, &s->segs)
		if (other->header.compacted &&
		    other->header.committed > version)
			return refuse_mixture(s);
	return 0;
}

struct segment *segments_next_in_log(const struct segment_table *t,
				     const struct segment *seg)
{
	struct segment *next = NULL;

	SEGMENTS_FOREACH (other, t) {
		const struct segment_header *h = &other->header;

		if (!h->compacted && h->size != 0 &&
		    h->number > seg->header.number &&
		    (next == NULL || h->number < next->header.number))
			next = other;
	}
	return next;
}

int store_check_ends(struct store *s)
{
	struct segment_lists l;
	int r = read_lists(s, &l);

	SEGMENTS_FOREACH (seg, &s->segs) {
		struct tail tail;

		if (r != 0 || segment_full(seg) || seg->header.size == 0 ||
		    is_obsolete(s, &l, seg) ||
		    tail_find(seg, SEGMENT_RECORDS_AT, false, &tail) != 0)
			continue;
		r = store_check_end(s, seg, tail.version);
		tail_release(&tail);
	}
	release_lists(&l);
	return r;
}

int store_drop_obsolete(struct store *s, struct buf *dropped)
{
	struct segment_lists l;
	int r;

	if (s->ident.replicated)
		return 0;
	r = read_lists(s, &l);
	if (r == 0 && may_have_diverged(s, &l)) {
		release_lists(&l);
		if (last_compaction_is_unfinished(s))
			return 0;
		return refuse_mixture(s);
	}
	for (unsigned slot = 0; slot < s->segs.nslots && r == 0; slot++) {
		struct segment *seg = s->segs.slots[slot];

		if (seg == NULL || !is_obsolete(s, &l, seg))
			continue;
		assert(l.newest.number != 0);
		assert(contains(&l.replaced, seg->header.number) ||
		       (seg->manifest <= l.newest.settled &&
			!contains(&l.others, seg->header.number)));
		if (dropped != NULL)
			buf_append(dropped, &seg->header.number,
				   sizeof(uint64_t));
		if (s->segs.active == seg)
			s->segs.active = NULL;
		segments_drop(&s->segs, seg);
	}
	release_lists(&l);
	return r;
}

int store_remove_obsolete(struct store *s, const struct buf *dropped)
{
	const uint64_t *numbers = (const void *)dropped->data;
	int r = buf_failed(dropped) ? -ENOMEM : 0;

	assert(s->duties.writes && (dropped->len == 0 || !s->ident.replicated));
	for (size_t i = 0; i < dropped->len / sizeof(*numbers) && r == 0; i++) {
		assert(segments_numbered(&s->segs, numbers[i]) == NULL);
		r = segment_unlink(s->fs, s->dir, numbers[i]);
	}
	return r == 0 ? 0
		      : err_sys(-r, "cannot remove an obsolete segment of '%s'",
				s->dir);
}

/* The segment of that manifest got its name: it is there, or missing. */
static int expect(struct store *s, uint64_t number, uint64_t manifest,
		  store_missing_fn *fn, void *arg)
{
	if (manifest <= s->segs.manifest)
		return 0;
	s->segs.manifest = manifest;
	return segments_numbered(&s->segs, number) != NULL ? 0
							   : fn(arg, number);
}

/* The same of the one that was written to last; and it goes that far. */
static int expect_marked(struct store *s, store_missing_fn *fn, void *arg)
{
	struct segment_seal mark;
	struct segment *seg;

	store_read_mark(s, &mark);
	seg = segments_numbered(&s->segs, mark.next);
	if (seg != NULL)
		seg->least_end = mark.end;
	return expect(s, mark.next, mark.next_manifest, fn, arg);
}

int store_find_missing(struct store *s, store_missing_fn *fn, void *arg)
{
	const struct segment *newest = find_newest(s);
	bool all_read = true;
	int r;

	SEGMENTS_FOREACH (seg, &s->segs)
		all_read = all_read && seg->manifest != 0;
	s->segs.manifest = newest != NULL ? newest->manifest : 0;
	r = expect_marked(s, fn, arg);
	SEGMENTS_FOREACH (seg, &s->segs)
		if (r == 0)
			r = expect(s, seg->next, seg->next_manifest, fn, arg);
	if (r == 0 && s->segs.manifest < s->ident.least_manifest && all_read)
		r = fn(arg, 0);
	if (r == 0)
		r = check_listed(s, fn, arg);
	if (s->segs.manifest < s->ident.least_manifest)
		s->segs.manifest = s->ident.least_manifest;
	/* What was being replaced and is still there stays for good. */
	s->segs.settled = s->segs.manifest;
	return r;
}

int store_check_files(struct store *s)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		if (s->ident.replicated && seg->manifest == 0 &&
		    !codec_is_old(seg->format))
			return lost_manifest(seg);
	return store_find_missing(s, missing, s);
}
