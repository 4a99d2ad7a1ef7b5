/*
 * commands_write.c - see commands_write.h.
 *
 * A pipe gives no feedback, and Redis goes on after a failed SELECT, even in
 * MULTI. So a key outside database 0 is built under a temporary name, and gets
 * its own from COPY, which names the database and fails if there is none.
 */
#include "cli/commands_write.h"

#include "base/number.h"
#include "txn/database.h"
#include "types/part.h"

#define TEMPORARY_SUFFIX ".kv-get-tmp"

static void word(struct buf *out, struct slice s)
{
	buf_append_char(out, '$');
	buf_append_u64(out, s.len);
	buf_append_str(out, "\r\n");
	buf_append_slice(out, s);
	buf_append_str(out, "\r\n");
}

static void number(struct buf *out, uint64_t n)
{
	char room[DIGITS_MAX];

	word(out, u64_digits(n, room));
}

static void id(struct buf *out, struct stream_id value)
{
	char room[STREAM_ID_TEXT_MAX];

	word(out, stream_id_text(value, room));
}

/* `more` words follow. */
static void begin(struct buf *out, const char *name, struct slice first,
		  size_t more)
{
	buf_printf(out, "*%zu\r\n", 2 + more);
	word(out, slice_str(name));
	word(out, first);
}

static void write_elements(struct buf *out, struct slice key, struct part p)
{
	static const char *const adds[VALUE_TYPES] = {
		[TYPE_HASH] = "HSET",
		[TYPE_LIST] = "RPUSH",
		[TYPE_SET] = "SADD",
		[TYPE_ZSET] = "ZADD",
	};
	size_t each = p.type == TYPE_HASH || p.type == TYPE_ZSET ? 2 : 1;
	char score[DOUBLE_TEXT_MAX];
	struct element e;

	begin(out, adds[p.type], key, each * part_elements(&p));
	while (part_next(&p, &e)) {
		if (p.type == TYPE_ZSET)
			word(out,
			     slice_of(score, double_to_text(score, e.score)));
		word(out, e.name);
		if (p.type == TYPE_HASH)
			word(out, e.value);
	}
}

static void write_group_record(struct buf *out, struct slice key,
			       const struct group_record *r)
{
	bool has_count = r->count != ENTRIES_READ_UNKNOWN;

	if (r->kind == KIND_PENDING) {
		begin(out, "XCLAIM", key, 10);
		word(out, r->group);
		word(out, r->consumer);
		number(out, 0);
		id(out, r->id);
		word(out, slice_str("TIME"));
		number(out, r->time_ms);
		word(out, slice_str("RETRYCOUNT"));
		number(out, (uint64_t)r->count);
		word(out, slice_str("FORCE"));
		word(out, slice_str("JUSTID"));
	} else if (r->kind == KIND_CONSUMER) {
		begin(out, "XGROUP", slice_str("CREATECONSUMER"), 3);
		word(out, key);
		word(out, r->group);
		word(out, r->consumer);
	} else {
		begin(out, "XGROUP", slice_str("CREATE"), has_count ? 5 : 3);
		word(out, key);
		word(out, r->group);
		id(out, r->id);
		if (has_count) {
			word(out, slice_str("ENTRIESREAD"));
			number(out, (uint64_t)r->count);
		}
	}
}

static void write_stream(struct buf *out, struct slice key, struct part p)
{
	struct part groups = p;
	struct group_record r;
	struct element e;
	struct slice s;
	bool has_group;

	/* No command only creates a stream. */
	if (p.count == 0 && !p.continued) {
		begin(out, "XADD", key, 5);
		word(out, slice_str("MAXLEN"));
		number(out, 0);
		id(out, (struct stream_id){0, 1});
		number(out, 0);
		number(out, 0);
	}
	while (part_next(&p, &e) && !e.of_group) {
		begin(out, "XADD", key, 1 + stream_entry_words(e.value));
		id(out, e.id);
		while (stream_next_word(&e.value, &s))
			word(out, s);
	}
	has_group = part_next_group(&groups, &r);
	if (p.more && !has_group)
		return;
	begin(out, "XSETID", key, 5);
	id(out, p.stream.last);
	word(out, slice_str("ENTRIESADDED"));
	number(out, p.stream.added);
	word(out, slice_str("MAXDELETEDID"));
	id(out, p.stream.max_deleted);
	/* After XSETID, because Redis 8 caps ENTRIESREAD at ENTRIESADDED. */
	for (; has_group; has_group = part_next_group(&groups, &r))
		write_group_record(out, key, &r);
}

static void write_item(struct buf *out, struct slice key,
		       const struct item *item)
{
	struct part p = {0};

	if (!item_part(item, &p)) {
		begin(out, "SET", key, 1);
		word(out, item->value);
	} else if (!p.continued) {
		begin(out, "DEL", key, 0);
	}
	if (p.type == TYPE_STREAM)
		write_stream(out, key, p);
	else if (p.type != TYPE_STRING)
		write_elements(out, key, p);
	if (item->expires_ms != 0 && !p.more) {
		begin(out, "PEXPIREAT", key, 1);
		number(out, item->expires_ms);
	}
}

static void write_through_copy(struct buf *out, struct slice key, unsigned db,
			       const struct item *item)
{
	struct buf temporary = {0};

	buf_append_slice(&temporary, key);
	buf_append_str(&temporary, TEMPORARY_SUFFIX);
	if (buf_failed(&temporary))
		out->failed = true;
	write_item(out, buf_slice(&temporary), item);
	if (item_is_last(item)) {
		begin(out, "COPY", buf_slice(&temporary), 4);
		word(out, key);
		word(out, slice_str("DB"));
		number(out, db);
		word(out, slice_str("REPLACE"));
		begin(out, "DEL", buf_slice(&temporary), 0);
	}
	buf_release(&temporary);
}

void commands_write(struct buf *out, const struct item *item, unsigned *db)
{
	char room[DIGITS_MAX];
	struct slice key;
	unsigned its = key_database(item->key, &key);

	if (its != *db)
		begin(out, "SELECT", u64_digits(its, room), 0);
	*db = its;
	if (its == 0)
		write_item(out, key, item);
	else
		write_through_copy(out, key, its, item);
}
