/*
 * daemon.h - going to the background so that whoever started the program
 * learns how that went, and the files that tell of it.
 *
 * Until daemon_detach() the child keeps the caller's standard error, so that
 * its complaints are seen where they are expected.
 */
#ifndef SERVE_DAEMON_H
#define SERVE_DAEMON_H

struct daemon {
	int pipe; /* to the parent, who waits on the other end; -1: none */
};

/*
 * Splits the process. In the child *is_parent is false: it has a session of
 * its own and no descriptors above 2 but `keep_fd` (-1: none). In the parent,
 * which is back only when the child is ready or has ended, it is true, and
 * *status is the exit status to leave with: 0 once the child is ready.
 *
 * To be called before threads are started. 0 or KV_E... with err_text(), in
 * the parent also if a signal ended the child.
 */
int daemon_split(struct daemon *d, int keep_fd, bool *is_parent, int *status);

/* In the child: sends what is printed to `log` from now on (appending), or
 * nowhere if that is NULL. 0 or KV_E... with err_text(). */
int daemon_detach(const char *log);

/* Then lets the parent exit. */
void daemon_ready(struct daemon *d);

/* Sends what is printed as an error there from now on (appending). 0 or KV_E...
 * with err_text(). */
int daemon_log_to(const char *log);

/* Writes the number of this process to the file, all at once. 0 or KV_E...
 * with err_text(). */
int pid_file_write(const char *path);

/* Removes the file, unless another process has written it since. */
void pid_file_remove(const char *path);

#endif
