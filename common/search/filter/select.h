/*
 * select.h - the documents that meet the conditions of a query.
 */
#ifndef SEARCH_SELECT_H
#define SEARCH_SELECT_H

#include "search/query/log_scan.h"

/* Sets s->selected, where some may be dead. KV_ENOMEM, the error of
 * scope_check(), KV_EDATA: a condition cannot be decided, or KV_EDAMAGED: a
 * value that had to be read is. Release it in any case. */
MUST_CHECK int select_documents(struct scope *s);
void select_release(struct scope *s);

/* Removes those that may not be results (struct filter). */
void select_results(const struct scope *s);
uint64_t select_count(const struct scope *s);

/* Instead of a selection, where s->scan is set: counts the results, and passes
 * each to `fn` after setting *part. Both may be NULL. KV_EDATA, or the
 * errors of scan_documents(). */
MUST_CHECK int select_scan(const struct scope *s, unsigned *part,
			   int (*fn)(void *arg, uint32_t doc), void *arg);

#endif
