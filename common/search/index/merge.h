/*
 * merge.h - merges parts into one, in short steps, and leaves out the documents
 * that can never be live again.
 *
 * Besides the writer's, it needs 4 bytes of memory per document and the
 * occurrences of one term in one chunk.
 */
#ifndef SEARCH_MERGE_H
#define SEARCH_MERGE_H

#include "search/index/writer.h"

#define MERGE_INPUTS 16u

struct part_merge;

/* The inputs must be durable in the view, and outlive the merge. The view is
 * needed while part_merge_needs_view(). KV_ENOMEM. */
[[nodiscard]] int part_merge_new(struct part_merge **out,
				 const struct part_setup *setup,
				 struct part *const *inputs, unsigned n,
				 const struct log_view *view);
/* Before the first step: writes a file instead of to memory. It fails as
 * output_to_file() does, and the merge then remains one to memory. */
[[nodiscard]] int part_merge_to_file(struct part_merge *m);

/* Works for some tens of milliseconds. *out is NULL until the merge is done.
 * KV_EDAMAGED: an input is; KV_ENOMEM, or the error of writing. */
[[nodiscard]] int part_merge_step(struct part_merge *m, struct part **out);
bool part_merge_needs_view(const struct part_merge *m);
void part_merge_free(struct part_merge *m); /* NULL is allowed */

#endif
