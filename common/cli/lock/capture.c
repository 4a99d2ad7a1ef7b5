/*
 * capture.c - see capture.h.
 *
 * Pipes rather than files, because "echo >/dev/stderr" would truncate a file.
 */
#include "cli/lock/capture.h"

#include "base/cause.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/thread.h"
#include "cli/out.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#define STREAMS 2U
#define BLOCK \
	65536U /* all that a pipe holds, so a read ends where a write did */

struct captured_stream {
	int pipe[2]; /* -1: closed */
	struct out out;
	struct buf tail; /* up to twice what is kept */
	bool truncated;
};

struct capture {
	enum capture_mode mode;
	size_t keep;
	pthread_mutex_t *printing;
	struct captured_stream streams[STREAMS];
	int exited; /* an eventfd */
	_Atomic unsigned owners;
	_Atomic bool done; /* the thread no longer changes what is below, or a
			      tail */
	int failed;
	bool broken;
	struct err_saved why;
};

void printing_init(pthread_mutex_t *printing)
{
	pthread_mutexattr_t attr;

	pthread_mutexattr_init(&attr);
	pthread_mutexattr_setpshared(&attr, PTHREAD_PROCESS_SHARED);
	pthread_mutexattr_setrobust(&attr, PTHREAD_MUTEX_ROBUST);
	pthread_mutex_init(printing, &attr);
	pthread_mutexattr_destroy(&attr);
}

void printing_lock(pthread_mutex_t *printing)
{
	if (pthread_mutex_lock(printing) == EOWNERDEAD)
		pthread_mutex_consistent(printing);
}

static void close_end(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

/* ---- the thread ---- */

/* The command then gets SIGPIPE. */
static void fail(struct capture *c, struct captured_stream *s, int code)
{
	close_end(&s->pipe[0]);
	if (c->failed != 0)
		return;
	c->failed = code;
	c->broken = s->out.broken;
	err_save(&c->why);
}

/* As for the command itself, it is no failure that messages cannot be printed.
 */
static void check(struct capture *c, struct captured_stream *s, int r)
{
	if (r != 0 && (s->out.fd == STDOUT_FILENO || s->out.holds))
		fail(c, s, r);
}

static void keep_tail(struct capture *c, struct captured_stream *s,
		      struct slice bytes)
{
	struct buf *tail = &s->tail;

	buf_append_slice(tail, bytes);
	s->truncated |= tail->len > c->keep;
	if (buf_failed(tail)) {
		fail(c, s, err_no_memory("the command's output"));
	} else if (c->mode == CAPTURE_HOLD && s->truncated) {
		check(c, s, out_put(&s->out, tail->data, tail->len));
		buf_clear(tail);
	} else if (tail->len > 2 * c->keep) {
		memmove(tail->data, tail->data + tail->len - c->keep, c->keep);
		tail->len = c->keep;
	}
}

/* A pipe keeps a write of up to PIPE_BUF bytes apart from those of other jobs.
 */
static size_t whole_lines(const char *data, size_t len)
{
	const char *end = memrchr(data, '\n', MIN(len, PIPE_BUF));

	if (end == NULL)
		end = memchr(data, '\n', len);
	return end != NULL && len > PIPE_BUF ? (size_t)(end + 1 - data) : len;
}

static void print(struct capture *c, struct captured_stream *s,
		  struct slice bytes)
{
	check(c, s, out_put(&s->out, bytes.data, bytes.len));
	if (!s->out.holds)
		check(c, s, out_flush(&s->out));
}

/* Returns how many bytes it has read, at most `max`. */
static size_t copy_block(struct capture *c, struct captured_stream *s,
			 size_t max)
{
	char block[BLOCK];
	ssize_t n = read(s->pipe[0], block, MIN(max, sizeof(block)));

	if (n <= 0) {
		close_end(&s->pipe[0]);
		return 0;
	}
	if (c->keep != 0)
		keep_tail(c, s, slice_of(block, (size_t)n));
	if (c->mode != CAPTURE_HOLD)
		print(c, s, slice_of(block, (size_t)n));
	return (size_t)n;
}

/* Until the pipes are closed, that time has come, or `stop` can be read. */
static void copy_until(struct capture *c, uint64_t until_ms, int stop)
{
	struct captured_stream *s = c->streams;
	struct pollfd fds[STREAMS + 1] = {
		[STREAMS] = {.fd = stop, .events = POLLIN}};

	while (fds[STREAMS].revents == 0 &&
	       (s[0].pipe[0] >= 0 || s[1].pipe[0] >= 0)) {
		uint64_t now = clock_monotonic_ms();

		if (now >= until_ms)
			return;
		for (size_t i = 0; i < STREAMS; i++)
			fds[i] = (struct pollfd){.fd = s[i].pipe[0],
						 .events = POLLIN};
		(void)poll(fds, STREAMS + 1,
			   (int)MIN(until_ms - now, (uint64_t)INT32_MAX));
		for (size_t i = 0; i < STREAMS; i++)
			if (fds[i].revents != 0)
				(void)copy_block(c, &s[i], BLOCK);
	}
}

/* What a slow reader has left in the pipe is still the command's. */
static void copy_unread(struct capture *c, struct captured_stream *s)
{
	int unread = 0;

	if (s->pipe[0] >= 0)
		(void)ioctl(s->pipe[0], FIONREAD, &unread);
	while (unread > 0 && s->pipe[0] >= 0)
		unread -= (int)copy_block(c, s, (size_t)unread);
}

static void print_rest(struct capture *c)
{
	if (c->mode == CAPTURE_GROUP)
		printing_lock(c->printing);
	for (size_t i = 0; i < STREAMS; i++) {
		struct captured_stream *s = &c->streams[i];

		out_unhold(&s->out);
		check(c, s, out_flush(&s->out));
	}
	if (c->mode == CAPTURE_GROUP)
		pthread_mutex_unlock(c->printing);
}

/* After fork(), so it is async-signal-safe. */
[[noreturn]] static void forward(int from, int to)
{
	char block[BLOCK];
	sigset_t none;
	ssize_t n;

	dup2(from, STDIN_FILENO);
	dup2(to, STDOUT_FILENO);
	closefrom(STDERR_FILENO);
	for (int sig = 1; sig < NSIG; sig++)
		(void)signal(sig, SIG_DFL);
	sigemptyset(&none);
	pthread_sigmask(SIG_SETMASK, &none, NULL);
	while ((n = read(STDIN_FILENO, block, sizeof(block))) > 0 &&
	       write(STDOUT_FILENO, block, (size_t)n) == n)
		;
	_exit(0);
}

/* A daemon may write after we have exited, so an orphan reads its pipe. */
static void leave_to_orphan(struct capture *c, struct captured_stream *s)
{
	pid_t pid = _Fork();

	if (pid == 0) {
		if (_Fork() == 0)
			forward(s->pipe[0], s->out.fd);
		_exit(0);
	}
	if (pid < 0)
		fail(c, s,
		     err_sys(errno, "cannot pass on the command's output"));
	else
		waitpid(pid, NULL, 0);
	s->truncated = true;
	close_end(&s->pipe[0]);
}

/* A pipe without writers is at its end, however late that is seen. */
static bool has_writers(const struct captured_stream *s)
{
	struct pollfd p = {.fd = s->pipe[0], .events = POLLIN};

	return p.fd >= 0 && (poll(&p, 1, 0) <= 0 || p.revents != POLLHUP);
}

static void *copy(void *arg)
{
	struct capture *c = arg;

	if (c->mode != CAPTURE_HOLD)
		copy_until(c, UINT64_MAX, c->exited);
	copy_until(c,
		   c->mode == CAPTURE_HOLD
			   ? UINT64_MAX
			   : clock_monotonic_ms() + CAPTURE_LINGER_MS,
		   -1);
	for (size_t i = 0; i < STREAMS; i++)
		copy_unread(c, &c->streams[i]);
	print_rest(c);
	for (size_t i = 0; i < STREAMS; i++)
		if (has_writers(&c->streams[i]))
			leave_to_orphan(c, &c->streams[i]);
	c->done = true;
	kill(getpid(), SIGCHLD);
	capture_free(c);
	return NULL;
}

/* ---- the caller ---- */

int capture_new(struct capture **out, enum capture_mode mode, size_t keep,
		pthread_mutex_t *printing)
{
	struct capture *c = malloc(sizeof(*c));
	int r = 0;

	if (c == NULL)
		return err_no_memory("the command's output");
	*c = (struct capture){.mode = mode,
			      .keep = keep,
			      .printing = printing,
			      .exited = eventfd(0, EFD_CLOEXEC),
			      .owners = 1};
	out_init(&c->streams[0].out, STDOUT_FILENO, "standard output");
	out_init(&c->streams[1].out, STDERR_FILENO, "standard error");
	for (size_t i = 0; i < STREAMS; i++) {
		struct captured_stream *s = &c->streams[i];

		s->pipe[0] = s->pipe[1] = -1;
		s->out.holds = mode == CAPTURE_GROUP;
		s->out.piece = mode == CAPTURE_PASS ? whole_lines : NULL;
		if (r == 0 && (i == 0 || mode != CAPTURE_HOLD) &&
		    (c->exited < 0 || pipe2(s->pipe, O_CLOEXEC) != 0))
			r = err_sys(errno, "cannot read the command's output");
	}
	if (r != 0)
		capture_free(c);
	else
		*out = c;
	return r;
}

void capture_free(struct capture *c)
{
	if (c == NULL || atomic_fetch_sub(&c->owners, 1) != 1)
		return;
	for (size_t i = 0; i < STREAMS; i++) {
		struct captured_stream *s = &c->streams[i];

		close_end(&s->pipe[0]);
		close_end(&s->pipe[1]);
		buf_release(&s->out.buf);
		buf_release(&s->tail);
	}
	close_end(&c->exited);
	free(c);
}

/* The reaper keeps its descriptors, and a pipe that it could read would block
 * the command instead of breaking. */
void capture_forget_readers(struct capture *c)
{
	for (size_t i = 0; i < STREAMS; i++)
		close_end(&c->streams[i].pipe[0]);
}

int capture_writer(const struct capture *c, int fd)
{
	return c->streams[fd - STDOUT_FILENO].pipe[1];
}

void capture_start(struct capture *c)
{
	pthread_t thread;
	int e;

	for (size_t i = 0; i < STREAMS; i++)
		close_end(&c->streams[i].pipe[1]);
	c->owners++;
	e = thread_start(&thread, copy, c);
	if (e == 0) {
		pthread_detach(thread);
		return;
	}
	for (size_t i = 0; i < STREAMS; i++)
		fail(c, &c->streams[i],
		     err_sys(e, "cannot read the command's output"));
	c->owners--;
	c->done = true;
}

void capture_finish(struct capture *c)
{
	(void)eventfd_write(c->exited, 1);
}

bool capture_is_done(const struct capture *c)
{
	return c->done;
}

int capture_result(const struct capture *c, bool *broken)
{
	assert(c->done);
	*broken = c->broken;
	return c->failed != 0 ? err_restore(c->failed, &c->why) : 0;
}

struct slice capture_kept(const struct capture *c, int fd, bool *truncated)
{
	const struct captured_stream *s = &c->streams[fd - STDOUT_FILENO];
	struct slice tail = buf_slice(&s->tail);

	assert(c->done);
	if (!s->truncated)
		return tail;
	*truncated = true;
	tail = slice_from(tail, tail.len - MIN(tail.len, c->keep));
	/* Not in the middle of a UTF-8 character. */
	for (int i = 0; i < 3 && tail.len != 0 && (tail.data[0] & 0xc0) == 0x80;
	     i++)
		tail = slice_from(tail, 1);
	return tail;
}
