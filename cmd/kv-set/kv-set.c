/*
 * kv-set - store values.
 */
#include "cli/program.h"

#include "base/input.h"
#include "base/text.h"
#include "cli/database.h"
#include "cli/load/bulk.h"
#include "cli/options.h"
#include "cli/sheet/column.h"
#include "cli/vector_file.h"
#include "client/client.h"
#include "client/lock.h"
#include "client/open.h"
#include "txn/vector.h"

#include <inttypes.h>
#include <stdlib.h>

#define USAGE                                                               \
	"usage: kv-set [options] KEY VALUE\n"                               \
	"       kv-set [options] KEY -\n"                                   \
	"       kv-set [options] --add N KEY\n"                             \
	"       kv-set [options] --append KEY VALUE\n"                      \
	"       kv-set [options] --touch KEY\n"                             \
	"       kv-set [options] --unique PREFIX VALUE\n"                   \
	"       kv-set [options] --bulk [FILE | DIR | --from-redis ADDR]\n" \
	"       kv-set [options] --create\n"                                \
	"\n"                                                                \
	"Stores VALUE, or standard input (-), under KEY. Write -- before "  \
	"KEY\n"                                                             \
	"if VALUE may look like an option.\n"                               \
	"\nExamples:\n"                                                     \
	"  $ kv-set --ttl 1h session:1 ada\n"                               \
	"  $ kv-set --add 1 visits\n"

/* What is done, and how many operands it takes. */
enum mode { SET, ADD, APPEND, TOUCH, UNIQUE, CREATE, BULK };
static const int operands_of[] = {2, 1, 2, 1, 2, 0, 1};

struct job {
	struct options options;
	bool modes[BULK + 1]; /* that were asked for */
	struct kv_options where;
	struct kv_write write;
	struct database database;
	struct reader_options input;
	uint64_t chunk, delay_ms;
	bool delayed;
	const char *replace; /* a prefix, or NULL */
	const char *vector;  /* a file, or NULL */
	uint64_t by;	     /* of ADD; it is signed */
	bool force, any_suffix;
	bool dry_run, check_only, conditional, fenced, per_tag, print_version;
	char *operands[2]; /* KEY VALUE, or FILE */
	int noperands;
};

/* The last, if several were asked for. */
static enum mode mode_of(const struct job *job)
{
	enum mode mode = BULK;

	while (mode != SET && !job->modes[mode])
		mode--;
	return mode;
}

/* VALUE may begin with a dash, and options may still follow it. */
static int take_operand(void *context, char *word)
{
	struct job *job = context;
	struct options *o = &job->options;
	enum mode mode = mode_of(job);

	if (job->noperands >= operands_of[mode])
		return err_set(
			KV_EUSAGE, "unexpected argument '%s'%s", word,
			mode == SET ? ": for several keys, pipe KEY<tab>VALUE "
				      "lines into 'kv-set --bulk'"
				    : "");
	job->operands[job->noperands++] = word;
	if (mode != BULK && options_check_dash(o, word) != 0)
		return KV_EUSAGE;
	if (job->noperands == operands_of[mode])
		return 0;
	word = options_next_word(o);
	if (word == NULL)
		return 0;
	job->operands[job->noperands++] = word;
	return options_check_operand(o, word, "KEY");
}

static int take_condition(struct job *job, enum kv_condition condition)
{
	if (job->conditional)
		return err_set(KV_EUSAGE,
			       "only one of --if-absent, --if-present and "
			       "--if-version is allowed");
	job->conditional = true;
	job->write.condition = condition;
	return 0;
}

static int take_if_absent(void *job, const char *arg)
{
	(void)arg;
	return take_condition(job, KV_IF_ABSENT);
}

static int take_if_present(void *job, const char *arg)
{
	(void)arg;
	return take_condition(job, KV_IF_PRESENT);
}

static int take_if_version(void *job, const char *arg)
{
	(void)arg;
	return take_condition(job, KV_IF_VERSION);
}

static int take_format(void *context, const char *name)
{
	struct job *job = context;
	enum input_format before = job->input.format;
	int r = input_format_parse(name, &job->input.format);

	if (r == 0 && job->input.has_format && job->input.format != before)
		return err_set(KV_EUSAGE, "--format, --json, --null and "
					  "--flatten are mutually exclusive");
	job->input.has_format = true;
	return r;
}

static int take_json(void *job, const char *arg)
{
	(void)arg;
	return take_format(job, "json");
}

static int take_null(void *job, const char *arg)
{
	(void)arg;
	return take_format(job, "nul");
}

static int take_flatten(void *job, const char *arg)
{
	(void)arg;
	return take_format(job, "object");
}

static int take_delimiter(void *context, const char *text)
{
	struct job *job = context;

	if (strcmp(text, "tab") == 0 || strcmp(text, "\\t") == 0)
		text = "\t";
	if (strlen(text) != 1 || (unsigned char)text[0] >= 0x80 ||
	    strchr("\"\r\n ", text[0]) != NULL)
		return err_set(
			KV_EUSAGE,
			"--delimiter requires 'tab' or one ASCII character "
			"other than a quote, a space or a line end");
	job->input.delimiter = text[0];
	return 0;
}

static int take_links(void *context, const char *text)
{
	struct job *job = context;

	if (strcmp(text, "follow") != 0 && strcmp(text, "skip") != 0)
		return err_set(KV_EUSAGE,
			       "--links requires 'follow' or 'skip'");
	job->input.links = text[0] == 'f' ? LINKS_FOLLOW : LINKS_SKIP;
	return 0;
}

static int add_word(struct reader_words *list, const char *word)
{
	const char **words =
		reallocarray(list->words, list->n + 1, sizeof(*words));

	if (words == NULL)
		return err_sys(ENOMEM, "cannot read the options");
	list->words = words;
	words[list->n++] = word;
	return 0;
}

static int take_type(void *job, const char *arg)
{
	enum sheet_type type;
	struct slice column;
	int r = sheet_type_parse(arg, &column, &type);

	return r != 0 ? r : add_word(&((struct job *)job)->input.types, arg);
}

static int take_skip_row(void *job, const char *arg)
{
	return add_word(&((struct job *)job)->input.skip_rows, arg);
}

static void add_write_options(struct job *job)
{
	const struct option_row rows[] = {
		{"ttl", 'x', "SECONDS",
		 "expire the key after this time, such as 90 or 1h",
		 .number = &job->write.ttl_ms, .unit = OPTION_SECONDS,
		 .min = 1},
		{"vector", 0, "FILE",
		 "store the JSON array in FILE as the key's vector",
		 .text = &job->vector, .reads_input = true},
		{"add", 0, "N", "add N to the number under KEY, and print it",
		 .given = &job->modes[ADD], .number = &job->by,
		 .min = INT64_MIN, .selects = true},
		{"append", 0, NULL, "append VALUE to the value of KEY",
		 .given = &job->modes[APPEND]},
		{"touch", 0, NULL,
		 "keep the value of KEY, and replace or remove its TTL",
		 .given = &job->modes[TOUCH]},
		{"unique", 0, NULL,
		 "append a serial number to PREFIX, store under that key, and "
		 "print it",
		 .given = &job->modes[UNIQUE]},
		{"create", 0, NULL,
		 "only create the store and its parents, if missing",
		 .given = &job->modes[CREATE]},
		{"delay", 0, "SECONDS",
		 "with --unique: no worker gets the job earlier",
		 .given = &job->delayed, .number = &job->delay_ms,
		 .unit = OPTION_SECONDS},
		{"if-absent", 0, NULL, "only if the key does not exist",
		 .take = take_if_absent},
		{"if-present", 0, NULL, "only if the key exists",
		 .take = take_if_present},
		{"if-version", 0, "V", "only if the key has version V",
		 .number = &job->write.version, .take = take_if_version},
		{"fenced", 0, NULL,
		 "only if kv-lock's fencing token is still valid",
		 .given = &job->fenced},
		{"print-version", 0, NULL, "print the key's new version",
		 .given = &job->print_version},
		{"debug-unreliable", 0, NULL,
		 "inject random sync failures into this write",
		 .given = &job->write.debug_unreliable},
		{0},
	};

	options_add(&job->options, rows, job);
}

static void add_input_options(struct job *job)
{
	struct reader_options *in = &job->input;
	const struct option_row rows[] = {
		{.help = ""},
		{"bulk", 'b', NULL,
		 "store the records of FILE or standard input, or the files "
		 "below DIR, atomically, "
		 "except for a dump or with --chunk or --per-tag. With it:",
		 .given = &job->modes[BULK]},
		{"format", 0, "F",
		 "tsv, raw, csv, env, json, object, consul, etcd, nul, dump or "
		 "changes; by default from FILE's extension, or tsv",
		 .take = take_format},
		{"json", 'j', NULL, "--format json: objects with key and value",
		 .take = take_json},
		{"null", '0', NULL, "--format nul: KEY NUL VALUE NUL",
		 .take = take_null},
		{"flatten", 0, NULL,
		 "a key for each member of a nested JSON object",
		 .given = &in->flattens, .take = take_flatten},
		{"key", 0, "COLUMN",
		 "csv, json: the key's column, several such as city,day, or "
		 "@row to number the rows (the default); the value is the row "
		 "as JSON",
		 .text = &in->key_column},
		{"value", 0, "COLUMN", "csv, json: the value's column instead",
		 .text = &in->value_column},
		{"delimiter", 0, "C",
		 "of csv, or between the names of --flatten (:); a character, "
		 "or 'tab'",
		 .take = take_delimiter},
		{"header", 0, "NAME,...",
		 "csv without a header: the names of its columns",
		 .text = &in->header},
		{"ragged", 0, NULL, "csv: fill short rows with empty cells",
		 .given = &in->ragged},
		{"encoding", 0, "NAME",
		 "of the input, such as windows-1252 or latin1",
		 .text = &in->encoding},
		{"no-quotes", 0, NULL, "csv: quotes are ordinary characters",
		 .given = &in->unquoted},
		{"type", 0, "COLUMN=TYPE",
		 "csv: text, number, decimal-point, decimal-comma, "
		 "or dates as dmy or mdy",
		 .take = take_type, .repeats = true},
		{"skip-lines", 0, "N", "csv: skip the first N lines",
		 .given = &in->has_skip_lines, .number = &in->skip_lines},
		{"skip-row", 0, "LABEL",
		 "csv: skip rows with this key or first cell",
		 .take = take_skip_row, .repeats = true},
		{"from-redis", 0, "ADDR",
		 "copy a running Redis, not atomically (see $REDISCLI_AUTH, "
		 "$KV_REDIS_PASSWORD_FILE)",
		 .text = &in->redis},
		{"links", 0, "HOW",
		 "DIR: follow or skip all symbolic links; by default they must "
		 "stay inside it",
		 .take = take_links},
		{"strip-prefix", 0, "P", "take P off each key",
		 .text = &in->strip},
		{"prefix", 'p', "P", "put P before each key",
		 .text = &in->prefix},
		{0},
	};

	options_add(&job->options, rows, job);
}

static void add_bulk_options(struct job *job)
{
	const struct option_row rows[] = {
		{"replace", 0, "P", "delete other keys that begin with P",
		 .text = &job->replace},
		{"any-suffix", 0, NULL, ANY_SUFFIX_HELP,
		 .given = &job->any_suffix},
		{"force", 'f', NULL,
		 "allow an empty P or dump with --replace; load input that "
		 "looks like a mistake",
		 .given = &job->force},
		{"chunk", 'c', "N", "write N records at a time",
		 .number = &job->chunk, .min = 1},
		{"per-tag", 0, NULL, "in Ceph: atomic only per hash tag",
		 .given = &job->per_tag},
		{"check-only", 0, NULL,
		 "validate and count records, store nothing",
		 .given = &job->check_only},
		{"dry-run", 0, NULL,
		 "list the keys that would change; exit 1 if any",
		 .given = &job->dry_run},
		{.help = ""},
		{0},
	};

	options_add(&job->options, rows, job);
}

static int check_input(const struct job *job)
{
	const struct reader_options *o = &job->input;

	for (enum mode mode = ADD; mode < mode_of(job); mode++)
		if (job->modes[mode])
			return err_set(
				KV_EUSAGE,
				"--add, --append, --touch, --unique, --create "
				"and --bulk are mutually exclusive");
	if (mode_of(job) != BULK && o->prefix != NULL)
		return err_set(KV_EUSAGE, "--prefix requires --bulk");
	if (mode_of(job) != BULK && (o->strip != NULL || job->dry_run))
		return err_set(KV_EUSAGE,
			       "--strip-prefix and --dry-run require --bulk");
	if (job->dry_run && job->check_only)
		return err_set(
			KV_EUSAGE,
			"--dry-run and --check-only are mutually exclusive");
	if (o->unquoted && o->format != INPUT_CSV)
		return err_set(KV_EUSAGE,
			       "--no-quotes requires --bulk --format csv");
	if ((o->skip_lines != 0 || o->skip_rows.n != 0) &&
	    o->format != INPUT_CSV)
		return err_set(KV_EUSAGE, "--skip-lines and --skip-row require "
					  "--bulk --format csv");
	if (o->ragged && o->format != INPUT_CSV)
		return err_set(KV_EUSAGE,
			       "--ragged requires --bulk --format csv");
	if (o->header != NULL && o->format != INPUT_CSV)
		return err_set(KV_EUSAGE,
			       "--header requires --bulk --format csv");
	if (o->types.n != 0 && o->format != INPUT_CSV &&
	    o->format != INPUT_JSON)
		return err_set(
			KV_EUSAGE,
			"--type requires --bulk with CSV or JSON records");
	if (o->encoding != NULL && (mode_of(job) != BULK || o->redis != NULL ||
				    o->format >= INPUT_NUL))
		return err_set(KV_EUSAGE,
			       "--encoding requires --bulk and a text format");
	if (o->types.n != 0 && o->value_column != NULL)
		return err_set(KV_EUSAGE,
			       "--type cannot be combined with --value");
	if (o->redis != NULL && (mode_of(job) != BULK || job->noperands != 0 ||
				 job->input.has_format ||
				 job->replace != NULL || job->database.chosen))
		return err_set(KV_EUSAGE,
			       "--from-redis requires --bulk, without a FILE, "
			       "a format, --replace or --db");
	if (mode_of(job) != UNIQUE && job->delayed)
		return err_set(KV_EUSAGE, "--delay requires --unique");
	if (job->write.ttl_ms != 0 && job->write.ttl_ms <= job->delay_ms)
		return err_set(KV_EUSAGE,
			       "--ttl must be longer than --delay, or the job "
			       "expires before it can run");
	if (o->delimiter != '\0' && o->format != INPUT_CSV && !o->flattens)
		return err_set(KV_EUSAGE, "--delimiter requires --bulk "
					  "--format csv, or --flatten");
	if (o->key_column != NULL && o->format != INPUT_CSV &&
	    o->format != INPUT_JSON)
		return err_set(
			KV_EUSAGE,
			"--key requires --bulk with --format csv or --json");
	if (o->value_column != NULL && o->key_column == NULL)
		return err_set(KV_EUSAGE, "--value requires --key");
	return o->encoding != NULL ? text_check_encoding(o->encoding) : 0;
}

static int check_options(const struct job *job)
{
	if (mode_of(job) != BULK &&
	    (job->chunk != 0 || job->replace != NULL || job->per_tag ||
	     job->input.has_format || job->check_only))
		return err_set(KV_EUSAGE, "--format, --chunk, --replace, "
					  "--per-tag, --json, --null "
					  "and --check-only require --bulk");
	if (job->input.links != LINKS_INSIDE &&
	    job->input.format != INPUT_FOLDER)
		return err_set(KV_EUSAGE,
			       "--links requires --bulk with a directory");
	if (job->any_suffix && job->replace == NULL)
		return err_set(KV_EUSAGE, "--any-suffix requires --replace");
	if (job->force && mode_of(job) != BULK)
		return err_set(KV_EUSAGE, "--force requires --bulk");
	if (job->replace != NULL && job->replace[0] == '\0' && !job->force &&
	    !job->dry_run)
		return err_set(KV_EUSAGE,
			       "--replace requires a non-empty prefix, or "
			       "--force to replace every key");
	if (job->chunk != 0 && job->replace != NULL &&
	    job->input.format != INPUT_CHANGES)
		return err_set(KV_EUSAGE,
			       "--replace is a single atomic write and cannot "
			       "be combined with --chunk");
	if (mode_of(job) == BULK && (job->conditional || job->print_version))
		return err_set(
			KV_EUSAGE,
			"--if-absent, --if-present, --if-version and "
			"--print-version cannot be combined with --bulk; a "
			"JSON record can have a condition, see kv-formats(5)");
	if (mode_of(job) == TOUCH && job->write.condition == KV_IF_ABSENT)
		return err_set(KV_EUSAGE,
			       "--touch cannot be combined with --if-absent");
	if (mode_of(job) == ADD && job->print_version)
		return err_set(KV_EUSAGE,
			       "--add cannot be combined with --print-version");
	if (mode_of(job) == UNIQUE && (job->conditional || job->print_version))
		return err_set(KV_EUSAGE, "--unique cannot be combined with a "
					  "condition or --print-version");
	if (mode_of(job) == CREATE)
		return job->noperands != 0 || job->conditional || job->fenced ||
				       job->print_version ||
				       job->vector != NULL ||
				       job->write.ttl_ms != 0
			       ? err_set(KV_EUSAGE, "--create takes no KEY and "
						    "no options of a write")
			       : 0;
	if (job->vector != NULL && mode_of(job) != SET)
		return err_set(KV_EUSAGE,
			       "--vector cannot be combined with --add, "
			       "--append, --touch, --unique or --bulk");
	if (job->vector != NULL && strcmp(job->vector, "-") == 0 &&
	    job->noperands == 2 && strcmp(job->operands[1], "-") == 0)
		return err_set(KV_EUSAGE,
			       "the vector and the value cannot both "
			       "come from standard input");
	if (mode_of(job) != BULK && job->noperands == 0)
		return err_set(KV_EUSAGE, "missing KEY and VALUE, or --bulk");
	if (mode_of(job) != BULK && job->noperands < operands_of[mode_of(job)])
		return err_set(KV_EUSAGE, "missing VALUE");
	return mode_of(job) == BULK
		       ? 0
		       : client_check_key(slice_str(job->operands[0]));
}

static int select_database(struct job *job)
{
	struct slice replace;
	int r;

	job->input.has_database = job->database.chosen;
	job->input.database = job->database.number;
	if (mode_of(job) != BULK && mode_of(job) != CREATE)
		return database_key(&job->database, &job->operands[0]);
	if (job->replace == NULL)
		return 0;
	replace = slice_str(job->replace);
	r = database_prefix_of(&job->database, &replace);
	job->replace = replace.data;
	return r;
}

static int push(const struct job *job, kv *db, struct slice value,
		struct out *out)
{
	struct item made = {0};
	struct change c = {.key = slice_str(job->operands[0]), .value = value};
	int r = lock_push_jobs(
		db, &c, 1, &job->write,
		&(struct push_options){.delay_ms = job->delay_ms}, &made.key);

	if (r == 0 && job->database.chosen)
		(void)key_database(made.key, &made.key);
	return r != 0 ? r : record_write(&out->buf, RECORD_LINES, &made, true);
}

static int set_vector(const struct job *job, kv *db, struct slice value,
		      struct slice vector, uint64_t *version)
{
	struct slice key = slice_str(job->operands[0]);
	float numbers[KV_VECTOR_MAX];

	vector_to_floats(vector, numbers);
	return kv_set_vector(db, key.data, key.len, value.data, value.len,
			     numbers, vector_dims(vector), &job->write,
			     version);
}

static int explain_add(struct slice key)
{
	char text[KEY_TEXT_MAX];
	struct err_saved why;

	err_save(&why);
	return err_set(KV_EDATA, "cannot add to '%s': %s%s",
		       key_text(key, text), why.text,
		       why.cause == CAUSE_NOT_INTEGER
			       ? "; it must have no space or final newline"
			       : "");
}

/* The new number, the new key, or the version if it is wanted, goes to `out`.
 */
static int write_one(const struct job *job, kv *db, struct slice value,
		     struct slice vector, struct out *out)
{
	struct slice key = slice_str(job->operands[0]);
	uint64_t version;
	int64_t sum;
	int r;

	if (mode_of(job) == ADD) {
		r = kv_add(db, key.data, key.len, (int64_t)job->by, &job->write,
			   &sum);
		if (r == 0)
			buf_printf(&out->buf, "%" PRId64 "\n", sum);
		return r == KV_EDATA ? explain_add(key) : r;
	}
	if (mode_of(job) == UNIQUE)
		return push(job, db, value, out);
	if (mode_of(job) == TOUCH)
		r = kv_touch(db, key.data, key.len, &job->write, &version);
	else if (mode_of(job) == APPEND)
		r = kv_append(db, key.data, key.len, value.data, value.len,
			      &job->write, &version);
	else if (vector.len != 0)
		r = set_vector(job, db, value, vector, &version);
	else
		r = kv_set(db, key.data, key.len, value.data, value.len,
			   &job->write, &version);
	if (r == 0 && job->print_version)
		buf_printf(&out->buf, "%" PRIu64 "\n", version);
	return r;
}

static int set_one(const struct job *job, struct out *out)
{
	struct slice value = slice_of(NULL, 0);
	struct buf input, vector = {0};
	kv *db = NULL;
	int r = 0;

	buf_init(&input);
	if (job->noperands == 2)
		value = slice_str(job->operands[1]);
	if (slice_eq(value, slice_str("-"))) {
		r = input_read_all(STDIN_FILENO, "standard input", KV_VALUE_MAX,
				   &input);
		value = buf_slice(&input);
	}
	if (r == 0)
		r = client_check_value(value);
	if (r == 0 && job->vector != NULL)
		r = vector_file_read(job->vector, &vector);
	if (r == 0)
		r = kv_open(&db, &job->where);
	if (r == 0 && job->fenced)
		r = client_fence(db);
	if (r == 0)
		r = write_one(job, db, value, buf_slice(&vector), out);
	kv_close(db);
	buf_release(&input);
	buf_release(&vector);
	return r;
}

/* KV_ENOTFOUND: a dry run has found differences. */
static int set_bulk(const struct job *job, struct out *out)
{
	struct bulk_options o = {
		.input = job->input,
		.chunk = job->chunk,
		.replace = job->replace,
		.force = job->force,
		.any_suffix = job->any_suffix,
		.check_only = job->check_only,
		.dry_run = job->dry_run ? out : NULL,
		.per_tag = job->per_tag,
		.fenced = job->fenced,
		.ttl_ms = job->write.ttl_ms,
		.debug_unreliable = job->write.debug_unreliable,
		.progress_fd = STDERR_FILENO,
	};
	uint64_t count = 0, keys = UINT64_MAX;
	int r;

	if (o.input.redis != NULL)
		o.input.format = INPUT_REDIS;
	/* An empty prefix needs it, which must not turn the checks off. */
	o.input.force =
		job->force && (job->replace == NULL || job->replace[0] != '\0');
	o.input.has_ttl = job->write.ttl_ms != 0;
	o.input.redis_keys = &keys;
	o.input.timeout_ms = open_timeout_ms(&job->where);
	r = bulk_load(&job->where, job->operands[0], &o, &count);
	if (job->dry_run)
		return r == 0 && count != 0 ? KV_ENOTFOUND : r;
	/* Not on standard output, which may be part of a pipeline. */
	if (r == 0 && job->check_only)
		fprintf(stderr, "%s: %" PRIu64 " record%s checked\n",
			program_invocation_short_name, count,
			count == 1 ? "" : "s");
	if (keys != UINT64_MAX && !job->check_only)
		fprintf(stderr, "%s: %" PRIu64 " key%s copied\n",
			program_invocation_short_name, keys,
			keys == 1 ? "" : "s");
	return r;
}

static int create_store(const struct kv_options *where)
{
	kv *db = NULL;
	int r = open_create_parents(where);

	if (r == 0 && !open_finds_store(where))
		r = kv_open(&db, where);
	kv_close(db);
	return r;
}

static void release_job(struct job *job)
{
	arena_release(&job->database.memory);
	free(job->input.types.words);
	free(job->input.skip_rows.words);
}

int main(int argc, char **argv)
{
	struct job job = {.options = {.usage = USAGE, .operand = take_operand},
			  .where.create = true,
			  .input.warn = program_complain};
	struct out out;
	int r;

	program_begin();
	add_write_options(&job);
	add_input_options(&job);
	add_bulk_options(&job);
	options_add_database(&job.options, &job.database);
	options_add_client(&job.options, &job.where, NULL);
	options_parse(&job.options, argc, argv);
	if (mode_of(&job) == BULK && job.noperands == 1)
		reader_choose_format(&job.input, job.operands[0]);
	r = check_input(&job);
	if (r == 0)
		r = check_options(&job);
	if (r == 0)
		r = select_database(&job);
	if (r != 0) {
		release_job(&job);
		return program_fail(r);
	}
	out_init(&out, STDOUT_FILENO, "standard output");
	if (mode_of(&job) == CREATE)
		r = create_store(&job.where);
	else if (mode_of(&job) == BULK)
		r = set_bulk(&job, &out);
	else
		r = set_one(&job, &out);
	r = database_reword(&job.database, r);
	release_job(&job);
	/* Which of the records it was, the status does not tell. */
	if (mode_of(&job) == BULK && r == KV_ECONDITION)
		return program_fail(r);
	return program_end(&out, r);
}
