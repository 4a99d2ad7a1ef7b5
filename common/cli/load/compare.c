/*
 * compare.c - see compare.h.
 */
#include "cli/load/compare.h"

#include "base/clock.h"
#include "base/err.h"
#include "cli/load/verdict.h"
#include "cli/prefix.h"
#include "client/client.h"
#include "client/open.h"
#include "ops/ops.h"
#include "types/part.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#define KEYS_AT_ONCE 256u
/* Expiry times shift a little on their way through a server. */
#define EXPIRY_SLACK_MS 1000u

/* What a key holds. */
struct digest {
	bool exists;
	uint64_t hash, elements, expires_ms;
};

struct record {
	struct slice key;
	size_t number; /* in the input */
	struct digest digest;
	enum verdict verdict;
	enum kv_condition condition;
	uint64_t if_version;
	bool only_checks;
};

static uint64_t hash_more(uint64_t seed, struct slice bytes)
{
	return XXH3_64bits_withSeed(bytes.data, bytes.len, seed);
}

/* Redis reports idle times, so a copy's times differ by a little. */
static struct element without_time(struct element e, struct group_bytes *room)
{
	struct group_record r;

	if (group_decode((struct pair){e.name, e.value}, &r)) {
		r.time_ms = 0;
		e.value = group_encode(&r, room).value;
	}
	return e;
}

/* A sum, because only the elements of a list have an order in the input. */
static void digest_elements(struct digest *d, struct part *p)
{
	struct group_bytes room;
	struct element e = {0};

	while (part_next(p, &e)) {
		uint64_t h = p->type == TYPE_LIST ? d->elements : 0;

		if (e.of_group)
			e = without_time(e, &room);
		h = hash_more(hash_more(h << 8 | p->type, e.name), e.value);
		h = hash_more(h, slice_of(&e.score, sizeof(e.score)));
		d->hash += hash_more(h, slice_of(&e.id, sizeof(e.id)));
		d->elements++;
	}
}

static void digest_item(struct digest *d, const struct item *item)
{
	struct part p = {0};
	bool is_part = item->part && part_open(&p, item->value);

	if (!p.continued)
		*d = (struct digest){item->found,
				     .expires_ms = item->expires_ms};
	if (is_part)
		digest_elements(d, &p);
	else if (!item->damaged)
		d->hash = hash_more(hash_more(1, item->value), item->vector);
}

static struct record *records_of(const struct comparison *c)
{
	return (struct record *)(void *)c->records.data;
}

/* 1 + the place of the record that it continues, or 0. From Redis, the first
 * parts of several keys come before their other parts. */
static size_t find_continued(const struct comparison *c,
			     const struct change *change)
{
	size_t n = change_is_continued(change) ? c->n : 0;

	while (n != 0 && !slice_eq(records_of(c)[n - 1].key, change->key))
		n--;
	return n;
}

int comparison_add(struct comparison *c, const struct change *change)
{
	const struct item item = {
		.value = change->value,
		.vector = change->vector,
		.expires_ms = change->expires_ms,
		.found = change->kind == CHANGE_SET &&
			 change->expires_ms - 1 >= clock_wall_ms(),
		.part = change->part,
	};
	size_t n = find_continued(c, change);

	if (n == 0) {
		char *key = arena_alloc(&c->keys, 1, change->key.len);
		struct record r = {
			slice_of(key, change->key.len), .number = c->n,
			.condition = change->condition,
			.if_version = change->if_version,
			.only_checks = change->kind == CHANGE_NOTHING};

		buf_append(&c->records, &r, sizeof(r));
		if (key == NULL || buf_failed(&c->records))
			return err_sys(ENOMEM, "cannot compare the records");
		memcpy(key, change->key.data, change->key.len);
		n = ++c->n;
	}
	digest_item(&records_of(c)[n - 1].digest, &item);
	return 0;
}

/* ---- what the store has ---- */

static enum verdict judge(const struct digest *old, const struct digest *new)
{
	uint64_t later = MAX(old->expires_ms, new->expires_ms);

	if (!old->exists || !new->exists)
		return old->exists   ? VERDICT_DELETE
		       : new->exists ? VERDICT_ADD
				     : VERDICT_SAME;
	return old->hash != new->hash ||
			       later - MIN(old->expires_ms, new->expires_ms) >
				       EXPIRY_SLACK_MS
		       ? VERDICT_CHANGE
		       : VERDICT_SAME;
}

static int take_part(void *digest, const struct item *item)
{
	digest_item(digest, item);
	return 0;
}

int collection_is_stored(kv *db, const struct change *const *parts, size_t n,
			 const struct item *first)
{
	struct digest old = {0}, new = {0};
	int r = 0;

	for (size_t i = 0; i < n; i++)
		digest_item(&new, &(struct item){.value = parts[i]->value,
						 .found = true,
						 .part = true});
	if (item_is_last(first))
		digest_item(&old, first);
	else
		r = client_scan_key(db, parts[0]->key, take_part, &old);
	return r == KV_EDAMAGED ? 0
	       : r != 0		? r
				: judge(&old, &new) == VERDICT_SAME;
}

static int check_condition(const struct record *r, const struct item *stored)
{
	const struct change c = {.condition = r->condition,
				 .if_version = r->if_version};
	char text[KEY_TEXT_MAX], name[KEY_TEXT_MAX + 32];

	if (r->condition == KV_ALWAYS)
		return 0;
	snprintf(name, sizeof(name), "condition not met: '%s'",
		 key_text(r->key, text));
	return condition_check(&c, stored->found, stored->version, name);
}

static int judge_some(struct comparison *c, struct record *records, size_t n)
{
	struct slice keys[KEYS_AT_ONCE];
	struct digest old[KEYS_AT_ONCE];
	bool is_whole[KEYS_AT_ONCE];
	struct request req = {.op = OP_MGET, .keys = keys, .nkeys = n};
	struct reply reply;
	int r = 0;

	if (c->db == NULL) {
		for (size_t i = 0; i < n && r == 0; i++) {
			r = check_condition(&records[i], &(struct item){0});
			records[i].verdict =
				judge(&(struct digest){0}, &records[i].digest);
		}
		return r;
	}
	for (size_t i = 0; i < n; i++)
		keys[i] = records[i].key;
	r = client_ask_any_type(c->db, &req, &reply);
	if (r == KV_ETOOBIG && n > 1) {
		r = judge_some(c, records, n / 2);
		return r != 0 ? r : judge_some(c, records + n / 2, n - n / 2);
	}
	if (r != 0 || reply.nitems != n)
		return r != 0 ? r : err_set(KV_EPROTO, "invalid reply to mget");
	for (size_t i = 0; i < n && r == 0; i++) {
		r = check_condition(&records[i], &reply.items[i]);
		old[i] = (struct digest){0};
		digest_item(&old[i], &reply.items[i]);
		is_whole[i] = item_is_last(&reply.items[i]);
	}
	for (size_t i = 0; i < n && r == 0; i++) {
		if (!is_whole[i])
			r = client_scan_key(c->db, keys[i], take_part, &old[i]);
		records[i].verdict = judge(&old[i], &records[i].digest);
	}
	return r;
}

/* ---- output, in key order ---- */

struct merge {
	struct comparison *c;
	const struct record *next, *end;
};

static int print(struct comparison *c, enum verdict verdict, struct slice key)
{
	if (verdict == VERDICT_SAME)
		return 0;
	c->differences++;
	return verdict_print(c->out, verdict, key);
}

static int take_stored_key(void *arg, const struct item *item)
{
	struct merge *m = arg;
	int order = -1, r = 0;

	for (; r == 0 && m->next != m->end &&
	       (order = slice_cmp(m->next->key, item->key)) < 0;
	     m->next++)
		r = print(m->c, m->next->verdict, m->next->key);
	if (r != 0 || order == 0 || slice_eq(item->key, buf_slice(&m->c->done)))
		return r;
	return print(m->c, VERDICT_DELETE, item->key);
}

static int print_piece(struct comparison *c, bool is_last)
{
	struct merge m = {c, records_of(c), records_of(c) + c->n};
	struct range range = {.from = buf_slice(&c->done), .keys_only = true};
	int r = 0;

	if (!is_last)
		range.to = m.end[-1].key;
	if (c->replace != NULL && c->db != NULL) {
		range.prefix = slice_str(c->replace);
		r = client_scan_keys(c->db, &range, take_stored_key, &m);
	}
	for (; r == 0 && m.next != m.end; m.next++)
		r = print(c, m.next->verdict, m.next->key);
	buf_clear(&c->done);
	buf_append_slice(&c->done, range.to);
	return r;
}

static int by_key_then_number(const void *a, const void *b)
{
	const struct record *x = a, *y = b;
	int order = slice_cmp(x->key, y->key);

	return order != 0 ? order : x->number < y->number ? -1 : 1;
}

static void keep_last_of_each_key(struct comparison *c)
{
	struct record *all = records_of(c);
	size_t n = 0;

	if (c->n != 0)
		qsort(all, c->n, sizeof(*all), by_key_then_number);
	for (size_t i = 0; i < c->n; i++) {
		if (all[i].only_checks)
			continue;
		n -= n != 0 && slice_eq(all[n - 1].key, all[i].key);
		all[n++] = all[i];
	}
	c->n = n;
}

static int open_store(struct comparison *c)
{
	struct kv_options where = *c->where;
	int r;

	where.create = false;
	where.read_only = true;
	if (open_is_new_store(&where))
		return 0;
	r = kv_open(&c->db, &where);
	if (r == 0 && client_blocks_writers(c->db))
		out_hold(c->out);
	if (r != 0 || c->replace == NULL)
		return r;
	return prefix_check_store(
		(struct prefix_choice){slice_str(c->replace),
				       .any_suffix = c->any_suffix},
		c->db);
}

int comparison_end_piece(struct comparison *c, bool is_last)
{
	int r = c->db == NULL ? open_store(c) : 0;

	for (size_t i = 0; i < c->n && r == 0; i += KEYS_AT_ONCE)
		r = judge_some(c, records_of(c) + i,
			       MIN(c->n - i, KEYS_AT_ONCE));
	keep_last_of_each_key(c);
	if (r == 0 && (c->n != 0 || is_last))
		r = print_piece(c, is_last);
	c->n = 0;
	buf_clear(&c->records);
	arena_empty(&c->keys);
	return r;
}

void comparison_release(struct comparison *c)
{
	kv_close(c->db);
	buf_release(&c->records);
	buf_release(&c->done);
	arena_release(&c->keys);
}
