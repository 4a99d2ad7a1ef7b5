/*
 * wire.c - a network with delay, a rate and loss, for kernels without netem.
 *
 * usage: wire HOSTS
 *
 * Creates a network namespace for each host, whose only device is the tun
 * device "wire", and prints their paths on one line. It then carries IPv4
 * packets between them, so TCP is the kernel's own. The address of host N ends
 * in N. Each line of input is a command, and is answered by one line:
 *
 *	link FROM TO DELAY MBIT LOSS	sets one direction; ms, Mbit/s, percent
 *	forget FROM TO PORT		drops all packets from or to that port
 *	mtu FROM TO BYTES		drops larger packets; 0: none
 *	buffer FROM TO MS		queues at least that much
 *	count FROM TO			prints bytes carried and packets dropped
 *
 * It exits at the end of its input.
 */
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

#define HOSTS_MAX 16
/* As in a router, a link buffers one round trip, and at least this much. */
#define QUEUE_MIN_MS 50
/* Packets read from one host before the others are served. */
#define BURST 64

struct packet {
	STAILQ_ENTRY(packet) next;
	double due_ms;
	size_t len;
	char data[];
};

struct direction {
	STAILQ_HEAD(, packet) packets;
	double delay_ms, mbit, loss, mtu, buffer_ms, busy_until_ms;
	unsigned long long bytes, dropped;
	bool forgotten[UINT16_MAX + 1];
};

static struct direction links[HOSTS_MAX + 1][HOSTS_MAX + 1];
static struct pollfd fds[HOSTS_MAX + 1]; /* 0: the commands */
static int hosts;

static double now_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static double take_number(char **text, double min, double max)
{
	const char *start = *text;
	double n = strtod(start, text);

	if (*text == start || !(n >= min && n <= max))
		errx(2, "expected a number from %g to %g: %s", min, max, start);
	return n;
}

static void create_host(int n)
{
	struct ifreq r = {.ifr_name = "wire", .ifr_flags = IFF_TUN | IFF_NO_PI};
	int space, tun;

	if (unshare(CLONE_NEWNET) != 0 ||
	    (space = open("/proc/self/ns/net", O_RDONLY)) < 0 ||
	    (tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK)) < 0 ||
	    ioctl(tun, TUNSETIFF, &r) != 0)
		err(1, "cannot create host %d", n);
	fds[n] = (struct pollfd){.fd = tun, .events = POLLIN};
	for (int to = 1; to <= hosts; to++) {
		STAILQ_INIT(&links[n][to].packets);
		links[n][to].mbit = 1000;
		links[n][to].buffer_ms = QUEUE_MIN_MS;
	}
	printf("/proc/%d/fd/%d%c", getpid(), space, n == hosts ? '\n' : ' ');
}

static bool is_forgotten(const struct direction *l, const struct iphdr *ip)
{
	uint16_t ports[2];

	memcpy(ports, (const char *)ip + (size_t)4 * ip->ihl, sizeof(ports));
	return l->forgotten[ntohs(ports[0])] || l->forgotten[ntohs(ports[1])];
}

static void enqueue(struct direction *l, const void *data, size_t len)
{
	double now = now_ms();
	struct packet *p;

	if (drand48() < l->loss || is_forgotten(l, data) ||
	    l->busy_until_ms > now + MAX(2 * l->delay_ms, l->buffer_ms) ||
	    (l->mtu != 0 && (double)len > l->mtu)) {
		l->dropped++;
		return;
	}
	l->bytes += len;
	l->busy_until_ms =
		MAX(l->busy_until_ms, now) + (double)len * 8 / (l->mbit * 1e3);
	if ((p = malloc(sizeof(*p) + len)) == NULL)
		err(1, "cannot queue a packet");
	p->due_ms = l->busy_until_ms + l->delay_ms;
	p->len = len;
	memcpy(p->data, data, len);
	STAILQ_INSERT_TAIL(&l->packets, p, next);
}

static void receive(int from)
{
	static union {
		struct iphdr ip;
		char bytes[IP_MAXPACKET];
	} in;

	for (int i = 0; i < BURST; i++) {
		ssize_t n = read(fds[from].fd, &in, sizeof(in));
		int to = (int)(ntohl(in.ip.daddr) & 0xff);

		if (n <= 0)
			return;
		if (in.ip.version == IPVERSION && to >= 1 && to <= hosts)
			enqueue(&links[from][to], &in, (size_t)n);
	}
}

/* Returns when the next packet is due, or `next` if that is earlier. */
static double deliver(struct direction *l, int to, double now, double next)
{
	struct packet *p;

	while ((p = STAILQ_FIRST(&l->packets)) != NULL && p->due_ms <= now) {
		if (write(fds[to].fd, p->data, p->len) < 0)
			l->dropped++;
		STAILQ_REMOVE_HEAD(&l->packets, next);
		free(p);
	}
	return p != NULL ? MIN(next, p->due_ms) : next;
}

static void run_command(char *line)
{
	char *rest = line + strcspn(line, " ");
	int from = (int)take_number(&rest, 1, hosts);
	struct direction *l = &links[from][(int)take_number(&rest, 1, hosts)];

	if (strncmp(line, "link ", 5) == 0) {
		l->delay_ms = take_number(&rest, 0, 1e4);
		l->mbit = take_number(&rest, 0.001, 1e5);
		l->loss = take_number(&rest, 0, 100) / 100;
		puts("ok");
	} else if (strncmp(line, "forget ", 7) == 0) {
		l->forgotten[(int)take_number(&rest, 1, UINT16_MAX)] = true;
		puts("ok");
	} else if (strncmp(line, "mtu ", 4) == 0) {
		l->mtu = take_number(&rest, 0, IP_MAXPACKET);
		puts("ok");
	} else if (strncmp(line, "buffer ", 7) == 0) {
		l->buffer_ms = take_number(&rest, 0, 1e4);
		puts("ok");
	} else if (strncmp(line, "count ", 6) == 0) {
		printf("%llu %llu\n", l->bytes, l->dropped);
	} else {
		errx(2, "unknown command: %s", line);
	}
}

int main(int argc, char **argv)
{
	char line[200];

	if (argc != 2)
		errx(2, "usage: wire HOSTS");
	hosts = (int)take_number(&argv[1], 2, HOSTS_MAX);
	setvbuf(stdin, NULL, _IONBF, 0);
	setvbuf(stdout, NULL, _IOLBF, 0);
	fds[0].events = POLLIN;
	for (int n = 1; n <= hosts; n++)
		create_host(n);
	for (;;) {
		double now = now_ms(), next = now + 900;
		struct timespec wait = {0};

		for (int from = 1; from <= hosts; from++)
			for (int to = 1; to <= hosts; to++)
				next = deliver(&links[from][to], to, now, next);
		now = now_ms();
		wait.tv_nsec = (long)(MAX(next - now, 0) * 1e6);
		if (ppoll(fds, (nfds_t)hosts + 1, &wait, NULL) <= 0)
			continue;
		for (int n = 1; n <= hosts; n++)
			if (fds[n].revents != 0)
				receive(n);
		if (fds[0].revents == 0)
			continue;
		if (fgets(line, sizeof(line), stdin) == NULL)
			return 0;
		run_command(line);
	}
}
