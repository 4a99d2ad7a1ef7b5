/*
 * pages.c - scans of any length in pages of bounded size. The server (or the
 * store) keeps what the first page saw for the ones after it, so that all of
 * them show one moment.
 */
#include "base/buf.h"
#include "base/cause.h"
#include "client/client.h"
#include "client/transport.h"
#include "types/part.h"

#include <errno.h>
#include <stdio.h>

static struct range range_of(const struct kv_range *r)
{
	return (struct range){
		.prefix = slice_of(r->prefix, r->prefix_len),
		.from = slice_of(r->from, r->from_len),
		.to = slice_of(r->to, r->to_len),
		.limit = r->limit,
		.reverse = r->reverse,
		.keys_only = r->keys_only,
	};
}

/* Keeps the cursor, whose bytes the next request would overwrite. */
static int keep_cursor(struct buf *kept, struct slice cursor)
{
	buf_clear(kept);
	buf_append_slice(kept, cursor);
	if (buf_failed(kept))
		return err_sys(ENOMEM, "cannot continue the scan");
	return 0;
}

static int report_damage(const char *key, const char *others)
{
	return err_set(
		KV_EDAMAGED,
		"the value of '%s' is damaged%s%s; run 'kv-serve --check' "
		"for details",
		key, others[0] != '\0' ? ", and so are those of" : "", others);
}

int client_damaged(const struct item *item)
{
	char text[KEY_TEXT_MAX];

	return report_damage(key_text(item->key, text), "");
}

int client_ask_any_type(kv *db, struct request *req, struct reply *reply)
{
	req->wants_parts = !req->range.keys_only;
	return client_ask(db, req, reply);
}

/* This is not sent to a server, which has a limit of its own. */
constexpr size_t DIRECTORY_REPLY_MAX = 64 << 20;

int client_get_some(kv *db, struct request *req, struct reply *reply)
{
	int r;

	for (;; req->nkeys /= 2) {
		req->reply_max = req->nkeys > 1 ? DIRECTORY_REPLY_MAX : 0;
		r = client_ask_any_type(db, req, reply);
		if (r != KV_ETOOBIG || req->nkeys <= 1)
			break;
	}
	return r == 0 && reply->nitems != req->nkeys
		       ? err_set(KV_EPROTO, "invalid reply to mget")
		       : r;
}

int client_get_string(kv *db, struct slice key, struct arena *memory,
		      struct item *item)
{
	struct request req = {.op = OP_GET,
			      .keys = &key,
			      .nkeys = 1,
			      .exact_deadlines = true};
	char text[KEY_TEXT_MAX];
	struct reply reply, kept;
	int r = client_ask(db, &req, &reply);

	if (r == KV_EDATA && err_cause() == CAUSE_WRONG_TYPE)
		return err_set(r, "'%s' holds a collection, not a string",
			       key_text(key, text));
	if (r != 0)
		return r;
	if (!reply_clone(&kept, &reply, memory))
		return err_set(KV_ENOMEM, "out of memory");
	*item = kept.items[0];
	item->key = key;
	return item->damaged ? client_damaged(item) : 0;
}

struct scan {
	unsigned flags;
	bool strings_only;
	client_item_fn *fn;
	int (*after_page)(void *arg);
	void *arg;
};

/* The other databases lie between keys of database 0, so no range excludes
 * them, and two scans would not share a snapshot. */
static bool is_wanted(const struct scan *s, const struct item *item)
{
	return (s->flags & SCAN_DATABASE_0) == 0 ||
	       !key_has_database(item->key);
}

/* The damaged keys that a scan has met. */
struct damage {
	char last[KEY_TEXT_MAX]; /* "": none */
	char others[ERR_TEXT_MAX / 2];
};

static void note_damage(struct damage *d, const struct item *item)
{
	size_t used = strlen(d->others), room = sizeof(d->others) - used;
	char text[KEY_TEXT_MAX];

	if (strcmp(key_text(item->key, text), d->last) == 0)
		return;
	if (d->last[0] != '\0' && strlen(d->last) + sizeof(" '' ...") <= room)
		snprintf(d->others + used, room, " '%s'", d->last);
	else if (d->last[0] != '\0' &&
		 (used == 0 || d->others[used - 1] != '.'))
		snprintf(d->others + used, room, " ...");
	snprintf(d->last, sizeof(d->last), "%s", text);
}

/* Hands out a page; damaged items are noted in `damage`. If
 * that is NULL, damaged items are handed out too. *left counts down the keys
 * that are still wanted. */
static int each_item(const struct reply *reply, const struct scan *s,
		     uint64_t *left, struct damage *damage)
{
	int r = 0;

	for (size_t i = 0; r == 0 && *left != 0 && i < reply->nitems; i++) {
		const struct item *item = &reply->items[i];

		if (!is_wanted(s, item))
			continue;
		*left -= item_is_last(item);
		if (!item->damaged || damage == NULL) {
			r = s->fn(s->arg, item);
			continue;
		}
		note_damage(damage, item);
	}
	return r;
}

/* Whether the scan's next page has to come from the same snapshot as this one,
 * and no earlier page did. */
static bool begins_snapshot(const struct request *req, const struct reply *page)
{
	const struct request next = {.op = OP_SCAN, .cursor = page->cursor};

	return page->cursor.len != 0 && !request_needs_connection(req) &&
	       (request_needs_connection(&next) || req->range.limit == 0 ||
		page->nitems < req->range.limit);
}

int client_next_page(struct client_pages *p)
{
	const bool is_first = p->cursor.len == 0;
	struct request req = {
		.op = OP_SCAN,
		.range = p->range,
		.has_range = true,
		.cursor = buf_slice(&p->cursor),
		.exact_deadlines = (p->flags & SCAN_EXACT) != 0,
		.reads_ahead = !is_first && p->range.limit == 0 &&
			       (p->flags & SCAN_INTERLEAVED) == 0,
	};
	kv *db = p->snapshot != NULL ? p->snapshot : p->db;
	int r = p->strings_only ? client_ask(db, &req, &p->page)
				: client_ask_any_type(db, &req, &p->page);

	if (r != 0)
		return r;
	if (is_first && p->snapshot == NULL &&
	    begins_snapshot(&req, &p->page) &&
	    (p->snapshot = client_bypass(db)) != NULL)
		return client_next_page(p);
	p->has_ended = p->page.cursor.len == 0;
	return keep_cursor(&p->cursor, p->page.cursor);
}

void client_end_pages(struct client_pages *p)
{
	kv_close(p->snapshot);
	buf_release(&p->cursor);
	*p = (struct client_pages){p->db, p->range, p->flags,
				   .strings_only = p->strings_only};
}

static int scan(kv *db, const struct range *range, const struct scan *s,
		struct damage *damage)
{
	struct client_pages p = {db, *range, s->flags,
				 .strings_only = s->strings_only};
	uint64_t left = range->limit != 0 ? range->limit : UINT64_MAX;
	/* The server would count the items that are left out. */
	bool sends_limit =
		range->limit != 0 && (s->flags & SCAN_DATABASE_0) == 0;
	int r = 0;

	while (r == 0 && !p.has_ended && left != 0) {
		p.range.limit = sends_limit ? left : 0;
		r = client_next_page(&p);
		if (r == 0)
			r = each_item(&p.page, s, &left, damage);
		if (r == 0 && s->after_page != NULL)
			r = s->after_page(s->arg);
	}
	client_end_pages(&p);
	return r;
}

static int scan_intact(kv *db, const struct range *range, const struct scan *s)
{
	struct damage d = {0};
	int r = scan(db, range, s, s->flags & SCAN_DAMAGED ? NULL : &d);

	return r == 0 && d.last[0] != '\0' ? report_damage(d.last, d.others)
					   : r;
}

int client_scan(kv *db, const struct range *range, unsigned flags,
		client_item_fn *fn, int (*after_page)(void *arg), void *arg)
{
	return scan_intact(db, range,
			   &(struct scan){flags, false, fn, after_page, arg});
}

int client_scan_key(kv *db, struct slice key, client_item_fn *fn, void *arg)
{
	struct range only = {.prefix = key};
	struct buf end = {0};
	int r;

	buf_append_slice(&end, key);
	buf_append_char(&end, '\0');
	if (key.len < KV_KEY_MAX)
		only.to = buf_slice(&end);
	r = buf_failed(&end) ? err_set(KV_ENOMEM, "out of memory")
			     : client_scan(db, &only, 0, fn, NULL, arg);
	buf_release(&end);
	return r;
}

int client_scan_keys(kv *db, const struct range *range, client_item_fn *fn,
		     void *arg)
{
	struct range keys = *range;

	keys.keys_only = true;
	return scan(db, &keys, &(struct scan){.fn = fn, .arg = arg}, NULL);
}

struct scan_call {
	kv_scan_fn *fn;
	void *arg;
};

static int call_scan_fn(void *arg, const struct item *item)
{
	const struct scan_call *call = arg;

	return call->fn(call->arg, item->key.data, item->key.len,
			item->value.data, item->value.len);
}

int kv_scan(kv *db, const struct kv_range *range, kv_scan_fn *fn, void *arg)
{
	struct scan_call call = {.fn = fn, .arg = arg};
	struct range r = range_of(range);

	return scan_intact(db, &r,
			   &(struct scan){.strings_only = true,
					  .fn = call_scan_fn,
					  .arg = &call});
}

int kv_count(kv *db, const struct kv_range *range, uint64_t *count)
{
	struct request req = {
		.op = OP_COUNT,
		.range = range_of(range),
		.has_range = true,
	};
	struct reply reply;
	int r = client_ask(db, &req, &reply);

	if (r != 0)
		return r;
	*count = reply.count;
	if (range->limit != 0 && *count > range->limit)
		*count = range->limit;
	return 0;
}
