/*
 * transport_test.c - how much one connection may read in one iteration.
 */
#include "base/clock.h"
#include "serve/session/transport.h"
#include "test.h"

#include <unistd.h>

static char input[BUFFERS_READ_SIZE];
static size_t offered[2], reads;

/* Like a session that is slow to handle a pipeline, and keeps a request's first
 * byte. */
static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct transport *t = (struct transport *)stream;

	CHECK(n > 0);
	t->heard_ms = uv_now(stream->loop);
	while (clock_monotonic_ms() < t->heard_ms + 10)
		continue;
	offered[reads++] = buf->len;
	if (reads == 2)
		uv_close(&t->io.handle, NULL);
}

static void reads_are_short_late_in_an_iteration(void)
{
	struct buffers buffers = {.read = input};
	struct transport t = {0};
	uv_loop_t loop;
	int pair[2];

	CHECK_INT(uv_loop_init(&loop), 0);
	CHECK_INT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
	CHECK_INT(write(pair[1], input, 140000), 140000);
	CHECK_INT(transport_init(&t, &loop, &buffers, true), 0);
	CHECK_INT(uv_pipe_open(&t.io.pipe, pair[0]), 0);
	t.heard_ms = 0;
	buf_append_char(&t.in, '*');
	CHECK(transport_toggle_reading(&t, on_read));
	CHECK_INT(uv_run(&loop, UV_RUN_DEFAULT), 0);
	CHECK(offered[1] < offered[0] / 8);
	transport_release(&t);
	close(pair[1]);
	CHECK_INT(uv_loop_close(&loop), 0);
}

TEST_MAIN(T(reads_are_short_late_in_an_iteration))
