/*
 * redis_link.h - a pipelined connection to a Redis server, in RESP2.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef LOAD_REDIS_LINK_H
#define LOAD_REDIS_LINK_H

#include "client/resp_client.h"

struct redis_link {
	struct resp_client client;
	size_t taken; /* of client.in */
	unsigned timeout_ms;
};

/* Connects, and authenticates with $KV_REDIS_PASSWORD_FILE or $REDISCLI_AUTH,
 * and $KV_REDIS_USER. Close it also if this fails. */
int redis_open(struct redis_link *l, const char *address, unsigned timeout_ms);
void redis_close(struct redis_link *l);

/* Queues a command: the words of `before`, then `key` unless its data are NULL,
 * then the words of `after`. Words are separated by single spaces. */
void redis_send(struct redis_link *l, const char *before, struct slice key,
		const char *after);

/* The next reply, which may be an error. It lasts until the next call. */
int redis_receive(struct redis_link *l, struct resp_reply *reply);

/* The same, but it fails unless the reply has that type. */
int redis_expect(struct redis_link *l, const char *command, char type,
		 struct resp_reply *reply);

/* Takes the first element off an array. False: there is none. */
bool redis_element(struct resp_reply *array, struct resp_reply *element);

#endif
