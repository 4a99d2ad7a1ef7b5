/*
 * options.h - command-line options. One row defines an option: the parser and
 * --help are made from the rows, and the shell completions from --help.
 *
 *	const struct option_row rows[] = {
 *		{"limit", 'n', "N", "at most N records", .number = &job->limit,
 *		 .min = 1},
 *		{0},
 *	};
 *
 *	options_add(&o, rows, job);
 *	options_add_client(&o, &job->where, NULL);
 *	options_parse(&o, argc, argv);
 */
#ifndef CLI_OPTIONS_H
#define CLI_OPTIONS_H

#include "base/slice.h"
#include "kv.h"

#include <stdlib.h>

/* How a number is written; see base/parse.h. */
enum option_unit {
	OPTION_COUNT,
	OPTION_SIZE,
	OPTION_SECONDS, /* durations: the unit of a plain number. */
	OPTION_MS,	/* Both are stored in milliseconds. */
};

struct option_row {
	const char *name; /* NULL: `help` is printed as it is */
	char letter;	  /* or 0 */
	const char *arg;  /* its name in the help; NULL: it takes none */
	const char *help; /* NULL: it is not shown */

	/* What it does: any of these, in this order. */
	bool *given;
	const char **text;
	struct slice *slice;
	struct slice *second; /* it takes one more word */
	char ***rest;	      /* the argument and all words after it */
	uint64_t *number;
	size_t *bytes;
	unsigned *small;
	/* With the argument, or NULL. 0, or KV_E... with err_text(). */
	int (*take)(void *context, const char *arg);

	enum option_unit unit;
	int64_t min, max; /* of a number; a `max` of 0 is INT64_MAX */
	bool optional; /* the next word is its argument if it is a duration */
	bool repeats;  /* it may be given again, with another argument */
	bool selects; /* data, so a second argument never overrides the first */
	bool reads_input;     /* its FILE may be "-" */
	const char *commands; /* that have it, such as "start run"; NULL: all */
};

#define OPTIONS_MAX 80u

struct options {
	/* Set by the program: */
	const char *usage;   /* the help; its examples are printed last */
	const char *command; /* the subcommand, or NULL */
	bool has_command;    /* argv[1] is that, and is skipped */
	bool stops;	     /* the first operand ends the options */
	bool overrides;	  /* also a text replaces that of an earlier option */
	bool reads_input; /* an operand may be "-" */
	/* Takes operands as they come, with the context of the first row. */
	int (*operand)(void *context, char *word);

	/* After options_parse(), unless `operand` has taken them: */
	char **operands; /* ends with NULL */
	size_t noperands;
	bool has_dashes; /* "--" came before them */

	struct option_entry {
		struct option_row row;
		void *context;
		const char *last[2]; /* arguments so far */
	} entries[OPTIONS_MAX];
	size_t n;
	int argc;
	char **argv;
};

/* Copies the rows up to one of zeros. */
void options_add(struct options *o, const struct option_row *rows,
		 void *context);

/* Adds -a, -d and -t. `dir_help` may be NULL. */
void options_add_client(struct options *o, struct kv_options *where,
			const char *dir_help);

/* Adds --help and --version, and applies the command line, which must outlive
 * the results. Returns -1, or the exit status after those two or an error. */
int options_apply(struct options *o, int argc, char **argv);

/* program_fail() for an invalid command line. If that has --dump, it also
 * prints a truncated dump: see dump.h. */
int options_fail(const struct options *o, int code);

static inline void options_parse(struct options *o, int argc, char **argv)
{
	int status = options_apply(o, argc, argv);

	if (status >= 0)
		exit(status);
}

/* For `operand`: consumes the next word, whatever it is. NULL: there is none.
 */
char *options_next_word(struct options *o);

/* KV_EUSAGE if a value that follows the operand `first` is one of the options,
 * unless "--" came before. */
int options_check_operand(const struct options *o, const char *word,
			  const char *first);

/* Likewise if a word that cannot mean standard input is "-". */
int options_check_dash(const struct options *o, const char *word);

#endif
