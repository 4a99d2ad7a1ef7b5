/*
 * name.h - which keys belong to a name, such as that of a queue.
 *
 * A name that ends in punctuation, or is empty, is a prefix. A bare name ends
 * in a letter or digit, and covers only itself and its numbered keys:
 *
 *	name	covers			but not
 *	job:	job:1, job:x:y
 *	job	job, job17, jobSERIAL	job:1, job-config, jobless
 *	job1	job1SERIAL		job10SERIAL
 */
#ifndef TXN_NAME_H
#define TXN_NAME_H

#include "base/slice.h"

#include <stdint.h>

/* The length of the serial number at the end of a generated key. */
#define SERIAL_DIGITS 16u

/* The same for the number of a row that an import has numbered. */
#define ROW_KEY_DIGITS 10u

/* Before a serial number, '~' or this (U+10FFFF) sorts it after other keys. */
#define LAST_CHARACTER "\xf4\x8f\xbf\xbf"

bool name_is_bare(struct slice name);

/* `key` begins with `name` in all of these. `issued` is the store's token floor
 * (ops/floor.h): a higher number, such as a time, is no serial number. */
#define ISSUED_UNKNOWN UINT64_MAX
bool name_covers(struct slice name, struct slice key, uint64_t issued);

/* Whether a command that replaces or renames the name may take the key. Unlike
 * a queue, a name that ends in a digit owns further digits only if they are a
 * serial number, or the number of a sheet's row. */
bool name_owns(struct slice name, struct slice key);

/* Whether a worker on the queue runs the key: the name covers it, and it is no
 * generated key of a nested queue, as print:colour:SERIAL is in print:. */
bool name_has_job(struct slice queue, struct slice key, uint64_t issued);

/* For a key that is no job: a prefix of it whose keys a scan can skip, because
 * they are numbered alike or have another name. Empty if there is none. */
struct slice name_foreign_range(struct slice queue, struct slice key);

size_t name_trailing_digits(struct slice s);

#endif
