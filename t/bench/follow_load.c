/*
 * follow_load.c - many connections that follow a server, in one thread: sends
 * each the text given, and counts what comes. The values that are written
 * meanwhile have VALUE_SIZE times the letter x, which stands in nothing else
 * that a server sends; so any protocol will do.
 *
 *	follow_load PORT[,PORT...] TEXT CONNECTIONS EVENTS
 *
 * The connections are spread over the ports. Prints a line when all have been
 * answered, and when each has had so many events, how many there were a second
 * since the first.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define VALUE_SIZE 100u

static char in[1 << 18];

static void die(const char *what)
{
	fprintf(stderr, "follow_load: %s: %s\n", what, strerror(errno));
	exit(1);
}

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int follow(unsigned port, const char *text)
{
	struct sockaddr_in to = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0 || connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0)
		die("connect");
	if (send(fd, text, strlen(text), 0) < 0 || recv(fd, in, 1, 0) != 1)
		die("follow");
	return fd;
}

/* How many x there are. */
static uint64_t receive(int fd)
{
	ssize_t n = recv(fd, in, sizeof(in), MSG_DONTWAIT);
	uint64_t count = 0;

	if (n == 0 || (n < 0 && errno != EAGAIN))
		die("the server ended it");
	for (ssize_t i = 0; i < n; i++)
		count += in[i] == 'x';
	return count;
}

int main(int argc, char **argv)
{
	unsigned connections =
		argc == 5 ? (unsigned)strtoul(argv[3], NULL, 10) : 0;
	uint64_t each = argc == 5 ? strtoull(argv[4], NULL, 10) : 0;
	const char *port = argv[1];
	uint64_t left = each * connections * VALUE_SIZE;
	struct epoll_event events[64];
	int epoll = epoll_create1(EPOLL_CLOEXEC);
	double began = 0;

	if (connections == 0 || epoll < 0)
		die("usage: follow_load PORT[,PORT...] TEXT CONNECTIONS "
		    "EVENTS");
	for (unsigned i = 0; i < connections; i++) {
		struct epoll_event e = {.events = EPOLLIN};

		e.data.fd = follow((unsigned)strtoul(port, NULL, 10), argv[2]);
		port = strchr(port, ',') ? strchr(port, ',') + 1 : argv[1];
		if (epoll_ctl(epoll, EPOLL_CTL_ADD, e.data.fd, &e) != 0)
			die("epoll");
	}
	puts("ready");
	fflush(stdout);
	while (left != 0) {
		int n = epoll_wait(epoll, events, 64, -1);

		for (int i = 0; i < n; i++) {
			uint64_t count = receive(events[i].data.fd);

			if (began == 0 && count != 0)
				began = now();
			left -= count < left ? count : left;
		}
	}
	printf("%.0f\n", (double)(each * connections) / (now() - began));
	return 0;
}
