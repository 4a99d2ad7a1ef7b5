/*
 * print.h - what kv-get prints, as a stream: nothing here holds more than a
 * page of records, however large the store is.
 *
 * Each returns 0; KV_ENOTFOUND if the key, one of the keys, or anything in the
 * range is missing (what there is has been printed); or a code with
 * err_text().
 */
#ifndef CLIENT_PRINT_H
#define CLIENT_PRINT_H

#include "cli/out.h"
#include "cli/progress.h"
#include "cli/records.h"
#include "txn/request.h"

struct printer {
	kv *db;
	kv *later; /* a snapshot, for keys that expire while a pipe is read */
	struct out out;
	enum record_format format;
	unsigned scan_flags; /* SCAN_DATABASE_0; with keys_only, SCAN_DAMAGED */
	bool keys_only, values_only;
	bool has_bom;		/* before the header of CSV */
	bool counts_only;	/* with keys_only: nothing is printed */
	bool hides_database;	/* lines show keys by their names in it */
	bool opens_lazily;	/* a read comes before any output */
	bool reads_pipe;	/* for its keys */
	bool in_record;		/* the last part had `more` */
	uint64_t keys_expected; /* see struct request */
	uint64_t printed;	/* records */
	struct progress_line progress;
};

/* Opens p->db, and prints the header if the format has one. */
int print_open(struct printer *p, const struct kv_options *where);

/* Counts a record that is printed, and shows the progress. */
void print_count_record(struct printer *p);

/* The exact bytes, with a newline only on a terminal; or a collection as a line
 * of JSON. */
int print_value(struct printer *p, struct slice key);
int print_version(struct printer *p, struct slice key);

/* Seconds that the key has to live, rounded up; -1 if it stays. */
int print_ttl(struct printer *p, struct slice key);

/* A record for each key that there is, in the order given. */
int print_keys(struct printer *p, char *const *keys, size_t count);

/* The same, but it returns 0 if keys are missing. */
int print_existing(struct printer *p, struct slice *keys, size_t count);

/* print_keys() for the keys of that database on standard input. It opens the
 * store when it has the first of them, since their producer may have it open.
 */
int print_listed(struct printer *p, const struct kv_options *where,
		 unsigned database);

int print_range(struct printer *p, const struct range *range);

/* A dump: see dump.h. None is no failure. */
int print_dump(struct printer *p, const struct range *range);

/* Makes the output of print_commands() end within a command if the program is
 * interrupted. Call it before opening the store. */
void print_commands_begin(struct printer *p);

/* The same keys as Redis commands. KV_EDATA at the end if one had a vector. */
int print_commands(struct printer *p, const struct range *range);

/* How many keys are in the range; none is a number too. */
int print_count(struct printer *p, const struct range *range);

#endif
