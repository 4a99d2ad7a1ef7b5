/*
 * reader.c - see reader.h.
 */
#include "store/open/reader.h"

#include "store/secondary.h"

#include <sys/param.h>
#include <unistd.h>

/* A segment takes two descriptors, and half of them are left for others. */
#define DESCRIPTORS_PER_SEGMENT 4
#define DESCRIPTORS_RESERVED 32

/* A descriptor is much cheaper than a map that is never used. */
int reader_keep_segment(struct segment *seg)
{
	long descriptors = sysconf(_SC_OPEN_MAX) - DESCRIPTORS_RESERVED;
	int r;

	if ((long)seg->slot >= descriptors / DESCRIPTORS_PER_SEGMENT)
		return segment_need_map(seg);
	r = segment_pin(seg);
	return r == 0 ? 0 : err_sys(-r, "cannot keep a segment open");
}

/* The records are verified when they are read. */
static int count_records(const struct segment *seg, uint64_t from,
			 uint64_t published, struct tail *tail)
{
	uint64_t start = log_position(seg->header.number, 0);
	uint64_t end =
		published > start ? (published - start) * RECORD_ALIGN : 0;
	struct walk w = {.seg = seg, .at = from, .end = MIN(end, seg->mapped)};
	int r;

	while ((r = walk_next(&w)) == 1) {
		tail->records++;
		if (w.record.count != 0)
			tail->version = MAX(tail->version, w.record.version);
	}
	tail->end = w.at;
	return r;
}

/* A writer that was killed may have left records, or the segment's name, only
 * in the page cache. A read-only file system has nothing to sync. */
static int sync_tail(const struct store *s, const struct segment *seg)
{
	int r = file_sync(seg->file);

	if (r == 0)
		r = fs_sync_dir(s->fs, s->dir);
	return r == 0 || r == -EROFS || r == -EINVAL
		       ? 0
		       : err_sys(-r, "cannot sync '%s'", s->dir);
}

/* Whether a writer may be appending to the segment. */
static bool is_growing(const struct segment *seg, uint64_t published)
{
	return published != 0 &&
	       published < log_position(seg->header.number + 1, 0);
}

void reader_note_time(struct store *s)
{
	s->snapshot_ms = 0;
	s->snapshot_ms = store_now(s);
}

void reader_note_search_file(struct store *s, const char *name)
{
	struct search_file file;

	if (numbered_name_parse(name, STORE_SEARCH_PREFIX, &file.id) &&
	    directory_stat(s->fs, s->dir, name, &file.identity) == 0)
		buf_append(&s->search_files, &file, sizeof(file));
}

int reader_find_tail(struct store *s, const struct segment *seg, uint64_t from,
		     struct tail *tail)
{
	uint64_t published;
	int r = 0;

	reader_note_time(s);
	published = fs_published(s->fs);
	*tail = (struct tail){0};
	if (!is_growing(seg, published)) {
		r = tail_find(seg, from, false, tail);
		published = fs_published(s->fs); /* a writer may have come */
	}
	if (is_growing(seg, published)) {
		tail_release(tail);
		return count_records(seg, from, published, tail);
	}
	if (r == 0 && published == 0 && tail->unsure < tail->end &&
	    (r = sync_tail(s, seg)) != 0)
		tail_release(tail);
	return r;
}

bool reader_may_write(const char *name)
{
	return slice_has_prefix(slice_str(name),
				slice_str(STORE_SEARCH_PREFIX)) ||
	       segment_name_is_cache(name) ||
	       strcmp(name, STORE_SEARCH_FILE ".tmp") == 0 ||
	       strcmp(name, STORE_LIVE_FILE ".tmp") == 0;
}
