/*
 * program.h - how every program here begins, complains and ends. Only
 * programs print and exit; the library hands them codes and texts.
 */
#ifndef CLI_PROGRAM_H
#define CLI_PROGRAM_H

#include "base/cause.h"
#include "cli/init.h"
#include "cli/out.h"
#include "cli/records.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Fills descriptors 0 to 2 where the caller left them closed: a socket or a
 * file of the store must not get the number of standard output. What stands
 * in for it cannot be written to, so that writing still fails. And a file that
 * may not get larger is an error like others. */
static inline void program_prepare(void)
{
	int fd;

	signal(SIGXFSZ, SIG_IGN);
	do
		fd = open("/dev/null", O_RDONLY);
	while (fd >= 0 && fd <= STDERR_FILENO);
	if (fd >= 0)
		close(fd);
}

/* The first call of a client program. */
static inline void program_begin(void)
{
	init_fork();
	init_client();
	program_prepare();
}

/* Prints one line on standard error, after `stamp` and `name`. The
 * message may quote arguments, files or a server, so controls are escaped. */
static inline void program_log(const char *stamp, const char *name,
			       const char *message)
{
	char text[8 * ERR_TEXT_MAX];

	fprintf(stderr, "%s%s: %s\n", stamp, name,
		message_escape(text, sizeof(text), message));
}

/* Prints what err_text() holds, if anything. */
static inline void program_complain(void)
{
	if (err_text()[0] != '\0')
		program_log("", program_invocation_short_name, err_text());
}

/* The end of a program that did nothing: why, and the exit status. */
static inline int program_fail(int code)
{
	program_complain();
	if (code == KV_EUSAGE)
		fprintf(stderr, "try '%s --help'\n",
			program_invocation_short_name);
	return err_exit_status(code);
}

/*
 * The end of a program that did its job with result `code` and printed to
 * `out`. A missing key or an unmet condition is an answer, not a failure: the
 * status tells it and nothing is printed. A reader that has gone is no news
 * either. Where a server refused the request, --help would not help. A fenced
 * write without its lock is a failure, which only its cause distinguishes.
 */
static inline int program_end(struct out *out, int code)
{
	bool answered =
		code == 0 || code == KV_ENOTFOUND ||
		(code == KV_ECONDITION && err_cause() != CAUSE_LOCK_LOST);

	if (!answered && out->failed == 0)
		program_complain();
	if (out_close(out) != 0) {
		if (!out->broken)
			program_fail(out->failed);
		return err_exit_status(out->failed);
	}
	return err_exit_status(code);
}

/* As a shell says that a command did not run. */
#define STATUS_CANNOT 126
#define STATUS_MISSING 127 /* there is no such command */

/* Whether a directory of PATH that we may search has a file of this name. */
static inline bool program_is_on_path(const char *name)
{
	const char *dir = getenv("PATH");
	char path[PATH_MAX];

	if (dir == NULL)
		return true; /* execvp() has a default, which all may search */
	for (;; dir++) {
		int len = (int)strcspn(dir, ":");
		int n = snprintf(path, sizeof(path), "%.*s%s%s", len, dir,
				 len > 0 ? "/" : "", name);

		if (n < (int)sizeof(path) && access(path, F_OK) == 0)
			return true;
		dir += len;
		if (*dir == '\0')
			return false;
	}
}

/* In a new process: becomes the command, which gets `input` (-1: what we have)
 * and the signals as they were before program_begin(). Returns only where that
 * cannot be, which it has said: the exit status, and errno. */
static inline int program_become(char *const *argv, int input,
				 const sigset_t *mask)
{
	int e;

	signal(SIGXFSZ, SIG_DFL);
	sigprocmask(SIG_SETMASK, mask, NULL);
	if (input < 0 || dup2(input, STDIN_FILENO) == STDIN_FILENO)
		execvp(argv[0], argv);
	e = errno;
	/* execvp() also gives EACCES for a directory that it may not search. */
	if (e == EACCES && strchr(argv[0], '/') == NULL &&
	    !program_is_on_path(argv[0]))
		e = ENOENT;
	signal(SIGTTOU, SIG_IGN); /* its parent may be waiting in vfork() */
	err_sys(e, "cannot run '%s'", argv[0]);
	program_complain();
	errno = e;
	return e == ENOENT ? STATUS_MISSING : STATUS_CANNOT;
}

static inline int program_print(const char *text)
{
	struct out out;

	out_init(&out, STDOUT_FILENO, "standard output");
	buf_append_str(&out.buf, text);
	return program_end(&out, 0);
}

#endif
