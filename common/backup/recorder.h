/*
 * recorder.h - appends what a feed (store/feed.h) or a change stream (stream.h)
 * delivers to an archive.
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

/* A chunk of a feed, which has bytes; or a change of a stream. */
struct recorder_step {
	struct feed_header header;
	struct slice bytes;
	const struct entry *entry; /* or NULL */
	uint64_t
		commit_ms; /* unless 0, a commit or a base ends, at this time */
};

static inline size_t recorder_step_size(const struct recorder_step *step)
{
	const struct entry *e = step->entry;

	return e != NULL ? e->key.len + entry_payload(e) : step->bytes.len;
}

struct recorder {
	struct archive *archive;
	struct summary last; /* of the newest file; its number is 0 if none */
	uint64_t base;	     /* the number of the base before it */
	bool continues;	     /* changes can follow that file */
	uint64_t replaced;   /* for summary.from of the next base */
	/* Values that the store could not supply, and that it has supplied
	 * later. */
	uint64_t damaged, repaired;

	/* The caller's. */
	uint64_t store_ms; /* the store's clock, lately; 0: unknown */
	bool is_strict;	   /* a damaged value in a commit is KV_EDAMAGED */

	/* The file that is being written, if volume.pack is set. */
	struct volume volume;
	struct sorter sorter;
	struct record_parser parser;
	uint64_t newest;      /* version of its entries */
	uint64_t bytes;	      /* that it has received */
	struct merger merger; /* a base's sorted pieces */
	struct pack *spool;   /* their file */
	uint64_t base_ms;  /* when a stream's base ended; 0: it is a feed's */
	bool has_position; /* volume.summary.to is valid */
	bool in_base;
};

/* Finds the end of the archive, which must be listed. If that is unusable, it
 * warns, and a base is next. */
[[nodiscard]] int recorder_init(struct recorder *r, struct archive *a);

/* The archive goes on with a base of the store that it was restored into. */
void recorder_change_store(struct recorder *r, uint64_t id);

/* KV_EDATA: the archive is another store's. An `id` of 0 is unknown. */
[[nodiscard]] int recorder_check_store(const struct recorder *r, uint64_t id);
int recorder_refuse_store(const struct recorder *r);

[[nodiscard]] int recorder_take(struct recorder *r,
				const struct recorder_step *step);

/* Adds to a commit that the file already has. */
[[nodiscard]] int recorder_add(struct recorder *r, const struct entry *e);

/* Whether the file has a base or commits; and whether it should end. */
bool recorder_has_news(const struct recorder *r);
bool recorder_is_full(const struct recorder *r);

/* Completes the file at its last position, if it has one. The store was still
 * there at `until_ms`, which may be 0. */
[[nodiscard]] int recorder_seal(struct recorder *r, uint64_t until_ms,
				uint64_t floor);

/* Enters the clocks' readings into a summary that has its until_ms. */
void recorder_read_clocks(const struct recorder *r, struct summary *s);

/* Discards the file. It also releases the recorder. */
void recorder_drop(struct recorder *r);

#endif
