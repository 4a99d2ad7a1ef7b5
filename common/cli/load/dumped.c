/*
 * dumped.c - see dumped.h. The checksum covers the decoded lines, so a dump
 * stays valid after a transfer that changed its encoding or line ends.
 */
#include "cli/load/dumped.h"

#include "base/clock.h"
#include "cli/dump.h"
#include "txn/database.h"

int dumped_recognise(struct source *s)
{
	for (;;) {
		int r = text_need(&s->in, sizeof(DUMP_BEGIN) - 1);
		struct slice text = text_unread(&s->in);

		if (r != 0)
			return r;
		if (text.len == 0 || *text.data != '\n')
			return slice_has_prefix(text, slice_str(DUMP_BEGIN));
		source_skip(s, 1);
	}
}

int dumped_open(struct source *s, struct dumped *d)
{
	*d = (struct dumped){.sum = dump_sum_new()};
	return d->sum != NULL ? source_keep(s, "the dump", false)
			      : source_no_memory(s);
}

int dumped_rewind(struct source *s, struct dumped *d)
{
	dump_sum_reset(d->sum);
	d->begun = false;
	return source_rewind(s);
}

static bool has_newline(const struct source *s)
{
	return s->lines == s->line;
}

static struct slice with_newline(const struct source *s, struct slice line)
{
	return slice_of(line.data, line.len + has_newline(s));
}

/* Without the spaces that a terminal or an editor may have added. */
static int next_line(struct source *s, struct slice *line)
{
	int r = source_filled_line(s, line);

	if (r != 1)
		return r;
	*line = slice_trim(*line);
	if (has_newline(s))
		text_writable(line->data)[line->len] = '\n';
	return 1;
}

static int end_dump(struct source *s, struct dumped *d, struct slice line)
{
	struct buf expected = {0};
	bool same;
	int r;

	dump_write_end(&expected, d->sum);
	same = expected.len > 0 &&
	       slice_eq(line, slice_of(expected.data, expected.len - 1));
	buf_release(&expected);
	if (!same)
		return source_fail(s, KV_EDATA,
				   "the dump is corrupt: checksum mismatch");
	r = source_filled_line(s, &line);
	return r != 1 ? r
		      : source_fail(
				s, KV_EDATA,
				"unexpected data after the end of the dump");
}

/* `to` has space for it, and so does not move. */
static struct slice copy_bound(struct buf *to, struct slice key)
{
	buf_append_slice(to, key);
	return slice_of(to->data + to->len - key.len, key.len);
}

static int read_header(struct source *s, struct dumped *d, struct slice line)
{
	struct dump_header h;
	int r = dump_read_header(&s->arena, line, &h);

	if (r != 0)
		return source_fail(s, r, "%s", err_text());
	dump_sum_add(d->sum, line);
	buf_clear(&d->bounds);
	if (buf_reserve(&d->bounds, line.len) == NULL)
		return source_no_memory(s);
	d->floor = h.floor;
	d->range.prefix = copy_bound(&d->bounds, h.range.prefix);
	d->range.from = copy_bound(&d->bounds, h.range.from);
	d->range.to = copy_bound(&d->bounds, h.range.to);
	d->range.database_0 = h.range.database_0;
	return 0;
}

static int next_dumped(struct source *s, void *state, struct change *out)
{
	struct dumped *d = state;
	struct slice line = {0};
	int r = next_line(s, &line);

	if (r == 1 && !d->begun) {
		d->begun = true;
		r = read_header(s, d, with_newline(s, line));
		if (r == 0)
			r = next_line(s, &line);
	}
	if (r < 0)
		return r;
	if (r == 1 && dump_is_end(line))
		return end_dump(s, d, line);
	if (r == 0 || !has_newline(s))
		return source_fail(
			s, KV_EDATA,
			"the dump is truncated: its last line is missing");
	dump_sum_add(d->sum, with_newline(s, line));
	r = json_dump_record_parse(&s->arena, line, clock_wall_ms(), out);
	return r != 0 ? source_fail(s, r, "%s", err_text()) : 1;
}

/* As key_database(), but the name may be empty. */
static unsigned prefix_database(struct slice prefix, struct slice *name)
{
	char room[DATABASE_PREFIX_BYTES];

	for (unsigned db = 1; db < DATABASES; db++) {
		if (slice_has_prefix(prefix, database_prefix(room, db))) {
			*name = slice_of(prefix.data + sizeof(room),
					 prefix.len - sizeof(room));
			return db;
		}
	}
	*name = prefix;
	return 0;
}

static bool range_includes(const struct key_range *r, struct slice prefix)
{
	return slice_has_prefix(prefix, r->prefix) &&
	       slice_cmp(r->from, prefix) <= 0 &&
	       (r->to.len == 0 || (slice_cmp(prefix, r->to) < 0 &&
				   !slice_has_prefix(r->to, prefix)));
}

/* Undoes source_place_key() for the prefix, to compare it with the range. */
static bool covers(struct source *s, const struct key_range *r,
		   struct slice prefix)
{
	const struct reader_options *o = s->options;
	struct slice added = slice_str(o->prefix != NULL ? o->prefix : "");
	char room[DATABASE_PREFIX_BYTES];
	struct slice name, unused;
	unsigned db = prefix_database(prefix, &name);

	if (o->has_database)
		db = prefix_database(r->prefix, &unused);
	else if (r->database_0 && (db != 0 || prefix.len == 0))
		return false;
	if (!slice_has_prefix(name, added))
		return false;
	buf_clear(&s->key);
	buf_append_slice(&s->key, database_prefix(room, db));
	buf_append_str(&s->key, o->strip != NULL ? o->strip : "");
	buf_append(&s->key, name.data + added.len, name.len - added.len);
	return range_includes(r, buf_slice(&s->key));
}

static void describe_bound(struct buf *out, const char *what, struct slice key)
{
	char text[KEY_TEXT_MAX];

	(void)prefix_database(key, &key);
	if (key.len != 0)
		buf_printf(out, " %s '%s'", what, key_text(key, text));
}

int dumped_check_range(struct source *s, const struct dumped *d,
		       struct slice prefix)
{
	const struct key_range *r = &d->range;
	struct buf text = {0};
	struct slice name;
	unsigned db = prefix_database(r->prefix, &name);

	if (key_range_is_all(r) || covers(s, r, prefix))
		return 0;
	if (db != 0 || r->database_0)
		buf_printf(&text, " of database %u", db);
	describe_bound(&text, "with the prefix", r->prefix);
	describe_bound(&text, "from", r->from);
	describe_bound(&text, "before", r->to);
	err_set(KV_EUSAGE,
		"the dump has only the keys%.*s, and --replace would delete "
		"others: narrow it, or delete those with kv-del",
		(int)text.len, text.len != 0 ? text.data : "");
	buf_release(&text);
	return KV_EUSAGE;
}

static void release(void *state)
{
	struct dumped *d = state;

	dump_sum_free(d->sum);
	buf_release(&d->bounds);
}

const struct format format_dump = {sizeof(struct dumped), next_dumped, release};
