/*
 * access.h - looking keys up.
 */
#ifndef STORE_ACCESS_H
#define STORE_ACCESS_H

#include "store/demand/demand.h"

/* Where the key directory has a key, also in the middle of a stepped write. */
static inline bool store_find(const struct store *s, struct slice key,
			      location *l)
{
	return keydir_get(&s->keys, key, l);
}

/* The live item of a system key; KV_ENOTFOUND (without a text)
 * if there is none or it has expired; KV_EDAMAGED. *seq as in store_item(). */
[[nodiscard]] int store_find_system(struct store *s, struct slice key,
				    location *l, struct stored_item *item,
				    uint64_t *seq);
/* The same for a client's key, whether it has expired or not. */
[[nodiscard]] int store_look_up(struct store *s, struct slice key, location *l,
				struct stored_item *item, uint64_t *seq);

/* chunked.c: the value that a chunked string had with that head, which has been
 * applied. KV_ENOTFOUND: later writes have made it unknown. KV_EDAMAGED. */
[[nodiscard]] int store_chunked_value(struct store *s, struct slice head,
				      struct buf *out);

/* hint.c: store_hint() into `h`; and where the key was then and therefore still
 * is, if it is one of those. */
void hints_fill(struct hints *h, const struct store *s,
		const struct slice *keys, size_t n, bool values);
[[nodiscard]] bool hints_find(struct hints *h, const struct store *s,
			      struct slice key, location *l);

static inline bool store_find_hinted(struct store *s, struct slice key,
				     location *l)
{
	return s->commit.steps == NULL && hints_find(&s->keys.hints, s, key, l);
}

/* Where key i of the last store_hint() is. False: not known. */
bool store_hinted_at(const struct store *s, unsigned i, location *l);
/* Hints at an item that the walk will reach soon. */
void store_hint_ahead(const struct view_walk *w);

/* live/secondary.c: the attached index, or NULL; a search of it in place, whose
 * results last until store_forget_search(). */
struct secondary *store_secondary(const struct store *s);
[[nodiscard]] int store_search(struct store *s,
			       const struct search_query *query,
			       struct search_result *result);
void store_forget_search(struct store *s);
/* Where the searches of requests wait for a thread; NULL: they run in place. */
void store_set_searches(struct store *s, struct search_queue *q);
struct search_queue *store_searches(const struct store *s);

void store_report(struct store *s, struct txn_stats *stats);

#endif
