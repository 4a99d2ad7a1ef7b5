/*
 * out.c - see out.h. stdio is not used because it would copy large values
 * once more and cannot tell why a write failed once it has buffered it.
 */
#include "cli/out.h"

#include "base/err.h"
#include "fs/tmpfile.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* One write(2) of this size costs about as much as copying it. */
#define OUT_BLOCK 65536

void out_init(struct out *o, int fd, const char *name)
{
	*o = (struct out){.fd = fd, .name = name, .held = -1};
}

void out_hold(struct out *o)
{
	struct stat st;

	o->holds = isatty(o->fd) ||
		   (fstat(o->fd, &st) == 0 &&
		    (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode)));
}

const char *spool_directory(void)
{
	const char *dir = getenv("TMPDIR");

	if (dir != NULL && dir[0] != '\0')
		return dir;
	return access("/var/tmp", F_OK) == 0 ? "/var/tmp" : "/tmp";
}

int spool_open(const char *what)
{
	const char *dir = spool_directory();
	int fd = tmpfile_open(AT_FDCWD, dir, 0);

	return fd >= 0 ? fd
		       : err_sys(-fd,
				 "cannot buffer %s in '%s'; set TMPDIR to "
				 "another directory",
				 what, dir);
}

static size_t next_piece(const struct out *o, const char *data, size_t len)
{
	return o->piece != NULL && !o->holds ? o->piece(data, len) : len;
}

static int write_all(struct out *o, const char *data, size_t len)
{
	for (; o->ahead > 0 && len > 0; o->ahead--, len--)
		data++;
	if (o->holds && o->held < 0 && len > 0 && o->failed == 0) {
		o->held = spool_open("the output");
		o->failed = o->held < 0 ? o->held : 0;
	}
	while (len > 0 && o->failed == 0) {
		ssize_t n = write(o->holds ? o->held : o->fd, data,
				  next_piece(o, data, len));

		if (n < 0 && errno != EINTR) {
			o->broken = errno == EPIPE;
			o->failed = err_sys(errno, "cannot write %s",
					    o->holds ? "a file in $TMPDIR"
						     : o->name);
		}
		if (n > 0) {
			data += n;
			len -= (size_t)n;
		}
	}
	return o->failed;
}

void out_write_ahead(struct out *o, const char *start)
{
	if (!isatty(o->fd) && write_all(o, start, strlen(start)) == 0)
		o->ahead = strlen(start);
}

int out_flush(struct out *o)
{
	if (buf_failed(&o->buf) && o->failed == 0)
		o->failed = err_sys(ENOMEM, "cannot write %s", o->name);
	write_all(o, o->buf.data, o->buf.len);
	buf_clear(&o->buf);
	return o->failed;
}

int out_step(struct out *o)
{
	if (o->buf.len < OUT_BLOCK && !buf_failed(&o->buf))
		return o->failed;
	return out_flush(o);
}

bool out_is_read(struct out *o)
{
	struct pollfd p = {.fd = o->fd};

	if (poll(&p, 1, 0) <= 0 || (p.revents & (POLLERR | POLLHUP)) == 0)
		return true;
	o->broken = true;
	if (o->failed == 0)
		o->failed = err_sys(EPIPE, "cannot write %s", o->name);
	return false;
}

int out_put(struct out *o, const void *data, size_t len)
{
	if (len < OUT_BLOCK) {
		buf_append(&o->buf, data, len);
		return out_step(o);
	}
	out_flush(o);
	return write_all(o, data, len);
}

/* What was held goes in front of what is still in the buffer. */
void out_unhold(struct out *o)
{
	char block[OUT_BLOCK];
	ssize_t n = 1;

	o->holds = false;
	if (o->held < 0)
		return;
	for (off_t at = 0; n > 0 && o->failed == 0; at += n) {
		n = pread(o->held, block, sizeof(block), at);
		if (n > 0) {
			n = (ssize_t)next_piece(o, block, (size_t)n);
			write_all(o, block, (size_t)n);
		}
	}
	if (n < 0 && o->failed == 0)
		o->failed = err_sys(
			errno, "cannot read the buffered data for %s", o->name);
	close(o->held);
	o->held = -1;
}

int out_close(struct out *o)
{
	out_unhold(o);
	out_flush(o);
	buf_release(&o->buf);
	/* EINTR: the descriptor is gone, and nothing was waiting in it. */
	if (close(o->fd) != 0 && errno != EINTR && o->failed == 0)
		o->failed = err_sys(errno, "cannot write %s", o->name);
	return o->failed;
}
