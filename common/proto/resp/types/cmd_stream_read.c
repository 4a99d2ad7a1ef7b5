/*
 * cmd_stream_read.c - the commands that return a stream's entries.
 */
#include "base/number.h"
#include "proto/resp/types/cmd_group.h"

#include <sys/param.h>

#define INFO_ENTRIES 10 /* of XINFO STREAM FULL without COUNT */

void resp_stream_entry(struct buf *out, struct stream_id id, struct slice value)
{
	struct slice word;

	resp_array(out, 2);
	resp_stream_id(out, id);
	resp_array(out, stream_entry_words(value));
	while (stream_next_word(&value, &word))
		resp_bulk(out, word);
}

static void write_entry(struct buf *out, struct slice name, struct slice value,
			bool resp3)
{
	(void)resp3;
	resp_stream_entry(out, stream_entry_id(name), value);
}

/* Appends an array of n entries. */
static void write_entries(struct call *c, struct collection *s,
			  const struct entries *which, uint64_t n)
{
	resp_array(c->out, n);
	elements_reply(c, s, which, n, write_entry);
}

/* ---- XRANGE ---- */

bool stream_id_of_end(struct slice word, struct stream_id *id)
{
	if (!word_is(word, "-") && !word_is(word, "+"))
		return false;
	*id = word.data[0] == '-' ? STREAM_ID_MIN : STREAM_ID_MAX;
	return true;
}

bool call_stream_bound(struct call *c, size_t i, bool is_start,
		       struct stream_id *id)
{
	struct slice word = c->argv[i];
	bool excluded = word.len > 1 && word.data[0] == '(';

	if (stream_id_of_end(word, id))
		return true;
	if (excluded)
		word = slice_of(word.data + 1, word.len - 1);
	if (!call_stream_id(c, word, is_start ? 0 : UINT64_MAX, id))
		return false;
	if (!excluded ||
	    (is_start ? stream_id_next(id) : stream_id_previous(id)))
		return true;
	resp_error(c->out, "ERR invalid %s ID for the interval",
		   is_start ? "start" : "end");
	return false;
}

static bool parse_range_count(struct call *c, int64_t *count)
{
	*count = INT64_MAX;
	for (size_t i = 4; i < c->argc; i += 2) {
		if (i + 1 == c->argc || !word_is(c->argv[i], "count")) {
			call_syntax_error(c);
			return false;
		}
		if (!call_int(c, i + 1, count))
			return false;
	}
	return true;
}

static void range(struct call *c, bool reverse)
{
	struct stream_id first, last;
	struct stream_range r;
	struct collection s;
	int64_t count;
	uint64_t n = 0;

	if (!call_stream_bound(c, reverse ? 3 : 2, true, &first) ||
	    !call_stream_bound(c, reverse ? 2 : 3, false, &last) ||
	    !parse_range_count(c, &count) ||
	    !call_open(c, &s, c->argv[1], TYPE_STREAM))
		return;
	if (s.exists && count <= 0) {
		resp_null_array(c->out, c->resp3);
		return;
	}
	stream_range(&r, first, last)->reverse = reverse;
	if (stream_id_cmp(first, last) <= 0)
		n = collection_count(&s, &r.entries);
	write_entries(c, &s, &r.entries, MIN(n, (uint64_t)count));
}

void cmd_xrange(struct call *c)
{
	range(c, false);
}

void cmd_xrevrange(struct call *c)
{
	range(c, true);
}

/* ---- XREAD ---- */

struct source {
	struct stream_id after;
	uint64_t n; /* entries to return */
};

static bool parse_block(struct call *c, size_t i, struct stream_reading *r)
{
	const char *problem = NULL;
	int64_t ms = 0;

	if (!int_from_text(c->argv[i], &ms))
		problem = "not an integer or out of range";
	else if (ms < 0)
		problem = "negative";
	if (problem != NULL)
		resp_error(c->out, "ERR timeout is %s", problem);
	r->blocks = true;
	r->wait.timeout_ms = (uint64_t)ms;
	return problem == NULL;
}

/* Leaves *i at the option's last word. */
static bool parse_read_option(struct call *c, size_t *i,
			      struct stream_reading *r)
{
	struct slice option = c->argv[*i];
	bool is_group = *i + 2 < c->argc && word_is(option, "group");
	int64_t count;

	if (*i + 1 < c->argc && word_is(option, "block"))
		return parse_block(c, ++*i, r);
	if (*i + 1 < c->argc && word_is(option, "count")) {
		if (!call_int(c, ++*i, &count))
			return false;
		r->count = count > 0 ? (uint64_t)count : UINT64_MAX;
		return true;
	}
	if (!is_group && !word_is(option, "noack")) {
		call_syntax_error(c);
		return false;
	}
	if (!(c->command->flags & CMD_WRITE)) {
		resp_error(c->out,
			   "ERR The %s option is only supported by XREADGROUP. "
			   "You called XREAD instead.",
			   is_group ? "GROUP" : "NOACK");
		return false;
	}
	r->no_ack |= !is_group;
	if (is_group) {
		r->group = c->argv[++*i];
		r->consumer = c->argv[++*i];
	}
	return true;
}

bool call_stream_reading(struct call *c, struct stream_reading *r)
{
	size_t i = 1;

	*r = (struct stream_reading){.count = UINT64_MAX};
	for (; i < c->argc && !word_is(c->argv[i], "streams"); i++)
		if (!parse_read_option(c, &i, r))
			return false;
	if (++i >= c->argc) {
		call_syntax_error(c);
		return false;
	}
	if ((c->argc - i) % 2 != 0) {
		resp_error(c->out,
			   "ERR Unbalanced '%s' list of streams: for each "
			   "stream key an ID or '%c' must be specified.",
			   c->command->name,
			   c->command->keys_counted_at == KEYS_AFTER_GROUP
				   ? '>'
				   : '$');
		return false;
	}
	r->wait.keys = c->argv + i;
	r->wait.nkeys = (c->argc - i) / 2;
	return true;
}

static bool examine_source(struct call *c, const struct stream_reading *r,
			   size_t i, struct source *source)
{
	struct slice word = r->wait.keys[r->wait.nkeys + i];
	struct stream_range room;
	struct collection s;
	struct stream_id last;

	if (!call_open(c, &s, r->wait.keys[i], TYPE_STREAM))
		return false;
	last = stream_state(&s).last;
	*source = (struct source){.after = last};
	if (word_is(word, ">")) {
		resp_error(c->out, "ERR The > ID can be specified only when "
				   "calling XREADGROUP using the GROUP <group> "
				   "<consumer> option.");
		return false;
	}
	if (!word_is(word, "$") && !call_stream_id(c, word, 0, &source->after))
		return false;
	if (stream_id_cmp(source->after, last) < 0)
		source->n = collection_count(
			&s, stream_after(&room, source->after));
	source->n = MIN(source->n, r->count);
	return c->txn->failed == 0;
}

/* Waits with each "$" replaced by the ID that it means now. */
static void wait_for_entries(struct call *c, struct stream_reading *r,
			     const struct source *sources)
{
	struct slice *argv = call_alloc(c, c->argc * sizeof(*argv));
	char room[STREAM_ID_TEXT_MAX];

	if (argv == NULL)
		return;
	memcpy(argv, c->argv, c->argc * sizeof(*argv));
	for (size_t i = 0; i < r->wait.nkeys; i++) {
		struct slice *id = &argv[c->argc - r->wait.nkeys + i];

		if (!word_is(*id, "$"))
			continue;
		*id = txn_copy(c->txn, stream_id_text(sources[i].after, room));
		r->wait.argv = argv;
	}
	call_block(c, r->wait);
}

static void write_sources(struct call *c, const struct stream_reading *r,
			  const struct source *sources, size_t ready)
{
	if (c->resp3)
		resp_map(c->out, ready, true);
	else
		resp_array(c->out, ready);
	for (size_t i = 0; ready != 0; i++) {
		const struct source *source = &sources[i];
		struct stream_range room;
		struct collection s;

		if (source->n == 0)
			continue;
		if (!collection_open(&s, c->txn, r->wait.keys[i], TYPE_STREAM))
			return;
		if (!c->resp3)
			resp_array(c->out, 2);
		resp_key(c->out, s.key);
		write_entries(c, &s, stream_after(&room, source->after),
			      source->n);
		ready--;
	}
}

void cmd_xread(struct call *c)
{
	struct stream_reading r;
	struct source *sources;
	size_t ready = 0;

	if (!call_stream_reading(c, &r))
		return;
	sources = call_alloc(c, r.wait.nkeys * sizeof(*sources));
	if (sources == NULL)
		return;
	for (size_t i = 0; i < r.wait.nkeys; i++) {
		if (!examine_source(c, &r, i, &sources[i]))
			return;
		ready += sources[i].n != 0;
	}
	if (ready != 0) {
		write_sources(c, &r, sources, ready);
		return;
	}
	resp_null_array(c->out, c->resp3);
	if (r.blocks)
		wait_for_entries(c, &r, sources);
}

/* ---- XINFO ---- */

void resp_named_number(struct buf *out, const char *name, uint64_t value)
{
	resp_bulk_str(out, name);
	resp_integer(out, (int64_t)value);
}

static void write_id(struct call *c, const char *name, struct stream_id id)
{
	resp_bulk_str(c->out, name);
	resp_stream_id(c->out, id);
}

static void write_end(struct call *c, struct collection *s, bool newest)
{
	struct pair entry;

	resp_bulk_str(c->out, newest ? "last-entry" : "first-entry");
	if (stream_end(s, newest, &entry))
		write_entry(c->out, entry.name, entry.value, c->resp3);
	else
		call_null(c);
}

static void write_counters(struct call *c, struct collection *s)
{
	struct stream_state state = stream_state(s);
	uint64_t blocks = howmany(s->count, STREAM_BLOCK);

	resp_named_number(c->out, "length", s->count);
	resp_named_number(c->out, "radix-tree-keys", blocks);
	resp_named_number(c->out, "radix-tree-nodes", blocks);
	write_id(c, "last-generated-id", state.last);
	write_id(c, "max-deleted-entry-id", state.max_deleted);
	resp_named_number(c->out, "entries-added", state.added);
	write_id(c, "recorded-first-entry-id", stream_first_id(s));
}

/* FULL [COUNT n]; *max is the number of entries to show. */
static bool parse_full(struct call *c, uint64_t *max)
{
	int64_t count = INFO_ENTRIES;

	if (!word_is(c->argv[3], "full") ||
	    (c->argc != 4 && (c->argc != 6 || !word_is(c->argv[4], "count")))) {
		resp_error(c->out,
			   "ERR unknown subcommand or wrong number of "
			   "arguments for '%.*s'. Try XINFO HELP.",
			   (int)c->argv[1].len, c->argv[1].data);
		return false;
	}
	if (c->argc == 6 && !call_int(c, 5, &count))
		return false;
	*max = count < 0 ? INFO_ENTRIES : (uint64_t)count;
	if (count == 0)
		*max = UINT64_MAX;
	return true;
}

void cmd_xinfo_stream(struct call *c)
{
	bool full = c->argc > 3;
	struct collection s;
	uint64_t max = 0;

	if (!call_open_existing_stream(c, &s, c->argv[2]) ||
	    (full && !parse_full(c, &max)))
		return;
	resp_map(c->out, full ? 9 : 10, c->resp3);
	write_counters(c, &s);
	if (full) {
		resp_bulk_str(c->out, "entries");
		write_entries(c, &s, &(struct entries){0}, MIN(s.count, max));
		resp_bulk_str(c->out, "groups");
		group_write_all(c, s.key, max);
		return;
	}
	resp_named_number(c->out, "groups", stream_groups(&s));
	write_end(c, &s, false);
	write_end(c, &s, true);
}
