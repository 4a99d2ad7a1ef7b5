/*
 * audit.h - limits the rate of audit log entries without losing any silently.
 *
 * A source is a kind of entry, a user and a host. In one second, the first few
 * entries of a source are logged in full. The others are counted, and one line
 * reports their number when the second is over. So a flood from one source
 * neither fills the disk nor hides another source.
 *
 * Threads: inside the gate, except for audit_is_due().
 */
#ifndef SERVE_AUDIT_H
#define SERVE_AUDIT_H

#include <stdatomic.h>
#include <stdint.h>

#define AUDIT_LINES_MAX 5u    /* of one source, in a second */
#define AUDIT_SOURCES_MAX 32u /* in a second */
#define AUDIT_SOURCE_MAX 192u /* bytes of its description */

typedef void audit_log_fn(void *arg, const char *line);

struct audit_source {
	char text[AUDIT_SOURCE_MAX];
	uint64_t entries;
};

/* Begins as zeros. */
struct audit {
	_Atomic uint64_t due_ms; /* end of the current second; 0: none */
	struct audit_source sources[AUDIT_SOURCES_MAX];
	unsigned nsources;
	uint64_t others; /* anonymous entries of sources that did not fit */
};

/* Whether to log the entry in full; if not, it was counted. `kind` is a plural
 * noun, `user` is NULL without authentication, and `address` may end in a port.
 */
bool audit_admit(struct audit *a, const char *kind, const char *user,
		 const char *address);

/* Whether it is time for audit_flush(), or with `stopping`, whether that has
 * anything to do. */
bool audit_is_due(const struct audit *a, bool stopping);

/* Logs the counts, and ends the current second. */
void audit_flush(struct audit *a, audit_log_fn *log, void *arg);

#endif
