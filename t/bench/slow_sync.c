/*
 * slow_sync.c - a slow disk, for LD_PRELOAD: every fsync() and fdatasync()
 * returns SYNC_DELAY_US microseconds later. Delays of several threads overlap,
 * as the requests to a network volume do.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static struct timespec delay;

__attribute__((constructor)) static void read_delay(void)
{
	const char *text = getenv("SYNC_DELAY_US");
	long us = text != NULL ? strtol(text, NULL, 10) : 0;

	delay = (struct timespec){us / 1000000, us % 1000000 * 1000};
}

static int sync_slowly(long call, int fd)
{
	int result = (int)syscall(call, fd), error = errno;
	struct timespec left = delay;

	while (nanosleep(&left, &left) != 0 && errno == EINTR)
		continue;
	errno = error;
	return result;
}

int fsync(int fd)
{
	return sync_slowly(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
	return sync_slowly(SYS_fdatasync, fildes);
}
