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
	(void)!directory_remove_markers(s, prefix, n);
	return true;
}

static void mark_readers(struct store *s, bool *noted, uint64_t n)
{
	if (!*noted && (store_is_snapshot(s) || s->duties.keeps_history))
		(void)directory_move_marker(s, READERS_PREFIX, n);
	*noted = true;
}

void store_note_reader(struct store *s)
{
	mark_readers(s, &s->history.has_readers, 0);
	s->work.tidy.is_on = false;
}

void store_note_ttl_reader(struct store *s)
{
	if (!s->ident.replicated) /* only programs would read it */
		mark_readers(s, &s->history.has_ttl_readers, 1);
}

#define EXPIRY_BITS 24
#define EXPIRIES_MAX ((1u << EXPIRY_BITS) - 1)

static void take_readers_marker(struct history *h, uint64_t n)
{
	h->has_readers = true;
	h->has_ttl_readers |= n != 0;
	if (n >> EXPIRY_BITS > h->expiries_after) {
		h->expiries_after = n >> EXPIRY_BITS;
		h->expiries = n & EXPIRIES_MAX;
	}
}

void store_note_expiries(struct store *s, uint64_t after)
{
	uint64_t count = MIN(s->commit.version - after, EXPIRIES_MAX);

	if (!s->history.has_ttl_readers || count == 0)
		return;
	take_readers_marker(&s->history, after << EXPIRY_BITS | count);
	(void)directory_move_marker(s, READERS_PREFIX,
				    after << EXPIRY_BITS | count);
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
	take_readers_marker(&s->history, n);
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
