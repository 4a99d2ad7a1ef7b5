/*
 * flush.h - for an event loop; see store.h for the rest.
 */
#ifndef STORE_FLUSH_H
#define STORE_FLUSH_H

#include "store/store.h"

/* Whether it begins a segment file, which may have to be filled with zeros. */
bool store_flush_opens_file(const struct store_flush *job);

#endif
