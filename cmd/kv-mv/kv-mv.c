/*
 * kv-mv - rename a key, or all keys with a prefix.
 */
#include "cli/database.h"
#include "cli/options.h"
#include "cli/prefix.h"
#include "cli/program.h"
#include "cli/rename_preview.h"
#include "client/client.h"

#define USAGE                                                                  \
	"usage: kv-mv [options] KEY NEW\n"                                     \
	"       kv-mv [options] -p PREFIX NEW\n"                               \
	"\n"                                                                   \
	"Renames a key, or replaces PREFIX by NEW in all keys, in one atomic " \
	"write.\n"                                                             \
	"\nExample:\n"                                                         \
	"  $ kv-mv -p user: person:\n"

struct move_command {
	struct kv_options where;
	struct database database;
	bool is_prefix, any_suffix, force, fenced, dry_run;
};

static void add_options(struct options *o, struct move_command *m)
{
	const struct option_row rows[] = {
		{"prefix", 'p', NULL, "the two names are prefixes",
		 .given = &m->is_prefix},
		{"any-suffix", 0, NULL, ANY_SUFFIX_HELP,
		 .given = &m->any_suffix},
		{"dry-run", 0, NULL, "only print the old and the new names",
		 .given = &m->dry_run},
		{"force", 'f', NULL, "overwrite keys that exist",
		 .given = &m->force},
		{"fenced", 0, NULL,
		 "only if kv-lock's fencing token is still valid",
		 .given = &m->fenced},
		{0},
	};

	options_add(o, rows, m);
	options_add_database(o, &m->database);
	options_add_client(o, &m->where, NULL);
}

static int take_names(struct move_command *m, const struct options *o,
		      struct change names[2])
{
	int r = 0;

	if (o->noperands != 2)
		return err_set(KV_EUSAGE,
			       "expected the old name and the new one");
	if (m->any_suffix && !m->is_prefix)
		return err_set(KV_EUSAGE, "--any-suffix requires --prefix");
	if (o->operands[0][0] == '\0')
		return err_set(KV_EUSAGE, "the old name must not be empty");
	for (size_t i = 0; r == 0 && i < 2; i++) {
		struct slice *name = &names[i].key;

		*name = slice_str(o->operands[i]);
		if (name->len != 0 || !m->is_prefix)
			r = client_check_key(*name);
		if (r == 0 && m->database.number != 0)
			r = database_prefix_of(&m->database, name);
	}
	return r;
}

static int move(const struct move_command *m, const struct request *req,
		struct out *out)
{
	const struct prefix_choice old = {req->range.prefix, m->any_suffix,
					  "omit -p"};
	char text[KEY_TEXT_MAX];
	struct reply reply;
	kv *db = NULL;
	int r = kv_open(&db, &m->where);

	if (r == 0 && m->fenced)
		r = client_fence(db);
	if (r == 0)
		r = prefix_check_store(old, db);
	if (r == 0)
		r = m->dry_run ? rename_preview(db, req, out, &reply.count)
			       : client_ask(db, req, &reply);
	if (r == 0 && reply.count == 0)
		r = err_set(KV_ENOTFOUND,
			    m->is_prefix ? "no key begins with '%s'"
					 : "there is no key '%s'",
			    key_text(req->changes[0].key, text));
	kv_close(db);
	return r;
}

int main(int argc, char **argv)
{
	struct change names[2] = {{.kind = CHANGE_DELETE},
				  {.kind = CHANGE_SET}};
	struct request req = {.op = OP_RENAME, .changes = names, .nchanges = 2};
	struct options o = {.usage = USAGE};
	struct move_command m = {0};
	struct out out;
	int r;

	program_begin();
	add_options(&o, &m);
	options_parse(&o, argc, argv);
	r = take_names(&m, &o, names);
	names[1].condition = m.force ? KV_ALWAYS : KV_IF_ABSENT;
	req.has_range = m.is_prefix;
	if (m.is_prefix)
		req.range.prefix = names[0].key;
	m.where.read_only = m.dry_run;
	out_init(&out, STDOUT_FILENO, "standard output");
	if (r == 0)
		r = move(&m, &req, &out);
	arena_release(&m.database.memory);
	/* Status 1 has a message here, which program_end() would leave out. */
	if (r == 0)
		return program_end(&out, 0);
	buf_release(&out.buf);
	return program_fail(database_reword(&m.database, r));
}
