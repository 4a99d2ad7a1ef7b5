/*
 * capture.h - backs a store up: once, or continuously.
 */
#ifndef BACKUP_CAPTURE_H
#define BACKUP_CAPTURE_H

#include "backup/archive.h"
#include "cli/progress.h"

#include <stdatomic.h>

struct capture_options {
	const struct kv_options *where;
	bool new_base;	      /* even if changes could follow the archive */
	uint64_t heir;	      /* unless 0, the store has this ID: see
				 recorder_change_store() */
	bool follow;	      /* until *stop */
	uint64_t interval_ms; /* between files, when following */
	const atomic_bool *stop;
	struct progress_line *progress;
};

/*
 * The caller has the archive to itself, and has listed it. Without `follow`, it
 * returns when every write that was acknowledged before the call is durable in
 * the archive. With it, the same holds for the time of the stop, or it is
 * KV_ETIMEOUT during a base; and once the store has been reached, it is waited
 * for.
 *
 * 0 or KV_E... with err_text(). KV_EDAMAGED may mean that the backup is
 * complete, except for values that the store has lost.
 */
[[nodiscard]] int capture(struct archive *a, const struct capture_options *o);

/* The ID by which an archive knows the store; 0 if it has none. KV_EPERM, and
 * 0, if the user may not learn it. */
[[nodiscard]] int capture_identify(kv *db, uint64_t *id);

#endif
