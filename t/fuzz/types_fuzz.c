/*
 * types_fuzz.c - runs any sequence of collection commands on a real store. Each
 * reply must be complete, and afterwards each collection must have as many
 * entries as its head says, also when the store has been compacted and
 * reopened.
 *
 * An input is a series of commands: a byte for the command, one for the number
 * of arguments, and one for each argument.
 *
 *	make fuzz FUZZERS=types
 */
#include "base/number.h"
#include "check/simfs/simfs.h"
#include "exec/exec.h"
#include "proto/resp/resp_conn.h"
#include "proto/resp/resp_reply.h"
#include "store/store.h"
#include "types/collection.h"

#include <stdcountof.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define COMMANDS_MAX 64u
#define ARGUMENTS_MAX 12u

static const char *const keys[] = {"a", "b", "c"};

static const char *const words[] = {
	"a",
	"b",
	"c",
	"",
	"0",
	"1",
	"2",
	"3",
	"-1",
	"-2",
	"70",
	"-70",
	"1.5",
	"(1",
	"-inf",
	"+inf",
	"-",
	"+",
	"[a",
	"(b",
	"*",
	"~",
	"=",
	"$",
	"1-1",
	"2-*",
	"9223372036854775807",
	"-9223372036854775808",
	"left",
	"right",
	"before",
	"after",
	"min",
	"max",
	"count",
	"match",
	"limit",
	"rank",
	"maxlen",
	"minid",
	"streams",
	"block",
	"withscores",
	"withvalues",
	"weights",
	"aggregate",
	"byscore",
	"bylex",
	"rev",
	"nx",
	"xx",
	"gt",
	"incr",
	"replace",
	"stream",
	"full",
};

#define WORDS countof(words)

static void demand(bool condition)
{
	if (!condition)
		abort();
}

static bool is_wanted(const struct command *c)
{
	static const char others[] = "|multi|exec|del|rename|copy|move|set|"
				     "persist|flushdb|sort|";
	char name[40];

	snprintf(name, sizeof(name), "|%s|", c->name);
	return strstr(others, name) != NULL ||
	       (c->group >= GROUP_HASH && c->group <= GROUP_STREAM);
}

static const char *command_name(uint8_t byte)
{
	static const char *names[REQUEST_KINDS];
	static size_t n;

	for (const struct command *c = n == 0 ? command_table() : NULL;
	     c != NULL && c->name != NULL; c++)
		if (is_wanted(c))
			names[n++] = c->name;
	demand(n != 0);
	return names[byte % n];
}

/* Appends what the byte stands for, and returns the number of words: a keyword,
 * a long word, or enough numbers to outgrow a head. */
static size_t append_argument(struct buf *out, uint8_t byte)
{
	static char filler[PACKED_BYTES];
	char text[INT_TEXT_MAX];

	if (byte < 240) {
		resp_bulk_str(out, words[byte % WORDS]);
		return 1;
	}
	if (byte < 248) {
		resp_bulk(out, slice_of(filler, sizeof(filler) >> (byte & 7)));
		return 1;
	}
	for (size_t i = 0; i < 2 * PACKED_ENTRIES + 2; i++)
		resp_bulk(out, slice_of(text, int_to_text(text, (int64_t)i)));
	return 2 * PACKED_ENTRIES + 2;
}

static uint8_t take_byte(struct slice *input)
{
	if (input->len == 0)
		return 0;
	input->len--;
	return (uint8_t)*input->data++;
}

static void take_command(struct slice *input, struct buf *out)
{
	struct buf rest = {0};
	size_t n = 1, arguments;

	resp_bulk_str(&rest, command_name(take_byte(input)));
	arguments = take_byte(input) % ARGUMENTS_MAX;
	while (arguments-- != 0)
		n += append_argument(&rest, take_byte(input));
	buf_clear(out);
	resp_array(out, n);
	buf_append_slice(out, buf_slice(&rest));
	buf_release(&rest);
}

static void run(struct store *s, struct resp_conn *conn, struct slice command)
{
	struct feed f = {.input = command, .max = 1 << 20};
	struct buf out = {0};
	struct reply reply;
	struct resp_reply parsed;

	if (protocol_resp.feed(conn, &f) == FEED_REQUEST) {
		f.request.out = &out;
		store_execute(s, &f.request, &reply);
		demand(reply.code != KV_EDAMAGED);
		demand(reply.code != 0 ||
		       (out.len != 0 &&
			resp_reply_take(buf_slice(&out), &parsed) ==
				(ssize_t)out.len));
		demand(!protocol_resp.settle(conn, &f));
	}
	(void)protocol_resp.pause(conn);
	buf_release(&out);
}

static int check_counts(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct collection c;
	struct item head;

	(void)call;
	(void)out;
	for (size_t i = 0; i < countof(keys); i++) {
		if (!txn_get_any(t, slice_str(keys[i]), &head) || !head.typed)
			continue;
		demand(collection_of(&c, t, &head));
		demand(collection_count(&c, &(struct entries){0}) ==
		       c.count * (c.type == TYPE_ZSET ? 2 : 1));
		demand(c.count != 0 || c.type == TYPE_STREAM);
	}
	return 0;
}

static void check(struct store *s)
{
	struct txn_call call = {check_counts, .traits.reads_only = true};
	struct buf out = {0};
	struct reply reply;

	store_execute(
		s,
		&(struct request){.op = OP_COMMAND, .call = &call, .out = &out},
		&reply);
	demand(reply.code == 0);
}

static uint64_t fixed_time(void *arg)
{
	(void)arg;
	return 1000000;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct slice input = slice_of(data, size);
	struct simfs *sim = simfs_new(0);
	struct store_options options = {.fs = simfs_fs(sim),
					.now_ms = fixed_time,
					.segment_min = 65536,
					.segment_max = 65536,
					.create = true};
	struct parser parser = {.resp = resp_shared_new()};
	struct resp_conn *conn = protocol_resp.open(&parser, 1);
	struct buf command = {0};
	struct store *s;

	demand(store_open(&s, "db", &options) == 0);
	for (unsigned i = 0; i < COMMANDS_MAX && input.len != 0; i++) {
		take_command(&input, &command);
		run(s, conn, buf_slice(&command));
	}
	check(s);
	demand(store_sync(s) == 0);
	(void)store_expire(s, 1000);
	demand(store_sync(s) == 0 && store_maintain(s) == 0);
	demand(store_close(s) == 0 && store_open(&s, "db", &options) == 0);
	check(s);
	demand(store_close(s) == 0);
	protocol_resp.close(conn);
	resp_shared_free(parser.resp);
	buf_release(&command);
	simfs_free(sim);
	return 0;
}
