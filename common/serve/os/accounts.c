/*
 * accounts.c - see accounts.h. TCP has no SO_PEERCRED, so sock_diag(7) looks up
 * the client's socket, which is on this machine, and reports its owner.
 */
#include "serve/os/accounts.h"

#include "base/clock.h"

#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPTIONS                                                               \
	"start kv-serve with --allow-local to admit every local account, or " \
	"with --users"
#define SOCKET_OR_OPTIONS "use the Unix socket, as -d does, or " OPTIONS

#define ANSWER_BYTES 1024u

constexpr uint64_t LOG_PAUSE_MS = 10'000;

/* ---- the client's account ---- */

union endpoint {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

static void copy_end(const union endpoint *end, __be16 *port, __be32 host[4])
{
	if (end->any.sa_family == AF_INET) {
		*port = end->v4.sin_port;
		host[0] = end->v4.sin_addr.s_addr;
	} else {
		*port = end->v6.sin6_port;
		memcpy(host, &end->v6.sin6_addr, sizeof(end->v6.sin6_addr));
	}
}

static void describe_client(union endpoint client, union endpoint server,
			    struct inet_diag_req_v2 *req)
{
	*req = (struct inet_diag_req_v2){
		.sdiag_family = (uint8_t)client.any.sa_family,
		.sdiag_protocol = IPPROTO_TCP,
		.idiag_states = UINT32_MAX,
		.id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE},
	};
	if (client.any.sa_family == AF_INET6)
		req->id.idiag_if = client.v6.sin6_scope_id;
	copy_end(&client, &req->id.idiag_sport, req->id.idiag_src);
	copy_end(&server, &req->id.idiag_dport, req->id.idiag_dst);
}

/* The kernel answers before send() returns. Without a match it offers a
 * listener, and a socket that was closed has no inode and claims to be root's.
 */
static bool find_owner(struct accounts *a, union endpoint client,
		       union endpoint server, uid_t *uid)
{
	struct {
		struct nlmsghdr head;
		struct inet_diag_req_v2 req;
	} query = {.head = {.nlmsg_len = sizeof(query),
			    .nlmsg_type = SOCK_DIAG_BY_FAMILY,
			    .nlmsg_flags = NLM_F_REQUEST}};
	struct {
		struct nlmsghdr head;
		struct inet_diag_msg found;
		char attributes[ANSWER_BYTES];
	} answer = {0};
	ssize_t n = -1;

	describe_client(client, server, &query.req);
	pthread_mutex_lock(&a->mutex);
	query.head.nlmsg_seq = ++a->sequence;
	if (send(a->netlink, &query, sizeof(query), 0) == sizeof(query))
		/* NOLINTNEXTLINE(*BlockInCriticalSection): no wait */
		n = recv(a->netlink, &answer, sizeof(answer), MSG_DONTWAIT);
	pthread_mutex_unlock(&a->mutex);
	*uid = answer.found.idiag_uid;
	return n >= (ssize_t)(sizeof(answer.head) + sizeof(answer.found)) &&
	       answer.head.nlmsg_type == SOCK_DIAG_BY_FAMILY &&
	       answer.head.nlmsg_seq == query.head.nlmsg_seq &&
	       answer.found.id.idiag_dport == query.req.id.idiag_dport &&
	       answer.found.idiag_inode != 0;
}

/* The client's socket has our ends, exchanged. */
struct account accounts_learn(struct accounts *a, int fd)
{
	union endpoint client = {0}, server = {0};
	socklen_t client_len = sizeof(client), server_len = sizeof(server);
	uid_t uid;

	if (getpeername(fd, &client.any, &client_len) != 0 ||
	    getsockname(fd, &server.any, &server_len) != 0 ||
	    !find_owner(a, client, server, &uid))
		return (struct account){ACCOUNT_CLOSED, NO_ACCOUNT};
	return uid != a->unmapped.uid
		       ? (struct account){ACCOUNT_KNOWN, uid}
		       : (struct account){ACCOUNT_UNMAPPED, NO_ACCOUNT};
}

/* It asks about a socket of its own. Without one, there is nothing to say. */
static bool can_learn(struct accounts *a)
{
	union endpoint own = {
		.v4 = {AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}}};
	const union endpoint none = {.v4.sin_family = AF_INET};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	socklen_t len = sizeof(own.v4);
	bool can;
	uid_t uid;

	if (fd < 0)
		return true;
	can = bind(fd, &own.any, len) != 0 || listen(fd, 0) != 0 ||
	      getsockname(fd, &own.any, &len) != 0 ||
	      find_owner(a, own, none, &uid);
	close(fd);
	return can;
}

void accounts_init(struct accounts *a, const char *dir,
		   void (*log)(void *arg, const char *line), void *log_arg)
{
	*a = (struct accounts){
		.netlink = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC,
				  NETLINK_SOCK_DIAG),
		.dir = dir != NULL ? realpath(dir, NULL) : NULL,
		.unmapped = unmapped_ids_read(),
		.log = log,
		.log_arg = log_arg,
	};
	pthread_mutex_init(&a->mutex, NULL);
	if (log == NULL)
		return;
	if (!can_learn(a))
		log(log_arg,
		    "this system does not report the accounts of TCP "
		    "clients, so the port refuses them: " SOCKET_OR_OPTIONS);
	else if (geteuid() == a->unmapped.uid)
		log(log_arg,
		    "in this user namespace, the server's account looks "
		    "like all unmapped ones, so the port refuses "
		    "it: " SOCKET_OR_OPTIONS);
}

void accounts_release(struct accounts *a)
{
	if (a->netlink >= 0)
		close(a->netlink);
	free(a->dir);
	pthread_mutex_destroy(&a->mutex);
}

/* ---- its permissions ---- */

static enum permission may_open(const struct accounts *a, uid_t uid)
{
	char copy[PATH_MAX], *path = copy;
	enum permission least, next;
	struct stat st;

	if (a->dir == NULL)
		return PERMISSION_DENIED;
	least = permission_of(uid, a->dir, S_IRWXO, a->unmapped);
	/* In a directory that is open to all, only its files protect a store.
	 */
	if (least == PERMISSION_GRANTED &&
	    (stat(a->dir, &st) != 0 || (st.st_mode & S_IRWXO) == S_IRWXO)) {
		(void)snprintf(copy, sizeof(copy), "%s/lock", a->dir);
		least = permission_of(uid, copy, S_IROTH | S_IWOTH,
				      a->unmapped);
	}
	(void)snprintf(copy, sizeof(copy), "%s", a->dir);
	while (least != PERMISSION_DENIED && strcmp(path, "/") != 0) {
		path = dirname(path);
		next = permission_of(uid, path, S_IXOTH, a->unmapped);
		least = MIN(least, next);
	}
	return least;
}

static const char *const reasons[ADMISSION_GRANTED] = {
	[ADMISSION_CLOSED] =
		"cannot determine the account of this client, which may have "
		"closed its socket: wait for the reply, " SOCKET_OR_OPTIONS,
	[ADMISSION_UNMAPPED] =
		"cannot determine the account of this client in the server's "
		"user namespace: " SOCKET_OR_OPTIONS,
	[ADMISSION_UNKNOWN] =
		"cannot tell whether this account may write to the store's "
		"directory, because the user database does not have it in a "
		"group that may: " SOCKET_OR_OPTIONS,
	[ADMISSION_DENIED] = "this account may not write to the store's "
			     "directory, or to its files: " OPTIONS,
};

static enum admission judge(const struct accounts *a, struct account client)
{
	enum permission permission;

	if (client.state == ACCOUNT_KNOWN &&
	    (client.uid == 0 || client.uid == geteuid()))
		return ADMISSION_GRANTED;
	permission = may_open(a, client.uid);
	if (permission == PERMISSION_GRANTED)
		return ADMISSION_GRANTED;
	if (client.state != ACCOUNT_KNOWN)
		return client.state == ACCOUNT_CLOSED ? ADMISSION_CLOSED
						      : ADMISSION_UNMAPPED;
	return permission == PERMISSION_UNKNOWN ? ADMISSION_UNKNOWN
						: ADMISSION_DENIED;
}

static void log_refusal(struct accounts *a, struct account client,
			enum admission why)
{
	const uint64_t now = clock_monotonic_ms();
	struct refusal_log *log = &a->logs[why];
	char line[512], who[32] = "a client", others[64] = "";
	uint64_t unlogged;
	bool is_due;

	pthread_mutex_lock(&a->mutex);
	is_due = now >= log->due_ms;
	unlogged = log->unlogged++;
	if (is_due)
		*log = (struct refusal_log){.due_ms = now + LOG_PAUSE_MS};
	pthread_mutex_unlock(&a->mutex);
	if (!is_due || a->log == NULL)
		return;
	if (client.state == ACCOUNT_KNOWN)
		(void)snprintf(who, sizeof(who), "user ID %u", client.uid);
	if (unlogged != 0)
		(void)snprintf(others, sizeof(others),
			       ", after %" PRIu64 " that were not logged",
			       unlogged);
	(void)snprintf(line, sizeof(line), "refused the requests of %s%s: %s",
		       who, others, reasons[why]);
	a->log(a->log_arg, line);
}

const char *accounts_refuse(struct accounts *a, struct account client)
{
	const enum admission admission = judge(a, client);

	if (admission == ADMISSION_GRANTED)
		return NULL;
	a->denied++;
	log_refusal(a, client, admission);
	return reasons[admission];
}
