/*
 * row_key.h - keys that are made of several cells, or of a row's number.
 */
#ifndef SHEET_ROW_KEY_H
#define SHEET_ROW_KEY_H

#include "base/buf.h"
#include "txn/name.h"

#define ROW_KEY_NUMBER "@row"

/* Takes the first name off a list with commas. After the last, list->data is
 * NULL. */
struct slice row_key_next_name(struct slice *list);

/* Appends a cell, and unless it is the last, a colon. Such a cell has its own
 * ':' and '%' percent-encoded, so different cells give different keys. */
void row_key_add(struct buf *key, struct slice cell, bool is_last);
/* The same for a row's number, with leading zeros so that keys sort. */
void row_key_add_number(struct buf *key, uint64_t row, bool is_last);

#endif
