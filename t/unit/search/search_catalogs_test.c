/*
 * search_catalogs_test.c - a server maintains the index of members beside that
 * of words.
 */
#include "search/engine.h"

#include "search_store.h"

#define BACKLOG 1024u
#define VALUES 4000u

static struct catalog *members;

static void settle(void)
{
	unsigned n = 0;

	CHECK_INT(store_sync(s), 0);
	for (struct store_task *task; (task = store_task_begin(s)) != NULL;) {
		CHECK(++n < 100000);
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
	}
}

static const char *find_where(const char *words, const char *condition)
{
	struct slice where = slice_str(condition);
	struct search_query q = {.where = &where, .nwhere = 1, .limit = 9};

	if (words != NULL)
		q.text = slice_str(words);
	return found_by(&q);
}

/* Both filters read the log, and leave the indexing to the background. */
static void begin_with_both(void)
{
	char key[16], value[64];

	begin_with(&(struct search_options){.backlog = BACKLOG, .eager = true});
	members = &engine_of(engine)->catalogs[CATALOG_MEMBERS];
	for (unsigned i = 0; i < VALUES; i++) {
		snprintf(key, sizeof(key), "%u", i);
		snprintf(value, sizeof(value), "{\"n\":%u,\"w\":\"x%u\"}", i,
			 i);
		CHECK_INT(set(key, value), 0);
	}
	settle();
	for (int i = 0; i < 2; i++)
		CHECK_STR(find_where(NULL, "n=7"), "7");
	CHECK_INT(members->n, 0);
	settle();
}

/* The id of a file of members. */
static uint64_t member_file(void)
{
	uint64_t id = 0;

	for (unsigned i = 0; id == 0 && i < members->n; i++)
		id = members->parts[i]->id;
	CHECK(id != 0);
	return id;
}

static char *path_of(uint64_t id)
{
	char *path = part_path(&engine_of(engine)->setup.home, id, "");

	CHECK(path != NULL);
	return path;
}

static bool exists(const char *path)
{
	struct fs_identity identity;

	return fs_identify(simfs_fs(sim), path, &identity) == 0;
}

static void members_are_indexed_and_merged_in_the_background(void)
{
	begin_with_both();
	CHECK(catalog_backlog(members).bytes < BACKLOG);
	CHECK(member_file() != 0);
	CHECK_STR(find_where(NULL, "n=3999"), "3999");
	end();
}

static void words_with_all_members_have_the_other_files_deleted(void)
{
	char *path;

	begin_with_both();
	path = path_of(member_file());
	CHECK(exists(path));
	CHECK_STR(find_where("x7", "n=7"), "7");
	settle();
	CHECK(!exists(path));
	free(path);
	end();
}

static void the_scrub_replaces_a_damaged_file_of_members(void)
{
	unsigned damaged = 0;
	uint64_t bytes;
	char *path;

	begin_with_both();
	path = path_of(member_file());
	CHECK_INT(simfs_damage(sim, path, 100, 1), 0);
	for (void *job; (job = engine->ops->scrub_begin(engine, &bytes));) {
		engine->ops->job_run(engine, job);
		damaged += engine->ops->job_end(engine, job) == KV_EDAMAGED;
	}
	CHECK_INT(damaged, 1);
	settle();
	CHECK(!exists(path));
	CHECK(catalog_backlog(members).bytes < BACKLOG);
	CHECK_STR(find_where(NULL, "n=7"), "7");
	free(path);
	end();
}

TEST_MAIN(T(members_are_indexed_and_merged_in_the_background),
	  T(words_with_all_members_have_the_other_files_deleted),
	  T(the_scrub_replaces_a_damaged_file_of_members))
