/*
 * io_wait.h - how long the process has been waiting for its disk.
 *
 * The file layer brackets every system call that a hung disk can block. Other
 * threads can then detect the hang while it lasts.
 *
 * Threads: any. No function blocks or changes errno.
 */
#ifndef FS_IO_WAIT_H
#define FS_IO_WAIT_H

#include <stdint.h>

/* Returns the argument for io_wait_end(). */
unsigned io_wait_begin(void);
void io_wait_end(unsigned slot);

/* The age of the oldest call in progress; 0 if there is none. */
uint64_t io_wait_longest_ms(void);

#endif
