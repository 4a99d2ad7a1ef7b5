/*
 * screen.c - see screen.h.
 *
 * The new text is written over the old one in one piece, so that nothing
 * flickers. Signals are blocked and read from a descriptor: then none can come
 * between a check and the wait, and the terminal is always restored.
 */
#include "cli/screen.h"

#include "base/err.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

/* In the background it must not touch the terminal. */
static void take_keys(struct screen *s)
{
	struct termios raw = s->before;

	if (!s->keys || tcgetpgrp(STDIN_FILENO) != getpgrp())
		return;
	raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
	raw.c_cc[VMIN] = 1;
	raw.c_cc[VTIME] = 0;
	s->changed = tcsetattr(STDIN_FILENO, TCSANOW, &raw) == 0;
}

int screen_begin(struct screen *s, struct out *out)
{
	sigset_t set;

	*s = (struct screen){.out = out, .terminal = isatty(out->fd)};
	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGHUP);
	sigaddset(&set, SIGWINCH);
	sigaddset(&set, SIGCONT);
	sigprocmask(SIG_BLOCK, &set, NULL);
	s->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	if (s->signals < 0)
		return err_sys(errno, "cannot wait for signals");
	s->keys = s->terminal && tcgetattr(STDIN_FILENO, &s->before) == 0;
	take_keys(s);
	if (s->terminal)
		buf_append_str(&out->buf, "\033[H\033[J");
	return 0;
}

void screen_end(struct screen *s)
{
	if (s->full) /* what follows begins on a line of its own */
		buf_append_char(&s->out->buf, '\n');
	if (s->changed)
		tcsetattr(STDIN_FILENO, TCSANOW, &s->before);
	if (s->signals >= 0)
		close(s->signals);
}

/* Of the character that begins with this byte. From U+3000 on most are wide. */
static size_t width(unsigned char c)
{
	if (c >= 0x80 && c < 0xc0)
		return 0;
	return c >= 0xe3 ? 2 : 1;
}

struct slice screen_fit(struct slice line, size_t *columns)
{
	bool in_colour = false;
	size_t at;

	for (at = 0; at < line.len; at++) {
		unsigned char c = (unsigned char)line.data[at];

		if (in_colour || c == '\033')
			in_colour = c != 'm';
		else if (width(c) > *columns)
			break;
		else
			*columns -= width(c);
	}
	return slice_of(line.data, at);
}

/* Lines that are too long, or too many, would wrap or scroll: they are cut at
 * the edge. True: the last line of the screen is used, too. */
static bool paint(struct slice text, struct buf *out)
{
	struct winsize size = {0};
	size_t rows, row;

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0)
		size = (struct winsize){0};
	rows = size.ws_row != 0 ? size.ws_row : 24;
	buf_append_str(out, "\033[H");
	for (row = 0; row < rows && text.len != 0; row++) {
		const char *end = memchr(text.data, '\n', text.len);
		size_t len = end != NULL ? (size_t)(end - text.data) : text.len;
		size_t left = size.ws_col != 0 ? size.ws_col : 80;
		struct slice line = screen_fit(slice_of(text.data, len), &left);

		if (row != 0)
			buf_append_char(out, '\n');
		buf_append_slice(out, line);
		if (line.len < len && memchr(line.data, '\033', line.len))
			buf_append_str(out, "\033[m");
		/* Behind the last column it would erase that. */
		if (left != 0)
			buf_append_str(out, "\033[K");
		text = slice_from(text, len + (end != NULL));
	}
	if (row < rows)
		buf_append_str(out, "\n\033[J");
	return row == rows;
}

int screen_show(struct screen *s, const struct buf *text)
{
	struct buf *out = &s->out->buf;

	if (buf_failed(text))
		return err_set(KV_ENOMEM, "out of memory");
	if (s->terminal) {
		s->full = paint(buf_slice(text), out);
	} else {
		buf_append_slice(out, buf_slice(text));
		buf_append_char(out, '\n');
	}
	return out_flush(s->out);
}

/* A change of the window's size only cuts the wait short, as does being brought
 * back to the foreground. */
bool screen_wait(struct screen *s, unsigned ms)
{
	struct pollfd fds[2] = {
		{.fd = s->signals, .events = POLLIN},
		{.fd = s->keys ? STDIN_FILENO : -1, .events = POLLIN},
	};
	struct signalfd_siginfo info;
	char key = 0;

	poll(fds, 2, (int)ms);
	while (read(s->signals, &info, sizeof(info)) == sizeof(info)) {
		if (info.ssi_signo == SIGCONT)
			take_keys(s);
		else if (info.ssi_signo != SIGWINCH)
			return false;
	}
	if (fds[1].revents == 0)
		return true;
	if (read(STDIN_FILENO, &key, 1) != 1)
		s->keys = false;
	return key != 'q';
}
