/*
 * feed.h - reads a store's feed (store/feed.h), through a server or directly.
 */
#ifndef CLIENT_FEED_H
#define CLIENT_FEED_H

#include "store/feed.h"

/* Gets each chunk; it may use the kv. `h` is NULL if the server only showed
 * that it is alive. A result other than 0 ends the feed and is returned. */
typedef int client_chunk_fn(void *arg, const struct feed_header *h,
			    struct slice bytes);

/*
 * `cursor` is empty for a base. One connection is made, to the first server
 * from number `first` on that answers. A store in this process ends with 0
 * after FEED_CURRENT or FEED_ITEM_ENDS. KV_EUSAGE: the store or server has no
 * feed.
 */
int client_feed(kv *db, struct slice cursor, size_t first, client_chunk_fn *fn,
		void *arg);

/* See feed_note_backup(). A server keeps its history by size instead. */
void client_feed_confirm(kv *db, uint64_t version);

/* The number of servers to choose from; 1 for a store in this process. */
size_t client_feed_sources(kv *db);

#endif
