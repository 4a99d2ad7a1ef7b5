/*
 * workdir.c - see workdir.h.
 *
 * Only the reaper's child creates the directory, so that a SIGKILL cannot leave
 * it behind. The name is unguessable, and so cannot be taken meanwhile.
 */
#include "cluster/workdir.h"

#include "cli/program.h"
#include "cli/reaper.h"
#include "cluster/local.h"

#include <bsd/stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#define KILL_MS 30000u

static const char *parent_of(const struct workdir *w)
{
	const char *dir = w->parent != NULL ? w->parent : getenv("TMPDIR");

	return dir != NULL && dir[0] != '\0' ? dir : w->fallback;
}

static int fail_to_create(const struct workdir *w)
{
	return program_fail(
		err_sys(errno, "cannot create a temporary directory in '%s'%s",
			parent_of(w), w->parent == NULL ? " (TMPDIR)" : ""));
}

static int create_and_run(void *arg)
{
	const struct workdir *w = arg;

	return mkdir(w->path, 0700) == 0 ? w->run(w) : fail_to_create(w);
}

/* A node is still running only if an unrelated process restarted it. */
static void clean_up(void *arg)
{
	const struct workdir *w = arg;
	struct local local;

	if (*w->keep || access(w->path, F_OK) != 0)
		return;
	if (local_open(&local, w->path) == 0 &&
	    local_stop(&local, LOCAL_ALL, SIGKILL, KILL_MS, NULL) != 0)
		program_complain();
	if (local_remove_tree(w->path) != 0)
		program_complain();
}

int workdir_run(struct workdir *w)
{
	const char *name = program_invocation_short_name;
	char parent[PATH_MAX];
	int status;

	if (realpath(parent_of(w), parent) == NULL ||
	    asprintf(&w->path, "%s/%s.%08x%08x", parent, name, arc4random(),
		     arc4random()) < 0)
		return W_EXITCODE(fail_to_create(w), 0);
	w->keep = mmap(NULL, sizeof(*w->keep), PROT_READ | PROT_WRITE,
		       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (w->keep == MAP_FAILED) {
		status = W_EXITCODE(fail_to_create(w), 0);
	} else {
		status = reaper_run(name, create_and_run, clean_up, w);
		munmap(w->keep, sizeof(*w->keep));
	}
	free(w->path);
	return status;
}
