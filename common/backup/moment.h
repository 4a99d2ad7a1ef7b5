/*
 * moment.h - times and positions as users write and read them.
 */
#ifndef BACKUP_MOMENT_H
#define BACKUP_MOMENT_H

#include <stdint.h>

struct moment {
	enum {
		MOMENT_LATEST,
		MOMENT_TIME,
		MOMENT_POSITION,
		MOMENT_FILE,
		MOMENT_UNDO,
	} kind;
	uint64_t value; /* seconds since 1970, a version, or a file's number */
	uint64_t again; /* the later instant of a local time that has two; or 0
			 */
	bool is_relative; /* the time was counted back from now */
	/* Unless time_ms is 0, a state before the end of that file: see struct
	 * point in timeline.h. */
	uint64_t version, time_ms;
};

/* ISO 8601, "@SECONDS", "10 minutes ago", a position, "file:N", "undo:N" or
 * "now". 0, or KV_EUSAGE with err_text() naming `what`. */
int moment_parse(const char *what, const char *text, uint64_t now,
		 struct moment *out);

/* Settles a local time that occurs twice by *choice, which is then used up. 0,
 * or KV_EUSAGE with the two choices. */
int moment_choose(struct moment *m, unsigned *choice);

#define MOMENT_FILE_MARK "file:"
#define MOMENT_UNDO_MARK "undo:"

/* ISO 8601 in UTC. Returns `text`. */
#define TIME_TEXT_MAX 40u
const char *time_text(uint64_t seconds, char text[TIME_TEXT_MAX]);

#endif
