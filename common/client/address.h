/*
 * address.h - where a server listens, as people write it:
 *
 *	host:port   [v6]:port   unix:PATH   and several: a:1,b:2,c:3
 *	tls:host:port   and several: tls:a:1,tls:b:2
 *
 * A host is a name or a number. What begins with "unix:" is one path to its
 * end, commas included, because a path may hold one. A connection to what
 * begins with "tls:" is encrypted.
 */
#ifndef CLIENT_ADDRESS_H
#define CLIENT_ADDRESS_H

#include <stddef.h>

#define ADDRESS_TLS "tls:"
#define ADDRESS_UNIX "unix:"

struct address {
	char *text; /* as written, for messages */
	char *host; /* without brackets; NULL: a Unix socket */
	char *port;
	char *path;
	char *dir; /* see address_bind(); NULL: not bound */
	bool encrypted;
	/* With `dir`; see autostart.h. */
	bool needs_server, writes, creates, upgrades, is_adopted;
};

struct address_list {
	struct address *items;
	size_t count; /* at least one after a successful parse */
};

/* 0 or KV_EUSAGE, KV_ENOMEM. Of several, all must be encrypted or none: the
 * same requests may go to each. */
int address_list_parse(struct address_list *list, const char *text);
void address_list_release(struct address_list *list);

/* From now on each connection goes to the server that holds the directory at
 * that time, wherever it listens; the address only names it. KV_ENOMEM. */
int address_bind(struct address *address, const char *dir);

#endif
