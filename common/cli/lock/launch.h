/*
 * launch.h - hands a command to a reaper that is already running.
 *
 * Forking a reaper for each job would cost a quarter of a short job's time.
 */
#ifndef CLI_LOCK_LAUNCH_H
#define CLI_LOCK_LAUNCH_H

#define LAUNCH_FDS 3

struct launch {
	char **argv;
	int fds[LAUNCH_FDS]; /* become 0, 1 and 2; from the first -1 on, none */
};

/* Sends that and the environment over a SOCK_SEQPACKET socket, without waiting.
 * False: it is too large, or the receiver has gone. */
bool launch_send(int socket, const struct launch *launch);

/* Closes the descriptors of *launch, and replaces it and `environ` by the next
 * ones. False: the sender has gone. */
bool launch_receive(int socket, struct launch *launch);

#endif
