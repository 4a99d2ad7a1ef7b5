/*
 * commands_write.h - records as Redis commands, for redis-cli --pipe.
 */
#ifndef CLI_COMMANDS_WRITE_H
#define CLI_COMMANDS_WRITE_H

#include "base/buf.h"
#include "txn/request.h"

/* Appends the commands that replace the item's key, or continue its collection.
 * *db is the database that is selected, 0 at first. A vector is left out. */
void commands_write(struct buf *out, const struct item *item, unsigned *db);

#endif
