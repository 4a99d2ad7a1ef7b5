/*
 * reader.h - reads the records of kv-set --bulk, in any of its formats.
 *
 * Memory is bounded by the largest record. Functions return 0 or KV_E... with
 * err_text(), which names the input and the line.
 */
#ifndef LOAD_READER_H
#define LOAD_READER_H

#include "txn/request.h"

/* kv-set(1) describes them. */
enum input_format {
	INPUT_TSV,
	INPUT_RAW,
	INPUT_CSV,
	INPUT_ENV,
	INPUT_JSON,
	INPUT_OBJECT,
	INPUT_CONSUL,
	INPUT_ETCD,
	INPUT_NUL,
	INPUT_DUMP,
	INPUT_CHANGES,
	INPUT_REDIS,  /* has no name for input_format_parse(), */
	INPUT_FOLDER, /* nor has this */
	INPUT_FORMATS,
};

int input_format_parse(const char *name, enum input_format *out);

/* The arguments of a repeatable option. */
struct reader_words {
	const char **words;
	size_t n;
};

/* Which symbolic links in a folder are followed. */
enum folder_links : uint8_t {
	LINKS_INSIDE, /* those that stay in it; any other is an error */
	LINKS_FOLLOW, /* all but dangling ones and loops, which are skipped */
	LINKS_SKIP,
};

struct reader_options {
	enum input_format format;
	bool has_format; /* the user has stated it */
	/* Or the file's name has: see reader_choose_format(). */
	enum { NAMED_NOTHING, NAMED_FORMAT, NAMED_TSV, NAMED_JSON } named;
	bool force; /* loads what looks like a mistake */
	bool has_ttl, has_skip_lines;
	const char *prefix; /* for each key; or NULL */
	const char *strip;  /* taken off each key first; or NULL */
	const char *key_column, *value_column; /* of CSV and JSON; or NULL */
	const char *header;   /* the names for CSV that has none; or NULL */
	const char *encoding; /* see text_input.declared */
	bool ragged;	      /* rows of CSV may be short */
	char delimiter;	      /* of CSV or `flattens`; or 0 */
	bool unquoted;	      /* quotes in CSV are ordinary characters */
	bool flattens;	      /* members of nested objects become keys */
	const char *folder;   /* the directory for INPUT_FOLDER */
	enum folder_links links;
	const char *redis;    /* the address for INPUT_REDIS */
	unsigned timeout_ms;  /* of that server */
	uint64_t *redis_keys; /* reader_result() stores their number there */
	bool has_database;    /* keys go to that one instead of their own */
	unsigned database;
	struct reader_words types;     /* COLUMN=TYPE */
	struct reader_words skip_rows; /* labels of CSV rows */
	uint64_t skip_lines;	       /* at the start of CSV */
	void (*warn)(void);	       /* reports err_text(); or NULL */
};

/* Sets the format if `file` is a directory, or has a known extension. For .tsv
 * and .json, reader_open() then chooses by the contents. */
void reader_choose_format(struct reader_options *o, const char *file);

struct reader;
struct source;

/* Reads the start of the input. A dump is recognised in every format but
 * INPUT_NUL, and is copied to a spool file if it cannot be read twice. `fd`,
 * `name` and the options must outlive the reader. INPUT_REDIS uses no `fd`. */
int reader_open(struct reader **out, int fd, const char *name,
		const struct reader_options *options);
void reader_close(struct reader *r); /* NULL is allowed */

/* 1 and a record that is valid until the next call; 0 at the end; or KV_E...
 * A dump ends only if it is complete and its checksum matches. */
int reader_next(struct reader *r, struct change *out);

/* After the last record has been stored: an error if some were left out. */
int reader_result(const struct reader *r);

/* The input if it is a change stream, which has events (events.h) instead of
 * records, so that reader_next() must not be called; otherwise NULL. */
struct source *reader_changes(struct reader *r);

/* Whether keys contain @row, after the first reader_next(). */
bool reader_numbers_rows(const struct reader *r);

/* After that too: whether the input describes a state, as an environment file,
 * a JSON object, a sheet or a folder does. Other records are assignments. */
bool reader_is_document(const struct reader *r);

bool reader_is_dump(const struct reader *r);
/* A dump's token floor, after the first reader_next(). */
uint64_t reader_floor(const struct reader *r);
/* After that too: KV_EUSAGE if the dump's range lacks keys with that prefix. */
int reader_check_range(struct reader *r, const char *replace);
/* Starts a dump again. */
int reader_rewind(struct reader *r);

/* The line on which the last record starts; with INPUT_NUL, its number. */
uint64_t reader_line(const struct reader *r);
/* Sets err_text() to `what` at that line, and returns `code`. */
int reader_blame(const struct reader *r, uint64_t line, int code,
		 const char *what);

/* Bytes consumed so far: after decoding, and an estimate of those before. */
uint64_t reader_text_bytes(const struct reader *r);
uint64_t reader_input_bytes(const struct reader *r);

/* Has `fn` called before each read of the input, which may block. */
void reader_before_read(struct reader *r, void (*fn)(void *arg, int fd),
			void *arg);

#endif
