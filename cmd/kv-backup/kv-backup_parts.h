/*
 * kv-backup_parts.h - what the files of kv-backup share.
 */
#ifndef KV_BACKUP_PARTS_H
#define KV_BACKUP_PARTS_H

#include "backup/archive.h"
#include "backup/moment.h"
#include "backup/scope.h"
#include "cli/database.h"

enum action { BACK_UP, PRUNE, RESTORE, DUMP, LIST, LOG, VERIFY };

struct job {
	enum action action;
	const char *archive;
	struct kv_options where;
	struct database database;
	uint64_t interval_ms; /* 0: the default */
	uint64_t keep;	      /* seconds, if it prunes */
	struct moment at;
	unsigned choice;
	struct scope scope;
	struct slice name; /* of the scope, as it was typed */
	struct slice key;  /* of LOG */
	bool follow, new_base, prunes, selects, json, force, dry_run;
};

/* For archive_release(). */
struct archive job_archive(const struct job *job);

/* Descriptors, or -1. */
struct archive_lock {
	int dir, file;
};

/* Makes this the only writer. 0 or KV_E...; unlock() it in either case. */
int lock_for_writing(struct archive_lock *lock, const char *dir);
/* Waits until no other restore is saving an undo file. Errors as above. */
int lock_for_undo(struct archive_lock *lock, const char *dir);
/* Keeps pruning from removing files, where that is possible. */
struct archive_lock lock_for_reading(const char *dir);
void unlock(struct archive_lock *lock);
/* For the writer: removes the directory, unless it has a backup. */
void remove_unused(const struct archive_lock *lock, struct archive *a);
bool has_readers(const struct archive *a);

/* Takes a backup, prunes, or both. 0 or KV_E... with err_text(). */
int write_archive(const struct job *job);

/* Prints the name of the state that undoes it, if there is one; or for a dry
 * run the differences. Errors as above. */
struct out;
int restore_archive(const struct job *job, struct out *out);

/* These add a command to err_text(), and return `code`: the one that backs the
 * job's store up, and the job's restore with that --at and --choice. */
int advise_backup(const struct job *job, int code);
int advise_restore(const struct job *job, struct moment at, unsigned choice,
		   int code);

#endif
