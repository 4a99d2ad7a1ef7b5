/*
 * tls_test.c - both sides of TLS, with the bytes between them in our hands.
 */
#include "base/err.h"
#include "base/random.h"
#include "base/secret.h"
#include "test.h"
#include "tls/tls.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define HOST "kv.example"

static char dir[] = "/tmp/tls_test.XXXXXX";
static char certificate[64], key[64];

static struct tls_server *files; /* of all tests */

struct ends {
	struct tls *client, *server;
	struct buf to_client, to_server; /* what each has heard */
};

/* A certificate for HOST that vouches for itself. */
static void make_files(void)
{
	EVP_PKEY *pair = EVP_EC_gen("P-256");
	X509 *x = X509_new();
	X509_NAME *name = X509_get_subject_name(x);
	X509_EXTENSION *names = X509V3_EXT_conf_nid(
		NULL, NULL, NID_subject_alt_name, "DNS:" HOST);
	FILE *f;

	CHECK(mkdtemp(dir) != NULL);
	snprintf(certificate, sizeof(certificate), "%s/cert", dir);
	snprintf(key, sizeof(key), "%s/key", dir);
	X509_set_version(x, X509_VERSION_3);
	X509_gmtime_adj(X509_getm_notBefore(x), -3600);
	X509_gmtime_adj(X509_getm_notAfter(x), 3600);
	X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
				   (const unsigned char *)HOST, -1, -1, 0);
	X509_set_issuer_name(x, name);
	X509_add_ext(x, names, -1);
	X509_set_pubkey(x, pair);
	CHECK(X509_sign(x, pair, EVP_sha256()) > 0);
	f = fopen(certificate, "w");
	CHECK(f != NULL && PEM_write_X509(f, x) == 1 && fclose(f) == 0);
	umask(077);
	f = fopen(key, "w");
	CHECK(f != NULL &&
	      PEM_write_PrivateKey(f, pair, NULL, NULL, 0, NULL, NULL) == 1 &&
	      fclose(f) == 0);
	X509_EXTENSION_free(names);
	X509_free(x);
	EVP_PKEY_free(pair);
}

static void remove_files(void)
{
	tls_server_close(files);
	unlink(certificate);
	unlink(key);
	rmdir(dir);
}

static void ends_open(struct ends *e, const char *host)
{
	*e = (struct ends){0};
	if (certificate[0] == '\0') {
		make_files();
		atexit(remove_files);
		CHECK_INT(tls_server_open(&files, certificate, key), 0);
	}
	e->server = tls_accept(files);
	CHECK(e->server != NULL);
	CHECK_INT(tls_connect(&e->client, host, certificate, NULL, NULL), 0);
}

static void ends_close(struct ends *e)
{
	tls_free(e->client);
	tls_free(e->server);
	buf_release(&e->to_client);
	buf_release(&e->to_server);
}

/* Takes what one side has to send to the other, in two parts of which the first
 * has at most `cut` bytes. */
static int carry(struct tls *from, struct tls *to, struct buf *heard,
		 size_t cut)
{
	struct buf *bytes = tls_output(from);
	size_t first = cut < bytes->len ? cut : bytes->len;
	int r = tls_receive(to, slice_of(bytes->data, first), heard);

	if (r == 0)
		r = tls_receive(
			to, slice_of(bytes->data + first, bytes->len - first),
			heard);
	buf_clear(bytes);
	return r;
}

static void shake(struct ends *e, size_t cut)
{
	for (int i = 0; i < 2; i++) {
		CHECK_INT(carry(e->client, e->server, &e->to_server, cut), 0);
		CHECK_INT(carry(e->server, e->client, &e->to_client, cut), 0);
	}
	CHECK(tls_is_ready(e->client) && tls_is_ready(e->server));
}

static void a_handshake_and_records_may_be_cut_at_any_byte(void)
{
	struct ends e;
	size_t longest = 1;

	for (size_t cut = 0; cut < longest; cut++) {
		ends_open(&e, HOST);
		if (longest < tls_output(e.client)->len)
			longest = tls_output(e.client)->len;
		CHECK_INT(carry(e.client, e.server, &e.to_server, cut), 0);
		if (longest < tls_output(e.server)->len)
			longest = tls_output(e.server)->len;
		CHECK_INT(carry(e.server, e.client, &e.to_client, cut), 0);
		CHECK(tls_is_ready(e.client));
		/* The end of the handshake and what is said go together. */
		CHECK_INT(tls_send(e.client, slice_str("question")), 0);
		CHECK_INT(carry(e.client, e.server, &e.to_server, cut), 0);
		CHECK(slice_eq(buf_slice(&e.to_server), slice_str("question")));
		CHECK_INT(tls_send(e.server, slice_str("answer")), 0);
		CHECK_INT(carry(e.server, e.client, &e.to_client, cut), 0);
		CHECK(slice_eq(buf_slice(&e.to_client), slice_str("answer")));
		CHECK_INT(tls_unfinished(e.server), 0);
		ends_close(&e);
	}
	CHECK(longest > 500);
}

static void one_can_tell_that_something_is_unfinished_at_each_byte(void)
{
	struct ends e;
	struct buf *bytes;

	ends_open(&e, HOST);
	bytes = tls_output(e.client);
	CHECK_INT(tls_unfinished(e.server), 0);
	for (size_t i = 0; i < bytes->len; i++) {
		CHECK_INT(tls_receive(e.server, slice_of(bytes->data + i, 1),
				      &e.to_server),
			  0);
		CHECK_INT(tls_unfinished(e.server), i + 1);
	}
	buf_clear(bytes);
	shake(&e, 0);
	CHECK_INT(tls_send(e.client, slice_str("abc")), 0);
	for (size_t i = 0; i < bytes->len; i++) {
		CHECK_INT(tls_unfinished(e.server), i);
		CHECK_INT(e.to_server.len, 0);
		CHECK_INT(tls_receive(e.server, slice_of(bytes->data + i, 1),
				      &e.to_server),
			  0);
	}
	CHECK_INT(tls_unfinished(e.server), 0);
	CHECK_INT(e.to_server.len, 3);
	ends_close(&e);
}

static void much_is_as_good_as_little(void)
{
	static char much[1000003];
	uint64_t random = 1;
	struct ends e;

	for (size_t i = 0; i < sizeof(much); i++)
		much[i] = (char)random_below(&random, 256);
	ends_open(&e, HOST);
	shake(&e, 0);
	CHECK_INT(tls_send(e.client, slice_of(much, sizeof(much))), 0);
	CHECK_INT(carry(e.client, e.server, &e.to_server, 500000), 0);
	CHECK(slice_eq(buf_slice(&e.to_server), slice_of(much, sizeof(much))));
	ends_close(&e);
}

static void a_changed_byte_ends_the_connection(void)
{
	struct ends e;
	size_t len = 1;

	for (size_t i = 0; i < len; i++) {
		ends_open(&e, HOST);
		shake(&e, 0);
		CHECK_INT(tls_send(e.client, slice_str("abc")), 0);
		len = tls_output(e.client)->len;
		tls_output(e.client)->data[i] ^= 1;
		/* A length that is longer waits for the rest. */
		if (carry(e.client, e.server, &e.to_server, 0) == 0)
			CHECK(i == 3 || i == 4);
		CHECK_INT(e.to_server.len, 0);
		ends_close(&e);
	}
}

static void garbage_is_refused_and_answered(void)
{
	uint64_t random = 7;
	char bytes[600];
	unsigned refused = 0;

	for (unsigned round = 0; round < test_rounds(300); round++) {
		size_t len = 6 + random_below(&random, sizeof(bytes) - 6);
		struct ends e;

		ends_open(&e, HOST);
		/* Half of it looks like the beginning of a handshake. */
		for (size_t i = 0; i < len; i++)
			bytes[i] = (char)random_below(&random, 256);
		if (round % 2 == 0)
			memcpy(bytes, "\x16\x03\x01\x00\x40\x01", 6);
		if (tls_receive(e.server, slice_of(bytes, len), &e.to_server) !=
		    0) {
			refused++;
			CHECK(err_text()[0] != '\0');
			CHECK(tls_receive(e.server, slice_of(bytes, len),
					  &e.to_server) != 0);
		}
		CHECK(!tls_is_ready(e.server));
		CHECK_INT(e.to_server.len, 0);
		ends_close(&e);
	}
	CHECK(refused > test_rounds(200));
}

static void a_name_that_the_certificate_does_not_have_is_refused(void)
{
	static const char *const names[] = {"other.example", "127.0.0.1",
					    "x.kv.example"};
	struct ends e;

	for (size_t i = 0; i < countof(names); i++) {
		ends_open(&e, names[i]);
		CHECK_INT(carry(e.client, e.server, &e.to_server, 0), 0);
		CHECK_INT(carry(e.server, e.client, &e.to_client, 0),
			  KV_EPROTO);
		CHECK(strstr(err_text(), names[i]) != NULL);
		/* The server learns it, too. */
		CHECK_INT(carry(e.client, e.server, &e.to_server, 0),
			  KV_EPROTO);
		ends_close(&e);
	}
}

static void what_a_server_says_in_plain_text_is_shown(void)
{
	struct ends e;

	ends_open(&e, HOST);
	CHECK_INT(tls_receive(e.client, slice_str("too many\ncooks"),
			      &e.to_client),
		  KV_EPROTO);
	CHECK(strstr(err_text(), "too many") != NULL);
	CHECK(strstr(err_text(), "cooks") == NULL);
	ends_close(&e);
}

/* As ends_open(), but the client has a secret and no authority. */
static void ends_share(struct ends *e, struct tls_server *server,
		       const struct tls_secret *secret)
{
	*e = (struct ends){.server = tls_accept(server)};
	CHECK(e->server != NULL);
	CHECK_INT(tls_connect_shared(&e->client, secret), 0);
}

static void a_rotation_connects_nodes_that_are_one_step_apart(void)
{
	static const struct tls_secret steps[] = {
		{"old", "old"}, {"old", "new"}, {"new", "old"}, {"new", "new"}};
	/* By the steps of the server and of the client. */
	static const char *const accepts[] = {"yy--", "yyy-", "-yyy", "--yy"};
	struct tls_server *server;
	struct ends e;

	CHECK_INT(tls_server_open(&server, NULL, NULL), 0);
	for (int i = 0; i < 16; i++) {
		tls_server_share(server, &steps[i / 4]);
		ends_share(&e, server, &steps[i % 4]);
		if (accepts[i / 4][i % 4] == 'y')
			shake(&e, 0);
		else
			CHECK_INT(carry(e.client, e.server, &e.to_server, 0),
				  KV_EPROTO);
		ends_close(&e);
	}
	tls_server_close(server);
}

static void a_secret_takes_the_place_of_a_certificate(void)
{
	static const struct tls_secret secret = {"a", "a"}, other = {"b", "b"};
	struct tls_server *servers[3]; /* without files, with, without secret */
	struct ends e;

	ends_open(&e, HOST);
	ends_close(&e);
	CHECK_INT(tls_server_open(&servers[0], NULL, NULL), 0);
	CHECK_INT(tls_server_open(&servers[1], certificate, key), 0);
	CHECK_INT(tls_server_open(&servers[2], certificate, key), 0);
	for (int i = 0; i < 3; i++) {
		if (i < 2) {
			tls_server_share(servers[i], &secret);
			ends_share(&e, servers[i], &secret);
			shake(&e, 100);
			CHECK_INT(tls_send(e.client, slice_str("hello")), 0);
			CHECK_INT(carry(e.client, e.server, &e.to_server, 9),
				  0);
			CHECK_INT(e.to_server.len, 5);
			ends_close(&e);
		}
		ends_share(&e, servers[i], &other);
		/* One of them notices, and tells the other. */
		if (carry(e.client, e.server, &e.to_server, 0) == 0)
			CHECK_INT(i, 2);
		CHECK_INT(carry(e.server, e.client, &e.to_client, 0),
			  KV_EPROTO);
		CHECK(strstr(err_text(), "the cluster secrets differ") != NULL);
		CHECK(!tls_is_ready(e.client) && !tls_is_ready(e.server));
		ends_close(&e);
	}
	/* Others go by the certificate as ever. */
	e = (struct ends){.server = tls_accept(servers[1])};
	CHECK_INT(tls_connect(&e.client, HOST, certificate, NULL, NULL), 0);
	shake(&e, 0);
	ends_close(&e);
	for (int i = 0; i < 3; i++)
		tls_server_close(servers[i]);
}

static void the_end_is_said(void)
{
	struct ends e;

	ends_open(&e, HOST);
	shake(&e, 0);
	CHECK_INT(tls_send(e.client, slice_str("last")), 0);
	tls_finish(e.client);
	CHECK(!tls_has_ended(e.server));
	CHECK_INT(carry(e.client, e.server, &e.to_server, 0), 0);
	CHECK(tls_has_ended(e.server));
	CHECK(slice_eq(buf_slice(&e.to_server), slice_str("last")));
	ends_close(&e);
}

static void a_key_that_others_may_read_is_refused(void)
{
	struct tls_server *again;
	struct ends e;

	ends_open(&e, HOST);
	ends_close(&e);
	CHECK_INT(chmod(key, 0604), 0);
	CHECK_INT(tls_server_open(&again, certificate, key), KV_EPERM);
	CHECK_INT(chmod(key, 0600), 0);
	CHECK_INT(tls_server_open(&again, key, key), KV_EDATA);
	CHECK_INT(tls_server_open(&again, certificate, certificate), KV_EPERM);
}

static void only_a_file_of_root_may_be_read_by_its_group(void)
{
	for (mode_t mode = 0; mode <= ACCESSPERMS; mode++) {
		mode_t shared = mode & 077;

		CHECK_INT(secret_is_private(1000, S_IFREG | mode), shared == 0);
		CHECK_INT(secret_is_private(0, S_IFREG | mode),
			  shared == 0 || shared == 040);
	}
}

static void a_trailing_dot_is_neither_compared_nor_sent(void)
{
	struct buf *hello;
	struct ends e;

	ends_open(&e, HOST ".");
	hello = tls_output(e.client);
	CHECK(memmem(hello->data, hello->len, HOST, strlen(HOST)) != NULL);
	CHECK(memmem(hello->data, hello->len, HOST ".", strlen(HOST) + 1) ==
	      NULL);
	shake(&e, SIZE_MAX);
	CHECK(tls_is_ready(e.client));
	ends_close(&e);
}

static void a_dot_alone_does_not_switch_the_name_check_off(void)
{
	struct ends e;

	ends_open(&e, ".");
	CHECK_INT(carry(e.client, e.server, &e.to_server, SIZE_MAX), 0);
	CHECK_INT(carry(e.server, e.client, &e.to_client, SIZE_MAX), KV_EPROTO);
	ends_close(&e);
}

TEST_MAIN(T_FULL(a_handshake_and_records_may_be_cut_at_any_byte),
	  T(one_can_tell_that_something_is_unfinished_at_each_byte),
	  T(much_is_as_good_as_little), T(a_changed_byte_ends_the_connection),
	  T(garbage_is_refused_and_answered),
	  T(a_name_that_the_certificate_does_not_have_is_refused),
	  T(what_a_server_says_in_plain_text_is_shown), T(the_end_is_said),
	  T(a_rotation_connects_nodes_that_are_one_step_apart),
	  T(a_secret_takes_the_place_of_a_certificate),
	  T(a_key_that_others_may_read_is_refused),
	  T(only_a_file_of_root_may_be_read_by_its_group),
	  T(a_trailing_dot_is_neither_compared_nor_sent),
	  T(a_dot_alone_does_not_switch_the_name_check_off))
