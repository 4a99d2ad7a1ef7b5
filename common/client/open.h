/*
 * open.h - chooses and opens the transport that a struct kv_options names.
 */
#ifndef CLIENT_OPEN_H
#define CLIENT_OPEN_H

#include "client/transport.h"
#include "kv.h"

#include <limits.h>

/* In the order: address, dir (through its server, else in this process),
 * $KV_ADDR or $KV_DIR, 127.0.0.1:65432. Errors as in transport.h and store.h.
 */
int open_transport(struct transport **out, const struct kv_options *o);

/* From now on this process also reads through an on-demand server. */
void open_prefer_servers(void);

/* See client_open_lazily(). */
int open_transport_lazily(struct transport **out, const struct kv_options *o);

/* A snapshot of the directory, past its server. It does not wait for one that
 * admits no readers: that is KV_ELOCKED. */
int open_snapshot(struct transport **out, const char *dir);

/* The directory that *o or the environment names; or NULL. */
const char *open_named_dir(const struct kv_options *o);

/* The absolute path of that directory, or else the address, for people. */
const char *open_describe(const struct kv_options *o, char room[PATH_MAX]);

/* Durably creates the missing parents of that directory, if there is one. */
int open_create_parents(const struct kv_options *o);

/* Whether that directory has a store that needs neither creation nor upgrade.
 * Does not wait for its lock. False also for errors: kv_open() reports them. */
bool open_finds_store(const struct kv_options *o);

/* Whether that directory is empty or can be made, so a write would create it.
 */
bool open_is_new_store(const struct kv_options *o);

/* Where the server is that *o names, as text for address_list_parse(), to be
 * freed; NULL if it is a directory that no server holds. KV_EUSAGE,
 * KV_ENOMEM or as embedded_find_server(). */
int open_find_server(const struct kv_options *o, char **address);

/* The same as a list to connect to, bound to the directory if *o names one.
 * KV_EUNREACHABLE: no server holds it. */
int open_list_servers(const struct kv_options *o, struct address_list *list);
/* False only for a directory without a server or a local cluster. */
bool open_has_servers(const struct kv_options *o);

/* For each item that is gathered for one request, after `before` others.
 * KV_ETOOBIG as soon as a server would refuse it. */
int open_admit_item(const struct kv_options *o, size_t before);

/* Sets KV_DIR or KV_ADDR, for the programs that this one starts, to the store
 * that *o names. One that is already set is only made absolute. KV_ENOMEM. */
int open_tell_others(const struct kv_options *o);

/* The timeout of one call, the default applied. */
unsigned open_timeout_ms(const struct kv_options *o);

#endif
