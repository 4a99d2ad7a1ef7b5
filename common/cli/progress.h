/*
 * progress.h - one line on a terminal that tells how far a long job is, how
 * fast it goes and, when the end is known, how long it still takes.
 *
 * Redrawn at most ten times a second; nothing at all is written unless the
 * descriptor is a terminal.
 */
#ifndef BASE_PROGRESS_H
#define BASE_PROGRESS_H

#include "base/buf.h"

#include <stdint.h>

struct progress_line {
	int fd;		     /* -1: not a terminal, stay silent */
	uint64_t total;	     /* bytes of input; 0: not known */
	uint64_t started_ms; /* monotonic */
	uint64_t drawn_ms;   /* monotonic; 0: nothing drawn yet */
	uint64_t quiet_ms;   /* nothing is drawn before this has elapsed */
};

/* fd -1: no terminal. */
void progress_begin(struct progress_line *p, int fd, uint64_t total);

/* The same for a job that is usually quick: it is shown only after half a
 * second. End it with progress_erase(). */
void progress_begin_quietly(struct progress_line *p, int fd);

/* For client_on_progress(); `progress` is a struct progress_line. */
void progress_on_keys(void *progress, uint64_t keys);

/* So many records, read from so many bytes of input, are done. */
void progress_update(struct progress_line *p, uint64_t records, uint64_t bytes);

/* Says in its place what is going on while no record is finished. */
void progress_say(struct progress_line *p, const char *text);

/* Draws the last state and ends the line. */
void progress_end(struct progress_line *p, uint64_t records, uint64_t bytes);

/* Removes the line, if one was drawn. */
void progress_erase(struct progress_line *p);

/* The line as it is after `elapsed_ms`, at most `width` columns, appended to
 * `line` without any control character. */
void progress_render(const struct progress_line *p, uint64_t records,
		     uint64_t bytes, uint64_t elapsed_ms, unsigned width,
		     struct buf *line);

#endif
