/*
 * supervisor.h - what a server and the one that started it tell each other, as
 * sd_notify(3) and sd_listen_fds(3) have it: whether the server is ready, and
 * sockets that were opened before it. Nobody is told anything if the
 * environment names nobody.
 */
#ifndef SERVE_SUPERVISOR_H
#define SERVE_SUPERVISOR_H

#include "base/inet.h"

#include <pthread.h>

bool supervisor_is_there(void);

/* Says "READY=1" or the like; best effort. */
void supervisor_tell(const char *what);

/* As long as a start takes, however long that is: asks for patience. */
struct supervisor_wait {
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t over;
	bool is_over, has_thread;
};
void supervisor_wait_begin(struct supervisor_wait *w);
void supervisor_wait_end(struct supervisor_wait *w);

/* Sockets that were opened before the process; 0: none. They stay open when it
 * ends, so that nobody is refused until the next one is there. */
struct supervisor_sockets {
	int tcp, local;
	union inet_address address; /* of the TCP socket */
	char path[108];		    /* of the Unix socket */
};

/* 0, or KV_EUSAGE with err_text() if it was given others than these. */
int supervisor_take_sockets(struct supervisor_sockets *sockets);

#endif
