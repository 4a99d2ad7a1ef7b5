/*
 * launch.c - see launch.h.
 *
 * A message is the number of arguments, and then the arguments and variables,
 * each with its NUL.
 */
#include "cli/lock/launch.h"

#include "base/buf.h"

#include <sys/socket.h>
#include <unistd.h>

#define MESSAGE_MAX 65536U
#define WORDS_MAX 4096U

union launch_control {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(LAUNCH_FDS * sizeof(int))];
};

static size_t append_words(struct buf *out, char *const *words)
{
	size_t n = 0;

	for (; words[n] != NULL; n++)
		buf_append(out, words[n], strlen(words[n]) + 1);
	return n;
}

bool launch_send(int socket, const struct launch *launch)
{
	struct buf text = {0};
	size_t argc = append_words(&text, launch->argv), nfds = 0;
	size_t words = argc + append_words(&text, environ);
	struct iovec parts[] = {{&argc, sizeof(argc)}, {text.data, text.len}};
	union launch_control control = {0};
	struct msghdr message = {
		.msg_iov = parts, .msg_iovlen = 2, .msg_control = &control};
	bool sent;

	while (nfds < LAUNCH_FDS && launch->fds[nfds] >= 0)
		nfds++;
	message.msg_controllen = CMSG_SPACE(nfds * sizeof(int));
	control.header.cmsg_len = CMSG_LEN(nfds * sizeof(int));
	control.header.cmsg_level = SOL_SOCKET;
	control.header.cmsg_type = SCM_RIGHTS;
	memcpy(CMSG_DATA(&control.header), launch->fds, nfds * sizeof(int));
	sent = !buf_failed(&text) && text.len <= MESSAGE_MAX &&
	       words <= WORDS_MAX &&
	       sendmsg(socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
	buf_release(&text);
	return sent;
}

bool launch_receive(int socket, struct launch *launch)
{
	static char text[MESSAGE_MAX], *words[WORDS_MAX + 2];
	size_t argc, n = 0;
	struct iovec parts[] = {{&argc, sizeof(argc)}, {text, sizeof(text)}};
	union launch_control control = {0};
	struct msghdr message = {.msg_iov = parts,
				 .msg_iovlen = 2,
				 .msg_control = &control,
				 .msg_controllen = sizeof(control)};
	ssize_t len;

	for (size_t i = 0; i < LAUNCH_FDS && launch->fds[i] >= 0; i++)
		close(launch->fds[i]);
	len = recvmsg(socket, &message, MSG_CMSG_CLOEXEC) -
	      (ssize_t)sizeof(argc);
	if (len <= 0 || message.msg_flags & MSG_CTRUNC)
		return false;
	*launch = (struct launch){words, {-1, -1, -1}};
	if (message.msg_controllen != 0)
		memcpy(launch->fds, CMSG_DATA(&control.header),
		       control.header.cmsg_len - CMSG_LEN(0));
	for (char *at = text; at < text + len; at += strlen(at) + 1) {
		words[n++] = at;
		if (n == argc)
			words[n++] = NULL;
	}
	words[n] = NULL;
	environ = words + argc + 1;
	return true;
}
