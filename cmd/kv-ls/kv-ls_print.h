/*
 * kv-ls_print.h - prints entries, in their order or by size.
 */
#ifndef CMD_KV_LS_PRINT_H
#define CMD_KV_LS_PRINT_H

#include "ops/level.h"

#include "cli/out.h"

/* Of listing_add(): the limit is reached. */
#define LISTING_FULL 1

struct listing {
	struct out *out;
	bool is_long, json, null, by_size;
	bool for_people; /* aligned, with units and a header */
	size_t hidden;	 /* bytes of each name: its database */
	uint64_t limit;	 /* 0: none */

	uint64_t printed;
	bool has_damage;
	struct kept {
		struct level_entry entry;
		char *name;
	} *kept; /* to be sorted */
	size_t nkept, cap, kept_bytes;
};

/* For struct level. */
int listing_add(void *listing, const struct level_entry *e);

/* Frees what is kept, and prints it if `result` is 0. */
int listing_end(struct listing *l, int result);

#endif
