/*
 * kv-del - delete keys.
 */
#include "program.h"

#include "base/parse.h"
#include "cli/database.h"
#include "cli/delete_chunks.h"
#include "cli/options.h"
#include "cli/progress.h"
#include "cli/records.h"
#include "client/client.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>

#define HELP                                                                   \
	"usage: kv-del [options] KEY...\n"                                     \
	"       kv-del [options] [-f] --prefix P [--chunk N]\n"                \
	"\n"                                                                   \
	"Deletes the KEYs atomically. Exits 1 if none of them existed.\n"      \
	"\n"                                                                   \
	"  -p, --prefix P         delete all keys that begin with P\n"         \
	"      --chunk N          delete them N at a time, not atomically\n"   \
	"  -f, --force            do not prompt, and allow an empty P (every " \
	"key)\n"                                                               \
	"  -c, --count            print the number of keys deleted\n"          \
	"      --per-tag          in Ceph: atomic only within each hash tag\n" \
	"      --if-version V     only if the single KEY has version V\n"      \
	"      --fenced           only if kv-lock's fencing token is still "   \
	"valid\n"                                                              \
	"      --debug-unreliable inject random sync failures into this "      \
	"write\n" DATABASE_OPTION_HELP CLIENT_OPTIONS_HELP

#define SHORT_OPTIONS "p:fc" CLIENT_OPTIONS_SHORT

enum {
	OPT_IF_VERSION = 256,
	OPT_CHUNK,
	OPT_DB,
	OPT_PER_TAG,
	OPT_FENCED,
	OPT_DEBUG_UNRELIABLE
};

static const struct option long_options[] = {
	{"prefix", required_argument, NULL, 'p'},
	{"chunk", required_argument, NULL, OPT_CHUNK},
	{"db", required_argument, NULL, OPT_DB},
	{"force", no_argument, NULL, 'f'},
	{"count", no_argument, NULL, 'c'},
	{"if-version", required_argument, NULL, OPT_IF_VERSION},
	{"per-tag", no_argument, NULL, OPT_PER_TAG},
	{"fenced", no_argument, NULL, OPT_FENCED},
	{"debug-unreliable", no_argument, NULL, OPT_DEBUG_UNRELIABLE},
	CLIENT_OPTIONS_LONG,
};

struct job {
	struct kv_options where;
	struct database database;
	struct request req;
	struct change each; /* what is done with a KEY */
	uint64_t chunk;	    /* 0: one atomic write */
	uint64_t total;	    /* keys with the prefix, if they were counted */
	bool force, count, fenced;
};

static int take_option(struct job *job, int letter)
{
	switch (letter) {
	case 'p':
		job->req.range.prefix = slice_str(optarg);
		job->req.has_range = true;
		return 0;
	case OPT_CHUNK:
		return parse_number("--chunk", optarg, 1, DELETE_CHUNK_MAX,
				    &job->chunk);
	case OPT_DB:
		return database_choose(&job->database, optarg);
	case 'f':
		job->force = true;
		return 0;
	case 'c':
		job->count = true;
		return 0;
	case OPT_IF_VERSION:
		job->each.condition = KV_IF_VERSION;
		return parse_number("--if-version", optarg, 0, INT64_MAX,
				    &job->each.if_version);
	case OPT_PER_TAG:
		job->req.per_tag = true;
		return 0;
	case OPT_FENCED:
		job->fenced = true;
		return 0;
	case OPT_DEBUG_UNRELIABLE:
		job->req.debug_unreliable = true;
		return 0;
	default:
		return client_option(&job->where, letter, optarg);
	}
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
	if (job->each.condition == KV_IF_VERSION && count != 1)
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
	int letter, r = 0;

	program_begin();
	while (r == 0 && (letter = program_option(argc, argv, SHORT_OPTIONS,
						  long_options)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = take_option(&job, letter);
	}
	if (r == 0)
		r = take_keys(&job, argv + optind, (size_t)(argc - optind));
	out_init(&out, STDOUT_FILENO, "standard output");
	r = r != 0 ? program_fail(r) : program_end(&out, run(&job, &out));
	free(job.req.changes);
	arena_release(&job.database.memory);
	return r;
}
