/*
 * cmd_server.c - small questions to the server.
 */
#include "base/number.h"
#include "proto/resp/resp_conn.h"

#include <time.h>

void cmd_time(struct call *c)
{
	struct timespec now;
	char text[INT_TEXT_MAX];

	clock_gettime(CLOCK_REALTIME, &now);
	resp_array(c->out, 2);
	resp_bulk(c->out, slice_of(text, int_to_text(text, now.tv_sec)));
	resp_bulk(c->out,
		  slice_of(text, int_to_text(text, now.tv_nsec / 1000)));
}

/* Every reply has waited for the disks already: in a cluster, for those of a
 * majority. This one comes behind those to the writes before it. */
static unsigned replicas_that_have_it(const struct call *c)
{
	struct resp_cluster_facts cluster;
	unsigned n = 0;

	call_cluster(c, &cluster);
	if (!cluster.clustered)
		return 0;
	for (unsigned i = 0; i < cluster.nothers; i++)
		if (cluster.others[i].offset >= cluster.offset)
			n++;
	return n > cluster.majority - 1 ? n : cluster.majority - 1;
}

void cmd_wait(struct call *c)
{
	int64_t replicas, timeout;

	if (!call_int(c, 1, &replicas))
		return;
	if (!int_from_text(c->argv[2], &timeout))
		resp_error(c->out,
			   "ERR timeout is not an integer or out of range");
	else if (timeout < 0)
		resp_error(c->out, "ERR timeout is negative");
	else
		resp_integer(c->out, replicas_that_have_it(c));
}

/* There are no functions, so that none have to go. */
void cmd_function_flush(struct call *c)
{
	if (c->argc > 3 || (c->argc == 3 && !word_is(c->argv[2], "sync") &&
			    !word_is(c->argv[2], "async")))
		resp_error(c->out, "ERR FUNCTION FLUSH only supports "
				   "SYNC|ASYNC option");
	else
		call_ok(c);
}
