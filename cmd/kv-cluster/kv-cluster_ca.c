/*
 * kv-cluster_ca.c - see kv-cluster_ca.h.
 *
 * The extensions are those that "openssl verify -x509_strict" requires, as
 * Python 3.13 does by default.
 */
#include "kv-cluster_ca.h"

#include "base/err.h"
#include "base/inet.h"

#include <bsd/stdlib.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#define DAY 86400L
#define CLOCK_SKEW 3600L /* seconds that a client's clock may be behind */

static X509 *parse_certificate(const struct buf *pem)
{
	BIO *bio = BIO_new_mem_buf(pem->data, (int)pem->len);
	X509 *x = bio != NULL ? PEM_read_bio_X509(bio, NULL, NULL, NULL) : NULL;

	BIO_free(bio);
	return x;
}

static EVP_PKEY *parse_key(const struct buf *pem)
{
	char passphrase[] = ""; /* NULL would prompt for one */
	BIO *bio = BIO_new_mem_buf(pem->data, (int)pem->len);
	EVP_PKEY *key = NULL;

	if (bio != NULL)
		key = PEM_read_bio_PrivateKey(bio, NULL, NULL, passphrase);
	BIO_free(bio);
	return key;
}

static int openssl_error(void)
{
	const char *why = ERR_reason_error_string(ERR_peek_last_error());

	return err_set(KV_EDATA, "OpenSSL failed: %s",
		       why != NULL ? why : "unknown error");
}

/* Appends the certificate, or the key if that is NULL. */
static bool write_pem(X509 *x, EVP_PKEY *key, struct buf *out)
{
	BIO *bio = BIO_new(BIO_s_mem());
	char *text = NULL;
	long len = 0;

	if (bio != NULL &&
	    (x != NULL ? PEM_write_bio_X509(bio, x)
		       : PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL,
						  NULL)))
		len = BIO_get_mem_data(bio, &text);
	if (len > 0)
		buf_append(out, text, (size_t)len);
	BIO_free(bio);
	return len > 0;
}

int ca_generate_key(struct buf *out)
{
	EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
	bool ok = key != NULL && write_pem(NULL, key, out);

	EVP_PKEY_free(key);
	return ok ? 0 : openssl_error();
}

static bool extend(X509 *x, X509 *issuer, int nid, const char *value)
{
	X509_EXTENSION *extension;
	X509V3_CTX context = {0};
	bool ok;

	X509V3_set_ctx(&context, issuer, x, NULL, NULL, 0);
	extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
	ok = extension != NULL && X509_add_ext(x, extension, -1);
	X509_EXTENSION_free(extension);
	return ok;
}

static bool set_subject(X509 *x, const char *name, EVP_PKEY *key)
{
	X509_NAME *subject = X509_NAME_new();
	bool ok = x != NULL && subject != NULL &&
		  X509_NAME_add_entry_by_NID(
			  subject, NID_commonName, MBSTRING_ASC,
			  (const unsigned char *)name, -1, -1, 0) &&
		  X509_set_subject_name(x, subject);

	X509_NAME_free(subject);
	return ok && X509_set_version(x, X509_VERSION_3) &&
	       X509_set_pubkey(x, key) &&
	       extend(x, x, NID_subject_key_identifier, "hash");
}

static bool sign(X509 *x, X509 *issuer, EVP_PKEY *key, long days,
		 struct buf *out)
{
	uint64_t serial;

	arc4random_buf(&serial, sizeof(serial));
	/* A NULL digest is the default of the key's algorithm. */
	return ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), serial | 1) &&
	       X509_set_issuer_name(x, X509_get_subject_name(issuer)) &&
	       X509_gmtime_adj(X509_getm_notBefore(x), -CLOCK_SKEW) != NULL &&
	       X509_gmtime_adj(X509_getm_notAfter(x), days * DAY) != NULL &&
	       X509_sign(x, key, NULL) > 0 && write_pem(x, NULL, out);
}

static int bad_key(const char *whose)
{
	return err_set(KV_EDATA, "the %s key is not an unencrypted PEM key",
		       whose);
}

int ca_check_certificate(const struct buf *certificate)
{
	X509 *x = parse_certificate(certificate);
	bool ok = x != NULL && X509_check_ca(x) != 0;

	X509_free(x);
	return ok ? 0 : err_set(KV_EDATA, "not a CA certificate in PEM format");
}

int ca_check_key(const struct key_pair *ca)
{
	X509 *x = parse_certificate(&ca->certificate);
	EVP_PKEY *key = parse_key(&ca->key);
	int r = key != NULL ? 0 : bad_key("CA's");

	if (r == 0 && (x == NULL || !X509_check_private_key(x, key)))
		r = err_set(KV_EDATA,
			    "the CA's key does not match its certificate");
	X509_free(x);
	EVP_PKEY_free(key);
	return r;
}

int ca_self_sign(const struct key_pair *ca, struct buf *out)
{
	bool renews = ca->certificate.len != 0;
	EVP_PKEY *key = parse_key(&ca->key);
	X509 *x;
	char name[32];
	bool ok;

	if (key == NULL)
		return bad_key("CA's");
	x = renews ? parse_certificate(&ca->certificate) : X509_new();
	/* A client that trusts two CAs finds the issuer by its name. */
	snprintf(name, sizeof(name), "kv CA %08x", arc4random());
	ok = renews ? x != NULL
		    : set_subject(x, name, key) &&
			      extend(x, x, NID_basic_constraints,
				     "critical,CA:TRUE") &&
			      extend(x, x, NID_key_usage,
				     "critical,keyCertSign,cRLSign");
	ok = ok && sign(x, x, key, CA_DAYS, out);
	X509_free(x);
	EVP_PKEY_free(key);
	return ok ? 0 : openssl_error();
}

/* Takes the first of `names`, without a trailing dot. */
static bool next_name(const char **names, char name[256], bool *is_address)
{
	size_t len = strcspn(*names, "\n");

	if (**names == '\0')
		return false;
	len -= len > 1 && (*names)[len - 1] == '.';
	snprintf(name, 256, "%.*s", (int)len, *names);
	*is_address = inet_parse(&(union inet_address){0}, name);
	*names = strchr(*names, '\n') + 1;
	return true;
}

static bool set_names(X509 *x, const char *names)
{
	struct buf list = {0};
	bool is_address, ok;
	char name[256];

	while (next_name(&names, name, &is_address))
		buf_printf(&list, "%s%s:%s", list.len != 0 ? "," : "",
			   is_address ? "IP" : "DNS", name);
	buf_append_char(&list, '\0');
	ok = !buf_failed(&list) &&
	     extend(x, x, NID_subject_alt_name, list.data);
	buf_release(&list);
	return ok;
}

int ca_issue(const struct key_pair *ca, const struct buf *key, const char *node,
	     const char *names, unsigned days, struct buf *out)
{
	X509 *issuer = parse_certificate(&ca->certificate), *x = X509_new();
	EVP_PKEY *ca_key = parse_key(&ca->key), *own = parse_key(key);
	int r = 0;

	if (own == NULL)
		r = bad_key("node's");
	else if (issuer == NULL || ca_key == NULL ||
		 !set_subject(x, node, own) || !set_names(x, names) ||
		 !extend(x, x, NID_basic_constraints, "critical,CA:FALSE") ||
		 !extend(x, x, NID_key_usage, "critical,digitalSignature") ||
		 !extend(x, x, NID_ext_key_usage, "serverAuth") ||
		 !extend(x, issuer, NID_authority_key_identifier, "keyid") ||
		 !sign(x, issuer, ca_key, days, out))
		r = openssl_error();
	X509_free(issuer);
	X509_free(x);
	EVP_PKEY_free(ca_key);
	EVP_PKEY_free(own);
	return r;
}

int ca_add_chain(const struct key_pair *ca, struct buf *out)
{
	BIO *bio =
		BIO_new_mem_buf(ca->certificate.data, (int)ca->certificate.len);
	struct buf pem = {0};
	bool ok = bio != NULL && !buf_failed(out);
	X509 *x;

	while (ok && (x = PEM_read_bio_X509(bio, NULL, NULL, NULL)) != NULL) {
		buf_clear(&pem);
		ok = write_pem(x, NULL, &pem) && !buf_failed(&pem);
		if (ok && X509_check_issued(x, x) != X509_V_OK &&
		    memmem(out->data, out->len, pem.data, pem.len) == NULL)
			buf_append_slice(out, buf_slice(&pem));
		X509_free(x);
	}
	buf_release(&pem);
	BIO_free(bio);
	return ok ? 0 : openssl_error();
}

bool ca_has_issued(const struct key_pair *ca, const struct key_pair *pair,
		   const char *names)
{
	const unsigned exact = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
			       X509_CHECK_FLAG_NO_WILDCARDS;
	X509 *issuer = parse_certificate(&ca->certificate);
	X509 *x = parse_certificate(&pair->certificate);
	EVP_PKEY *key = parse_key(&pair->key);
	bool ok = issuer != NULL && x != NULL && key != NULL &&
		  X509_check_issued(issuer, x) == X509_V_OK &&
		  X509_verify(x, X509_get0_pubkey(issuer)) == 1 &&
		  X509_check_private_key(x, key);
	bool is_address;
	char name[256];

	while (ok && next_name(&names, name, &is_address))
		ok = (is_address
			      ? X509_check_ip_asc(x, name, 0)
			      : X509_check_host(x, name, 0, exact, NULL)) == 1;
	X509_free(issuer);
	X509_free(x);
	EVP_PKEY_free(key);
	return ok;
}

int ca_days_left(const struct buf *certificate)
{
	X509 *x = parse_certificate(certificate);
	int days = 0, seconds = 0;
	bool ok = x != NULL &&
		  ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(x));

	X509_free(x);
	return ok && days >= 0 && seconds >= 0 ? days : -1;
}
