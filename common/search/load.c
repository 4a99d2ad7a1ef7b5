/*
 * load.c - opens the files that an earlier process left.
 *
 * Nothing depends on them. A part that is damaged, was made with another
 * tokenizer or describes another log is deleted, and what it covered is indexed
 * again. Parts overlap if a crash interrupted a merge, or if several readers
 * indexed at once; the newest then counts.
 *
 * STORE_SEARCH_FILE says that the store has been searched for words, and has
 * the language for processes that are given none:
 *
 *	0	"kvsearch", version (8), store's id (8), checksum of the rest
 *(8) 32	length of the language (1), the language
 *
 * In version 3 the whole index followed, whether anybody searched or not.
 */
#include "search/engine.h"
#include "store/directory.h"

#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#define SETTINGS_HEADER 32u
#define SETTINGS_WITH_INDEX 3u
#define LANGUAGE_MAX 63u
#define SETTINGS_MAX (SETTINGS_HEADER + 1 + LANGUAGE_MAX)

/* Part of the signature: raise it when the terms of a value change. */
#define INDEXER_REVISION " revision 5"

struct load_job {
	struct job job;
	const struct engine *engine;
	struct secondary_home home;
	struct log_view *view;

	bool searched;
	char noted[LANGUAGE_MAX + 1];	 /* the language in the settings */
	char language[LANGUAGE_MAX + 1]; /* the one to use */
	struct buf signature;
	struct buf ids; /* of the files */
	uint64_t next_id;
	struct part *parts[CATALOGS]; /* lists, the oldest first */
};

static const char *language_of(const struct load_job *j)
{
	return j->language[0] != '\0' ? j->language : NULL;
}

/* ---- settings ---- */

void load_note_settings(const struct engine *e)
{
	struct slice language =
		slice_str(e->language != NULL ? e->language : "");
	char bytes[SETTINGS_MAX] = PART_MAGIC;
	const struct secondary_home *home = &e->setup.home;

	if (!home->writable || language.len > LANGUAGE_MAX)
		return;
	bytes[SETTINGS_HEADER] = (char)language.len;
	memcpy(bytes + SETTINGS_HEADER + 1, language.data, language.len);
	put_le64(bytes + 8, PART_VERSION);
	put_le64(bytes + 16, home->store_id);
	put_le64(bytes + 24,
		 XXH3_64bits(bytes + SETTINGS_HEADER, 1 + language.len));
	(void)directory_replace(home->fs, home->dir, STORE_SEARCH_FILE, bytes,
				SETTINGS_HEADER + 1 + language.len);
}

enum settings { SETTINGS_NONE, SETTINGS_OLD, SETTINGS_SOUND, SETTINGS_DAMAGED };

/* `bytes` is zeroed. */
static enum settings fetch_settings(const struct secondary_home *home,
				    char bytes[SETTINGS_MAX])
{
	int r = directory_read(home->fs, home->dir, STORE_SEARCH_FILE, bytes,
			       SETTINGS_MAX);
	size_t len = (unsigned char)bytes[SETTINGS_HEADER];
	uint64_t version = get_le64(bytes + 8);

	if (r < 0)
		return r == -EIO ? SETTINGS_DAMAGED : SETTINGS_NONE;
	if (memcmp(bytes, PART_MAGIC, 8) != 0)
		return SETTINGS_DAMAGED;
	if (version == SETTINGS_WITH_INDEX && len <= LANGUAGE_MAX)
		return SETTINGS_OLD;
	if (version != 0 && version < PART_VERSION)
		return SETTINGS_NONE;
	return version == PART_VERSION && len <= LANGUAGE_MAX &&
			       get_le64(bytes + 24) ==
				       XXH3_64bits(bytes + SETTINGS_HEADER,
						   1 + len)
		       ? SETTINGS_SOUND
		       : SETTINGS_DAMAGED;
}

bool load_settings_are_damaged(const struct secondary_home *home)
{
	char bytes[SETTINGS_MAX] = {0};

	return fetch_settings(home, bytes) == SETTINGS_DAMAGED;
}

void search_save_settings(struct secondary *engine)
{
	const struct engine *e = engine_of(engine);

	if (e != NULL && e->store != NULL && engine_wants_words(e) &&
	    !e->keeps_stem)
		load_note_settings(e);
}

static void read_settings(struct load_job *j)
{
	char bytes[SETTINGS_MAX] = {0};
	enum settings found = fetch_settings(&j->home, bytes);
	size_t len = (unsigned char)bytes[SETTINGS_HEADER];
	struct stemmer *stemmer = NULL;

	j->searched = found == SETTINGS_SOUND;
	if (!j->searched && found != SETTINGS_OLD)
		return;
	memcpy(j->noted, bytes + SETTINGS_HEADER + 1, len);
	if (j->engine->keeps_stem &&
	    (len == 0 || stemmer_new(&stemmer, j->noted) != KV_EUSAGE))
		memcpy(j->language, j->noted, sizeof(j->language));
	stemmer_free(stemmer);
}

/* ---- parts ---- */

/* Stale temporary files are noted with this bit. */
#define TEMPORARY (1ull << 63)

static void note_file(void *arg, const char *name)
{
	struct load_job *j = arg;
	char whole[SEGMENT_NAME_MAX];
	size_t len = strlen(name);
	bool temporary = len > 4 && strcmp(name + len - 4, ".tmp") == 0;
	uint64_t id;

	snprintf(whole, sizeof(whole), "%.*s", (int)(temporary ? len - 4 : len),
		 name);
	if (!numbered_name_parse(whole, STORE_SEARCH_PREFIX, &id) || id == 0 ||
	    id >= TEMPORARY / 2)
		return;
	if (id >= j->next_id)
		j->next_id = id + 1;
	id |= temporary ? TEMPORARY : 0;
	buf_append(&j->ids, &id, sizeof(id));
}

static unsigned catalog_of(const struct part *p)
{
	return (p->flags & INDEX_WORDS) == 0 ? CATALOG_WORDS : CATALOG_MEMBERS;
}

static bool overlaps(const struct part *list, const struct extent *x)
{
	for (const struct part *p = list; p != NULL; p = p->next)
		for (const struct extent *y = p->extents;
		     y < p->extents + p->nextents; y++)
			if (y->slot != EXTENT_VOID && y->number == x->number &&
			    y->from < x->to && x->from < y->to)
				return true;
	return false;
}

/* Whether the segment is the one that was read, up to there. A damaged extent
 * is read again, as it may have healed. */
static bool bind_extent(const struct load_job *j, const struct part *list,
			struct extent *x)
{
	for (unsigned slot = 0; slot < j->view->n; slot++) {
		const struct view_segment *vs = &j->view->segments[slot];

		if (vs->seg == NULL || vs->number != x->number)
			continue;
		if (x->damaged || x->from < SEGMENT_RECORDS_AT ||
		    x->to > vs->durable || x->record < SEGMENT_RECORDS_AT ||
		    x->record + RECORD_HEADER > x->to ||
		    get_le64(vs->base + x->record) != x->checksum ||
		    overlaps(list, x))
			return false;
		x->slot = slot;
		x->epoch = vs->epoch;
		return true;
	}
	return false;
}

/* Attachments that this process does not use do no harm. */
static bool is_usable(const struct load_job *j, const struct part *p)
{
	const struct engine *e = j->engine;

	return p->store_id == j->home.store_id &&
	       slice_eq(p->signature, buf_slice(&j->signature)) &&
	       (e->attached_with.len == 0 ||
		slice_eq(p->attached_with, buf_slice(&e->attached_with)));
}

/* See store/open/reader.h. A deleted file's name may have been used again. */
static bool may_be_newer(const struct secondary_home *home, uint64_t id,
			 const char *path)
{
	struct fs_identity now;

	for (size_t i = 0; i < home->nfiles; i++) {
		const struct search_file *then = &home->files[i];

		if (then->id == id)
			return fs_identify(home->fs, path, &now) != 0 ||
			       now.inode != then->identity.inode ||
			       now.made_ns != then->identity.made_ns;
	}
	return home->is_snapshot;
}

/* Adds the part to the list, or deletes it. One that cannot be opened now, or
 * is newer than a snapshot, stays. */
static void open_part(struct load_job *j, uint64_t id, const char *path)
{
	struct part *p = NULL;
	struct file *file;
	unsigned bound = 0;
	int r;

	if (fs_open(j->home.fs, path, FS_READ, &file) != 0)
		return;
	if (may_be_newer(&j->home, id, path)) {
		file_close(file);
		return;
	}
	r = part_of_file(&p, file, id);
	if (r == 0 && is_usable(j, p)) {
		struct part **list = &j->parts[catalog_of(p)];

		p->next = *list;
		for (uint32_t i = 0; i < p->nextents; i++)
			bound += bind_extent(j, p, &p->extents[i]);
		if (bound != 0)
			*list = p;
	}
	if (bound != 0) {
		file_unpin(file, path);
		return;
	}
	part_free(p);
	if (r == 0 || r == KV_EDAMAGED)
		part_unlink(&j->home, id);
}

static int newest_first(const void *x, const void *y)
{
	uint64_t a = *(const uint64_t *)x, b = *(const uint64_t *)y;

	return (a < b) - (a > b);
}

static int open_parts(struct load_job *j)
{
	int r = fs_list(j->home.fs, j->home.dir, note_file, j);
	uint64_t *ids = (void *)j->ids.data;
	size_t n = j->ids.len / sizeof(*ids);

	if (r != 0)
		return err_sys(-r, "cannot list '%s'", j->home.dir);
	if (buf_failed(&j->ids))
		return no_memory();
	if (n > 1)
		qsort(ids, n, sizeof(*ids), newest_first);
	for (size_t i = 0; i < n; i++) {
		bool temporary = (ids[i] & TEMPORARY) != 0;
		char *path = part_path(&j->home, ids[i] & ~TEMPORARY,
				       temporary ? ".tmp" : "");

		if (path == NULL)
			return no_memory();
		if (!temporary)
			open_part(j, ids[i], path);
		else if (j->home.writable && !build_flag_is_up(j->engine))
			(void)fs_unlink(j->home.fs, path);
		free(path);
	}
	return 0;
}

/* ---- the job ---- */

static void load_run(struct job *job)
{
	struct load_job *j = (struct load_job *)job;
	int r;

	read_settings(j);
	r = words_describe(language_of(j), &j->signature);
	buf_append_str(&j->signature, INDEXER_REVISION "\n");
	buf_append_slice(&j->signature, buf_slice(&j->engine->prefixes));
	if (r == 0 && buf_failed(&j->signature))
		r = no_memory();
	job_note(job, r != 0 ? r : open_parts(j));
}

static int adopt(struct engine *e, struct load_job *j)
{
	if (e->keeps_stem) {
		char *language =
			j->language[0] != '\0' ? strdup(j->language) : NULL;

		if (language == NULL && j->language[0] != '\0')
			return no_memory();
		free(e->language);
		e->language = language;
	}
	buf_release(&e->signature);
	e->signature = j->signature;
	buf_init(&j->signature);
	e->setup.language = e->language;
	e->setup.signature = buf_slice(&e->signature);
	atomic_store(&e->ids, j->next_id);
	if (j->searched || strcmp(j->noted, j->language) != 0)
		engine_want_words(e);
	e->noted = j->searched && strcmp(j->noted, j->language) == 0;
	e->wanted = false;
	for (unsigned i = 0; i < CATALOGS; i++) {
		while (j->parts[i] != NULL &&
		       catalog_add(&e->catalogs[i], j->parts[i]))
			j->parts[i] = j->parts[i]->next;
		e->wanted |= e->catalogs[i].wants != 0;
	}
	e->loaded = true;
	return 0;
}

static int load_end(struct engine *e, struct job *job)
{
	struct load_job *j = (struct load_job *)job;
	int r = job_result(job);

	if (r == 0 && !e->loaded) /* or a search was first */
		r = adopt(e, j);
	for (unsigned i = 0; i < CATALOGS; i++)
		while (j->parts[i] != NULL) {
			struct part *p = j->parts[i];

			j->parts[i] = p->next;
			part_free(p);
		}
	buf_release(&j->signature);
	buf_release(&j->ids);
	log_view_close(j->view);
	free(j);
	return r;
}

struct job *load_begin(struct engine *e)
{
	struct load_job *j = calloc(1, sizeof(*j));

	if (j == NULL) {
		no_memory();
		return NULL;
	}
	j->job.run = load_run;
	j->job.end = load_end;
	j->engine = e;
	j->home = e->setup.home;
	j->next_id = 1;
	snprintf(j->language, sizeof(j->language), "%s",
		 e->language != NULL ? e->language : "");
	if (log_view_open(&j->view, e->store, VIEW_LOG) == 0)
		return &j->job;
	free(j);
	return NULL;
}
