/*
 * refusal_test.c - the table of refusal.c against the messages that the code of
 * a server produces; and the life of a cause.
 */
#include "base/arena.h"
#include "client/client.h"
#include "client/refusal.h"
#include "proto/json/json.h"
#include "serve/loop/hub.h"
#include "test.h"
#include "txn/query.h"

#include <errno.h>
#include <stdlib.h>

/* Parses and runs a request that must fail, in a store with a string "s" and
 * the sets "h" and "not an integer". err_text() has the message. */
static void refuse(const char *line)
{
	static const char fill[] =
		"{\"op\":\"bulk_set\",\"items\":["
		"{\"key\":\"s\",\"value\":\"text\"},"
		"{\"key\":\"h\",\"type\":\"set\",\"value\":[\"a\"]},"
		"{\"key\":\"not an "
		"integer\",\"type\":\"set\",\"value\":[\"a\"]}"
		"]}";
	char dir[] = "/tmp/refusal_test.XXXXXX", command[64];
	struct arena *arena = arena_new();
	struct request req;
	struct reply reply;
	struct slice id;
	kv *db;

	CHECK(mkdtemp(dir) != NULL);
	CHECK_INT(
		kv_open(&db, &(struct kv_options){.dir = dir, .create = true}),
		0);
	CHECK_INT(json_request_parse(arena, slice_str(fill), 0, &req, &id), 0);
	CHECK_INT(client_ask(db, &req, &reply), 0);
	if (json_request_parse(arena, slice_str(line), 0, &req, &id) != 0)
		test_fail(__FILE__, __LINE__, "%s: %s", line, err_text());
	req.reply_max = req.op == OP_MGET ? 1 : 0;
	CHECK(client_ask(db, &req, &reply) != 0);
	CHECK_INT(reply.cause, err_cause()); /* not by its words */
	kv_close(db);
	arena_free(arena);
	snprintf(command, sizeof(command), "rm -rf '%s'", dir);
	CHECK_INT(system(command), 0); // NOLINT(cert-env33-c)
}

static void failed_operations_have_their_causes(void)
{
	static const struct {
		const char *line;
		enum cause cause;
	} cases[] = {
		{"{\"op\":\"get\",\"key\":\"h\"}", CAUSE_WRONG_TYPE},
		{"{\"op\":\"add\",\"key\":\"not an integer\",\"by\":1}",
		 CAUSE_WRONG_TYPE},
		{"{\"op\":\"add\",\"key\":\"s\",\"by\":1}", CAUSE_NOT_INTEGER},
		{"{\"op\":\"scan\",\"cursor\":\"next\"}", CAUSE_BAD_CURSOR},
		{"{\"op\":\"mget\",\"keys\":[\"s\",\"s\"]}", CAUSE_REPLY_LIMIT},
		{"{\"op\":\"set\",\"key\":\"s\",\"value\":\"\",\"lock\":\"l\","
		 "\"token\":\"1\"}",
		 CAUSE_LOCK_LOST},
		{"{\"op\":\"set\",\"key\":\"s\",\"value\":\"\",\"if_version\":"
		 "\"99\"}",
		 CAUSE_NONE},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		refuse(cases[i].line);
		if (err_cause() != cases[i].cause)
			test_fail(__FILE__, __LINE__,
				  "%s gives \"%s\", cause %d", cases[i].line,
				  err_text(), err_cause());
	}
}

static struct refusal classify(int code, const char *message)
{
	return refusal_of(&(struct reply){.code = code, .message = message});
}

/* The parser's refusal of the line, with `field` in place of the first name
 * that it quotes: what a server says that lacks this field. */
static struct refusal unparsed(const char *line, const char *field)
{
	struct arena *arena = arena_new();
	char message[ERR_TEXT_MAX];
	const char *name;
	struct request req;
	struct slice id;
	int r = json_request_parse(arena, slice_str(line), 0, &req, &id);

	CHECK(r != 0);
	arena_free(arena);
	name = strchr(err_text(), '\'');
	if (field == NULL || name == NULL)
		return classify(r, err_text());
	snprintf(message, sizeof(message), "%.*s'%s%s",
		 (int)(name - err_text()), err_text(), field,
		 strchr(name + 1, '\''));
	return classify(r, message);
}

static struct refusal unknown(const char *field)
{
	return unparsed("{\"op\":\"scan\",\"x\":1}", field);
}

static void fields_that_an_older_server_lacks_have_their_causes(void)
{
	CHECK_INT(unknown("again").cause, CAUSE_LACKS_AGAIN);
	CHECK_INT(unknown("progress").cause, CAUSE_LACKS_PROGRESS);
	CHECK_INT(unknown("sizes").cause, CAUSE_LACKS_SIZES);
	CHECK_INT(unknown("whole").cause, CAUSE_LACKS_WHOLE);
	CHECK_INT(unknown("other").cause, CAUSE_NONE);
	CHECK_INT(unparsed("{\"op\":\"ping\",\"by\":1}", "progress").cause,
		  CAUSE_LIMITS_PROGRESS);
}

static void searches_that_an_older_server_lacks_are_named(void)
{
	static const char *const fields[] = {"field",	    "vector",	"where",
					     "sort",	    "count_by", "sum",
					     "quoted_names"};
	const struct search_query query = {.kind = SEARCH_WORDS,
					   .sort = slice_str("a[")};

	for (size_t i = 0; i < sizeof(fields) / sizeof(*fields); i++)
		CHECK(unknown(fields[i]).too_old_to != NULL);
	CHECK(unknown("other").too_old_to == NULL);
	CHECK_STR(unparsed("{\"op\":\"search_full_text\",\"query\":\"a\","
			   "\"where\":[1]}",
			   NULL)
			  .too_old_to,
		  "filter with alternatives");
	CHECK_STR(unparsed("{\"op\":\"search_embedding\",\"query\":\"a\","
			   "\"by\":1}",
			   "offset")
			  .too_old_to,
		  "skip similar results");
	CHECK_STR(classify(search_check_query(&query), err_text()).too_old_to,
		  "sort by several members");
}

static void only_a_server_that_wants_tls_asks_for_it(void)
{
	static struct hub hub;

	hub.options.only_encrypted = true;
	CHECK_INT(classify(KV_EPERM, hub_refuses_far(&hub, false)).cause,
		  CAUSE_NEEDS_TLS);
	CHECK_INT(classify(KV_EDATA, hub_refuses_far(&hub, false)).cause,
		  CAUSE_NONE);
	hub.options.only_near = true;
	CHECK_INT(classify(KV_EPERM, hub_refuses_far(&hub, false)).cause,
		  CAUSE_NONE);
	CHECK_INT(classify(KV_EPERM, NULL).cause, CAUSE_NONE);
}

/* steer.bats gets this code and these words from both kinds of cluster. */
static void a_change_of_members_may_lack_nodes(void)
{
	CHECK_INT(classify(KV_ECONDITION, "bring the others back first").cause,
		  CAUSE_NODES_DOWN);
}

static void a_cause_lasts_as_long_as_its_text(void)
{
	struct err_saved saved;

	err_sys(EROFS, "cannot write");
	err_save(&saved);
	err_set(KV_EIO, "another");
	CHECK_INT(err_cause(), CAUSE_NONE);
	CHECK_INT(err_restore(KV_EPERM, &saved), KV_EPERM);
	CHECK_INT(err_cause(), CAUSE_READ_ONLY_FS);
	CHECK_STR(err_text(), "cannot write: Read-only file system");
	err_sys(EACCES, "cannot write");
	CHECK_INT(err_cause(), CAUSE_NONE);
}

TEST_MAIN(T(failed_operations_have_their_causes),
	  T(fields_that_an_older_server_lacks_have_their_causes),
	  T(searches_that_an_older_server_lacks_are_named),
	  T(only_a_server_that_wants_tls_asks_for_it),
	  T(a_change_of_members_may_lack_nodes),
	  T(a_cause_lasts_as_long_as_its_text))
