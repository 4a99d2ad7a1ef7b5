/*
 * cmd_stream.c - streams: the table, and the commands
 * that write.
 */
#include "proto/resp/types/cmd_stream.h"

#include "proto/resp/families.h"
#include "proto/resp/types/cmd_group.h"

#include <sys/param.h>

/* Entries that approximate trimming removes at once without LIMIT. */
#define TRIM_LIMIT 10000

static bool refuse(struct call *c, const char *error)
{
	resp_error(c->out, "ERR %s", error);
	return false;
}

bool call_stream_id(struct call *c, struct slice word, uint64_t default_seq,
		    struct stream_id *id)
{
	return stream_id_parse(word, default_seq, id) ||
	       refuse(c,
		      "Invalid stream ID specified as stream command argument");
}

bool call_open_existing_stream(struct call *c, struct collection *s,
			       struct slice key)
{
	return call_open(c, s, key, TYPE_STREAM) &&
	       (s->exists || refuse(c, "no such key"));
}

void resp_stream_id(struct buf *out, struct stream_id id)
{
	char room[STREAM_ID_TEXT_MAX];

	resp_bulk(out, stream_id_text(id, room));
}

static bool open_stream(struct call *c, struct collection *s)
{
	return call_open(c, s, c->argv[1], TYPE_STREAM);
}

static void cmd_xlen(struct call *c)
{
	struct collection s;

	if (open_stream(c, &s))
		resp_integer(c->out, (int64_t)s.count);
}

/* ---- trimming ---- */

struct trim {
	enum { TRIM_NONE, TRIM_MAXLEN, TRIM_MINID } by;
	bool approximate, has_limit;
	int64_t maxlen, limit;
	struct stream_id min_id;
};

static bool is_trim_option(const struct call *c, size_t i)
{
	return i + 1 < c->argc &&
	       (word_is(c->argv[i], "maxlen") || word_is(c->argv[i], "minid") ||
		word_is(c->argv[i], "limit"));
}

/* Leaves *i at the option's last word. */
static bool parse_trim_option(struct call *c, size_t *i, struct trim *t)
{
	struct slice option = c->argv[(*i)++];

	if (word_is(option, "limit")) {
		t->has_limit = true;
		return call_int(c, *i, &t->limit) &&
		       (t->limit >= 0 ||
			refuse(c, "The LIMIT argument must be >= 0."));
	}
	if (t->by != TRIM_NONE)
		return refuse(c, "syntax error, MAXLEN and MINID options at "
				 "the same time are not compatible");
	if (*i + 1 < c->argc) {
		t->approximate = word_is(c->argv[*i], "~");
		*i += t->approximate || word_is(c->argv[*i], "=");
	}
	t->by = word_is(option, "minid") ? TRIM_MINID : TRIM_MAXLEN;
	if (t->by == TRIM_MINID)
		return call_stream_id(c, c->argv[*i], 0, &t->min_id);
	return call_int(c, *i, &t->maxlen) &&
	       (t->maxlen >= 0 ||
		refuse(c, "The MAXLEN argument must be >= 0."));
}

static bool check_trim(struct call *c, const struct trim *t, bool required)
{
	if (t->by == TRIM_NONE && t->limit != 0)
		return refuse(c, "syntax error, LIMIT cannot be used without "
				 "specifying a trimming strategy");
	if (t->by == TRIM_NONE && required)
		return refuse(c, "syntax error, XTRIM must be called with a "
				 "trimming strategy");
	if (t->has_limit && !t->approximate)
		return refuse(c, "syntax error, LIMIT cannot be used without "
				 "the special ~ option");
	return true;
}

/* Blocks are counted from the first entry that the stream ever had. */
static uint64_t whole_blocks(const struct collection *s, uint64_t n)
{
	uint64_t gone = stream_state(s).added - s->count;

	return n == s->count ? n : n - MIN(n, (gone + n) % STREAM_BLOCK);
}

/* Returns the number of entries removed. */
static uint64_t trim(struct collection *s, const struct trim *t)
{
	uint64_t limit = (uint64_t)(t->has_limit ? t->limit : TRIM_LIMIT);
	uint64_t n = 0;

	if (t->by == TRIM_MAXLEN)
		n = s->count - MIN(s->count, (uint64_t)t->maxlen);
	else if (t->by == TRIM_MINID)
		n = stream_rank(s, t->min_id);
	if (t->approximate)
		n = whole_blocks(s, limit != 0 ? MIN(n, limit) : n);
	stream_trim(s, n);
	return n;
}

static void cmd_xtrim(struct call *c)
{
	struct trim t = {0};
	struct collection s;
	uint64_t removed;

	for (size_t i = 2; i < c->argc; i++) {
		if (!is_trim_option(c, i)) {
			call_syntax_error(c);
			return;
		}
		if (!parse_trim_option(c, &i, &t))
			return;
	}
	if (!check_trim(c, &t, true) || !open_stream(c, &s))
		return;
	removed = trim(&s, &t);
	if (call_save(c, &s, "xtrim"))
		resp_integer(c->out, (int64_t)removed);
}

/* ---- XADD ---- */

struct addition {
	struct trim trim;
	bool must_exist, has_ms, has_seq;
	struct stream_id id;
	size_t fields_at;
};

/* "*", "MS-*" or a whole ID. */
static bool parse_new_id(struct call *c, struct slice word, struct addition *a)
{
	if (word_is(word, "*"))
		return true;
	a->has_ms = true;
	a->has_seq =
		word.len < 2 ||
		memchr(word.data, '-', word.len) != word.data + word.len - 2 ||
		word.data[word.len - 1] != '*';
	word.len -= a->has_seq ? 0 : 2;
	return call_stream_id(c, word, 0, &a->id);
}

static bool parse_addition(struct call *c, struct addition *a)
{
	size_t i = 2;

	for (; i < c->argc; i++) {
		if (word_is(c->argv[i], "nomkstream"))
			a->must_exist = true;
		else if (!is_trim_option(c, i))
			break;
		else if (!parse_trim_option(c, &i, &a->trim))
			return false;
	}
	if ((i < c->argc && !parse_new_id(c, c->argv[i], a)) ||
	    !check_trim(c, &a->trim, false))
		return false;
	a->fields_at = i + 1;
	if (a->fields_at >= c->argc || (c->argc - a->fields_at) % 2 != 0) {
		call_arity_error(c);
		return false;
	}
	return !a->has_seq || stream_id_cmp(a->id, STREAM_ID_MIN) != 0 ||
	       refuse(c, "The ID specified in XADD must be greater than 0-0");
}

/* Fills in the parts of the ID that were not given. */
static bool complete_id(struct call *c, struct addition *a,
			struct stream_id last)
{
	struct stream_id next = last;

	if (!stream_id_next(&next))
		return refuse(c, "The stream has exhausted the last possible "
				 "ID, unable to add more items");
	if (!a->has_ms)
		a->id.ms = MAX(txn_now(c->txn), next.ms);
	if (!a->has_seq && a->id.ms == next.ms)
		a->id.seq = next.seq;
	return stream_id_cmp(a->id, last) > 0 ||
	       refuse(c, "The ID specified in XADD is equal or smaller than "
			 "the target stream top item");
}

static void cmd_xadd(struct call *c)
{
	struct addition a = {0};
	struct collection s;
	uint64_t trimmed;

	if (!parse_addition(c, &a) || !open_stream(c, &s))
		return;
	if (a.must_exist && !s.exists) {
		call_null(c);
		return;
	}
	if (!complete_id(c, &a, stream_state(&s).last))
		return;
	stream_append(&s, a.id, c->argv + a.fields_at, c->argc - a.fields_at);
	trimmed = trim(&s, &a.trim);
	if (!call_save(c, &s, "xadd"))
		return;
	if (trimmed != 0)
		call_event(c, EVENT_STREAM, "xtrim", s.key);
	resp_stream_id(c->out, a.id);
}

/* ---- XDEL and XSETID ---- */

static void cmd_xdel(struct call *c)
{
	struct collection s;
	struct stream_id id;
	int64_t deleted = 0;

	if (!open_stream(c, &s))
		return;
	for (size_t i = 2; i < c->argc && s.exists; i++)
		if (!call_stream_id(c, c->argv[i], 0, &id))
			return;
	for (size_t i = 2; i < c->argc && s.exists; i++)
		deleted += stream_id_parse(c->argv[i], 0, &id) &&
			   stream_delete(&s, id);
	if (call_save(c, &s, "xdel"))
		resp_integer(c->out, deleted);
}

struct new_state {
	struct stream_id last, max_deleted; /* 0-0: max_deleted stays */
	int64_t added;			    /* -1: it stays */
};

static bool parse_state_option(struct call *c, size_t i, struct new_state *n)
{
	if (i + 1 < c->argc && word_is(c->argv[i], "entriesadded"))
		return call_int(c, i + 1, &n->added) &&
		       (n->added >= 0 ||
			refuse(c, "entries_added must be positive"));
	if (i + 1 < c->argc && word_is(c->argv[i], "maxdeletedid"))
		return call_stream_id(c, c->argv[i + 1], 0, &n->max_deleted) &&
		       (stream_id_cmp(n->last, n->max_deleted) >= 0 ||
			refuse(c, "The ID specified in XSETID is smaller than "
				  "the provided max_deleted_entry_id"));
	call_syntax_error(c);
	return false;
}

static bool check_state(struct call *c, struct collection *s,
			const struct new_state *n)
{
	struct pair top;

	if (stream_id_cmp(n->last, stream_state(s).max_deleted) < 0)
		return refuse(c, "The ID specified in XSETID is smaller than "
				 "current max_deleted_entry_id");
	if (stream_end(s, true, &top) &&
	    stream_id_cmp(n->last, stream_entry_id(top.name)) < 0)
		return refuse(c, "The ID specified in XSETID is smaller than "
				 "the target stream top item");
	return n->added < 0 || (uint64_t)n->added >= s->count ||
	       refuse(c, "The entries_added specified in XSETID is smaller "
			 "than the target stream length");
}

static void cmd_xsetid(struct call *c)
{
	struct new_state n = {.added = -1};
	struct stream_state state;
	struct collection s;

	if (!call_stream_id(c, c->argv[2], 0, &n.last))
		return;
	for (size_t i = 3; i < c->argc; i += 2)
		if (!parse_state_option(c, i, &n))
			return;
	if (!call_open_existing_stream(c, &s, c->argv[1]) ||
	    !check_state(c, &s, &n))
		return;
	state = stream_state(&s);
	state.last = n.last;
	if (n.added >= 0)
		state.added = (uint64_t)n.added;
	if (stream_id_cmp(n.max_deleted, STREAM_ID_MIN) != 0)
		state.max_deleted = n.max_deleted;
	stream_set_state(&s, state);
	if (call_save(c, &s, "xsetid"))
		call_ok(c);
}

static const struct command xinfo_commands[] = {
	COMMAND("xinfo|consumers", cmd_xinfo_consumers, 4, CMD_READ, 2, 2, 1,
		RO_ACCESS, GROUP_STREAM, "5.0.0", "nondeterministic_output",
		"List the consumers of a group", NULL),
	COMMAND("xinfo|groups", cmd_xinfo_groups, 3, CMD_READ, 2, 2, 1,
		RO_ACCESS, GROUP_STREAM, "5.0.0", "",
		"List the consumer groups", NULL),
	KEYLESS("xinfo|help", cmd_help, 2, CMD_LOADING | CMD_STALE | CMD_LOCAL,
		GROUP_STREAM, "5.0.0", "", "List the subcommands",
		"the wording differs from Redis"),
	COMMAND("xinfo|stream", cmd_xinfo_stream, -3, CMD_READ, 2, 2, 1,
		RO_ACCESS, GROUP_STREAM, "5.0.0", "", "Describe a stream",
		"radix-tree-keys and radix-tree-nodes count blocks of 100 "
		"entries"),
	COMMANDS_END,
};

#define ADDS (CMD_WRITE | CMD_GROWS | CMD_FAST)
#define IN_BLOCKS "with ~, trims in blocks of 100 entries whatever their size"
#define STREAM(name, run, arity, flags, key_flags, tips, summary, partial) \
	COMMAND(name, run, arity, flags, 1, 1, 1, key_flags, GROUP_STREAM, \
		"5.0.0", tips, summary, partial)

const struct command stream_commands[] = {
	STREAM("xadd", cmd_xadd, -5, ADDS, RW_UPDATE, "nondeterministic_output",
	       "Append an entry", IN_BLOCKS),
	STREAM("xdel", cmd_xdel, -3, CMD_WRITE | CMD_FAST, RW_DELETE, "",
	       "Delete entries", NULL),
	CONTAINER("xinfo", -2, GROUP_STREAM, "5.0.0", "Inspect a stream",
		  xinfo_commands, ""),
	STREAM("xlen", cmd_xlen, 2, LOOKUP, KEY_RO, "", "Count the entries",
	       NULL),
	STREAM("xrange", cmd_xrange, -4, CMD_READ, RO_ACCESS, "",
	       "Return a range of entries", NULL),
	COMMAND("xread", cmd_xread, -4, CMD_READ | CMD_BLOCKING, 0, 0, 0,
		RO_ACCESS, GROUP_STREAM, "5.0.0", "",
		"Return or wait for the entries after given IDs", NULL,
		.keys_counted_at = KEYS_AFTER_STREAMS),
	STREAM("xrevrange", cmd_xrevrange, -4, CMD_READ, RO_ACCESS, "",
	       "Return a range of entries, newest first", NULL),
	STREAM("xsetid", cmd_xsetid, -3, ADDS, RW_UPDATE, "",
	       "Set the last ID and the counters", NULL),
	STREAM("xtrim", cmd_xtrim, -4, CMD_WRITE, RW_DELETE,
	       "nondeterministic_output", "Remove the oldest entries",
	       IN_BLOCKS),
	COMMANDS_END,
};
