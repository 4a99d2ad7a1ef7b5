/*
 * all_members.h - the outermost members of many JSON objects, for --columns
 * '*'.
 */
#ifndef KV_SEARCH_ALL_MEMBERS_H
#define KV_SEARCH_ALL_MEMBERS_H

#include "base/arena.h"
#include "base/buf.h"

/* Starts as zeros. */
struct all_members {
	struct slice *names; /* as they are written, with their escapes */
	size_t n;
	size_t widest; /* members of one object */
	uint64_t values;
	bool is_closed; /* a new name is an error */
	struct buf row; /* the names of the current object */
	struct arena memory;
};

/* The names are in the order of the widest object, since rows of a sheet lack
 * their empty numbers. Each other name follows the one that it followed there.
 * KV_ETOOBIG, KV_EDATA, KV_ENOMEM. */
int all_members_note(struct all_members *all, struct slice value);
void all_members_release(struct all_members *all);

#endif
