/*
 * part.c - see part.h.
 */
#include "types/part.h"

#include "base/bytes.h"
#include "txn/typed.h"

#define FLAGS_AT 1u
#define HEAD_BYTES 10u
#define ID_BYTES 16u
#define STREAM_BYTES (2u * ID_BYTES + 8u)

enum { CONTINUED = 1, MORE = 2 };

static void put_id(char *to, struct stream_id id)
{
	put_le64(to, id.ms);
	put_le64(to + 8, id.seq);
}

static struct stream_id get_id(const char *from)
{
	return (struct stream_id){get_le64(from), get_le64(from + 8)};
}

void part_begin(struct buf *out, const struct part *p)
{
	char head[HEAD_BYTES + STREAM_BYTES], *state = head + HEAD_BYTES;

	head[0] = (char)p->type;
	head[FLAGS_AT] =
		(char)((p->continued ? CONTINUED : 0) | (p->more ? MORE : 0));
	put_le64(head + 2, p->count);
	put_le64(state, p->stream.added);
	put_id(state + 8, p->stream.last);
	/* XSETID in 0.6.0 and Redis 7.0 could go below a deleted ID. Neither
	 * would load such a stream. */
	put_id(state + 8 + ID_BYTES,
	       stream_id_cmp(p->stream.max_deleted, p->stream.last) <= 0
		       ? p->stream.max_deleted
		       : p->stream.last);
	buf_append(out, head,
		   p->type == TYPE_STREAM ? sizeof(head) : HEAD_BYTES);
}

void part_set_more(char *bytes)
{
	bytes[FLAGS_AT] |= MORE;
}

void part_add_string(struct buf *out, struct slice s)
{
	char len[4];

	put_le32(len, (uint32_t)s.len);
	buf_append(out, len, sizeof(len));
	buf_append_slice(out, s);
}

void part_add(struct buf *out, enum value_type type, const struct element *e)
{
	char id[ID_BYTES], score[8];
	uint64_t bits;

	put_id(id, e->id);
	memcpy(&bits, &e->score, sizeof(bits));
	put_le64(score, bits);
	part_add_string(out, type == TYPE_STREAM && !e->of_group
				     ? slice_of(id, sizeof(id))
				     : e->name);
	if (type == TYPE_ZSET)
		part_add_string(out, slice_of(score, sizeof(score)));
	else if (type == TYPE_HASH || type == TYPE_STREAM)
		part_add_string(out, e->value);
}

void part_add_group(struct buf *out, const struct group_record *r)
{
	struct group_bytes room;
	struct pair p = group_encode(r, &room);

	part_add_string(out, p.name);
	part_add_string(out, p.value);
}

bool part_open(struct part *p, struct slice bytes)
{
	size_t head = HEAD_BYTES;

	*p = (struct part){0};
	if (bytes.len < head || bytes.data[0] == TYPE_STRING ||
	    (unsigned char)bytes.data[0] >= VALUE_TYPES)
		return false;
	p->type = (enum value_type)bytes.data[0];
	p->continued = (bytes.data[FLAGS_AT] & CONTINUED) != 0;
	p->more = (bytes.data[FLAGS_AT] & MORE) != 0;
	p->count = get_le64(bytes.data + 2);
	if (p->type == TYPE_STREAM) {
		const char *state = bytes.data + HEAD_BYTES;

		head += STREAM_BYTES;
		if (bytes.len < head)
			return false;
		p->stream.added = get_le64(state);
		p->stream.last = get_id(state + 8);
		p->stream.max_deleted = get_id(state + 8 + ID_BYTES);
	}
	p->elements = slice_of(bytes.data + head, bytes.len - head);
	return true;
}

static bool take_string(struct slice *strings, struct slice *s)
{
	size_t len = strings->len >= 4 ? get_le32(strings->data) : 0;

	if (strings->len < 4 || len > strings->len - 4)
		return false;
	*s = slice_of(strings->data + 4, len);
	*strings = slice_of(s->data + len, strings->len - 4 - len);
	return true;
}

bool part_next(struct part *p, struct element *e)
{
	struct slice rest = p->elements;
	bool is_pair = p->type != TYPE_LIST && p->type != TYPE_SET;

	*e = (struct element){0};
	if (!take_string(&rest, &e->name) ||
	    (is_pair && !take_string(&rest, &e->value)))
		return false;
	if (p->type == TYPE_ZSET) {
		uint64_t bits;

		if (e->value.len != sizeof(bits))
			return false;
		bits = get_le64(e->value.data);
		memcpy(&e->score, &bits, sizeof(bits));
	} else if (p->type == TYPE_STREAM && group_owns(e->name)) {
		e->of_group = true;
	} else if (p->type == TYPE_STREAM) {
		if (e->name.len != ID_BYTES)
			return false;
		e->id = get_id(e->name.data);
	}
	p->elements = rest;
	return true;
}

bool part_next_group(struct part *p, struct group_record *r)
{
	struct element e;

	while (part_next(p, &e))
		if (e.of_group &&
		    group_decode((struct pair){e.name, e.value}, r))
			return true;
	return false;
}

size_t part_elements(const struct part *p)
{
	struct part rest = *p;
	struct element e;
	size_t n = 0;

	while (part_next(&rest, &e))
		n++;
	return n;
}

bool item_part(const struct item *item, struct part *p)
{
	if (item->part)
		return part_open(p, item->value);
	if (!item_is_collection(item))
		return false;
	*p = (struct part){.type = item_type(item), .more = true};
	if (p->type != VALUE_TYPES)
		p->count = get_le64(item->value.data + TYPED_HEAD);
	return true;
}

bool change_is_continued(const struct change *c)
{
	struct part p;

	return c->part && part_open(&p, c->value) && p.continued;
}

size_t change_elements(const struct change *c)
{
	struct part part;

	return c->part && part_open(&part, c->value) ? part_elements(&part) : 0;
}

enum value_type type_from_name(struct slice name)
{
	enum value_type type = TYPE_STRING;

	while (type < VALUE_TYPES &&
	       !slice_eq(name, slice_str(type_name(type))))
		type++;
	return type;
}
