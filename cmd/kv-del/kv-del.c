/*
 * kv-del - delete keys.
 */
#include "cli/program.h"

#include "cli/database.h"
#include "cli/delete_chunks.h"
#include "cli/lines.h"
#include "cli/options.h"
#include "cli/progress.h"
#include "cli/records.h"
#include "client/client.h"
#include "keys.h"

#include <inttypes.h>

#define USAGE                                                             \
	"usage: kv-del [options] KEY...\n"                                \
	"       kv-del [options] [-f] --prefix P [--chunk N]\n"           \
	"       ... | kv-del [options] --keys-from -\n"                   \
	"\n"                                                              \
	"Deletes the KEYs atomically. Exits 1 if none of them existed.\n" \
	"\nExamples:\n"                                                   \
	"  $ kv-del colour\n"                                             \
	"  $ kv-del --force --prefix user:\n"

struct job {
	struct kv_options where;
	struct database database;
	struct request req;
	struct batch keys;
	struct printer printer;
	const char *file;   /* of keys */
	struct change each; /* what is done with a KEY */
	uint64_t chunk;	    /* 0: one atomic write */
	uint64_t total;	    /* keys with the prefix, if they were counted */
	bool force, count, fenced, conditional, null, raw, escapes, dry_run;
};

static void add_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"prefix", 'p', "P", "delete all keys that begin with P",
		 .given = &job->req.has_range, .slice = &job->req.range.prefix},
		{"keys-from", 0, "FILE",
		 "delete the keys in FILE ('-': standard input)",
		 .text = &job->file, .reads_input = true},
		{"null", '0', NULL, "keys are unescaped and end with NUL",
		 .given = &job->null},
		{"raw", 0, NULL, "take the lines of FILE literally",
		 .given = &job->raw},
		{"escapes", 0, NULL,
		 "decode their escapes, even if they look unintended",
		 .given = &job->escapes},
		{"dry-run", 0, NULL,
		 "only print the keys that would be deleted",
		 .given = &job->dry_run},
		{"chunk", 0, "N", "delete N keys at a time, not atomically",
		 .number = &job->chunk, .min = 1, .max = DELETE_CHUNK_MAX},
		{"force", 'f', NULL,
		 "do not prompt, and allow an empty P (every key)",
		 .given = &job->force},
		{"count", 'c', NULL, "print the number of keys deleted",
		 .given = &job->count},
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

/* It has no prefix, so only a listing can leave out the other databases. */
static bool lists_database_0(const struct job *job)
{
	return database_is_0(&job->database) && job->chunk != 0;
}

static bool empties_database_0(const struct job *job)
{
	return lists_database_0(job) && job->req.range.prefix.len == 0;
}

static bool is_in_other_database(void *arg, struct slice key)
{
	(void)arg;
	return key_has_database(key);
}

static unsigned format_of(const struct job *job)
{
	if (job->null)
		return LINES_NUL;
	return LINES_FIRST_COLUMN | (job->raw ? LINES_RAW : 0) |
	       (job->escapes ? 0 : LINES_UNSTATED);
}

static int take_keys(struct job *job, const struct options *o)
{
	char **keys = o->operands;
	size_t count = o->noperands;
	int r = 0;

	if (job->file != NULL && (job->req.has_range || count != 0))
		return err_set(
			KV_EUSAGE,
			"--keys-from cannot be combined with KEY or --prefix");
	if (job->null && job->file == NULL && !job->dry_run)
		return err_set(KV_EUSAGE,
			       "--null requires --keys-from or --dry-run");
	if ((job->raw || job->escapes) &&
	    (job->file == NULL || job->raw + job->escapes + job->null > 1))
		return err_set(KV_EUSAGE,
			       "--raw and --escapes require --keys-from, and "
			       "exclude each other and --null");
	if (job->req.has_range && count != 0)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': KEY and --prefix are "
			       "mutually exclusive",
			       keys[0]);
	/* Often a variable that is not set. At a terminal it is asked about. */
	if (job->req.has_range && job->req.range.prefix.len == 0 &&
	    !job->force && !job->dry_run && !isatty(STDIN_FILENO))
		return err_set(KV_EUSAGE, "an empty prefix matches every key: "
					  "use --force to delete them all");
	if (!job->req.has_range && count == 0 && job->file == NULL)
		return err_set(KV_EUSAGE, "missing KEY or --prefix");
	if (job->chunk != 0 && count != 0)
		return err_set(KV_EUSAGE,
			       "--chunk requires --prefix or --keys-from");
	job->each.condition = job->conditional ? KV_IF_VERSION : KV_ALWAYS;
	if (job->conditional && count != 1)
		return err_set(KV_EUSAGE,
			       "--if-version requires exactly one KEY");
	for (size_t i = 0; i < count && !o->has_dashes; i++)
		if (strcmp(keys[i], "-") == 0)
			return err_set(
				KV_EUSAGE,
				"write --keys-from - to read keys from "
				"standard input, or '-- -' for the key '-'");
	if (job->req.has_range && !empties_database_0(job))
		r = database_prefix_of(&job->database, &job->req.range.prefix);
	for (size_t i = 0; r == 0 && i < count; i++)
		r = database_key(&job->database, &keys[i]);
	for (size_t i = 0; r == 0 && i < count; i++) {
		job->each.key = slice_str(keys[i]);
		r = client_check_key(job->each.key);
		if (r == 0)
			r = batch_add(&job->keys, &job->each);
	}
	/* Before the store is opened, which their producer may need. */
	if (job->file != NULL)
		r = keys_read(&job->keys, job->file, format_of(job),
			      job->database.number,
			      job->chunk == 0 && !job->dry_run ? &job->where
							       : NULL);
	job->req.changes = job->keys.changes;
	job->req.nchanges = job->keys.count;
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

static int count_prefix(const struct job *job, uint64_t *count)
{
	struct request req = {.op = OP_COUNT,
			      .range.prefix = job->req.range.prefix,
			      .has_range = true};
	struct kv_options where = job->where;
	uint64_t others = 0;
	kv *db;
	int r;

	where.read_only = !job->fenced;
	r = kv_open(&db, &where);
	if (r != 0)
		return r;
	if (job->fenced)
		r = client_fence(db);
	if (r == 0)
		r = ask_server(db, &req, count);
	req.range.prefix = slice_str(DATABASE_PREFIX);
	if (r == 0 && empties_database_0(job))
		r = ask_server(db, &req, &others);
	*count -= others < *count ? others : *count;
	kv_close(db);
	return r;
}

/* Asks the person at the terminal, while the store is free for others; 0 to go
 * on, KV_ENOTFOUND to leave it. */
static int ask_person(struct job *job)
{
	struct slice prefix = job->req.range.prefix;
	char answer[16] = "";
	struct buf shown;
	uint64_t count;
	int r = count_prefix(job, &count);

	if (r != 0 || count == 0) /* a running kv-cache may be covered */
		return r;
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

static int preview(struct job *job, kv *db, uint64_t *count)
{
	struct printer *p = &job->printer;
	int r;

	p->db = db;
	p->format = job->null ? RECORD_NUL : RECORD_LINES;
	p->counts_only = job->count;
	p->hides_database = job->database.chosen;
	p->scan_flags = lists_database_0(job) ? SCAN_DATABASE_0 : 0;
	progress_begin_quietly(&p->progress, -1);
	r = keys_preview(p, &job->req);
	*count = p->printed;
	return r;
}

static int delete_keys(struct job *job, kv *db, uint64_t *count)
{
	int r;

	if (!job->req.has_range && job->keys.count == 0)
		return 0;
	if (job->chunk != 0) {
		const struct delete_options options = {
			.prefix = job->req.range.prefix,
			.list = job->req.changes,
			.keeps = database_is_0(&job->database)
					 ? is_in_other_database
					 : NULL,
			.chunk = job->chunk,
			.invalidates_fills = job->req.has_range,
			.total = job->req.has_range ? job->total
						    : job->keys.count,
			.progress_fd = STDERR_FILENO,
			.debug_unreliable = job->req.debug_unreliable,
		};

		return delete_chunks(db, &options, count);
	}
	r = ask_server(db, &job->req, count);
	if (job->file != NULL ? r == KV_ENOMEM || r == KV_ETOOBIG
			      : r == KV_ENOMEM && job->req.has_range)
		r = suggest_chunks(r);
	return r;
}

static int run(struct job *job, struct out *out)
{
	uint64_t count = 0;
	kv *db = NULL;
	int r = 0;

	job->where.read_only = job->dry_run;
	if (job->req.has_range && !job->force && !job->dry_run &&
	    isatty(STDIN_FILENO))
		r = ask_person(job);
	if (r == 0)
		r = kv_open(&db, &job->where);
	if (r == 0 && job->fenced)
		r = client_fence(db);
	if (r == 0 && !lists_database_0(job))
		r = database_check_prefix(db, job->req.range.prefix);
	if (r == 0 && job->file != NULL && !job->null)
		r = keys_check_spaces(db, &job->req);
	if (r == 0)
		r = job->dry_run ? preview(job, db, &count)
				 : delete_keys(job, db, &count);
	if (job->count && (r == 0 || r == KV_ENOTFOUND))
		buf_printf(&out->buf, "%" PRIu64 "\n", count);
	kv_close(db);
	return r == 0 && count == 0 ? KV_ENOTFOUND
				    : database_reword(&job->database, r);
}

int main(int argc, char **argv)
{
	struct job job = {.req.op = OP_DELETE, .each.kind = CHANGE_DELETE};
	struct out *out = &job.printer.out;
	struct options o = {.usage = USAGE, .reads_input = true};
	int r;

	program_begin();
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = take_keys(&job, &o);
	out_init(out, STDOUT_FILENO, "standard output");
	r = r != 0 ? program_fail(r) : program_end(out, run(&job, out));
	batch_release(&job.keys);
	arena_release(&job.database.memory);
	return r;
}
