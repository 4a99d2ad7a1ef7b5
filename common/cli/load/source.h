/*
 * source.h - what the parsers of the input formats share: the text, the
 * position in it, and messages that name that position.
 */
#ifndef LOAD_SOURCE_H
#define LOAD_SOURCE_H

#include "base/algo/hash_index.h"
#include "base/arena.h"
#include "base/err.h"
#include "base/text.h"
#include "cli/lines.h"
#include "cli/load/reader.h"
#include "cli/sheet/csv_rows.h"

#include <sys/types.h>

/* The largest record, if each byte is written as six (\u001f). */
#define RECORD_MAX (6 * ((size_t)KV_KEY_MAX + KV_VALUE_MAX) + 1024)

/* Each is given at most once. None may stand for a wrong result. */
enum warning {
	WARN_NOT_TEXT,
	WARN_HEADER,
	WARN_SPACES,
	WARN_EXPIRED,
	WARN_DROPPED,
	WARN_DUPLICATE,
	WARN_TOTALS,
	WARN_NAMES,
};

struct source {
	struct text_input in;
	const struct reader_options *options;
	struct arena arena; /* for one record */
	struct buf key;	    /* of source_place_key() */
	uint64_t lines;	    /* consumed */
	uint64_t line;	    /* the one that messages name */
	uint64_t records;   /* returned */
	unsigned database;  /* of the last one in the input */
	unsigned warned;
	bool numbers_rows;	/* keys contain the number of their record */
	bool has_rows;		/* records are rows, so no key may repeat */
	bool is_sheet;		/* CSV with the names of its columns */
	bool is_checked;	/* a first pass has found that none does */
	struct hash_index seen; /* the halves of the hashes of keys */

	off_t start;	 /* of the input in its file; negative for a pipe */
	bool is_spooled; /* `in` reads a copy, which the reader closes */
	uint64_t lines_before; /* that copy */
};

/* A parser. Its state starts as zeros. next() is as reader_next(). */
struct format {
	size_t state_size;
	int (*next)(struct source *s, void *state, struct change *out);
	void (*release)(void *state); /* or NULL */
};

extern const struct format format_tsv, format_raw, format_nul, format_csv,
	format_env, format_json, format_object, format_consul, format_etcd;

/* Both return `code`; 0 is a warning. The arguments may include err_text(). */
int source_fail(const struct source *s, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
int source_fail_at(const struct source *s, uint64_t line, int code,
		   const char *what);
int source_too_long(const struct source *s);
int source_no_memory(const struct source *s);

void source_warn(struct source *s, enum warning kind, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

static inline bool source_has_warned(const struct source *s, enum warning kind)
{
	return (s->warned >> kind & 1) != 0;
}

/* The next line, without its end or a byte order mark, which files that were
 * concatenated have: 1, 0 at the end of the input, or KV_E... */
int source_line(struct source *s, struct slice *line);

/* The same, but it skips lines of only spaces or only tabs. */
int source_filled_line(struct source *s, struct slice *line);

/* Applies the prefix and the database of the options. The key lasts until the
 * next call. */
int source_place_key(struct source *s, struct slice *key);

/* 1 if the key was passed before, 0, or KV_ENOMEM. */
int source_has_seen(struct source *s, struct slice key);
/* KV_EDATA for a row with such a key, unless the options force it. */
int source_check_unique(struct source *s, struct slice key);

/* Consumes n unread bytes, and counts their lines. */
void source_skip(struct source *s, size_t n);

/* Prepares for source_rewind(), by copying the rest of a pipe to a temporary
 * file. `what` names the input in errors.
 * `may_use_memory` applies if that file cannot be written. */
int source_keep(struct source *s, const char *what, bool may_use_memory);
int source_rewind(struct source *s);

/* Refuses what is not UTF-8 text, for formats that cannot hold other bytes. */
int source_require_text(const struct source *s, struct slice text);

/* The start of the user's text, escaped for a message. */
#define EXCERPT_MAX 168u
const char *excerpt(struct slice text, char room[EXCERPT_MAX]);

/* Whether it is a word that usually names a column. */
bool is_column_name(struct slice s);
/* Both, but not "name" and "Name", which are a key and its label. */
bool are_column_names(struct slice a, struct slice b);

/* The same but for spaces around `s` and the case of ASCII letters. */
bool slice_is_word(struct slice s, const char *word);

#endif
