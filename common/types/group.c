/*
 * group.c - see group.h.
 */
#include "types/group.h"

#include "base/bytes.h"
#include "base/err.h"
#include "txn/pace.h"
#include "types/sequence.h"

#include <assert.h>

#define KIND_AT STREAM_NAME_BYTES

/* ---- bytes ---- */

static void put(struct slice *to, char *room, struct slice bytes)
{
	bytes_copy(room + to->len, bytes.data, bytes.len);
	*to = slice_of(room, to->len + bytes.len);
}

static void put_number(struct slice *to, char *room, uint64_t n)
{
	char bytes[8];

	put_le64(bytes, n);
	put(to, room, slice_of(bytes, sizeof(bytes)));
}

static void put_counted(struct slice *to, char *room, struct slice name)
{
	char len[2];

	put_le16(len, (uint16_t)name.len);
	put(to, room, slice_of(len, sizeof(len)));
	put(to, room, name);
}

/* What the names of the records that group_count() counts begin with. */
static struct slice prefix_of(const struct group_record *r, char *room)
{
	struct slice name = slice_of(room, KIND_AT + 1);

	assert(group_names_fit(r));
	memset(room, 0xff, KIND_AT);
	room[KIND_AT] = (char)r->kind;
	if (r->kind != KIND_GROUP)
		put_counted(&name, room, r->group);
	if (r->kind == KIND_OWNED)
		put_counted(&name, room, r->consumer);
	return name;
}

static struct slice name_of(const struct group_record *r, char *room)
{
	struct slice name = prefix_of(r, room);
	char id[STREAM_NAME_BYTES];

	put(&name, room,
	    r->kind == KIND_GROUP      ? r->group
	    : r->kind == KIND_CONSUMER ? r->consumer
				       : stream_entry_name(r->id, id));
	return name;
}

struct pair group_encode(const struct group_record *r, struct group_bytes *room)
{
	struct slice value = slice_of(room->value, 0);
	char id[STREAM_NAME_BYTES];

	if (r->kind == KIND_GROUP)
		put(&value, room->value, stream_entry_name(r->id, id));
	else if (r->kind != KIND_OWNED)
		put_number(&value, room->value, r->time_ms);
	if (r->kind == KIND_GROUP || r->kind == KIND_PENDING)
		put_number(&value, room->value, (uint64_t)r->count);
	if (r->kind == KIND_PENDING)
		put(&value, room->value, r->consumer);
	return (struct pair){name_of(r, room->name), value};
}

static bool take_counted(struct slice *rest, struct slice *name)
{
	if (rest->len < 2 || rest->len - 2 < get_le16(rest->data))
		return false;
	*name = slice_of(rest->data + 2, get_le16(rest->data));
	*rest = slice_from(*rest, 2 + name->len);
	return true;
}

static bool decode_name(struct slice rest, struct group_record *r)
{
	if (r->kind == KIND_GROUP) {
		r->group = rest;
		return true;
	}
	if (!take_counted(&rest, &r->group) ||
	    (r->kind == KIND_OWNED && !take_counted(&rest, &r->consumer)))
		return false;
	if (r->kind == KIND_CONSUMER)
		r->consumer = rest;
	else if (rest.len == STREAM_NAME_BYTES)
		r->id = stream_entry_id(rest);
	return r->kind == KIND_CONSUMER || rest.len == STREAM_NAME_BYTES;
}

static bool decode_value(struct slice v, struct group_record *r)
{
	if (r->kind == KIND_GROUP && v.len == STREAM_NAME_BYTES + 8) {
		r->id = stream_entry_id(v);
		r->count = (int64_t)get_le64(v.data + STREAM_NAME_BYTES);
	} else if (r->kind == KIND_CONSUMER && v.len == 8) {
		r->time_ms = get_le64(v.data);
	} else if (r->kind == KIND_PENDING && v.len >= 16) {
		r->time_ms = get_le64(v.data);
		r->count = (int64_t)get_le64(v.data + 8);
		r->consumer = slice_from(v, 16);
	} else {
		return r->kind == KIND_OWNED;
	}
	return true;
}

bool group_owns(struct slice name)
{
	return name.len > KIND_AT;
}

bool group_is_index(struct slice name)
{
	return group_owns(name) && name.data[KIND_AT] == KIND_OWNED;
}

bool group_decode(struct pair p, struct group_record *r)
{
	*r = (struct group_record){0};
	if (!group_owns(p.name))
		return false;
	r->kind = (enum group_kind)p.name.data[KIND_AT];
	return decode_name(slice_from(p.name, KIND_AT + 1), r) &&
	       decode_value(p.value, r) && group_names_fit(r);
}

/* ---- single records ---- */

static struct group_record of_kind(const struct group_record *r,
				   enum group_kind kind)
{
	struct group_record other = *r;

	other.kind = kind;
	return other;
}

bool group_get(struct collection *c, struct group_record *r)
{
	char room[ENTRY_NAME_MAX];
	struct slice value;

	return group_names_fit(r) &&
	       collection_get(c, name_of(r, room), &value) &&
	       ((decode_value(value, r) && group_names_fit(r)) ||
		collection_lacks(c));
}

static bool has(struct collection *c, struct group_record r)
{
	char room[ENTRY_NAME_MAX];

	return collection_has(c, name_of(&r, room));
}

static void write_record(struct collection *c, struct group_record r)
{
	struct group_bytes room;
	struct pair p = group_encode(&r, &room);

	collection_put(c, p.name, p.value);
}

static void erase(struct collection *c, struct group_record r)
{
	char room[ENTRY_NAME_MAX];

	collection_delete(c, name_of(&r, room));
}

/* Deletes those of the kind that belong to the group, one by one. */
static void erase_all(struct collection *c, struct slice group,
		      enum group_kind kind)
{
	struct group_cursor g;
	struct group_record r;

	group_seek(&g, c, &(struct group_record){.kind = kind, .group = group});
	while (group_next(&g, &r)) {
		erase(c, r);
		if (kind == KIND_PENDING)
			erase(c, of_kind(&r, KIND_OWNED));
	}
}

void group_put(struct collection *c, const struct group_record *r)
{
	struct group_record old = *r;

	assert(r->kind != KIND_OWNED);
	if (!group_names_fit(r)) {
		if (c->txn->failed == 0)
			c->txn->failed =
				err_set(KV_ETOOBIG,
					"group or consumer name too long: the "
					"limit is %u bytes",
					GROUP_NAME_MAX);
		return;
	}
	if (r->kind == KIND_GROUP && !has(c, *r))
		stream_set_groups(c, stream_groups(c) + 1);
	if (r->kind == KIND_PENDING) {
		bool existed = group_get(c, &old);
		bool moves = existed && !slice_eq(old.consumer, r->consumer);

		if (moves)
			erase(c, of_kind(&old, KIND_OWNED));
		if (moves || !existed)
			write_record(c, of_kind(r, KIND_OWNED));
	}
	write_record(c, *r);
}

static void delete_pending(struct collection *c, const struct group_record *r)
{
	erase(c, *r);
	erase(c, of_kind(r, KIND_OWNED));
}

void group_delete(struct collection *c, const struct group_record *r)
{
	struct group_record pending = of_kind(r, KIND_OWNED);
	struct group_cursor g;

	if (r->kind == KIND_PENDING) {
		delete_pending(c, r);
		return;
	}
	if (r->kind == KIND_CONSUMER) {
		pending.id = STREAM_ID_MIN;
		for (group_seek(&g, c, &pending); group_next(&g, &pending);)
			delete_pending(c, &pending);
	} else {
		erase_all(c, r->group, KIND_PENDING);
		erase_all(c, r->group, KIND_CONSUMER);
		stream_set_groups(c, stream_groups(c) - 1);
	}
	erase(c, *r);
}

/* ---- ranges ---- */

uint64_t group_count(struct collection *c, const struct group_record *which)
{
	char room[ENTRY_NAME_MAX];

	return collection_count(
		c, &(struct entries){.prefix = prefix_of(which, room)});
}

static bool add_to_batch(void *arg, struct slice name, struct slice value)
{
	struct group_cursor *g = arg;

	g->batch[g->n++] = (struct pair){txn_copy(g->c->txn, name), value};
	return g->n < GROUP_BATCH;
}

static void fill_batch(struct group_cursor *g, struct slice prefix,
		       struct slice from)
{
	struct entries which = {.prefix = prefix, .from = from};

	if (g->kind == KIND_OWNED)
		which.skips_value = entries_skip_values;
	g->prefix_len = prefix.len;
	g->n = g->next = 0;
	collection_scan(g->c, &which, add_to_batch, g);
}

void group_seek(struct group_cursor *g, struct collection *c,
		const struct group_record *which)
{
	char prefix[ENTRY_NAME_MAX], from[ENTRY_NAME_MAX];

	*g = (struct group_cursor){.c = c, .kind = which->kind};
	if (group_names_fit(which))
		fill_batch(g, prefix_of(which, prefix),
			   which->kind >= KIND_PENDING ? name_of(which, from)
						       : slice_str(""));
}

/* As stored. */
static bool next_record(struct group_cursor *g, struct group_record *r)
{
	if (g->c->txn->failed != 0 || txn_pace(g->c->txn, 1))
		return false;
	if (g->next == GROUP_BATCH) {
		struct slice last = g->batch[GROUP_BATCH - 1].name;
		char from[ENTRY_NAME_MAX + 1];

		memcpy(from, last.data, last.len);
		from[last.len] = '\0';
		fill_batch(g, slice_of(last.data, g->prefix_len),
			   slice_of(from, last.len + 1));
	}
	return g->next < g->n && g->c->txn->failed == 0 &&
	       (group_decode(g->batch[g->next++], r) || collection_lacks(g->c));
}

bool group_next(struct group_cursor *g, struct group_record *r)
{
	if (!next_record(g, r))
		return false;
	if (r->kind != KIND_OWNED)
		return true;
	r->kind = KIND_PENDING;
	return group_get(g->c, r) || collection_lacks(g->c);
}

bool group_last_pending(struct collection *c, struct slice group,
			struct stream_id *id)
{
	struct group_record r = {.kind = KIND_PENDING, .group = group};
	char room[ENTRY_NAME_MAX];
	const struct entries which = {.prefix = prefix_of(&r, room),
				      .reverse = true};
	struct pair last;

	if (!sequence_first(c, &which, &last) || !group_decode(last, &r))
		return false;
	*id = r.id;
	return true;
}

/* ---- counting what a group has read ---- */

static bool has_deletions_from(const struct collection *c, struct stream_id id)
{
	struct stream_id deleted = stream_state(c).max_deleted;

	return stream_id_cmp(deleted, STREAM_ID_MIN) != 0 &&
	       stream_id_cmp(deleted, id) >= 0;
}

/* How many entries were ever added up to that ID. It is known only at the ends
 * of the stream. */
static int64_t added_up_to(const struct collection *c, struct stream_id first,
			   struct stream_id id)
{
	struct stream_state s = stream_state(c);
	int to_last = stream_id_cmp(id, s.last);
	int to_first = stream_id_cmp(id, first);

	if (to_last == 0 || c->count == 0)
		return (int64_t)s.added;
	if (to_last > 0 || to_first > 0 || has_deletions_from(c, first))
		return ENTRIES_READ_UNKNOWN;
	return (int64_t)(s.added - c->count + (to_first == 0));
}

/* The group's counter misses entries that were trimmed or deleted before it
 * read them, and ENTRIESREAD may have set it too high. */
static bool can_count(const struct collection *c, struct stream_id first,
		      const struct group_record *group)
{
	return group->count != ENTRIES_READ_UNKNOWN && c->count != 0 &&
	       (uint64_t)group->count <= stream_state(c).added &&
	       stream_id_cmp(group->id, first) >= 0 &&
	       !has_deletions_from(c, group->id);
}

void group_advance(const struct collection *c, struct stream_id first,
		   struct group_record *group, struct stream_id id)
{
	if (can_count(c, first, group))
		group->count += group->count < INT64_MAX;
	else
		group->count = added_up_to(c, first, id);
	group->id = id;
}

bool group_lag(const struct collection *c, struct stream_id first,
	       const struct group_record *group, int64_t *lag)
{
	int64_t read = can_count(c, first, group)
			       ? group->count
			       : added_up_to(c, first, group->id);

	*lag = (int64_t)(stream_state(c).added - (uint64_t)read);
	return read != ENTRIES_READ_UNKNOWN;
}

/* ---- salvage ---- */

/* A lost group starts again from the beginning: that repeats deliveries, but
 * loses none. */
static void mend_record(struct collection *c, const struct group_record *r)
{
	const struct group_record group = {.kind = KIND_GROUP,
					   .group = r->group,
					   .count = ENTRIES_READ_UNKNOWN};
	struct group_record pending = of_kind(r, KIND_PENDING);

	if (!has(c, group))
		write_record(c, group);
	if (r->kind >= KIND_PENDING && !has(c, of_kind(r, KIND_CONSUMER)))
		write_record(c, of_kind(r, KIND_CONSUMER));
	if (r->kind == KIND_PENDING && !has(c, of_kind(r, KIND_OWNED)))
		write_record(c, of_kind(r, KIND_OWNED));
	if (r->kind == KIND_OWNED && !group_get(c, &pending))
		write_record(c, pending);
	else if (r->kind == KIND_OWNED &&
		 !slice_eq(pending.consumer, r->consumer))
		erase(c, *r);
}

void group_mend(struct collection *c)
{
	const struct group_record groups = {.kind = KIND_GROUP};
	struct group_cursor g = {.c = c};
	char room[ENTRY_NAME_MAX];
	struct group_record r;
	uint64_t n;

	fill_batch(&g, slice_of(prefix_of(&groups, room).data, KIND_AT),
		   prefix_of(&groups, room));
	while (next_record(&g, &r))
		mend_record(c, &r);
	n = group_count(c, &groups);
	if (n != stream_groups(c))
		stream_set_groups(c, n);
}
