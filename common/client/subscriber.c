/*
 * subscriber.c - see subscriber.h. A reader does not wait for writers, so it
 * asks briefly, and goes on if that fails: its next run asks again.
 */
#include "client/subscriber.h"

#include "client/transport.h"
#include "fs/flags.h"
#include "store/store.h"

#define ASK_MS 250u

void subscriber_request_history(kv *db)
{
	const struct kv_options where = {.dir = client_directory(db),
					 .read_only = true,
					 .server_only = true,
					 .timeout_ms = ASK_MS};
	const struct request req = {.op = OP_FOLLOW,
				    .cursor = slice_str("now")};
	struct reply reply;
	kv *server;

	if (!client_transport(db)->is_snapshot ||
	    store_has_readers(embedded_store(client_transport(db))) ||
	    access(where.dir, W_OK) == 0 ||
	    !dir_has_flag(where.dir, DIR_ON_DEMAND) ||
	    kv_open(&server, &where) != 0)
		return;
	(void)client_ask(server, &req, &reply);
	kv_close(server);
}
