/*
 * write.h - appending records, applying them, and rolling them back.
 */
#ifndef STORE_WRITE_H
#define STORE_WRITE_H

#include "segment/prefix_tombstone.h"
#include "store/read/read.h"
#include "txn/lock_name.h"
#include "txn/typed.h"

/* The first key from `entry` on (empty: of all) whose end has come at `now`,
 * and where it lies; false: there is none, and the next one ends then. `entry`
 * then lies after it, and holds the key. */
bool store_expiry_next(struct store *s, uint64_t now, struct buf *entry,
		       struct slice *key, location *l, uint64_t *expires_ms);

/* Whether the index may hold keys that have expired: store_expire() has its
 * limit, and removes nothing from a store that is read-only. */
bool store_has_expired(const struct store *s);

/* The latest expiry time of those keys; 0: there are none. */
uint64_t store_last_expired(const struct store *s);

/* append.c: 0, or KV_EREADONLY and why. */
[[nodiscard]] int store_writable(const struct store *s);
/* The same, or KV_EUNAVAILABLE: only a leader makes entries. */
[[nodiscard]] int store_may_append(const struct store *s);
/* Appends the changes as one record and applies them: all or none. */
[[nodiscard]] int store_append(struct store *s, const struct change *changes,
			       size_t n);
/* The memory that it may move, and that no change may point into. */
static inline struct slice store_movable_bytes(const struct store *s)
{
	const struct group *g = TAILQ_LAST(&s->commit.groups, group_queue);

	return g != NULL ? buf_slice(&g->bytes) : slice_of(NULL, 0);
}

/* The item that a change becomes; it points into the change. */
void change_item(const struct change *c, uint64_t version,
		 struct stored_item *item);

static inline bool stored_is_chunked(const struct stored_item *item)
{
	return (item->flags & ITEM_TYPED) && head_is_chunked(item->value);
}

static inline bool stored_names_result(const struct stored_item *item)
{
	return key_is_system(item->key) &&
	       slice_has_prefix(item->key, slice_str(JOB_KEY_PREFIX)) &&
	       item->value.len >= JOB_QUEUE_LEN_AT + 4 &&
	       get_le32(item->value.data + JOB_QUEUE_LEN_AT) & JOB_HAS_RESULT;
}

/* The lowest format whose readers understand the item. */
static inline unsigned item_format(const struct stored_item *item)
{
	if (key_is_system(item->key) &&
	    slice_has_prefix(item->key, slice_str(LOCK_KEY_PREFIX)) &&
	    name_is_seat(item->key))
		return FORMAT_6;
	if (item->flags & ITEM_COMPRESSED || key_is_dictionary(item->key))
		return FORMAT_4;
	if (stored_names_result(item))
		return FORMAT_5;
	if (item->flags & ITEM_TYPED)
		return head_has_groups(item->value) ||
				       head_is_chunked(item->value)
			       ? FORMAT_4
			       : FORMAT_3;
	return item->flags & ITEM_VECTOR || key_has_database(item->key) ||
			       (key_is_system(item->key) &&
				(is_prefix_tombstone(item->key) ||
				 key_generation(item->key) != 0))
		       ? FORMAT_3
		       : FORMAT_2;
}
/* A deletion of what is not there. */
bool change_is_idle(const struct store *s, const struct change *c);
/* What a record of these changes may take its space from. */
enum space_use store_space_use(const struct store *s,
			       const struct change *changes, size_t n);
/* Whether so many keys are to be deleted by a prefix tombstone. */
bool store_deletes_by_prefix(const struct store *s, struct slice prefix,
			     uint64_t keys);
/* store_append() in parts. A record that has its place in the log. */
struct placed {
	struct group *group;
	char *items;
	uint64_t at, size; /* of the record, its header included */
	size_t n;
	struct undo *undo; /* for store_apply() */
	/* So many of its items are encoded, up to here */
	size_t encoded;
	char *end;
	uint64_t digest;
};
/* Reserves it, by upper bounds. `format`: the highest item_format() in it. */
[[nodiscard]] int store_reserve(struct store *s, const struct space_request *w,
				unsigned format, struct placed *p);
/* Encodes the next `n` changes. */
void store_encode_items(struct store *s, struct placed *p,
			const struct change *changes, size_t n);
/* Gives back what the encoded items do not need. It must be the last record. */
void store_shrink(struct placed *p);
/* All of it was applied. */
void store_complete(struct store *s, const struct placed *p);
/* None of it is applied, because of `code`: it never was. */
void store_withdraw(struct store *s, const struct placed *p, int code);

/* ---- steps.c; see steps.h ---- */

/* Work is counted in changes. So many bytes count as one more. */
#define STEPS_CHANGE_BYTES 512u

static inline size_t steps_cost(size_t bytes)
{
	return 1 + bytes / STEPS_CHANGE_BYTES;
}

/* The bytes of one step, about a megabyte. */
static inline uint64_t steps_bytes(const struct store *s)
{
	return (uint64_t)s->options.step * STEPS_CHANGE_BYTES;
}

/* A larger write has steps, and a group of its own. */
static inline uint64_t steps_bytes_large(const struct store *s)
{
	return 4 * steps_bytes(s);
}

bool steps_find_before(const struct store *s, struct slice key, location *l);

static inline bool steps_are_open(const struct store *s)
{
	return s->commit.steps != NULL;
}

/* The location of a client's key, as lookups are to see it. False: none. */
static inline bool steps_find(const struct store *s, struct slice key,
			      location *l)
{
	return s->commit.steps == NULL
		       ? index_get(s->keys.index, key, l)
		       : !key_is_system(key) && steps_find_before(s, key, l);
}

static inline bool steps_find_subkey(struct store *s, struct slice key,
				     location *l)
{
	return s->commit.steps == NULL ? index_get_near(s->keys.system, key, l)
				       : steps_find_before(s, key, l);
}

void steps_finish_now(struct store *s);
/* The log was cut: of a write that is complete nobody has been told yet. */
void steps_taken_back(struct store *s, int code, const char *why);
/* It is in this group, which is not to be flushed yet. */
bool steps_are_in(const struct store *s, const struct group *g);

/* Whoever uses the index or the groups in any other way than to look a key up
 * calls this first. */
static inline void steps_finish(struct store *s)
{
	if (s->commit.steps != NULL)
		steps_finish_now(s);
}

/* Applies the n items of a record, whose first lies at offset `at` of the
 * segment, to the index: all or none. What undoes it goes to undo[0..n). */
[[nodiscard]] int store_apply(struct store *s, const struct segment *seg,
			      const char *items, uint64_t at, size_t n,
			      uint64_t seq, struct undo *undo);
/* Undoes one change to the index and the accounts. KV_ENOMEM, KV_EDAMAGED (the
 * item that did it cannot be read): nothing is undone. */
[[nodiscard]] int store_undo(struct store *s, const struct undo *u);
/* The same where there is no trying again: what cannot be put back is missing
 * from now on. That takes memory only for a key that was deleted. */
void store_undo_or_lose(struct store *s, const struct undo *u);
/* Makes sure that the next record goes into a segment of that format or later,
 * which older releases refuse to read. */
void store_require_format(struct store *s, unsigned format);

/* The group that a record of that many bytes belongs into; starts a group or
 * a segment if need be. KV_EFULL: there is no room for one. */
[[nodiscard]] int store_group_for(struct store *s, uint64_t bytes,
				  uint64_t index_bytes, struct group **out);
/* A record did not come to be. A group that was begun for it goes as well:
 * there is nothing to flush. */
void store_drop_empty(struct store *s, struct group *g);
/* relocate.c: moves every waiting record to a fresh segment after a failed
 * sync. On failure all is as before. */
[[nodiscard]] int store_relocate(struct store *s);
/* Takes every waiting record back, save those of a flush under way: it decides
 * about them. Of a store that is not replicated. */
void store_take_back(struct store *s);

/* No more writes, because of `code`. */
void store_fail(struct store *s, int code, const char *why);
/* Fails the store if a rollback has left the index incomplete. */
void store_check_rollback(struct store *s, int code);
/* unwind.c: completes a rollback, in one go: until then nothing may be read. 0
 * if the store has no log. */
[[nodiscard]] int log_settle(struct store *s);

#endif
