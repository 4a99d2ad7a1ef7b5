/*
 * scrub_pace.h - when the scrub reads its next piece, and how much.
 */
#ifndef STORE_SCRUB_PACE_H
#define STORE_SCRUB_PACE_H

#include "store/store_internal.h"

/* The bytes of the next piece; 0: none is due. */
uint64_t scrub_piece_due(struct store *s);

/* A piece has read `read` bytes from the disk, and got on by `progress`. */
void scrub_piece_ended(struct store *s, uint64_t read, uint64_t progress);

/* What is saved for the next owner. */
struct scrub_position {
	uint64_t number, at, piece_ms, piece_bytes, ended_ms, found, sum;
};

/* False: there is nothing to save. */
[[nodiscard]] bool scrub_position_get(const struct store *s,
				      struct scrub_position *p);
/* Any thread. It is not synced, and a failure is not reported. */
void scrub_position_save(struct fs *fs, const char *dir,
			 const struct scrub_position *p);

#endif
