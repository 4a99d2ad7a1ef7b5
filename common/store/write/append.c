/*
 * append.c - writes: a place in the log, the effect on the index, and how both
 * are taken back.
 *
 * A record gets its final place at once (tail of the active segment) and its
 * bytes wait in the last group of the queue; the index points to the place
 * before it is on disk. Each change leaves an undo entry in the group, so that
 * a write that can never become durable disappears again, and a failed sync
 * can move the waiting records elsewhere. A replicated log keeps these entries
 * until the record is committed (log/commit.h).
 */
#include "base/clock.h"
#include "segment/prefix_tombstone.h"
#include "store/write/collect.h"
#include "store/write/compression.h"
#include "txn/write_limit.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* A group larger than this is not added to: the sync it needs gets long. */
#define GROUP_FULL (8u << 20)

/* Plans the next segment; its file is made by the flush of its first group. */
__attribute__((noinline)) static int roll(struct store *s, uint64_t need)
{
	struct segment_header header = {
		.store_id = s->ident.id,
		.number = s->segs.next_number,
		.base_version = s->commit.relocating != 0
					? s->commit.relocating - 1
					: s->commit.version,
		.base_term = commit_base_term(s),
		.started_ms = store_now(s),
		.format = s->segs.format,
	};
	struct segment *seg;
	int r;

	need += SEGMENT_RECORDS_AT;
	header.size = spares_size_for(s, need);
	if (header.size == 0)
		header.size = store_segment_size(s, need);
	/* A sweep only ends the one before. */
	if (need == SEGMENT_RECORDS_AT + RECORD_HEADER && space_is_wanted(s))
		header.size = MIN(header.size, SEGMENT_TINY);
	s->space.checked_ms = 0;
	if (s->segs.active != NULL) {
		header.prev_number = s->segs.active->header.number;
		header.prev_end = s->segs.active->tail;
	}
	seg = segment_new(&header);
	if (seg == NULL)
		return err_set(KV_ENOMEM, "out of memory for a new segment");
	r = segments_add(&s->segs, seg, s->dir);
	if (r != 0) {
		segment_free(seg);
		return r;
	}
	s->segs.next_number++;
	if (s->segs.active != NULL) {
		s->segs.log_end = s->segs.active->log_at + s->segs.active->tail;
		segment_set_full(s->segs.active);
	}
	seg->log_at = s->segs.log_end;
	s->segs.active = seg;
	return 0;
}

void store_require_format(struct store *s, unsigned format)
{
	s->segs.format = MAX(s->segs.format, format);
	if (s->segs.active != NULL && s->segs.active->format < format)
		segment_set_full(s->segs.active);
}

int store_group_for(struct store *s, uint64_t bytes, uint64_t index_bytes,
		    struct group **out)
{
	struct group *last = TAILQ_LAST(&s->commit.groups, group_queue);
	bool opens = false;

	if (s->segs.active == NULL || segment_full(s->segs.active) ||
	    bytes > s->segs.active->header.size - s->segs.active->tail) {
		int r = roll(s, bytes);

		if (r != 0)
			return r;
	}
	s->segs.active->index_bound += index_bytes;
	/* A planned segment without any group gets its file from this one. */
	if (last == NULL || last->seg != s->segs.active) {
		opens = s->segs.active->file == NULL;
	} else if (last != s->commit.flushing && last->bytes.len < GROUP_FULL &&
		   bytes <= steps_bytes_large(s)) {
		*out = last;
		return 0;
	}
	last = group_new(s->segs.active, opens, &s->commit.retired);
	if (last == NULL)
		return err_set(KV_ENOMEM, "out of memory for a write");
	last->last_seq =
		s->commit.appended; /* should it stay without a record */
	if (opens)
		spares_take(s, last, s->segs.active->header.size);
	TAILQ_INSERT_TAIL(&s->commit.groups, last, next);
	*out = last;
	return 0;
}

void change_item(const struct change *c, uint64_t version,
		 struct stored_item *item)
{
	*item = (struct stored_item){
		.key = c->key,
		.version = version,
		.tag = c->tag,
	};
	switch (c->kind) {
	case CHANGE_SET:
		item->value = c->value;
		item->expires_ms = c->expires_ms;
		item->flags = c->expires_ms != 0 ? ITEM_TTL : 0;
		if (c->typed)
			item->flags |= ITEM_TYPED;
		if (c->vector.len != 0) {
			item->vector = c->vector;
			item->flags |= ITEM_VECTOR;
		}
		break;
	case CHANGE_DELETE:
		if (c->tag != 0) {
			item->expires_ms = ITEM_DELETED_MS;
			item->flags = ITEM_TTL;
			break;
		}
		item->flags = ITEM_TOMBSTONE;
		break;
	case CHANGE_EXPIRE:
		item->flags = ITEM_TOMBSTONE | ITEM_EXPIRED;
		break;
	case CHANGE_NOTHING: /* its operation has left it out */
		assert(false);
		break;
	}
	if (c->tag != 0)
		item->flags |= ITEM_TAG;
}

bool change_is_idle(const struct store *s, const struct change *c)
{
	location l;

	return c->kind != CHANGE_SET &&
	       !index_get_near(keydir_index(&s->keys, c->key), c->key, &l) &&
	       !is_prefix_tombstone(c->key) &&
	       !slice_eq(c->key, slice_str(FLUSH_KEY));
}

static int refuse_size(void)
{
	static_assert(RECORD_LENGTH_MAX == WRITE_BYTES_MAX);
	return write_refuse_size(": split it, as --chunk does");
}

static int measure_record(const struct change *changes, struct space_request *w,
			  unsigned *format)
{
	uint64_t total = RECORD_HEADER;
	struct stored_item item;

	for (size_t i = 0; i < w->n; i++) {
		size_t one;

		change_item(&changes[i], 0, &item);
		one = item_size(&item);
		total += one;
		w->index += index_entry_max(&item);
		*format = MAX(*format, item_format(&item));
		if (one == 0 || item.key.len == 0)
			return err_set(KV_ETOOBIG, "key or value too large");
		if (total > RECORD_LENGTH_MAX)
			return refuse_size();
	}
	w->size = total;
	return 0;
}

static int undo_prefix(struct store *s)
{
	/* Its keys were hidden from searches, or missed by liveness.c. */
	s->segs.live.tracked = false;
	if (history_paste(&s->history, &s->keys) != 0)
		return err_set(KV_ENOMEM,
			       "cannot roll back a write: out of memory");
	keydir_notify(&s->keys, slice_of(NULL, 0));
	/* Compaction may have left their items out. */
	SEGMENTS_FOREACH (seg, &s->segs)
		seg->revived = seg->victim;
	return 0;
}

int store_undo(struct store *s, const struct undo *u)
{
	struct stored_item item, old = {0};
	uint64_t seq;
	location was;
	bool existed;
	int r = 0;

	if (store_item(s, u->now, &item, &seq) != 0 &&
	    log_item_head(s, u->now, &item) != 0)
		return KV_EDAMAGED;
	if (is_prefix_tombstone(item.key)) {
		r = undo_prefix(s);
		if (r != 0)
			return r;
	} else if (u->before == UNDO_ABSENT) {
		index_delete(keydir_index(&s->keys, item.key), item.key, &was);
	} else {
		if (location_has_ttl(u->before) &&
		    store_item(s, u->before, &old, &seq) == 0)
			r = expiry_put(s, item.key, u->before, old.expires_ms);
		if (r == 0)
			r = index_put(keydir_index(&s->keys, item.key),
				      item.key, u->before, &existed, &was);
		if (r != 0)
			return err_set(
				r, "cannot roll back a write: out of memory");
		store_account(s, u->before, true);
		segments_mark_expiry(&s->segs, u->before, old.expires_ms);
		store_segment(s, u->before)->revived = true;
	}
	keydir_notify(&s->keys, item.key);
	views_undo(s, item.key);
	if (key_is_owner(item.key))
		collect_request_sweep(s);
	if (item.flags & ITEM_TOMBSTONE)
		segment_add_tombstone(store_segment(s, u->now),
				      -location_size(u->now), item.version);
	else
		store_account(s, u->now, false);
	if (location_has_ttl(u->now))
		expiry_delete(s, u->now, item.expires_ms);
	compression_note(&s->compression, item.key);
	return 0;
}

static int apply_set(struct store *s, const struct stored_item *item,
		     location l, struct undo *u)
{
	struct stored_item old;
	uint64_t seq;
	bool existed;
	int r;

	if (location_has_ttl(l)) {
		r = expiry_put(s, item->key, l, item->expires_ms);
		if (r != 0)
			return r;
	}
	r = keydir_put(&s->keys, item->key, l, &existed, &u->before);
	if (r != 0) {
		if (location_has_ttl(l))
			expiry_delete(s, l, item->expires_ms);
		return err_set(r, "out of memory for a key");
	}
	store_account(s, l, true);
	compression_note(&s->compression, item->key);
	if (item->flags & ITEM_COMPRESSED)
		store_segment(s, l)->saved +=
			item_plain_length(item) - item->value.len;
	if (location_has_ttl(l))
		segments_mark_expiry(&s->segs, l, item->expires_ms);
	/* One with an end may be over, and not there for anybody. */
	if ((!existed || location_has_ttl(u->before) ||
	     location_is_deleted(u->before)) &&
	    !key_is_system(item->key))
		keydir_note_created(&s->keys, item->key, item->version);
	if (!existed) {
		u->before = UNDO_ABSENT;
		/* Its head may not outlive the transaction. */
		if (key_is_owner(item->key))
			collect_suspect(s, key_generation(item->key));
		return 0;
	}
	store_account(s, u->before, false);
	if (location_is_typed(u->before))
		collect_note_replaced(s, u->before, item);
	/* Of a damaged one the expiry stays, which does no harm. */
	if (location_has_ttl(u->before) &&
	    store_item(s, u->before, &old, &seq) == 0)
		expiry_delete(s, u->before, old.expires_ms);
	return 0;
}

/* A rollback puts the key back into the key directory, which takes precedence.
 */
static int note_removed(struct store *s, struct slice key)
{
	uint64_t old;
	bool existed;

	return index_put(s->keys.removed, key, 0, &existed, &old) != 0
		       ? err_no_memory("the index")
		       : 0;
}

static void apply_delete(struct store *s, const struct stored_item *item,
			 location l, struct undo *u)
{
	struct stored_item old;
	uint64_t seq;

	if (!index_delete(keydir_index(&s->keys, item->key), item->key,
			  &u->before)) {
		u->before = UNDO_ABSENT;
	} else {
		store_account(s, u->before, false);
		if (location_is_typed(u->before))
			collect_note_replaced(s, u->before, item);
		if (location_has_ttl(u->before) &&
		    store_item(s, u->before, &old, &seq) == 0)
			expiry_delete(s, u->before, old.expires_ms);
	}
	/* Tombstones have an account of their own: they are no use to any
	 * reader, but must stay as long as an older segment holds the key. */
	segment_add_tombstone(store_segment(s, l), location_size(l),
			      item->version);
}

__attribute__((noinline)) static int apply_prefix(
	struct store *s, const struct stored_item *item, uint64_t seq)
{
	struct deleted_range *range =
		history_cut(&s->history, &s->keys, tombstone_prefix(item->key));

	if (range == NULL)
		return err_set(KV_ENOMEM, "out of memory for a deleted range");
	range->seq = seq;
	range->version = item->version;
	range->made_ms = store_now(s);
	/* Otherwise reclaim.c finds out whether it had heads. */
	if (store_is_partial(s) && !range->subkeys)
		collect_request_sweep(s);
	if (s->history.subscribed)
		range->lease_ms = range->made_ms + RANGE_FIRST_LEASE_MS;
	return 0;
}

__attribute__((noinline)) void store_undo_or_lose(struct store *s,
						  const struct undo *u)
{
	struct stored_item item;
	uint64_t seq;
	location was;

	if (store_undo(s, u) == 0)
		return;
	if (store_item(s, u->now, &item, &seq) == 0)
		(void)index_delete(keydir_index(&s->keys, item.key), item.key,
				   &was);
	s->health.incomplete = true;
}

int store_apply(struct store *s, const struct segment *seg, const char *items,
		uint64_t at, size_t n, uint64_t seq, struct undo *undo)
{
	uint64_t last_delete = s->commit.last_delete;

	for (size_t i = 0; i < n; i++) {
		struct undo *u = &undo[i];
		struct stored_item item;
		int r = 0;

		(void)codec_item(seg->format, items, UINT32_MAX, &item);
		u->now = item_location(seg, at, item.flags, item.expires_ms,
				       item.size);
		if (item.flags & ITEM_TOMBSTONE) {
			if (is_prefix_tombstone(item.key))
				r = apply_prefix(s, &item, seq);
			else if (s->keys.removed != NULL)
				r = note_removed(s, item.key);
			if (r == 0)
				apply_delete(s, &item, u->now, u);
			if (!key_is_subkey(item.key))
				s->commit.last_delete = seq;
		} else {
			r = apply_set(s, &item, u->now, u);
		}
		if (r != 0) {
			while (i > 0)
				store_undo_or_lose(s, &undo[--i]);
			s->commit.last_delete = last_delete;
			return r;
		}
		views_record(s, item.key, u->before, seq);
		keydir_notify(&s->keys, item.key);
		s->work.tidy.was_written = true;
		s->work.tidy.bytes += item.size;
		items += item.size;
		at += item.size;
	}
	return 0;
}

/* Takes the last record, `size` bytes, out of the group again. */
static void group_cut(struct group *g, uint64_t size, uint64_t seq_before)
{
	g->last_seq = seq_before;
	g->bytes.len -= size;
	g->records--;
	g->seg->tail -= size;
	g->seg->records--;
}

__attribute__((noinline)) void store_drop_empty(struct store *s,
						struct group *g)
{
	if (g->records != 0)
		return;
	TAILQ_REMOVE(&s->commit.groups, g, next);
	spares_give_back(s, &g->spare);
	/* Its header names the end of the log, which a truncation may move. */
	if (g->opens && !commit_is_local(s)) {
		s->segs.active =
			segments_numbered(&s->segs, g->seg->header.prev_number);
		segments_drop(&s->segs, g->seg);
	}
	group_retire(g, &s->commit.retired);
}

void store_encode_items(struct store *s, struct placed *p,
			const struct change *changes, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		struct stored_item item;
		char *at = p->end;

		change_item(&changes[i], s->commit.version + 1, &item);
		if (s->segs.format >= FORMAT_4)
			store_compress(s, &item);
		p->end += item_encode(at, &item);
		p->digest = item_digest(at, p->digest);
	}
	p->encoded += n;
}

static uint64_t now_seconds(const struct store *s)
{
	return s->options.now_ms != NULL ? store_now(s) / 1000
					 : clock_wall_seconds();
}

static void encode_header(const struct store *s, const struct placed *p)
{
	struct record record = {
		.length = (uint32_t)(p->size - RECORD_HEADER),
		.count = (uint32_t)p->n,
		.version = s->commit.version + 1,
		.term = commit_term(s),
		.time = commit_is_timed(s) ? now_seconds(s) : 0,
	};

	record_encode(p->items - RECORD_HEADER, &record, p->digest);
}

void store_shrink(struct placed *p)
{
	uint64_t unused =
		p->size - RECORD_HEADER - (uint64_t)(p->end - p->items);

	p->group->bytes.len -= unused;
	p->group->seg->tail -= unused;
	p->size -= unused;
	p->n = p->encoded;
}

int store_writable(const struct store *s)
{
	if (s->health.failed != 0)
		return err_set(KV_EREADONLY, "the store is read-only: %s",
			       s->health.why);
	if (!s->duties.writes)
		return err_set(KV_EREADONLY, "'%s' is open for reading only",
			       s->dir);
	return 0;
}

int store_may_append(const struct store *s)
{
	int r = store_writable(s);

	if (r == 0 && !commit_leads(s))
		r = err_set(KV_EUNAVAILABLE, "this node is not the leader; "
					     "send the request to the leader");
	return r;
}

/* Removing elements rewrites their head, and has to work on a full disk. */
__attribute__((noinline)) static bool removes_elements(
	const struct store *s, const struct change *head)
{
	struct stored_item item;
	location l;

	if (!(space_is_wanted(s) || s->space.is_short ||
	      s->space.refuses[0] != '\0') ||
	    !index_get(s->keys.index, head->key, &l) || !location_is_typed(l))
		return false;
	change_item(head, 0, &item);
	return head_generation(head->value) != 0 ||
	       item_size(&item) <= location_size(l);
}

enum space_use store_space_use(const struct store *s,
			       const struct change *changes, size_t n)
{
	enum space_use use = SPACE_ENTRIES;

	for (size_t i = 0; i < n; i++) {
		const struct change *c = &changes[i];

		if (key_is_system(c->key) && key_generation(c->key) == 0)
			continue;
		if (c->kind == CHANGE_SET &&
		    (!c->typed || !removes_elements(s, c)))
			return SPACE_GROWTH;
		use = SPACE_DELETIONS;
	}
	return commit_is_local(s) && n != 0 ? SPACE_DELETIONS : use;
}

int store_reserve(struct store *s, const struct space_request *w,
		  unsigned format, struct placed *p)
{
	char *record;
	int r = w->size > RECORD_LENGTH_MAX ? refuse_size()
					    : store_may_append(s);

	p->group = NULL;
	p->n = w->n;
	p->size = w->size;
	/* An older release would take a commit time for part of the term. */
	if (!commit_is_local(s))
		format = MAX(format, FORMAT_3);
	if (r == 0)
		store_require_format(s, format);
	if (r == 0)
		r = space_admit(s, w);
	if (r == 0)
		r = store_group_for(s, w->size, w->index, &p->group);
	if (r != 0)
		return r;
	record = commit_reserve(s, p->group, p->size, p->n, &p->undo);
	if (record == NULL) {
		store_drop_empty(s, p->group);
		return err_set(KV_ENOMEM, "out of memory for a write");
	}
	p->group->grows |= w->use == SPACE_GROWTH;
	p->group->shrinks |= w->use == SPACE_DELETIONS;
	p->at = p->group->seg->tail;
	p->items = p->end = record + RECORD_HEADER;
	p->encoded = 0;
	p->digest = 0;
	group_commit(p->group, p->size, s->commit.appended + 1);
	return 0;
}

__attribute__((noinline)) void store_withdraw(struct store *s,
					      const struct placed *p, int code)
{
	group_cut(p->group, p->size, s->commit.appended);
	store_drop_empty(s, p->group);
	store_check_rollback(s, code);
}

void store_complete(struct store *s, const struct placed *p)
{
	encode_header(s, p);
	commit_add(s, p->group, p->at, p->n);
	s->commit.version++;
	p->group->last_version = s->commit.version;
	if (p->n != 0)
		p->group->last_change = s->commit.version;
	s->commit.appended++;
	s->commit.applied++;
	s->commit.waiting += p->size;
	s->stats.written_bytes += p->size;
}

/* Long writes call the parts one by one. Here they are inlined, except for the
 * rare ones. */
__attribute__((flatten)) int store_append(struct store *s,
					  const struct change *changes,
					  size_t n)
{
	struct placed p = {0};
	struct space_request w = {.n = n,
				  .use = store_space_use(s, changes, n),
				  .changes = changes};
	unsigned format = FORMAT_2;
	int r = measure_record(changes, &w, &format);

	if (r == 0)
		r = store_reserve(s, &w, format, &p);
	if (r != 0)
		return r;
	store_encode_items(s, &p, changes, n);
	store_shrink(&p);
	r = store_apply(s, p.group->seg, p.items, p.at + RECORD_HEADER, n,
			s->commit.appended + 1, p.undo);
	if (r != 0)
		store_withdraw(s, &p, r);
	else
		store_complete(s, &p);
	return r;
}

/* A segment that did not come to be: the log goes on in the one before it. */
static void drop_planned(struct store *s, struct group *g)
{
	struct segment *seg = g->seg, *before;

	spares_give_back(s, &g->spare);
	if (s->segs.active == seg) {
		before = segments_numbered(&s->segs, seg->header.prev_number);
		if (before != NULL && !segment_sealed(before) &&
		    !before->failed)
			before->state = SEGMENT_OPEN;
		s->segs.active = before;
	}
	segments_drop(&s->segs, seg);
}

void store_take_back(struct store *s)
{
	struct group *g, *busy = s->commit.flushing;

	assert(commit_is_local(s));
	while ((g = TAILQ_LAST(&s->commit.groups, group_queue)) != busy) {
		while (g->nundo > 0)
			store_undo_or_lose(s, &g->undo[--g->nundo]);
		TAILQ_REMOVE(&s->commit.groups, g, next);
		g->seg->tail = g->base;
		g->seg->records -= g->records;
		if (g->opens)
			drop_planned(s, g);
		group_free(g);
	}
	s->commit.waiting = 0;
	TAILQ_FOREACH (g, &s->commit.groups, next)
		s->commit.waiting += g->bytes.len;
	s->commit.appended = busy != NULL ? busy->last_seq : s->commit.durable;
	s->commit.applied = s->commit.appended;
	assert(s->commit.revealed <= s->commit.applied);
	if (s->commit.last_delete > s->commit.appended)
		s->commit.last_delete = s->commit.appended;
}

void store_fail(struct store *s, int code, const char *why)
{
	assert(code < 0);
	s->health.failed = code;
	snprintf(s->health.why, sizeof(s->health.why), "%s", why);
	snapshots_drop(s);
	if (commit_is_local(s))
		store_take_back(s);
	else /* what is not committed has no effect any more */
		store_log_follow(s);
}

void store_check_rollback(struct store *s, int code)
{
	if (s->health.incomplete)
		store_fail(s, code,
			   "cannot roll back a write: out of memory; reopen "
			   "the store");
}

/* Per-key tombstones that surely fit in the reserve of a full disk. */
#define TIGHT_KEYS 256u

/* A few keys get a tombstone each: subscribers then find them in the log, also
 * after a restart. */
bool store_deletes_by_prefix(const struct store *s, struct slice prefix,
			     uint64_t keys)
{
	return prefix.len <= PREFIX_TOMBSTONE_MAX &&
	       !prefix_is_of_subkeys(prefix) &&
	       (keys > s->options.step ||
		(s->space.tight && keys > TIGHT_KEYS));
}
