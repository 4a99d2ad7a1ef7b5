/*
 * staging.c - see staging.h. The file layer has no symbolic links, so this
 * works only on a real file system.
 */
#include "backup/staging.h"

#include "backup/verify.h"
#include "base/err.h"

#include <fnmatch.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define DIR_PREFIX "/kv-backup."

const char *_Atomic staging_last_dir;

static bool is_in_memory(const char *dir)
{
	struct statfs st;

	return statfs(dir, &st) == 0 &&
	       (st.f_type == TMPFS_MAGIC || st.f_type == RAMFS_MAGIC);
}

static int refuse(const struct archive *a, const char *advice)
{
	return err_set(KV_EFULL, "cannot prune '%s': its disk is full; %s",
		       a->dir, advice);
}

int staging_refuse_spool(const struct archive *a)
{
	return refuse(a, "set TMPDIR to a directory on another disk that has "
			 "space for a base");
}

int staging_open(struct staging *s, const struct archive *a)
{
	static char last_dir[PATH_MAX];
	char spool_dir[PATH_MAX];

	*s = (struct staging){0};
	if (a->is_read != NULL && a->is_read(a))
		return refuse(a, "try again when no kv-backup reads it");
	if (realpath(a->spool_dir, spool_dir) == NULL ||
	    is_in_memory(spool_dir))
		return staging_refuse_spool(a);
	if (asprintf(&s->dir, "%s" DIR_PREFIX "XXXXXX", spool_dir) < 0) {
		s->dir = NULL;
		return backup_no_memory();
	}
	s->archive = (struct archive){.fs = a->fs, .dir = s->dir};
	if (mkdtemp(s->dir) == NULL)
		return staging_refuse_spool(a);
	staging_last_dir = NULL;
	snprintf(last_dir, sizeof(last_dir), "%s", s->dir);
	staging_last_dir = last_dir;
	return fs_sync_dir(a->fs, spool_dir) == 0 ? 0 : staging_refuse_spool(a);
}

void staging_close(struct staging *s)
{
	if (s->dir != NULL)
		(void)rmdir(s->dir); /* unless a link still leads there */
	free(s->dir);
	archive_release(&s->archive);
}

/* Overwrites `staged`. */
static int replace_link(struct archive *a, struct archive_member base,
			char *staged)
{
	int r = fs_sync_dir(a->fs, a->dir);

	r = r == 0 ? archive_remove_before(a, base.number)
		   : err_sys(-r, "cannot sync '%s'", a->dir);
	if (r == 0)
		r = archive_import(a, base, staged);
	if (r == 0) {
		(void)fs_unlink(a->fs, staged);
		(void)rmdir(dirname(staged));
		return 0;
	}
	return err_set(r,
		       "%s; the archive needs '%s' until kv-backup has "
		       "written to it again",
		       err_text(), staged);
}

static int add_link(const struct archive *a, const char *staged,
		    const char *path, uint64_t freed)
{
	struct stat st;

	if (stat(staged, &st) != 0)
		return err_sys(errno, "cannot read '%s'", staged);
	if ((uint64_t)st.st_size > freed &&
	    (uint64_t)st.st_size - freed > fs_room(a->fs, a->dir))
		return refuse(a, "the states to keep need all of that space");
	return symlink(staged, path) == 0
		       ? 0
		       : err_sys(errno, "cannot create '%s'", path);
}

int staging_commit(struct staging *s, struct archive *a, uint64_t number,
		   uint64_t freed)
{
	const struct archive_member base = {number, MEMBER_BASE};
	char *staged = archive_path(&s->archive, base, "");
	char *path = archive_path(a, base, "");
	int r = staged != NULL && path != NULL
			? add_link(a, staged, path, freed)
			: backup_no_memory();

	if (r == 0)
		r = replace_link(a, base, staged);
	else if (staged != NULL)
		(void)fs_unlink(a->fs, staged);
	free(path);
	free(staged);
	return r;
}

static int resume_base(struct archive *a, size_t i, const char *path)
{
	const struct archive_member base = a->members[i];
	char staged[PATH_MAX] = "";
	int r;

	if (readlink(path, staged, sizeof(staged) - 1) < 0 ||
	    fnmatch("*" DIR_PREFIX "*/*.base", staged, 0) != 0)
		return 0;
	r = verify_member(a, base);
	if (r == 0)
		return replace_link(a, base, staged);
	/* It is lost, but nothing was removed yet. */
	if (i != 0 && unlink(path) == 0)
		return 0;
	a->warn(); /* the next backup takes a new base */
	return 0;
}

int staging_resume(struct archive *a)
{
	int r = archive_list(a);

	for (size_t i = 0; r == 0 && i < a->count; i++) {
		char *path;

		if (a->members[i].kind != MEMBER_BASE)
			continue;
		path = archive_path(a, a->members[i], "");
		r = path != NULL ? resume_base(a, i, path) : backup_no_memory();
		free(path);
	}
	return r != 0 ? r : archive_list(a);
}
