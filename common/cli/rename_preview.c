/*
 * rename_preview.c - see rename_preview.h. ops/rename.c has the rules.
 */
#include "cli/rename_preview.h"

#include "base/err.h"
#include "cli/batch.h"
#include "cli/records.h"
#include "client/client.h"
#include "txn/database.h"

#include <stdlib.h>

struct preview {
	struct slice from, to;
	bool is_prefix;
	struct batch names; /* the new ones, in order */
	struct buf name;
};

/* 1 ends the scan. */
static int add_name(void *arg, const struct item *item)
{
	struct preview *p = arg;
	int r;

	if (!p->is_prefix && !slice_eq(item->key, p->from))
		return 1;
	buf_clear(&p->name);
	buf_append_slice(&p->name, p->to);
	buf_append_slice(&p->name, slice_from(item->key, p->from.len));
	r = buf_failed(&p->name) ? err_no_memory("the new names")
				 : client_check_key(buf_slice(&p->name));
	return r != 0 ? r
		      : batch_add(&p->names,
				  &(struct change){.key = buf_slice(&p->name)});
}

/* A key with the old prefix makes way. */
static int refuse_if_taken(void *arg, const struct item *item)
{
	const struct preview *p = arg;
	const struct change c = {.key = item->key};
	char text[KEY_TEXT_MAX];

	if (slice_cmp(item->key, p->names.changes[p->names.count - 1].key) > 0)
		return 1;
	if ((p->is_prefix && slice_has_prefix(item->key, p->from)) ||
	    bsearch(&c, p->names.changes, p->names.count, sizeof(c),
		    change_by_key) == nullptr)
		return 0;
	return err_set(KV_ECONDITION, "'%s' exists", key_text(item->key, text));
}

static int print_names(const struct preview *p, struct out *out)
{
	struct slice from;
	int r = 0;

	(void)key_database(p->from, &from);
	for (size_t i = 0; r == 0 && i < p->names.count; i++) {
		struct slice name = p->names.changes[i].key;

		record_escape(&out->buf, from);
		record_escape(&out->buf, slice_from(name, p->to.len));
		buf_append_char(&out->buf, '\t');
		(void)key_database(name, &name);
		record_escape(&out->buf, name);
		buf_append_char(&out->buf, '\n');
		r = out_step(out);
	}
	return r;
}

int rename_preview(kv *db, const struct request *req, struct out *out,
		   uint64_t *count)
{
	struct preview p = {req->changes[0].key, req->changes[1].key,
			    .is_prefix = req->has_range};
	struct range range = {.prefix = p.from, .whole = p.is_prefix};
	int r = slice_eq(p.from, p.to)
			? err_set(KV_EUSAGE,
				  "the old and the new name are the same")
			: client_scan_keys(db, &range, add_name, &p);

	if (r >= 0 && p.names.count != 0 &&
	    req->changes[1].condition == KV_IF_ABSENT) {
		range.prefix = p.to;
		range.from = p.names.changes->key;
		r = client_scan_keys(db, &range, refuse_if_taken, &p);
	}
	if (client_blocks_writers(db))
		out_hold(out);
	if (r >= 0)
		r = print_names(&p, out);
	*count = p.names.count;
	batch_release(&p.names);
	buf_release(&p.name);
	return r;
}
