/*
 * kv-set - store values.
 */
#include "program.h"

#include "base/input.h"
#include "base/parse.h"
#include "cli/database.h"
#include "cli/load/bulk.h"
#include "cli/options.h"
#include "cli/vector_file.h"
#include "client/client.h"
#include "client/lock.h"
#include "client/open.h"
#include "txn/vector.h"

#include <getopt.h>
#include <inttypes.h>

#define HELP                                                                   \
	"usage: kv-set [options] KEY VALUE\n"                                  \
	"       kv-set [options] KEY -\n"                                      \
	"       kv-set [options] --add N KEY\n"                                \
	"       kv-set [options] --append KEY VALUE\n"                         \
	"       kv-set [options] --touch KEY\n"                                \
	"       kv-set [options] --unique PREFIX VALUE\n"                      \
	"       kv-set [options] --bulk [FILE | --from-redis ADDR]\n"          \
	"\n"                                                                   \
	"Stores VALUE, or standard input (-), under KEY. The argument after\n" \
	"KEY is always VALUE, even if it begins with a dash.\n"                \
	"\n"                                                                   \
	"  -b, --bulk             store the records of FILE or standard "      \
	"input,\n"                                                             \
	"                         atomically, except for a dump or with "      \
	"--chunk\n"                                                            \
	"                         or --per-tag\n"                              \
	"      --from-redis ADDR  with --bulk: copy a running Redis, not "     \
	"atomically\n"                                                         \
	"                         (see $REDISCLI_AUTH, "                       \
	"$KV_REDIS_PASSWORD_FILE)\n"                                           \
	"      --replace P        with --bulk: delete other keys that begin "  \
	"with P\n"                                                             \
	"  -f, --force            with --replace: allow an empty P or "        \
	"dump\n"                                                               \
	"  -c, --chunk N          with --bulk: write N records at a time\n"    \
	"      --per-tag          with --bulk, in Ceph: atomic only per hash " \
	"tag\n"                                                                \
	"  -p, --prefix P         with --bulk: put P before each key\n"        \
	"      --format F         with --bulk: tsv (the default), raw, csv, "  \
	"env, json,\n"                                                         \
	"                         object, consul, etcd, nul, dump or\n"        \
	"                         changes (of kv-get --follow --json)\n"       \
	"  -j, --json             --format json: objects with key and value\n" \
	"  -0, --null             --format nul: KEY NUL VALUE NUL\n"           \
	"      --key COLUMN       csv, json: the key's column; the value is "  \
	"the "                                                                 \
	"row as JSON\n"                                                        \
	"      --value COLUMN     csv, json: the value's column instead\n"     \
	"      --delimiter C      csv: the delimiter, or 'tab'\n"              \
	"      --check-only       with --bulk: validate and count records, "   \
	"store "                                                               \
	"nothing\n"                                                            \
	"  -x, --ttl SECONDS      expire the key after this time\n"            \
	"      --vector FILE      store the JSON array in FILE as the key's "  \
	"vector\n"                                                             \
	"      --add N            add N to the number under KEY, and print "   \
	"it\n"                                                                 \
	"      --append           append VALUE to the value of KEY\n"          \
	"      --touch            keep the value of KEY, and replace or "      \
	"remove its TTL\n"                                                     \
	"      --unique           store under a new key that sorts after all " \
	"others\n"                                                             \
	"                         with PREFIX, and print the key\n"            \
	"      --delay SECONDS    with --unique: no worker gets the job "      \
	"earlier\n"                                                            \
	"      --if-absent        only if the key does not exist\n"            \
	"      --if-present       only if the key exists\n"                    \
	"      --if-version V     only if the key has version V\n"             \
	"      --fenced           only if kv-lock's fencing token is still "   \
	"valid\n"                                                              \
	"      --print-version    print the key's new version\n"               \
	"      --debug-unreliable inject random sync failures into this "      \
	"write\n" DATABASE_OPTION_HELP CLIENT_OPTIONS_HELP

enum {
	OPT_OPERAND = 1, /* how getopt_long() tells one that it met */
	OPT_REPLACE = 256,
	OPT_FORMAT,
	OPT_FROM_REDIS,
	OPT_DB,
	OPT_KEY,
	OPT_VALUE,
	OPT_DELIMITER,
	OPT_PER_TAG,
	OPT_VECTOR,
	OPT_ADD,
	OPT_APPEND,
	OPT_TOUCH,
	OPT_UNIQUE,
	OPT_DELAY,
	OPT_IF_ABSENT,
	OPT_IF_PRESENT,
	OPT_IF_VERSION,
	OPT_FENCED,
	OPT_PRINT_VERSION,
	OPT_CHECK_ONLY,
	OPT_DEBUG_UNRELIABLE,
};

/* What is done, and how many operands it takes. */
enum mode { SET, ADD, APPEND, TOUCH, UNIQUE, BULK };
static const int operands_of[] = {2, 1, 2, 1, 2, 1};

struct job {
	enum mode mode;
	struct kv_options where;
	struct kv_write write;
	struct database database;
	struct reader_options input;
	uint64_t chunk, delay_ms;
	bool delayed;
	const char *replace; /* a prefix, or NULL */
	const char *vector;  /* a file, or NULL */
	int64_t by;	     /* of ADD */
	bool force; /* the prefix to replace, or the dump, may be empty */
	bool check_only, formatted, conditional, fenced, per_tag, print_version;
	char *operands[2]; /* KEY VALUE, or FILE */
	int noperands;
};

/* In the order of the command line ("-"), so that VALUE can be taken as it is
 * and options may still stand behind it. */
#define SHORT_OPTIONS "-bc:fj0p:x:" CLIENT_OPTIONS_SHORT

static const struct option long_options[] = {
	{"bulk", no_argument, NULL, 'b'},
	{"chunk", required_argument, NULL, 'c'},
	{"replace", required_argument, NULL, OPT_REPLACE},
	{"force", no_argument, NULL, 'f'},
	{"per-tag", no_argument, NULL, OPT_PER_TAG},
	{"prefix", required_argument, NULL, 'p'},
	{"format", required_argument, NULL, OPT_FORMAT},
	{"from-redis", required_argument, NULL, OPT_FROM_REDIS},
	{"db", required_argument, NULL, OPT_DB},
	{"key", required_argument, NULL, OPT_KEY},
	{"value", required_argument, NULL, OPT_VALUE},
	{"delimiter", required_argument, NULL, OPT_DELIMITER},
	{"json", no_argument, NULL, 'j'},
	{"null", no_argument, NULL, '0'},
	{"ttl", required_argument, NULL, 'x'},
	{"vector", required_argument, NULL, OPT_VECTOR},
	{"add", required_argument, NULL, OPT_ADD},
	{"append", no_argument, NULL, OPT_APPEND},
	{"touch", no_argument, NULL, OPT_TOUCH},
	{"unique", no_argument, NULL, OPT_UNIQUE},
	{"delay", required_argument, NULL, OPT_DELAY},
	{"if-absent", no_argument, NULL, OPT_IF_ABSENT},
	{"if-present", no_argument, NULL, OPT_IF_PRESENT},
	{"if-version", required_argument, NULL, OPT_IF_VERSION},
	{"fenced", no_argument, NULL, OPT_FENCED},
	{"check-only", no_argument, NULL, OPT_CHECK_ONLY},
	{"print-version", no_argument, NULL, OPT_PRINT_VERSION},
	{"debug-unreliable", no_argument, NULL, OPT_DEBUG_UNRELIABLE},
	CLIENT_OPTIONS_LONG,
};

static int take_operand(struct job *job, char *operand)
{
	if (job->noperands == operands_of[job->mode])
		return err_set(KV_EUSAGE, "unexpected argument '%s'", operand);
	job->operands[job->noperands++] = operand;
	return 0;
}

static int take_mode(struct job *job, enum mode mode)
{
	if (job->mode != SET && job->mode != mode)
		return err_set(KV_EUSAGE, "--add, --append, --touch, --unique "
					  "and --bulk are mutually exclusive");
	job->mode = mode;
	return 0;
}

static int take_sum(struct job *job, const char *text)
{
	uint64_t by;
	int r = parse_number("--add", text, INT64_MIN, INT64_MAX, &by);

	job->by = (int64_t)by;
	return r != 0 ? r : take_mode(job, ADD);
}

static int take_delay(struct job *job, const char *text)
{
	job->delayed = true;
	job->delay_ms = 0;
	return strcmp(text, "0") == 0
		       ? 0
		       : parse_seconds("--delay", text, &job->delay_ms);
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

static int take_format(struct job *job, const char *name)
{
	enum input_format before = job->input.format;
	int r = input_format_parse(name, &job->input.format);

	if (r == 0 && job->formatted && job->input.format != before)
		return err_set(KV_EUSAGE, "--format, --json and --null are "
					  "mutually exclusive");
	job->formatted = true;
	return r;
}

static int take_column(const char *option, const char **column)
{
	if (*column != NULL)
		return err_set(KV_EUSAGE, "%s may be given only once", option);
	*column = optarg;
	return 0;
}

static int take_delimiter(struct job *job, const char *text)
{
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

/* Those that say what the records are, and those of all clients. */
static int take_input_option(struct job *job, int letter)
{
	switch (letter) {
	case 'j':
		return take_format(job, "json");
	case '0':
		return take_format(job, "nul");
	case OPT_FORMAT:
		return take_format(job, optarg);
	case OPT_FROM_REDIS:
		job->input.redis = optarg;
		return 0;
	case OPT_DB:
		return database_choose(&job->database, optarg);
	case 'p':
		job->input.prefix = optarg;
		return 0;
	case OPT_KEY:
		return take_column("--key", &job->input.key_column);
	case OPT_VALUE:
		return take_column("--value", &job->input.value_column);
	case OPT_DELIMITER:
		return take_delimiter(job, optarg);
	default:
		return client_option(&job->where, letter, optarg);
	}
}

static int take_option(struct job *job, int letter, int argc, char **argv)
{
	int r;

	switch (letter) {
	case OPT_OPERAND:
		r = take_operand(job, optarg);
		if (r == 0 && job->noperands < operands_of[job->mode] &&
		    optind < argc)
			r = take_operand(job, argv[optind++]);
		return r;
	case 'b':
		return take_mode(job, BULK);
	case 'c':
		return parse_number("--chunk", optarg, 1, INT64_MAX,
				    &job->chunk);
	case OPT_REPLACE:
		job->replace = optarg;
		job->input.must_be_whole = true;
		return 0;
	case 'f':
		job->force = true;
		return 0;
	case 'x':
		return parse_seconds("--ttl", optarg, &job->write.ttl_ms);
	case OPT_VECTOR:
		job->vector = optarg;
		return 0;
	case OPT_ADD:
		return take_sum(job, optarg);
	case OPT_APPEND:
		return take_mode(job, APPEND);
	case OPT_TOUCH:
		return take_mode(job, TOUCH);
	case OPT_UNIQUE:
		return take_mode(job, UNIQUE);
	case OPT_DELAY:
		return take_delay(job, optarg);
	case OPT_IF_ABSENT:
		return take_condition(job, KV_IF_ABSENT);
	case OPT_IF_PRESENT:
		return take_condition(job, KV_IF_PRESENT);
	case OPT_IF_VERSION:
		r = take_condition(job, KV_IF_VERSION);
		return r != 0 ? r
			      : parse_number("--if-version", optarg, 0,
					     INT64_MAX, &job->write.version);
	case OPT_CHECK_ONLY:
		job->check_only = true;
		return 0;
	case OPT_PER_TAG:
		job->per_tag = true;
		return 0;
	case OPT_FENCED:
		job->fenced = true;
		return 0;
	case OPT_PRINT_VERSION:
		job->print_version = true;
		return 0;
	case OPT_DEBUG_UNRELIABLE:
		job->write.debug_unreliable = true;
		return 0;
	default:
		return take_input_option(job, letter);
	}
}

static int check_input(const struct job *job)
{
	const struct reader_options *o = &job->input;

	if (job->mode != BULK && o->prefix != NULL)
		return err_set(KV_EUSAGE, "--prefix requires --bulk");
	if (o->redis != NULL &&
	    (job->mode != BULK || job->noperands != 0 || job->formatted ||
	     job->replace != NULL || job->database.chosen))
		return err_set(KV_EUSAGE,
			       "--from-redis requires --bulk, without a FILE, "
			       "a format, --replace or --db");
	if (job->mode != UNIQUE && job->delayed)
		return err_set(KV_EUSAGE, "--delay requires --unique");
	if (job->write.ttl_ms != 0 && job->write.ttl_ms <= job->delay_ms)
		return err_set(KV_EUSAGE,
			       "--ttl must be longer than --delay, or the job "
			       "expires before it can run");
	if (o->delimiter != '\0' && o->format != INPUT_CSV)
		return err_set(KV_EUSAGE,
			       "--delimiter requires --bulk --format csv");
	if (o->key_column != NULL && o->format != INPUT_CSV &&
	    o->format != INPUT_JSON)
		return err_set(
			KV_EUSAGE,
			"--key requires --bulk with --format csv or --json");
	if (o->value_column != NULL && o->key_column == NULL)
		return err_set(KV_EUSAGE, "--value requires --key");
	return 0;
}

static int check_options(const struct job *job)
{
	if (job->mode != BULK &&
	    (job->chunk != 0 || job->replace != NULL || job->per_tag ||
	     job->formatted || job->check_only))
		return err_set(KV_EUSAGE, "--format, --chunk, --replace, "
					  "--per-tag, --json, --null "
					  "and --check-only require --bulk");
	if (job->force && job->replace == NULL)
		return err_set(KV_EUSAGE, "--force requires --replace");
	if (job->replace != NULL && job->replace[0] == '\0' && !job->force)
		return err_set(KV_EUSAGE,
			       "--replace requires a non-empty prefix, or "
			       "--force to replace every key");
	if (job->chunk != 0 && job->replace != NULL &&
	    job->input.format != INPUT_CHANGES)
		return err_set(KV_EUSAGE,
			       "--replace is a single atomic write and cannot "
			       "be combined with --chunk");
	if (job->mode == BULK && (job->conditional || job->print_version))
		return err_set(
			KV_EUSAGE,
			"--if-absent, --if-present, --if-version and "
			"--print-version cannot be combined with --bulk");
	if (job->mode == TOUCH && job->write.condition == KV_IF_ABSENT)
		return err_set(KV_EUSAGE,
			       "--touch cannot be combined with --if-absent");
	if (job->mode == ADD && job->print_version)
		return err_set(KV_EUSAGE,
			       "--add cannot be combined with --print-version");
	if (job->mode == UNIQUE && (job->conditional || job->print_version))
		return err_set(KV_EUSAGE, "--unique cannot be combined with a "
					  "condition or --print-version");
	if (job->vector != NULL && job->mode != SET)
		return err_set(KV_EUSAGE,
			       "--vector cannot be combined with --add, "
			       "--append, --touch, --unique or --bulk");
	if (job->vector != NULL && strcmp(job->vector, "-") == 0 &&
	    job->noperands == 2 && strcmp(job->operands[1], "-") == 0)
		return err_set(KV_EUSAGE,
			       "the vector and the value cannot both "
			       "come from standard input");
	if (job->mode != BULK && job->noperands == 0)
		return err_set(KV_EUSAGE, "missing KEY and VALUE, or --bulk");
	if (job->mode != BULK && job->noperands < operands_of[job->mode])
		return err_set(KV_EUSAGE, "missing VALUE");
	return job->mode == BULK
		       ? 0
		       : client_check_key(slice_str(job->operands[0]));
}

static int select_database(struct job *job)
{
	struct slice replace;
	int r;

	job->input.has_database = job->database.chosen;
	job->input.database = job->database.number;
	if (job->mode != BULK)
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
	int r = lock_push_job(db, slice_str(job->operands[0]), value,
			      &job->write, job->delay_ms, &made.key);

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

/* The new number, the new key, or the version if it is wanted, goes to `out`.
 */
static int write_one(const struct job *job, kv *db, struct slice value,
		     struct slice vector, struct out *out)
{
	struct slice key = slice_str(job->operands[0]);
	uint64_t version;
	int64_t sum;
	int r;

	if (job->mode == ADD) {
		r = kv_add(db, key.data, key.len, job->by, &job->write, &sum);
		if (r == 0)
			buf_printf(&out->buf, "%" PRId64 "\n", sum);
		return r;
	}
	if (job->mode == UNIQUE)
		return push(job, db, value, out);
	if (job->mode == TOUCH)
		r = kv_touch(db, key.data, key.len, &job->write, &version);
	else if (job->mode == APPEND)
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

static int set_bulk(const struct job *job)
{
	struct bulk_options o = {
		.input = job->input,
		.chunk = job->chunk,
		.replace = job->replace,
		.force = job->force,
		.check_only = job->check_only,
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
	o.input.redis_keys = &keys;
	o.input.timeout_ms = open_timeout_ms(&job->where);
	r = bulk_load(&job->where, job->operands[0], &o, &count);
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

int main(int argc, char **argv)
{
	struct job job = {.where.create = true, .input.warn = program_complain};
	struct out out;
	int letter, r = 0;

	program_begin();
	while (r == 0 && (letter = program_option(argc, argv, SHORT_OPTIONS,
						  long_options)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = take_option(&job, letter, argc, argv);
	}
	while (r == 0 && optind < argc) /* behind "--" */
		r = take_operand(&job, argv[optind++]);
	if (r == 0)
		r = check_input(&job);
	if (r == 0)
		r = check_options(&job);
	if (r == 0)
		r = select_database(&job);
	if (r != 0)
		return program_fail(r);
	out_init(&out, STDOUT_FILENO, "standard output");
	r = job.mode == BULK ? set_bulk(&job) : set_one(&job, &out);
	arena_release(&job.database.memory);
	/* Which of the records it was, the status does not tell. */
	if (job.mode == BULK && r == KV_ECONDITION)
		return program_fail(r);
	return program_end(&out, r);
}
