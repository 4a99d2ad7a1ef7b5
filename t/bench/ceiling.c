/*
 * ceiling.c - the fastest server that could be: it parses nothing, and answers
 * every so many bytes of input with the same reply, a value of 100 bytes. What
 * a client gets out of it is what the machine, the kernel and the client allow;
 * no real server gets above that.
 *
 *	ceiling [-q REQUEST-BYTES] [-d VALUE-BYTES] [-p PORT] [-a FILE]
 *
 * With -a the requests are SETs: all that one iteration has read is appended to
 * FILE and synced before the replies. Other commands get an error.
 *
 * Prints the port of 127.0.0.1 that it listens on, and serves until killed.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

/* "*2 $3 GET $16 key:000000000000", with line ends. */
#define REQUEST_DEFAULT 36

#define IN_MAX 65536
#define REPLIES_MAX 4096 /* for one read; more than IN_MAX needs */
#define EVENTS_MAX 256
#define LOG_BYTES (64 << 20) /* zero-filled, and written over and over */

struct server {
	size_t request; /* bytes */
	size_t reply;
	char *replies; /* REPLIES_MAX of them, one behind the other */
	int epoll, listener;
	unsigned short port;
	int log; /* 0: none */
	size_t log_end, used;
	char in[EVENTS_MAX * IN_MAX]; /* `used` bytes are to be logged */
	size_t rest[65536]; /* by descriptor: bytes not answered yet */
};

static void die(const char *what)
{
	fprintf(stderr, "ceiling: %s: %s\n", what, strerror(errno));
	exit(1);
}

static void make_replies(struct server *s, size_t value)
{
	char head[32];
	int n = snprintf(head, sizeof(head), "$%zu\r\n", value);
	char *at;

	if (s->log != 0) {
		n = snprintf(head, sizeof(head), "+OK");
		value = 0;
	}
	s->reply = (size_t)n + value + 2;
	s->replies = malloc(s->reply * REPLIES_MAX);
	if (s->replies == NULL)
		die("memory");
	at = s->replies;
	for (int i = 0; i < REPLIES_MAX; i++, at += s->reply) {
		memcpy(at, head, (size_t)n);
		memset(at + n, 'x', value);
		memcpy(at + (size_t)n + value, "\r\n", 2);
	}
}

static void watch(const struct server *s, int fd)
{
	struct epoll_event e = {.events = EPOLLIN, .data.fd = fd};

	if (epoll_ctl(s->epoll, EPOLL_CTL_ADD, fd, &e) != 0)
		die("epoll_ctl");
}

static void start(struct server *s)
{
	struct sockaddr_in a = {.sin_family = AF_INET,
				.sin_port = htons(s->port),
				.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(a);

	s->epoll = epoll_create1(EPOLL_CLOEXEC);
	s->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (s->epoll < 0 || s->listener < 0 ||
	    bind(s->listener, (struct sockaddr *)&a, len) != 0 ||
	    listen(s->listener, 1024) != 0 ||
	    getsockname(s->listener, (struct sockaddr *)&a, &len) != 0)
		die("listen");
	watch(s, s->listener);
	printf("%u\n", ntohs(a.sin_port));
	fflush(stdout);
}

static void take(struct server *s)
{
	int fd = accept4(s->listener, NULL, NULL, SOCK_CLOEXEC);
	int on = 1;

	if (fd < 0)
		return;
	if ((size_t)fd >= countof(s->rest)) {
		close(fd);
		return;
	}
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	s->rest[fd] = 0;
	watch(s, fd);
}

/* The socket blocks: a client that does not read stops everything. */
static void put(int fd, const char *bytes, size_t len)
{
	for (ssize_t n = 0; len != 0 && n >= 0; bytes += n, len -= (size_t)n)
		n = send(fd, bytes, len, MSG_NOSIGNAL);
}

/* Returns the number of requests that are complete now. */
static size_t receive(struct server *s, int fd)
{
	static const char set[] = "*3\r\n$3\r\nSET", error[] = "-ERR no\r\n";
	char *in = s->in + s->used;
	ssize_t got = read(fd, in, IN_MAX);
	size_t n;

	if (got <= 0) {
		close(fd);
		return 0;
	}
	if (s->log != 0 && s->rest[fd] == 0 &&
	    memcmp(in, set, sizeof(set) - 1) != 0) {
		for (ssize_t i = 0; i < got; i++)
			if (in[i] == '*')
				put(fd, error, sizeof(error) - 1);
		return 0;
	}
	s->used += s->log != 0 ? (size_t)got : 0;
	s->rest[fd] += (size_t)got;
	n = s->rest[fd] / s->request;
	s->rest[fd] %= s->request;
	return n;
}

static void append(struct server *s)
{
	if (s->log_end + s->used > LOG_BYTES)
		s->log_end = 0;
	if (pwrite(s->log, s->in, s->used, (off_t)s->log_end) < 0 ||
	    fdatasync(s->log) != 0)
		die("log");
	s->log_end += s->used;
	s->used = 0;
}

static void open_log(struct server *s, const char *path)
{
	s->log = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	while (s->log_end < LOG_BYTES) {
		s->used = 256 << 10;
		append(s);
	}
}

static void serve(struct server *s)
{
	struct epoll_event events[EVENTS_MAX];
	size_t due[EVENTS_MAX];

	for (;;) {
		int n = epoll_wait(s->epoll, events, EVENTS_MAX, -1);

		for (int i = 0; i < n; i++) {
			int fd = events[i].data.fd;

			due[i] = 0;
			if (fd == s->listener)
				take(s);
			else if (s->log != 0)
				due[i] = receive(s, fd);
			else
				put(fd, s->replies, receive(s, fd) * s->reply);
		}
		if (s->used != 0)
			append(s);
		for (int i = 0; i < n; i++)
			put(events[i].data.fd, s->replies, due[i] * s->reply);
	}
}

int main(int argc, char **argv)
{
	static struct server s;
	size_t value = 100;
	int o;

	s.request = REQUEST_DEFAULT;
	while ((o = getopt(argc, argv, "q:d:p:a:")) != -1) {
		if (o == 'q')
			s.request = strtoul(optarg, NULL, 10);
		else if (o == 'd')
			value = strtoul(optarg, NULL, 10);
		else if (o == 'p')
			s.port = (unsigned short)strtoul(optarg, NULL, 10);
		else if (o == 'a')
			open_log(&s, optarg);
		else
			return 2;
	}
	if (s.request < IN_MAX / REPLIES_MAX)
		return 2;
	make_replies(&s, value);
	start(&s);
	serve(&s);
}
