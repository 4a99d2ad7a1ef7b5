/*
 * metrics.h - what a server says of itself: in the reply to info, and in the
 * formats of OpenMetrics 1.0 and Prometheus text 0.0.4. Both formats have the
 * same samples; only their metadata differs.
 *
 * Each line of info becomes a metric of the same name behind "kv_": a number a
 * gauge, or a counter ("_total") if it only grows; a text a label of a metric
 * that is 1. Histograms say how long requests, syncs and replication took.
 */
#ifndef SERVE_METRICS_H
#define SERVE_METRICS_H

#include "base/buf.h"
#include "serve/metrics/disk_watch.h"
#include "txn/request.h"

enum metrics_format {
	METRICS_OPEN,	    /* OpenMetrics 1.0 */
	METRICS_PROMETHEUS, /* Prometheus text 0.0.4 */
};

struct hub;

#define SERVER_INFO_LINES_MAX 129u
#define SERVER_INFO_TEXT_MAX 24u

/* What info says about the server besides what the store and the coordinator
 * say about themselves. */
struct server_info {
	char tcp[128];
	const char *socket;	  /* not owned */
	struct secondary *search; /* NULL: values are not indexed */
	uint64_t started_ms;
	struct disk_watch disk;
	/* Where the lines of one reply are put together. */
	struct info_line lines[SERVER_INFO_LINES_MAX];
	char texts[48][SERVER_INFO_TEXT_MAX];
	char spread[512]; /* connections of each loop */
};

void server_info_init(struct server_info *info, const char *tcp,
		      const char *socket, struct secondary *search);

/* Puts the server's lines before the *n given; the result is valid until the
 * next call. */
void server_info_extend(const struct hub *hub, struct info_line **lines,
			size_t *n);

/* Of a reply to info that the hub has extended. */
void metrics_write(struct buf *out, const struct hub *hub,
		   const struct reply *reply, enum metrics_format format);

/* One sentence on a line of info; NULL if the table lacks it. */
const char *metrics_help(const char *name);

#endif
