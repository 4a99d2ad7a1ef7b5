/*
 * cmd_subscribe.c - Redis's keyspace notifications: what changes is told to
 * those who have subscribed to the channel of the key or of the event.
 *
 * Such a connection follows the store, as `op: follow` of the JSON protocol
 * does. The session keeps the list of what it is subscribed to as the tag of
 * its request, and gives it back with each change.
 */
#include "proto/resp/glob.h"
#include "proto/resp/resp_conn.h"

#define KEY_CHANNEL "__keyspace@0__:"
#define EVENT_CHANNEL "__keyevent@0__:"

/* Bytes of the list, with which each change is compared; and how often one may
 * be told because of patterns. */
#define LIST_MAX ((size_t)64 << 10)
#define PATTERNS_MAX 100u

/*
 * The list: RESP2 or RESP3, then what it is subscribed to: whether that is a
 * pattern, its length, and its bytes.
 */
enum kind { CHANNEL = 'c', PATTERN = 'p' };

#define LIST_ENTRIES_AT 1u
#define ENTRY_HEAD (1u + sizeof(uint32_t))

struct entry {
	enum kind kind;
	struct slice name;
};

/* Moves *at behind the entry; false: there is none. */
static bool next_entry(struct slice list, size_t *at, struct entry *e)
{
	uint32_t len;

	if (*at >= list.len)
		return false;
	e->kind = list.data[*at] == PATTERN ? PATTERN : CHANNEL;
	memcpy(&len, list.data + *at + 1, sizeof(len));
	e->name = slice_of(list.data + *at + ENTRY_HEAD, len);
	*at += ENTRY_HEAD + len;
	return true;
}

/* Where the entry begins; the length of the list: it has none such. */
static size_t find(struct slice list, enum kind kind, struct slice name)
{
	size_t at = LIST_ENTRIES_AT, begin = at;
	struct entry e;

	for (; next_entry(list, &at, &e); begin = at)
		if (e.kind == kind && slice_eq(e.name, name))
			return begin;
	return list.len;
}

static size_t count_of(struct slice list, enum kind kind)
{
	size_t at = LIST_ENTRIES_AT, n = 0;
	struct entry e;

	while (next_entry(list, &at, &e))
		n += e.kind == kind;
	return n;
}

static size_t count(struct slice list)
{
	return count_of(list, CHANNEL) + count_of(list, PATTERN);
}

bool conn_is_subscribed(const struct resp_conn *conn)
{
	return conn->subscribed.len > LIST_ENTRIES_AT;
}

/* ---- commands ---- */

/* Whether something could ever be told there. */
static bool is_possible(enum kind kind, struct slice name)
{
	static const char *const all[] = {KEY_CHANNEL, EVENT_CHANNEL};
	bool exact = true;
	struct slice begin = kind == PATTERN ? glob_prefix(name, &exact) : name;

	for (size_t i = 0; i < 2; i++) {
		struct slice known = slice_str(all[i]);

		if (slice_has_prefix(begin, known) ||
		    (!exact && slice_has_prefix(known, begin)))
			return true;
	}
	return false;
}

static bool check_names(struct call *c, enum kind kind)
{
	struct slice list = buf_slice(&c->conn->subscribed);
	size_t size = list.len;

	if (kind == PATTERN &&
	    count_of(list, PATTERN) + c->argc - 1 > PATTERNS_MAX) {
		resp_error(c->out,
			   "ERR too many subscriptions: the limit is %u "
			   "patterns per connection",
			   PATTERNS_MAX);
		return false;
	}
	for (size_t i = 1; i < c->argc; i++) {
		struct slice name = c->argv[i];

		size += ENTRY_HEAD + name.len;
		if (size > LIST_MAX) {
			resp_error(
				c->out,
				"ERR too many subscriptions: the limit is %zu "
				"bytes of names per connection; use a pattern",
				LIST_MAX);
			return false;
		}
		if (is_possible(kind, name))
			continue;
		resp_error(c->out,
			   "ERR cannot subscribe to '%.*s': the only channels "
			   "are " KEY_CHANNEL "KEY and " EVENT_CHANNEL "EVENT",
			   (int)name.len, name.data);
		return false;
	}
	return true;
}

/* What has become of one of them, and how many there are then. */
static void write_result(struct call *c, const struct slice *name, size_t n)
{
	resp_push(c->out, 3, c->resp3);
	resp_bulk_str(c->out, c->command->name);
	if (name != NULL)
		resp_bulk(c->out, *name);
	else
		call_null(c);
	resp_integer(c->out, (int64_t)n);
}

static void add(struct buf *list, enum kind kind, struct slice name)
{
	uint32_t len = (uint32_t)name.len;

	if (find(buf_slice(list), kind, name) != list->len)
		return;
	buf_append_char(list, (char)kind);
	buf_append(list, &len, sizeof(len));
	buf_append_slice(list, name);
}

static void subscribe(struct call *c, enum kind kind)
{
	struct resp_conn *conn = c->conn;
	struct buf *list = &conn->subscribed;

	if (conn->multi) {
		conn->spoilt = true;
		resp_error(c->out, "ERR Command not allowed inside a "
				   "transaction");
		return;
	}
	if (!check_names(c, kind))
		return;
	if (list->len == 0)
		buf_append_char(list, c->resp3 ? '3' : '2');
	for (size_t i = 1; i < c->argc; i++) {
		add(list, kind, c->argv[i]);
		write_result(c, &c->argv[i], count(buf_slice(list)));
	}
	conn->subscribes = true;
}

/* Takes out what begins there. */
static void drop(struct buf *list, size_t begin)
{
	size_t end = begin;
	struct entry e;

	if (!next_entry(buf_slice(list), &end, &e))
		return;
	memmove(list->data + begin, list->data + end, list->len - end);
	list->len -= end - begin;
}

static void unsubscribe_all(struct call *c, enum kind kind)
{
	struct buf *list = &c->conn->subscribed;
	size_t at = LIST_ENTRIES_AT, next = at;
	size_t n = count(buf_slice(list));
	bool none = true;
	struct entry e;

	for (; next_entry(buf_slice(list), &next, &e); at = next) {
		if (e.kind != kind)
			continue;
		write_result(c, &e.name, --n);
		drop(list, at);
		next = at;
		none = false;
	}
	if (none)
		write_result(c, NULL, n);
}

static void unsubscribe(struct call *c, enum kind kind)
{
	struct buf *list = &c->conn->subscribed;

	if (c->argc == 1)
		unsubscribe_all(c, kind);
	for (size_t i = 1; i < c->argc; i++) {
		drop(list, find(buf_slice(list), kind, c->argv[i]));
		write_result(c, &c->argv[i], count(buf_slice(list)));
	}
	c->conn->subscribes = conn_is_subscribed(c->conn);
}

void cmd_subscribe(struct call *c)
{
	subscribe(c, CHANNEL);
}

void cmd_psubscribe(struct call *c)
{
	subscribe(c, PATTERN);
}

void cmd_unsubscribe(struct call *c)
{
	unsubscribe(c, CHANNEL);
}

void cmd_punsubscribe(struct call *c)
{
	unsubscribe(c, PATTERN);
}

/* ---- what is told ---- */

static void tell(struct buf *out, struct slice list, const char *prefix,
		 struct slice subject, struct slice message)
{
	bool resp3 = list.data[0] == '3';
	size_t at = LIST_ENTRIES_AT;
	struct buf channel;
	struct entry e;

	buf_init(&channel);
	buf_append_slice(&channel, slice_str(prefix));
	buf_append_slice(&channel, subject);
	out->failed |= channel.failed;
	while (!channel.failed && next_entry(list, &at, &e)) {
		struct slice name = buf_slice(&channel);

		if (e.kind == PATTERN ? !glob_match(e.name, name, false)
				      : !slice_eq(e.name, name))
			continue;
		resp_push(out, e.kind == PATTERN ? 4 : 3, resp3);
		resp_bulk_str(out, e.kind == PATTERN ? "pmessage" : "message");
		if (e.kind == PATTERN)
			resp_bulk(out, e.name);
		resp_bulk(out, name);
		resp_bulk(out, message);
	}
	buf_release(&channel);
}

void resp_write_change(struct buf *out, const struct reply *reply,
		       struct slice list)
{
	struct slice event, key;

	switch (reply->change) {
	case KV_CHANGE_SET:
	case KV_CHANGE_DAMAGED: /* a notification has no value */
		event = slice_str("set");
		break;
	case KV_CHANGE_DELETE:
		event = slice_str("del");
		break;
	case KV_CHANGE_EXPIRE:
		event = slice_str("expired");
		break;
	case KV_CHANGE_NONE:
	case KV_CHANGE_RESET:
		return;
	}
	key = reply->items->key;
	tell(out, list, KEY_CHANNEL, key, event);
	tell(out, list, EVENT_CHANNEL, event, key);
}
