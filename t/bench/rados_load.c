/*
 * rados_load - the same load on a Ceph pool itself, or on front ends of it.
 *
 * usage: rados_load fill|get|set|batch SECONDS UNDER_WAY pool NAME OBJECTS
 *        rados_load fill|get|set|batch SECONDS UNDER_WAY resp CONNECTIONS
 * PORT...
 *
 * Prints keys a second. There are 100,000 keys with values of 100 bytes; `fill`
 * sets them in order. A batch is 100 keys of one tag, or in one object. On the
 * pool each request is one call of librados, without any condition, which the
 * end of the one before starts: nothing could be cheaper.
 */
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <rados/librados.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#define KEYS 100000u
#define BATCH 100u
#define VALUE 100u
#define KEY 16u
#define UNDER_WAY_MAX 1024u

static bool fills, reads;
static unsigned keys_each = 1;
static char value[VALUE + 1];
static double end;
static atomic_uint begun;

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* The key or the tag of the next request. False: there is none. */
static bool draw(unsigned *n)
{
	if (fills ? begun >= KEYS : now() > end)
		return false;
	*n = begun++;
	if (!fills)
		*n = (unsigned)random() % (KEYS / keys_each);
	return true;
}

static void name_key(char key[2 * KEY], unsigned n, unsigned i)
{
	if (keys_each == 1)
		snprintf(key, 2 * KEY, "key:%012u", n);
	else
		snprintf(key, 2 * KEY, "{%011u}%03u", n, i);
}

/* ---- the pool ---- */

static rados_ioctx_t io;
static unsigned objects;
static sem_t idle;

static void call(rados_omap_iter_t *found);

static void on_called(rados_completion_t c, void *arg)
{
	rados_omap_iter_t *found = arg;

	if (rados_aio_get_return_value(c) != 0 ||
	    (reads && rados_omap_iter_size(*found) != 1))
		errx(1, "a call failed");
	if (reads)
		rados_omap_get_end(*found);
	rados_aio_release(c);
	call(found);
}

static void call(rados_omap_iter_t *found)
{
	char object[32], texts[BATCH][2 * KEY];
	const char *keys[BATCH], *values[BATCH];
	size_t lens[BATCH];
	rados_completion_t c;
	unsigned n;

	if (!draw(&n)) {
		sem_post(&idle);
		return;
	}
	for (unsigned i = 0; i < keys_each; i++) {
		name_key(texts[i], n, i);
		keys[i] = texts[i];
		values[i] = value;
		lens[i] = VALUE;
	}
	snprintf(object, sizeof(object), "bare.%u.%u", objects, n % objects);
	rados_aio_create_completion2(found, on_called, &c);
	if (reads) {
		rados_read_op_t op = rados_create_read_op();

		rados_read_op_omap_get_vals_by_keys(op, keys, 1, found, NULL);
		rados_aio_read_op_operate(op, io, c, object, 0);
		rados_release_read_op(op);
	} else {
		rados_write_op_t op = rados_create_write_op();

		rados_write_op_omap_set(op, keys, values, lens, keys_each);
		rados_aio_write_op_operate(op, io, c, object, NULL, 0);
		rados_release_write_op(op);
	}
}

static void open_pool(const char *name)
{
	rados_t cluster;

	if (rados_create(&cluster, NULL) != 0 ||
	    rados_conf_read_file(cluster, NULL) != 0 ||
	    rados_connect(cluster) != 0 ||
	    rados_ioctx_create(cluster, name, &io) != 0)
		errx(1, "cannot open the pool '%s'", name);
}

static void load_pool(unsigned under_way)
{
	static rados_omap_iter_t found[UNDER_WAY_MAX];

	sem_init(&idle, 0, 0);
	for (unsigned i = 0; i < under_way; i++)
		call(&found[i]);
	for (unsigned i = 0; i < under_way; i++)
		sem_wait(&idle);
}

/* ---- front ends ---- */

struct connection {
	FILE *out;
	size_t got; /* bytes of a reply that is not whole yet */
};

static void ask(struct connection *c, size_t requests)
{
	char key[2 * KEY];
	unsigned n;

	for (; requests != 0 && draw(&n); requests--) {
		if (keys_each != 1)
			fprintf(c->out, "*%u\r\n$4\r\nMSET\r\n", 1 + 2 * BATCH);
		else
			fputs(reads ? "*2\r\n$3\r\nGET\r\n"
				    : "*3\r\n$3\r\nSET\r\n",
			      c->out);
		for (unsigned i = 0; i < keys_each; i++) {
			name_key(key, n, i);
			fprintf(c->out, "$%u\r\n%s\r\n", KEY, key);
			if (!reads)
				fprintf(c->out, "$%u\r\n%s\r\n", VALUE, value);
		}
	}
	fflush(c->out);
}

static void dial(struct connection *c, const char *port, int poller)
{
	struct sockaddr_in to = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;

	if (connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0 ||
	    (c->out = fdopen(fd, "w")) == NULL)
		err(1, "cannot connect to port %s", port);
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	setvbuf(c->out, malloc(1 << 16), _IOFBF, 1 << 16);
	epoll_ctl(poller, EPOLL_CTL_ADD, fd,
		  &(struct epoll_event){EPOLLIN, {.ptr = c}});
}

/* All good replies have one length, and no minus. Returns how many came. */
static size_t take_replies(struct connection *c)
{
	size_t len = reads ? VALUE + 8 : 5, whole;
	char in[1 << 16];
	ssize_t n = read(fileno(c->out), in, sizeof(in));

	if (n <= 0 || memchr(in, '-', (size_t)n) != NULL)
		errx(1, "a request failed: %.*s", n > 0 ? (int)n : 0, in);
	c->got += (size_t)n;
	whole = c->got / len;
	c->got %= len;
	ask(c, whole);
	return whole;
}

static void load_front_ends(unsigned under_way, unsigned n, char **ports,
			    unsigned nports)
{
	static struct connection connections[UNDER_WAY_MAX];
	struct epoll_event ready[64];
	int poller = epoll_create1(0);

	for (unsigned i = 0; i < n; i++) {
		dial(&connections[i], ports[i % nports], poller);
		ask(&connections[i], under_way / n);
	}
	for (size_t done = 0; done < begun;)
		for (int i = epoll_wait(poller, ready, 64, -1); i-- > 0;)
			done += take_replies(ready[i].data.ptr);
}

static unsigned number(const char *text)
{
	unsigned long n = strtoul(text, NULL, 10);

	if (n == 0 || n > UNDER_WAY_MAX)
		errx(2, "'%s' is not from 1 to %u", text, UNDER_WAY_MAX);
	return (unsigned)n;
}

int main(int argc, char **argv)
{
	double start;

	if (argc < 7)
		errx(2, "usage: see the head of rados_load.c");
	fills = strcmp(argv[1], "fill") == 0;
	reads = strcmp(argv[1], "get") == 0;
	keys_each = strcmp(argv[1], "batch") == 0 ? BATCH : 1;
	memset(value, 'x', VALUE);
	srandom((unsigned)getpid());
	if (strcmp(argv[4], "pool") == 0) {
		objects = number(argv[6]);
		open_pool(argv[5]);
	}
	start = now();
	end = start + number(argv[2]);
	if (objects != 0)
		load_pool(number(argv[3]));
	else
		load_front_ends(number(argv[3]), number(argv[5]), argv + 6,
				(unsigned)argc - 6);
	printf("%.0f\n", begun * keys_each / (now() - start));
	fflush(stdout);
	_exit(0); /* the threads of librados still run */
}
