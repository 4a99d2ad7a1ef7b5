/*
 * spares.h - files that are ready to become segments, so that no write waits
 * for one to be allocated. They reserve nothing: space.c counts them as free.
 */
#ifndef STORE_SPARES_H
#define STORE_SPARES_H

#include "segment/group.h"

#define STORE_SPARES 3

struct store;

struct spares {
	struct spare list[STORE_SPARES]; /* open, and fully allocated */
	unsigned n;
	/* Deleted ones. Closing one waits for the disk, so a task does. */
	struct file *shed[STORE_SPARES];
	unsigned nshed;
};

void spares_release(struct spares *spares);
uint64_t spares_bytes(const struct spares *spares);

/* The size of the one that a segment of `need` bytes would get; 0: none. */
uint64_t spares_size_for(const struct store *s, uint64_t need);
/* Gives that one, if any, to a group that opens a segment. */
void spares_take(struct store *s, struct group *g, uint64_t need);
/* Keeps or deletes the file; *spare is empty then. */
void spares_give_back(struct store *s, struct spare *spare);

/* Deletes all but `keep`, and leaves it to tasks to free their blocks. */
void spares_shed(struct store *s, unsigned keep);
/* Deletes all at once, and returns their bytes. */
uint64_t spares_delete(struct store *s);

/* The size of the one that should be made next; 0: none. */
uint64_t spares_wanted(struct store *s);
/* How many of the segments that go now should become spares. */
unsigned spares_to_recycle(const struct store *s);

#endif
