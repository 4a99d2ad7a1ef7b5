/*
 * turn.h - waits for a directory that another process has locked.
 *
 *	turn_begin(&t, dir, writes, timeout_ms);
 *	while (!(turn_has_come(&t) && try()) && turn_wait(&t))
 *		;
 *	turn_end(&t);
 *
 * Writers get it in order of arrival, after any server that is starting. The
 * order only advises: fs_lock() decides who owns the store.
 */
#ifndef FS_TURN_H
#define FS_TURN_H

#include <stdint.h>
#include <sys/types.h>

struct turn {
	const char *path; /* NULL: it only keeps the time */
	int dir;	  /* for fs/flags.h; or -1 */
	bool writes;
	unsigned timeout_ms;
	uint64_t began_ms, deadline_ms;
	off_t ticket;	   /* 0: none yet */
	off_t period;	   /* in which it was last raised */
	off_t ahead;	   /* about so many writers */
	uint64_t owner_ns; /* when DIR/lock was last written */
};

void turn_begin(struct turn *t, const char *dir, bool writes,
		unsigned timeout_ms);
bool turn_has_come(struct turn *t);
/* Pauses. False: the directory has made no progress for the timeout. */
bool turn_wait(struct turn *t);
void turn_end(struct turn *t);

/* Whether a writer or a server waits for the directory. */
bool turn_is_awaited(const char *dir);

#endif
