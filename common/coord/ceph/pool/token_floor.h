/*
 * token_floor.h - the token floor (ops/floor.h) of a store in Ceph.
 *
 * Tokens and generated keys are versions here, and a bucket's versions exceed
 * that of its head. So raising the floor raises all heads.
 *
 * A write that issues a serial number moves its head up if that is FLOOR_STEP
 * behind, so the heads also bound all serial numbers. It leaves a mark under
 * FLOOR_KEY. Until a mark is above the loaded floor, dumps repeat that floor.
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
