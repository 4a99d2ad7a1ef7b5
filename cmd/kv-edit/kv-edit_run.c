/*
 * kv-edit_run.c - see kv-edit_run.h.
 */
#include "kv-edit_run.h"

#include "kv-edit_format.h"

#include "base/input.h"
#include "cli/program.h"
#include "cli/reaper.h"

#include <sys/mman.h>
#include <sys/wait.h>

struct editing {
	char *path;
	sigset_t mask; /* before the file existed */
};

static int fill(int fd, const char *name, struct slice text)
{
	struct out out;
	int r;

	out_init(&out, fd, name);
	r = out_put(&out, text.data, text.len);
	if (r == 0)
		r = out_flush(&out);
	buf_release(&out.buf);
	return r;
}

/* Returns the process, or KV_E... */
static pid_t start(char *const *argv, int input, int output)
{
	pid_t pid = fork();

	if (pid < 0)
		return err_sys(errno, "cannot run '%s'", argv[0]);
	if (pid != 0)
		return pid;
	if (dup2(output, STDOUT_FILENO) < 0)
		_exit(STATUS_CANNOT);
	_exit(program_become(argv, input, NULL));
}

static int check_status(int status, const char *what)
{
	status = WIFEXITED(status) ? WEXITSTATUS(status)
				   : 128 + WTERMSIG(status);
	if (status != 0)
		err_set(0, "%s failed with status %d: nothing was changed",
			what, status);
	return status;
}

static int filter(char *const *argv, int input, struct buf *result)
{
	char why[ERR_TEXT_MAX];
	int ends[2], r, status;
	pid_t pid;

	if (pipe2(ends, O_CLOEXEC) != 0)
		return err_sys(errno, "cannot create a pipe");
	pid = start(argv, input, ends[1]);
	close(ends[1]);
	r = pid < 0 ? pid
		    : input_read_all(ends[0], "the filter's output",
				     KV_VALUE_MAX + 1, result);
	close(ends[0]);
	if (pid < 0)
		return r;
	if (r == 0 && result->len > KV_VALUE_MAX + 1)
		r = err_set(KV_ETOOBIG,
			    "the filter's output is too large for a value");
	snprintf(why, sizeof(why), "%s", err_text());
	if (r != 0)
		kill(pid, SIGTERM);
	while (waitpid(pid, &status, 0) < 0)
		if (errno != EINTR)
			return err_sys(errno, "cannot wait for the filter");
	return r != 0 ? err_set(r, "%s", why)
		      : check_status(status, "the filter");
}

/* The input is a file in memory, so that neither side waits for the other. */
int run_filter(char *const *argv, struct slice text, struct buf *result)
{
	int input = memfd_create("kv-edit", MFD_CLOEXEC), r;

	if (input < 0)
		return err_sys(errno, "cannot pass the value to the filter");
	r = fill(input, "the filter's input", text);
	if (r == 0 && lseek(input, 0, SEEK_SET) != 0)
		r = err_sys(errno, "cannot pass the value to the filter");
	if (r == 0)
		r = filter(argv, input, result);
	close(input);
	return r;
}

/* As system(3): the terminal's signals are for the editor, which may need time
 * to save its text after a hangup. */
static int become_editor(void *arg)
{
	const struct editing *e = arg;
	static char script[] =
		"e=${VISUAL:-${EDITOR:-$(command -v editor || echo vi)}}; "
		"trap : INT QUIT; trap 'exit 129' HUP; eval \"$e\" '\"$1\"'";
	char *const argv[] = {
		(char[]){"/bin/sh"},	       (char[]){"-c"}, script,
		program_invocation_short_name, e->path,	       NULL};

	return program_become(argv, -1, &e->mask);
}

/* By name: an editor may replace the file. */
static int read_file(const char *path, struct buf *result)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC), r;

	if (fd < 0)
		return err_sys(errno, "cannot read '%s'", path);
	r = input_read_all(fd, "the edited text", KV_VALUE_MAX + 1, result);
	close(fd);
	return r;
}

/* Prints err_text() and returns 'e', 's' or 'q'. It names the file, so a signal
 * may end the program meanwhile. */
static int ask_what_now(const struct editing *e)
{
	char line[80], answer = '?';
	sigset_t blocked;

	program_complain();
	err_set(0, "the edited text is in %s", e->path);
	program_complain();
	sigprocmask(SIG_SETMASK, &e->mask, &blocked);
	while (strchr("esq\n", answer) == NULL) {
		fprintf(stderr, "(e)dit again, (s)tore anyway or (q)uit? [e] ");
		if (fgets(line, sizeof(line), stdin) == NULL)
			line[0] = 'q';
		answer = line[0];
	}
	sigprocmask(SIG_SETMASK, &blocked, NULL);
	return answer == 's' || answer == 'q' ? answer : 'e';
}

/* `*is_new`: the file may hold something other than `text`. */
static int edit_file(struct editing *e, struct slice text, struct buf *result,
		     bool *is_new, bool *force)
{
	int answer = 'e';

	while (answer == 'e') {
		int status = reaper_run("the editor", become_editor, NULL, e),
		    r;

		buf_clear(result);
		r = read_file(e->path, result);
		*is_new = r != 0 ? access(e->path, F_OK) == 0
				 : result->len != 0 &&
					   !slice_eq(buf_slice(result), text);
		if (r == 0)
			r = check_status(status, "the editor");
		if (r != 0 || !*is_new || *force ||
		    tcgetpgrp(STDIN_FILENO) != getpgrp() ||
		    !isatty(STDERR_FILENO) ||
		    !format_breaks_json(text, buf_slice(result)))
			return r;
		answer = ask_what_now(e);
	}
	*force = answer == 's';
	return *force ? 0 : err_set(KV_EDATA, "nothing was changed");
}

int run_editor(struct slice key, struct slice text, struct buf *result,
	       char path[PATH_MAX], bool *force)
{
	const char *dir = spool_directory();
	const char *extension = format_extension(key, text);
	struct editing e = {.path = path};
	bool is_new = false;
	sigset_t ending;
	int fd, r;

	sigemptyset(&ending);
	sigaddset(&ending, SIGHUP);
	sigaddset(&ending, SIGINT);
	sigaddset(&ending, SIGQUIT);
	sigaddset(&ending, SIGTERM);
	sigprocmask(SIG_BLOCK, &ending, &e.mask);
	snprintf(path, PATH_MAX, "%s/kv-edit.XXXXXX%s", dir, extension);
	fd = mkostemps(path, (int)strlen(extension), O_CLOEXEC);
	if (fd < 0) {
		path[0] = '\0';
		return err_sys(errno, "cannot create a file in '%s'", dir);
	}
	r = fill(fd, path, text);
	close(fd);
	if (r == 0)
		r = edit_file(&e, text, result, &is_new, force);
	if (!is_new) {
		unlink(path);
		path[0] = '\0';
	}
	return r;
}
