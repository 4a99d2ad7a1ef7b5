/*
 * environment.h - the keys under a prefix as environment variables.
 *
 * Everything is read and checked before anything is used, so a caller gets all
 * of the variables or none. Memory is bounded by the kernel's limit on the size
 * of an environment. Functions return 0 or KV_E... with err_text().
 */
#ifndef CLI_ENVIRONMENT_H
#define CLI_ENVIRONMENT_H

#include "base/buf.h"
#include "kv.h"

#include <signal.h>

struct out;
struct variable;

/* Starts as {0}. */
struct environment {
	bool keeps_case;
	struct buf allowed;	     /* patterns, each followed by a NUL */
	struct variable **variables; /* sorted by name, once they are read */
	size_t count, cap;
	/* After environment_read(): this process's environment with the
	 * variables added or replaced, as for execve(2). */
	char **merged;
	/* Messages, each followed by a NUL: new ones, and the last report. */
	struct buf messages, reported;
};

void environment_release(struct environment *e);

/* Lets a key set the protected variables that match. KV_EUSAGE, KV_ENOMEM. */
int environment_allow(struct environment *e, const char *name);

/* KV_EUSAGE for a bare name: "app" would also pass on apple:token. */
int environment_check_prefix(struct slice prefix);

/*
 * Reads the keys, in one scan for each prefix; later ones win. KV_ENOTFOUND:
 * there are none. KV_EDATA: a key has no valid name, a protected one or that of
 * another key, or its value cannot be a variable; environment_report() names
 * these keys. KV_ETOOBIG: no program could be started with these variables.
 */
int environment_read(struct environment *e, kv *db,
		     const struct slice *prefixes, size_t n);

/* Prints the refused keys of the last read, and err_text() unless
 * `code` is 0. Prints nothing if the previous report was the same. */
void environment_report(struct environment *e, int code);

/* Appends an export command for each variable, for a POSIX shell. The env
 * format of cli/load also reads them, except those for a terminal, in which
 * printf(1) produces the control characters. */
int environment_write(const struct environment *e, bool for_terminal,
		      struct buf *out);

/* As program_become(), with the variables. */
int environment_become(const struct environment *e, char *const *command,
		       const sigset_t *mask);

/* Ends a program whose environment_read() has returned `code`: it prints the
 * variables, or becomes the command unless that is NULL. The store must be
 * closed, so that the command can open it. Returns the exit status. */
int environment_use(struct environment *e, int code, char *const *command,
		    struct out *out);

#endif
