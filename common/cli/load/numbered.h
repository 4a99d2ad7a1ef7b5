/*
 * numbered.h - keeps an import from overwriting the rows of another, since each
 * numbers its rows from 1.
 */
#ifndef LOAD_NUMBERED_H
#define LOAD_NUMBERED_H

#include "kv.h"
#include "txn/request.h"

/* Drops the rows that the store has already from the request, unless they are
 * to expire. KV_EDATA: it has another value for one of their keys, or rows
 * after those that `end` the input. */
int numbered_check(kv *db, struct request *req, bool end);

/* KV_EDATA, if the request then fails its condition at that key. */
int numbered_refuse_race(struct slice key);

#endif
