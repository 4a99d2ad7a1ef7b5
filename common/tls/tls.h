/*
 * tls.h - TLS between bytes and bytes, without a socket.
 *
 *	what was received  ->  tls_receive()  ->  what the other side says
 *	what is to be said ->  tls_send()     ->  tls_output(), to be sent
 *
 * Input may be cut at any place. Both functions may add to the output, which
 * the caller sends in order and takes out of the buffer.
 *
 * Threads: a struct tls belongs to one at a time, and so does a struct
 * tls_server. Those that were made with the same one are independent.
 */
#ifndef BASE_TLS_H
#define BASE_TLS_H

#include "base/buf.h"
#include "tls/expiry.h"

/* The first byte of a connection that is encrypted, and of none that we know
 * otherwise. */
#define TLS_FIRST_BYTE '\x16'

#define TLS_SECRET_LEN 32u

/* Pre-shared keys: a node connects with its own, and accepts either. They are
 * equal except during a rotation. */
struct tls_secret {
	unsigned char own[TLS_SECRET_LEN], alternate[TLS_SECRET_LEN];
};

struct tls;
struct tls_server;

/*
 * What a server shows to its clients: a file with its certificate and those
 * between it and the authority, and one with the key, both PEM. KV_EDATA: they
 * are not what they should be, or do not fit each other; KV_EPERM: others may
 * read the key; KV_EUNAVAILABLE, or as secret_read().
 */
int tls_server_open(struct tls_server **out, const char *certificate,
		    const char *key);
void tls_server_close(struct tls_server *server); /* NULL is allowed */

/* The issuers are those in the certificate's file, and in a ca.pem beside it.
 */
struct tls_expiry tls_server_expiry(const struct tls_server *server);

/* Takes what was read again in the place of what there was; connections that
 * there are keep that. Returns whether the certificate or its chain differs. */
bool tls_server_replace(struct tls_server *server, struct tls_server *again);

/* From now on both sides may prove themselves with a secret, too, instead of a
 * certificate; no files are needed for that, and may be NULL above. */
void tls_server_share(struct tls_server *server,
		      const struct tls_secret *secret);

/* The side that was connected to. NULL: out of memory. */
struct tls *tls_accept(const struct tls_server *server);

/*
 * The side that connects; its first bytes are in the output. The server has to
 * prove that it is `host`, a name or a number, which must live until
 * tls_is_ready(). `authorities` is a PEM file of trusted certificates, roots or
 * not; NULL: those of the system. A client `certificate`, unless NULL, and its
 * `key` are as in tls_server_open(). KV_EDATA, KV_EUNAVAILABLE, KV_ENOMEM, or
 * as err_sys().
 */
int tls_connect(struct tls **out, const char *host, const char *authorities,
		const char *certificate, const char *key);

/* The same to a server that has the secret, whatever its name. */
int tls_connect_shared(struct tls **out, const struct tls_secret *secret);

void tls_free(struct tls *t); /* NULL is allowed */

/* Takes all of the bytes, which may be none, and appends what they say to
 * `plain`. An error is the end of the connection, once the output is sent,
 * which tells the other side: KV_EPROTO, or KV_ENOMEM. */
int tls_receive(struct tls *t, struct slice bytes, struct buf *plain);

/* The handshake is over: not before that can anything be said. */
bool tls_is_ready(const struct tls *t);

/* KV_EPROTO, KV_ENOMEM. */
int tls_send(struct tls *t, struct slice plain);

/* Says that nothing more will be sent. */
void tls_finish(struct tls *t);

/* The other side has said so. */
bool tls_has_ended(const struct tls *t);

struct buf *tls_output(struct tls *t);

/* Bytes that came of a handshake, or of a record, that is not complete. */
size_t tls_unfinished(const struct tls *t);

#endif
