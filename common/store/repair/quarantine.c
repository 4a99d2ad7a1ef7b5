/*
 * quarantine.c - the files of a store that does not open, moved out of the way
 * or deleted.
 *
 * Those that make a store of them (kv.switch, kv.format) go first: what a crash
 * leaves behind does not open as a store, and is moved again.
 */
#include "store/directory.h"
#include "store/store.h"

#include "base/buf.h"
#include "base/err.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define NUMBER_MAX 1000u

/* `to` is NULL to delete it. A missing file is no error. */
static int remove_file(struct fs *fs, const char *dir, const char *to,
		       const char *name)
{
	int r = to != NULL ? directory_move(fs, dir, to, name)
			   : directory_unlink(fs, dir, name);

	return to == NULL && r == -ENOENT ? 0 : r;
}

static int remove_all(struct fs *fs, const char *dir, const char *to)
{
	struct buf names = {0}; /* each with its NUL */
	int r = remove_file(fs, dir, to, IMPORT_MARKER);

	if (r == 0)
		r = remove_file(fs, dir, to, "kv.format");
	if (r == 0)
		r = fs_sync_dir(fs, dir);
	if (r == 0)
		r = directory_list(fs, dir, &names);
	NAMES_FOREACH (name, &names)
		if (r == 0 && store_owns_file(name))
			r = remove_file(fs, dir, to, name);
	if (r == 0 && to != NULL)
		r = fs_sync_dir(fs, to);
	if (r == 0)
		r = fs_sync_dir(fs, dir);
	buf_release(&names);
	return r;
}

/* DIR/damaged-N with the first N that is free. */
static int make_place(struct fs *fs, const char *dir, char *path, size_t size)
{
	int r = -EEXIST;

	for (unsigned i = 1; i < NUMBER_MAX && r == -EEXIST; i++) {
		snprintf(path, size, "%s/damaged-%u", dir, i);
		r = fs_mkdir(fs, path);
	}
	return r;
}

int store_quarantine(struct fs *fs, const char *dir, const char *also,
		     char *path, size_t size)
{
	int r = make_place(fs, dir, path, size);

	if (r == 0)
		r = remove_all(fs, dir, path);
	if (r == 0 && also != NULL)
		r = directory_move(fs, dir, path, also);
	return r == 0 ? 0
		      : err_sys(-r, "cannot quarantine the store in '%s'", dir);
}

int store_destroy(struct fs *fs, const char *dir)
{
	int r = remove_all(fs, dir, NULL);

	return r == 0 ? 0 : err_sys(-r, "cannot delete the store in '%s'", dir);
}
