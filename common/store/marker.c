/*
 * marker.c - empty files whose names hold a number; see directory.h. Programs
 * that share the directory's lock can write them without disturbing each other.
 */
#include "store/store_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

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

bool directory_add_marker(struct store *s, const char *prefix, uint64_t n)
{
	struct file *f = NULL;
	char *path;
	int r;

	if (asprintf(&path, "%s/%s%016" PRIx64, s->dir, prefix, n) < 0)
		return false;
	r = fs_open(s->fs, path, FS_WRITE | FS_CREATE, &f);
	file_close(f);
	free(path);
	return r == 0 || r == -EEXIST;
}

bool directory_has_marker(const struct store *s, const char *prefix, uint64_t n)
{
	struct fs_identity identity;
	char name[NAME_MAX];

	snprintf(name, sizeof(name), "%s%016" PRIx64, prefix, n);
	return directory_stat(s->fs, s->dir, name, &identity) == 0;
}

bool directory_move_marker(struct store *s, const char *prefix, uint64_t n)
{
	if (!directory_add_marker(s, prefix, n) ||
	    fs_sync_dir(s->fs, s->dir) != 0)
		return false;
	(void)directory_remove_markers(s, prefix, n);
	return true;
}

void store_note_reader(struct store *s)
{
	if (!s->history.has_readers &&
	    (store_is_snapshot(s) || s->duties.keeps_history))
		(void)directory_move_marker(s, READERS_PREFIX, 0);
	s->history.has_readers = true;
	s->work.tidy.is_on = false;
}

bool store_note_marker(struct store *s, const char *name)
{
	uint64_t n;

	if (numbered_name_parse(name, BACKUP_PREFIX, &n)) {
		s->history.backed_up = MAX(s->history.backed_up, n);
		return true;
	}
	if (!numbered_name_parse(name, READERS_PREFIX, &n))
		return false;
	s->history.has_readers = true;
	return true;
}

static void note_marker(void *s, const char *name)
{
	(void)store_note_marker(s, name);
}

bool store_finds_new_readers(struct store *s)
{
	uint64_t backed_up = s->history.backed_up;
	bool had_readers = s->history.has_readers;

	/* After a failure they find a gap, and report it. */
	if (!fs_is_beside(s->fs) || fs_list(s->fs, s->dir, note_marker, s) != 0)
		return false;
	if (s->history.backed_up == backed_up &&
	    s->history.has_readers == had_readers)
		return false;
	s->work.tidy.is_on = false;
	return true;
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

	if (s->ident.registers || (!s->duties.keeps_history && !is_new))
		return;
	if (directory_open(s->fs, s->dir, STORE_SCRUB_FILE,
			   is_new ? FS_WRITE | FS_CREATE : FS_READ, &f) != 0 &&
	    !is_new)
		store_note_reader(s);
	file_close(f);
}
