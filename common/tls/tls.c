/*
 * tls.c - see tls.h.
 *
 * OpenSSL reads from and writes to a BIO of our own, which hands it the bytes
 * at hand and appends to a struct buf; so nothing is copied once more, as the
 * BIOs in memory that it comes with would do.
 */
#include "tls/tls.h"

#include "base/cause.h"
#include "base/secret.h"
#include "tls/openssl.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* What a record says at most, and its head: type, version, length. */
#define RECORD_MAX 16384u
#define RECORD_HEAD 5u

#define SEND_MAX ((size_t)1 << 30) /* SSL_write() counts in an int */

struct tls {
	const struct openssl *openssl;
	SSL *ssl;
	const char *host; /* of the side that connects, "": any; else NULL */
	struct slice in;  /* received, and not read by OpenSSL yet */
	struct buf out;
	bool ready, ended, failed;
	size_t shaken;		  /* bytes of the handshake */
	struct tls_secret secret; /* see tls_share() */
	unsigned char identity[SHA256_DIGEST_LENGTH]; /* see on_use() */
	/* Of the record at hand */
	unsigned char head[RECORD_HEAD];
	size_t got;
	char host_copy[];
};

/* ---- what OpenSSL reads and writes ---- */

static int bio_read(BIO *bio, char *to, int room)
{
	const struct openssl *o;
	struct tls *t;
	size_t n;

	(void)openssl_load(&o);
	t = o->BIO_get_data(bio);
	n = t->in.len < (size_t)room ? t->in.len : (size_t)room;
	if (n == 0) {
		o->BIO_set_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY);
		return -1;
	}
	memcpy(to, t->in.data, n);
	t->in.data += n;
	t->in.len -= n;
	return (int)n;
}

static int bio_write(BIO *bio, const char *from, int len)
{
	const struct openssl *o;
	struct tls *t;

	(void)openssl_load(&o);
	t = o->BIO_get_data(bio);
	buf_append(&t->out, from, (size_t)len);
	return buf_failed(&t->out) ? -1 : len;
}

static long bio_ctrl(BIO *bio, int command, long number, void *arg)
{
	(void)bio;
	(void)number;
	(void)arg;
	return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *method; /* NULL: out of memory */

static void make_method(void)
{
	const struct openssl *o;

	(void)openssl_load(&o);
	method = o->BIO_meth_new(BIO_TYPE_SOURCE_SINK, "buffers");
	if (method == NULL)
		return;
	o->BIO_meth_set_read(method, bio_read);
	o->BIO_meth_set_write(method, bio_write);
	o->BIO_meth_set_ctrl(method, bio_ctrl);
}

static BIO *make_bio(struct tls *t)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	BIO *bio;

	pthread_once(&once, make_method);
	bio = method != NULL ? t->openssl->BIO_new(method) : NULL;
	if (bio == NULL)
		return NULL;
	t->openssl->BIO_set_data(bio, t);
	t->openssl->BIO_set_init(bio, 1);
	return bio;
}

/* ---- life ---- */

/* `host` is NULL for the side that was connected to. NULL: out of memory. */
static struct tls *tls_new(const struct openssl *o, SSL_CTX *context,
			   const char *host)
{
	size_t size = host != NULL ? strlen(host) + 1 : 0;
	struct tls *t = calloc(1, sizeof(*t) + size);
	BIO *bio;

	if (t == NULL)
		return NULL;
	t->openssl = o;
	t->host = host != NULL ? memcpy(t->host_copy, host, size) : NULL;
	t->ssl = o->SSL_new(context);
	bio = t->ssl != NULL ? make_bio(t) : NULL;
	if (bio == NULL) {
		tls_free(t);
		return NULL;
	}
	o->SSL_set_bio(t->ssl, bio, bio);
	if (host != NULL)
		o->SSL_set_connect_state(t->ssl);
	else
		o->SSL_set_accept_state(t->ssl);
	return t;
}

static struct tls *tls_of(SSL *ssl)
{
	const struct openssl *o;

	(void)openssl_load(&o);
	return o->BIO_get_data(o->SSL_get_rbio(ssl));
}

void tls_free(struct tls *t)
{
	if (t == NULL)
		return;
	explicit_bzero(&t->secret, sizeof(t->secret));
	t->openssl->SSL_free(t->ssl);
	buf_release(&t->out);
	free(t);
}

/* ---- why it failed ---- */

static int explain_certificate(const struct tls *t, long why)
{
	switch (why) {
	case X509_V_ERR_CERT_HAS_EXPIRED:
		err_set(0, "the server's certificate or its CA certificate has "
			   "expired; renew it");
		return err_because(CAUSE_CERT_EXPIRED, KV_EPROTO);
	case X509_V_ERR_CERT_NOT_YET_VALID:
		return err_set(KV_EPROTO,
			       "the server's certificate is not valid yet; "
			       "check the clocks of both machines");
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH:
		return err_set(
			KV_EPROTO,
			"the server's certificate does not match the host name "
			"'%s'; use a name listed in the certificate",
			t->host);
	case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
	case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
	case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
		return err_set(
			KV_EPROTO,
			"the server's certificate is not signed by a trusted "
			"CA; set KV_CA to the CA certificate file");
	default:
		return err_set(KV_EPROTO, "certificate verification failed: %s",
			       t->openssl->X509_verify_cert_error_string(why));
	}
}

static int explain(struct tls *t)
{
	const struct openssl *o = t->openssl;
	unsigned long error = o->ERR_peek_last_error();
	const char *why = o->ERR_reason_error_string(error);
	long verified = t->host != NULL && !t->ready
				? o->SSL_get_verify_result(t->ssl)
				: X509_V_OK;

	t->failed = true;
	if (buf_failed(&t->out))
		return err_set(KV_ENOMEM, "out of memory");
	if (t->host != NULL && t->host[0] == '\0' && !t->ready)
		return err_set(
			KV_EPROTO,
			"TLS handshake failed: the cluster secrets differ; "
			"give both nodes the same --secret-file");
	if (verified != X509_V_OK)
		return explain_certificate(t, verified);
	if (t->host != NULL &&
	    ERR_GET_REASON(error) == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE)
		return err_set(KV_EPROTO,
			       "the server rejected the TLS handshake; check "
			       "that it has a certificate (--tls-cert)");
	return err_set(KV_EPROTO, "TLS error: %s",
		       why != NULL ? why : "unknown error");
}

/* A server that does not speak TLS may say why in plain text. */
static int explain_plain(struct tls *t, struct slice said)
{
	char text[ERR_TEXT_MAX / 2];
	size_t n = 0;

	while (n < said.len && n + 1 < sizeof(text) && said.data[n] >= ' ' &&
	       said.data[n] <= '~') {
		text[n] = said.data[n];
		n++;
	}
	text[n] = '\0';
	t->failed = true;
	return err_set(KV_EPROTO, "the server did not reply with TLS: %s",
		       text);
}

static bool is_plain(const struct tls *t, struct slice bytes)
{
	return t->host != NULL && t->shaken == 0 && bytes.len != 0 &&
	       bytes.data[0] >= ' ';
}

/* ---- bytes ---- */

/* The call that had this result could not go on: it wants more input, or there
 * is none to come, or it has failed. */
static int stop(struct tls *t, int result)
{
	switch (t->openssl->SSL_get_error(t->ssl, result)) {
	case SSL_ERROR_WANT_READ:
		return 0;
	case SSL_ERROR_ZERO_RETURN:
		t->ended = true;
		return 0;
	default:
		return explain(t);
	}
}

/* Counts what has come of the last record, whose head says how long it is. */
static void follow(struct tls *t, struct slice bytes)
{
	while (bytes.len != 0) {
		size_t left = 1;

		if (t->got >= RECORD_HEAD)
			left = RECORD_HEAD + (size_t)(t->head[3] << 8) +
			       t->head[4] - t->got;
		else
			t->head[t->got] = (unsigned char)bytes.data[0];
		if (left > bytes.len) {
			t->got += bytes.len;
			return;
		}
		t->got = t->got < RECORD_HEAD ? t->got + 1 : 0;
		bytes.data += left;
		bytes.len -= left;
	}
}

int tls_receive(struct tls *t, struct slice bytes, struct buf *plain)
{
	const struct openssl *o = t->openssl;
	int n = 1;

	if (t->failed)
		return err_set(KV_EPROTO,
			       "the TLS connection has already failed");
	if (is_plain(t, bytes))
		return explain_plain(t, bytes);
	t->in = bytes;
	follow(t, bytes);
	o->ERR_clear_error();
	if (!t->ready) {
		t->shaken += bytes.len;
		n = o->SSL_do_handshake(t->ssl);
		t->ready = n == 1;
	}
	/* One call reads one record, and there is room for all of it. */
	while (n > 0 && t->in.len != 0) {
		char *to = buf_reserve(plain, RECORD_MAX);

		if (to == NULL)
			return err_set(KV_ENOMEM, "out of memory");
		n = o->SSL_read(t->ssl, to, RECORD_MAX);
		if (n > 0)
			buf_advance(plain, (size_t)n);
	}
	return n > 0 ? 0 : stop(t, n);
}

int tls_send(struct tls *t, struct slice plain)
{
	const struct openssl *o = t->openssl;

	o->ERR_clear_error();
	while (plain.len != 0) {
		size_t len = plain.len < SEND_MAX ? plain.len : SEND_MAX;

		if (o->SSL_write(t->ssl, plain.data, (int)len) <= 0)
			return explain(t);
		plain.data += len;
		plain.len -= len;
	}
	return 0;
}

void tls_finish(struct tls *t)
{
	if (!t->ready || t->failed)
		return;
	t->openssl->ERR_clear_error();
	(void)t->openssl->SSL_shutdown(t->ssl);
}

bool tls_is_ready(const struct tls *t)
{
	return t->ready;
}

bool tls_has_ended(const struct tls *t)
{
	return t->ended;
}

struct buf *tls_output(struct tls *t)
{
	return &t->out;
}

size_t tls_unfinished(const struct tls *t)
{
	return t->ready ? t->got : t->shaken;
}

/* ---- a shared secret ---- */

/*
 * Both sides know a secret, and prove it to each other: TLS 1.3 with an
 * external pre-shared key (RFC 8446, 2.2), and fresh keys for each connection
 * all the same.
 *
 * The server must choose its key by the identity alone. "kv", the only one that
 * release 0.4 knows, selects its own key. During a rotation, the identity is
 * the SHA-256 of the key instead.
 */

static const char identity[] = "kv";

/* The key goes with one hash, and so with one cipher of those that have it. */
#define CIPHER "TLS_AES_128_GCM_SHA256"
static const unsigned char cipher[] = {0x13, 0x01};

/* NULL: out of memory. */
static SSL_SESSION *make_session(const struct openssl *o, SSL *ssl,
				 const unsigned char *key)
{
	SSL_SESSION *s = o->SSL_SESSION_new();

	if (s != NULL &&
	    o->SSL_SESSION_set1_master_key(s, key, TLS_SECRET_LEN) == 1 &&
	    o->SSL_SESSION_set_cipher(s, o->SSL_CIPHER_find(ssl, cipher)) ==
		    1 &&
	    o->SSL_SESSION_set_protocol_version(s, TLS1_3_VERSION) == 1)
		return s;
	o->SSL_SESSION_free(s);
	return NULL;
}

static int on_use(SSL *ssl, const EVP_MD *hash, const unsigned char **name,
		  size_t *len, SSL_SESSION **session)
{
	struct tls *t = tls_of(ssl);
	const unsigned char *key = t->secret.own;

	(void)hash; /* no other is offered */
	*name = (const unsigned char *)identity;
	*len = sizeof(identity) - 1;
	if (memcmp(key, t->secret.alternate, TLS_SECRET_LEN) != 0) {
		*name = t->openssl->SHA256(key, TLS_SECRET_LEN, t->identity);
		*len = sizeof(t->identity);
	}
	*session = *name != NULL ? make_session(t->openssl, ssl, key) : NULL;
	return *session != NULL;
}

static bool is_hash_of(const struct openssl *o, struct slice name,
		       const unsigned char *key)
{
	unsigned char hash[SHA256_DIGEST_LENGTH];

	return o->SHA256(key, TLS_SECRET_LEN, hash) != NULL &&
	       slice_eq(name, slice_of(hash, sizeof(hash)));
}

/* Another identity is none: then it goes by certificates. */
static int on_find(SSL *ssl, const unsigned char *bytes, size_t len,
		   SSL_SESSION **session)
{
	const struct slice name = slice_of(bytes, len);
	const struct tls *t = tls_of(ssl);
	const unsigned char *key = t->secret.own;

	*session = NULL;
	if (is_hash_of(t->openssl, name, t->secret.alternate))
		key = t->secret.alternate;
	else if (!slice_eq(name, slice_str(identity)) &&
		 !is_hash_of(t->openssl, name, key))
		return 1;
	*session = make_session(t->openssl, ssl, key);
	return *session != NULL;
}

/* The secret is one proof that is taken, and for the side that
 * connects the only one. False: out of memory. */
static bool tls_share(struct tls *t, const struct tls_secret *secret,
		      bool connects)
{
	const struct openssl *o = t->openssl;
	SSL *ssl = t->ssl;

	t->secret = *secret;
	if (!connects) {
		o->SSL_set_psk_find_session_callback(ssl, on_find);
		return true;
	}
	o->SSL_set_psk_use_session_callback(ssl, on_use);
	return o->SSL_set_ciphersuites(ssl, CIPHER) == 1;
}

/* ---- what the two sides know before a connection begins ---- */

/*
 * There are no session tickets: clients of stores keep their connections, and
 * those that do not have no place to keep a ticket.
 */

#define KEY_MAX 65536u
#define CHAIN_MAX 16

struct tls_server {
	const struct openssl *openssl;
	SSL_CTX *context;
	struct tls_expiry expiry;
	bool shares; /* the secret */
	struct tls_secret secret;
};

/* Idle connections keep no buffers. */
static SSL_CTX *make_context(const struct openssl *o, const SSL_METHOD *side)
{
	SSL_CTX *c = o->SSL_CTX_new(side);

	if (c == NULL)
		return NULL;
	o->SSL_CTX_ctrl(c, SSL_CTRL_SET_MIN_PROTO_VERSION, TLS1_2_VERSION,
			NULL);
	o->SSL_CTX_ctrl(c, SSL_CTRL_MODE, SSL_MODE_RELEASE_BUFFERS, NULL);
	o->SSL_CTX_ctrl(c, SSL_CTRL_SET_SESS_CACHE_MODE, SSL_SESS_CACHE_OFF,
			NULL);
	o->SSL_CTX_set_options(c, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
	o->SSL_CTX_set_num_tickets(c, 0);
	return c;
}

/* ---- servers ---- */

static int bad_file(const struct openssl *o, const char *what, const char *path)
{
	const char *why = o->ERR_reason_error_string(o->ERR_peek_last_error());

	return err_set(KV_EDATA, "'%s' contains no usable %s: %s", path, what,
		       why != NULL ? why : "not in PEM format");
}

/* Called only for an encrypted key. A server has nobody to ask. */
static int no_password(char *to, int room, int writing, void *encrypted)
{
	(void)to;
	(void)room;
	(void)writing;
	*(bool *)encrypted = true;
	return -1;
}

static int use_key(const struct openssl *o, SSL_CTX *context, struct slice text,
		   const char *path)
{
	BIO *bio = o->BIO_new_mem_buf(text.data, (int)text.len);
	EVP_PKEY *key = NULL;
	bool encrypted = false;
	int r = 0;

	if (bio != NULL)
		key = o->PEM_read_bio_PrivateKey(bio, NULL, no_password,
						 &encrypted);
	if (key == NULL && encrypted)
		r = err_set(
			KV_EDATA,
			"the private key in '%s' is encrypted with a "
			"passphrase; write an unencrypted copy with 'openssl "
			"pkey -in FILE -out COPY'",
			path);
	else if (key == NULL)
		r = bad_file(o, "key", path);
	else if (o->SSL_CTX_use_PrivateKey(context, key) != 1 ||
		 o->SSL_CTX_check_private_key(context) != 1)
		r = err_set(KV_EDATA,
			    "the private key in '%s' does not match the "
			    "certificate",
			    path);
	o->EVP_PKEY_free(key);
	o->BIO_free(bio);
	return r;
}

static int read_files(const struct openssl *o, SSL_CTX *context,
		      const char *certificate, const char *key)
{
	struct buf text = {0};
	int r;

	if (access(certificate, R_OK) != 0)
		return err_sys(errno, "cannot read the certificate in '%s'",
			       certificate);
	o->ERR_clear_error();
	if (o->SSL_CTX_use_certificate_chain_file(context, certificate) != 1)
		return bad_file(o, "certificate", certificate);
	r = secret_read_text(&text, "the private key", key, 1, KEY_MAX);
	if (r == 0)
		r = use_key(o, context, buf_slice(&text), key);
	secret_release(&text);
	return r;
}

static uint64_t end_of(const struct openssl *o, const X509 *x)
{
	struct tm tm;

	if (o->ASN1_TIME_to_tm(o->X509_get0_notAfter(x), &tm) != 1)
		return 0;
	return timegm(&tm) > 0 ? (uint64_t)timegm(&tm) : 0;
}

/* A file may have a CA both before and after its renewal. NULL: none. */
static X509 *find_issuer(const struct openssl *o, X509 *x, SSL_CTX *from)
{
	X509 *next = o->SSL_CTX_get0_certificate(from), *best = NULL;
	OPENSSL_STACK *chain = NULL;

	if (o->X509_check_issued(x, x) == X509_V_OK)
		return NULL;
	o->SSL_CTX_ctrl(from, SSL_CTRL_GET_CHAIN_CERTS, 0, (void *)&chain);
	for (int i = 0; next != NULL; next = o->OPENSSL_sk_value(chain, i++))
		if (o->X509_check_issued(next, x) == X509_V_OK &&
		    (best == NULL || end_of(o, next) > end_of(o, best)))
			best = next;
	return best;
}

/* When the first CA expires on the path from the server's certificate to a root
 * in `trusted`. As clients do, it prefers a trusted issuer to a
 * cross-certificate in the chain. Without such a root it cannot tell those from
 * intermediate CAs, so only the direct issuer counts. */
static uint64_t path_ends(const struct openssl *o, SSL_CTX *chain,
			  SSL_CTX *trusted)
{
	X509 *x = o->SSL_CTX_get0_certificate(chain);
	uint64_t direct = 0, ends = UINT64_MAX;

	for (int i = 0; i < CHAIN_MAX; i++) {
		X509 *known =
			trusted != NULL ? find_issuer(o, x, trusted) : NULL;

		x = known != NULL ? known : find_issuer(o, x, chain);
		if (x == NULL)
			break;
		if (end_of(o, x) < ends)
			ends = end_of(o, x);
		if (i == 0)
			direct = ends;
		if (known != NULL && o->X509_check_issued(x, x) == X509_V_OK)
			return ends;
	}
	return direct;
}

static void find_expiry(struct tls_server *server, const char *certificate)
{
	const struct openssl *o = server->openssl;
	const char *slash = strrchr(certificate, '/');
	X509 *x = o->SSL_CTX_get0_certificate(server->context);
	SSL_CTX *ca = o->SSL_CTX_new(o->TLS_server_method());
	char path[PATH_MAX];
	struct stat st;
	bool has_ca;

	server->expiry.own = end_of(o, x);
	snprintf(path, sizeof(path), "%.*sca.pem",
		 slash != NULL ? (int)(slash + 1 - certificate) : 0,
		 certificate);
	has_ca = ca != NULL && stat(path, &st) == 0 && S_ISREG(st.st_mode) &&
		 o->SSL_CTX_use_certificate_chain_file(ca, path) == 1;
	server->expiry.ca = path_ends(o, server->context, has_ca ? ca : NULL);
	o->SSL_CTX_free(ca);
	o->ERR_clear_error();
}

int tls_server_open(struct tls_server **out, const char *certificate,
		    const char *key)
{
	struct tls_server *server;
	const struct openssl *o;
	int r = openssl_load(&o);

	if (r != 0)
		return r;
	server = calloc(1, sizeof(*server));
	if (server == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	server->openssl = o;
	server->context = make_context(o, o->TLS_server_method());
	if (server->context == NULL)
		r = err_set(KV_ENOMEM, "out of memory");
	else if (certificate != NULL)
		r = read_files(o, server->context, certificate, key);
	if (r == 0 && certificate != NULL)
		find_expiry(server, certificate);
	if (r == 0)
		*out = server;
	else
		tls_server_close(server);
	return r;
}

void tls_server_close(struct tls_server *server)
{
	if (server == NULL)
		return;
	server->openssl->SSL_CTX_free(server->context);
	explicit_bzero(&server->secret, sizeof(server->secret));
	free(server);
}

struct tls_expiry tls_server_expiry(const struct tls_server *server)
{
	return server->expiry;
}

static bool same_chain(const struct openssl *o, SSL_CTX *a, SSL_CTX *b)
{
	OPENSSL_STACK *ours = NULL, *theirs = NULL;
	const X509 *x = o->SSL_CTX_get0_certificate(a);
	const X509 *y = o->SSL_CTX_get0_certificate(b);

	o->SSL_CTX_ctrl(a, SSL_CTRL_GET_CHAIN_CERTS, 0, (void *)&ours);
	o->SSL_CTX_ctrl(b, SSL_CTRL_GET_CHAIN_CERTS, 0, (void *)&theirs);
	for (int i = 0; x != NULL && y != NULL && o->X509_cmp(x, y) == 0; i++) {
		x = o->OPENSSL_sk_value(ours, i);
		y = o->OPENSSL_sk_value(theirs, i);
	}
	return x == NULL && y == NULL;
}

bool tls_server_replace(struct tls_server *server, struct tls_server *again)
{
	SSL_CTX *before = server->context;
	bool same = same_chain(server->openssl, before, again->context);

	server->context = again->context;
	server->expiry = again->expiry;
	again->context = before;
	tls_server_close(again);
	return !same;
}

void tls_server_share(struct tls_server *server,
		      const struct tls_secret *secret)
{
	server->shares = true;
	server->secret = *secret;
}

struct tls *tls_accept(const struct tls_server *server)
{
	struct tls *t = tls_new(server->openssl, server->context, NULL);

	if (t != NULL && server->shares)
		(void)tls_share(t, &server->secret, false);
	return t;
}

/* ---- clients ---- */

/* An OpenSSL from another distribution, as in "make dist", lacks its directory.
 * The default is then the CA file of Alpine, SUSE or Red Hat. */
static int trust(const struct openssl *o, SSL_CTX *c, const char *authorities)
{
	static const char *const files[] = {
		"/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/ca-bundle.pem",
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", NULL};

	if (getenv("SSL_CERT_FILE") == NULL && getenv("SSL_CERT_DIR") == NULL &&
	    access(o->X509_get_default_cert_area(), F_OK) != 0)
		for (size_t i = 0; authorities == NULL && files[i] != NULL; i++)
			authorities = access(files[i], R_OK) ? NULL : files[i];
	o->SSL_CTX_set_verify(c, SSL_VERIFY_PEER, NULL);
	if (authorities == NULL)
		return o->SSL_CTX_set_default_verify_paths(c) == 1
			       ? 0
			       : err_set(KV_ENOMEM, "out of memory");
	if (access(authorities, R_OK) != 0)
		return err_sys(errno, "cannot read the CA certificates in '%s'",
			       authorities);
	o->ERR_clear_error();
	return o->SSL_CTX_load_verify_file(c, authorities) == 1
		       ? 0
		       : bad_file(o, "certificate", authorities);
}

static bool is_number(const char *host)
{
	char room[sizeof(struct in6_addr)];

	return inet_pton(AF_INET, host, room) == 1 ||
	       inet_pton(AF_INET6, host, room) == 1;
}

/* A trailing dot is not significant in the name or in the certificate, and is
 * not allowed in SNI (RFC 6066, section 3). */
static bool expect_name(const struct openssl *o, SSL *ssl, const char *host)
{
	X509_VERIFY_PARAM *param = o->SSL_get0_param(ssl);
	size_t len = strlen(host);
	char *name;
	bool ok;

	if (len > 1 && host[len - 1] == '.')
		len--;
	if (asprintf(&name, "%.*s.", (int)len, host) < 0)
		return false;
	o->X509_VERIFY_PARAM_set_hostflags(
		param, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
	/* OpenSSL 4 refuses the dot, which leaves only the name without it. */
	o->X509_VERIFY_PARAM_set1_host(param, name, 0);
	name[len] = '\0';
	ok = o->X509_VERIFY_PARAM_add1_host(param, name, 0) == 1 &&
	     o->SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME,
			 TLSEXT_NAMETYPE_host_name, name) == 1;
	free(name);
	return ok;
}

/* Sets what the certificate must prove. Its chain may end at any trusted
 * certificate, not only at a self-signed root. */
static bool expect(const struct openssl *o, SSL *ssl, const char *host)
{
	X509_VERIFY_PARAM *param = o->SSL_get0_param(ssl);

	if (o->X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_PARTIAL_CHAIN) !=
	    1)
		return false;
	if (is_number(host))
		return o->X509_VERIFY_PARAM_set1_ip_asc(param, host) == 1;
	return expect_name(o, ssl, host);
}

/* `ready`: nothing has failed yet. */
static int begin(struct tls **out, struct tls *t, bool ready)
{
	struct buf nothing = {0};
	int r;

	if (t == NULL || !ready)
		r = err_set(KV_ENOMEM, "out of memory");
	else
		r = tls_receive(t, slice_of(NULL, 0), &nothing);
	if (r == 0)
		*out = t;
	else
		tls_free(t);
	return r;
}

static int open_client(const struct openssl **o, SSL_CTX **context)
{
	int r = openssl_load(o);

	if (r != 0)
		return r;
	*context = make_context(*o, (*o)->TLS_client_method());
	return *context != NULL ? 0 : err_set(KV_ENOMEM, "out of memory");
}

int tls_connect(struct tls **out, const char *host, const char *authorities,
		const char *certificate, const char *key)
{
	const struct openssl *o;
	SSL_CTX *context;
	struct tls *t;
	int r = open_client(&o, &context);

	if (r != 0)
		return r;
	r = trust(o, context, authorities);
	if (r == 0 && certificate != NULL)
		r = read_files(o, context, certificate, key);
	if (r == 0) {
		t = tls_new(o, context, host);
		r = begin(out, t, t != NULL && expect(o, t->ssl, host));
	}
	o->SSL_CTX_free(context);
	return r;
}

int tls_connect_shared(struct tls **out, const struct tls_secret *secret)
{
	const struct openssl *o;
	SSL_CTX *context;
	struct tls *t;
	int r = open_client(&o, &context);

	if (r != 0)
		return r;
	/* No authority is trusted, and so no certificate. */
	o->SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
	t = tls_new(o, context, "");
	r = begin(out, t, t != NULL && tls_share(t, secret, true));
	o->SSL_CTX_free(context);
	return r;
}
