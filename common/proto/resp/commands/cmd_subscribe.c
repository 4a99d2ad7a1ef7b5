/*
 * cmd_subscribe.c - subscriptions, and Redis's keyspace notifications.
 *
 * Every subscription is in the registry of channels.h. Notifications do not go
 * through that: a connection whose subscriptions could match one also follows
 * the store, as `op: follow` of the JSON protocol does. The session keeps the
 * list of those subscriptions as the tag of its request, and gives it back with
 * each change.
 */
#include "proto/resp/glob.h"
#include "proto/resp/notify.h"
#include "proto/resp/resp_conn.h"
#include "txn/database.h"

#define KEY_CHANNEL "__keyspace@"
#define EVENT_CHANNEL "__keyevent@"

/* Memory of one connection's subscriptions; and the patterns of a server, with
 * which each message is compared. */
#define SUBSCRIBED_MAX ((size_t)64 << 20)
#define SERVER_PATTERNS_MAX 10000u

#define NO_MEMORY "OOM command not allowed: out of memory for a subscription"

/* Bytes of the list, with which each change is compared; and how often one may
 * be told because of patterns. */
#define LIST_MAX ((size_t)64 << 10)
#define PATTERNS_MAX 100u

/*
 * The list: RESP2 or RESP3, then what it is subscribed to: whether that is a
 * pattern, its length, and its bytes.
 */
#define LIST_ENTRIES_AT 1u
#define ENTRY_HEAD (1u + sizeof(uint32_t))

struct entry {
	enum topic_kind kind;
	struct slice name;
};

/* Moves *at behind the entry; false: there is none. */
static bool next_entry(struct slice list, size_t *at, struct entry *e)
{
	uint32_t len;

	if (*at >= list.len)
		return false;
	e->kind = (enum topic_kind)list.data[*at];
	memcpy(&len, list.data + *at + 1, sizeof(len));
	e->name = slice_of(list.data + *at + ENTRY_HEAD, len);
	*at += ENTRY_HEAD + len;
	return true;
}

/* Where the entry begins; the length of the list: it has none such. */
static size_t find(struct slice list, enum topic_kind kind, struct slice name)
{
	size_t at = LIST_ENTRIES_AT, begin = at;
	struct entry e;

	for (; next_entry(list, &at, &e); begin = at)
		if (e.kind == kind && slice_eq(e.name, name))
			return begin;
	return list.len;
}

static size_t count_of(struct slice list, enum topic_kind kind)
{
	size_t at = LIST_ENTRIES_AT, n = 0;
	struct entry e;

	while (next_entry(list, &at, &e))
		n += e.kind == kind;
	return n;
}

bool conn_is_subscribed(const struct resp_conn *conn)
{
	return inbox_count(conn->inbox) != 0;
}

bool conn_follows(const struct resp_conn *conn)
{
	return conn->subscribed.len > LIST_ENTRIES_AT;
}

void conn_stop_following(struct resp_conn *conn)
{
	size_t at = LIST_ENTRIES_AT;
	struct entry e;

	while (next_entry(buf_slice(&conn->subscribed), &at, &e))
		inbox_unsubscribe(conn->inbox, e.kind, e.name);
	buf_clear(&conn->subscribed);
}

void conn_unsubscribe(struct resp_conn *conn)
{
	buf_clear(&conn->subscribed);
	if (conn->inbox != NULL)
		inbox_clear(conn->inbox);
}

/* ---- commands ---- */

static struct channels *channels_of(const struct resp_conn *conn)
{
	return conn->is_sentinel ? conn->shared->first->sentinel_channels
				 : resp_channels(conn->shared);
}

/* Whether a keyspace notification could match it. In a mode without them, a
 * pattern such as * is an ordinary one; so it is for a Sentinel client. */
static bool may_notify(const struct call *c, enum topic_kind kind,
		       struct slice name)
{
	static const char *const all[] = {KEY_CHANNEL, EVENT_CHANNEL};
	bool follows = capability_has(c->conn->shared->can, CAN_FOLLOW) &&
		       !c->conn->asks_sentinel;
	bool exact = true;
	struct slice begin =
		kind == TOPIC_PATTERN ? glob_prefix(name, &exact) : name;

	if (kind == TOPIC_SHARD || c->conn->is_sentinel)
		return false;
	for (size_t i = 0; i < 2; i++) {
		struct slice known = slice_str(all[i]);

		if (slice_has_prefix(begin, known) ||
		    (follows && !exact && slice_has_prefix(known, begin)))
			return true;
	}
	return false;
}

/* What a pattern matches is filtered on delivery. Sentinel's events, whose
 * names begin with a sign, are for every user. */
static bool may_subscribe(const struct call *c, enum topic_kind kind,
			  struct slice name)
{
	return c->conn->rights == NULL || kind == TOPIC_PATTERN ||
	       slice_has_prefix(name, slice_str("+")) ||
	       slice_has_prefix(name, slice_str("-")) ||
	       rights_allow(c->conn->rights, RIGHT_READ, name);
}

static bool check_ordinary(struct call *c, enum topic_kind kind,
			   struct slice name)
{
	if (name.len > CHANNEL_NAME_MAX)
		resp_error(c->out, CHANNEL_TOO_LONG, CHANNEL_NAME_MAX);
	else if (!may_subscribe(c, kind, name))
		resp_error(c->out, NO_CHANNEL_RIGHT);
	else
		return true;
	return false;
}

static bool is_within(struct call *c, size_t n, size_t max, const char *unit)
{
	if (n > max)
		resp_error(c->out,
			   "ERR too many subscriptions: the limit is %zu %s",
			   max, unit);
	return n <= max;
}

static bool check_names(struct call *c, enum topic_kind kind)
{
	const struct resp_shared *shared = c->conn->shared;
	struct slice list = buf_slice(&c->conn->subscribed);
	size_t listed = list.len, bytes = c->conn->inbox->name_bytes;
	size_t patterns = count_of(list, TOPIC_PATTERN);
	size_t all = channels_count(channels_of(c->conn), TOPIC_PATTERN);
	size_t max = shared->max != 0 && shared->max < SUBSCRIBED_MAX
			     ? shared->max
			     : SUBSCRIBED_MAX;

	for (size_t i = 1; i < c->argc; i++) {
		struct slice name = c->argv[i];

		bytes += INBOX_ENTRY_BYTES + name.len;
		if (may_notify(c, kind, name)) {
			listed += ENTRY_HEAD + name.len;
			patterns += kind == TOPIC_PATTERN;
		} else if (!check_ordinary(c, kind, name)) {
			return false;
		}
	}
	return is_within(c, patterns, PATTERNS_MAX,
			 "patterns per connection that match keyspace "
			 "notifications") &&
	       is_within(c, listed, LIST_MAX,
			 "bytes of names per connection for keyspace "
			 "notifications; use a pattern") &&
	       is_within(c, bytes, max, "bytes of memory per connection") &&
	       (kind != TOPIC_PATTERN ||
		is_within(c, all + c->argc - 1, SERVER_PATTERNS_MAX,
			  "patterns per server"));
}

/* Redis counts shard channels apart from the other subscriptions. */
static int64_t count_subscriptions(const struct call *c)
{
	const struct inbox *in = c->conn->inbox;
	size_t sharded = in != NULL ? in->count[TOPIC_SHARD] : 0;

	return (int64_t)(c->command->flags & CMD_SHARDED
				 ? sharded
				 : inbox_count(in) - sharded);
}

/* What has become of one of them, and how many there are then. */
static void write_result(struct call *c, const struct slice *name)
{
	resp_push(c->out, 3, c->resp3);
	resp_bulk_str(c->out, c->command->name);
	if (name != NULL)
		resp_bulk(c->out, *name);
	else
		call_null(c);
	resp_integer(c->out, count_subscriptions(c));
}

static void add(struct buf *list, enum topic_kind kind, struct slice name)
{
	uint32_t len = (uint32_t)name.len;

	if (find(buf_slice(list), kind, name) != list->len)
		return;
	buf_append_char(list, (char)kind);
	buf_append(list, &len, sizeof(len));
	buf_append_slice(list, name);
}

static void subscribe(struct call *c, enum topic_kind kind)
{
	struct resp_conn *conn = c->conn;
	struct buf *list = &conn->subscribed;

	if (conn->multi) {
		conn->spoilt = true;
		resp_error(c->out, "ERR Command not allowed inside a "
				   "transaction");
		return;
	}
	if (conn->inbox == NULL)
		conn->inbox =
			inbox_new(channels_of(conn), &conn->shared->inboxes);
	if (conn->inbox == NULL) {
		resp_error(c->out, NO_MEMORY);
		return;
	}
	if (!check_names(c, kind))
		return;
	conn->inbox->resp3 = c->resp3;
	if (!conn_follows(conn))
		buf_clear(list);
	for (size_t i = 1; i < c->argc; i++) {
		if (!inbox_subscribe(conn->inbox, kind, c->argv[i])) {
			resp_error(c->out, NO_MEMORY);
			break;
		}
		if (may_notify(c, kind, c->argv[i])) {
			if (list->len == 0)
				buf_append_char(list, c->resp3 ? '3' : '2');
			add(list, kind, c->argv[i]);
			conn->subscribes = true;
		}
		write_result(c, &c->argv[i]);
	}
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

/* The name may be the subscription's own, which goes with it. */
static void unsubscribe_one(struct call *c, enum topic_kind kind,
			    struct slice name)
{
	struct resp_conn *conn = c->conn;
	struct buf *list = &conn->subscribed;

	resp_push(c->out, 3, c->resp3);
	resp_bulk_str(c->out, c->command->name);
	resp_bulk(c->out, name);
	if (conn_follows(conn))
		drop(list, find(buf_slice(list), kind, name));
	if (conn->inbox != NULL)
		inbox_unsubscribe(conn->inbox, kind, name);
	resp_integer(c->out, count_subscriptions(c));
}

static void unsubscribe(struct call *c, enum topic_kind kind)
{
	const struct inbox *in = c->conn->inbox;

	if (c->argc == 1 && (in == NULL || in->count[kind] == 0))
		write_result(c, NULL);
	while (c->argc == 1 && in != NULL && in->count[kind] != 0)
		unsubscribe_one(c, kind, inbox_first(in, kind));
	for (size_t i = 1; i < c->argc; i++)
		unsubscribe_one(c, kind, c->argv[i]);
	c->conn->subscribes = conn_follows(c->conn);
}

void cmd_subscribe(struct call *c)
{
	subscribe(c, call_channel_kind(c));
}

void cmd_psubscribe(struct call *c)
{
	subscribe(c, TOPIC_PATTERN);
}

void cmd_unsubscribe(struct call *c)
{
	unsubscribe(c, call_channel_kind(c));
}

void cmd_punsubscribe(struct call *c)
{
	unsubscribe(c, TOPIC_PATTERN);
}

/* ---- what is told ---- */

void resp_write_notification(struct buf *out, struct slice list,
			     struct slice channel, struct slice message)
{
	struct entry e;

	for (size_t at = LIST_ENTRIES_AT; next_entry(list, &at, &e);)
		if (e.kind == TOPIC_PATTERN ? glob_match(e.name, channel, false)
					    : slice_eq(e.name, channel))
			resp_message(out, list.data[0] == '3', e.kind, e.name,
				     channel, message);
}

struct audience {
	notification_fn *fn;
	void *arg;
	bool failed;
};

static void tell(struct audience *a, const char *prefix, unsigned db,
		 struct slice subject, struct slice message)
{
	struct buf channel = {0};

	buf_printf(&channel, "%s%u__:", prefix, db);
	buf_append_slice(&channel, subject);
	a->failed |= buf_failed(&channel);
	if (!a->failed)
		a->fn(a->arg, buf_slice(&channel), message);
	buf_release(&channel);
}

static void tell_event(const struct notifier *n, const struct event *e,
		       struct audience *a)
{
	struct slice key;
	unsigned db = key_database(e->key, &key);

	if (!(n->classes & CLASS_BIT(e->class)) || e->name.len == 0)
		return;
	if (n->classes & CLASS_BIT(EVENT_KEYSPACE))
		tell(a, KEY_CHANNEL, db, key, e->name);
	if (n->classes & CLASS_BIT(EVENT_KEYEVENT))
		tell(a, EVENT_CHANNEL, db, e->name, key);
}

/* The event for an item whose record does not say which commands ran. */
static struct event event_of(const struct notifier *n,
			     const struct reply *change)
{
	struct slice key = change->items->key;
	unsigned types = n->classes & CLASSES_COLLECTIONS;

	if (change->change == KV_CHANGE_DELETE)
		return (struct event){EVENT_GENERIC, slice_str("del"), key};
	if (change->change == KV_CHANGE_EXPIRE)
		return (struct event){EVENT_EXPIRED, slice_str("expired"), key};
	if (!item_is_collection(change->items))
		return (struct event){EVENT_STRING, slice_str("set"), key};
	/* It belongs to the class of every type. */
	if (types == 0)
		types = CLASSES_COLLECTIONS;
	return (struct event){(enum event_class)__builtin_ctz(types),
			      slice_str("change"), key};
}

bool resp_notify(struct notifier *n, const struct reply *change,
		 const struct rights *rights, notification_fn *fn, void *arg)
{
	struct audience a = {.fn = fn, .arg = arg};
	const struct item *item = change->items;
	struct event e;

	if (change->nitems == 0)
		return change->change != KV_CHANGE_RESET;
	if (!key_is_system(item->key)) {
		e = event_of(n, change);
		if (change->version != n->described ||
		    change->change == KV_CHANGE_EXPIRE)
			tell_event(n, &e, &a);
	} else if (slice_eq(item->key, slice_str(NOTIFY_SETTING_KEY))) {
		n->classes = CLASSES_DEFAULT;
		if (change->change == KV_CHANGE_SET)
			(void)classes_parse(item->value, &n->classes);
	} else if (change->change == KV_CHANGE_SET) {
		n->described = change->version;
		for (struct slice rest = item->value; event_next(&rest, &e);)
			if (rights == NULL ||
			    rights_allow(rights, RIGHT_READ, e.key))
				tell_event(n, &e, &a);
	} else {
		return change->change != KV_CHANGE_DAMAGED;
	}
	return !a.failed;
}
