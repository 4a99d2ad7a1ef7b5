/*
 * directory.h - a store's directory: its identity (kv.format) and small files.
 */
#ifndef STORE_DIRECTORY_H
#define STORE_DIRECTORY_H

#include "segment/segment.h"
#include "store/store.h"

#define STORE_MARK "kv.mark"
#define FLOOR_PREFIX "expired."
#define FLOOR_DIGITS 16u
#define IMPORT_DIR "incoming"
#define IMPORT_MARKER "kv.switch"
#define SALVAGE_MARKER "kv.salvage" /* the store is incomplete */

/* What kv.format says. Only least_manifest and noted_format change while the
 * store is open. */
struct identity {
	uint64_t id;
	unsigned format; /* when opened; 1 only if the store is read-only */
	unsigned noted_format; /* now; 0: FORMAT_DEFAULT */
	bool replicated, registers;
	uint64_t least_manifest; /* the newest when kv.format was written */
	/* Where the log began: behind an entry of a snapshot, or 0. */
	uint64_t base_index, base_term;
};

/* "DIR/name"; NULL: out of memory. */
char *directory_path(const char *dir, const char *name);
/* File operations by name; 0 or -errno. _read reads at most `size` bytes and
 * adds no NUL. _move ignores a missing file, which an earlier try has moved. */
[[nodiscard]] int directory_open(struct fs *fs, const char *dir,
				 const char *name, int flags,
				 struct file **out);
[[nodiscard]] int directory_read(struct fs *fs, const char *dir,
				 const char *name, void *to, size_t size);
[[nodiscard]] int directory_stat(struct fs *fs, const char *dir,
				 const char *name, struct fs_identity *id);
[[nodiscard]] int directory_replace(struct fs *fs, const char *dir,
				    const char *name, const char *bytes,
				    size_t size);
int directory_unlink(struct fs *fs, const char *dir, const char *name);
int directory_move(struct fs *fs, const char *dir, const char *to,
		   const char *name);

/* Appends the names of all files, each with its NUL; 0 or -errno. */
[[nodiscard]] int directory_list(struct fs *fs, const char *dir,
				 struct buf *names);
#define NAMES_FOREACH(name, names)                                    \
	for (const char *(name) = (names)->data;                      \
	     (name) != NULL && (name) < (names)->data + (names)->len; \
	     (name) += strlen(name) + 1)

/* Makes the directory if asked to, refuses somebody else's; and,
 * once it is locked, reads or makes kv.format. */
[[nodiscard]] int directory_prepare(struct fs *fs, const char *dir,
				    const struct store_options *options);
[[nodiscard]] int directory_identify(struct store *s, bool has_segments);
/* Unlinks the named files, each name with its NUL, if they exist. */
[[nodiscard]] int directory_remove(struct store *s, const struct buf *names);

/* The text of kv.format with that newest manifest. Returns its length. */
#define FORMAT_TEXT_MAX 192
size_t directory_format(const struct identity *id, uint64_t manifest,
			char text[FORMAT_TEXT_MAX]);
/* Has kv.format tell that there is that manifest: for the first segment of a
 * store, of a log behind a snapshot, and of a format. Any thread. 0 or -errno.
 */
[[nodiscard]] int directory_note_manifest(struct store *s, uint64_t manifest,
					  unsigned format);

/* Whether the name is the prefix and 16 hexadecimal digits, and their value. */
bool numbered_name_parse(const char *name, const char *prefix, uint64_t *n);

/* The marker of history.has_readers, whatever its number. */
#define READERS_PREFIX "followed."

/* After opening: assumes readers if the store is too old to have noted them. */
void store_infer_readers(struct store *s, bool is_new);

#define STORE_SCRUB_FILE "kv.scrub" /* see repair/scrub_pace.c */

/* The marker of history.backed_up. */
#define BACKUP_PREFIX "backup."

/* Markers of the times at which many keys expire; see compact/survey.c. */
#define SURVEY_PREFIX "survey."

/* The last compaction has removed all its victims. The number is the seed of
 * the segment that it wrote. */
#define COMPACTED_PREFIX "compacted."

/* What a node knows of the members; see coord/primary/primary_members.c. */
#define COMMITTED_PREFIX "committed."
#define REMOVED_PREFIX "removed."

/* Whether the name is that of a reader's marker, which then takes effect. */
bool store_note_marker(struct store *s, const char *name);
/* Looks for the markers that snapshots have left since the store was opened. */
bool store_finds_new_readers(struct store *s);

/* marker.c: a marker is an empty file with such a name. Moving one adds it
 * durably, and then removes those with the prefix and a lower number. False: it
 * could not be created. */
bool directory_add_marker(struct store *s, const char *prefix, uint64_t n);
bool directory_has_marker(const struct store *s, const char *prefix,
			  uint64_t n);
bool directory_move_marker(struct store *s, const char *prefix, uint64_t n);
[[nodiscard]] int directory_remove_markers(struct store *s, const char *prefix,
					   uint64_t below);

/* Whether the file name is that of an expiry floor, and its time. */
bool expiry_floor_parse(const char *name, uint64_t *ms);

/* Notes that all of a segment before `end` is on disk, for the next
 * owner. Any thread that flushes. */
void store_mark(struct store *s, const struct segment *seg, uint64_t end);
void store_sync_mark(struct store *s);
/* What was noted last: mark->next is the segment. Zeros: nothing is known. */
void store_read_mark(const struct store *s, struct segment_seal *mark);

#endif
