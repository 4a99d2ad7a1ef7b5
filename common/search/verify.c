/*
 * verify.c - finds damage in the index's files: during searches, in the store's
 * scrub, and for kv-serve --check.
 *
 * Mapped bytes can change at any time, so each search verifies every block that
 * it reads. That triples the time of a quick search. A file that is searched
 * often is therefore copied to memory and verified once, as long as memory is
 * plentiful. The scrub covers what no search reads.
 */
#include "search/engine.h"
#include "store/directory.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* A file is copied when searches have verified this many times its size, and
 * at least COPY_AFTER_BYTES. */
#define COPY_AFTER_PASSES 4u
#define COPY_AFTER_BYTES (16u << 20)

/* All copies take at most this much, and this fraction of what is unused of the
 * memory budget's share for data. So they displace neither keys nor requests.
 */
#define COPIES_BYTES_MAX ((uint64_t)256 << 20)
#define COPIES_SHARE 4u

#define PIECE_BYTES ((size_t)1 << 20)

static_assert(PART_BLOCK % FS_DIRECT_ALIGN == 0, "blocks are read directly");

/* ---- copies ---- */

static uint64_t room_for_copies(const struct memory_budget *m)
{
	size_t most, used;

	if (m == NULL)
		return COPIES_BYTES_MAX;
	most = memory_data_max(m);
	used = memory_get(m, MEMORY_KEYS) + memory_get(m, MEMORY_EXPIRIES) +
	       memory_get(m, MEMORY_SEARCH);
	return atomic_load(&m->exceeded)
		       ? 0
		       : MIN(COPIES_BYTES_MAX,
			     (most - MIN(most, used)) / COPIES_SHARE);
}

static void update_copy(struct part *p, uint64_t room)
{
	p->copied = p->copy != NULL && p->size <= room;
	p->bytes = p->copied ? p->copy : p->mapped;
	p->checked = p->copied ? NULL : p->bitmap;
	atomic_store(&p->nchecked, 0);
	if (!p->copied)
		free(atomic_exchange(&p->copy, NULL));
}

uint64_t verify_update_copies(struct engine *e)
{
	uint64_t room = room_for_copies(e->setup.budget);

	CATALOGS_FOREACH (c, e)
		for (unsigned i = 0; i < c->n; i++) {
			struct part *p = c->parts[i];

			/* `bytes` may change only while nobody reads it. */
			if (p->copied && p->refs == 1)
				update_copy(p, room);
			if (p->copied)
				room -= MIN(room, p->size);
		}
	return room;
}

struct part *verify_choose_copy(const struct catalog *c, uint64_t room)
{
	for (unsigned i = 0; i < c->n; i++) {
		struct part *p = c->parts[i];

		if (!p->copied && p->size <= room &&
		    atomic_load(&p->nchecked) * PART_BLOCK >=
			    MAX(COPY_AFTER_PASSES * p->size, COPY_AFTER_BYTES))
			return p;
	}
	return NULL;
}

void verify_copy(struct part *p)
{
	char *copy = aligned_alloc(PART_BLOCK, roundup(p->size, PART_BLOCK));

	if (copy == NULL)
		return;
	part_prefetch(p, 0, p->size);
	memcpy(copy, p->mapped, p->size);
	if (part_is_intact(p, copy, 0, p->size) || part_fail(p))
		atomic_store(&p->copy, copy);
	else
		free(copy);
}

/* ---- files ---- */

static size_t piece_size(const struct part *p, uint64_t at)
{
	return MIN(PIECE_BYTES, p->size - at);
}

/* Reads past the page cache. 0, -EIO if it is damaged, or another -errno. */
static int verify_piece(struct fs *fs, const char *path, const struct part *p,
			uint64_t at)
{
	size_t size = piece_size(p, at), room = roundup(size, FS_DIRECT_ALIGN);
	char *bytes = aligned_alloc(FS_DIRECT_ALIGN, room);
	struct file *file = NULL;
	ssize_t got = bytes != NULL
			      ? fs_open(fs, path, FS_READ | FS_DIRECT, &file)
			      : -ENOMEM;

	if (got == 0)
		got = file_pread(file, bytes, room, at);
	if (got >= 0)
		got = (size_t)got == size && part_is_intact(p, bytes, at, size)
			      ? 0
			      : -EIO;
	file_close(file);
	free(bytes);
	return (int)got;
}

/* ---- the scrub ---- */

struct scrub_job {
	struct job job;
	struct secondary_home home;
	struct part *part; /* NULL: the settings */
	struct catalog *catalog;
	uint64_t at;
	char *path;
	bool damaged;
};

/* What fails for another reason is read again by the next pass. */
static void scrub_run(struct job *job)
{
	struct scrub_job *j = (struct scrub_job *)job;

	j->damaged = j->part == NULL ? load_settings_are_damaged(&j->home)
				     : verify_piece(j->home.fs, j->path,
						    j->part, j->at) == -EIO;
}

static int scrub_end(struct engine *e, struct job *job)
{
	struct scrub_job *j = (struct scrub_job *)job;
	int r = 0;

	if (j->damaged) {
		r = err_set(KV_EDAMAGED, "'%s' is damaged: rebuilding it",
			    j->path);
		e->wanted = true;
		if (j->part != NULL) {
			(void)part_fail(j->part);
		} else {
			engine_want_words(e);
			e->noted = false;
		}
	}
	if (j->part != NULL)
		catalog_put(j->catalog, j->part);
	engine_prune(e);
	free(j->path);
	free(j);
	return r;
}

/* The file with the lowest id from the scrub's on, and its catalog; or NULL. */
static struct part *next_file(struct engine *e, struct catalog **owner)
{
	struct part *next = NULL;

	CATALOGS_FOREACH (c, e)
		for (unsigned i = 0; i < c->n; i++)
			if (c->parts[i]->id >= e->scrub_id &&
			    (next == NULL || c->parts[i]->id < next->id)) {
				next = c->parts[i];
				*owner = c;
			}
	return next;
}

/* Gives the job the piece at the scrub's position, and moves that on. */
static uint64_t take_piece(struct engine *e, struct scrub_job *j)
{
	struct part *p = j->part;
	size_t size;

	if (p == NULL) {
		e->scrub_id = 1;
		return PART_BLOCK;
	}
	p->refs++;
	j->at = p->id == e->scrub_id && e->scrub_at < p->size ? e->scrub_at : 0;
	size = piece_size(p, j->at);
	e->scrub_at = j->at + size < p->size ? j->at + size : 0;
	e->scrub_id = p->id + (e->scrub_at == 0);
	return size;
}

struct job *verify_next(struct engine *e, uint64_t *bytes)
{
	const struct secondary_home *home = &e->setup.home;
	struct catalog *c = NULL;
	struct part *p = e->scrub_id != 0 ? next_file(e, &c) : NULL;
	struct scrub_job *j;

	if (!e->loaded || (!e->wanted && e->catalogs[CATALOG_MEMBERS].n == 0) ||
	    (e->scrub_id != 0 && p == NULL)) {
		e->scrub_id = e->scrub_at = 0;
		return NULL;
	}
	j = calloc(1, sizeof(*j));
	if (j == NULL)
		return NULL;
	j->path = p != NULL ? part_path(home, p->id, "")
			    : directory_path(home->dir, STORE_SEARCH_FILE);
	if (j->path == NULL) {
		free(j);
		return NULL;
	}
	j->job.run = scrub_run;
	j->job.end = scrub_end;
	j->home = *home;
	j->part = p;
	j->catalog = c;
	*bytes = take_piece(e, j);
	return &j->job;
}

/* ---- a directory ---- */

struct check {
	struct secondary_home home;
	struct buf *damage;
	int result;
};

/* A server may delete the file meanwhile. */
static int check_part(struct fs *fs, const char *path, uint64_t id)
{
	struct part *p = NULL;
	struct file *file;
	int r = fs_open(fs, path, FS_READ, &file);

	if (r == 0) {
		int code = part_of_file(&p, file, id);

		if (code != 0)
			return code;
	}
	for (uint64_t at = 0; r == 0 && at < p->size; at += PIECE_BYTES)
		r = verify_piece(fs, path, p, at);
	part_free(p);
	if (r == 0 || r == -ENOENT)
		return 0;
	return r == -EIO ? KV_EDAMAGED : err_sys(-r, "cannot read '%s'", path);
}

static void check_name(void *arg, const char *name)
{
	struct check *c = arg;
	uint64_t id;
	char *path;

	if (c->result != 0 ||
	    !numbered_name_parse(name, STORE_SEARCH_PREFIX, &id) || id == 0)
		return;
	path = part_path(&c->home, id, "");
	c->result =
		path != NULL ? check_part(c->home.fs, path, id) : no_memory();
	free(path);
	if (c->result == KV_EDAMAGED) {
		buf_printf(c->damage, "'%s' is damaged\n", name);
		c->result = 0;
	}
}

int search_check(struct fs *fs, const char *dir, struct buf *damage)
{
	struct check c = {.home = {.fs = fs, .dir = dir}, .damage = damage};
	int r = fs_list(fs, dir, check_name, &c);

	if (r != 0)
		return err_sys(-r, "cannot list '%s'", dir);
	if (load_settings_are_damaged(&c.home))
		buf_append_str(damage, "'" STORE_SEARCH_FILE "' is damaged\n");
	return c.result == 0 && buf_failed(damage) ? no_memory() : c.result;
}
