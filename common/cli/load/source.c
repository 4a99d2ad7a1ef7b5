/*
 * source.c - see source.h.
 */
#include "cli/load/source.h"

#include "cli/out.h"
#include "cli/records.h"
#include "proto/json/json.h"
#include "txn/database.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <unistd.h>
#include <xxhash.h>

/* ---- messages ---- */

int source_fail_at(const struct source *s, uint64_t line, int code,
		   const char *what)
{
	const char *label = code == 0 ? "warning: " : "";

	if (s->options->format == INPUT_REDIS)
		return err_set(code, "%s%s", label, what);
	if (s->options->format == INPUT_FOLDER)
		return err_set(code, "%s%s: %s", label, s->in.name, what);
	return err_set(code, "%s%s %" PRIu64 " of %s: %s", label,
		       s->options->format == INPUT_NUL ? "record" : "line",
		       line, s->in.name, what);
}

int source_fail(const struct source *s, int code, const char *fmt, ...)
{
	char what[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(what, sizeof(what), fmt, args);
	va_end(args);
	return source_fail_at(s, s->line, code, what);
}

int source_too_long(const struct source *s)
{
	return source_fail(s, KV_ETOOBIG,
			   "the record exceeds the maximum key and value size");
}

int source_no_memory(const struct source *s)
{
	return err_sys(ENOMEM, "cannot read %s", s->in.name);
}

void source_warn(struct source *s, enum warning kind, const char *fmt, ...)
{
	char what[ERR_TEXT_MAX];
	va_list args;

	if (source_has_warned(s, kind))
		return;
	s->warned |= 1u << kind;
	if (s->options->warn == NULL)
		return;
	va_start(args, fmt);
	vsnprintf(what, sizeof(what), fmt, args);
	va_end(args);
	source_fail_at(s, s->line, 0, what);
	s->options->warn();
}

const char *excerpt(struct slice text, char room[EXCERPT_MAX])
{
	const size_t most = (EXCERPT_MAX - 4) / 4;
	size_t len = text.len < most ? text.len : most;
	struct buf escaped = {0};

	while (len != 0 && len < text.len && (text.data[len] & 0xc0) == 0x80)
		len--;
	record_escape(&escaped, slice_of(text.data, len));
	snprintf(room, EXCERPT_MAX, "%.*s%s", (int)escaped.len,
		 escaped.len != 0 ? escaped.data : "",
		 len < text.len ? "..." : "");
	buf_release(&escaped);
	return room;
}

int source_require_text(const struct source *s, struct slice text)
{
	if (json_is_text(text))
		return 0;
	if (memchr(text.data, '\0', text.len) != NULL)
		return source_fail(
			s, KV_EDATA,
			"the text contains a NUL byte; if the file is UTF-16, "
			"convert it with 'iconv -f UTF-16LE -t UTF-8'");
	return source_fail(s, KV_EDATA,
			   "not UTF-8 text: name its encoding, as in "
			   "--encoding windows-1252, or convert it with 'iconv "
			   "-f WINDOWS-1252 -t UTF-8'");
}

/* ---- reading twice ---- */

/* Replaces *spool, which is negative if it could not be opened, by a copy in
 * memory. err_text() says why. */
static int spool_to_memory(const struct source *s, int *spool)
{
	int memory = memfd_create("input", MFD_CLOEXEC), r;
	off_t copied = 0;
	ssize_t n = memory < 0 ? -1 : *spool >= 0;

	while (n > 0)
		n = sendfile(memory, *spool, &copied, 1u << 30);
	if (n < 0) {
		r = err_sys(errno, "cannot buffer %s in memory", s->in.name);
		if (memory >= 0)
			close(memory);
		return r;
	}
	if (*spool >= 0)
		close(*spool);
	*spool = memory;
	err_set(0, "warning: keeping all of %s in memory: %s", s->in.name,
		err_text());
	if (s->options->warn != NULL)
		s->options->warn();
	return 0;
}

int source_keep(struct source *s, const char *what, bool may_use_memory)
{
	struct slice text;
	int spool, r = 0;

	if (s->start >= 0)
		return 0;
	spool = spool_open(what);
	if (spool < 0) {
		r = may_use_memory ? spool_to_memory(s, &spool) : spool;
		may_use_memory = false;
	}
	if (r != 0)
		return r;
	while (r == 0 && (r = text_need(&s->in, 1)) == 0 &&
	       (text = text_unread(&s->in)).len != 0) {
		ssize_t n = write(spool, text.data, text.len);

		if (n < 0 && errno != EINTR) {
			r = err_sys(errno,
				    "cannot write a file in $TMPDIR; "
				    "pass %s as a file",
				    what);
			if (may_use_memory)
				r = spool_to_memory(s, &spool);
			may_use_memory = false;
		}
		text_skip(&s->in, n > 0 ? (size_t)n : 0);
	}
	s->in.fd = spool;
	s->is_spooled = true;
	s->start = 0;
	s->lines_before = s->lines;
	return r != 0 ? r : source_rewind(s);
}

int source_rewind(struct source *s)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions) */
	if (lseek(s->in.fd, s->start, SEEK_SET) < 0)
		return err_sys(errno, "cannot read %s again", s->in.name);
	text_release(&s->in);
	text_init(&s->in, s->in.fd, s->in.name);
	s->in.declared = s->options->encoding;
	if (!s->is_spooled)
		text_decode(&s->in);
	s->lines = s->lines_before;
	s->records = 0;
	return 0;
}

/* ---- keys ---- */

int source_has_seen(struct source *s, struct slice key)
{
	uint64_t hash = XXH3_64bits(key.data, key.len);
	size_t probe = 0, place, rest = (size_t)(hash >> 33);

	while (hash_index_next(&s->seen, (uint32_t)hash, &probe, &place))
		if (place == rest)
			return 1;
	if (hash_index_reserve(&s->seen, 1, NULL) != 0)
		return source_no_memory(s);
	hash_index_add(&s->seen, (uint32_t)hash, rest);
	return 0;
}

int source_check_unique(struct source *s, struct slice key)
{
	int r = s->options->force || s->numbers_rows || s->is_checked
			? 0
			: source_has_seen(s, key);

	if (r != 1)
		return r;
	return source_fail(
		s, KV_EDATA,
		"duplicate key '%s': %s, or keep the last with --force",
		key_text(key, (char[KEY_TEXT_MAX]){0}),
		s->options->flattens ? "choose another --delimiter"
				     : "keep all rows with --key @row, join "
				       "columns with --key A,B");
}

/* ---- lines ---- */

int source_line(struct source *s, struct slice *line)
{
	size_t len;
	int found = text_find(&s->in, '\n', 0, RECORD_MAX, &len);

	s->line = s->lines + 1;
	if (found < 0 || (found == 0 && len == 0))
		return found;
	if (len > RECORD_MAX)
		return source_too_long(s);
	*line = text_without_bom(slice_of(text_unread(&s->in).data, len));
	text_skip(&s->in, len + (size_t)found);
	s->lines += (uint64_t)found;
	return 1;
}

/* " \t " is a record: its key and its value are a space. */
static bool is_blank(struct slice line)
{
	for (size_t i = 0; i < line.len; i++)
		if ((line.data[i] != ' ' && line.data[i] != '\t') ||
		    line.data[i] != line.data[0])
			return false;
	return true;
}

int source_filled_line(struct source *s, struct slice *line)
{
	int r;

	do
		r = source_line(s, line);
	while (r == 1 && is_blank(*line));
	return r;
}

void source_skip(struct source *s, size_t n)
{
	const char *at = text_unread(&s->in).data, *end = at + n;

	for (; (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++)
		s->lines++;
	text_skip(&s->in, n);
}

bool slice_is_word(struct slice s, const char *word)
{
	s = slice_trim(s);
	return s.len == strlen(word) &&
	       (s.len == 0 || strncasecmp(s.data, word, s.len) == 0);
}

bool is_column_name(struct slice s)
{
	static const char *const names[] = {
		"key",	    "value",	  "id",	       "uuid",
		"name",	    "code",	  "sku",       "email",
		"data",	    "price",	  "country",   "description",
		"setting",  "text",	  "title",     "city",
		"date",	    "day",	  "month",     "year",
		"item",	    "product",	  "category",  "status",
		"amount",   "total",	  "cost",      "count",
		"quantity", "qty",	  "score",     "age",
		"phone",    "first name", "last name", "colour",
		"color",    "department", "employee",  "question",
		"answer"};

	for (size_t i = 0; i < countof(names); i++)
		if (slice_is_word(s, names[i]))
			return true;
	return false;
}

bool are_column_names(struct slice a, struct slice b)
{
	a = slice_trim(a);
	b = slice_trim(b);
	return is_column_name(a) && is_column_name(b) &&
	       (a.len != b.len || slice_eq(a, b) ||
		strncasecmp(a.data, b.data, a.len) != 0);
}

int source_place_key(struct source *s, struct slice *key)
{
	const struct reader_options *o = s->options;
	char room[DATABASE_PREFIX_BYTES];
	struct slice name;
	unsigned db;

	if (o->prefix == NULL && o->strip == NULL && !o->has_database)
		return 0;
	db = key_database(*key, &name);
	if (o->has_database && s->records != 0 && db != s->database)
		return err_set(
			KV_EDATA,
			"--db would merge databases %u and %u of the input",
			s->database, db);
	s->database = db;
	if (o->strip != NULL && !slice_has_prefix(name, slice_str(o->strip)))
		return err_set(
			KV_EDATA,
			"the key does not begin with the --strip-prefix");
	if (o->strip != NULL)
		name = slice_from(name, strlen(o->strip));
	buf_clear(&s->key);
	buf_append_slice(
		&s->key,
		database_prefix(room, o->has_database ? o->database : db));
	buf_append_str(&s->key, o->prefix != NULL ? o->prefix : "");
	buf_append_slice(&s->key, name);
	*key = buf_slice(&s->key);
	return buf_failed(&s->key) ? source_no_memory(s) : 0;
}
