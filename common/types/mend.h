/*
 * mend.h - makes a collection consistent after some of its writes were lost.
 */
#ifndef TYPES_MEND_H
#define TYPES_MEND_H

#include "types/collection.h"

/* Derives the head from the entries that exist, and a sorted set's order from
 * its scores. Changes nothing if they agree; the caller saves. It visits every
 * entry of a list or a sorted set. */
void collection_mend(struct collection *c);

#endif
