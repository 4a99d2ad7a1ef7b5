/*
 * kv-lock_list.c - the output of kv-lock --list.
 */
#include "kv-lock_parts.h"

#include "cli/records.h"
#include "client/client.h"
#include "ops/ops.h"

#include <inttypes.h>

/* Locks in one reply; a request for all would delay other clients. */
#define PAGE 1000u

/* The host and the process ID. A client of the protocol may send any bytes, so
 * only the first tab separates columns. */
static void print_holder(struct buf *out, struct slice holder)
{
	const char *tab = memchr(holder.data, '\t', holder.len);

	if (tab != NULL) {
		size_t host = (size_t)(tab - holder.data);

		record_escape(out, slice_of(holder.data, host));
		buf_append_char(out, '\t');
		holder = slice_of(tab + 1, holder.len - host - 1);
	}
	record_escape(out, holder);
}

static void print_lock(struct buf *out, const struct item *item)
{
	struct lock_facts facts = lock_read(item->value);
	time_t since = (time_t)(facts.since_ms / 1000);
	const char *last =
		facts.holder.len != 0
			? memrchr(facts.holder.data, '\t', facts.holder.len)
			: NULL;
	char text[sizeof("2026-12-17T06:01:25Z")];
	struct tm tm;

	if (last != NULL) /* what makes it unique is nobody's business */
		facts.holder.len = (size_t)(last - facts.holder.data);
	if (facts.holder.len == 0) /* a job that failed */
		facts.holder = slice_str("-\t-");
	gmtime_r(&since, &tm);
	strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &tm);
	record_escape(out, item->key);
	buf_printf(out, "\t%" PRIu64 "\t", item->version);
	print_holder(out, facts.holder);
	buf_printf(out, "\t%s\n", text);
}

/* Prints the locks after `last`, which becomes the last name printed. Returns
 * how many there were. */
static size_t print_page(const struct reply *reply, struct buf *last,
			 struct buf *out, int *damage)
{
	size_t n = 0;

	for (size_t i = 0; i < reply->nitems; i++) {
		const struct item *item = &reply->items[i];

		if (slice_cmp(item->key, buf_slice(last)) <= 0)
			continue;
		if (item->damaged)
			*damage = client_damaged(item);
		else
			print_lock(out, item);
		buf_clear(last);
		buf_append_slice(last, item->key);
		n++;
	}
	return n;
}

int lock_list(kv *db, struct slice prefix, struct buf *out)
{
	struct request req = {
		.op = OP_LOCKS,
		.range = {.prefix = prefix, .limit = PAGE},
	};
	struct reply reply;
	struct buf last;
	int damage = 0, r = client_ask(db, &req, &reply);

	if (r == KV_EDATA) { /* an older server has no pages */
		req.range.limit = 0;
		r = client_ask(db, &req, &reply);
	}
	if (r == 0 && reply.nitems == 0)
		return KV_ENOTFOUND;
	buf_init(&last);
	while (r == 0 && print_page(&reply, &last, out, &damage) != 0 &&
	       reply.nitems == req.range.limit) {
		req.range.from = buf_slice(&last);
		r = buf_failed(&last) ? txn_no_memory()
				      : client_ask(db, &req, &reply);
	}
	buf_release(&last);
	return r != 0 ? r : damage;
}
