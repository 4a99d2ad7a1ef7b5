/*
 * capture.h - reads the output of a command through pipes.
 *
 * A thread copies it, so that a slow reader of our own output holds up the
 * command, but not the renewal of its lease. The thread raises SIGCHLD when it
 * is done. A process then passes on what the command's daemons write, until
 * they close the pipes.
 */
#ifndef CLI_LOCK_CAPTURE_H
#define CLI_LOCK_CAPTURE_H

#include "base/slice.h"

#include <pthread.h>

/* After the command has exited, a child such as tee(1) has this long to close
 * the pipes. One that takes longer counts as a daemon. */
#define CAPTURE_LINGER_MS 1000U

enum capture_mode {
	CAPTURE_PASS,  /* prints both streams as they come */
	CAPTURE_GROUP, /* prints them at the end; they wait in a spool */
	/* Reads only standard output, until all descendants have closed it.
	 * Prints nothing, unless there is more than can be kept. */
	CAPTURE_HOLD,
};

struct capture;

/* Keeps the last `keep` bytes of each stream. A group is printed while
 * `printing` is locked. 0 or KV_E... with err_text(). */
int capture_new(struct capture **out, enum capture_mode mode, size_t keep,
		pthread_mutex_t *printing);
void capture_free(struct capture *c); /* NULL is allowed */

/* The pipe for the command's STDOUT_FILENO or STDERR_FILENO, or -1. */
int capture_writer(const struct capture *c, int fd);

/* Once the reaper has those pipes: in a new reaper, and in our process. */
void capture_forget_readers(struct capture *c);
void capture_start(struct capture *c);

/* The command has exited. */
void capture_finish(struct capture *c);
bool capture_is_done(const struct capture *c);

/* The rest is for a capture that is done. */

/* 0, or KV_E... with err_text(): output was lost. *broken: because its reader
 * has exited. */
int capture_result(const struct capture *c, bool *broken);

/* What is kept of STDOUT_FILENO or STDERR_FILENO. Sets *truncated if there was
 * more. */
struct slice capture_kept(const struct capture *c, int fd, bool *truncated);

/* A mutex for several processes, which the death of its owner unlocks. */
void printing_init(pthread_mutex_t *printing);
void printing_lock(pthread_mutex_t *printing);

#endif
