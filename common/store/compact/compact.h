/*
 * compact.h - compaction, for task.c and for closing.
 */
#ifndef STORE_COMPACT_H
#define STORE_COMPACT_H

#include "store/access/access.h"

/* compact.c: one step of compaction. _begin says whether there is one now;
 * _run does it, on any thread; _end (after a _run that succeeded) brings the
 * outcome into the store. */
bool compact_begin(struct store *s);
[[nodiscard]] int compact_run(struct store *s);
void compact_end(struct store *s);
void compact_abandon(struct store *s); /* gives up what is not yet in use */
/* victims.c: what is worth compacting; how many of at most max. */
size_t compact_choose(struct store *s, struct segment **victims, size_t max);
/* The size of a segment that compaction has copied so many bytes to, at most.
 */
uint64_t compact_copied_size(uint64_t bytes);
/* About the most that compacting these segments writes. */
uint64_t compact_output_size(struct segment *const *victims, size_t n);
/* Whether there are so many small segments that it would merge some. */
bool compact_wants_merge(const struct store *s);

/* By how many of the largest segments the log exceeds its bound. */
uint64_t compact_backlog(const struct store *s);

/* survey.c, for a store opened on demand: lets background work compact, if that
 * is due, until survey_end(). No request may come in between. */
[[nodiscard]] int survey_begin(struct store *s);
void survey_end(struct store *s);
/* When a writer closes: arranges surveys for the times when keys expire. */
void survey_schedule(struct store *s);

#endif
