/*
 * cmd_stream.h - what the files of the stream commands share.
 */
#ifndef PROTO_RESP_CMD_STREAM_H
#define PROTO_RESP_CMD_STREAM_H

#include "proto/resp/types/elements.h"
#include "types/stream.h"

/* Approximate trimming removes whole blocks of this many entries, which is the
 * default size of a node of Redis's radix tree. */
#define STREAM_BLOCK 100u

/* cmd_stream_read.c */
command_fn cmd_xrange, cmd_xrevrange, cmd_xread, cmd_xinfo_stream;

/* The words of XREAD and XREADGROUP. */
struct stream_reading {
	uint64_t count; /* of each stream, at most */
	bool blocks, no_ack;
	struct slice group, consumer; /* NULL: not given */
	struct call_wait wait; /* its keys are the streams; the IDs follow */
};

/* These two return false if the error has been written. */
bool call_stream_reading(struct call *c, struct stream_reading *r);
/* Word i as the inclusive start or end of a range. */
bool call_stream_bound(struct call *c, size_t i, bool is_start,
		       struct stream_id *id);

/* Reads "-" or "+". */
bool stream_id_of_end(struct slice word, struct stream_id *id);

void resp_stream_entry(struct buf *out, struct stream_id id,
		       struct slice value);
void resp_named_number(struct buf *out, const char *name, uint64_t value);

/* "MS-SEQ", or "MS" with default_seq; false: the error has been written. */
bool call_stream_id(struct call *c, struct slice word, uint64_t default_seq,
		    struct stream_id *id);

/* call_open() for a stream that must exist. */
bool call_open_existing_stream(struct call *c, struct collection *s,
			       struct slice key);

void resp_stream_id(struct buf *out, struct stream_id id);

#endif
