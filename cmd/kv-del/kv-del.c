/*
 * kv-del - delete keys.
 */
#include "cli/program.h"

#include "cli/database.h"
#include "cli/delete_chunks.h"
#include "cli/options.h"
#include "cli/progress.h"
#include "cli/records.h"
#include "client/client.h"

#include <inttypes.h>
#include <stdlib.h>

#define USAGE                                                   \
	"usage: kv-del [options] KEY...\n"                      \
	"       kv-del [options] [-f] --prefix P [--chunk N]\n" \
	"\n"                                                    \
	"Deletes the KEYs atomically. Exits 1 if none of them existed.\n"

struct job {
	struct kv_options where;
	struct database database;
	struct request req;
	struct change each; /* what is done with a KEY */
	uint64_t chunk;	    /* 0: one atomic write */
	uint64_t total;	    /* keys with the prefix, if they were counted */
	bool force, count, fenced, conditional;
};

static void add_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"prefix", 'p', "P", "delete all keys that begin with P",
		 .given = &job->req.has_range, .slice = &job->req.range.prefix,
		 .selects = true, .abbreviation = 1},
		{"chunk", 0, "N", "delete them N at a time, not atomically",
		 .number = &job->chunk, .min = 1, .max = DELETE_CHUNK_MAX},
		{"force", 'f', NULL,
		 "do not prompt, and allow an empty P (every key)",
		 .given = &job->force, .abbreviation = 1},
		{"count", 'c', NULL, "print the number of keys deleted",
		 .given = &job->count, .abbreviation = 1},
		{"per-tag", 0, NULL,
		 "in Ceph: atomic only within each hash tag",
		 .given = &job->req.per_tag},
		{"if-version", 0, "V", "only if the single KEY has version V",
		 .given = &job->conditional, .number = &job->each.if_version,
		 .selects = true},
		{"fenced", 0, NULL,
		 "only if kv-lock's fencing token is still valid",
		 .given = &job->fenced},
		{"debug-unreliable", 0, NULL,
		 "inject random sync failures into this write",
		 .given = &job->req.debug_unreliable},
		{0},
	};

	options_add(o, rows, job);
	options_add_database(o, &job->database);
	options_add_client(o, &job->where, NULL);
}

/* It has no prefix, so that takes a listing. */
static bool empties_database_0(const struct job *job)
{
	return database_is_0(&job->database) && job->chunk != 0 &&
	       job->req.range.prefix.len == 0;
}

static bool is_in_other_database(void *arg, struct slice key)
{
	(void)arg;
	return key_has_database(key);
}

static int take_keys(struct job *job, char **keys, size_t count)
{
	int r = 0;

	if (job->req.has_range && count != 0)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': KEY and --prefix are "
			       "mutually exclusive",
			       keys[0]);
	/* Often a variable that is not set. At a terminal it is asked about. */
	if (job->req.has_range && job->req.range.prefix.len == 0 &&
	    !job->force && !isatty(STDIN_FILENO))
		return err_set(KV_EUSAGE, "an empty prefix matches every key: "
					  "use --force to delete them all");
	if (!job->req.has_range && count == 0)
		return err_set(KV_EUSAGE, "missing KEY or --prefix");
	if (job->chunk != 0 && !job->req.has_range)
		return err_set(KV_EUSAGE, "--chunk requires --prefix");
	job->each.condition = job->conditional ? KV_IF_VERSION : KV_ALWAYS;
	if (job->conditional && count != 1)
		return err_set(KV_EUSAGE,
			       "--if-version requires exactly one KEY");
	job->req.changes = calloc(count + 1, sizeof(*job->req.changes));
	if (job->req.changes == NULL)
		return err_sys(ENOMEM, "cannot delete %zu keys", count);
	job->req.nchanges = count;
	if (job->req.has_range && !empties_database_0(job))
		r = database_prefix_of(&job->database, &job->req.range.prefix);
	for (size_t i = 0; r == 0 && i < count; i++)
		r = database_key(&job->database, &keys[i]);
	for (size_t i = 0; r == 0 && i < count; i++) {
		job->req.changes[i] = job->each;
		job->req.changes[i].key = slice_str(keys[i]);
		r = client_check_key(job->req.changes[i].key);
	}
	return r;
}

/* A request that is shown on the terminal if it takes long. */
static int ask_server(kv *db, const struct request *req, uint64_t *count)
{
	struct progress_line progress;
	struct reply reply;
	int r;

	progress_begin_quietly(&progress, STDERR_FILENO);
	client_on_progress(db, progress_on_keys, &progress);
	r = client_ask(db, req, &reply);
	client_on_progress(db, NULL, NULL);
	progress_erase(&progress);
	*count = r == 0 ? reply.count : 0;
	return r;
}

/* Asks the person at the terminal; 0 to go on, KV_ENOTFOUND to leave it. */
static int ask_person(struct job *job, kv *db)
{
	struct slice prefix = job->req.range.prefix;
	struct request req = {
		.op = OP_COUNT, .range.prefix = prefix, .has_range = true};
	char answer[16] = "";
	struct buf shown;
	uint64_t count, others = 0;
	int r = ask_server(db, &req, &count);

	req.range.prefix = slice_str(DATABASE_PREFIX);
	if (r == 0 && empties_database_0(job))
		r = ask_server(db, &req, &others);
	if (r != 0)
		return r;
	count -= others < count ? others : count;
	if (count == 0)
		return KV_ENOTFOUND;
	job->total = count;
	buf_init(&shown);
	if (job->database.chosen)
		fprintf(stderr, "database %u: ", job->database.number);
	if (job->database.number != 0)
		prefix = slice_of(prefix.data + DATABASE_PREFIX_BYTES,
				  prefix.len - DATABASE_PREFIX_BYTES);
	record_escape(&shown, prefix);
	if (prefix.len == 0)
		fprintf(stderr, "delete ALL %" PRIu64 " keys? [y/N] ", count);
	else
		fprintf(stderr,
			"delete %" PRIu64
			" keys that begin with '%.*s'? [y/N] ",
			count, (int)shown.len, shown.data);
	buf_release(&shown);
	if (fgets(answer, sizeof(answer), stdin) == NULL)
		fputc('\n', stderr);
	return answer[0] == 'y' || answer[0] == 'Y' ? 0 : KV_ENOTFOUND;
}

static int suggest_chunks(int code)
{
	char text[ERR_TEXT_MAX - 32];

	snprintf(text, sizeof(text), "%s", err_text());
	return err_set(code, "%s (use --chunk)", text);
}

static int run(struct job *job, struct out *out)
{
	uint64_t count = 0;
	kv *db;
	int r = kv_open(&db, &job->where);

	if (r != 0)
		return r;
	if (job->fenced)
		r = client_fence(db);
	if (r == 0 && job->req.has_range && !job->force && isatty(STDIN_FILENO))
		r = ask_person(job, db);
	if (r == 0 && job->chunk != 0)
		r = delete_chunks(
			db,
			&(struct delete_options){
				.prefix = job->req.range.prefix,
				.keeps = database_is_0(&job->database)
						 ? is_in_other_database
						 : NULL,
				.chunk = job->chunk,
				.total = job->total,
				.progress_fd = STDERR_FILENO,
				.debug_unreliable = job->req.debug_unreliable,
			},
			&count);
	else if (r == 0)
		r = ask_server(db, &job->req, &count);
	if (r == KV_ENOMEM && job->req.has_range && job->chunk == 0)
		r = suggest_chunks(r);
	if (job->count && (r == 0 || r == KV_ENOTFOUND))
		buf_printf(&out->buf, "%" PRIu64 "\n", count);
	kv_close(db);
	return r == 0 && count == 0 ? KV_ENOTFOUND : r;
}

int main(int argc, char **argv)
{
	struct job job = {.req.op = OP_DELETE, .each.kind = CHANGE_DELETE};
	struct out out;
	struct options o = {.usage = USAGE};
	int r;

	program_begin();
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = take_keys(&job, o.operands, o.noperands);
	out_init(&out, STDOUT_FILENO, "standard output");
	r = r != 0 ? program_fail(r) : program_end(&out, run(&job, &out));
	free(job.req.changes);
	arena_release(&job.database.memory);
	return r;
}
