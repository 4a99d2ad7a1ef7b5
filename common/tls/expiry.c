/*
 * expiry.c - see expiry.h.
 */
#include "tls/expiry.h"

#include "base/clock.h"

#include <stdio.h>
#include <time.h>

#define DAY UINT64_C(86400)

enum tls_validity tls_check_expiry(struct tls_expiry e,
				   char text[TLS_EXPIRY_TEXT_MAX])
{
	bool is_ca = e.ca != 0 && e.ca <= e.own;
	uint64_t ends = is_ca ? e.ca : e.own, now = clock_wall_seconds();
	char date[32] = "";
	struct tm tm;

	if (ends == 0 || ends > now + TLS_WARNING_DAYS * DAY)
		return TLS_VALID;
	if (gmtime_r(&(time_t){(time_t)ends}, &tm) != NULL)
		(void)strftime(date, sizeof(date), "%FT%TZ", &tm);
	snprintf(text, TLS_EXPIRY_TEXT_MAX,
		 "the %s certificate %s on %s: renew it; see kv-admin(7)",
		 is_ca ? "CA" : "TLS", ends <= now ? "expired" : "expires",
		 date);
	return ends <= now ? TLS_EXPIRED : TLS_EXPIRES_SOON;
}
