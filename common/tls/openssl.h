/*
 * openssl.h - OpenSSL's functions for TLS, from a library that is loaded when
 * the first connection needs them.
 *
 * A program that reads one key would take twice as long if it were linked. The
 * library is of the same major version as the headers.
 */
#ifndef BASE_OPENSSL_H
#define BASE_OPENSSL_H

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/* clang-format off */
#define OPENSSL_FUNCTIONS(F)                                                   \
	F(ASN1_TIME_to_tm)                                                     \
	F(BIO_free) F(BIO_get_data) F(BIO_meth_new)                            \
	F(BIO_meth_set_ctrl) F(BIO_meth_set_read) F(BIO_meth_set_write)        \
	F(BIO_new) F(BIO_new_mem_buf) F(BIO_set_data) F(BIO_set_flags)         \
	F(BIO_set_init)                                                        \
	F(ERR_clear_error) F(ERR_peek_last_error) F(ERR_reason_error_string)   \
	F(EVP_PKEY_free) F(PEM_read_bio_PrivateKey)                            \
	F(SSL_CIPHER_find) F(SSL_CTX_check_private_key) F(SSL_CTX_ctrl)        \
	F(SSL_CTX_free) F(SSL_CTX_get0_certificate)                            \
	F(SSL_CTX_load_verify_file) F(SSL_CTX_new)                             \
	F(SSL_CTX_set_default_verify_paths) F(SSL_CTX_set_num_tickets)         \
	F(SSL_CTX_set_options) F(SSL_CTX_set_verify)                           \
	F(SSL_CTX_use_PrivateKey) F(SSL_CTX_use_certificate_chain_file)        \
	F(SSL_ctrl) F(SSL_do_handshake) F(SSL_free) F(SSL_get0_param)          \
	F(SSL_get_error) F(SSL_get_verify_result) F(SSL_get_rbio) F(SSL_new)   \
	F(SSL_read)                                                            \
	F(SSL_SESSION_new) F(SSL_SESSION_set1_master_key)                      \
	F(SSL_SESSION_set_cipher) F(SSL_SESSION_set_protocol_version)          \
	F(SSL_SESSION_free) F(SSL_set_ciphersuites)                            \
	F(SSL_set_psk_find_session_callback)                                   \
	F(SSL_set_psk_use_session_callback)                                    \
	F(SSL_set_accept_state) F(SSL_set_bio) F(SSL_set_connect_state)        \
	F(SSL_shutdown) F(SSL_write)                                           \
	F(TLS_client_method) F(TLS_server_method)                              \
	F(X509_VERIFY_PARAM_add1_host) F(X509_VERIFY_PARAM_set_flags)          \
	F(X509_VERIFY_PARAM_set1_host) F(X509_VERIFY_PARAM_set1_ip_asc)        \
	F(X509_VERIFY_PARAM_set_hostflags) F(X509_get0_notAfter)               \
	F(X509_verify_cert_error_string) F(X509_cmp) F(X509_check_issued)      \
	F(X509_get_default_cert_area) F(OPENSSL_sk_value) F(SHA256)
/* clang-format on */

/* openssl->SSL_new(...) is SSL_new(...). */
struct openssl {
#define OPENSSL_MEMBER(name) typeof(name) *name;
	OPENSSL_FUNCTIONS(OPENSSL_MEMBER)
#undef OPENSSL_MEMBER
};

/* The functions; the same for all threads, and never let go of.
 * KV_EUNAVAILABLE: the library is not there. */
int openssl_load(const struct openssl **out);

#endif
