/*
 * import.c - a new store, filled with the items of a snapshot.
 *
 * It is made in DIR/incoming of what compaction makes stores of: segments that
 * begin their life sealed (segment_writer.h). kv.format comes last and says
 * where the log goes on; with it, the import is complete. Then it is put in
 * place.
 */
#include "base/clock.h"
#include "base/memory_budget.h"
#include "segment/segment_writer.h"
#include "store/replica/replica.h"

#include <bsd/stdlib.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define SEGMENT_BYTES_MIN ((uint64_t)1 << 20)
#define SEGMENT_BYTES_MAX ((uint64_t)64 << 20)
#define SEGMENT_ROOM_PART 32
/* For such a segment, and the rest of the reserve (space.c). */
#define RESERVE_FACTOR 1.125
/* The directory, a segment, its index, kv.format and the marker. */
#define IMPORT_INODES 5u

struct store_import {
	struct fs *fs;
	char *dir; /* DIR/incoming */
	uint64_t segment_bytes;
	size_t sort_bytes; /* for a segment's index */
	uint64_t id;
	uint64_t number; /* of the last segment */
	uint64_t now_ms;
	unsigned format;     /* the lowest that holds the items so far */
	struct segment *seg; /* being written; NULL: none */
	char *path;	     /* of its file */
	struct segment_writer writer;
	bool failed;
};

static int failed(struct store_import *im, int r)
{
	im->failed = true;
	return err_sys(-r, "cannot import into '%s'", im->dir);
}

static void segment_end_writing(struct store_import *im)
{
	segment_writer_release(&im->writer);
	segment_free(im->seg);
	free(im->path);
	im->seg = NULL;
	im->path = NULL;
}

/* The store keeps as much space free as its largest segment takes. */
static uint64_t segment_bytes_for(struct fs *fs, const char *dir)
{
	uint64_t part = fs_room(fs, dir) / SEGMENT_ROOM_PART;

	return MAX(MIN(part, SEGMENT_BYTES_MAX), SEGMENT_BYTES_MIN);
}

int store_import_begin(struct store_import **out, const char *dir,
		       const struct store_options *options)
{
	struct store_import *im = calloc(1, sizeof(*im));
	int r;

	if (im == NULL)
		return err_no_memory("an import");
	im->format = FORMAT_2;
	im->fs = options->fs != NULL ? options->fs : fs_posix();
	im->segment_bytes = options->segment_max != 0
				    ? options->segment_max
				    : segment_bytes_for(im->fs, dir);
	im->sort_bytes = memory_background_max(options->memory);
	im->now_ms = options->now_ms != NULL ? options->now_ms(options->now_arg)
					     : clock_wall_ms();
	arc4random_buf(&im->id, sizeof(im->id));
	im->dir = directory_path(dir, IMPORT_DIR);
	r = im->dir == NULL ? -ENOMEM : import_clear(im->fs, dir);
	if (r != 0) {
		r = err_sys(-r, "cannot begin an import into '%s'", dir);
		store_import_free(im);
		return r;
	}
	*out = im;
	return 0;
}

void store_import_free(struct store_import *im)
{
	if (im == NULL)
		return;
	segment_end_writing(im);
	free(im->dir);
	free(im);
}

/* The next import tries again. */
void store_import_discard(const char *dir, struct fs *fs)
{
	(void)import_clear(fs, dir);
}

uint64_t store_snapshot_bytes(const struct store *s)
{
	double bytes = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->state != SEGMENT_FORMING)
			bytes += (double)seg->live *
				 (1 + ((double)space_index_bytes(seg) /
				       (double)seg->tail));
	return (uint64_t)(bytes * RESERVE_FACTOR);
}

uint64_t store_import_capacity(struct store *s)
{
	uint64_t on_disk = 0;

	/* A full node has more of its log in memory. */
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->state != SEGMENT_FORMING)
			on_disk += seg->durable;
	space_look(s);
	return s->space.sum.available + on_disk;
}

/* The import may fail. The node must then still be able to vote and compact. An
 * empty one erases the store of a node that has no vote, and gives back more
 * than it takes, so it may use the whole reserve. */
void store_import_claim(struct store *s, uint64_t bytes)
{
	const enum ballast_priority priority =
		bytes == 0 ? BALLAST_STATE : BALLAST_LOG;

	space_claim(s, bytes, priority);
	for (unsigned i = 1; i < IMPORT_INODES && s->space.lacks_inodes; i++)
		(void)space_free(s, 0, priority);
}

/* 0 or -errno. */
static int segment_begin(struct store_import *im)
{
	struct segment_header header = {
		.store_id = im->id,
		.number = im->number + 1,
		.started_ms = im->now_ms,
		.format = im->format,
		.compacted = true,
	};

	im->seg = segment_new(&header);
	im->path = segment_path(im->dir, header.number, SEGMENT_LOG);
	if (im->seg == NULL || im->path == NULL)
		return -ENOMEM;
	segment_writer_init(&im->writer, im->fs, im->path, im->seg);
	im->number++;
	return 0;
}

/* Segments are numbered from 1, and so are their manifests. */
static int make_manifest(const struct store_import *im, char *at)
{
	uint64_t *others = reallocarray(NULL, im->number, sizeof(*others));
	struct manifest m = {.number = im->number, .others = others};

	if (others == NULL)
		return -ENOMEM;
	for (uint64_t i = 1; i < im->number; i++)
		others[m.nothers++] = i;
	manifest_encode(at, &m, im->seg->seed);
	free(others);
	return 0;
}

/* Completes the segment, all of it synced. */
static int segment_end(struct store_import *im)
{
	char manifest[MANIFEST_SIZE];
	uint64_t records;
	int r;

	if (im->seg == NULL)
		return 0;
	r = make_manifest(im, manifest);
	if (r == 0)
		r = segment_writer_seal(&im->writer, manifest, im->now_ms);
	if (r != 0)
		return failed(im, r);
	r = segment_make_index_within(im->fs, im->dir, im->seg, im->sort_bytes,
				      &records, &im->seg->index);
	im->failed = r != 0;
	segment_end_writing(im);
	return r;
}

/* Takes one item in; its bytes are copied as they are. */
static int item_add(struct store_import *im, const char *at,
		    const struct stored_item *item)
{
	uint64_t offset;
	int r = 0;

	if (item_format(item) > im->format) {
		r = segment_end(im);
		if (r != 0)
			return r;
		im->format = item_format(item);
	}
	if (im->seg == NULL)
		r = segment_begin(im);
	if (r == 0)
		r = segment_writer_add(&im->writer, at, item, &offset);
	if (r != 0)
		return failed(im, r);
	return im->seg->tail >= im->segment_bytes ? segment_end(im) : 0;
}

int store_import_add(struct store_import *im, struct slice items)
{
	int r = 0;

	if (im->failed)
		return err_set(KV_EUSAGE,
			       "the snapshot import has already failed");
	while (items.len != 0 && r == 0) {
		struct stored_item item;

		if (!item_decode(items.data, items.len, &item) ||
		    !item_sound(items.data, &item) ||
		    (item.flags & ITEM_TOMBSTONE)) {
			im->failed = true;
			return err_set(KV_EDATA,
				       "a snapshot contains invalid items");
		}
		r = item_add(im, items.data, &item);
		items.data += item.size;
		items.len -= item.size;
	}
	return r;
}

static int write_format(struct store_import *im, uint64_t index, uint64_t term)
{
	const struct identity id = {.id = im->id,
				    .noted_format = im->format,
				    .replicated = true,
				    .base_index = index,
				    .base_term = term};
	char text[FORMAT_TEXT_MAX];

	return directory_replace(im->fs, im->dir, "kv.format", text,
				 directory_format(&id, im->number, text));
}

int store_import_finish(struct store_import *im, uint64_t index, uint64_t term)
{
	int r;

	if (im->failed)
		return err_set(KV_EUSAGE,
			       "the snapshot import has already failed");
	r = segment_end(im);
	if (r != 0)
		return r;
	/* All names must last before kv.format vouches for them. */
	r = fs_sync_dir(im->fs, im->dir);
	if (r == 0)
		r = write_format(im, index, term);
	return r == 0 ? 0 : failed(im, r);
}

/*
 * ---- putting an import in the place of the store ----
 *
 * A marker, DIR/kv.switch, makes it so: from the moment that it is on disk, the
 * store in DIR is the imported one, and whoever opens DIR completes the switch.
 * It tells how many segments the new store has; they are numbered from 1. Each
 * of its files is renamed from DIR/incoming to DIR, over an old one of that
 * name if there is one; all other segments, their indexes and spares in DIR are
 * the old store's and go. Every step may be repeated, so a crash at any of them
 * leaves something that can be completed; the marker goes last.
 */

#define MARKER_TEXT "kv-switch 1\nsegments %llu\n"
#define MARKER_MAX 96
#define SWITCH_BYTES ((uint64_t)128 << 10)

/* ---- what is there ---- */

/* Whether the file is the old store's, if the new one has that many segments.
 */
static bool is_replaced(const char *name, uint64_t segments)
{
	enum segment_file kind;
	uint64_t number;

	return (segment_name_parse(name, &number, &kind) &&
		(number == 0 || number > segments)) ||
	       segment_name_is_cache(name) || spare_name_parse(name, &number);
}

int import_clear(struct fs *fs, const char *dir)
{
	char *incoming = directory_path(dir, IMPORT_DIR);
	struct buf names = {0};
	int r = incoming == NULL ? -ENOMEM : fs_mkdir(fs, incoming);

	/* kv.format goes first: what is left is not taken for complete. */
	if (r == -EEXIST) {
		r = directory_unlink(fs, incoming, "kv.format");
		if (r == 0)
			r = fs_sync_dir(fs, incoming);
		if (r == -ENOENT)
			r = 0;
		if (r == 0)
			r = directory_list(fs, incoming, &names);
		NAMES_FOREACH (name, &names)
			if (r == 0)
				r = directory_unlink(fs, incoming, name);
		if (r == 0)
			r = fs_sync_dir(fs, incoming);
	}
	if (r == 0)
		r = fs_sync_dir(fs, dir);
	buf_release(&names);
	free(incoming);
	return r;
}

/* ---- the switch ---- */

static int move_all(struct fs *fs, const char *incoming, const char *dir,
		    uint64_t segments)
{
	char name[SEGMENT_NAME_MAX];
	int r = 0;

	for (uint64_t i = 1; i <= segments; i++) {
		for (enum segment_file kind = 0; kind < SEGMENT_FILES && r == 0;
		     kind++) {
			segment_name(name, i, kind);
			r = directory_move(fs, incoming, dir, name);
		}
	}
	return r == 0 ? directory_move(fs, incoming, dir, "kv.format") : r;
}

static int complete_switch(struct fs *fs, const char *dir, uint64_t segments)
{
	char *incoming = directory_path(dir, IMPORT_DIR);
	struct buf names = {0};
	int r = incoming == NULL ? -ENOMEM : 0;

	if (r == 0)
		r = move_all(fs, incoming, dir, segments);
	if (r == 0)
		r = directory_list(fs, dir, &names);
	NAMES_FOREACH (name, &names)
		if (r == 0 && is_replaced(name, segments))
			r = directory_unlink(fs, dir, name);
	if (r == 0)
		r = fs_sync_dir(fs, dir);
	if (r == 0)
		r = fs_sync_dir(fs, incoming);
	if (r == 0)
		r = directory_unlink(fs, dir, IMPORT_MARKER);
	if (r == 0)
		r = fs_sync_dir(fs, dir);
	buf_release(&names);
	free(incoming);
	return r == 0 ? 0
		      : err_sys(-r, "cannot replace the store in '%s'", dir);
}

static void marker_text(char *text, uint64_t segments, unsigned format)
{
	int n = snprintf(text, MARKER_MAX, MARKER_TEXT,
			 (unsigned long long)segments);

	snprintf(text + n, MARKER_MAX - (size_t)n, "sum %016llx\n",
		 (unsigned long long)segment_seed(segments, format));
}

int import_resume(struct fs *fs, const char *dir)
{
	char text[MARKER_MAX] = "", expected[MARKER_MAX];
	unsigned long long segments = 0;
	int r = directory_read(fs, dir, IMPORT_MARKER, text, sizeof(text) - 1);

	if (r != 0)
		return err_sys(-r, "cannot read '%s/%s'", dir, IMPORT_MARKER);
	(void)sscanf(text, MARKER_TEXT, &segments);
	marker_text(expected, segments, FORMAT_2);
	if (strcmp(text, expected) != 0)
		marker_text(expected, segments, FORMAT_1);
	if (strcmp(text, expected) == 0)
		return complete_switch(fs, dir, segments);
	return err_set(KV_EDAMAGED, "'%s/%s' is damaged", dir, IMPORT_MARKER);
}

int store_import_switch(const char *dir, struct fs *fs)
{
	char *incoming = directory_path(dir, IMPORT_DIR);
	struct buf names = {0};
	uint64_t number, segments = 0;
	enum segment_file kind;
	bool complete = false;
	char text[MARKER_MAX];
	int r = incoming == NULL ? -ENOMEM : 0;

	if (fs == NULL)
		fs = fs_posix();
	if (r == 0)
		r = directory_list(fs, incoming, &names);
	NAMES_FOREACH (name, &names) {
		segments += segment_name_parse(name, &number, &kind) &&
			    kind == SEGMENT_LOG;
		complete = complete || strcmp(name, "kv.format") == 0;
	}
	buf_release(&names);
	if (r != 0) {
		r = err_sys(-r, "cannot read '%s/%s'", dir, IMPORT_DIR);
	} else if (!complete) {
		r = err_set(KV_EUSAGE, "no complete snapshot import in '%s'",
			    dir);
	} else {
		/* Closing the old store may have refilled its ballast. */
		if (fs_is_shared(fs) && fs_room(fs, dir) < SWITCH_BYTES)
			(void)ballast_free(fs, dir, SWITCH_BYTES,
					   BALLAST_STATE);
		marker_text(text, segments, FORMAT_2);
		r = directory_replace(fs, dir, IMPORT_MARKER, text,
				      strlen(text));
		r = r == 0 ? complete_switch(fs, dir, segments)
			   : err_sys(-r, "cannot replace the store in '%s'",
				     dir);
	}
	free(incoming);
	return r;
}
