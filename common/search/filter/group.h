/*
 * group.h - counts the selected documents by the values of members.
 */
#ifndef SEARCH_GROUP_H
#define SEARCH_GROUP_H

#include "search/query/answer.h"

/* Answers search_query.count_by, sum and summaries. The selection must hold
 * only results. KV_ETOOBIG, KV_EDATA, or the errors of select_documents(). */
[[nodiscard]] int group_selected(const struct scope *s, struct answer *a);

#endif
