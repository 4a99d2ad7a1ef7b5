/*
 * fs_extent.c - see fs_extent.h.
 */
#include "fs/fs_extent.h"

#include "fs/fs_impl.h"

#include <sys/mman.h>
#include <unistd.h>

struct extent file_extent(struct file *f, const void *at, size_t len)
{
	if (f->ops->prefetch == fs_map_prefetch)
		return (struct extent){at, len};
	file_prefetch(f, at, len);
	return (struct extent){0};
}

void extent_prefetch(struct extent e)
{
	fs_map_prefetch(NULL, e.at, e.len);
}

/* Where an access would raise SIGBUS, MADV_POPULATE_READ fails instead. */
void extent_wait(struct extent e)
{
	size_t skew = (uintptr_t)e.at % (size_t)sysconf(_SC_PAGESIZE);

	if (e.len != 0)
		/* NOLINTNEXTLINE(performance-no-int-to-ptr): drops const */
		madvise((char *)(uintptr_t)e.at - skew, e.len + skew,
			MADV_POPULATE_READ);
}
