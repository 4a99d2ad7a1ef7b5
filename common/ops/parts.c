/*
 * parts.c - see parts.h.
 */
#include "ops/parts.h"

#include "base/err.h"
#include "types/export.h"

bool parts_are_wanted(struct txn *t, const struct request *req,
		      const struct item *head)
{
	char text[KEY_TEXT_MAX];

	if (!req->wants_parts)
		t->failed = err_cause_set(
			CAUSE_WRONG_TYPE, KV_EDATA,
			"'%s' holds a %s, and this client reads only strings: "
			"use the kv-get of this server's release",
			key_text(head->key, text), type_name(item_type(head)));
	return req->wants_parts;
}

struct only_part {
	struct txn *txn;
	struct slice bytes;
};

static bool keep(void *arg, struct slice part, struct slice next)
{
	struct only_part *only = arg;

	(void)next;
	only->bytes = txn_copy(only->txn, part);
	return true;
}

bool parts_replace_head(struct txn *t, const struct request *req,
			struct slice key, struct item *item)
{
	struct only_part only = {.txn = t};
	struct exporter x;

	item->key = key;
	if (item_is_chunked(item))
		return txn_load_string(t, item);
	if (!parts_are_wanted(t, req, item) ||
	    !export_begin(&x, t, item, slice_of(NULL, 0), keep, &only))
		return false;
	if (x.collection.generation == 0)
		collection_scan(&x.collection, &x.entries, export_entry, &x);
	else if (!buf_failed(&x.bytes))
		part_set_more(x.bytes.data);
	if (!export_end(&x))
		return false;
	item->value = only.bytes;
	item->typed = false;
	item->part = true;
	return true;
}
