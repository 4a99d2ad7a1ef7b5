/*
 * scrub.c - see scrub.h.
 *
 * A piece is some records of one segment. Where a record's head is damaged,
 * nobody can say where the next one begins; then the rest of the segment is
 * told to be damaged, and its live items are looked at one by one.
 */
#include "store/repair/scrub.h"
#include "base/clock.h"
#include "segment/walk.h"
#include "store/read/read.h"
#include "store/repair/scrub_pace.h"
#include "store/secondary.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#define EMPTY_MS 1000u
#define PROBE_MS 1000u

struct store_scrub {
	/* If set, this is a job of that index, of `size` bytes. */
	struct secondary *index;
	void *index_job;

	/* If set, it only saves this. */
	bool saves;
	struct scrub_position position;

	bool probes; /* it only checks that the file is there, and its size */

	struct fs *fs;
	const char *dir; /* the store's */
	char *path;
	uint64_t number, seed, end; /* of the segment */
	uint64_t size;		    /* that its file is to have */
	bool sealed, compacted;
	bool disordered;	   /* what is bad may lie before bad_from */
	uint64_t version;	   /* see record_follows() */
	uint64_t piece, read;	   /* bytes: to verify; from the disk */
	uint64_t from, to;	   /* what was read */
	uint64_t bad_from, bad_to; /* in it; the same: nothing */
	bool gone;		   /* the file is not there any more */
	bool cut;		   /* it is too short */
	bool exhausted; /* of descriptors or memory: try again later */

	struct file *file;
	char *window; /* a part of the file */
	size_t cap, len;
	uint64_t at; /* where it begins */
};

/* ---- which piece is next ---- */

static const struct segment *next_segment(const struct store *s, uint64_t from)
{
	const struct segment *next = NULL;

	SEGMENTS_FOREACH (seg, &s->segs) {
		/* Of compacted ones the head counts also where nothing was
		 * live; others without a record may have no file yet. */
		if (seg->state != SEGMENT_FORMING && !seg->victim &&
		    (seg->durable != SEGMENT_RECORDS_AT ||
		     seg->header.compacted) &&
		    seg->header.number >= from &&
		    (next == NULL || seg->header.number < next->header.number))
			next = seg;
	}
	return next;
}

static void pass_ended(struct store *s)
{
	if (s->scrub.any) {
		s->scrub.passes++;
		s->scrub.ended_ms = store_now(s);
		s->scrub.found = s->scrub.finding;
	}
	s->scrub.is_unsaved = s->scrub.any && s->options.scrub_period_ms != 0;
	s->scrub.any = s->scrub.hurries = s->scrub.has_read_log = false;
	s->scrub.finding = 0;
	s->scrub.number = 0;
	s->scrub.at = 0;
}

static struct store_scrub *begin_index(struct store *s)
{
	struct secondary *x = s->secondary;
	struct store_scrub *job = x != NULL ? calloc(1, sizeof(*job)) : NULL;

	if (job == NULL)
		return NULL;
	job->index = x;
	job->index_job = x->ops->scrub_begin(x, &job->size);
	if (job->index_job == NULL) {
		free(job);
		return NULL;
	}
	s->scrub.running = true;
	return job;
}

static struct store_scrub *begin_saving(struct store *s)
{
	struct scrub_position p;
	struct store_scrub *job =
		scrub_position_get(s, &p) ? malloc(sizeof(*job)) : NULL;

	if (job == NULL)
		return NULL;
	*job = (struct store_scrub){
		.saves = true, .position = p, .fs = s->fs, .dir = s->dir};
	s->scrub.is_unsaved = false;
	s->scrub.running = true;
	return job;
}

static struct store_scrub *begin_piece(struct store *s,
				       const struct segment *seg, uint64_t from,
				       uint64_t piece)
{
	struct store_scrub *job = malloc(sizeof(*job));

	if (job == NULL)
		return NULL;
	*job = (struct store_scrub){
		.fs = s->fs,
		.dir = s->dir,
		.path = segment_path(s->dir, seg->header.number, SEGMENT_LOG),
		.number = seg->header.number,
		.seed = seg->seed,
		.end = seg->durable,
		.size = seg->header.size,
		.sealed = segment_sealed(seg),
		.compacted = seg->header.compacted,
		.probes = piece == 0,
		.piece = piece,
		.from = from,
		.to = from,
	};
	if (job->path == NULL) {
		free(job);
		return NULL;
	}
	s->scrub.running = true;
	return job;
}

/* A deleted file can be saved only while the server runs, so that does not wait
 * for a slow pass. The segments take turns. */
static struct store_scrub *begin_probe(struct store *s)
{
	const struct segment *seg;

	if (s->options.scrub_period_ms == 0 ||
	    clock_monotonic_ms() < s->scrub.probe_ms)
		return NULL;
	s->scrub.probe_ms = clock_monotonic_ms() + PROBE_MS;
	seg = next_segment(s, s->scrub.probed + 1);
	if (seg == NULL)
		seg = next_segment(s, 0);
	if (seg == NULL)
		return NULL;
	s->scrub.probed = seg->header.number;
	return begin_piece(s, seg, seg->durable, 0);
}

struct store_scrub *store_scrub_begin(struct store *s)
{
	uint64_t piece;
	const struct segment *seg;
	struct store_scrub *job;

	if (s->scrub.running || s->health.failed != 0 ||
	    (store_is_partial(s) && s->scrub.hurries))
		return NULL;
	piece = scrub_piece_due(s);
	if (piece == 0)
		return s->scrub.is_unsaved ? begin_saving(s) : begin_probe(s);
	seg = s->scrub.has_read_log ? NULL : next_segment(s, s->scrub.number);
	if (seg == NULL) {
		job = !store_is_partial(s) ? begin_index(s) : NULL;
		if (job != NULL)
			return job;
		if (!s->scrub.any) /* there is nothing to read yet */
			s->scrub.next_ms = clock_monotonic_ms() + EMPTY_MS;
		pass_ended(s);
		return NULL;
	}
	if (seg->header.number != s->scrub.number)
		s->scrub.at = 0;
	return begin_piece(s, seg, s->scrub.at, piece);
}

/* ---- reading ---- */

/* n bytes of the file at an offset; NULL: they cannot be read. */
static const char *want(struct store_scrub *job, uint64_t at, size_t n)
{
	uint64_t begin = at & ~(uint64_t)(FS_DIRECT_ALIGN - 1);
	uint64_t until = job->from + job->piece;
	size_t need = (size_t)(at + n - begin);
	ssize_t got;

	if (at >= job->at && at + n <= job->at + job->len)
		return job->window + (at - job->at);
	/* A record may go on far beyond the piece. */
	if (begin < job->end)
		need = MAX(need, MIN(job->end - begin,
				     at < until ? until - begin
						: MIN(at - until, job->piece)));
	need = roundup(need, FS_DIRECT_ALIGN);
	if (need > job->cap) {
		free(job->window);
		job->window = aligned_alloc(FS_DIRECT_ALIGN, need);
		job->cap = job->window != NULL ? need : 0;
		job->len = 0;
	}
	got = job->window == NULL
		      ? -ENOMEM
		      : file_pread(job->file, job->window, need, begin);
	job->exhausted = job->exhausted || fs_is_exhausted(got);
	job->read += need;
	job->at = begin;
	job->len = got > 0 ? (size_t)got : 0;
	return at + n <= job->at + job->len ? job->window + (at - begin) : NULL;
}

/* Verifies the record at job->to and moves on behind it. */
static bool read_record(struct store_scrub *job)
{
	const char *bytes = want(job, job->to, RECORD_HEADER);
	uint64_t at = job->to + RECORD_HEADER, left, digest = 0;
	char head[RECORD_HEADER];
	struct record rec;

	if (bytes == NULL ||
	    !record_decode(bytes, job->end - job->to, job->seed, false, &rec))
		return false;
	memcpy(head, bytes, sizeof(head));
	left = rec.length;
	for (uint32_t i = 0; i < rec.count; i++) {
		size_t longest = item_header_size(ITEM_FLAGS);
		struct stored_item item;

		/* item_decode() also reads the expiry time and the tag. */
		bytes = want(job, at, left < longest ? left : longest);
		if (bytes == NULL || !item_decode(bytes, left, &item))
			return false;
		bytes = want(job, at, item.size);
		if (bytes == NULL || !item_decode(bytes, left, &item) ||
		    !item_sound(bytes, &item))
			return false;
		digest = item_digest(bytes, digest);
		at += item.size;
		left -= item.size;
	}
	if (left != 0 || !record_head_sound(head, job->seed, digest))
		return false;
	job->disordered =
		!job->compacted && !record_follows(&rec, &job->version);
	if (job->disordered)
		return false;
	job->to = at;
	return true;
}

/* Header, seal and manifest. */
static bool read_head(struct store_scrub *job)
{
	const char *head = want(job, 0, SEGMENT_RECORDS_AT);
	struct segment_header h;
	struct segment_seal seal;
	struct manifest m;
	uint32_t version;

	job->to = SEGMENT_RECORDS_AT;
	return head != NULL && segment_header_decode(head, &h, &version) &&
	       segment_seed(h.store_id, h.number) == job->seed &&
	       (segment_seal_decode(head + SEGMENT_SEAL_AT, &seal, job->seed) ||
		!job->sealed) &&
	       manifest_decode(head + SEGMENT_MANIFEST_AT, job->seed, &m, NULL,
			       NULL);
}

/* The owner is going to search a damaged segment through its map, and should
 * not have to wait for the disk. */
static void load_file(const struct store_scrub *job, const char *path,
		      uint64_t max)
{
	struct file *f = NULL;
	const void *base;
	uint64_t size;

	if (path != NULL && fs_open(job->fs, path, FS_READ, &f) == 0 &&
	    file_size(f, &size) == 0 && file_map(f, size, &base) == 0) {
		file_load(f, base, size < max ? size : max);
		file_unmap(f, base, size);
	}
	file_close(f);
}

static void read_piece(struct store_scrub *job)
{
	int r = fs_open(job->fs, job->path, FS_READ | FS_DIRECT, &job->file);
	uint64_t size;

	job->gone = r == -ENOENT;
	job->exhausted = fs_is_exhausted(r);
	if (r != 0)
		return;
	job->cut = file_size(job->file, &size) == 0 && size < job->size;
	if (job->from == 0 && !read_head(job))
		job->bad_to = SEGMENT_RECORDS_AT;
	while (job->bad_to == 0 && job->to < job->end &&
	       job->to - job->from < job->piece)
		if (!read_record(job)) {
			job->bad_from = job->to;
			job->bad_to = job->to = job->end;
		}
	file_close(job->file);
	free(job->window);
	if (job->bad_from != 0 && !job->exhausted) {
		char *index =
			segment_path(job->dir, job->number, SEGMENT_INDEX);

		load_file(job, job->path, job->end);
		load_file(job, index, UINT64_MAX);
		free(index);
	}
}

void store_scrub_run(struct store_scrub *job)
{
	if (job->saves)
		scrub_position_save(job->fs, job->dir, &job->position);
	else if (job->index != NULL)
		job->index->ops->job_run(job->index, job->index_job);
	else
		read_piece(job);
}

/* ---- what was found ---- */

/* Writes what the page cache has of a part of the segment. */
static bool write_again(const struct segment *seg, uint64_t from, uint64_t to)
{
	return file_pwrite(seg->file, seg->base + from, to - from, from) == 0 &&
	       file_sync(seg->file) == 0;
}

/* What stands in front of the records, made anew. Its manifest tells of today,
 * which is as good as one of then. */
static bool write_head(struct store *s, struct segment *seg)
{
	struct segment_seal seal = {
		.end = seg->tail,
		.records = seg->records,
		.sealed_ms = MAX(seg->sealed_ms, store_now(s)),
		.next = seg->next,
		.next_manifest = seg->next_manifest,
	};
	char head[SEGMENT_RECORDS_AT] = {0};

	segment_header_encode(head + SEGMENT_HEADER_AT, &seg->header);
	if (segment_sealed(seg))
		segment_seal_encode(head + SEGMENT_SEAL_AT, &seal, seg->seed);
	return segments_make_manifest(&s->segs, seg, head + SEGMENT_MANIFEST_AT,
				      &seg->manifest) == 0 &&
	       file_pwrite(seg->file, head, sizeof(head), 0) == 0 &&
	       file_sync(seg->file) == 0;
}

/* The record as the page cache has it; its length, or 0 if it is no better. */
static uint64_t cached_record(const struct segment *seg, uint64_t at)
{
	struct record rec;

	segment_read_ahead_record(seg, at);
	return record_decode(seg->base + at, seg->tail - at, seg->seed, true,
			     &rec) &&
			       record_values_sound(seg->base + at)
		       ? RECORD_HEADER + rec.length
		       : 0;
}

/* Live items heal in their places, and so do entries that are in the log. What
 * else a sealed segment has lost nobody gives back, but the next owner may want
 * it: the heads of records lead to the end, and vouch for the index; and in a
 * replicated store what is live was not so before the last entries. */
static void find_damage(struct store *s, struct segment *seg)
{
	struct walk w;
	int r = 1;

	walk_begin(&w, seg, true);
	w.end = seg->durable;
	while ((segment_sealed(seg) || !retention_heals(s)) && r == 1)
		r = walk_next(&w);
	if (r < 0) /* it is replaced whether or not live items are damaged */
		damage_search(s, seg);
	else
		damage_find(s, seg);
	/* The next owner would not get past it. */
	if (!segment_sealed(seg) && r < 0) {
		seg->spoiled = seg->failed = true;
		segment_set_full(seg);
	}
	if (!segment_sealed(seg) || (r >= 0 && seg->damaged))
		return;
	log_search_damage(s, seg);
	/* The newest cannot be replaced yet: a later pass will see. */
	if (!retention_heals(s) ||
	    (store_log_damaged(s) == 0 && !retention_needs(s, seg)))
		seg->spoiled = true;
}

/* Where reading goes on. */
static uint64_t mend(struct store *s, struct segment *seg,
		     const struct store_scrub *job)
{
	uint64_t at = job->bad_from, len;

	/* Of two syncs of one file at a time, one could be told of the other's
	 * failure. */
	if ((s->commit.flush != NULL && !segment_full(seg)) ||
	    (at == 0 && pipeline_is_naming(&s->commit)))
		return at;
	s->scrub.finding++;
	if (at == 0) {
		if (write_head(s, seg)) {
			s->scrub.mended++;
		} else { /* compaction replaces it */
			seg->spoiled = true;
			segment_set_full(seg);
		}
		return SEGMENT_RECORDS_AT;
	}
	len = job->disordered ? 0 : cached_record(seg, at);
	if (len != 0 && write_again(seg, at, at + len))
		s->scrub.mended++;
	else
		find_damage(s, seg);
	return len != 0 ? at + len : job->end;
}

/* Somebody has deleted the file of a segment that is in use. What it held can
 * still be read: no more records go into it, and compaction moves the rest. A
 * replicated log goes on as it is until then, and what is damaged heals. */
static void file_is_gone(struct store *s, struct segment *seg)
{
	s->scrub.finding++;
	seg->spoiled = true;
	segment_set_full(seg);
	if (retention_heals(s))
		return;
	seg->failed = true;
	seg->damaged = false;
}

/* Compaction replaces it too, when what is live in it has healed. One that is
 * not sealed gets its length back. But of a store on its own nobody can say
 * what that has lost, so it stays short and the next owner hears of it. */
static void file_is_cut(struct store *s, struct segment *seg)
{
	if (!segment_sealed(seg) && !retention_heals(s))
		return;
	s->scrub.finding += !seg->cut && !seg->spoiled;
	seg->spoiled = seg->spoiled || segment_sealed(seg);
	seg->cut = !segment_sealed(seg);
	s->health.any_cut = s->health.any_cut || seg->cut;
}

static bool end_piece(struct store *s, struct store_scrub *job)
{
	struct segment *seg = segments_numbered(&s->segs, job->number);
	uint64_t read = job->to - job->from, mended = s->scrub.mended;
	bool was_spoiled = seg == NULL || seg->spoiled, news;

	if (job->exhausted) {
		s->scrub.next_ms = clock_monotonic_ms() + EMPTY_MS;
		return false;
	}
	/* The piece is read again once all keys are loaded. */
	if (store_is_partial(s) &&
	    (job->bad_to != 0 || job->gone || job->cut)) {
		s->scrub.hurries = true;
		return false;
	}
	s->scrub.any = true;
	s->scrub.number = job->number;
	s->scrub.at = job->to;
	/* Its head is not to be mended: that would make the rest pass for ours.
	 */
	job->gone |= seg != NULL && job->bad_to != 0 && segment_is_foreign(seg);
	if (seg != NULL && job->gone && !seg->victim && !seg->released &&
	    !seg->failed)
		file_is_gone(s, seg);
	else if (seg != NULL && !seg->failed && !job->gone && job->bad_to != 0)
		s->scrub.at = mend(s, seg, job);
	else if (seg != NULL && seg->damaged && !job->gone)
		damage_passed(s, seg, job->from, job->to);
	else if (seg != NULL && job->bad_to == 0 && job->to >= job->end)
		seg->doubted = false;
	if (seg != NULL && !seg->failed && job->cut)
		file_is_cut(s, seg);
	store_restore_lengths(s);
	if (seg == NULL || job->gone || s->scrub.at >= job->end) {
		s->scrub.number = job->number + 1;
		s->scrub.at = 0;
	}
	scrub_piece_ended(s, job->read, read);
	s->scrub.has_read_log = s->options.scrub_period_ms != 0 &&
				next_segment(s, s->scrub.number) == NULL;
	s->scrub.hurries |= job->bad_to != 0 || job->gone;
	news = s->scrub.mended != mended || (!was_spoiled && seg->spoiled);
	if (news)
		err_set(KV_EDAMAGED,
			"'%s' is %s: rewriting the data that is still readable",
			job->path, job->gone ? "missing" : "damaged");
	return news;
}

/* If the probe has found something new, the pass goes on there at once. */
static void end_probe(struct store *s, const struct store_scrub *job)
{
	const struct segment *seg = segments_numbered(&s->segs, job->number);

	if (seg == NULL || seg->victim || seg->released || seg->failed ||
	    seg->spoiled || seg->cut ||
	    !(job->gone || (job->cut && (job->sealed || retention_heals(s)))))
		return;
	s->scrub.number = job->number;
	s->scrub.at = s->scrub.next_ms = 0;
	s->scrub.has_read_log = false;
	s->scrub.hurries = true;
}

static bool end_index(struct store *s, struct store_scrub *job)
{
	struct secondary *x = job->index;
	bool found = x->ops->job_end(x, job->index_job) == KV_EDAMAGED;

	s->scrub.finding += found;
	scrub_piece_ended(s, job->size, job->size);
	return found;
}

bool store_scrub_end(struct store *s, struct store_scrub *job)
{
	bool news = false;

	if (job->probes)
		end_probe(s, job);
	else if (job->index != NULL)
		news = end_index(s, job);
	else if (!job->saves)
		news = end_piece(s, job);
	s->scrub.running = false;
	free(job->path);
	free(job);
	return news;
}
