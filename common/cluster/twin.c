/*
 * twin.c - see twin.h.
 */
#include "cluster/twin.h"

#include "base/err.h"
#include "base/secret.h"
#include "cluster/status.h"

#include <dirent.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#define SECRET_MAX 4096u

static bool read_secret(const char *dir, struct buf *secret)
{
	char path[PATH_MAX];

	return snprintf(path, sizeof(path), "%s/secret", dir) < PATH_MAX &&
	       secret_read(secret, "the secret", path, 1, SECRET_MAX) == 0;
}

static bool are_same(const char *one, const char *other)
{
	struct stat a, b;

	return stat(one, &a) == 0 && stat(other, &b) == 0 &&
	       a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

static bool are_twins(const char *one, const char *other)
{
	struct buf ours = {0}, theirs = {0};
	bool twins = !are_same(one, other) && read_secret(one, &ours) &&
		     read_secret(other, &theirs) &&
		     slice_eq(buf_slice(&ours), buf_slice(&theirs));

	secret_release(&ours);
	secret_release(&theirs);
	return twins;
}

/* A node keeps its directory open, so the cluster directory is the parent of
 * one of its descriptors, even after a rename. */
static bool runs_in(const char *dir, uint64_t pid,
		    bool (*matches)(const char *dir, const char *parent))
{
	const struct dirent *entry;
	char path[PATH_MAX];
	bool found = false;
	DIR *fds;

	snprintf(path, sizeof(path), "/proc/%" PRIu64 "/fd", pid);
	fds = opendir(path);
	if (fds == NULL)
		return false;
	while (!found && (entry = readdir(fds)) != NULL) {
		snprintf(path, sizeof(path), "/proc/%" PRIu64 "/fd/%s/..", pid,
			 entry->d_name);
		found = matches(dir, path);
	}
	closedir(fds);
	return found;
}

bool twin_runs_here(const struct local *l, uint64_t pid)
{
	return runs_in(l->dir, pid, are_same);
}

int twin_check(const struct local *l, unsigned timeout_ms)
{
	struct members stopped = {0};
	struct cluster_status status;

	for (unsigned i = 0; i < l->nodes.n; i++)
		if (local_pid(l, &l->nodes.list[i]) == 0)
			stopped.list[stopped.n++] = l->nodes.list[i];
	status_gather(&status, &stopped, l, timeout_ms);
	for (unsigned i = 0; i < status.n; i++) {
		const struct node_status *node = &status.nodes[i];

		if (node->state == NODE_OTHER &&
		    runs_in(l->dir, node->pid, are_twins))
			return err_set(KV_EIO,
				       "cannot start nodes in '%s': %s: "
				       "Address already in use by another copy "
				       "of this cluster (process %" PRIu64
				       "); stop it first",
				       l->dir, node->address, node->pid);
	}
	return 0;
}
