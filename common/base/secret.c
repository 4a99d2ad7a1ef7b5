/*
 * secret.c - see secret.h.
 */
#include "base/secret.h"

#include "base/err.h"
#include "base/input.h"
#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/*
 * root may share a file with a group for reading, as PostgreSQL allows for its
 * key. Kubernetes does so with fsGroup. systemd grants a credential through an
 * ACL, whose mask stat(2) reports as the group's bits.
 */
bool secret_is_private(uid_t owner, mode_t mode)
{
	mode_t allowed = owner == 0 ? S_IRGRP : 0;

	return (mode & (S_IRWXG | S_IRWXO) & ~allowed) == 0;
}

static int check_file(int fd, const char *what, const char *path)
{
	struct stat st;

	if (fstat(fd, &st) != 0)
		return err_sys(errno, "cannot stat '%s'", path);
	if (!S_ISREG(st.st_mode))
		return err_set(KV_EUSAGE,
			       "cannot read %s from '%s': not a regular file",
			       what, path);
	if (!secret_is_private(st.st_uid, st.st_mode))
		return err_set(KV_EPERM,
			       "%s in '%s' is accessible to other users (mode "
			       "%04o); run chmod 600 on the file, or %s",
			       what, path, st.st_mode & ALLPERMS,
			       st.st_uid == 0
				       ? "chmod 640 to let its group read it"
				       : "make root its owner with mode 640");
	return 0;
}

static int check_length(struct buf *text, const char *what, const char *path,
			size_t min, size_t max)
{
	while (text->len != 0 &&
	       strchr(" \t\r\n", text->data[text->len - 1]) != NULL)
		text->len--;
	if (text->len >= min && text->len <= max)
		return 0;
	return err_set(KV_EUSAGE,
		       "%s in '%s' has %zu bytes; expected %zu to %zu", what,
		       path, text->len, min, max);
}

static int read_file(struct buf *out, const char *what, const char *path,
		     size_t max)
{
	/* A FIFO, which is refused, would wait for its other end. */
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC), r;

	if (fd < 0)
		return err_sys(errno, "cannot read %s from '%s'", what, path);
	r = check_file(fd, what, path);
	if (r == 0)
		r = input_read_all(fd, path, max, out);
	close(fd);
	return r;
}

int secret_read(struct buf *out, const char *what, const char *path, size_t min,
		size_t max)
{
	int r = read_file(out, what, path, max + 2);

	return r != 0 ? r : check_length(out, what, path, min, max);
}

int secret_read_text(struct buf *out, const char *what, const char *path,
		     size_t min, size_t max)
{
	int r = read_file(out, what, path, 4 * (max + 3));

	if (r == 0)
		r = text_convert(out, path);
	return r != 0 ? r : check_length(out, what, path, min, max);
}

void secret_release(struct buf *secret)
{
	if (secret->data != NULL)
		explicit_bzero(secret->data, secret->cap);
	buf_release(secret);
}
