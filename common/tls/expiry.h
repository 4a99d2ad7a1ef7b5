/*
 * expiry.h - what every program reports about a certificate that expires.
 */
#ifndef TLS_EXPIRY_H
#define TLS_EXPIRY_H

#include <stdint.h>

#define TLS_WARNING_DAYS 30
#define TLS_EXPIRY_TEXT_MAX 128

enum tls_validity { TLS_VALID, TLS_EXPIRES_SOON, TLS_EXPIRED };

/* In Unix time; 0: unknown. */
struct tls_expiry {
	uint64_t own;
	uint64_t ca; /* the first of its issuers to expire */
};

/* Unless both are valid, writes a sentence about the one that expires first. */
enum tls_validity tls_check_expiry(struct tls_expiry e,
				   char text[TLS_EXPIRY_TEXT_MAX]);

#endif
