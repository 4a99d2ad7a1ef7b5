/*
 * json_fuzz.c - feeds any bytes to the JSON lines protocol. What it takes for
 * a request must come back the same after being written and read again; lines
 * in a pipeline must mean what each means alone; the same bytes are tried as a
 * record and as each kind of reply.
 *
 *	clang -fsanitize=fuzzer,address,undefined ... && ./json_fuzz corpus/json
 */
#include "../unit/proto/plain_escape.h"
#include "base/err.h"
#include "proto/json/json.h"
#include "proto/protocol.h"

#include <stdlib.h>

#define NOW 1000000ull

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void demand(bool condition)
{
	if (!condition)
		abort();
}

static void write_request(struct buf *out, const struct request *req)
{
	buf_clear(out);
	json_request_write(out, req, NOW);
	demand(!buf_failed(out));
}

static void try_request(struct arena *a, struct slice line)
{
	struct arena *second = arena_new();
	struct request req, again;
	struct buf once, twice;
	struct slice id;

	buf_init(&once);
	buf_init(&twice);
	if (json_request_parse(a, line, NOW, &req, &id) == 0) {
		write_request(&once, &req);
		demand(memchr(once.data, '\n', once.len) ==
		       once.data + once.len - 1);
		demand(json_request_parse(second,
					  slice_of(once.data, once.len - 1),
					  NOW, &again, &id) == 0);
		demand(again.op == req.op && again.nkeys == req.nkeys &&
		       again.nchanges == req.nchanges &&
		       request_has_conditions(&again) ==
			       request_has_conditions(&req));
		write_request(&twice, &again);
		demand(slice_eq(buf_slice(&once), buf_slice(&twice)));
	} else {
		demand(err_text()[0] != '\0');
		demand(id.len <= JSON_ID_MAX);
	}
	buf_release(&once);
	buf_release(&twice);
	arena_free(second);
}

/* What comes of a pipeline; one line after the other, or all there at once. */
static void talk(struct slice input, bool one_by_one, struct buf *said)
{
	struct parser parser = {.json = arena_new()};
	void *own = protocol_json.open(&parser, 1);
	struct feed feed = {.max = input.len, .now_ms = NOW};
	enum feed_result result = FEED_NOTHING;
	const char *lf;

	while (input.len != 0 && result != FEED_CLOSE) {
		lf = one_by_one ? memchr(input.data, '\n', input.len) : NULL;
		feed.input = input;
		if (lf != NULL)
			feed.input.len = (size_t)(lf - input.data) + 1;
		feed.used = 0;
		result = protocol_json.feed(own, &feed);
		if (result == FEED_MORE)
			break;
		if (result == FEED_REQUEST)
			json_request_write(said, &feed.request, NOW);
		else if (result == FEED_ERROR)
			buf_append_str(said, err_text());
		buf_append_slice(said, feed.tag);
		input = slice_of(input.data + feed.used, input.len - feed.used);
	}
	protocol_json.close(own);
	arena_free(parser.json);
}

static void try_pipeline(struct slice input)
{
	struct buf alone = {0}, together = {0};

	talk(input, true, &alone);
	talk(input, false, &together);
	demand(slice_eq(buf_slice(&alone), buf_slice(&together)));
	buf_release(&alone);
	buf_release(&together);
}

static void try_reply(struct arena *a, struct slice line, enum op op)
{
	struct reply reply;
	struct buf out;

	if (json_reply_parse(a, line, op, NOW, &reply) != 0)
		return;
	buf_init(&out);
	json_reply_write(&out, &reply, (struct slice){0}, NOW);
	demand(!buf_failed(&out));
	demand(json_reply_parse(a, slice_of(out.data, out.len - 1), op, NOW,
				&reply) == 0);
	buf_release(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *a = arena_new();
	struct slice line = slice_of(data, size);
	struct change change;

	demand(a != NULL);
	demand(escapes_as_plain_loops(data, size));
	try_request(a, line);
	try_pipeline(line);
	if (json_record_parse(a, line, NOW, &change) == 0)
		demand(change.key.len != 0);
	for (int op = OP_PING; op <= OP_SEARCH_EMBEDDING; op++)
		try_reply(a, line, (enum op)op);
	arena_free(a);
	return 0;
}
