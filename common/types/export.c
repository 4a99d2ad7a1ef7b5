/*
 * export.c - see export.h.
 */
#include "types/export.h"

#include "base/err.h"
#include "types/list.h"
#include "types/map.h"
#include "types/zset.h"

#include <math.h>

static void begin_part(struct exporter *x)
{
	buf_clear(&x->bytes);
	part_begin(&x->bytes, &x->part);
	x->part.continued = true;
	x->elements = 0;
}

bool export_begin(struct exporter *x, struct txn *t, const struct item *head,
		  struct slice from, export_fn *fn, void *arg)
{
	struct collection *c = &x->collection;

	if (!collection_of(c, t, head))
		return false;
	x->entries = c->type == TYPE_ZSET ? zset_entries()
		     : c->type == TYPE_HASH || c->type == TYPE_SET
			     ? map_entries(c->type == TYPE_HASH)
			     : (struct entries){0};
	x->entries.from = from;
	x->fn = fn;
	x->arg = arg;
	x->part = (struct part){
		.type = c->type, .continued = from.len != 0, .count = c->count};
	if (c->type == TYPE_STREAM)
		x->part.stream = stream_state(c);
	x->stopped = false;
	x->in_groups = c->type == TYPE_STREAM && group_owns(from);
	buf_init(&x->bytes);
	begin_part(x);
	return true;
}

static struct element decode(enum value_type type, struct slice name,
			     struct slice value)
{
	struct scored scored;
	struct pair pair;

	if (type == TYPE_LIST)
		return (struct element){.name = value};
	if (type == TYPE_STREAM && group_owns(name))
		return (struct element){name, value, .of_group = true};
	if (type == TYPE_STREAM)
		return (struct element){.id = stream_entry_id(name),
					.value = value};
	if (type == TYPE_ZSET) {
		scored = zset_decode(name, value);
		return (struct element){.name = scored.member,
					.score = scored.score};
	}
	pair = map_decode(name, value);
	return (struct element){.name = pair.name, .value = pair.value};
}

static bool pass_on(struct exporter *x, struct slice next)
{
	if (buf_failed(&x->bytes)) {
		x->collection.txn->failed = txn_no_memory();
		return false;
	}
	if (next.len != 0)
		part_set_more(x->bytes.data);
	return x->fn(x->arg, buf_slice(&x->bytes), next);
}

bool export_entry(void *exporter, struct slice name, struct slice value)
{
	struct exporter *x = exporter;
	struct element e = decode(x->part.type, name, value);

	if (e.of_group && group_is_index(name))
		return false;
	if (e.of_group == x->in_groups &&
	    (x->elements >= PART_ELEMENTS || x->bytes.len >= PART_BYTES)) {
		x->stopped = !pass_on(x, name);
		if (x->stopped)
			return false;
		begin_part(x);
	}
	part_add(&x->bytes, x->part.type, &e);
	x->elements++;
	x->in_groups = e.of_group;
	return true;
}

bool export_end(struct exporter *x)
{
	const struct txn *t = x->collection.txn;
	bool ends = !x->stopped && t->failed == 0;

	if (ends)
		(void)pass_on(x, slice_of(NULL, 0));
	buf_release(&x->bytes);
	return ends && t->failed == 0;
}

/* ---- the other way ---- */

static void refuse(struct collection *c, const char *why)
{
	char text[KEY_TEXT_MAX];

	if (c->txn->failed == 0)
		c->txn->failed = err_set(
			KV_EDATA, "cannot store the %s '%s': %s",
			type_name(c->type), key_text(c->key, text), why);
}

static void raise_id(struct stream_id *id, struct stream_id floor)
{
	if (stream_id_cmp(*id, floor) < 0)
		*id = floor;
}

/* Between parts, the stream's last ID is already that of its end. A further
 * part lowers no ID, or XADD could issue one twice. */
static void reopen_stream(struct collection *c, struct stream_state *given)
{
	struct stream_state state = stream_state(c);
	struct pair newest;

	raise_id(&given->last, state.last);
	raise_id(&given->max_deleted, state.max_deleted);
	state.last = stream_end(c, true, &newest) ? stream_entry_id(newest.name)
						  : STREAM_ID_MIN;
	stream_set_state(c, state);
}

static void close_stream(struct collection *c, struct stream_state given)
{
	raise_id(&given.last, stream_state(c).last);
	if (given.added == 0)
		given.added = stream_state(c).added;
	if (given.added < c->count)
		given.added = c->count;
	stream_set_state(c, given);
}

static void add_entry(struct collection *c, const struct element *e)
{
	size_t n = stream_entry_words(e->value);
	struct slice *words = txn_alloc(c->txn, (n + 1) * sizeof(*words));
	struct slice rest = e->value;

	if (words == NULL) {
		c->txn->failed = txn_no_memory();
		return;
	}
	for (size_t i = 0; i < n; i++)
		(void)stream_next_word(&rest, &words[i]);
	if (stream_id_cmp(e->id, stream_state(c).last) <= 0)
		refuse(c, "its IDs are not in ascending order");
	else
		stream_append(c, e->id, words, n);
}

/* A pending entry brings its consumer, which a live copy may have missed. */
static void add_to_group(struct collection *c, const struct element *e)
{
	struct group_record r, group, consumer;

	if (!group_decode((struct pair){e->name, e->value}, &r) ||
	    r.kind == KIND_OWNED) {
		refuse(c, "a consumer group is malformed");
		return;
	}
	group = consumer = r;
	group.kind = KIND_GROUP;
	consumer.kind = KIND_CONSUMER;
	if (r.kind != KIND_GROUP && !group_get(c, &group))
		refuse(c, "a consumer or pending entry precedes its group");
	if (r.kind == KIND_PENDING && !group_get(c, &consumer))
		group_put(c, &consumer);
	group_put(c, &r);
}

static void add_element(struct collection *c, const struct element *e)
{
	if (e->of_group)
		add_to_group(c, e);
	else if (c->type == TYPE_LIST)
		list_push(c, LIST_RIGHT, e->name);
	else if (c->type == TYPE_STREAM)
		add_entry(c, e);
	else if (c->type != TYPE_ZSET)
		(void)map_put(c, e->name, e->value);
	else if (!isnan(e->score))
		(void)zset_put(c, e->name, e->score);
	else
		refuse(c, "a score is not a number");
}

int import_part(struct txn *t, const struct change *change)
{
	struct collection c;
	struct element e;
	struct part p;

	if (!part_open(&p, change->value))
		return err_set(KV_EDATA, "a part of a collection is malformed");
	if (!p.continued)
		collection_replace(&c, t, change->key, p.type);
	else if (!collection_open(&c, t, change->key, p.type))
		return t->failed;
	c.expires_ms = change->expires_ms;
	collection_touch(&c);
	if (p.type == TYPE_STREAM)
		reopen_stream(&c, &p.stream);
	while (t->failed == 0 && part_next(&p, &e))
		add_element(&c, &e);
	if (p.elements.len != 0)
		refuse(&c, "an element is malformed");
	if (p.type == TYPE_STREAM)
		close_stream(&c, p.stream);
	(void)collection_save(&c);
	return t->failed;
}
