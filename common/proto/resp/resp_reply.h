/*
 * resp_reply.h - the client's side of RESP: where a reply ends and what it is.
 * RESP2 and RESP3, any depth of aggregates up to a bound, any division of the
 * bytes into reads.
 *
 * Not hiredis, because the load generator must not be what is measured: of the
 * 840 instructions that a GET costs it there are 210 for the reply. The reader
 * of hiredis takes 320 with functions that allocate nothing, else 780.
 */
#ifndef PROTO_RESP_REPLY_H
#define PROTO_RESP_REPLY_H

#include "base/slice.h"

#include <stdint.h>
#include <sys/types.h>

struct resp_reply {
	char type; /* its first byte: + - : $ * _ , # ( ! = % ~ > */
	bool null;
	/* Of a string, status, error or number; of an aggregate the elements,
	 * which can be taken one after the other. */
	struct slice text;
	int64_t number; /* of an integer; of an aggregate: its elements */
};

/* Looks at the reply that `in` begins with. Returns its length in bytes and
 * *reply, whose text points into `in`; 0 if it is not all there yet; or
 * KV_EPROTO with err_text(). */
ssize_t resp_reply_take(struct slice in, struct resp_reply *reply);

/* The same, but of an aggregate it takes only the first line and sets `number`.
 * The caller takes the elements, to any depth. */
ssize_t resp_reply_take_head(struct slice in, struct resp_reply *reply);

#endif
