/*
 * kv-bench_plot.c - runs gnuplot for --svg.
 */
#include "kv-bench_parts.h"

#include "base/input.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static int run_gnuplot(int script, int picture)
{
	static char program[] = "gnuplot", no_startup_file[] = "-d";
	char *argv[] = {program, no_startup_file, NULL};
	posix_spawn_file_actions_t files;
	int status = 1;
	pid_t pid;
	int e;

	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_adddup2(&files, script, STDIN_FILENO);
	posix_spawn_file_actions_adddup2(&files, picture, STDOUT_FILENO);
	e = posix_spawnp(&pid, program, &files, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&files);
	if (e != 0)
		return err_set(KV_EUNAVAILABLE,
			       "--svg needs gnuplot, as in the package "
			       "gnuplot-nox: %s",
			       strerror(e));
	if (TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0 || status != 0)
		return err_set(KV_EIO, "gnuplot has failed");
	return 0;
}

/* gnuplot reports no write errors, so it prints into memory. */
static int render(struct slice script, struct buf *picture)
{
	int from = memfd_create("script", MFD_CLOEXEC);
	int to = memfd_create("picture", MFD_CLOEXEC);
	int r;

	if (from < 0 || to < 0 ||
	    pwrite(from, script.data, script.len, 0) != (ssize_t)script.len)
		r = err_sys(errno, "cannot run gnuplot");
	else
		r = run_gnuplot(from, to);
	/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions) */
	if (r == 0 && lseek(to, 0, SEEK_SET) == 0)
		r = input_read_all(to, "the picture", SIZE_MAX - 1, picture);
	if (from >= 0)
		close(from);
	if (to >= 0)
		close(to);
	return r;
}

int bench_check_plot(void)
{
	struct buf nothing = {0};
	int r = render(slice_str(""), &nothing);

	buf_release(&nothing);
	return r;
}

int bench_plot(const char *path, const struct report *report)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
	struct buf script = {0};
	struct out out;
	int r, closed;

	if (fd < 0)
		return err_sys(errno, "cannot write '%s'", path);
	out_init(&out, fd, path);
	report_write_chart(&script, report);
	r = buf_failed(&script) ? err_no_memory("the picture")
				: render(buf_slice(&script), &out.buf);
	buf_release(&script);
	closed = out_close(&out);
	return r != 0 ? r : closed;
}
