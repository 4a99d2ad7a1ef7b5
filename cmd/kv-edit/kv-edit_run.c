/*
 * kv-edit_run.c - see kv-edit_run.h.
 */
#include "kv-edit_run.h"

#include "base/input.h"
#include "cli/program.h"

#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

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

/* -1 keeps a descriptor. Returns the process, or KV_E... */
static pid_t start(char *const *argv, int input, int output,
		   const sigset_t *mask)
{
	pid_t parent = getpid(), pid;

	signal(SIGCHLD, SIG_DFL);
	pid = fork();
	if (pid < 0)
		return err_sys(errno, "cannot run '%s'", argv[0]);
	if (pid != 0)
		return pid;
	/* A filter ends with this process; an editor may have unsaved text. */
	if (output >= 0 &&
	    (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != parent ||
	     dup2(output, STDOUT_FILENO) < 0))
		_exit(STATUS_CANNOT);
	_exit(program_become(argv, input, mask));
}

static int await(pid_t pid, const char *what)
{
	int status;

	while (waitpid(pid, &status, 0) < 0)
		if (errno != EINTR)
			return err_sys(errno, "cannot wait for %s", what);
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
	pid = start(argv, input, ends[1], NULL);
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
	status = await(pid, "the filter");
	return r != 0 ? err_set(r, "%s", why) : status;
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

/* As system(3): the terminal's signals are for the editor. */
static int edit(char *path)
{
	static char script[] =
		"e=${VISUAL:-${EDITOR:-$(command -v editor || echo vi)}}; "
		"trap : INT QUIT; eval \"$e\" '\"$1\"'";
	char *const argv[] = {
		(char[]){"/bin/sh"},	       (char[]){"-c"}, script,
		program_invocation_short_name, path,	       NULL};
	sigset_t set, before;
	pid_t pid;

	sigemptyset(&set);
	sigaddset(&set, SIGHUP);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGQUIT);
	sigprocmask(SIG_BLOCK, &set, &before);
	pid = start(argv, -1, -1, &before);
	return pid < 0 ? pid : await(pid, "the editor");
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

int run_editor(struct slice text, struct buf *result, char path[PATH_MAX])
{
	const char *dir = getenv("TMPDIR");
	bool is_new = false;
	int fd, r;

	if (dir == NULL || dir[0] == '\0')
		dir = "/var/tmp";
	snprintf(path, PATH_MAX, "%s/kv-edit.XXXXXX", dir);
	fd = mkostemp(path, O_CLOEXEC);
	if (fd < 0) {
		path[0] = '\0';
		return err_sys(errno, "cannot create a file in '%s'", dir);
	}
	r = fill(fd, path, text);
	close(fd);
	if (r == 0) {
		int status = edit(path);

		r = read_file(path, result);
		is_new = r != 0 ? access(path, F_OK) == 0
				: result->len != 0 &&
					  !slice_eq(buf_slice(result), text);
		r = r != 0 ? r : status;
	}
	if (!is_new) {
		unlink(path);
		path[0] = '\0';
	}
	return r;
}
