/*
 * hints.h - tells a person at a terminal why a search may have gone wrong.
 */
#ifndef KV_SEARCH_HINTS_H
#define KV_SEARCH_HINTS_H

#include "client/client.h"

/* If the words look like a condition. */
void hint_at_where(const struct client_search *what);

/* After a search without matches: the condition that nothing meets, or what a
 * typo may have hidden. */
void hint_at_miss(kv *db, const struct client_search *what);

/* KV_EUSAGE if the query looks like a condition. */
int hint_refuse_comparison(const struct client_search *what);

#endif
