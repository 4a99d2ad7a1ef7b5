/*
 * stream.h - presents the change stream of a store in Ceph, which has no feed,
 * as the steps that a recorder takes.
 *
 * The listing after a reset is a base. A position's stamp is the origin in its
 * cursor, which identifies the change log.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_STREAM_H
#define BACKUP_STREAM_H

#include "backup/recorder.h"
#include "txn/request.h"

struct stream {
	const struct recorder *recorder;
	uint64_t id;		 /* of the store */
	struct feed_position at; /* the highest position so far */
	uint64_t time_ms;	 /* of the last commit */
	struct entry entry;	 /* of the last step */
	bool in_base;
	bool in_commit;	   /* its last change is yet to come */
	bool has_position; /* exactly the commits up to `at` have come */
};

/* KV_EUSAGE: the store has no change log. KV_EDATA: the recorder's archive is
 * another store's. KV_EPERM: see stream_check_rights(). */
[[nodiscard]] int stream_open(struct stream *s, kv *db, uint64_t id,
			      const struct recorder *r);

/* KV_EPERM if the user may not read all keys: a change stream would silently
 * leave the others out. */
[[nodiscard]] int stream_check_rights(kv *db);

/* Translates a change that arrived at `now_ms`, or NULL for a heartbeat. The
 * step borrows from the change and the stream. */
[[nodiscard]] int stream_take(struct stream *s, const struct reply *change,
			      uint64_t now_ms, struct recorder_step *step);

/* Gets each step; it may use the kv. `step` is NULL if the server only showed
 * that it is alive. A result other than 0 ends the stream and is returned. */
typedef int stream_step_fn(void *arg, struct recorder_step *step);

/* Reads from any front end until `fn` or an error ends it. `after` is NULL for
 * a base. Some step reports a position of at least `goal` without delay. */
[[nodiscard]] int stream_read(struct stream *s, kv *db,
			      const struct feed_position *after, uint64_t goal,
			      stream_step_fn *fn, void *arg);

/* A change stream has no locks, so the delays of its jobs are looked up. `jobs`
 * collects the entries that may be jobs. The second adds their delays to the
 * recorder's file, and empties it. */
void stream_note_job(struct buf *jobs, const struct entry *e);
[[nodiscard]] int stream_add_delays(struct buf *jobs, kv *db,
				    struct recorder *r);

#endif
