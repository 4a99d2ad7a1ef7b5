/*
 * kv-backup_parts.h - what the files of kv-backup share.
 */
#ifndef KV_BACKUP_PARTS_H
#define KV_BACKUP_PARTS_H

#include "backup/archive.h"
#include "backup/moment.h"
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
	const char *at_text; /* or NULL */
	unsigned choice;
	struct slice prefix, key;
	bool follow, new_base, prunes, selects, json, force;
};

/* For archive_release(). */
struct archive job_archive(const struct job *job);

/* Descriptors, or -1. */
struct archive_lock {
	int dir, file;
};

/* Makes this the only writer. 0 or KV_E...; unlock() it in either case. */
int lock_for_writing(struct archive_lock *lock, const char *dir);
/* Keeps pruning from removing files, where that is possible. */
struct archive_lock lock_for_reading(const char *dir);
void unlock(struct archive_lock *lock);
/* For the writer: removes the directory, unless it has a backup. */
void remove_unused(const struct archive_lock *lock, struct archive *a);
bool has_readers(const struct archive *a);

/* Takes a backup, prunes, or both. `owner` as in struct archive. 0 or KV_E...
 * with err_text(). */
int write_archive(const struct job *job, uid_t owner);

/* Prints the moment that undoes it, if there is one. Errors as above. */
struct out;
int restore_archive(const struct job *job, struct out *out);

#endif
