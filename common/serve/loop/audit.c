/*
 * audit.c - see audit.h.
 */
#include "serve/loop/audit.h"

#include "base/clock.h"
#include "base/err.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define PERIOD_MS 1000u

/* NULL: the table is full. */
static struct audit_source *find_source(struct audit *a,
					const struct audit_source *wanted)
{
	for (unsigned i = 0; i < a->nsources; i++)
		if (strcmp(a->sources[i].text, wanted->text) == 0)
			return &a->sources[i];
	if (a->nsources == AUDIT_SOURCES_MAX)
		return NULL;
	a->sources[a->nsources] = *wanted;
	return &a->sources[a->nsources++];
}

bool audit_admit(struct audit *a, const char *kind, const char *user,
		 const char *address)
{
	const char *port = strrchr(address, ':');
	int host = (int)(port != NULL ? (size_t)(port - address)
				      : strlen(address));
	struct audit_source wanted = {0}, *source;

	if (user != NULL)
		(void)snprintf(wanted.text, sizeof(wanted.text),
			       "%s by '%s' at %.*s", kind, user, host, address);
	else
		(void)snprintf(wanted.text, sizeof(wanted.text), "%s from %.*s",
			       kind, host, address);
	if (a->due_ms == 0)
		a->due_ms = clock_monotonic_ms() + PERIOD_MS;
	source = find_source(a, &wanted);
	if (source != NULL)
		return ++source->entries <= AUDIT_LINES_MAX;
	/* A user's name is never left out. */
	a->others += user == NULL;
	return user != NULL;
}

bool audit_is_due(const struct audit *a, bool stopping)
{
	uint64_t due_ms =
		atomic_load_explicit(&a->due_ms, memory_order_relaxed);

	return due_ms != 0 && (stopping || clock_monotonic_ms() >= due_ms);
}

static void log_count(uint64_t count, const char *source, audit_log_fn *log,
		      void *arg)
{
	log_printf(log, arg, "audit: %" PRIu64 " more %s in the last second",
		   count, source);
}

void audit_flush(struct audit *a, audit_log_fn *log, void *arg)
{
	for (unsigned i = 0; i < a->nsources; i++)
		if (a->sources[i].entries > AUDIT_LINES_MAX)
			log_count(a->sources[i].entries - AUDIT_LINES_MAX,
				  a->sources[i].text, log, arg);
	if (a->others != 0)
		log_count(a->others, "entries from other hosts", log, arg);
	a->nsources = 0;
	a->others = 0;
	a->due_ms = 0;
}
