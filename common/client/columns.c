/*
 * columns.c - an import into a directory leaves column caches for the first
 * query. This stands apart, so that other programs do not link that code.
 */
#include "client/client.h"
#include "client/transport.h"
#include "search/column/build.h"

/* It reads at most this many times what it has written. */
constexpr uint64_t READS_PER_WRITE = 6;

static void cache_columns(struct store *s)
{
	const struct secondary_home home = store_secondary_home(s);
	const uint64_t written = store_written_bytes(s);
	struct log_view *view;

	if (written < COLUMN_BYTES_MIN ||
	    log_view_open(&view, s, VIEW_LOG) != 0)
		return;
	column_build(&(struct column_order){
		.scope = &(struct scope){.view = view},
		.home = &home,
		.least = COLUMN_BYTES_MIN,
		.most = READS_PER_WRITE * written,
	});
	log_view_close(view);
}

void client_close_after_import(kv *db)
{
	if (db != nullptr)
		client_transport(db)->before_close = cache_columns;
	kv_close(db);
}
