/*
 * reader.c - see reader.h. It chooses the parser, and applies what is the same
 * for all formats: the prefix, the limits and the hint at another format.
 */
#include "cli/load/reader.h"

#include "cli/load/csv_layout.h"
#include "cli/load/dumped.h"
#include "cli/load/events.h"
#include "cli/load/folder.h"
#include "cli/load/guess.h"
#include "cli/load/redis.h"
#include "client/client.h"
#include "txn/database.h"
#include "types/part.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

/* Among assignments, duplicates are looked for in this many keys at a time. */
#define SEEN_MAX 500000u

/* A change stream is read through reader_changes(). */
static const struct format format_changes = {0};

static const struct {
	const char *name;
	const struct format *parser;
	const char *hint; /* for other input that looks like this */
} formats[INPUT_FORMATS] = {
	[INPUT_TSV] = {"tsv", &format_tsv,
		       "tab-separated values, which need --format tsv or raw"},
	[INPUT_RAW] = {"raw", &format_raw, NULL},
	[INPUT_CSV] = {"csv", &format_csv, "CSV, which needs --format csv"},
	[INPUT_ENV] = {"env", &format_env,
		       "an environment file, which needs --format env"},
	[INPUT_JSON] = {"json", &format_json,
			"JSON records, which need --json"},
	[INPUT_OBJECT] = {"object", &format_object,
			  "one JSON object, which needs --format object"},
	[INPUT_CONSUL] = {"consul", &format_consul,
			  "a Consul export, which needs --format consul"},
	[INPUT_ETCD] = {"etcd", &format_etcd,
			"output of etcdctl, which needs --format etcd"},
	[INPUT_NUL] = {"nul", &format_nul,
		       "NUL-separated records, which need --null"},
	[INPUT_DUMP] = {"dump", &format_dump, NULL},
	[INPUT_CHANGES] = {"changes", &format_changes, NULL},
	[INPUT_REDIS] = {NULL, &format_redis, NULL},
	[INPUT_FOLDER] = {NULL, &format_folder, NULL},
};

struct reader {
	struct source source;
	enum input_format format;
	void *state; /* of the parser */
	struct {
		uint64_t count, line;
		char key[KEY_TEXT_MAX]; /* the first, on that line */
		bool may_be_more;
	} duplicates;
};

int input_format_parse(const char *name, enum input_format *out)
{
	for (enum input_format i = 0; i < INPUT_REDIS; i++)
		if (strcmp(name, formats[i].name) == 0) {
			*out = i;
			return 0;
		}
	return err_set(
		KV_EUSAGE,
		"unknown format '%s': expected tsv, raw, csv, env, json, "
		"object, consul, etcd, nul, dump or changes",
		name);
}

void reader_choose_format(struct reader_options *o, const char *file)
{
	const char *extension = strrchr(file, '.');
	bool has_columns = o->key_column != NULL || o->header != NULL ||
			   o->types.n != 0 || o->has_skip_lines ||
			   o->skip_rows.n != 0 || o->ragged || o->unquoted;
	struct stat st;

	if (!o->has_format && strcmp(file, "-") != 0 && stat(file, &st) == 0 &&
	    S_ISDIR(st.st_mode)) {
		o->format = INPUT_FOLDER;
		o->folder = file;
		return;
	}
	if (o->has_format || extension++ == NULL)
		return;
	o->named = NAMED_FORMAT;
	if (strcasecmp(extension, "csv") == 0) {
		o->format = INPUT_CSV;
	} else if (strcasecmp(extension, "tsv") == 0) {
		o->format = has_columns ? INPUT_CSV : INPUT_TSV;
		o->named = NAMED_TSV;
	} else if (strcasecmp(extension, "json") == 0) {
		o->format = INPUT_JSON;
		o->named = NAMED_JSON;
	} else if (strcasecmp(extension, "jsonl") == 0 ||
		   strcasecmp(extension, "ndjson") == 0) {
		o->format = INPUT_JSON;
	} else if (strcasecmp(extension, "env") == 0) {
		o->format = INPUT_ENV;
	} else {
		o->named = NAMED_NOTHING;
	}
}

/* One extension serves several formats. */
static int recognise_named(struct reader *r)
{
	struct source *s = &r->source;
	int code = 0;

	if (s->options->named == NAMED_TSV && r->format == INPUT_TSV) {
		code = csv_layout_is_sheet(s);
		if (code == 1)
			r->format = INPUT_CSV;
	} else if (s->options->named == NAMED_JSON && r->format == INPUT_JSON &&
		   s->options->key_column == NULL) {
		enum input_format guess;

		code = text_need(&s->in, TEXT_START_SIZE);
		guess = guess_format(text_unread(&s->in));
		if (guess == INPUT_OBJECT || guess == INPUT_CONSUL ||
		    guess == INPUT_ETCD)
			r->format = guess;
	}
	return code < 0 ? code : 0;
}

/* No input that these two formats accept looks like a change stream. */
static int recognise_changes(struct reader *r)
{
	int found = 0;

	if (r->format == INPUT_TSV ||
	    (r->format == INPUT_JSON && r->source.options->key_column == NULL))
		found = events_recognise(&r->source);
	if (found == 1)
		r->format = INPUT_CHANGES;
	return found < 0 ? found : 0;
}

static int recognise(struct reader *r)
{
	struct source *s = &r->source;
	int is_dump, code;

	s->in.consumer = "kv-set --bulk ...";
	s->in.declared = s->options->encoding;
	text_decode(&s->in);
	is_dump = dumped_recognise(s);
	if (is_dump < 0)
		return is_dump;
	if (is_dump && r->format != INPUT_CHANGES) {
		r->format = INPUT_DUMP;
		return 0;
	}
	if (r->format == INPUT_DUMP)
		return err_set(KV_EDATA, "%s is not a dump: %s", s->in.name,
			       text_unread(&s->in).len == 0
				       ? "it is empty"
				       : "its first line is not that of kv-get "
					 "--dump");
	code = recognise_changes(r);
	return code != 0 ? code : recognise_named(r);
}

static int start(struct reader *r)
{
	int code = r->format != INPUT_NUL && r->format < INPUT_REDIS
			   ? recognise(r)
			   : 0;
	size_t size = formats[r->format].parser->state_size;

	if (code != 0 || size == 0)
		return code;
	r->state = calloc(1, size);
	if (r->state == NULL)
		return source_no_memory(&r->source);
	return r->format == INPUT_DUMP ? dumped_open(&r->source, r->state) : 0;
}

int reader_open(struct reader **out, int fd, const char *name,
		const struct reader_options *options)
{
	struct reader *r = calloc(1, sizeof(*r));
	int code;

	*out = NULL;
	if (r == NULL)
		return err_sys(ENOMEM, "cannot read %s", name);
	text_init(&r->source.in, fd, name);
	r->source.options = options;
	r->source.start = lseek(fd, 0, SEEK_CUR);
	r->format = options->format;
	code = start(r);
	if (code == 0)
		*out = r;
	else
		reader_close(r);
	return code;
}

void reader_close(struct reader *r)
{
	if (r == NULL)
		return;
	if (r->state != NULL && formats[r->format].parser->release != NULL)
		formats[r->format].parser->release(r->state);
	free(r->state);
	hash_index_release(&r->source.seen);
	if (r->source.is_spooled)
		close(r->source.in.fd);
	text_release(&r->source.in);
	arena_release(&r->source.arena);
	buf_release(&r->source.key);
	free(r);
}

static int add_hint(const struct reader *r, int code)
{
	const char *text = err_text();
	enum input_format guess;

	if (code != KV_EDATA || r->source.records != 0 || reader_is_dump(r) ||
	    r->format >= INPUT_REDIS)
		return code;
	guess = guess_format(text_start(&r->source.in));
	if (guess == INPUT_JSON && r->format == INPUT_JSON &&
	    err_cause() == CAUSE_NOT_RECORD)
		return err_set(code,
			       "%s; for other objects, name the key's member "
			       "with --key",
			       text);
	/* With --key, an object is meant as a record. */
	if (guess == INPUT_OBJECT && r->format == INPUT_JSON &&
	    r->source.options->key_column != NULL)
		return code;
	if (guess == INPUT_FORMATS || guess == r->format ||
	    (guess == INPUT_TSV &&
	     (r->format == INPUT_RAW || r->format == INPUT_CSV)))
		return code;
	return err_set(code, "%s; the input looks like %s", text,
		       formats[guess].hint);
}

/* A dump or folder has no duplicates, and a scan of Redis may repeat keys. */
static void check_duplicate(struct reader *r, const struct change *c)
{
	struct source *s = &r->source;

	if (reader_is_dump(r) || r->format >= INPUT_REDIS ||
	    c->kind != CHANGE_SET || change_is_continued(c))
		return;
	if (s->seen.used == SEEN_MAX) {
		hash_index_release(&s->seen);
		r->duplicates.may_be_more = true;
	}
	if (source_has_seen(s, c->key) == 1 && r->duplicates.count++ == 0) {
		struct slice name = c->key;

		if (s->options->has_database)
			(void)key_database(c->key, &name);
		r->duplicates.line = s->line;
		key_text(name, r->duplicates.key);
	}
}

static void warn_of_duplicates(struct reader *r)
{
	struct source *s = &r->source;

	s->line = r->duplicates.line;
	source_warn(s, WARN_DUPLICATE,
		    "duplicate key '%s': the last record of a key wins, which "
		    "replaces %s%" PRIu64 " of %" PRIu64 " records",
		    r->duplicates.key,
		    r->duplicates.may_be_more ? "at least " : "",
		    r->duplicates.count, s->records);
}

int reader_next(struct reader *r, struct change *out)
{
	struct source *s = &r->source;
	int code;

	assert(r->format != INPUT_CHANGES);
	code = formats[r->format].parser->next(s, r->state, out);
	if (code == 1 && out->key.len == 0)
		code = source_fail(s, KV_EDATA, "the key is empty");
	if (code == 0 && r->duplicates.count != 0)
		warn_of_duplicates(r);
	if (code != 1)
		return add_hint(r, code);
	code = source_place_key(s, &out->key);
	if (code == 0)
		code = client_check_key(out->key);
	if (code == 0 && !out->part)
		code = client_check_value(out->value);
	if (code != 0)
		return source_fail(s, code, "%s", err_text());
	if (!s->has_rows)
		check_duplicate(r, out);
	else if ((code = source_check_unique(s, out->key)) != 0)
		return code;
	s->records++;
	return 1;
}

int reader_result(const struct reader *r)
{
	return r->format == INPUT_REDIS ? redis_result(r->state) : 0;
}

struct source *reader_changes(struct reader *r)
{
	return r->format == INPUT_CHANGES ? &r->source : NULL;
}

bool reader_numbers_rows(const struct reader *r)
{
	return r->source.numbers_rows;
}

bool reader_is_document(const struct reader *r)
{
	return r->format == INPUT_ENV || r->format == INPUT_OBJECT ||
	       r->format == INPUT_FOLDER || r->source.is_sheet;
}

bool reader_is_dump(const struct reader *r)
{
	return r->format == INPUT_DUMP;
}

uint64_t reader_floor(const struct reader *r)
{
	const struct dumped *d = r->state;

	return d->floor;
}

int reader_check_range(struct reader *r, const char *replace)
{
	return dumped_check_range(&r->source, r->state, slice_str(replace));
}

int reader_rewind(struct reader *r)
{
	return dumped_rewind(&r->source, r->state);
}

uint64_t reader_line(const struct reader *r)
{
	return r->source.line;
}

int reader_blame(const struct reader *r, uint64_t line, int code,
		 const char *what)
{
	return source_fail_at(&r->source, line, code, what);
}

uint64_t reader_text_bytes(const struct reader *r)
{
	return text_offset(&r->source.in);
}

uint64_t reader_input_bytes(const struct reader *r)
{
	return text_input_offset(&r->source.in);
}

void reader_before_read(struct reader *r, void (*fn)(void *arg, int fd),
			void *arg)
{
	r->source.in.before_read = fn;
	r->source.in.arg = arg;
}
