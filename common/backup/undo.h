/*
 * undo.h - the keys that a store had before a restore changed them.
 *
 * An undo file is a full backup of the restore's scope. It is no part of the
 * archive's history, because the store may be a copy of the archive's own. Its
 * number is never used again, so "undo:N" always means the same state.
 *
 * Functions need archive_list(), and return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_UNDO_H
#define BACKUP_UNDO_H

#include "backup/archive.h"
#include "backup/scope.h"
#include "cli/progress.h"

struct undo_request {
	kv *db;
	uint64_t id;	   /* of the store */
	const char *store; /* its directory or address, for people */
	struct scope scope;
	bool takes_damage; /* otherwise a damaged value is KV_EDAMAGED */
	struct progress_line *progress;
};

/* Durably adds the next undo file. Only one process at a time may call it. */
[[nodiscard]] int undo_save(struct archive *a, const struct undo_request *req,
			    uint64_t *number);

struct undo {
	struct archive archive; /* its history is that one file */
	struct summary summary;
	uint64_t bytes;
	struct buf store, prefix;
	struct scope scope;
};

/* KV_EDATA: there is no such file. Close it whatever this returns. */
[[nodiscard]] int undo_open(struct undo *u, const struct archive *a,
			    uint64_t number);
void undo_close(struct undo *u);

/* Removes those that were saved until then, by the backup host's clock. */
[[nodiscard]] int undo_prune(struct archive *a, uint64_t until_ms);

#endif
