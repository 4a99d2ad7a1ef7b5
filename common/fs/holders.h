/*
 * holders.h - whether the holder of a lock in a plain directory is alive.
 *
 * Renewals are not stored, so a new server cannot tell how much of a lease is
 * left. Granting all of it again is safe. But on-demand servers may each last
 * less than a lease, and a dead holder would then keep its lock for ever.
 *
 * So a holder raises a random flag (flags.h), and names it in its identity. For
 * a holder without one, the servers note the time of the last renewal in
 * DIR/lock. Any server that does not keep that note erases it; see fs_lock().
 */
#ifndef FS_HOLDERS_H
#define FS_HOLDERS_H

#include "base/buf.h"
#include "fs/fs.h"

/* Raises a flag and appends its name to `holder`. Returns the descriptor that
 * keeps it up, or -1 if the directory has no reliable flags. */
int holders_announce(const char *dir, struct buf *holder);

/* Whether the holder had such a flag there, and it is down. */
bool holders_has_died(const char *dir, struct slice holder);

/* A server's view. */
struct holders {
	int dir; /* for the flags; -1: they are not reliable */
	uint64_t boot, device, inode;
	struct file *note;
	uint64_t unrenewed_ms; /* for at least so long before it was opened */
};

/* `fs` has the directory locked. What fails only leaves leases their time. */
void holders_open(struct holders *h, struct fs *fs, const char *dir);
void holders_close(struct holders *h);

/* The flag that is up for as long as the holder lives; 0: it has none here. */
off_t holders_flag(const struct holders *h, struct slice holder);
bool holders_is_dead(const struct holders *h, off_t flag);

/* Call it before acknowledging a renewal by a holder without a flag. */
void holders_note_renewal(struct holders *h);

#endif
