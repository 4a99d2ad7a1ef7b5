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
