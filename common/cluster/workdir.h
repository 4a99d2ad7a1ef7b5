/*
 * workdir.h - a temporary directory for servers. However the program ends, even
 * by SIGKILL, they are stopped and the directory is removed.
 */
#ifndef CLUSTER_WORKDIR_H
#define CLUSTER_WORKDIR_H

struct workdir {
	const char *parent; /* NULL: $TMPDIR, or else `fallback` */
	const char *fallback;
	/* Called in a child process. Returns an exit status. */
	int (*run)(const struct workdir *w);
	void *arg;

	/* For `run`: */
	char *path; /* absolute */
	bool *keep; /* set it to keep the directory */
};

/* As reaper_run(). */
int workdir_run(struct workdir *w);

#endif
