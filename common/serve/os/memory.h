/*
 * memory.h - how much memory the system allows this process, and giving freed
 * memory back to it.
 *
 * Threads: any.
 */
#ifndef SERVE_OS_MEMORY_H
#define SERVE_OS_MEMORY_H

#include <stddef.h>

/* The machine's memory, or the lowest limit of the process's cgroup and its
 * ancestors (v1 and v2) if that is less. /proc and /sys are looked for below
 * `root`, which is "" except in tests. Unreadable files are ignored. */
size_t memory_available(const char *root);

/* Makes free() return blocks to the system at once if they are large for a
 * process with this limit. Call it before starting threads. */
void allocator_tune(size_t limit);

/* Returns the free pages within the heap. */
void allocator_trim(void);

#endif
