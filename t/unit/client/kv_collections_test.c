/*
 * kv_collections_test.c - the calls of kv.h on keys that hold collections.
 */
#include "client/client.h"
#include "test.h"
#include "types/part.h"

#include <stdlib.h>

static char dir[32];
static kv *db;

/* Above PACKED_ENTRIES members, it has subkeys. */
static void make_set(const char *key, unsigned members)
{
	struct change c = {.key = slice_str(key), .part = true};
	struct request req = {.op = OP_BULK_SET, .changes = &c, .nchanges = 1};
	struct buf part = {0};
	struct reply reply;

	part_begin(&part, &(struct part){.type = TYPE_SET});
	for (unsigned i = 0; i < members; i++)
		part_add_string(&part, slice_of((char *)&i, sizeof(i)));
	c.value = buf_slice(&part);
	CHECK_INT(client_ask(db, &req, &reply), 0);
	buf_release(&part);
}

/* The strings a and d around the sets b and c. */
static void begin(void)
{
	snprintf(dir, sizeof(dir), "/tmp/kv_test.XXXXXX");
	CHECK(mkdtemp(dir) != NULL);
	CHECK_INT(
		kv_open(&db, &(struct kv_options){.dir = dir, .create = true}),
		0);
	CHECK_INT(kv_set(db, "a", 1, "1", 1, NULL, NULL), 0);
	make_set("b", 3);
	make_set("c", 500);
	CHECK_INT(kv_set(db, "d", 1, "2", 1, NULL, NULL), 0);
}

static void end(void)
{
	char command[64];

	kv_close(db);
	snprintf(command, sizeof(command), "rm -rf '%s'", dir);
	CHECK_INT(system(command), 0); // NOLINT(cert-env33-c)
}

static void expect_wrong_type(int code, const char *key)
{
	char text[32];

	snprintf(text, sizeof(text), "'%s' holds ", key);
	CHECK_INT(code, KV_EDATA);
	if (strstr(kv_error_detail(), text) == NULL)
		CHECK_STR(kv_error_detail(), text);
}

static int append_record(void *arg, const void *key, size_t key_len,
			 const void *value, size_t value_len)
{
	buf_append(arg, key, key_len);
	buf_append(arg, value, value_len);
	return 0;
}

static void expect_scan(struct kv_range range, const char *records)
{
	struct buf found = {0};

	CHECK_INT(kv_scan(db, &range, append_record, &found), 0);
	buf_append_char(&found, '\0');
	CHECK_STR(found.data, records);
	buf_release(&found);
}

static void calls_for_strings_refuse_them(void)
{
	static const char *const keys[] = {"b", "c"};

	begin();
	for (size_t i = 0; i < 2; i++) {
		const char *k = keys[i];
		float *vector;
		void *value;
		size_t len;

		expect_wrong_type(kv_get(db, k, 1, &value, &len, NULL), k);
		expect_wrong_type(kv_get_vector(db, k, 1, &vector, &len, NULL),
				  k);
		expect_wrong_type(kv_add(db, k, 1, 1, NULL, NULL), k);
		expect_wrong_type(kv_append(db, k, 1, "x", 1, NULL, NULL), k);
	}
	end();
}

static void a_scan_lists_their_keys_and_refuses_their_values(void)
{
	const struct kv_range all = {0};
	struct buf found = {0};
	uint64_t n;

	begin();
	expect_scan((struct kv_range){.keys_only = true}, "abcd");
	expect_scan((struct kv_range){.limit = 1}, "a1");
	expect_scan((struct kv_range){.from = "d", .from_len = 1}, "d2");
	expect_wrong_type(kv_scan(db, &all, append_record, &found), "b");
	CHECK_INT(kv_count(db, &all, &n), 0);
	CHECK_INT((int)n, 4);
	buf_release(&found);
	end();
}

static void they_are_touched_replaced_and_deleted_like_strings(void)
{
	struct kv_write when = {.condition = KV_IF_ABSENT};
	uint64_t deleted;

	begin();
	CHECK_INT(kv_set(db, "c", 1, "x", 1, &when, NULL), KV_ECONDITION);
	CHECK_INT(kv_touch(db, "c", 1, &(struct kv_write){.ttl_ms = 600000},
			   &when.version),
		  0);
	expect_wrong_type(kv_add(db, "c", 1, 1, NULL, NULL), "c");
	when.condition = KV_IF_VERSION;
	CHECK_INT(kv_set(db, "c", 1, "x", 1, &when, NULL), 0);
	CHECK_INT(kv_delete(db, "b", 1, NULL), 0);
	expect_scan((struct kv_range){0}, "a1cxd2");
	make_set("e", 500);
	CHECK_INT(kv_delete_prefix(db, "", 0, &deleted), 0);
	CHECK_INT((int)deleted, 4);
	expect_scan((struct kv_range){0}, "");
	end();
}

TEST_MAIN(T(calls_for_strings_refuse_them),
	  T(a_scan_lists_their_keys_and_refuses_their_values),
	  T(they_are_touched_replaced_and_deleted_like_strings))
