/*
 * accounts.h - whether the account at the other end of a local TCP connection
 * could open the store's directory, and so may use its port without a token.
 *
 * Threads: any.
 */
#ifndef SERVE_ACCOUNTS_H
#define SERVE_ACCOUNTS_H

#include "serve/os/permission.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

/* What is known of a client. */
struct account {
	enum : uint8_t {
		ACCOUNT_KNOWN,
		ACCOUNT_CLOSED,	  /* its socket was, or could not be found */
		ACCOUNT_UNMAPPED, /* in the server's user namespace */
	} state;
	uid_t uid; /* NO_ACCOUNT unless it is known */
};

enum admission : uint8_t {
	ADMISSION_CLOSED,
	ADMISSION_UNMAPPED,
	ADMISSION_UNKNOWN,
	ADMISSION_DENIED,
	ADMISSION_GRANTED,
};

struct accounts {
	pthread_mutex_t mutex; /* for one query at a time, and for the log */
	int netlink;	       /* -1: no account can be learnt */
	uint32_t sequence;
	char *dir; /* without symbolic links; NULL: there is none */
	struct unmapped_ids unmapped;
	void (*log)(void *arg, const char *line); /* or NULL */
	void *log_arg;
	_Atomic uint64_t denied; /* connections, ever */
	/* One for each reason, so that a frequent one hides no other. */
	struct refusal_log {
		uint64_t due_ms, unlogged;
	} logs[ADMISSION_GRANTED];
};

/* `dir` may be NULL: only root and the server's own account are admitted. It
 * logs a line if it will be unable to learn any account. */
void accounts_init(struct accounts *a, const char *dir,
		   void (*log)(void *arg, const char *line), void *log_arg);
void accounts_release(struct accounts *a);

/* Of the client of a connected socket. Call it early, while that is still open.
 */
struct account accounts_learn(struct accounts *a, int fd);

/* NULL if the client is admitted. Otherwise the reason, which is also counted,
 * and logged at a bounded rate. */
const char *accounts_refuse(struct accounts *a, struct account client);

#endif
