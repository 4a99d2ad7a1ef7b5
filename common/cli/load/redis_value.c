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

#include "base/clock.h"
#include "base/err.h"
#include "base/number.h"
#include "cli/load/source.h"
#include "proto/resp/resp_write.h"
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

/*
 * ---- consumer groups ----
 *
 * A group's position is read before its pending entries. An entry that is
 * delivered in between is thus delivered again, and not lost.
 */

struct page {
	struct redis_groups *g;
	struct redis_link *link;
	struct slice key;
	struct buf *out;
	struct resp_reply *reply;
};

/* 1: the reply is an array. 0: it is a refusal. */
static int receive(struct page *p, const char *command)
{
	int r = redis_receive(p->link, p->reply);

	if (r != 0 || p->reply->type == '-')
		return r;
	return p->reply->type == '*' ? 1
				     : redis_fail(p->link, command, p->reply);
}

/* Zeros if the array of names and values lacks it. */
static struct resp_reply field(struct resp_reply fields, const char *wanted)
{
	struct resp_reply name, value;

	while (redis_element(&fields, &name) && redis_element(&fields, &value))
		if (slice_is_word(name.text, wanted))
			return value;
	return (struct resp_reply){0};
}

static uint64_t time_of(struct resp_reply idle)
{
	uint64_t now = clock_wall_ms();

	return now - MIN((uint64_t)MAX(idle.number, 0), now);
}

static int add(struct page *p, struct group_record r)
{
	char text[KEY_TEXT_MAX];

	if (!group_names_fit(&r))
		return err_set(KV_ETOOBIG,
			       "a group or consumer of '%s' has a name of more "
			       "than %u bytes",
			       key_text(p->key, text), GROUP_NAME_MAX);
	part_add_group(p->out, &r);
	return 1;
}

static int read_list(struct page *p)
{
	struct redis_groups *g = p->g;
	int r;

	redis_send(p->link, "XINFO GROUPS", p->key, "");
	r = receive(p, "XINFO");
	if (r != 1)
		return r;
	buf_append_slice(&g->bytes, p->reply->text);
	g->list = *p->reply;
	g->list.text = buf_slice(&g->bytes);
	g->has_list = true;
	return buf_failed(&g->bytes) ? err_set(KV_ENOMEM, "out of memory") : 1;
}

/* The next group, with its consumers. */
static int read_group(struct page *p)
{
	struct group_record group = {.kind = KIND_GROUP};
	struct buf *queue = &p->link->queue;
	struct resp_reply fields, read;
	int r;

	if (!redis_element(&p->g->list, &fields))
		return 0;
	read = field(fields, "entries-read");
	group.group = field(fields, "name").text;
	group.count = read.type == ':' ? read.number : ENTRIES_READ_UNKNOWN;
	if (group.group.data == NULL ||
	    !stream_id_parse(field(fields, "last-delivered-id").text, 0,
			     &group.id))
		return redis_fail(p->link, "XINFO", &fields);
	p->g->group = group.group;
	p->g->from = STREAM_ID_MIN;
	resp_array(queue, 4);
	resp_bulk_str(queue, "XINFO");
	resp_bulk_str(queue, "CONSUMERS");
	resp_bulk(queue, p->key);
	resp_bulk(queue, group.group);
	r = receive(p, "XINFO");
	if (r == 1)
		r = add(p, group);
	while (r == 1 && redis_element(p->reply, &fields))
		r = add(p, (struct group_record){
				   .kind = KIND_CONSUMER,
				   .group = group.group,
				   .consumer = field(fields, "name").text,
				   .time_ms = time_of(field(fields, "idle"))});
	return r;
}

static int add_pending(struct page *p, struct resp_reply entry)
{
	struct group_record r = {.kind = KIND_PENDING, .group = p->g->group};
	struct resp_reply id, consumer, idle, deliveries;

	if (!redis_element(&entry, &id) || !redis_element(&entry, &consumer) ||
	    !redis_element(&entry, &idle) ||
	    !redis_element(&entry, &deliveries) ||
	    !stream_id_parse(id.text, 0, &r.id))
		return redis_fail(p->link, "XPENDING", &entry);
	r.consumer = consumer.text;
	/* After XNACK it is -1, and any claim succeeds. */
	r.time_ms =
		idle.number < 0 && consumer.text.len == 0 ? 0 : time_of(idle);
	r.count = deliveries.number;
	p->g->from = r.id;
	return add(p, r);
}

static int read_pending(struct page *p)
{
	struct buf *queue = &p->link->queue;
	char id[STREAM_ID_TEXT_MAX], count[DIGITS_MAX];
	struct resp_reply entry;
	int r;

	resp_array(queue, 6);
	resp_bulk_str(queue, "XPENDING");
	resp_bulk(queue, p->key);
	resp_bulk(queue, p->g->group);
	resp_bulk(queue, stream_id_text(p->g->from, id));
	resp_bulk_str(queue, "+");
	resp_bulk(queue, u64_digits(PART_ELEMENTS, count));
	r = receive(p, "XPENDING");
	while (r == 1 && redis_element(p->reply, &entry))
		r = add_pending(p, entry);
	if (p->reply->number < PART_ELEMENTS || !stream_id_next(&p->g->from))
		p->g->group.data = NULL;
	return r;
}

int redis_groups_next(struct redis_groups *g, struct redis_link *l,
		      const struct redis_value *stream, struct buf *out,
		      struct resp_reply *reply)
{
	struct page p = {g, l, stream->name, out, reply};
	int r;

	*reply = (struct resp_reply){0};
	r = g->has_list ? 1 : read_list(&p);
	if (r != 1)
		return r;
	buf_clear(out);
	part_begin(out, &(struct part){.type = TYPE_STREAM,
				       .continued = true,
				       .stream = stream->stream});
	return g->group.data != NULL ? read_pending(&p) : read_group(&p);
}

void redis_groups_release(struct redis_groups *g)
{
	buf_release(&g->bytes);
	*g = (struct redis_groups){0};
}
