/*
 * jobs.c - the engine's background work: indexing what was written, merging
 * parts, and deleting files.
 *
 * The store runs one job at a time, between its own tasks, so each is short. A
 * merge is one job that is handed out again for each step.
 */
#include "fs/fs_discard.h"
#include "search/engine.h"

#include <stdlib.h>

/* Parts in one merge: usually; of small ones in memory; and for a store that is
 * searched this many times without a write. */
#define FAN_IN 8u
#define FAN_IN_MEMORY 4u
#define FAN_IN_QUIET 2u
#define QUIET_SEARCHES 64u

/* While indexing is behind, one job in this many merges files. */
#define MERGE_TURN 4u

void job_note(struct job *job, int result)
{
	job->result = result;
	if (result != 0)
		err_save(&job->why);
}

int job_result(const struct job *job)
{
	return job->result != 0 ? err_restore(job->result, &job->why) : 0;
}

/* ---- indexing ---- */

struct index_job {
	struct job job;
	struct catalog *catalog;
	struct log_view *view;
	struct indexer indexer;
	struct part *made;
};

static void index_run(struct job *job)
{
	struct index_job *j = (struct index_job *)job;

	job_note(job, indexer_next(&j->indexer, &j->made));
}

static void index_free(struct index_job *j)
{
	indexer_release(&j->indexer);
	log_view_close(j->view);
	free(j);
}

/* Lack of memory would only repeat itself: the next search reports it. */
static int index_end(struct engine *e, struct job *job)
{
	struct index_job *j = (struct index_job *)job;

	e->stalled = j->made == NULL;
	if (j->made != NULL) {
		j->made->refs++;
		(void)catalog_add(j->catalog,
				  j->made); /* or a search was first */
		catalog_put(j->catalog, j->made);
	}
	index_free(j);
	return 0;
}

static struct job *index_begin(struct engine *e, struct catalog *c)
{
	struct index_job *j = calloc(1, sizeof(*j));

	if (j == NULL)
		return NULL;
	j->job.run = index_run;
	j->job.end = index_end;
	j->catalog = c;
	if (log_view_open(&j->view, e->store, VIEW_KEEP) == 0 &&
	    indexer_init(&j->indexer, e, c, j->view) == 0)
		return &j->job;
	index_free(j);
	e->stalled = true;
	return NULL;
}

/* ---- merging ---- */

struct merge_job {
	struct job job;
	struct merge_job **place; /* in engine.merges */
	struct plan plan;
	struct log_view *view;
	struct part_merge *merge;
	bool begun;
	uint64_t lost_pages;
	struct part *made;
};

static void merge_run(struct job *job)
{
	struct merge_job *j = (struct merge_job *)job;
	int r = !j->begun && j->plan.to_file ? part_merge_to_file(j->merge) : 0;

	j->begun = true;
	if (r == 0)
		r = part_merge_step(j->merge, &j->made);
	job_note(job, r);
	if (r != 0 || j->made != NULL) {
		part_merge_free(j->merge); /* may delete a large file */
		j->merge = NULL;
	}
}

static void merge_free(struct merge_job *j)
{
	part_merge_free(j->merge);
	log_view_close(j->view);
	for (unsigned i = 0; i < j->plan.n; i++) {
		j->plan.inputs[i]->merging = false;
		catalog_put(j->plan.catalog, j->plan.inputs[i]);
	}
	*j->place = NULL;
	free(j);
}

/* A damaged input is dropped by catalog_prune(), and indexed again. */
static int merge_step_end(struct engine *e, struct job *job)
{
	struct merge_job *j = (struct merge_job *)job;
	int r = job->result != KV_EDAMAGED ? job_result(job) : 0;

	(void)e;
	if (j->made != NULL) {
		j->made->refs++;
		if (j->lost_pages == fs_lost_pages())
			catalog_replace(j->plan.catalog, j->plan.inputs,
					j->plan.n, j->made);
		catalog_put(j->plan.catalog, j->made);
	}
	if (j->merge == NULL) {
		merge_free(j);
	} else if (!part_merge_needs_view(j->merge)) {
		log_view_close(j->view);
		j->view = NULL;
	}
	return r;
}

static struct job *merge_job_new(struct engine *e, struct merge_job **place,
				 const struct plan *plan, enum view_kind kind)
{
	struct merge_job *j = calloc(1, sizeof(*j));

	if (j == NULL)
		return NULL;
	j->job.run = merge_run;
	j->job.end = merge_step_end;
	j->place = place;
	j->plan = *plan;
	j->lost_pages = e->lost_pages;
	for (unsigned i = 0; i < plan->n; i++) {
		plan->inputs[i]->merging = true;
		plan->inputs[i]->refs++;
	}
	*place = j;
	if (log_view_open(&j->view, e->store, kind) == 0 &&
	    part_merge_new(&j->merge, &e->setup, plan->inputs, plan->n,
			   j->view) == 0)
		return &j->job;
	merge_free(j);
	return NULL;
}

/* The next step of a merge of files or of parts in memory; or NULL. */
static struct job *merge_next_step(struct engine *e, bool files, unsigned least,
				   enum view_kind kind)
{
	struct merge_job **place = &e->merges[files];

	if (*place != NULL)
		return &(*place)->job;
	CATALOGS_FOREACH (c, e) {
		struct plan plan = {.catalog = c};

		if (files ? plan_files(e, least, &plan)
			  : plan_memory(e, least, &plan))
			return merge_job_new(e, place, &plan, kind);
	}
	return NULL;
}

/* ---- files ---- */

struct file_job {
	struct job job;
	const struct engine *engine;
	struct part *trash;
	bool notes_settings;
};

static void delete_parts(const struct engine *e, struct part *list)
{
	while (list != NULL) {
		struct part *p = list;

		list = p->next;
		file_prepare_delete(p->file, p->size);
		part_unlink(&e->setup.home, p->id);
		part_free(p);
	}
}

static void file_run(struct job *job)
{
	struct file_job *j = (struct file_job *)job;

	if (j->notes_settings)
		load_note_settings(j->engine);
	delete_parts(j->engine, j->trash);
}

static int file_end(struct engine *e, struct job *job)
{
	e->noted |= ((struct file_job *)job)->notes_settings;
	free(job);
	return 0;
}

static bool must_note(const struct engine *e)
{
	return !e->noted && engine_wants_words(e);
}

/* One file at a time, as deleting a large one takes long. */
static struct job *file_begin(struct engine *e, struct catalog *c)
{
	struct file_job *j = calloc(1, sizeof(*j));

	if (j == NULL)
		return NULL;
	j->job.run = file_run;
	j->job.end = file_end;
	j->engine = e;
	j->notes_settings = must_note(e);
	j->trash = c->trash;
	if (j->trash != NULL) {
		c->trash = j->trash->next;
		j->trash->next = NULL;
	}
	return &j->job;
}

/* ---- which is next ---- */

static bool is_quiet(const struct engine *e)
{
	return e->quiet_searches >= QUIET_SEARCHES &&
	       e->changes == store_live_changes(e->store);
}

/* NULL: no indexing is due. While the store is busy, a smaller backlog is left
 * to the next search. Words come first, because searches wait for them. */
static struct catalog *find_behind(struct engine *e, bool busy)
{
	if (e->stalled || e->catching_up != 0 || engine_is_full(e))
		return NULL;
	CATALOGS_FOREACH (c, e)
		if (c->wants != 0 && catalog_backlog(c).durable >=
					     (busy ? e->batch : e->backlog))
			return c;
	return NULL;
}

struct job *jobs_next(struct engine *e, bool busy)
{
	struct job *job = NULL;
	struct catalog *behind;
	bool quiet;

	if (!e->loaded)
		return e->lazy && !e->wanted ? NULL : load_begin(e);
	if (!e->wanted)
		return NULL;
	engine_distrust(e);
	engine_prune(e);
	verify_update_copies(e);
	CATALOGS_FOREACH (c, e)
		if (must_note(e) || c->trash != NULL)
			return file_begin(e, c);
	if (!store_prepare_live(e->store))
		return NULL;
	behind = find_behind(e, busy);
	quiet = !behind && is_quiet(e);
	job = merge_next_step(e, false,
			      behind  ? FAN_IN
			      : quiet ? FAN_IN_QUIET
				      : FAN_IN_MEMORY,
			      VIEW_KEEP);
	if (job == NULL &&
	    (!behind || (e->awaited == 0 && ++e->turn % MERGE_TURN == 0)))
		job = merge_next_step(e, true, quiet ? FAN_IN_QUIET : FAN_IN,
				      VIEW_KEEP);
	return job == NULL && behind ? index_begin(e, behind) : job;
}

/* False: there was no job, or it failed. */
static bool run_in_place(struct engine *e, struct job *job)
{
	if (job == NULL)
		return false;
	build_flag_renew(e);
	job->run(job);
	if (job->end(e, job) != 0)
		return false;
	engine_prune(e);
	return true;
}

static void empty_trash(struct engine *e)
{
	CATALOGS_FOREACH (c, e) {
		delete_parts(e, c->trash);
		c->trash = NULL;
	}
}

/* Bounds the steps of one call, in case merges fail without an error. */
#define IN_PLACE_STEPS 10000u

void jobs_merge_in_place(struct engine *e)
{
	engine_prune(e);
	for (int files = 0; files < 2; files++)
		for (unsigned i = 0;
		     i < IN_PLACE_STEPS &&
		     run_in_place(e, merge_next_step(e, files != 0,
						     FAN_IN_MEMORY, VIEW_LOG));
		     i++)
			empty_trash(e);
	empty_trash(e);
}

static bool save_some(struct engine *e, struct catalog *c)
{
	unsigned before = c->n;
	struct plan plan = {.catalog = c};
	bool saved;

	if (!plan_save(e, &plan) ||
	    merge_job_new(e, &e->merges[0], &plan, VIEW_LOG) == NULL)
		return false;
	do
		saved = run_in_place(e, &e->merges[0]->job);
	while (e->merges[0] != NULL);
	return saved && c->n < before;
}

void jobs_wind_up(struct engine *e)
{
	const char *why;

	for (int i = 0; i < 2; i++)
		if (e->merges[i] != NULL)
			merge_free(e->merges[i]);
	if (e->loaded && e->wanted && store_failed(e->store, &why) == 0) {
		/* A full disk may have refused a server's settings. */
		if (engine_wants_words(e) && (!e->noted || !e->keeps_stem))
			load_note_settings(e);
		e->noted = engine_wants_words(e);
		engine_distrust(e);
		engine_prune(e);
		CATALOGS_FOREACH (c, e)
			while (save_some(e, c))
				;
		if (e->standalone)
			jobs_merge_in_place(e);
	}
	empty_trash(e);
}
