/*
 * collect.c - see collect.h.
 */
#include "store/write/collect.h"

#include <stdlib.h>

#define SUSPECTS_MAX 65536u

/* Work, in keys, of reading an item that is in memory. One on disk takes this
 * part of a step. */
#define READ_COST 4u
#define COLD_PART 8u

/* After damage, which may heal or be overwritten. */
#define RETRY_MS 60000u

void collect_suspect(struct store *s, uint64_t generation)
{
	struct buf *suspects = &s->collector.suspects;

	if (!commit_leads(s))
		return;
	if (suspects->len < SUSPECTS_MAX * sizeof(generation))
		buf_append(suspects, &generation, sizeof(generation));
	else
		collect_request_sweep(s);
	if (buf_failed(suspects)) {
		buf_release(suspects);
		collect_request_sweep(s);
	}
}

void collect_note_replaced(struct store *s, location before,
			   const struct stored_item *item)
{
	struct stored_item old;
	uint64_t seq;

	if (!commit_leads(s))
		return;
	if (store_item(s, before, &old, &seq) != 0)
		collect_request_sweep(s);
	else if (stored_generation(&old) != 0 &&
		 stored_generation(&old) != stored_generation(item))
		collect_suspect(s, stored_generation(&old));
}

/* A head that has expired keeps its subkeys until it has a tombstone. */
int collect_is_garbage(struct store *s, uint64_t generation,
		       collect_read_fn *read, void *arg)
{
	char room[OWNER_KEY_BYTES];
	struct stored_item owner, head;
	int r = read(s, arg, owner_key(room, generation), &owner);

	if (r != 0)
		return r == KV_ENOTFOUND ? 0 : r;
	r = read(s, arg, owner.value, &head);
	if (r != 0)
		return r == KV_ENOTFOUND ? 1 : r;
	return stored_generation(&head) != generation;
}

/* ---- generations under construction ---- */

int collect_build(struct store *s, struct builder *b, uint64_t generation)
{
	uint64_t old;
	bool existed;

	if (b->generations == NULL && (b->generations = index_new()) != NULL)
		LIST_INSERT_HEAD(&s->collector.builders, b, next);
	if (b->generations == NULL ||
	    index_put(b->generations, slice_of(&generation, sizeof(generation)),
		      generation, &existed, &old) != 0)
		return err_set(KV_ENOMEM, "out of memory for a write");
	return 0;
}

bool collect_builds(const struct builder *b, uint64_t generation)
{
	uint64_t value;

	return b->generations != NULL &&
	       index_get(b->generations,
			 slice_of(&generation, sizeof(generation)), &value);
}

void collect_end_build(struct store *s, struct builder *b)
{
	struct index_cursor c;

	if (b->generations == NULL)
		return;
	for (index_seek_rank(b->generations, 0, &c); c.valid; index_next(&c))
		collect_suspect(s, index_cursor_location(&c));
	LIST_REMOVE(b, next);
	index_free(b->generations);
	b->generations = NULL;
}

bool store_is_building(const struct store *s)
{
	return !LIST_EMPTY(&s->collector.builders);
}

static bool is_being_built(const struct store *s, uint64_t generation)
{
	const struct builder *b;

	LIST_FOREACH (b, &s->collector.builders, next)
		if (collect_builds(b, generation))
			return true;
	return false;
}

/* ---- deleting ---- */

int collect_drop_range(struct store *s, uint64_t generation)
{
	char tombstone[PREFIX_TOMBSTONE_LEN + SUBKEY_HEAD];
	char owner[OWNER_KEY_BYTES];
	const struct change changes[] = {
		{.key = {tombstone, sizeof(tombstone)}, .kind = CHANGE_DELETE},
		{.key = owner_key(owner, generation), .kind = CHANGE_DELETE},
	};

	(void)subkey_prefix(
		mempcpy(tombstone, PREFIX_TOMBSTONE, PREFIX_TOMBSTONE_LEN),
		generation);
	return store_append(s, changes, 2);
}

static int drop_each(struct store *s, const struct range *subkeys, size_t n)
{
	struct change *changes = calloc(n + 1, sizeof(*changes));
	char owner[OWNER_KEY_BYTES];
	struct arena keys = {0};
	struct range_walk w;
	size_t i = 0;
	int r = KV_ENOMEM;

	if (changes == NULL)
		return r;
	range_first(s->keys.system, &w, subkeys, slice_of(NULL, 0));
	for (; w.inside && i < n; range_next(&w)) {
		char *key = arena_alloc(&keys, 1, w.key.len);

		if (key == NULL)
			break;
		memcpy(key, w.key.data, w.key.len);
		changes[i++] = (struct change){.key = {key, w.key.len},
					       .kind = CHANGE_DELETE};
	}
	range_end(&w);
	changes[n] = (struct change){
		.key = owner_key(owner, key_generation(subkeys->prefix)),
		.kind = CHANGE_DELETE};
	if (i == n)
		r = store_append(s, changes, n + 1);
	arena_release(&keys);
	free(changes);
	return r;
}

/* Every prefix tombstone slows down opening a little, so a small generation
 * gets single ones, unless disk space is short. */
static int drop(struct store *s, uint64_t generation, size_t *work)
{
	char room[SUBKEY_HEAD];
	const struct range subkeys = {.prefix =
					      subkey_prefix(room, generation)};
	bool failed;
	uint64_t n = range_count(s->keys.system, &subkeys, &failed);

	if (failed)
		return KV_ENOMEM;
	if (n > s->options.step || (n != 0 && s->space.tight)) {
		*work += s->options.step / COLD_PART;
		return collect_drop_range(s, generation);
	}
	*work += n;
	return drop_each(s, &subkeys, n);
}

/* ---- steps ---- */

int collect_read(struct store *s, void *arg, struct slice key,
		 struct stored_item *item)
{
	const struct segment *seg;
	size_t *work = arg;
	uint64_t seq;
	location l;

	if (key.len == 0 || !keydir_get(&s->keys, key, &l))
		return KV_ENOTFOUND;
	seg = store_segment(s, l);
	*work += READ_COST;
	if (location_offset(l) < seg->durable &&
	    !segment_is_resident(seg, location_offset(l), 1))
		*work += s->options.step / COLD_PART;
	return store_item_of(s, key, l, item, &seq) == 0
		       ? 0
		       : damage_note(s, key, l);
}

/* False: the deletion could not be written. */
static bool examine(struct store *s, uint64_t generation, size_t *work)
{
	int r = is_being_built(s, generation)
			? 0
			: collect_is_garbage(s, generation, collect_read, work);

	++*work;
	if (r < 0 && s->collector.retry_ms == 0)
		s->collector.retry_ms = store_now(s) + RETRY_MS;
	return r <= 0 || drop(s, generation, work) == 0;
}

static bool examine_suspect(struct store *s, size_t *work)
{
	struct buf *suspects = &s->collector.suspects;
	uint64_t generation;

	suspects->len -= sizeof(generation);
	memcpy(&generation, suspects->data + suspects->len, sizeof(generation));
	if (examine(s, generation, work))
		return true;
	collect_suspect(s, generation);
	return false;
}

static bool sweep_next(struct store *s, size_t *work)
{
	const struct range owners = {.prefix = slice_str(OWNER_PREFIX)};
	struct collector *c = &s->collector;
	char room[OWNER_KEY_BYTES];
	struct range_walk w;
	uint64_t next;

	if (c->sweep_at == 0) {
		c->swept = true;
		c->retry_ms = 0;
	}
	range_first(s->keys.system, &w, &owners,
		    c->sweep_at != 0 ? owner_key(room, c->sweep_at)
				     : slice_of(NULL, 0));
	next = w.inside ? key_generation(buf_slice(&w.key)) : 0;
	range_end(&w);
	if (w.failed || (next != 0 && !examine(s, next, work))) {
		c->swept = c->swept && c->sweep_at != 0;
		return false;
	}
	c->sweep_at = next;
	return true;
}

static bool sweep_is_due(const struct store *s)
{
	const struct collector *c = &s->collector;

	return c->sweep_at != 0 || !c->swept ||
	       (c->retry_ms != 0 && c->retry_ms <= store_now(s));
}

bool collect_may_write(const struct store *s)
{
	return commit_leads(s) && s->health.failed == 0 &&
	       !s->health.incomplete && s->duties.writes &&
	       s->commit.steps == NULL && !commit_is_held(s);
}

bool collect_is_due(const struct store *s)
{
	return (s->collector.suspects.len != 0 || sweep_is_due(s)) &&
	       collect_may_write(s);
}

/* Suspects and the sweep take turns, so that neither starves. */
bool collect_step(struct store *s)
{
	size_t work = 0;
	bool ok = !store_is_partial(s);

	while (ok && work < s->options.step && collect_is_due(s)) {
		if (s->collector.suspects.len != 0)
			ok = examine_suspect(s, &work);
		if (ok && sweep_is_due(s))
			ok = sweep_next(s, &work);
	}
	return ok && collect_is_due(s);
}
