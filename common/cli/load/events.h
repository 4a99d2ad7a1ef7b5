/*
 * events.h - the format changes: the lines of kv-watch --json.
 */
#ifndef LOAD_EVENTS_H
#define LOAD_EVENTS_H

#include "cli/load/source.h"

struct event {
	enum kv_change_kind kind;
	uint64_t position;
	bool ends_commit;
	bool has_resumed; /* a reset replaces what an earlier run has printed */
	struct change change; /* its key is empty for a reset and an "at" */
};

/* Whether the input begins as a change stream: 1, 0 or KV_E... It consumes
 * nothing. */
int events_recognise(struct source *s);

/* 1 and an event that is valid until the next call; 0 at the end; or KV_E...
 * The key has the prefix of the options. */
int events_next(struct source *s, struct event *out);

/* Whether events_next() may have to read more input. */
bool events_need_input(const struct source *s);

#endif
