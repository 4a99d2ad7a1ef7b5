/*
 * trim.h - gives back disk space that was allocated for writes that never came.
 *
 * The unused end of a segment becomes a hole. The file keeps its size, because
 * its header states it and readers may have all of it mapped. A hole that is
 * not made, or is lost in a crash, only costs space, so failures are ignored.
 *
 * Nothing is trimmed while space is tight: another program would take what is
 * freed.
 */
#ifndef STORE_TRIM_H
#define STORE_TRIM_H

#include <stdint.h>

struct segment;
struct store;

/* For a segment whose seal or final record is durable. Waits for the disk. */
void trim_segment(const struct segment *seg);

/* The size of the segment's file, less what was trimmed. */
uint64_t trim_disk_bytes(const struct segment *seg);

/* Leaves only what a short write needs of the spares and the ballast. */
void trim_before_close(struct store *s);

#endif
