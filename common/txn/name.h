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

/* After a queue's prefix, this sorts a job before those with serial numbers. */
#define FIRST_MARK "!"

bool name_is_bare(struct slice name);

/* Whether it has a letter or a digit, as the name of a nested queue does. */
bool name_has_word(struct slice name);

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

struct queue_names {
	struct slice prefix, dead;
	bool nested; /* the jobs of nested queues count too */
	uint64_t issued;
};

#define DEAD_PREFIX "dead:" /* before the queue's, by default */

static inline bool queue_has_default_dead(const struct queue_names *q)
{
	return slice_has_prefix(q->dead, slice_str(DEAD_PREFIX)) &&
	       slice_eq(slice_from(q->dead, strlen(DEAD_PREFIX)), q->prefix);
}

/* Whether a key that begins with q->dead is a dead letter of the queue. Under a
 * bare name, mail:!urgent becomes failed!urgent. Only its state (ops/job.h)
 * then tells it from a key like failed-config. */
enum letter { LETTER_NO, LETTER_YES, LETTER_IF_MARKED };
enum letter name_letter(const struct queue_names *q, struct slice key);

/* For a key that is no job: a prefix of it whose keys a scan can skip, because
 * they are numbered alike or have another name. Empty if there is none. */
struct slice name_foreign_range(struct slice queue, struct slice key);

size_t name_trailing_digits(struct slice s);

#endif
