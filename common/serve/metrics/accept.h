/*
 * accept.h - chooses the format of /metrics from the Accept header (RFC 9110,
 * section 12.5.1).
 *
 * OpenMetrics is the default: it is sent without the header, on a tie, and if
 * the header names neither format.
 */
#ifndef SERVE_ACCEPT_H
#define SERVE_ACCEPT_H

#include "base/slice.h"

enum metrics_format {
	METRICS_OPEN,	    /* OpenMetrics 1.0 */
	METRICS_PROMETHEUS, /* Prometheus text 0.0.4 */
	METRICS_FORMATS
};

/* The most specific media range so far for each format. Zero it per request. */
struct accept {
	struct accept_match {
		unsigned specificity; /* 0: no range matches */
		unsigned quality;     /* in thousandths */
	} formats[METRICS_FORMATS];
};

/* Adds the value of one Accept line. Malformed ranges are ignored. */
void accept_add(struct accept *accept, struct slice value);

enum metrics_format accept_choose(const struct accept *accept);

const char *metrics_content_type(enum metrics_format format);

#endif
