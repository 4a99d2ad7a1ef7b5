/*
 * train.h - trains a dictionary for compression, as background work.
 */
#ifndef STORE_TRAIN_H
#define STORE_TRAIN_H

#include "store/store.h"

struct training;

/* NULL: none is due. */
struct training *training_begin(struct store *s);
void training_run(struct training *t); /* any thread */
void training_end(struct store *s, struct training *t);

#endif
