/*
 * redis_value.h - reads the value of one Redis key in pages, and divides the
 * pages of a collection into parts (types/part.h).
 */
#ifndef LOAD_REDIS_VALUE_H
#define LOAD_REDIS_VALUE_H

#include "cli/load/redis_link.h"
#include "types/part.h"

/* Starts as zeros but for the name. Release `cursor`. */
struct redis_value {
	struct slice name;
	enum value_type type;
	bool begun;		    /* a part has been made */
	bool more;		    /* there is another page */
	size_t count;		    /* elements to ask for */
	size_t element_bytes;	    /* their mean size in the last page */
	struct buf cursor;	    /* of a scan, or a stream's next ID */
	uint64_t index;		    /* of a list's next element */
	uint64_t anchor;	    /* the hash of the element before it */
	struct stream_state stream; /* the caller fills it in */
};

/* Goes to the first page. If the value has been read before, that page is large
 * enough for most lists to be read atomically. */
void redis_value_rewind(struct redis_value *v, enum value_type type);

/* Queues the command for the next page. */
void redis_value_ask(const struct redis_value *v, struct redis_link *l);

enum redis_page {
	REDIS_PAGE_OK,
	REDIS_PAGE_SHIFTED, /* the list has moved since the last page */
	REDIS_PAGE_INVALID,
};

/* Takes the reply for a collection and advances. *elements points into it. */
enum redis_page redis_value_take(struct redis_value *v, struct resp_reply reply,
				 bool is_kvrocks, struct resp_reply *elements);

/* Replaces `out` with a part of the first elements, and takes them off the
 * array. Sets *too_large if it skips one that kv cannot hold. False: they are
 * malformed. Check buf_failed(out). */
bool redis_value_part(struct redis_value *v, struct resp_reply *elements,
		      struct buf *out, bool *too_large);

/* ---- a stream's consumer groups, in parts after those of its entries ---- */

/* Starts as zeros. */
struct redis_groups {
	bool has_list;
	struct buf bytes;	/* of the reply to XINFO GROUPS */
	struct resp_reply list; /* the groups that are left */
	struct slice group;	/* whose pending entries are next; or NULL */
	struct stream_id from;
};

/* Replaces `out` with the next part, and returns 1; 0 after the last, or
 * KV_E... After a refusal, which is then in *reply, it also returns 0. The
 * link's queue must be empty. */
int redis_groups_next(struct redis_groups *g, struct redis_link *l,
		      const struct redis_value *stream, struct buf *out,
		      struct resp_reply *reply);

/* Leaves zeros. */
void redis_groups_release(struct redis_groups *g);

#endif
