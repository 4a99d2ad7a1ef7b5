/*
 * order.h - the selected documents in the order of a member, or of their keys.
 */
#ifndef SEARCH_ORDER_H
#define SEARCH_ORDER_H

#include "search/query/top.h"

/* Fills the top in its final order, with scores of 0. It uses up the selection,
 * which must hold only results. KV_EDATA: there is no meaningful order. Other
 * errors are those of select_documents(). */
[[nodiscard]] int order_selected(struct top *top);

#endif
