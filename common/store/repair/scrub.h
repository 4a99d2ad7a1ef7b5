/*
 * scrub.h - reading everything again, a little at a time, so
 * that what a disk has lost is found while somebody still has it.
 *
 *	job = store_scrub_begin(s);	owner: the next piece, if it is due
 *	store_scrub_run(job);		anywhere: reads it
 *	store_scrub_end(s, job);	owner: mends or notes what is damaged
 *
 * It reads the disk past the page cache. What is damaged there and whole in the
 * cache is written anew at once; of the rest the live items are noted, as if
 * somebody had asked for them: see store_damaged().
 *
 * Segments are read one after the other, up to what is on disk of the newest.
 * The files of the secondary index follow.
 */
#ifndef STORE_SCRUB_H
#define STORE_SCRUB_H

#include "store/store.h"

struct store_scrub;

/* NULL: nothing is due (scrub_pace.h), or one is under way. */
struct store_scrub *store_scrub_begin(struct store *s);
void store_scrub_run(struct store_scrub *job);
/* True: it saves or rebuilds what the disk lost, as err_text() says. */
bool store_scrub_end(struct store *s, struct store_scrub *job);

#endif
