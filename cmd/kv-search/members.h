/*
 * members.h - the names of members. A name is a path without its quotes and
 * escapes.
 */
#ifndef KV_SEARCH_MEMBERS_H
#define KV_SEARCH_MEMBERS_H

#include "base/buf.h"
#include "txn/where.h"

/* Appends the text between the quotes of a JSON string, decoded. */
void members_unescape(struct buf *out, struct slice text);
void members_name(struct buf *out, struct where_word path);

#endif
