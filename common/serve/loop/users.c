/*
 * users.c - see users.h.
 *
 * A token is looked up by its digest. How long that takes may tell something
 * about digests, but nobody can choose a token by its digest.
 */
#include "serve/loop/users.h"

#include "base/err.h"
#include "base/text.h"
#include "serve/loop/audit.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#define USERS_FILE_MAX ((size_t)64 << 20)
#define HASH_BEGINS "sha256:"

struct user {
	unsigned char digest[TOKEN_DIGEST];
	struct rights *rights;
};

struct wrong_tokens {
	uint64_t count;
	struct audit audit;
	void (*log)(void *arg, const char *line);
	void *log_arg;
};

struct users {
	struct wrong_tokens wrong;
	_Atomic uint64_t reading; /* 1: the first */
	struct user *list;
	size_t n;
};

/* ---- tokens ---- */

static bool make_digest(struct slice token, unsigned char digest[TOKEN_DIGEST])
{
	unsigned len = 0;

	return EVP_Digest(token.data, token.len, digest, &len, EVP_sha256(),
			  NULL) == 1 &&
	       len == TOKEN_DIGEST;
}

int users_hash(struct slice token, char text[TOKEN_HASH_MAX])
{
	unsigned char digest[TOKEN_DIGEST];
	int len;

	token = slice_strip_end(text_without_bom(token), WHITE_SPACE);
	if (token.len < TOKEN_MIN || token.len > TOKEN_MAX)
		return err_set(KV_EDATA,
			       "the token has %zu bytes but needs %u to %u "
			       "random bytes: generate one with 'head -c 32 "
			       "/dev/urandom | base64'",
			       token.len, TOKEN_MIN, TOKEN_MAX);
	if (!make_digest(token, digest))
		return err_set(KV_EIO, "cannot compute SHA-256 with libcrypto");
	len = snprintf(text, TOKEN_HASH_MAX, HASH_BEGINS);
	for (unsigned i = 0; i < TOKEN_DIGEST; i++)
		len += snprintf(text + len, TOKEN_HASH_MAX - (size_t)len,
				"%02x", digest[i]);
	return 0;
}

static bool parse_hash(const char *text, unsigned char digest[TOKEN_DIGEST])
{
	size_t begins = sizeof(HASH_BEGINS) - 1;
	const char *at = text + begins;

	if (strncmp(text, HASH_BEGINS, begins) != 0 ||
	    strlen(at) != 2 * TOKEN_DIGEST ||
	    strspn(at, "0123456789abcdef") != 2 * TOKEN_DIGEST)
		return false;
	for (unsigned i = 0; i < TOKEN_DIGEST; i++) {
		unsigned byte;

		if (sscanf(at + 2 * i, "%2x", &byte) != 1)
			return false;
		digest[i] = (unsigned char)byte;
	}
	return true;
}

/* ---- the file ---- */

static int add_user(struct users *users, const char *name, const char *hash,
		    const char *rights)
{
	struct user *more =
		reallocarray(users->list, users->n + 1, sizeof(*more));
	char *text = NULL;
	int r;

	if (more == NULL)
		return err_set(KV_ENOMEM, "out of memory for the users file");
	users->list = more;
	more += users->n;
	if (!parse_hash(hash, more->digest))
		return err_set(KV_EDATA,
			       "the second field is not a token hash: generate "
			       "one with 'kv-serve --hash-token <TOKENFILE'");
	for (size_t i = 0; i < users->n; i++)
		if (memcmp(users->list[i].digest, more->digest, TOKEN_DIGEST) ==
		    0)
			return err_set(KV_EDATA,
				       "duplicate token: already used by '%s'",
				       users->list[i].rights->name);
	if (asprintf(&text, "%s %s", name, rights) < 0)
		return err_set(KV_ENOMEM, "out of memory for the users file");
	r = rights_new(&more->rights, slice_str(text));
	free(text);
	users->n += r == 0;
	return r;
}

static int take_line(struct users *users, char *line)
{
	char *name, *hash;

	line[strcspn(line, "\r")] = '\0';
	line += strspn(line, " \t");
	if (line[0] == '\0' || line[0] == '#')
		return 0;
	name = strsep(&line, " \t");
	if (line != NULL)
		line += strspn(line, " \t");
	hash = strsep(&line, " \t");
	if (hash == NULL || hash[0] == '\0')
		return err_set(KV_EDATA, "expected a user name and a token "
					 "hash, optionally followed by rights");
	return add_user(users, name, hash, line != NULL ? line : "");
}

/* What the server takes, and hardly anybody can mean. */
static void doubt(const struct users *users, const char *path, unsigned n,
		  const char *what)
{
	log_printf(users->wrong.log, users->wrong.log_arg,
		   "users file '%s', line %u: %s", path, n, what);
}

static void doubt_rights(const struct users *users, const char *path,
			 unsigned n)
{
	struct slice text = users->list[users->n - 1].rights->text;

	if (memchr(text.data, '*', text.len) != NULL)
		doubt(users, path, n,
		      "'*' is not a wildcard: rw:app: covers all keys that "
		      "begin with 'app:'; write \\052 for a literal '*'");
	if (memchr(text.data, ',', text.len) != NULL)
		doubt(users, path, n,
		      "',' is not a separator: put a space between rights; "
		      "write \\054 for a literal ','");
}

static int take_text(struct users *users, const char *path, char *text)
{
	char *line;
	int r = 0;

	for (unsigned n = 1; r == 0 && (line = strsep(&text, "\n")) != NULL;
	     n++) {
		size_t before = users->n;

		r = take_line(users, line);
		if (users->n != before)
			doubt_rights(users, path, n);
		if (r == 0)
			continue;
		err_set(r, "users file '%s', line %u: %s", path, n, err_text());
	}
	if (r == 0 && users->n == 0)
		users->wrong.log(users->wrong.log_arg,
				 "the users file has no users, so all TCP "
				 "requests will be denied: add a line with a "
				 "name, a token hash and rights");
	return r;
}

static int read_file(const char *path, struct buf *text)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC), r = 0;
	struct stat st;

	if (fd < 0 || fstat(fd, &st) != 0)
		r = err_sys(errno, "cannot read the users file '%s'", path);
	else if (st.st_mode & S_IWOTH)
		r = err_set(KV_EPERM,
			    "the users file '%s' is world-writable: run chmod "
			    "o-w on it",
			    path);
	else
		r = text_read_all(fd, path, USERS_FILE_MAX, text);
	if (fd >= 0)
		close(fd);
	buf_append_char(text, '\0');
	if (r == 0 && buf_failed(text))
		r = err_set(KV_ENOMEM, "out of memory for the users file");
	if (r == 0 &&
	    (text->len > USERS_FILE_MAX || strlen(text->data) + 1 != text->len))
		r = err_set(KV_EDATA, "the users file '%s' is not a text file",
			    path);
	return r;
}

int users_open(struct users **out, const char *path,
	       void (*log)(void *arg, const char *line), void *arg)
{
	struct users *users = calloc(1, sizeof(*users));
	struct buf text = {0};
	int r = users != NULL ? read_file(path, &text)
			      : err_set(KV_ENOMEM,
					"out of memory for the users file");

	if (r == 0) {
		users->wrong.log = log;
		users->wrong.log_arg = arg;
		r = take_text(users, path, text.data);
	}
	buf_release(&text);
	if (r != 0) {
		users_close(users);
		return r;
	}
	users->reading = 1;
	*out = users;
	return 0;
}

void users_close(struct users *users)
{
	if (users == NULL)
		return;
	for (size_t i = 0; i < users->n; i++)
		rights_free(users->list[i].rights);
	free(users->list);
	free(users);
}

void users_replace(struct users *users, struct users *again)
{
	struct user *list = users->list;
	size_t n = users->n;

	users->list = again->list;
	users->n = again->n;
	users->reading++;
	again->list = list;
	again->n = n;
	users_close(again);
}

uint64_t users_reading(const struct users *users)
{
	return users->reading;
}

struct audit *users_audit(struct users *users)
{
	return &users->wrong.audit;
}

/* ---- connections ---- */

static const struct rights *find_rights(const struct users *users,
					const unsigned char *digest,
					struct slice name)
{
	for (size_t i = 0; i < users->n; i++) {
		const struct user *u = &users->list[i];

		if (memcmp(u->digest, digest, TOKEN_DIGEST) == 0 &&
		    (name.len == 0 ||
		     slice_eq(name, slice_str(u->rights->name))))
			return u->rights;
	}
	return NULL;
}

static bool is_known(const struct users *users, struct slice name,
		     struct slice token, unsigned char digest[TOKEN_DIGEST])
{
	return make_digest(token, digest) &&
	       find_rights(users, digest, name) != NULL;
}

static void look_up(struct users *users, struct login *login)
{
	login->rights = NULL;
	if (login->has_token)
		login->rights =
			find_rights(users, login->digest, slice_of(NULL, 0));
	if (login->rights == NULL && (login->has_token || !login->is_trusted))
		login->rights = &rights_of_nobody;
	login->seen = users->reading;
	login->rights_hash = login->rights != NULL
				     ? XXH3_64bits(login->rights->text.data,
						   login->rights->text.len)
				     : 0;
}

/* After a reload. The previous rights have been freed. */
static void renew(struct users *users, struct login *login)
{
	uint64_t before = login->rights_hash;

	look_up(users, login);
	login->has_changed |= before != 0 && login->rights_hash != before;
}

uint64_t users_refused(const struct users *users)
{
	return users->wrong.count;
}

/* Somebody who tries many must not fill the disk. */
static void note_wrong(struct wrong_tokens *w, const struct login *login,
		       const char *protocol)
{
	const char *from = login->is_trusted || login->from == NULL
				   ? "the Unix socket"
				   : login->from;

	w->count++;
	if (!audit_admit(&w->audit, "failed authentications", NULL, from))
		return;
	log_printf(w->log, w->log_arg,
		   "authentication failed: invalid token from %s (%s); %llu "
		   "since startup",
		   from, protocol, (unsigned long long)w->count);
}

bool users_login(struct users *users, struct login *login, const char *protocol,
		 struct slice name, struct slice token)
{
	unsigned char digest[TOKEN_DIGEST];

	token = slice_strip_end(token, WHITE_SPACE);
	/* Release 0.2.0 hashed a byte order mark as part of the token. */
	if (token.data != NULL && !is_known(users, name, token, digest) &&
	    (text_without_bom(token).len == token.len ||
	     !is_known(users, name, text_without_bom(token), digest))) {
		if (token.len !=
		    0) /* else it only asks whether there are users */
			note_wrong(&users->wrong, login, protocol);
		return false;
	}
	login->has_token = token.data != NULL;
	if (login->has_token)
		memcpy(login->digest, digest, sizeof(digest));
	look_up(users, login);
	return true;
}

bool users_rights_known(const struct users *users, const struct login *login,
			const struct rights **rights)
{
	*rights = users != NULL ? login->rights : NULL;
	return users == NULL || login->seen == users->reading;
}

const struct rights *users_rights(struct users *users, struct login *login)
{
	if (users == NULL)
		return NULL;
	if (login->seen != users->reading)
		renew(users, login);
	return login->rights;
}
