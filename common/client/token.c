/*
 * token.c - see token.h.
 */
#include "client/token.h"

#include "base/err.h"
#include "base/secret.h"
#include "proto/json/json.h"

#include <stdlib.h>

#define TOKEN_MAX 4096u

static int write_request(struct buf *out, struct slice token, bool resp)
{
	struct request req = {.op = OP_AUTH, .keys = &token, .nkeys = 1};

	if (!json_is_text(token))
		return err_set(KV_EUSAGE, "the token in '%s' is not valid text",
			       getenv("KV_TOKEN_FILE"));
	if (resp)
		buf_printf(out, "*2\r\n$4\r\nAUTH\r\n$%zu\r\n%.*s\r\n",
			   token.len, (int)token.len, token.data);
	else
		json_request_write(out, &req, 0);
	return buf_failed(out)
		       ? err_set(KV_ENOMEM, "out of memory for the token")
		       : 0;
}

static int refused(const char *server, int code, const char *why)
{
	if (code == KV_EUNAVAILABLE)
		return err_set(code, "'%s': %s", server, why);
	return err_set(code, "'%s' rejected the token in '%s': %s", server,
		       getenv("KV_TOKEN_FILE"), why);
}

/* Of Redis, that it knows no users is as good as a yes. */
static int read_resp(const char *server, struct slice text)
{
	return slice_has_prefix(text, slice_str("-WRONGPASS"))
		       ? refused(server, KV_EPERM,
				 "authentication failed: invalid token")
		       : 0;
}

static int read_json(const char *server, struct slice text)
{
	struct arena *arena = arena_new();
	struct reply reply;
	int r;

	if (arena == NULL)
		return err_set(KV_ENOMEM, "out of memory for the reply");
	text.len--; /* the end of the line */
	r = json_reply_parse(arena, text, OP_AUTH, 0, &reply);
	if (r == 0 && reply.code != 0)
		r = err_because(reply.cause,
				refused(server, reply.code, reply.message));
	arena_free(arena);
	return r;
}

int token_request(const struct socket *s, const char *server, bool resp,
		  struct buf *request)
{
	const char *path = getenv("KV_TOKEN_FILE");
	struct buf token = {0};
	int r;

	if (path == NULL || path[0] == '\0')
		return 0;
	if (socket_is_exposed(s))
		return err_because(
			CAUSE_NEEDS_TLS,
			err_set(KV_EPERM,
				"refusing to send the token unencrypted to "
				"remote server '%s': use tls:HOST:PORT",
				server));
	r = secret_read_text(&token, "the token", path, 1, TOKEN_MAX);
	if (r == 0)
		r = write_request(request, buf_slice(&token), resp);
	secret_release(&token);
	return r;
}

int token_check(const char *server, bool resp, struct slice reply)
{
	return resp ? read_resp(server, reply) : read_json(server, reply);
}
