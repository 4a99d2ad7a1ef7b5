/*
 * stream.h - a stream in a collection.
 *
 * An entry's name is its ID, big-endian, so a scan visits the entries in order.
 * Its value is a series of words, fields and values in turn, each after its
 * length (4). These functions maintain collection.count. Consumer groups
 * follow the entries: see group.h.
 */
#ifndef TYPES_STREAM_H
#define TYPES_STREAM_H

#include "types/collection.h"

struct stream_id {
	uint64_t ms, seq;
};

#define STREAM_ID_MIN ((struct stream_id){0, 0})
#define STREAM_ID_MAX ((struct stream_id){UINT64_MAX, UINT64_MAX})
#define STREAM_NAME_BYTES 16u

int stream_id_cmp(struct stream_id a, struct stream_id b);

/* False: there is no such ID, and *id is unchanged. */
bool stream_id_next(struct stream_id *id);
bool stream_id_previous(struct stream_id *id);

/* "MS-SEQ", in `room`. */
#define STREAM_ID_TEXT_MAX 42u
struct slice stream_id_text(struct stream_id id, char room[STREAM_ID_TEXT_MAX]);

/* Reads "MS-SEQ", or "MS" with default_seq. */
bool stream_id_parse(struct slice text, uint64_t default_seq,
		     struct stream_id *id);

struct stream_state {
	struct stream_id last;	      /* new entries must have a greater ID */
	struct stream_id max_deleted; /* by stream_delete() */
	uint64_t added;		      /* entries, ever */
};

struct stream_state stream_state(const struct collection *c);

/* Saving then also creates a stream that has no entries. */
void stream_set_state(struct collection *c, struct stream_state state);

uint64_t stream_groups(const struct collection *c);
void stream_set_groups(struct collection *c, uint64_t n); /* for group.c */

/* The ID must be greater than the state's last. The entry is one value, so it
 * fails with KV_ETOOBIG if the words exceed KV_VALUE_MAX together. */
void stream_append(struct collection *c, struct stream_id id,
		   const struct slice *words, size_t nwords);

/* True if the entry was there. */
bool stream_delete(struct collection *c, struct stream_id id);

/* Removes the oldest n <= collection.count entries. */
void stream_trim(struct collection *c, uint64_t n);

struct stream_range {
	struct entries entries;
	char from[STREAM_NAME_BYTES], to[STREAM_NAME_BYTES + 1];
};

/* The entries with first <= ID <= last; the result points into `r`. */
struct entries *stream_range(struct stream_range *r, struct stream_id first,
			     struct stream_id last);

/* Those with a greater ID; `id` is not the greatest possible. */
const struct entries *stream_after(struct stream_range *r, struct stream_id id);

/* The number of entries with a smaller ID. */
uint64_t stream_rank(struct collection *c, struct stream_id id);

/* The oldest or the newest entry; false: there is none. */
bool stream_end(struct collection *c, bool newest, struct pair *entry);

/* 0-0 if it is empty. */
struct stream_id stream_first_id(struct collection *c);

/* ---- decoding an entry ---- */

struct slice stream_entry_name(struct stream_id id,
			       char room[STREAM_NAME_BYTES]);
struct stream_id stream_entry_id(struct slice name);
size_t stream_entry_words(struct slice value);

/* Takes the first word off *value; false: none is left. */
bool stream_next_word(struct slice *value, struct slice *word);

#endif
