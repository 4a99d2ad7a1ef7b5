/*
 * role.h - what the process that has a store open does for it. Each has one
 * role (store_options.role), and code tests the duty instead of the role.
 */
#ifndef STORE_ROLE_H
#define STORE_ROLE_H

#include "store/store.h"

enum upkeep {
	UPKEEP_NONE,
	UPKEEP_IN_PLACE,   /* between requests, and in store_maintain() */
	UPKEEP_BACKGROUND, /* at the owner's ticks, and in tasks */
};

struct duties {
	bool writes;
	/* It comes for a few requests, syncs each in place, and has no thread
	 * for background work. */
	bool is_program;
	bool loads_lazily; /* requests load the keys that they need: demand.h */
	/* Without a tombstone, it raises the floor: demand/expiry_floor.c. */
	enum upkeep logs_expiry;
	/* It keeps history by default. Otherwise history stays only for a
	 * backup's marker, or if the directory remembers a size for it. */
	bool keeps_history;
	/* For searches. A reader does so if it may write to the directory. */
	bool saves_index;
	bool makes_spares;
	enum upkeep compacts;
};

const struct duties *role_duties(enum store_role role);

#endif
