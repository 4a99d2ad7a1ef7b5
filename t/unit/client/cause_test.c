/*
 * cause_test.c - a failed operation has its cause, which lasts as long as the
 * message does.
 */
#include "base/arena.h"
#include "base/cause.h"
#include "client/client.h"
#include "proto/json/json.h"
#include "test.h"
#include "txn/query.h"

#include <errno.h>
#include <stdcountof.h>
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
	char dir[] = "/tmp/cause_test.XXXXXX", command[64];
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

	for (size_t i = 0; i < countof(cases); i++) {
		refuse(cases[i].line);
		if (err_cause() != cases[i].cause)
			test_fail(__FILE__, __LINE__,
				  "%s gives \"%s\", cause %d", cases[i].line,
				  err_text(), err_cause());
	}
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
	  T(a_cause_lasts_as_long_as_its_text))
