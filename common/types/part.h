/*
 * part.h - a collection as its users see it, whatever its layout in a store.
 *
 * A collection is a sequence of parts, each with some of its elements. A part
 * is the value of an item or a change that has `part` set; export.h converts
 * from and to what is stored. Its bytes are
 *
 *	type (1), flags (1), count (8), of a stream its state (40), elements
 *
 * An element is one or two strings, each after its length (4):
 *
 *	hash		field, value
 *	list, set	member
 *	zset		member, score (8)
 *	stream		ID (16), its fields and values as strings in a string
 *
 * After a stream's entries come the records of its groups (group.h), each as
 * its name, which is longer than an ID, and its value. The first of them never
 * begins a continued part that was read from a store.
 *
 * Archives of kv-backup(5) store these bytes.
 */
#ifndef TYPES_PART_H
#define TYPES_PART_H

#include "types/group.h"

/* A part that is read from a store ends with the element that reaches either.
 */
#define PART_ELEMENTS 1000u
#define PART_BYTES (64u << 10)

struct part {
	enum value_type type;
	bool continued; /* it adds to the parts before it */
	bool more;	/* another part follows */
	uint64_t count; /* elements of the whole collection; 0 if unknown */
	struct stream_state stream;
	struct slice elements;
};

struct element {
	struct slice name;  /* a field or a member; not of a stream */
	struct slice value; /* of a hash; of a stream, for stream_next_word() */
	double score;
	struct stream_id id;
	bool of_group; /* name and value are for group_decode() */
};

/* What a value is like. The bytes of an item that has `summary`. */
struct value_summary {
	enum value_type type;
	bool estimated;	   /* `bytes`, from the first part of a collection */
	uint64_t bytes;	   /* of the value and its vector, or of the elements */
	uint64_t elements; /* of a collection */
	uint64_t keys;	   /* if it is a folder's: see ops/level.h */
};

/* Zeros for any other item. */
static inline struct value_summary item_summary(const struct item *item)
{
	struct value_summary s = {0};

	if (item->summary)
		memcpy(&s, item->value.data, sizeof(s));
	return s;
}

/* Appends all but the elements, which part_add() then appends. */
void part_begin(struct buf *out, const struct part *p);
void part_add(struct buf *out, enum value_type type, const struct element *e);
void part_add_group(struct buf *out, const struct group_record *r);
void part_add_string(struct buf *out, struct slice s);

/* Sets `more` in the part that begins at `bytes`. */
void part_set_more(char *bytes);

/* False: the bytes do not begin like a part. */
bool part_open(struct part *p, struct slice bytes);

/* Takes the next element off the part. False: there is none, or it is malformed
 * and bytes are left. */
bool part_next(struct part *p, struct element *e);

/* The same for the next record of a group; it skips all else. */
bool part_next_group(struct part *p, struct group_record *r);

/* How many are left. */
size_t part_elements(const struct part *p);

/* The part of such an item. Of a typed item, only its type and count. False: it
 * holds a string. */
bool item_part(const struct item *item, struct part *p);

/* Whether the item is the last, or the only one, for its key. */
static inline bool item_is_last(const struct item *item)
{
	struct part p;

	return !item->part || !part_open(&p, item->value) || !p.more;
}

/* Whether the change adds to an earlier one of its key. */
bool change_is_continued(const struct change *c);

/* How many elements it stores; 0 unless it has `part`. */
size_t change_elements(const struct change *c);

/* The reverse of type_name(); VALUE_TYPES if there is no such type. */
enum value_type type_from_name(struct slice name);

#endif
