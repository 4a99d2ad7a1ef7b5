/*
 * cmd_key.c - keys as such, and all of them at once.
 */
#include "base/number.h"
#include "ops/ops.h"
#include "proto/resp/commands/cmd_lookup.h"
#include "proto/resp/events.h"
#include "proto/resp/resp_conn.h"
#include "txn/database.h"
#include "txn/typed.h"
#include "types/collection.h"

void cmd_del(struct call *c)
{
	uint64_t deleted = 0;

	write_set_expect(&c->txn->writes, c->argc - 1);
	for (size_t i = 1; i < c->argc; i++) {
		uint64_t before = deleted;

		if (!call_done(c, op_delete(c->txn, c->argv[i], &deleted)))
			return;
		if (deleted != before)
			call_deleted(c, c->argv[i]);
	}
	resp_integer(c->out, (int64_t)deleted);
}

/* EXISTS and TOUCH. */
void cmd_exists(struct call *c)
{
	call_look_up(c, false);
}

void cmd_type(struct call *c)
{
	struct item item;

	resp_status(c->out, call_get_any(c, c->argv[1], &item)
				    ? type_name(item_type(&item))
				    : "none");
}

/* Both changes are checked first, so that a refusal leaves neither. */
static bool move_item(struct call *c, const struct item *item,
		      struct slice from, struct slice to)
{
	bool renames = !(c->command->flags & CMD_OTHER_DB);
	struct change removal = {.key = from, .kind = CHANGE_DELETE};

	if (!call_done(c, txn_check_change(c->txn, &removal)))
		return false;
	item_move(c->txn, item, to);
	if (c->txn->failed != 0 || !call_delete(c, from))
		return false;
	call_created(c, to);
	call_event(c, EVENT_GENERIC, renames ? "rename_from" : "move_from",
		   from);
	call_event(c, EVENT_GENERIC, renames ? "rename_to" : "move_to", to);
	if (!item_is_collection(item)) {
		call_string_written(c, to);
		call_deleted(c, from);
	}
	return true;
}

static void rename_key(struct call *c, bool replace)
{
	struct slice from = c->argv[1], to = c->argv[2];
	struct item item, there;
	bool same = slice_eq(from, to);

	if (!txn_get_any(c->txn, from, &item)) {
		resp_error(c->out, "ERR no such key");
		return;
	}
	if (!replace && (same || txn_get_any(c->txn, to, &there))) {
		resp_integer(c->out, 0);
		return;
	}
	if (!same && !move_item(c, &item, from, to))
		return;
	if (replace)
		call_ok(c);
	else
		resp_integer(c->out, 1);
}

void cmd_rename(struct call *c)
{
	rename_key(c, true);
}

void cmd_renamenx(struct call *c)
{
	rename_key(c, false);
}

static bool read_database(struct call *c, size_t i, unsigned *db)
{
	int64_t number;

	if (!call_int(c, i, &number))
		return false;
	*db = (unsigned)number;
	if (number >= 0 && number < DATABASES)
		return true;
	resp_error(c->out, "ERR DB index is out of range");
	return false;
}

static bool copy_options(struct call *c, bool *replace, unsigned *db)
{
	*replace = false;
	*db = c->db;
	for (size_t i = 3; i < c->argc; i++) {
		if (word_is(c->argv[i], "replace")) {
			*replace = true;
		} else if (word_is(c->argv[i], "db") && i + 1 < c->argc) {
			if (!read_database(c, ++i, db))
				return false;
		} else {
			call_syntax_error(c);
			return false;
		}
	}
	return true;
}

/* The target of COPY or MOVE; false: the call has ended. */
static bool find_target(struct call *c, unsigned db, struct slice *key)
{
	if (db != c->db &&
	    !call_done(c, capability_check(c->txn->ops->capabilities,
					   CAN_CONDITION)))
		return false;
	if (db != c->db)
		*key = call_key_in(c, db, *key);
	if (c->failed != 0)
		return false;
	if (db != c->db || !slice_eq(*key, c->argv[1]))
		return true;
	resp_error(c->out, "ERR source and destination objects are the same");
	return false;
}

static void copy_item(struct call *c, const struct item *item, struct slice to)
{
	item_copy(c->txn, item, to);
	if (c->txn->failed != 0)
		return;
	call_created(c, to);
	call_event(c, EVENT_GENERIC, "copy_to", to);
	if (!item_is_collection(item))
		call_string_written(c, to);
}

void cmd_copy(struct call *c)
{
	struct slice to = c->argv[2];
	struct item item, there;
	bool replace, copies;
	unsigned db;

	if (!copy_options(c, &replace, &db) || !find_target(c, db, &to))
		return;
	copies = txn_get_any(c->txn, c->argv[1], &item) &&
		 (replace || !txn_get_any(c->txn, to, &there));
	if (copies)
		copy_item(c, &item, to);
	resp_integer(c->out, copies);
}

void cmd_move(struct call *c)
{
	struct slice from = c->argv[1], to = from;
	struct item item, there;
	unsigned db;

	if (read_database(c, 2, &db) && find_target(c, db, &to))
		resp_integer(c->out, txn_get_any(c->txn, from, &item) &&
					     !txn_get_any(c->txn, to, &there) &&
					     move_item(c, &item, from, to));
}

/* The keys of the selected database. Those of database 0 lie before and after
 * the others'. */
struct selected {
	struct range ranges[2];
	size_t n;
};

static void find_selected(struct call *c, struct selected *s)
{
	const struct range others = {.prefix = slice_str(DATABASE_PREFIX)};
	char room[DATABASE_PREFIX_BYTES];
	struct txn_access before;

	*s = (struct selected){.n = 1};
	if (c->db != 0) {
		s->ranges[0].prefix =
			txn_copy(c->txn, database_prefix(room, c->db));
		return;
	}
	before = txn_unrestrict(c->txn, false);
	if (!txn_counts_at_once(c->txn) || txn_count(c->txn, &others) != 0) {
		s->ranges[0].to = others.prefix;
		s->ranges[s->n++].from = slice_str(DATABASES_END);
	}
	txn_restrict(c->txn, before);
}

void cmd_randomkey(struct call *c)
{
	struct slice key = {0};
	struct selected s;

	find_selected(c, &s);
	for (size_t i = 0; i < s.n && key.len == 0; i++)
		if (!call_done(c, txn_pick(c->txn, &s.ranges[i], &key)))
			return;
	if (key.len == 0)
		call_null(c);
	else
		resp_key(c->out, key);
}

void cmd_dbsize(struct call *c)
{
	struct selected s;
	uint64_t n = 0;

	find_selected(c, &s);
	for (size_t i = 0; i < s.n && c->txn->failed == 0; i++)
		n += txn_count(c->txn, &s.ranges[i]);
	resp_integer(c->out, (int64_t)n);
}

static void flush(struct call *c, const struct selected *s)
{
	uint64_t deleted;

	if (c->argc > 2 || (c->argc == 2 && !word_is(c->argv[1], "sync") &&
			    !word_is(c->argv[1], "async"))) {
		call_syntax_error(c);
		return;
	}
	if (c->events != NULL) /* only the log knows all the keys */
		c->events->dropped = true;
	for (size_t i = 0; i < s->n; i++)
		if (!call_done(c, op_delete_range(c->txn, &s->ranges[i],
						  &deleted)))
			return;
	if (!capability_has(c->conn->shared->can, CAN_NOTIFY) ||
	    call_done(c, notify_flush(c->txn)))
		call_ok(c);
}

void cmd_flushall(struct call *c)
{
	flush(c, &(struct selected){.n = 1});
}

void cmd_flushdb(struct call *c)
{
	struct selected s;

	find_selected(c, &s);
	flush(c, &s);
}

/* The longest value that Redis keeps in one piece with its header. */
#define EMBEDDED_MAX 44

static const char *collection_encoding(const struct item *head)
{
	enum value_type type = item_type(head);

	if (type == TYPE_STRING)
		return "raw";
	if (type == TYPE_LIST || type == TYPE_STREAM)
		return type == TYPE_LIST ? "quicklist" : "stream";
	if (type != TYPE_SET && head_generation(head->value) == 0)
		return "listpack";
	return type == TYPE_ZSET ? "skiplist" : "hashtable";
}

/* Everything is kept in the same way here; this is what Redis would have made
 * of a value that arrived whole. */
void cmd_object_encoding(struct call *c)
{
	struct item item;
	int64_t number;

	if (!call_get_any(c, c->argv[2], &item))
		call_null(c);
	else if (item.typed)
		resp_bulk_str(c->out, collection_encoding(&item));
	else if (int_from_text(item.value, &number))
		resp_bulk_str(c->out, "int");
	else if (item.value.len <= EMBEDDED_MAX)
		resp_bulk_str(c->out, "embstr");
	else
		resp_bulk_str(c->out, "raw");
}

/* What an entry of the index takes besides the key, about. */
#define INDEX_ENTRY 20

/* Header and padding of a record with one item. */
#define RECORD_EXTRA 64

#define SAMPLES 16u

struct sample {
	uint64_t entries, bytes;
};

static bool add_sample(void *arg, struct slice name, struct slice value)
{
	struct sample *s = arg;

	s->bytes += 2 * name.len + value.len + INDEX_ENTRY + RECORD_EXTRA;
	return ++s->entries < SAMPLES;
}

static uint64_t estimate_subkeys(struct txn *t, const struct item *head)
{
	const struct entries all = {0};
	struct sample s = {0};
	struct collection coll;

	if (item_is_chunked(head))
		return item_length(head) +
		       chunk_count(item_length(head)) * RECORD_EXTRA;
	if (!head->typed || !collection_of(&coll, t, head) ||
	    coll.generation == 0)
		return 0;
	collection_scan(&coll, &all, add_sample, &s);
	return s.entries != 0
		       ? s.bytes / s.entries * collection_count(&coll, &all)
		       : 0;
}

void cmd_memory_usage(struct call *c)
{
	struct item item;
	int64_t samples;

	if (c->argc != 3) {
		if (c->argc != 5 || !word_is(c->argv[3], "samples")) {
			call_syntax_error(c);
			return;
		}
		if (!call_int(c, 4, &samples))
			return;
		if (samples < 0) {
			call_syntax_error(c);
			return;
		}
	}
	if (!call_get_any(c, c->argv[2], &item))
		call_null(c);
	else
		resp_integer(c->out,
			     (int64_t)(2 * item.key.len + item.value.len +
				       item.vector.len + INDEX_ENTRY +
				       RECORD_EXTRA +
				       estimate_subkeys(c->txn, &item)));
}
