/*
 * read.h - verified reads by location, damaged items, ranges and snapshots.
 */
#ifndef STORE_READ_H
#define STORE_READ_H

#include "store/log/commit.h"
#include "store/log/retention.h"
#include "store/read/view.h"

/* The item at a location, whether on disk or still waiting. Its slices live
 * until the next flush or task ends. *seq gets the number that must be durable
 * before anybody is told of it (0: it is). KV_EDAMAGED, naming the place, if it
 * is not what once came in. */
[[nodiscard]] int store_item(const struct store *s, location l,
			     struct stored_item *item, uint64_t *seq);

static inline bool store_item_is_durable(const struct store *s, location l)
{
	return location_offset(l) < store_segment(s, l)->durable;
}

/* A durable item, without a second try or any change to the segment. False:
 * ask store_item(). */
[[nodiscard]] bool store_item_at_once(const struct segment *seg, uint64_t at,
				      struct stored_item *item);

/* The same for a segment with known damage, where the item may be misplaced:
 * the caller compares its key and version. */
bool store_item_is_intact(const struct segment *seg, uint64_t at,
			  struct stored_item *item);

/* As store_item(), and it must be of that key: a block that the disk wrote to
 * the wrong place has sound items of other keys. */
[[nodiscard]] int store_item_of(const struct store *s, struct slice key,
				location l, struct stored_item *item,
				uint64_t *seq);

/* Does not verify the item, so its fields are only hints. */
[[nodiscard]] bool store_item_peek(const struct store *s, location l,
				   struct stored_item *item);

/* Appends the item as a segment would hold it. */
void item_append(struct buf *out, const struct stored_item *item);

/* Reads the item of an entry of the expiry index. KV_ENOTFOUND: the entry is
 * stale, and item->key is empty or the key that it had. KV_EDAMAGED. */
[[nodiscard]] int expiry_check(const struct store *s,
			       const struct expiry_entry *e,
			       struct stored_item *item);

/* ---- decompress.c; see store/compression.h ---- */

void compression_load(struct store *s);
/* Learns from a sound item with key_is_dictionary(). Errors as
 * dictionaries_add(). */
[[nodiscard]] int compression_take(struct compression *c,
				   const struct stored_item *item);

static inline struct compression *compression_refresh(struct store *s)
{
	if (!s->compression.is_current)
		compression_load(s);
	return &s->compression;
}

/* For a thread that may not change the store. NULL: they need a refresh. */
static inline const struct dictionaries *compression_peek(const struct store *s)
{
	return s->compression.is_current ? &s->compression.dictionaries : NULL;
}

/* item_decompress(), for any item. */
[[nodiscard]] int store_decompress(struct store *s, struct stored_item *item,
				   char *to);

/* The dictionary_bit() of each dictionary that the segment may use. */
uint64_t segment_dictionaries(const struct store *s, const struct segment *seg);
/* What compression has saved in it, whether that is still live or not. */
uint64_t segment_saved_bytes(const struct segment *seg);

/* damage.c: the live item of that key is damaged. KV_EDAMAGED, with the text.
 */
int damage_note(struct store *s, struct slice key, location at);
/* The same for an item that a scan has met, which need not be live. */
void damage_in_scan(struct store *s, struct slice key, location at);
/* The same for a reader of a replicated log; its entry heals too. */
void damage_in_log(struct store *s, const struct segment *seg, struct slice key,
		   uint64_t offset);
/* Begins to note the damaged live items of a segment. One without an index is
 * searched at once, as far as its records can be read. */
void damage_search(struct store *s, struct segment *seg);
/* For the tick: continues a search. False: there is none. */
bool damage_search_step(struct store *s);
/* A whole search, for a caller that needs the result now. */
void damage_find(struct store *s, struct segment *seg);
/* The same; seg->damaged says whether there are any. */
void damage_find_anew(struct store *s, struct segment *seg);
/* The item there is damaged, whosever it is: KV_EDAMAGED, and noted; or
 * KV_ENOTFOUND: it is no live one any more. */
int damage_at(struct store *s, location at);
/* The key of the damaged live item at that place, which is noted; empty: it
 * cannot be found out, or too many are damaged. */
struct slice damage_key(struct store *s, struct segment *seg, uint64_t offset);
bool damage_is_listed(const struct store *s, location at);
/* Whether the segment has a damaged entry that no peer could supply. */
bool damage_was_skipped(const struct store *s, const struct segment *seg);
void damage_forget(struct store *s, location at);
void damage_forget_sound(struct store *s); /* those that have healed */
void damage_forget_all(struct health *h);

/* Names an item in a message. */
#define DAMAGE_SUBJECT_MAX (KEY_TEXT_MAX + 16)
const char *damage_subject(struct slice key, char text[DAMAGE_SUBJECT_MAX]);
/* Whether `left` is those bytes with damage in their checksum, or elsewhere. */
static inline bool item_is_remnant(const char *left, struct slice bytes)
{
	return (get_le64(left) == get_le64(bytes.data)) !=
	       bytes_equal(left + 8, bytes.data + 8, bytes.len - 8);
}
/* Writes what belongs at that offset of the segment over what is left of it. It
 * lasts with store_sync_healed(). Or KV_EIO. */
[[nodiscard]] int store_mend(struct store *s, struct segment *seg, uint64_t at,
			     uint64_t version, struct slice bytes);
/* For the tick: has compaction replace segments that healed only in memory. */
void damage_rewrite_step(struct store *s);
/* The disk has this part of the segment whole: some of it may be damaged no
 * more. */
void damage_passed(struct store *s, struct segment *seg, uint64_t from,
		   uint64_t to);

/* scan.c: what a long scan goes on in. */
#define SNAPSHOT_PAGES 4u

struct snapshot {
	uint64_t id;		   /* 0: free */
	uint64_t ends_ms;	   /* monotonic, unless it is used again */
	uint64_t stream;	   /* of the client that read it last */
	LIST_ENTRY(snapshot) next; /* if it is private, with these: */
	void (*lose)(void *arg);
	void *arg;
	uint64_t taken_ms; /* wall clock: what had expired then */
	bool has_expired;  /* anything that was not removed */
	uint64_t max;	   /* keys to return */
	struct view view;
	struct view subkeys; /* as of the same sequence number */
	uint64_t npages;
	struct snapshot_page {
		uint64_t number;
		struct buf after; /* it begins after this key */
		uint64_t count;	  /* keys that the pages before it returned */
	} pages[SNAPSHOT_PAGES];  /* the last ones */
};

[[nodiscard]] int snapshot_take(struct store *s, const struct range *range,
				struct slice after, uint64_t max, uint64_t *id);
/* One of all keys and without pages, for a single request. Before the store
 * rolls back or closes it calls `lose`, which has to end the snapshot. */
[[nodiscard]] int snapshot_take_private(struct store *s,
					void (*lose)(void *arg), void *arg,
					struct snapshot **out);
/* Whether a key that a walk has found at `l` existed, and had not expired, when
 * the snapshot was taken. */
bool snapshot_shows(const struct store *s, const struct snapshot *snap,
		    struct slice key, location l);
/* It covers a quarter of the store, and was not abandoned after a glance. */
bool snapshot_is_long(const struct store *s, const struct snapshot *snap,
		      uint64_t done);
struct snapshot *snapshot_find(struct store *s, uint64_t id); /* or NULL */
void snapshot_end(struct store *s, struct snapshot *snap);

/* Where page n begins; NULL if that is not known. */
const struct snapshot_page *snapshot_page(struct snapshot *snap, uint64_t n);

/* Records where the next page begins, and returns its number. */
uint64_t snapshot_add_page(struct snapshot *snap, struct slice after,
			   uint64_t count);

/* End all; the idle ones. */
void snapshots_drop(struct store *s);
void snapshots_expire(struct store *s);

#endif
