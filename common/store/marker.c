/*
 * marker.c - empty files whose names hold a number; see directory.h. Programs
 * that share the directory's lock can write them without disturbing each other.
 */
#include "store/store_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

int directory_remove_markers(struct store *s, const char *prefix,
			     uint64_t below)
{
	struct buf names = {0}, old = {0};
	int r = directory_list(s->fs, s->dir, &names);
	uint64_t n;

	NAMES_FOREACH (name, &names)
		if (numbered_name_parse(name, prefix, &n) && n < below)
			buf_append(&old, name, strlen(name) + 1);
	if (buf_failed(&old))
		r = -ENOMEM;
	r = r == 0 ? directory_remove(s, &old)
		   : err_sys(-r, "cannot read '%s'", s->dir);
	buf_release(&old);
	buf_release(&names);
	return r;
}

bool directory_move_marker(struct store *s, const char *prefix, uint64_t n)
{
	struct file *f = NULL;
	char *path;
	int r;

	if (asprintf(&path, "%s/%s%016" PRIx64, s->dir, prefix, n) < 0)
		return false;
	r = fs_open(s->fs, path, FS_WRITE | FS_CREATE, &f);
	file_close(f);
	free(path);
	if ((r != 0 && r != -EEXIST) || fs_sync_dir(s->fs, s->dir) != 0)
		return false;
	(void)!directory_remove_markers(s, prefix, n);
	return true;
}

void store_note_reader(struct store *s)
{
	if (!s->history.has_readers && !s->options.on_demand &&
	    !s->options.read_only)
		(void)directory_move_marker(s, READERS_PREFIX, 0);
	s->history.has_readers = true;
	s->work.tidy.is_on = false;
}

bool store_has_readers(const struct store *s)
{
	return s->history.has_readers;
}

/* Exactly the releases that note readers write STORE_SCRUB_FILE. A new store
 * gets an empty one; if that fails or is lost, it merely keeps its history. */
void store_infer_readers(struct store *s, bool is_new)
{
	struct file *f = NULL;

	if (s->ident.registers || (s->options.on_demand && !is_new))
		return;
	if (directory_open(s->fs, s->dir, STORE_SCRUB_FILE,
			   is_new ? FS_WRITE | FS_CREATE : FS_READ, &f) != 0 &&
	    !is_new)
		store_note_reader(s);
	file_close(f);
}
