/*
 * builder.h - turns a batch of values into a part of one chunk, in memory.
 *
 * After an error, a builder can only be freed.
 */
#ifndef SEARCH_BUILDER_H
#define SEARCH_BUILDER_H

#include "search/index/writer.h"

struct builder;

/* The view must stay open until the builder is finished. `wants` has
 * INDEX_WORDS and index_member() bits. KV_ENOMEM. */
[[nodiscard]] int builder_new(struct builder **out,
			      const struct part_setup *setup,
			      const struct log_view *view, uint64_t wants);
void builder_free(struct builder *b); /* NULL is allowed */

bool builder_is_full(const struct builder *b);

/* Adds the item at that offset of the extent that is being read. KV_ENOMEM. */
[[nodiscard]] int builder_add(struct builder *b, const struct stored_item *item,
			      uint64_t offset);
/* Those bytes of that extent could not be read. */
void builder_add_hole(struct builder *b, uint64_t from, uint64_t to);
/* Ends that extent; the builder fills in `first` and `left_out`. KV_ENOMEM. */
[[nodiscard]] int builder_end_extent(struct builder *b, const struct extent *x);

[[nodiscard]] int builder_finish(struct builder *b, uint64_t order,
				 struct part **out);

#endif
