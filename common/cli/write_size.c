/*
 * write_size.c - see write_size.h.
 */
#include "cli/write_size.h"

#include "base/err.h"
#include "base/number.h"
#include "client/client.h"
#include "client/open.h"
#include "proto/json/json.h"
#include "txn/write_limit.h"

#include <inttypes.h>

/* A smaller write is not worth a round trip to learn the limit. */
constexpr uint64_t UNCHECKED_BYTES = 64 << 20;

/* The least that a store adds to a key. */
constexpr uint64_t KEY_OVERHEAD = 24;

/* UINT64_MAX if there is none, or it is not known: then the write decides. */
static uint64_t ask_line_max(const struct kv_options *where)
{
	struct reply reply;
	int64_t max = -1;
	kv *db = nullptr;

	/* A store that limits no number of keys limits no request size. */
	if (open_admit_item(where, JSON_LIST_MAX) != 0 &&
	    kv_open(&db, where) == 0 &&
	    client_ask(db, &(struct request){.op = OP_INFO}, &reply) == 0)
		for (size_t i = 0; i < reply.ninfo; i++)
			if (strcmp(reply.info[i].name, "line_max") == 0)
				(void)int_from_text(reply.info[i].text, &max);
	kv_close(db);
	return max > 0 ? (uint64_t)max : UINT64_MAX;
}

int write_size_add(struct write_size *w, const struct change *c)
{
	w->payload += c->key.len + c->value.len;
	if (c->kind == CHANGE_SET) /* a deletion may be dropped */
		w->on_disk += KEY_OVERHEAD + change_bytes(c);
	if (w->on_disk > WRITE_BYTES_MAX &&
	    open_admit_item(w->where, JSON_LIST_MAX) == 0)
		return write_refuse_size(w->remedy);
	if (w->payload <= UNCHECKED_BYTES || w->is_divided)
		return 0;
	if (w->line_max == 0)
		w->line_max = ask_line_max(w->where);
	return w->payload <= w->line_max
		       ? 0
		       : err_set(KV_ETOOBIG,
				 "the input is over the limit of %" PRIu64
				 " bytes, the server's --max-line%s",
				 w->line_max, w->remedy);
}
