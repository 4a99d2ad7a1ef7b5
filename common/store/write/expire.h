/*
 * expire.h - expiry of a single key, ahead of its turn in store_expire().
 */
#ifndef STORE_EXPIRE_H
#define STORE_EXPIRE_H

#include "store/write/write.h"

/* Logs a tombstone if the key has expired. Only where store_expire() has just
 * removed keys. False: the tombstone cannot be written. */
bool store_expire_key(struct store *s, struct slice key);

#endif
