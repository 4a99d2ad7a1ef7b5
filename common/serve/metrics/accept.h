/*
 * accept.h - chooses the format of /metrics from a request's Accept lines, by
 * RFC 9110, section 12.5.1, and Prometheus's "Scrape protocol content
 * negotiation".
 */
#ifndef SERVE_ACCEPT_H
#define SERVE_ACCEPT_H

#include "serve/metrics/metrics.h"

#include <strings.h>

/* HTTP compares names without regard to case. */
static inline bool field_is(struct slice s, const char *word)
{
	return s.len == strlen(word) && strncasecmp(s.data, word, s.len) == 0;
}

/* Zero it for each request. */
struct accepted {
	bool has_line;
	/* For each format, the most specific media range that covers it. */
	struct accepted_format {
		unsigned specificity; /* 0: no range covers it */
		double weight;
	} formats[METRICS_PROMETHEUS + 1];
};

void accepted_add(struct accepted *a, struct slice value);
enum metrics_format accepted_choose(const struct accepted *a);

#endif
