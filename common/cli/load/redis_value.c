/*
 * redis_value.c - see redis_value.h.
 *
 * The size of a collection's elements is unknown before its first page. Later
 * pages are sized by it, which bounds the memory of both sides.
 *
 * A scan returns every element that exists throughout, and so does a stream's
 * order of IDs. A list has only indexes, which a push or a pop at its head
 * shifts. So its pages overlap by one element, which must be the same.
 */
#include "cli/load/redis_value.h"

#include "base/number.h"
#include "types/map.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <xxhash.h>

#define FIRST_PAGE 256u
/* More would keep the server's other clients waiting for milliseconds. */
#define PAGE_MAX 4096u
#define PAGE_BYTES (1u << 20)
#define REREAD_BYTES (8u << 20)

void redis_value_rewind(struct redis_value *v, enum value_type type)
{
	size_t count = type == TYPE_LIST && v->element_bytes != 0
			       ? REREAD_BYTES / v->element_bytes + 1
			       : FIRST_PAGE;

	buf_release(&v->cursor);
	*v = (struct redis_value){
		.name = v->name, .type = type, .more = true, .count = count};
}

void redis_value_ask(const struct redis_value *v, struct redis_link *l)
{
	static const char *const scans[VALUE_TYPES] = {
		[TYPE_HASH] = "HSCAN",
		[TYPE_SET] = "SSCAN",
		[TYPE_ZSET] = "ZSCAN",
	};
	struct slice from = buf_slice(&v->cursor);
	char rest[STREAM_ID_TEXT_MAX + 2 * INT_TEXT_MAX];

	if (v->type == TYPE_STRING) {
		redis_send(l, "GET", v->name, "");
	} else if (v->type == TYPE_LIST) {
		snprintf(rest, sizeof(rest), "%" PRIu64 " %" PRIu64,
			 v->index - (v->index != 0), v->index + v->count - 1);
		redis_send(l, "LRANGE", v->name, rest);
	} else if (v->type == TYPE_STREAM) {
		if (from.len == 0)
			from = slice_str("-");
		snprintf(rest, sizeof(rest), "%.*s + COUNT %zu", (int)from.len,
			 from.data, v->count);
		redis_send(l, "XRANGE", v->name, rest);
	} else {
		redis_send_scan(l, scans[v->type], v->name, from, v->count);
	}
}

/* ---- pages ---- */

/* Items of a reply for one element. */
static size_t width(const struct redis_value *v)
{
	return v->type == TYPE_HASH || v->type == TYPE_ZSET ? 2 : 1;
}

/* Whether the page has as many elements as were asked for. If so, *last is the
 * first item of the last one. */
static bool is_full(const struct redis_value *v, struct resp_reply page,
		    struct resp_reply *last)
{
	size_t items = (size_t)page.number;

	if (items < v->count * width(v))
		return false;
	for (size_t i = 0; i + width(v) <= items; i++)
		(void)redis_element(&page, last);
	return true;
}

static uint64_t hash(struct slice s)
{
	return XXH3_64bits(s.data, s.len);
}

static enum redis_page take_list(struct redis_value *v, struct resp_reply *page)
{
	struct resp_reply item = {0};
	bool is_in_place = v->index == 0;

	if (!is_in_place && redis_element(page, &item)) {
		is_in_place = hash(item.text) == v->anchor;
		page->number--;
	}
	v->index += (uint64_t)page->number;
	v->more = is_full(v, *page, &item);
	if (v->more)
		v->anchor = hash(item.text);
	return is_in_place ? REDIS_PAGE_OK : REDIS_PAGE_SHIFTED;
}

static enum redis_page take_stream(struct redis_value *v,
				   struct resp_reply page)
{
	struct resp_reply entry = {0}, text;
	char room[STREAM_ID_TEXT_MAX];
	struct stream_id id;

	v->more = is_full(v, page, &entry);
	if (!v->more)
		return REDIS_PAGE_OK;
	if (!redis_element(&entry, &text) ||
	    !stream_id_parse(text.text, 0, &id))
		return REDIS_PAGE_INVALID;
	v->more = stream_id_next(&id);
	buf_append_slice(&v->cursor, stream_id_text(id, room));
	return REDIS_PAGE_OK;
}

/* Without redis-cursor-compatible, the cursor of Kvrocks is the last name of a
 * full page, even if that is "0", and it strips one underscore from a cursor.
 */
static void take_cursor(struct redis_value *v, struct slice cursor,
			struct resp_reply page, bool is_kvrocks)
{
	struct resp_reply last = {0};

	if (is_kvrocks && is_full(v, page, &last) &&
	    slice_eq(last.text, cursor.len != 0 ? cursor : slice_str("0"))) {
		buf_append_char(&v->cursor, '_');
		cursor = last.text;
	}
	v->more = cursor.len != 0;
	if (v->more)
		buf_append_slice(&v->cursor, cursor);
}

enum redis_page redis_value_take(struct redis_value *v, struct resp_reply reply,
				 bool is_kvrocks, struct resp_reply *elements)
{
	enum redis_page result = REDIS_PAGE_OK;
	struct slice cursor;

	if (reply.type != '*')
		return REDIS_PAGE_INVALID;
	*elements = reply;
	buf_clear(&v->cursor);
	if (v->type == TYPE_LIST)
		result = take_list(v, elements);
	else if (v->type == TYPE_STREAM)
		result = take_stream(v, reply);
	else if (redis_split_scan(reply, &cursor, elements))
		take_cursor(v, cursor, *elements, is_kvrocks);
	else
		return REDIS_PAGE_INVALID;
	if (elements->number == 0) {
		elements->text.len = 0; /* a null array has its count there */
		return result;
	}
	v->element_bytes =
		elements->text.len * width(v) / (size_t)elements->number;
	v->count = MIN(PAGE_BYTES / v->element_bytes + 2, PAGE_MAX);
	return result;
}

/* ---- parts ---- */

/* The entry's fields and values go to `words`. */
static bool take_entry(struct resp_reply entry, struct buf *words,
		       struct element *e)
{
	struct resp_reply id, list, word;

	if (!redis_element(&entry, &id) || !redis_element(&entry, &list) ||
	    !stream_id_parse(id.text, 0, &e->id))
		return false;
	buf_clear(words);
	while (redis_element(&list, &word))
		part_add_string(words, word.text);
	e->value = buf_slice(words);
	return !buf_failed(words);
}

static bool take_element(const struct redis_value *v, struct resp_reply *page,
			 struct buf *words, struct element *e)
{
	struct resp_reply item;

	if (!redis_element(page, &item) || item.null || item.type == '-')
		return false;
	if (v->type == TYPE_STREAM)
		return take_entry(item, words, e);
	e->name = item.text;
	if (width(v) == 1)
		return true;
	if (!redis_element(page, &item) || item.null || item.type == '-')
		return false;
	if (v->type == TYPE_ZSET)
		return double_from_text(item.text, &e->score);
	e->value = item.text;
	return true;
}

/* A map stores a long name, and its length, with the value. */
static size_t stored_bytes(enum value_type type, const struct element *e)
{
	if (type == TYPE_LIST)
		return e->name.len;
	return (type == TYPE_ZSET ? sizeof(e->score) : e->value.len) +
	       (e->name.len > MAP_MEMBER_INLINE ? sizeof(uint32_t) + e->name.len
						: 0);
}

bool redis_value_part(struct redis_value *v, struct resp_reply *elements,
		      struct buf *out, bool *too_large)
{
	struct buf words = {0};
	bool is_valid = true;

	buf_clear(out);
	part_begin(out, &(struct part){.type = v->type,
				       .continued = v->begun,
				       .stream = v->stream});
	v->begun = true;
	for (size_t n = 0; is_valid && elements->text.len != 0 &&
			   n < PART_ELEMENTS && out->len < PART_BYTES;
	     n++) {
		struct element e = {0};

		is_valid = take_element(v, elements, &words, &e);
		if (stored_bytes(v->type, &e) > KV_VALUE_MAX)
			*too_large = true;
		else if (is_valid)
			part_add(out, v->type, &e);
	}
	buf_release(&words);
	return is_valid;
}
