/*
 * recorder.h - appends what a feed (store/feed.h) delivers to an archive.
 *
 * Functions return 0 or KV_E... with err_text(). After a failure, call
 * recorder_drop(): the archive then ends with its last complete file.
 */
#ifndef BACKUP_RECORDER_H
#define BACKUP_RECORDER_H

#include "backup/archive.h"
#include "backup/records.h"

/* A commit has no time, or the archive has lost its end. */
#define RECORDER_NEEDS_BASE KV_EFORMAT

struct recorder {
	struct archive *archive;
	struct summary last; /* of the newest file; its number is 0 if none */
	uint64_t base;	     /* the number of the base before it */
	bool continues;	     /* changes can follow that file */
	uint64_t damaged;    /* values that the store could not supply */

	/* The file that is being written, if volume.pack is set. */
	struct volume volume;
	struct sorter sorter;
	struct record_parser parser;
	uint64_t newest;      /* version of its entries */
	uint64_t bytes;	      /* that it has received */
	struct merger merger; /* a base's sorted pieces */
	struct pack *spool;   /* their file */
	bool has_position;    /* volume.summary.to is valid */
	bool in_base;
};

/* Finds the end of the archive, which must be listed. If that is unusable, it
 * warns, and a base is next. */
MUST_CHECK int recorder_init(struct recorder *r, struct archive *a);

/* KV_EDATA: the archive is another store's. An `id` of 0 is unknown. */
MUST_CHECK int recorder_check_store(const struct recorder *r, uint64_t id);

MUST_CHECK int recorder_take(struct recorder *r, const struct feed_header *h,
			     struct slice bytes);

/* Whether the file has a base or commits; and whether it should end. */
bool recorder_has_news(const struct recorder *r);
bool recorder_is_full(const struct recorder *r);

/* Completes the file at its last position, if it has one. The store was still
 * there at `until_ms`, which may be 0. */
MUST_CHECK int recorder_seal(struct recorder *r, uint64_t until_ms,
			     uint64_t floor);

/* Discards the file. It also releases the recorder. */
void recorder_drop(struct recorder *r);

#endif
