/*
 * accounts.h - whether the account at the other end of a local TCP connection
 * could open the store's directory, and so may use its port without a token.
 *
 * Threads: any.
 */
#ifndef SERVE_ACCOUNTS_H
#define SERVE_ACCOUNTS_H

#include <pthread.h>
#include <stdint.h>

struct accounts {
	pthread_mutex_t mutex; /* for one query at a time */
	int netlink;	       /* -1: no account can be learnt */
	uint32_t sequence;
	char *dir; /* without symbolic links; NULL: there is none */
};

/* `dir` may be NULL: only root and the server's own account are admitted. */
void accounts_init(struct accounts *a, const char *dir);
void accounts_release(struct accounts *a);

/* NULL if the client of the connected socket is admitted, or else the reason.
 */
const char *accounts_refuse(struct accounts *a, int fd);

#endif
