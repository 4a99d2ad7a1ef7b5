/*
 * growth_load - the records and the RESP clients of t/bench/growth.
 *
 *	growth_load tsv PREFIX FIRST COUNT VALUE-BYTES
 *	growth_load resp PREFIX FIRST COUNT VALUE-BYTES [EXPIRY-MS]
 *
 * write session records, for kv-set --bulk or for redis-cli --pipe. A record
 * depends only on its number. Even numbers are in PREFIXeu:, odd ones in
 * PREFIXus:.
 *
 *	growth_load hot|write|random|expiring|field|range|renew PORT CONNECTIONS
 *		PAUSE-US KEYS
 *
 * This asks the server on 127.0.0.1 until standard input ends: GET of one key,
 * SET of another, GET of any of the first KEYS sessions, SET of new keys with a
 * TTL of one second, HGET of one field, LRANGE of one element of a list, or
 * the renewal of the lock "lease", whose token is KEYS. It prints an empty line
 * once connected, and at the end the replies, errors, nil replies, seconds, and
 * the 99th percentile and maximum of the latency in ms.
 */
#include "base/random.h"

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define KEY_MAX 128u
#define VALUE_MAX 8192u
#define CONNECTIONS_MAX 256u

static uint64_t number(const char *text, uint64_t max)
{
	char *end;
	uint64_t n = strtoull(text, &end, 10);

	if (end == text || *end != '\0' || n > max)
		errx(2, "'%s' is not a number up to %llu", text,
		     (unsigned long long)max);
	return n;
}

/* ---- records ---- */

static char *put(char *to, const char *text)
{
	return mempcpy(to, text, strlen(text));
}

static char *put_uuid(char *to, uint64_t *state)
{
	uint64_t bits = 0;

	for (unsigned i = 0; i < 32; i++, bits >>= 4) {
		if (i % 16 == 0)
			bits = random_next(state);
		if (i >= 8 && i <= 20 && i % 4 == 0)
			*to++ = '-';
		*to++ = "0123456789abcdef"[bits % 16];
	}
	return to;
}

static void make_key(char key[KEY_MAX], const char *prefix, uint64_t i)
{
	uint64_t state = random_mix(i);

	*put_uuid(put(put(key, prefix), i % 2 ? "us:" : "eu:"), &state) = '\0';
}

/* JSON of about `size` bytes, or "x" if that is 1. */
static void make_value(char value[VALUE_MAX], size_t size, uint64_t i)
{
	uint64_t state = random_mix(~i);
	char *p = value;

	if (size == 1) {
		*put(p, "x") = '\0';
		return;
	}
	p = put_uuid(put(p, "{\"user_id\":\""), &state);
	p = put_uuid(put(p, "\",\"device\":\""), &state);
	p += snprintf(p, 32, "\",\"created\":%u",
		      1790000000u + (unsigned)i / 3);
	p = put(p, ",\"role\":\"member\",\"active\":true,\"note\":\"");
	while ((size_t)(p - value) + 6 < size) {
		uint64_t word = random_mix(1 + random_below(&state, 5000));

		for (int letter = 0; letter < 7; letter++, word >>= 4)
			*p++ = (char)('a' + word % 16);
		*p++ = ' ';
	}
	*put(p - 1, "\"}") = '\0';
}

static int write_records(bool resp, char **arg)
{
	uint64_t first = number(arg[1], INT64_MAX);
	uint64_t end = first + number(arg[2], INT64_MAX);
	size_t size = number(arg[3], VALUE_MAX - 16);
	const char *expiry = arg[4];
	char key[KEY_MAX], value[VALUE_MAX];
	static char buffer[1 << 16];

	if (strlen(arg[0]) > KEY_MAX / 2)
		errx(2, "the prefix is too long");
	(void)setvbuf(stdout, buffer, _IOFBF, sizeof(buffer));
	for (uint64_t i = first; i < end && !ferror(stdout); i++) {
		make_key(key, arg[0], i);
		make_value(value, size, i);
		if (!resp) {
			printf("%s\t%s\n", key, value);
			continue;
		}
		printf("*%d\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n",
		       expiry != NULL ? 5 : 3, strlen(key), key, strlen(value),
		       value);
		if (expiry != NULL)
			printf("$4\r\nPXAT\r\n$%zu\r\n%s\r\n", strlen(expiry),
			       expiry);
	}
	return fflush(stdout) != 0 || ferror(stdout);
}

/* ---- clients ---- */

struct connection {
	double sent; /* 0: no request is under way */
	double due;
	size_t len;
	char in[VALUE_MAX + 32];
};

struct load {
	const char *kind;
	uint64_t keys, sent, random, errors, nils;
	double pause;
	float *waits;
	size_t replies, cap;
};

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int dial(uint16_t port)
{
	struct sockaddr_in to = {
		.sin_family = AF_INET,
		.sin_port = htons(port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	int fd = socket(AF_INET, SOCK_STREAM, 0), yes = 1;

	if (fd < 0 || connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0 ||
	    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes)) != 0)
		err(1, "cannot connect to port %u", port);
	return fd;
}

static void ask(struct load *l, struct connection *c, int fd)
{
	char key[KEY_MAX] = "hot", text[2 * KEY_MAX];
	bool expiring = strcmp(l->kind, "expiring") == 0;
	bool sets = expiring || strcmp(l->kind, "write") == 0;
	int len;

	if (strcmp(l->kind, "random") == 0)
		make_key(key, "session:", random_below(&l->random, l->keys));
	else if (sets)
		make_key(key, expiring ? "brief:" : "written:",
			 expiring ? l->sent : 0);
	len = snprintf(text, sizeof(text), "%s\r\n$%zu\r\n%s\r\n%s%s",
		       expiring ? "*5\r\n$3\r\nSET"
		       : sets	? "*3\r\n$3\r\nSET"
				: "*2\r\n$3\r\nGET",
		       strlen(key), key, sets ? "$1\r\nx\r\n" : "",
		       expiring ? "$2\r\nEX\r\n$1\r\n1\r\n" : "");
	if (strcmp(l->kind, "field") == 0)
		len = snprintf(text, sizeof(text), "HGET hot-hash field\r\n");
	else if (strcmp(l->kind, "range") == 0)
		len = snprintf(text, sizeof(text), "LRANGE hot-list 0 0\r\n");
	else if (strcmp(l->kind, "renew") == 0)
		len = snprintf(text, sizeof(text),
			       "{\"op\":\"lock\",\"key\":\"lease\",\"value\":"
			       "\"holder\",\"ttl\":60,\"token\":\"%llu\"}\n",
			       (unsigned long long)l->keys);
	l->sent++;
	c->sent = now();
	if (send(fd, text, (size_t)len, MSG_NOSIGNAL) != len)
		err(1, "cannot send");
}

static bool is_whole(const struct connection *c)
{
	size_t head = c->len >= 4 && memcmp(c->in, "*1\r\n", 4) == 0 ? 4 : 0;
	const char *in = c->in + head, *end = memchr(in, '\n', c->len - head);

	if (end == NULL || in[0] != '$' || in[1] == '-')
		return end != NULL;
	return c->len >= (size_t)(end - c->in) + 3 + strtoul(in + 1, NULL, 10);
}

static void receive(struct load *l, struct connection *c, int fd)
{
	ssize_t n = read(fd, c->in + c->len, sizeof(c->in) - c->len);
	double at = now();

	if (n <= 0)
		errx(1, "the server closed the connection");
	c->len += (size_t)n;
	if (!is_whole(c))
		return;
	if (l->replies == l->cap) {
		l->cap = 2 * l->cap + 65536;
		l->waits = reallocarray(l->waits, l->cap, sizeof(*l->waits));
		if (l->waits == NULL)
			err(1, "cannot record a latency");
	}
	l->waits[l->replies++] = (float)(at - c->sent) * 1000;
	l->errors += c->in[0] == '-' ||
		     memmem(c->in, c->len, "\"ok\":false", 10) != NULL;
	l->nils += c->in[0] == '$' && c->in[1] == '-';
	c->len = 0;
	c->sent = 0;
	c->due = at + l->pause;
}

/* fds[n] is standard input. When it has ended, the last replies are awaited. */
static void drive(struct load *l, struct pollfd *fds, size_t n)
{
	static struct connection conns[CONNECTIONS_MAX];

	while (fds[n].fd >= 0 || l->replies < l->sent) {
		int timeout = -1;

		for (size_t i = 0; i < n && fds[n].fd >= 0; i++) {
			if (conns[i].sent == 0 && conns[i].due <= now())
				ask(l, &conns[i], fds[i].fd);
			if (conns[i].sent == 0)
				timeout = 1 + (int)(l->pause * 1000);
		}
		if (poll(fds, n + 1, timeout) < 0)
			err(1, "poll");
		for (size_t i = 0; i < n; i++)
			if (fds[i].revents != 0)
				receive(l, &conns[i], fds[i].fd);
		if (fds[n].revents != 0)
			fds[n].fd = -1;
	}
}

static int by_value(const void *a, const void *b)
{
	float x = *(const float *)a, y = *(const float *)b;

	return (x > y) - (x < y);
}

static int run_clients(const char *kind, char **arg)
{
	static struct pollfd fds[CONNECTIONS_MAX + 1];
	uint16_t port = (uint16_t)number(arg[0], UINT16_MAX);
	size_t n = number(arg[1], CONNECTIONS_MAX);
	struct load l = {
		.kind = kind,
		.pause = (double)number(arg[2], 1000000) / 1e6,
		.keys = number(arg[3], INT64_MAX),
		.random = (uint64_t)getpid(),
	};
	double began;

	for (size_t i = 0; i <= n; i++)
		fds[i] =
			(struct pollfd){.fd = i < n ? dial(port) : STDIN_FILENO,
					.events = POLLIN};
	printf("\n");
	(void)fflush(stdout);
	began = now();
	drive(&l, fds, n);
	if (l.waits == NULL)
		errx(1, "no request was made");
	qsort(l.waits, l.replies, sizeof(*l.waits), by_value);
	printf("%zu %llu %llu %.6f %.3f %.3f\n", l.replies,
	       (unsigned long long)l.errors, (unsigned long long)l.nils,
	       now() - began, (double)l.waits[l.replies * 99 / 100],
	       (double)l.waits[l.replies - 1]);
	free(l.waits);
	return fflush(stdout) != 0;
}

int main(int argc, char **argv)
{
	static const char *const kinds[] = {"hot",	"write", "random",
					    "expiring", "field", "range",
					    "renew"};

	if (argc == 6 && strcmp(argv[1], "tsv") == 0)
		return write_records(false, argv + 2);
	if ((argc == 6 || argc == 7) && strcmp(argv[1], "resp") == 0)
		return write_records(true, argv + 2);
	for (size_t i = 0; argc == 6 && i < countof(kinds); i++)
		if (strcmp(argv[1], kinds[i]) == 0)
			return run_clients(argv[1], argv + 2);
	errx(2, "usage: see t/bench/growth_load.c");
}
