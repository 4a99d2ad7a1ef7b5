/*
 * A handle of kv.h outlasts the on-demand server that it happened to meet,
 * although it starts no other.
 */
#include "client/client.h"
#include "kv.h"
#include "test.h"

static char dir[32];

static void shell(const char *command)
{
	CHECK_INT(setenv("D", dir, 1), 0);
	CHECK_INT(system(command), 0); // NOLINT(cert-env33-c)
}

static int count_hit(void *hits, const struct kv_hit *hit)
{
	*(int *)hits += hit->key_len == 1;
	return 0;
}

static int count_key(void *keys, const void *key, size_t key_len,
		     const void *value, size_t value_len)
{
	*(int *)keys +=
		key != NULL && key_len != 0 && value != NULL && value_len != 0;
	return 0;
}

static kv *open_through_server(void)
{
	kv *db;

	snprintf(dir, sizeof(dir), "/tmp/kv_test.XXXXXX");
	CHECK(mkdtemp(dir) != NULL);
	/* The lock keeps the server running. */
	shell("echo "
	      "'{\"op\":\"lock\",\"key\":\"a\",\"value\":\"me\",\"ttl\":600}' "
	      "| "
	      "kv-lock -d $D b nc -NU $D/kv.sock | grep -q true");
	CHECK_INT(kv_open(&db, &(struct kv_options){.dir = dir,
						    .timeout_ms = 60000}),
		  0);
	return db;
}

static void requests_go_to_the_directory_and_leave_it_free(void)
{
	int hits = 0, keys = 0;
	kv *db = open_through_server();

	shell("kill -KILL $(head -n 1 $D/lock)");
	CHECK_INT(kv_set(db, "a", 1, "red fox", 7, NULL, NULL), 0);
	shell("kv-set -d $D b 'grey fox'");
	CHECK_INT(
		kv_search_full_text(db, "fox", 3, NULL, count_hit, &hits, NULL),
		0);
	CHECK_INT(hits, 2);
	shell("seq -f '%0200g\tv' 20000 | kv-set -d $D --bulk");
	CHECK_INT(kv_scan(db, &(struct kv_range){0}, count_key, &keys), 0);
	CHECK_INT(keys, 20002);
	kv_close(db);
	shell("rm -r $D");
}

static void a_snapshot_ignores_a_newer_search_index_and_keeps_it(void)
{
	int hits = 0;
	kv *db, *snapshot;

	db = open_through_server();
	CHECK_INT(kv_set(db, "a", 1, "red fox", 7, NULL, NULL), 0);
	snapshot = client_bypass(db);
	CHECK(snapshot != NULL);
	shell("kv-serve -d $D --stop && kv-set -d $D b fox && "
	      "kv-set -d $D c fox && kv-del -d $D a");
	shell("seq -f '%0200g\tv' 20000 | kv-set -d $D --bulk");
	shell("kv-search -d $D -c fox | grep -qx 2 && "
	      "cksum $D/search.* >$D.sums");
	CHECK_INT(kv_search_full_text(snapshot, "fox", 3, NULL, count_hit,
				      &hits, NULL),
		  0);
	CHECK_INT(hits, 1);
	kv_close(snapshot);
	kv_close(db);
	shell("cksum $D/search.* | grep -qFf $D.sums");
	shell("kv-search -d $D -c fox | grep -qx 2");
	shell("rm -r $D $D.sums");
}

TEST_MAIN(T(requests_go_to_the_directory_and_leave_it_free),
	  T(a_snapshot_ignores_a_newer_search_index_and_keeps_it))
