/*
 * miscount_test.c - each command gets exactly one well-formed reply from a
 * collection whose stored count is wrong, as after a salvage by release 0.3.0.
 */
#include "proto/resp/resp.h"
#include "proto/resp/resp_reply.h"
#include "subkeys_ask.h"
#include "types/mend.h"

#include <stdarg.h>

static struct parser parser;
static struct resp_conn *conn;
static struct buf out;
static uint64_t wrong_count;

__attribute__((format(printf, 1, 2))) static struct resp_reply say(
	const char *format, ...)
{
	char line[128];
	struct feed f = {.max = 1 << 20};
	struct resp_reply parsed;
	struct reply reply;
	va_list ap;
	int n;

	va_start(ap, format);
	n = vsnprintf(line, sizeof(line), format, ap);
	va_end(ap);
	line[n] = '\n';
	f.input = slice_of(line, (size_t)n + 1);
	buf_clear(&out);
	CHECK_INT(protocol_resp.feed(conn, &f), FEED_REQUEST);
	reply = execute(&(struct request){
		.op = OP_COMMAND, .call = f.request.call, .out = &out});
	if (reply.code != 0)
		protocol_resp.write_error(&out, reply.code, reply.message,
					  f.tag);
	CHECK(!protocol_resp.settle(conn, &f));
	line[n] = '\0';
	CHECK_STR(resp_reply_take(buf_slice(&out), &parsed) == (ssize_t)out.len
			  ? "one reply"
			  : line,
		  "one reply");
	return parsed;
}

static void store_wrong_count(struct txn *t)
{
	struct item head;
	char *bytes;

	CHECK(txn_get_any(t, slice_str("k"), &head));
	bytes = txn_alloc(t, head.value.len);
	memcpy(bytes, head.value.data, head.value.len);
	put_le64(bytes + TYPED_HEAD, wrong_count);
	head.value.data = bytes;
	CHECK_INT(txn_set_item(t, slice_str("k"), &head, 0), 0);
}

/* `add` and `suffix` surround the number of an element. */
static void miscount(const char *add, const char *suffix, unsigned elements,
		     uint64_t count)
{
	(void)say("DEL k");
	for (unsigned i = 1; i <= elements; i++)
		CHECK(say("%s%u%s", add, i, suffix).type != '-');
	wrong_count = count;
	CHECK_INT(run(store_wrong_count), 0);
}

static void connect_to_store(void)
{
	begin((struct store_options){0});
	parser.resp = resp_shared_new();
	conn = protocol_resp.open(&parser, 1);
}

static void disconnect(void)
{
	protocol_resp.close(conn);
	resp_shared_free(parser.resp);
	buf_release(&out);
	end();
}

static void try_all(const char *add, const char *suffix,
		    const char *const *commands)
{
	static const unsigned sizes[] = {10, 70}; /* packed, and not */
	static const uint64_t counts[] = {3, 80, 5000, UINT64_MAX - 4};

	connect_to_store();
	for (size_t i = 0; i < 8; i++)
		for (const char *const *c = commands; *c != NULL; c++) {
			miscount(add, suffix, sizes[i % 2], counts[i / 2]);
			(void)say("%s", *c);
		}
	disconnect();
}

static void sets(void)
{
	try_all("SADD k ", "",
		(const char *[]){"SMEMBERS k", "SRANDMEMBER k",
				 "SRANDMEMBER k 78", "SRANDMEMBER k 9",
				 "SRANDMEMBER k -200", "SPOP k", "SPOP k 78",
				 "SSCAN k 0", "SUNION k k", "SINTER k k",
				 "SDIFF k x", "SORT k", NULL});
}

static void hashes(void)
{
	try_all("HSET k ", " v",
		(const char *[]){"HGETALL k", "HKEYS k", "HVALS k",
				 "HRANDFIELD k 78 WITHVALUES",
				 "HRANDFIELD k -200", "HSCAN k 0", NULL});
}

static void sorted_sets(void)
{
	try_all("ZADD k 1 ", "",
		(const char *[]){"ZRANGE k 0 -1 WITHSCORES", "ZREVRANGE k 2 77",
				 "ZRANGEBYLEX k - +", "ZRANDMEMBER k 78",
				 "ZRANDMEMBER k -200 WITHSCORES",
				 "ZPOPMIN k 78", "BZPOPMAX k 1",
				 "ZMPOP 1 k MIN COUNT 78", "ZUNION 2 k k",
				 "ZREMRANGEBYRANK k 1 77", NULL});
}

static void lists(void)
{
	try_all("RPUSH k ", "",
		(const char *[]){"LRANGE k 0 -1", "LRANGE k 5 77",
				 "LINDEX k -1", "LPOP k 78", "BRPOP k 1",
				 "LMPOP 1 k LEFT COUNT 78",
				 "LPOS k 5 RANK -1 COUNT 0", "LTRIM k 1 77",
				 "SORT k BY nosort", NULL});
}

static void streams(void)
{
	try_all("XADD k ", "-1 f v",
		(const char *[]){"XRANGE k - +", "XREAD STREAMS k k 0 0",
				 "XINFO STREAM k",
				 "XINFO STREAM k FULL COUNT 0",
				 "XTRIM k MAXLEN 1", NULL});
}

static void a_low_count_takes_no_members_with_it(void)
{
	connect_to_store();
	miscount("SADD k ", "", 70, 2);
	CHECK_INT(say("SREM k 1 2").number, 2);
	CHECK_INT(say("SCARD k").number, 68);
	disconnect();
}

static uint64_t lost_place;

static void lose_an_entry_and_mend(struct txn *t)
{
	struct collection c;
	struct slice name;

	CHECK(collection_open(&c, t, slice_str("k"), TYPE_STREAM));
	CHECK(collection_nth(&c, &(struct entries){0}, lost_place, &name));
	collection_delete(&c, name);
	collection_mend(&c);
	CHECK(collection_save(&c));
}

static int64_t first_number(struct resp_reply array)
{
	CHECK(resp_reply_take(array.text, &array) > 0 && array.type == ':');
	return array.number;
}

/* After 70 entries come a group, a consumer, 2 pending entries and their index.
 */
static void a_group_that_lost_a_record_keeps_what_is_pending(void)
{
	connect_to_store();
	for (lost_place = 70; lost_place < 76; lost_place++) {
		miscount("XADD k ", "-1 f v", 70, 70);
		(void)say("XGROUP CREATE k g 0");
		(void)say("XREADGROUP GROUP g c COUNT 2 STREAMS k >");
		CHECK_INT(run(lose_an_entry_and_mend), 0);
		CHECK_INT(say("XLEN k").number, 70);
		CHECK_INT(first_number(say("XPENDING k g")), 2);
		CHECK_INT(say("XPENDING k g - + 9 c").number, 2);
		CHECK_INT(say("XGROUP DELCONSUMER k g c").number, 2);
	}
	disconnect();
}

TEST_MAIN(T(sets), T(hashes), T(sorted_sets), T(lists), T(streams),
	  T(a_low_count_takes_no_members_with_it),
	  T(a_group_that_lost_a_record_keeps_what_is_pending))
