/*
 * accounts.c - see accounts.h. TCP has no SO_PEERCRED, so sock_diag(7) looks up
 * the client's socket, which is on this machine, and reports its owner.
 */
#include "serve/os/accounts.h"

#include <grp.h>
#include <libgen.h>
#include <limits.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define REMEDY                                                                \
	"start kv-serve with --allow-local to admit every local account, or " \
	"with --users"

#define GROUPS_MAX 1024
#define PASSWD_BYTES 4096u
#define ANSWER_BYTES 1024u

void accounts_init(struct accounts *a, const char *dir)
{
	*a = (struct accounts){
		.netlink = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC,
				  NETLINK_SOCK_DIAG),
		.dir = dir != NULL ? realpath(dir, NULL) : NULL,
	};
	pthread_mutex_init(&a->mutex, NULL);
}

void accounts_release(struct accounts *a)
{
	if (a->netlink >= 0)
		close(a->netlink);
	free(a->dir);
	pthread_mutex_destroy(&a->mutex);
}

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

/* The client's socket has our ends, exchanged. */
static bool describe_client(int fd, struct inet_diag_req_v2 *req)
{
	union endpoint client = {0}, server = {0};
	socklen_t client_len = sizeof(client), server_len = sizeof(server);

	if (getpeername(fd, &client.any, &client_len) != 0 ||
	    getsockname(fd, &server.any, &server_len) != 0)
		return false;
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
	return true;
}

/* The kernel answers before send() returns. Without a match it offers a
 * listener, and a socket that was closed has no inode and claims to be root's.
 */
static bool find_owner(struct accounts *a, int fd, uid_t *uid)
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

	if (!describe_client(fd, &query.req))
		return false;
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

/* ---- its permissions ---- */

static bool is_in_group(uid_t uid, gid_t gid)
{
	char text[PASSWD_BYTES];
	struct passwd entry, *found = NULL;
	gid_t groups[GROUPS_MAX];
	int n = GROUPS_MAX;

	if (getpwuid_r(uid, &entry, text, sizeof(text), &found) != 0 ||
	    found == NULL ||
	    getgrouplist(entry.pw_name, entry.pw_gid, groups, &n) < 0)
		return false;
	for (int i = 0; i < n; i++)
		if (groups[i] == gid)
			return true;
	return false;
}

/* `wanted` has the bits for others. Under an ACL, the mode does not say what
 * anyone but the owner may do. */
static bool is_permitted(uid_t uid, const char *path, mode_t wanted)
{
	struct stat st;
	bool for_group, for_others;

	if (stat(path, &st) != 0)
		return false;
	if (st.st_uid == uid)
		return (st.st_mode >> 6 & wanted) == wanted;
	if (getxattr(path, "system.posix_acl_access", NULL, 0) > 0)
		return false;
	for_group = (st.st_mode >> 3 & wanted) == wanted;
	for_others = (st.st_mode & wanted) == wanted;
	if (for_group == for_others)
		return for_others;
	return is_in_group(uid, st.st_gid) ? for_group : for_others;
}

#define NO_ACCOUNT ((uid_t)-1)

static bool may_open(uid_t uid, const char *dir)
{
	char copy[PATH_MAX], *path = copy;
	bool permitted = dir != NULL && is_permitted(uid, dir, S_IRWXO);

	/* In a directory that is open to all, only its files protect a store.
	 */
	if (permitted && is_permitted(NO_ACCOUNT, dir, S_IRWXO)) {
		(void)snprintf(copy, sizeof(copy), "%s/lock", dir);
		permitted = is_permitted(uid, copy, S_IROTH | S_IWOTH);
	}
	if (permitted)
		(void)snprintf(copy, sizeof(copy), "%s", dir);
	while (permitted && strcmp(path, "/") != 0) {
		path = dirname(path);
		permitted = is_permitted(uid, path, S_IXOTH);
	}
	return permitted;
}

const char *accounts_refuse(struct accounts *a, int fd)
{
	uid_t uid;

	if (!find_owner(a, fd, &uid))
		return "cannot determine the account of this client: " REMEDY;
	if (uid == 0 || uid == geteuid() || may_open(uid, a->dir))
		return NULL;
	return "this account may not write to the store's directory: " REMEDY;
}
