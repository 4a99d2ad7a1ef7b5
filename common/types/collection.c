/*
 * collection.c - see collection.h.
 *
 * A packed collection is decoded into an array of slices, and encoded again
 * when it is saved. It is small enough for linear searches.
 */
#include "types/collection.h"

#include "base/err.h"
#include "txn/pace.h"
#include "txn/range.h"
#include "txn/subkeys.h"
#include "txn/value_pool.h"

#include <assert.h>

#define COUNT_AT TYPED_HEAD
#define STATE_AT (COUNT_AT + 8u + 1u)
#define ENTRY_HEAD 4u

#define SUBKEY_MAX (SUBKEY_HEAD + ENTRY_NAME_MAX + 1u)

/* After a value that has to be fetched, a scan looks at this many more, so that
 * they are fetched together. */
#define FETCH_AHEAD 128u

const char *type_name(enum value_type type)
{
	static const char *const names[] = {"string", "hash",	"list",	  "set",
					    "zset",   "stream", "unknown"};

	return names[type];
}

enum value_type item_type(const struct item *item)
{
	unsigned type;

	if (!item_is_collection(item))
		return TYPE_STRING;
	type = item->value.len >= STATE_AT ? (unsigned char)*item->value.data
					   : 0;
	return type != 0 && type < VALUE_TYPES ? (enum value_type)type
					       : VALUE_TYPES;
}

/* ---- the head ---- */

static void begin(struct collection *c, struct txn *t, struct slice key,
		  enum value_type type)
{
	c->txn = t;
	c->key = key;
	c->type = type;
	c->exists = c->changed = false;
	c->expires_ms = c->count = c->generation = 0;
	c->npacked = c->packed_bytes = 0;
	memset(c->state, 0, sizeof(c->state));
}

static bool decode_entries(struct collection *c, const char *at, size_t left)
{
	c->packed_bytes = left;
	while (left >= ENTRY_HEAD && c->npacked < PACKED_ENTRIES) {
		size_t name = get_le16(at), value = get_le16(at + 2);
		size_t size = ENTRY_HEAD + name + value;

		if (size > left || name == 0 || name > ENTRY_NAME_MAX)
			return false;
		c->packed[c->npacked++] = (struct pair){
			slice_of(at + ENTRY_HEAD, name),
			slice_of(at + ENTRY_HEAD + name, value),
		};
		at += size;
		left -= size;
	}
	return left == 0;
}

static bool decode(struct collection *c, struct slice head)
{
	size_t state = (unsigned char)head.data[STATE_AT - 1];

	if (state > sizeof(c->state) || state > head.len - STATE_AT)
		return false;
	c->generation = head_generation(head);
	c->count = get_le64(head.data + COUNT_AT);
	if (c->count > INT64_MAX) /* it was too low, and has wrapped around */
		c->count = 1;
	bytes_copy(c->state, head.data + STATE_AT, state);
	return decode_entries(c, head.data + STATE_AT + state,
			      head.len - STATE_AT - state);
}

__attribute__((cold, noinline)) static bool refuse_malformed(
	struct collection *c)
{
	char text[KEY_TEXT_MAX];

	begin(c, c->txn, c->key, c->type);
	c->txn->failed =
		err_set(KV_EDAMAGED, "the collection '%s' is malformed",
			key_text(c->key, text));
	return false;
}

/* After begin(). */
static bool load(struct collection *c, const struct item *head)
{
	c->exists = true;
	c->expires_ms = head->expires_ms;
	return (c->type != TYPE_STRING && c->type != VALUE_TYPES &&
		decode(c, head->value)) ||
	       refuse_malformed(c);
}

bool collection_of(struct collection *c, struct txn *t, const struct item *head)
{
	begin(c, t, head->key, item_type(head));
	return load(c, head);
}

bool collection_open(struct collection *c, struct txn *t, struct slice key,
		     enum value_type type)
{
	struct item head;

	begin(c, t, key, type);
	if (t->failed == 0 && !txn_has_types(t))
		t->failed = capability_check(t->ops->capabilities, CAN_TYPES);
	if (t->failed != 0 || !txn_get_any(t, key, &head))
		return t->failed == 0;
	if (item_type(&head) == type)
		return load(c, &head);
	return item_type(&head) == VALUE_TYPES ? refuse_malformed(c)
					       : txn_refuse_type(t, key);
}

void collection_replace(struct collection *c, struct txn *t, struct slice key,
			enum value_type type)
{
	begin(c, t, key, type);
	c->exists = true;
	collection_touch(c);
}

/* Checks the head's change now, so that a refusal leaves no subkeys behind. */
void collection_touch(struct collection *c)
{
	struct change head = {.key = c->key, .kind = CHANGE_SET, .typed = true};

	if (!c->changed && c->txn->failed == 0)
		c->txn->failed = txn_check_change(c->txn, &head);
	c->changed = true;
}

static char *allocate(struct txn *t, size_t size)
{
	char *bytes = t->failed == 0 ? txn_alloc(t, size) : NULL;

	if (bytes == NULL && t->failed == 0)
		t->failed = txn_no_memory();
	return bytes;
}

static char *append(char *to, struct slice bytes)
{
	return bytes.len != 0 ? mempcpy(to, bytes.data, bytes.len) : to;
}

static void write_head(struct collection *c)
{
	struct change change = {.key = c->key,
				.expires_ms = c->expires_ms,
				.kind = CHANGE_SET,
				.typed = true};
	size_t state = sizeof(c->state);
	char *head, *at;

	while (state != 0 && get_le64(c->state + state - 8) == 0)
		state -= 8;
	head = allocate(c->txn, STATE_AT + state + c->packed_bytes);
	if (head == NULL)
		return;
	head[0] = (char)c->type;
	put_le64(head + 1, c->generation);
	put_le64(head + COUNT_AT, c->count);
	head[STATE_AT - 1] = (char)state;
	bytes_copy(head + STATE_AT, c->state, state);
	at = head + STATE_AT + state;
	for (size_t i = 0; i < c->npacked; i++) {
		const struct pair *e = &c->packed[i];

		put_le16(at, (uint16_t)e->name.len);
		put_le16(at + 2, (uint16_t)e->value.len);
		at = append(append(at + ENTRY_HEAD, e->name), e->value);
	}
	change.value = slice_of(head, (size_t)(at - head));
	c->txn->failed = txn_change(c->txn, &change, 1);
}

static struct slice new_owner_key(struct txn *t, uint64_t generation)
{
	char room[OWNER_KEY_BYTES];

	return txn_copy(t, owner_key(room, generation));
}

/* A count that was too low must not take the remaining elements with it. A list
 * has no elements beyond its ends. */
static void confirm_empty(struct collection *c)
{
	if (c->generation != 0 && (int64_t)c->count <= 0 &&
	    c->type != TYPE_LIST)
		c->count = collection_count(c, &(struct entries){0}) /
			   (c->type == TYPE_ZSET ? 2 : 1);
}

bool collection_save(struct collection *c)
{
	struct txn *t = c->txn;
	bool stays, has_groups;

	if (!c->changed || t->failed != 0)
		return t->failed == 0;
	has_groups = get_le64(c->state + STREAM_GROUPS_AT) != 0;
	if (!has_groups)
		confirm_empty(c);
	stays = c->count != 0 || c->type == TYPE_STREAM;
	/* Its subkeys were deleted one by one, so nothing is left to collect.
	 */
	if (c->count == 0 && c->generation != 0 && !has_groups) {
		txn_subkey_delete(t, new_owner_key(t, c->generation));
		c->generation = 0;
	}
	if (stays)
		write_head(c);
	else if (c->exists && t->failed == 0)
		t->failed = txn_delete(t, c->key);
	c->exists = stays;
	c->changed = false;
	return t->failed == 0;
}

void collection_clear(struct collection *c)
{
	collection_touch(c);
	c->count = c->generation = 0;
	c->npacked = c->packed_bytes = 0;
}

void collection_expect(struct collection *c, uint64_t elements)
{
	uint64_t entries = c->type == TYPE_ZSET ? 2 * elements : elements;

	/* The rest is for the head, the owner record and the like. */
	if (entries > PACKED_ENTRIES && c->txn->failed == 0)
		c->txn->failed = write_set_reserve(&c->txn->writes,
						   entries + PACKED_ENTRIES);
}

/* ---- single entries ---- */

static struct slice subkey(const struct collection *c, struct slice name,
			   char *room)
{
	assert(name.len <= ENTRY_NAME_MAX + 1);
	(void)subkey_prefix(room, c->generation);
	(void)append(room + SUBKEY_HEAD, name);
	return slice_of(room, SUBKEY_HEAD + name.len);
}

static struct slice name_of(struct slice key)
{
	return slice_of(key.data + SUBKEY_HEAD, key.len - SUBKEY_HEAD);
}

/* npacked if it is absent. */
static size_t find_packed(const struct collection *c, struct slice name)
{
	size_t i = 0;

	while (i < c->npacked &&
	       (c->packed[i].name.len != name.len ||
		!bytes_equal(c->packed[i].name.data, name.data, name.len)))
		i++;
	return i;
}

bool collection_get(struct collection *c, struct slice name,
		    struct slice *value)
{
	char room[SUBKEY_MAX];
	size_t i;

	if (c->generation != 0)
		return txn_subkey_get(c->txn, subkey(c, name, room), value);
	i = find_packed(c, name);
	if (i == c->npacked || c->txn->failed != 0)
		return false;
	*value = c->packed[i].value;
	return true;
}

bool collection_has(struct collection *c, struct slice name)
{
	char room[SUBKEY_MAX];

	if (c->generation != 0)
		return txn_subkey_exists(c->txn, subkey(c, name, room));
	return c->txn->failed == 0 && find_packed(c, name) != c->npacked;
}

static struct pair put_subkey(struct collection *c, struct slice name,
			      struct slice value, bool fills)
{
	char *room = allocate(c->txn, SUBKEY_HEAD + name.len + value.len);
	struct slice key;

	if (room == NULL)
		return (struct pair){0};
	key = subkey(c, name, room);
	(void)append(room + key.len, value);
	value.data = room + key.len;
	if (fills)
		txn_subkey_add(c->txn, key, value);
	else
		txn_subkey_set(c->txn, key, value);
	return (struct pair){name_of(key), value};
}

static void unpack(struct collection *c)
{
	c->generation = txn_begin_generation(c->txn, c->key);
	for (size_t i = 0; i < c->npacked; i++)
		put_subkey(c, c->packed[i].name, c->packed[i].value, false);
	c->npacked = c->packed_bytes = 0;
}

static size_t packed_size(struct pair e)
{
	return ENTRY_HEAD + e.name.len + e.value.len;
}

static size_t insertion_point(const struct collection *c, struct slice name)
{
	size_t i = c->npacked;

	if (c->type == TYPE_HASH || c->type == TYPE_SET)
		return i;
	while (i != 0 && slice_cmp(c->packed[i - 1].name, name) > 0)
		i--;
	return i;
}

/* False: it does not fit. */
static bool put_packed(struct collection *c, struct pair e)
{
	size_t i = find_packed(c, e.name);
	bool is_new = i == c->npacked;
	size_t bytes = c->packed_bytes + packed_size(e) -
		       (is_new ? 0 : packed_size(c->packed[i]));

	if (bytes > PACKED_BYTES || c->npacked + is_new > PACKED_ENTRIES)
		return false;
	e.name = txn_copy(c->txn, e.name);
	e.value = txn_copy(c->txn, e.value);
	if (c->txn->failed != 0)
		return true;
	if (is_new) {
		i = insertion_point(c, e.name);
		memmove(c->packed + i + 1, c->packed + i,
			(c->npacked++ - i) * sizeof(e));
	}
	c->packed[i] = e;
	c->packed_bytes = bytes;
	return true;
}

void collection_put(struct collection *c, struct slice name, struct slice value)
{
	assert(name.len != 0 && name.len <= ENTRY_NAME_MAX);
	collection_touch(c);
	if (c->txn->failed == 0 && value.len > KV_VALUE_MAX)
		c->txn->failed = txn_check(c->key, value);
	if (c->txn->failed != 0 ||
	    (c->generation == 0 && put_packed(c, (struct pair){name, value})))
		return;
	if (c->generation == 0)
		unpack(c);
	put_subkey(c, name, value, false);
}

struct pair collection_fill(struct collection *c, struct slice name,
			    struct slice value)
{
	assert(c->changed && c->npacked == 0);
	if (c->generation == 0 && c->txn->failed == 0)
		unpack(c);
	if (c->txn->failed == 0 && value.len > KV_VALUE_MAX)
		c->txn->failed = txn_check(c->key, value);
	return put_subkey(c, name, value, true);
}

void collection_delete(struct collection *c, struct slice name)
{
	char room[SUBKEY_MAX];
	size_t i;

	collection_touch(c);
	if (c->generation != 0) {
		txn_subkey_delete(c->txn,
				  txn_copy(c->txn, subkey(c, name, room)));
		return;
	}
	i = find_packed(c, name);
	if (i == c->npacked)
		return;
	c->packed_bytes -= packed_size(c->packed[i]);
	memmove(c->packed + i, c->packed + i + 1,
		(--c->npacked - i) * sizeof(*c->packed));
}

/* ---- ranges ---- */

bool entries_skip_values(struct slice name)
{
	(void)name;
	return true;
}

static bool includes(const struct entries *which, struct slice name)
{
	const struct range range = {
		.prefix = which->prefix, .from = which->from, .to = which->to};

	return range_contains(&range, name);
}

struct subkey_range {
	struct range range;
	char prefix[SUBKEY_MAX], from[SUBKEY_MAX], to[SUBKEY_MAX];
};

static const struct range *subkeys_of(const struct collection *c,
				      const struct entries *which,
				      struct subkey_range *r)
{
	r->range = (struct range){.prefix = subkey(c, which->prefix, r->prefix),
				  .reverse = which->reverse};
	if (which->from.len != 0)
		r->range.from = subkey(c, which->from, r->from);
	if (which->to.len != 0)
		r->range.to = subkey(c, which->to, r->to);
	return &r->range;
}

struct scan {
	struct collection *c;
	const struct entries *which;
	entry_fn *fn;
	void *arg;
	unsigned ahead;
};

static bool visit(void *arg, struct slice key)
{
	struct scan *s = arg;
	struct txn *t = s->c->txn;
	struct slice name = name_of(key);
	struct item item = {0};
	const void *mark = txn_last_lent(t);
	char text[KEY_TEXT_MAX];
	bool goes_on;

	if (s->which->skips_value == NULL || !s->which->skips_value(name))
		txn_here(t, &item);
	if (t->paused)
		return ++s->ahead < FETCH_AHEAD;
	if (t->failed != 0)
		return false;
	if (item.damaged && s->which->on_damage != NULL)
		return s->which->on_damage(s->arg, name, slice_of(NULL, 0));
	if (item.damaged)
		t->failed =
			err_set(KV_EDAMAGED, "an element of '%s' is damaged",
				key_text(s->c->key, text));
	(void)txn_pace(t, item.value.len / PACE_UNIT_BYTES);
	goes_on = t->failed == 0 && s->fn(s->arg, name, item.value);
	if (s->which->forgets)
		txn_return_lent_since(t, mark);
	return goes_on && t->failed == 0;
}

void collection_scan(struct collection *c, const struct entries *which,
		     entry_fn *fn, void *arg)
{
	struct scan s = {c, which, fn, arg, 0};
	struct subkey_range r;

	if (c->generation != 0) {
		txn_subkey_scan(c->txn, subkeys_of(c, which, &r),
				slice_of(NULL, 0), visit, &s);
		if (c->txn->paused)
			(void)txn_pause(c->txn);
		return;
	}
	for (size_t i = 0; i < c->npacked && c->txn->failed == 0; i++) {
		const struct pair *e =
			&c->packed[which->reverse ? c->npacked - 1 - i : i];

		if (includes(which, e->name) && !fn(arg, e->name, e->value))
			break;
	}
}

static bool copy_entry(void *copy, struct slice name, struct slice value)
{
	collection_fill(copy, name, value);
	return true;
}

void collection_fill_from(struct collection *to, struct collection *from,
			  struct entries which)
{
	assert(to->generation != 0); /* a scan must not begin one */
	which.forgets = true;
	collection_scan(from, &which, copy_entry, to);
}

uint64_t collection_count(struct collection *c, const struct entries *which)
{
	struct subkey_range r;
	uint64_t n = 0;

	if (c->generation != 0)
		return txn_subkey_count(c->txn, subkeys_of(c, which, &r));
	for (size_t i = 0; i < c->npacked && c->txn->failed == 0; i++)
		n += includes(which, c->packed[i].name);
	return n;
}

bool collection_nth(struct collection *c, const struct entries *which,
		    uint64_t n, struct slice *name)
{
	struct subkey_range r;

	if (c->generation != 0) {
		if (!txn_subkey_nth(c->txn, subkeys_of(c, which, &r), n, name))
			return false;
		*name = name_of(*name);
		return true;
	}
	for (size_t i = 0; i < c->npacked && c->txn->failed == 0; i++) {
		*name = c->packed[i].name;
		if (includes(which, *name) && n-- == 0)
			return true;
	}
	return false;
}

bool collection_lacks(struct collection *c)
{
	char text[KEY_TEXT_MAX];

	if (c->txn->failed == 0)
		c->txn->failed = err_set(
			KV_EDAMAGED,
			"an element of '%s' is missing: dump and reload the "
			"key, or run 'kv-serve --salvage'",
			key_text(c->key, text));
	return false;
}

/* ---- items of any type ---- */

void item_move(struct txn *t, const struct item *from, struct slice to)
{
	uint64_t generation = from->typed ? head_generation(from->value) : 0;

	if (t->failed == 0)
		t->failed = txn_set_item(t, to, from, from->expires_ms);
	if (generation != 0)
		txn_subkey_set(t, new_owner_key(t, generation), to);
}
