/*
 * users.h - who may use a server, and how they prove who they are.
 *
 * A file has a user a line: the name, the hash of the token (users_hash()), and
 * the rights as rights.h has them. A line that begins with a '#' is a comment.
 * A name may have several lines, so that a token can be replaced while the old
 * one is in use.
 *
 * Tokens are random, so that their hashes need to be neither slow nor salted.
 *
 * Threads: inside the gate, but for users_open(), users_close() and
 * users_hash().
 */
#ifndef SERVE_USERS_H
#define SERVE_USERS_H

#include "txn/rights.h"

#define TOKEN_MIN 16u /* bytes */
#define TOKEN_MAX 4096u
#define TOKEN_DIGEST 32u
#define TOKEN_HASH_MAX 72u /* as text, with its NUL */

struct audit;
struct users;

/* What a connection remembers: who it is, as long as that is a user. */
struct login {
	uint64_t seen; /* the reading of the file that `rights` is from */
	const struct rights *rights;
	uint64_t rights_hash; /* 0: none yet, or all rights */
	unsigned char digest[TOKEN_DIGEST];
	const char *from; /* the address, for the log; NULL: not known */
	/* Whoever gave no token may do everything. */
	bool is_trusted;
	bool is_near; /* on this machine: may see metrics without one */
	bool is_encrypted;
	bool has_token;
	bool has_changed; /* its rights, by a reload; see revocation.h */
};

/* `log` is told what the file surely does not mean, and later who sends wrong
 * tokens, but never what they are. KV_EDATA: the file is not as it should be,
 * or others may write it: KV_EPERM; or as err_sys(). */
int users_open(struct users **out, const char *path,
	       void (*log)(void *arg, const char *line), void *arg);
void users_close(struct users *users); /* NULL is allowed */

/* A file that was read again, outside the gate, takes the place of the one
 * before; whoever is not in it any more loses its rights. */
void users_replace(struct users *users, struct users *again);

/* Increases with each users_replace(). Any thread. */
uint64_t users_reading(const struct users *users);

/* Limits the lines about wrong tokens; the caller flushes it. */
struct audit *users_audit(struct users *users);

/* How many wrong tokens there were. */
uint64_t users_refused(const struct users *users);

/* The connection's user from now on; an empty name is anybody's, and without a
 * token (NULL) it is nobody. False: there is no such user, and nothing has
 * changed but the count of wrong tokens; `protocol` is for the log. */
bool users_login(struct users *users, struct login *login, const char *protocol,
		 struct slice name, struct slice token);

/* What it may do; NULL: everything. */
const struct rights *users_rights(struct users *users, struct login *login);

/* The hash of a token, blanks at its end aside. KV_EDATA: it is too short to be
 * random, or too long. */
int users_hash(struct slice token, char text[TOKEN_HASH_MAX]);

/* The same without any change. False: ask users_rights(). */
bool users_rights_known(const struct users *users, const struct login *login,
			const struct rights **rights);

#endif
