/*
 * fs_pool.c - the descriptors of unpinned files; see file_unpin() in fs.h.
 *
 * A descriptor is idle while its file is unpinned, no operation uses it, and
 * nothing written through it awaits a sync: a write and its sync must use the
 * same descriptor, to which the kernel reports a failed writeback. The pool
 * keeps the most recently used idle descriptors and closes the others.
 */
#include "fs/fs_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void unlist(struct fs_pool *pool, const struct descriptor *d)
{
	unsigned kept = 0;

	for (unsigned i = 0; i < pool->nidle; i++)
		if (pool->idle[i] != d)
			pool->idle[kept++] = pool->idle[i];
	pool->nidle = kept;
}

static void close_oldest(struct fs_pool *pool)
{
	struct descriptor *d = pool->idle[0];
	struct stat st;

	unlist(pool, d);
	if (fstat(d->fd, &st) != 0)
		return; /* it could not be recognised again */
	d->device = st.st_dev;
	d->inode = st.st_ino;
	close(d->fd);
	d->fd = -1;
}

static void list_if_idle(struct descriptor *d)
{
	struct fs_pool *pool = d->pool;

	unlist(pool, d);
	if (d->fd < 0 || d->path == NULL || d->users != 0 ||
	    d->synced != d->writes)
		return;
	if (pool->nidle == FS_IDLE_MAX)
		close_oldest(pool);
	pool->idle[pool->nidle++] = d;
}

static int reopen(struct descriptor *d)
{
	struct fs_pool *pool = d->pool;
	struct stat st;
	int fd = pool->reopen(pool, d->path, d->flags);

	while ((fd == -EMFILE || fd == -ENFILE) && pool->nidle != 0) {
		close_oldest(pool);
		fd = pool->reopen(pool, d->path, d->flags);
	}
	if (fd < 0)
		return fd == -ENOENT ? -ESTALE : fd;
	if (fstat(fd, &st) != 0 || st.st_dev != d->device ||
	    st.st_ino != d->inode) {
		close(fd);
		return -ESTALE;
	}
	d->fd = fd;
	return 0;
}

int descriptor_take(struct descriptor *d, uint64_t *writes)
{
	int r;

	pthread_mutex_lock(&d->pool->mutex);
	r = d->fd < 0 ? reopen(d) : 0;
	if (r == 0) {
		d->users++;
		unlist(d->pool, d);
		r = d->fd;
	}
	if (writes != NULL)
		*writes = d->writes;
	pthread_mutex_unlock(&d->pool->mutex);
	return r;
}

void descriptor_return(struct descriptor *d, bool wrote, uint64_t synced)
{
	pthread_mutex_lock(&d->pool->mutex);
	d->users--;
	d->writes += wrote;
	if (synced > d->synced)
		d->synced = synced;
	list_if_idle(d);
	pthread_mutex_unlock(&d->pool->mutex);
}

static void set_path(struct descriptor *d, char *path)
{
	pthread_mutex_lock(&d->pool->mutex);
	free(d->path);
	d->path = path;
	list_if_idle(d);
	pthread_mutex_unlock(&d->pool->mutex);
}

void descriptor_unpin(struct descriptor *d, const char *path)
{
	char *copy = strdup(path);

	if (copy != NULL)
		set_path(d, copy);
}

int descriptor_pin(struct descriptor *d)
{
	int fd = descriptor_take(d, NULL);

	if (fd < 0)
		return fd;
	set_path(d, NULL);
	descriptor_return(d, false, 0);
	return 0;
}

void descriptor_close(struct descriptor *d)
{
	set_path(d, NULL);
	if (d->fd >= 0)
		fs_close_gradually(d->fd);
}

bool fs_pool_drain(struct fs_pool *pool)
{
	bool any;

	pthread_mutex_lock(&pool->mutex);
	any = pool->nidle != 0;
	while (pool->nidle != 0)
		close_oldest(pool);
	pthread_mutex_unlock(&pool->mutex);
	return any;
}
