/*
 * archive.c - see archive.h.
 */
#include "backup/archive.h"

#include "backup/records.h"
#include "base/err.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define NUMBER_DIGITS 12u

static const char *const suffixes[] = {
	[MEMBER_CHANGES] = ".changes",	       [MEMBER_BASE] = ".base",
	[MEMBER_PRUNED] = ".pruned",	       [MEMBER_UNDO] = ".undo",
	[MEMBER_UNDO_PRUNED] = ".undo-pruned",
};

struct listing {
	struct buf members, undos;
	struct buf leftovers; /* names, each with its NUL */
	bool has_store;
};

char *archive_path(const struct archive *a, struct archive_member m,
		   const char *extra)
{
	char *path;

	return asprintf(&path, "%s/%012" PRIu64 "%s%s", a->dir, m.number,
			suffixes[m.kind], extra) < 0
		       ? NULL
		       : path;
}

static void note_name(void *arg, const char *name)
{
	struct listing *l = arg;
	const char *dot = strchr(name, '.');

	l->has_store |= strcmp(name, "kv.format") == 0;
	if (dot != NULL && strcmp(dot, ".sort" ARCHIVE_TEMPORARY) == 0)
		buf_append(&l->leftovers, name, strlen(name) + 1);
	if (strspn(name, "0123456789") != NUMBER_DIGITS ||
	    dot != name + NUMBER_DIGITS)
		return;
	for (unsigned i = 0; i < countof(suffixes); i++) {
		struct archive_member m = {strtoull(name, NULL, 10), i};
		size_t len = strlen(suffixes[i]);

		if (strncmp(dot, suffixes[i], len) != 0)
			continue;
		if (dot[len] == '\0')
			buf_append(i < MEMBER_UNDO ? &l->members : &l->undos,
				   &m, sizeof(m));
		else if (strcmp(dot + len, ARCHIVE_TEMPORARY) == 0)
			buf_append(&l->leftovers, name, strlen(name) + 1);
	}
}

static int compare_members(const void *a, const void *b)
{
	const struct archive_member *x = a, *y = b;

	if (x->number != y->number)
		return x->number < y->number ? -1 : 1;
	return (int)x->kind - (int)y->kind;
}

static void listing_release(struct listing *l)
{
	buf_release(&l->members);
	buf_release(&l->undos);
	buf_release(&l->leftovers);
}

static void sort_members(struct buf *members)
{
	if (members->len != 0)
		qsort(members->data,
		      members->len / sizeof(struct archive_member),
		      sizeof(struct archive_member), compare_members);
}

static int list(const struct archive *a, struct listing *l)
{
	int r = fs_list(a->fs, a->dir, note_name, l);

	if (r != 0)
		return err_sys(-r, "cannot read the archive '%s'", a->dir);
	if (buf_failed(&l->members) || buf_failed(&l->undos) ||
	    buf_failed(&l->leftovers))
		return backup_no_memory();
	if (l->has_store)
		return err_set(KV_EUSAGE, "'%s' is a store, not an archive",
			       a->dir);
	sort_members(&l->members);
	sort_members(&l->undos);
	return 0;
}

int archive_list(struct archive *a)
{
	struct listing l = {0};
	int r = list(a, &l);
	size_t n = r == 0 ? l.members.len / sizeof(struct archive_member) : 0;

	free(a->members);
	a->members = (void *)l.members.data;
	a->count = a->pruned = 0;
	free(a->undos);
	a->undos = (void *)l.undos.data;
	a->nundos = r == 0 ? l.undos.len / sizeof(*a->undos) : 0;
	for (size_t i = 0; i < n; i++) {
		struct archive_member m = a->members[i];
		const struct archive_member base = {m.number, MEMBER_BASE};

		if (m.kind != MEMBER_PRUNED) {
			a->members[a->count++] = m;
		} else if (a->count != 0 && /* a copy may lack the base yet */
			   compare_members(&a->members[a->count - 1], &base) ==
				   0) {
			a->members[0] = base;
			a->count = 1;
			a->pruned = m.number;
		}
	}
	buf_release(&l.leftovers);
	return r;
}

int archive_list_some(struct archive *a)
{
	int r = archive_list(a);

	return r == 0 && a->count == 0
		       ? err_set(KV_EDATA, "'%s' holds no backup", a->dir)
		       : r;
}

void archive_release(struct archive *a)
{
	free(a->members);
	free(a->undos);
	a->members = a->undos = NULL;
	a->count = a->nundos = 0;
	packer_release(&a->packer);
}

int archive_create(struct archive *a)
{
	int r = fs_mkdir(a->fs, a->dir);

	if (r != 0 && r != -EEXIST)
		return err_sys(-r, "cannot create the archive '%s'", a->dir);
	r = archive_list(a);
	if (r != 0 || a->count != 0)
		return r;
	r = fs_sync_parent(a->fs, a->dir);
	return r == 0 ? 0 : err_sys(-r, "cannot sync '%s'", a->dir);
}

/* Frees the path. */
static int remove_file(const struct archive *a, char *path)
{
	int r = path != NULL ? fs_unlink(a->fs, path) : -ENOMEM;

	r = r == 0 || r == -ENOENT ? 0
				   : err_sys(-r, "cannot remove '%s'",
					     path != NULL ? path : a->dir);
	free(path);
	return r;
}

int archive_remove(const struct archive *a, struct archive_member m,
		   const char *extra)
{
	return remove_file(a, archive_path(a, m, extra));
}

static int sync_names(const struct archive *a)
{
	int r = fs_sync_dir(a->fs, a->dir);

	return r == 0 ? 0 : err_sys(-r, "cannot sync '%s'", a->dir);
}

/* A killed writer may also have left its last name in memory only. */
int archive_clean(struct archive *a)
{
	struct listing l = {0};
	int r = list(a, &l);

	for (size_t at = 0; r == 0 && at < l.leftovers.len;
	     at += strlen(l.leftovers.data + at) + 1) {
		char *path;

		/* A restore is a reader, and may be writing that file. */
		if (strstr(l.leftovers.data + at, suffixes[MEMBER_UNDO]) !=
			    NULL &&
		    a->is_read != NULL && a->is_read(a))
			continue;
		r = asprintf(&path, "%s/%s", a->dir, l.leftovers.data + at) < 0
			    ? backup_no_memory()
			    : remove_file(a, path);
	}
	listing_release(&l);
	return r != 0 ? r : sync_names(a);
}

bool archive_has(const struct archive *a, uint64_t number)
{
	bool found = false;

	for (unsigned kind = 0; kind <= MEMBER_BASE && !found; kind++) {
		char *path = archive_path(
			a, (struct archive_member){number, kind}, "");
		struct fs_identity id;

		found = path == NULL ||
			fs_identify(a->fs, path, &id) != -ENOENT;
		free(path);
	}
	return found;
}

int archive_missing(const struct archive *a, uint64_t number)
{
	return err_set(KV_EDAMAGED, "'%s/%012" PRIu64 ".*' is missing", a->dir,
		       number);
}

static struct archive_member member_of(const struct summary *s)
{
	return (struct archive_member){
		s->number, s->kind == VOLUME_CHANGES ? MEMBER_CHANGES
			   : s->kind == VOLUME_UNDO  ? MEMBER_UNDO
						     : MEMBER_BASE};
}

/* The file layer follows no links, and a base may be one: see staging.h. */
static int open_pack(struct archive *a, const char *path, struct pack **out)
{
	int r = pack_open(out, &a->packer, a->fs, path);
	char *target = r == KV_EIO ? realpath(path, NULL) : NULL;

	if (target != NULL)
		r = pack_open(out, &a->packer, a->fs, target);
	free(target);
	return r;
}

int archive_open(struct archive *a, struct archive_member m, struct volume *v)
{
	char *path = archive_path(a, m, "");
	struct archive_member named;
	int r;

	*v = (struct volume){0};
	r = path != NULL ? open_pack(a, path, &v->pack) : backup_no_memory();
	if (r == 0)
		r = volume_read_summary(v);
	named = member_of(&v->summary);
	if (r == 0 && compare_members(&m, &named) != 0)
		r = err_set(KV_EDAMAGED,
			    "'%s' was renamed: it is file number %" PRIu64,
			    path, named.number);
	free(path);
	return r;
}

int archive_summary(struct archive *a, struct archive_member m,
		    struct summary *out)
{
	struct volume v;
	int r = archive_open(a, m, &v);

	*out = v.summary;
	volume_release(&v);
	return r;
}

int archive_read(struct archive *a, struct archive_member m, struct volume *v)
{
	int r = archive_open(a, m, v);

	return r != 0 ? r : volume_read_directory(v);
}

int archive_begin(struct archive *a, const struct summary *s, struct volume *v)
{
	char *path = archive_path(a, member_of(s), ARCHIVE_TEMPORARY);
	int r;

	*v = (struct volume){.summary = *s};
	if (path == NULL)
		return backup_no_memory();
	r = pack_create(&v->pack, &a->packer, a->fs, path,
			s->kind == VOLUME_CHANGES || s->kind == VOLUME_UNDO
				? PACK_FAST
				: PACK_SMALL);
	free(path);
	return r;
}

/* A file that stays has a temporary name, so archive_clean() removes it. */
void archive_abort(struct archive *a, struct volume *v)
{
	if (v->pack != NULL)
		(void)fs_unlink(a->fs, v->pack->path);
	volume_release(v);
}

uid_t archive_find_owner(const struct archive *a)
{
	uid_t owner = 0;

	for (size_t i = 0; i < a->count; i++) {
		char *path = archive_path(a, a->members[i], "");
		struct stat st;
		bool agrees = path != NULL && lstat(path, &st) == 0 &&
			      (i == 0 || st.st_uid == owner);

		free(path);
		if (!agrees)
			return 0;
		owner = st.st_uid;
	}
	return owner;
}

/* Names a file that is complete and synced, or aborts it. */
static int publish(struct archive *a, struct volume *v, struct archive_member m)
{
	char *path = archive_path(a, m, "");
	int r = path != NULL ? 0 : backup_no_memory();

	if (r == 0) {
		if (a->owner != 0)
			fs_give(v->pack->path, a->owner);
		r = fs_rename(a->fs, v->pack->path, path);
		if (r != 0)
			r = err_sys(-r, "cannot create '%s'", path);
	}
	free(path);
	if (r != 0) {
		archive_abort(a, v);
		return r;
	}
	volume_release(v);
	return sync_names(a);
}

int archive_commit(struct archive *a, struct volume *v)
{
	int r = volume_finish(v);

	if (r == 0)
		return publish(a, v, member_of(&v->summary));
	archive_abort(a, v);
	return r;
}

int archive_import(struct archive *a, struct archive_member m,
		   const char *source)
{
	char *path = archive_path(a, m, ARCHIVE_TEMPORARY);
	struct pack *from = NULL;
	struct volume v = {0};
	int r = path != NULL ? pack_open(&from, &a->packer, a->fs, source)
			     : backup_no_memory();

	if (r == 0)
		r = pack_create(&v.pack, &a->packer, a->fs, path, PACK_FAST);
	if (r == 0)
		r = pack_copy(v.pack, from);
	if (r == 0)
		r = pack_sync(v.pack);
	if (r == 0)
		r = publish(a, &v, m);
	archive_abort(a, &v);
	pack_drop(from);
	free(path);
	return r;
}

struct sorter archive_sorter(const struct archive *a, struct volume *v)
{
	return (struct sorter){v->pack, a->sort_bytes, volume_add_run,
			       .arg = v};
}

struct merger archive_merger(struct archive *a, const char *spool_dir)
{
	return (struct merger){
		.packer = &a->packer,
		.fs = a->fs,
		.spool_dir = spool_dir,
		.fan_in = a->fan_in,
		.limit = UINT64_MAX,
	};
}

struct filling {
	struct run_writer writer;
	uint64_t first_ms; /* no earlier state can be restored from it */
	uint64_t entries, damaged;
};

static int fill(void *arg, const struct entry *e)
{
	struct filling *f = arg;

	if (records_is_delay(e->key) && e->expires_ms < f->first_ms)
		return 0;
	f->entries++;
	f->damaged += (e->flags & ENTRY_DAMAGED) != 0;
	return run_writer_add(&f->writer, e);
}

int archive_fill_base(struct volume *v, struct merger *m)
{
	struct filling f = {.first_ms = v->summary.first * 1000};
	int r;

	run_writer_init(&f.writer, v->pack);
	r = merger_run(m, fill, &f);
	if (r == 0)
		r = run_writer_finish(&f.writer);
	if (r == 0)
		r = volume_add_run(v, &f.writer.run);
	run_writer_release(&f.writer);
	v->summary.entries = f.entries;
	v->summary.lost = f.damaged;
	return r;
}

int archive_mark(const struct archive *a, struct archive_member m)
{
	char *path = archive_path(a, m, "");
	struct file *f = NULL;
	int r = path != NULL ? fs_open(a->fs, path, FS_WRITE | FS_CREATE, &f)
			     : -ENOMEM;

	file_close(f);
	free(path);
	return r == 0 || r == -EEXIST
		       ? sync_names(a)
		       : err_sys(-r, "cannot prune '%s'", a->dir);
}

/* The marker comes first, so that the rest of an interrupted removal does not
 * look like a loss, and a reader that starts now ignores the files. Only a disk
 * that is too full for it gives up files before. */
int archive_remove_before(struct archive *a, uint64_t number)
{
	const struct archive_member kept = {number, MEMBER_BASE}, *members;
	const struct archive_member marker = {number, MEMBER_PRUNED};
	struct listing l = {0};
	int r = list(a, &l);
	size_t n = 0, removed = 0;

	members = (const void *)l.members.data;
	while (r == 0 && n < l.members.len / sizeof(*members) &&
	       compare_members(&members[n], &kept) < 0)
		n++;
	if (n != 0)
		r = archive_mark(a, marker);
	if (a->is_read != NULL && a->is_read(a))
		n = 0;
	while (r == KV_EFULL && removed < n) {
		r = archive_remove(a, members[removed++], "");
		if (r != 0)
			break;
		r = archive_mark(a, marker);
	}
	while (r == 0 && removed < n)
		r = archive_remove(a, members[removed++], "");
	listing_release(&l);
	return r != 0 || n == 0 ? r : sync_names(a);
}
