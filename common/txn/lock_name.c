/*
 * lock_name.c - see lock_name.h.
 */
#include "txn/lock_name.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

constexpr size_t SLOTS_DIGITS = 5;

struct seat seat_read(struct slice name)
{
	const struct seat exclusive = {name, 1};
	const char *suffix;
	unsigned slots = 0;

	if (name.len <= SEAT_SUFFIX_BYTES)
		return exclusive;
	suffix = name.data + name.len - SEAT_SUFFIX_BYTES;
	if (suffix[0] != '\0' || suffix[1 + SLOTS_DIGITS] != ':')
		return exclusive;
	for (size_t i = 1; i <= SLOTS_DIGITS; i++) {
		if (suffix[i] < '0' || suffix[i] > '9')
			return exclusive;
		slots = (10 * slots) + (unsigned)(suffix[i] - '0');
	}
	name.len -= SEAT_SUFFIX_BYTES;
	return slots == SLOTS_ANY || (slots > 1 && slots <= SLOTS_MAX)
		       ? (struct seat){name, slots}
		       : exclusive;
}

struct slice seat_name(struct seat seat, struct slice holder, char *room)
{
	char suffix[2 * SEAT_SUFFIX_BYTES] = "";

	assert(seat.slots != 0 && seat.slots <= SLOTS_ANY);
	if (seat.slots == 1)
		return seat.lock;
	(void)snprintf(suffix + 1, sizeof(suffix) - 1, "%05u:%016" PRIx64,
		       seat.slots, XXH3_64bits(holder.data, holder.len));
	memcpy(mempcpy(room, seat.lock.data, seat.lock.len), suffix,
	       SEAT_SUFFIX_BYTES);
	return slice_of(room, seat.lock.len + SEAT_SUFFIX_BYTES);
}
