/*
 * kv-cluster_secret.c - see kv-cluster_secret.h.
 */
#include "kv-cluster_secret.h"

#include "base/err.h"
#include "base/secret.h"
#include "fs/fs.h"
#include "peer/peer_secret.h"

#include <bsd/stdlib.h>
#include <stdio.h>

#define RANDOM_BYTES 32

static const char *const steps[] = {
	[ROTATE_PREPARE] = "prepare",
	[ROTATE_SWITCH] = "switch",
	[ROTATE_FINISH] = "finish",
};

void append_hex(struct buf *text, const unsigned char *bytes, size_t n)
{
	for (size_t i = 0; i < n; i++)
		buf_printf(text, "%02x", bytes[i]);
}

/* Hexadecimal needs no escape in a URL. */
int generate_token(struct buf *text)
{
	unsigned char bytes[RANDOM_BYTES];

	arc4random_buf(bytes, sizeof(bytes));
	append_hex(text, bytes, sizeof(bytes));
	buf_append_char(text, '\n');
	return 0;
}

/* Reads it as a node does. */
static int read_secret(const struct folder *f, const char *name,
		       struct buf *text)
{
	return secret_read(text, "the secret", folder_path(f, name).text,
			   PEER_SECRET_MIN, PEER_SECRET_MAX) == 0
		       ? 0
		       : KV_EDATA;
}

/* A secret has no checksum, but the nodes' folders have copies. One that agrees
 * with none of them is damaged, and must not replace them. */
static int check_secret(const struct members *members, const struct folder *top,
			const char *name)
{
	struct buf own = {0};
	bool has_copies = false, agrees = false;
	int r;

	if (!folder_has(top, name))
		return 0;
	r = read_secret(top, name, &own);
	for (unsigned i = 0; r == 0 && i < 2 * members->n; i++) {
		char file[MEMBER_NAME_MAX + sizeof("/secret.alt")];
		struct buf copy = {0};

		snprintf(file, sizeof(file), "%s/secret%s",
			 members->list[i / 2].name, i % 2 ? ".alt" : "");
		/* An unreadable copy proves nothing, and is written again. */
		if (read_secret(top, file, &copy) == 0) {
			has_copies = true;
			agrees |= slice_eq(buf_slice(&own), buf_slice(&copy));
		}
		secret_release(&copy);
	}
	secret_release(&own);
	if (!has_copies || agrees)
		return r;
	return err_set(KV_EDATA, "'%s' is in no node's directory: %s",
		       folder_path(top, name).text,
		       strcmp(name, "secret") == 0
			       ? "copy it back from one, or delete their "
				 "'secret' and 'secret.alt' to replace it"
			       : "repeat '--rotate-secret prepare', and copy "
				 "the directories again");
}

/*
 * "secret.new" exists after the step "prepare", and "secret.old" after
 * "switch". With both, "switch" was interrupted.
 */
static enum rotation last_step(const struct folder *top)
{
	return folder_has(top, "secret.new")   ? ROTATE_PREPARE
	       : folder_has(top, "secret.old") ? ROTATE_SWITCH
					       : ROTATE_FINISH;
}

/* A step may be repeated, but not skipped: nodes understand each other only if
 * they are one step apart. */
int rotation_check(const struct folder *top, enum rotation step,
		   const struct members *members)
{
	enum rotation done = last_step(top);
	enum rotation next = done % ROTATE_FINISH + 1;
	int r = check_secret(members, top, "secret");

	if (r == 0 && step != ROTATE_NONE && step != done && step != next)
		r = err_set(KV_ECONDITION,
			    "the next step is '--rotate-secret %s'",
			    steps[next]);
	if (r == 0 && step == ROTATE_SWITCH)
		r = check_secret(members, top, "secret.new");
	return r;
}

static int rotate_secret(struct folder *top, enum rotation step)
{
	struct buf text = {0};
	int r = 0, e = 0;

	if (step == ROTATE_NONE || step == last_step(top))
		return 0;
	if (step == ROTATE_PREPARE) {
		r = folder_ensure(top, "secret.new", generate_token, &text);
	} else if (step == ROTATE_FINISH) {
		e = fs_unlink(fs_posix(), folder_path(top, "secret.old").text);
	} else {
		r = folder_require(top, "secret", &text);
		if (r == 0)
			r = folder_write(top, "secret.old", &text);
		if (r == 0)
			e = fs_rename(fs_posix(),
				      folder_path(top, "secret.new").text,
				      folder_path(top, "secret").text);
	}
	secret_release(&text);
	if (r == 0 && e == 0)
		e = fs_sync_dir(fs_posix(), top->path);
	return e == 0 ? r : err_sys(-e, "cannot update '%s'", top->path);
}

int rotation_apply(struct folder *top, enum rotation step, struct buf *secret,
		   struct buf *alternate)
{
	int r = rotate_secret(top, step);
	/* There always is an alternate: copying a folder deletes no file. */
	const char *file = folder_has(top, "secret.new")   ? "secret.new"
			   : folder_has(top, "secret.old") ? "secret.old"
							   : "secret";

	if (r == 0)
		r = folder_ensure(top, "secret", generate_token, secret);
	if (r == 0)
		r = read_secret(top, file, alternate);
	buf_append_char(alternate, '\n');
	return r;
}

int rotation_parse(enum rotation *step, const char *name)
{
	for (enum rotation i = ROTATE_PREPARE; i <= ROTATE_FINISH; i++) {
		if (strcmp(name, steps[i]) == 0) {
			*step = i;
			return 0;
		}
	}
	return err_set(KV_EUSAGE,
		       "invalid --rotate-secret '%s': expected prepare, switch "
		       "or finish",
		       name);
}
