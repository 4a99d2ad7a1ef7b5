/*
 * token_floor.h - the token floor (ops/floor.h) of a store in Ceph.
 *
 * Tokens and generated keys are versions here, and a bucket's versions exceed
 * that of its head. So raising the floor raises all heads.
 *
 * No front end knows the highest version. A bucket only records that it has
 * issued a serial number, under FLOOR_KEY. If any has done so above the floor,
 * a dump gets a floor that is higher by FLOOR_DEFAULT.
 *
 * Threads: that of the layout. These wait, and use a bucket queue.
 */
#ifndef RADOS_TOKEN_FLOOR_H
#define RADOS_TOKEN_FLOOR_H

#include "coord/ceph/pool/bucket_queue.h"

/* The floor for a dump. */
int token_floor_read(struct layout *l, uint64_t *floor);

/* Idempotent. */
int token_floor_raise(struct layout *l, uint64_t floor);

#endif
