/*
 * archive.h - an archive's directory: its numbered files, and how one is added.
 *
 * A file gets its name when it is complete and durable, and never changes.
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_ARCHIVE_H
#define BACKUP_ARCHIVE_H

#include "backup/file/merger.h"
#include "backup/file/volume.h"

#define ARCHIVE_TEMPORARY ".tmp"

/* In this order within one number. */
enum member_kind {
	MEMBER_CHANGES,
	MEMBER_BASE,
	MEMBER_PRUNED,
	/* These have numbers of their own; see undo.h. */
	MEMBER_UNDO,
	MEMBER_UNDO_PRUNED,
};

struct archive_member {
	uint64_t number;
	enum member_kind kind;
};

struct archive {
	/* The caller's. */
	struct fs *fs;
	const char *dir;
	const char *spool_dir;
	size_t sort_bytes, fan_in; /* SORTER_BYTES, MERGER_FAN_IN */
	uint64_t (*now_ms)(void);  /* the host's wall clock */
	uint64_t boot;	    /* identifies its monotonic clock; 0: unknown */
	unsigned choice;    /* among the states of an ambiguous moment; or 0 */
	uid_t owner;	    /* of new files, if root writes them; or 0 */
	void (*warn)(void); /* reports err_text() */
	/* Whether a reader that has listed the archive is at work; or NULL. */
	bool (*is_read)(const struct archive *a);

	struct packer packer;
	/* As of archive_list(): the bases and changes that are not pruned,
	 * oldest first. */
	struct archive_member *members;
	size_t count;
	uint64_t pruned; /* the base before which all is pruned, or 0 */
	/* The files outside the history, in order. */
	struct archive_member *undos;
	size_t nundos;
};

void archive_release(struct archive *a);

/* Creates the directory if need be. KV_EUSAGE: it holds something else. */
[[nodiscard]] int archive_create(struct archive *a);
/* Removes what a crash left. Only while no other writer is at work. */
[[nodiscard]] int archive_clean(struct archive *a);

[[nodiscard]] int archive_list(struct archive *a);
/* The same, but KV_EDATA if there is no backup. */
[[nodiscard]] int archive_list_some(struct archive *a);

/* Opens the file and reads its summary. Release *v whatever it returns. */
[[nodiscard]] int archive_open(struct archive *a, struct archive_member m,
			       struct volume *v);
[[nodiscard]] int archive_summary(struct archive *a, struct archive_member m,
				  struct summary *out);
/* The same as archive_open(), and reads its directory. */
[[nodiscard]] int archive_read(struct archive *a, struct archive_member m,
			       struct volume *v);

/* Begins a file with this summary, which may still change. Committing or
 * aborting releases it; aborting one that is released does nothing. */
[[nodiscard]] int archive_begin(struct archive *a, const struct summary *s,
				struct volume *v);
[[nodiscard]] int archive_commit(struct archive *a, struct volume *v);
void archive_abort(struct archive *a, struct volume *v);

/* The user who owns all listed backups; otherwise 0. */
uid_t archive_find_owner(const struct archive *a);

/* Writes what the merger has into a base that was begun, and counts its
 * entries and lost values in the summary. */
[[nodiscard]] int archive_fill_base(struct volume *v, struct merger *m);
/* It adds its runs to a file that was begun. */
struct sorter archive_sorter(const struct archive *a, struct volume *v);
struct merger archive_merger(struct archive *a, const char *spool_dir);

/* Durably creates an empty file, unless it exists; and removes any file. */
[[nodiscard]] int archive_mark(const struct archive *a,
			       struct archive_member m);
[[nodiscard]] int archive_remove(const struct archive *a,
				 struct archive_member m, const char *extra);

/* Durably prunes all files before the base of that number, and removes them
 * unless the archive is being read. */
[[nodiscard]] int archive_remove_before(struct archive *a, uint64_t number);

/* The file's path, followed by `extra`; the caller frees it. NULL: no memory.
 */
char *archive_path(const struct archive *a, struct archive_member m,
		   const char *extra);

/* Durably replaces the member by a copy of the file at `source`. */
[[nodiscard]] int archive_import(struct archive *a, struct archive_member m,
				 const char *source);

bool archive_has(const struct archive *a, uint64_t number);

/* KV_EDAMAGED, with the file's name. */
int archive_missing(const struct archive *a, uint64_t number);

#endif
