/*
 * kv-ls - list one level of the key tree.
 */
#include "kv-ls_print.h"

#include "cli/database.h"
#include "cli/options.h"
#include "cli/program.h"
#include "client/client.h"

#define USAGE                                                              \
	"usage: kv-ls [options] [PREFIX]\n"                                \
	"\n"                                                               \
	"Lists the keys that begin with PREFIX, up to their next : or /, " \
	"with the\n"                                                       \
	"number of keys and bytes under each name. ~ marks an estimate.\n" \
	"\nExample:\n"                                                     \
	"  $ kv-ls --long user:\n"

struct job {
	struct kv_options where;
	struct database database;
	const char *separators;
	kv *db;
	struct level level;
	struct listing listing;
};

static void add_options(struct options *o, struct job *job)
{
	struct listing *l = &job->listing;
	const struct option_row rows[] = {
		{"long", 'l', NULL, "also show type, elements, TTL and version",
		 .given = &l->is_long},
		{"by-size", 'S', NULL, "sort by bytes, largest first",
		 .given = &l->by_size},
		{"limit", 'n', "N", "at most N names", .number = &l->limit,
		 .min = 1},
		{"separators", 's', "CHARS", "split keys at these (:/)",
		 .text = &job->separators},
		{"exact", 0, NULL, "read every key instead of a sample",
		 .given = &job->level.exact},
		{"json", 'j', NULL, "print one JSON object per line",
		 .given = &l->json},
		{"null", '0', NULL,
		 "end lines with NUL, and do not escape names",
		 .given = &l->null},
		{"stale-ok", 0, NULL,
		 "allow a stale read from any cluster node",
		 .given = &job->where.stale_ok},
		{0},
	};

	options_add(o, rows, job);
	options_add_database(o, &job->database);
	options_add_client(o, &job->where, NULL);
}

static int check_options(struct job *job, const struct options *o)
{
	struct slice prefix = slice_str(o->noperands ? o->operands[0] : "");
	struct range range = {.prefix = prefix};
	int r;

	if (o->noperands > 1)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': give one PREFIX",
			       o->operands[1]);
	if (job->listing.json && job->listing.null)
		return err_set(KV_EUSAGE,
			       "--json and --null are mutually exclusive");
	r = database_range(&job->database, &range);
	job->level.prefix = range.prefix;
	job->level.separators = slice_str(job->separators);
	job->level.database_0 = database_is_0(&job->database);
	job->listing.hidden = range.prefix.len - prefix.len;
	return r;
}

static int ask(void *source, const struct request *req, struct reply *reply)
{
	return client_ask(((struct job *)source)->db, req, reply);
}

static int list(struct job *job)
{
	struct listing *l = &job->listing;
	int r = client_open_lazily(&job->db, &job->where);

	/* A slow reader must not keep the directory locked. */
	if (r == 0 && client_blocks_writers(job->db))
		out_hold(l->out);
	job->level.delegates = r == 0 && !client_is_embedded(job->db);
	if (r == 0)
		r = level_read(&job->level);
	kv_close(job->db);
	r = listing_end(l, r);
	if (r == 0 && l->has_damage)
		return err_set(
			KV_EDAMAGED,
			"some values are damaged; run 'kv-serve --check' "
			"for details");
	return r == 0 && l->printed == 0 ? KV_ENOTFOUND : r;
}

int main(int argc, char **argv)
{
	struct out out;
	struct job job = {
		.where.read_only = true,
		.separators = ":/",
		.level = {.ask = ask,
			  .source = &job,
			  .fn = listing_add,
			  .arg = &job.listing},
		.listing.out = &out,
	};
	struct options o = {.usage = USAGE};
	int r;

	program_begin();
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = check_options(&job, &o);
	if (r != 0)
		return program_fail(r);
	job.listing.for_people = !job.listing.null && isatty(STDOUT_FILENO);
	out_init(&out, STDOUT_FILENO, "standard output");
	r = program_end(&out, database_reword(&job.database, list(&job)));
	arena_release(&job.database.memory);
	return r;
}
