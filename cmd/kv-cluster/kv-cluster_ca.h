/*
 * kv-cluster_ca.h - a small certificate authority, on PEM text in memory.
 *
 * `names` are host names and IP addresses, each followed by a newline. Of
 * several certificates in one text, the first counts. Functions that return an
 * int append to `out`, and fail with KV_EDATA.
 */
#ifndef CMD_KV_CLUSTER_CA_H
#define CMD_KV_CLUSTER_CA_H

#include "base/buf.h"

#define CA_DAYS 3650
#define CA_SERVER_DAYS 365

struct key_pair {
	struct buf key, certificate;
};

int ca_generate_key(struct buf *out);

int ca_check_certificate(const struct buf *certificate);
int ca_check_key(const struct key_pair *ca);

/* A self-signed certificate for ca->key. It keeps the subject and extensions of
 * ca->certificate unless that is empty, so either verifies the same servers. */
int ca_self_sign(const struct key_pair *ca, struct buf *out);

/* A server certificate for `key`. `ca` has passed both checks. */
int ca_issue(const struct key_pair *ca, const struct buf *key, const char *node,
	     const char *names, unsigned days, struct buf *out);

/* Appends the intermediate certificates of `ca` that `out` lacks. */
int ca_add_chain(const struct key_pair *ca, struct buf *out);

/* Whether `ca` has signed the pair's certificate, for its key and the names. */
bool ca_has_issued(const struct key_pair *ca, const struct key_pair *pair,
		   const char *names);

/* The whole days until it expires; -1 if it has, or is not a certificate. */
int ca_days_left(const struct buf *certificate);

#endif
