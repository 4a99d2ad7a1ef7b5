/*
 * remote_test.c - the client against a scripted server: what it makes of
 * silence, of lost connections and of nonsense, and that no write goes twice.
 *
 * The server is a thread on a Unix socket. It takes one request per step and
 * does what the step says; it records how many requests of which kind came.
 */
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "client/client.h"
#include "client/lock.h"
#include "kv.h"
#include "test.h"
#include "types/part.h"

#include <netinet/in.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* What to do with the next request: answer with this line, or: */
#define HANG_UP "hang up" /* close without an answer */
#define SILENCE "silence" /* keep the connection and say nothing */
#define HALF "half"	  /* send half a line, then close */
#define ADVANCE "advance" /* interim replies for ten moments, then close */
#define AND_CLOSE "+"	  /* before a line: close after it */

#define SLOWLY "~" /* before lines: a moment passes before each */
#define LATE "@"   /* before a line: LATE_MS pass before it */
#define LATE_MS 700

#define STEPS_MAX 12

static struct {
	char dir[32], path[64], address[80];
	const char *steps[STEPS_MAX];
	int listener, nrequests;
	char last[256]; /* the last request's line, cut */
	sem_t closed;	/* posted after each connection that the script ended */
	pthread_t thread;
} server;

/* After each read of so much of a long request, none for a moment. */
#define LONG ((ssize_t)64 << 10)
#define MOMENT_US 50000

static void say(int fd, const char *text)
{
	(void)!send(fd, text, strlen(text), MSG_NOSIGNAL);
}

/* Reads one line, behind which nothing comes before it is answered; false at
 * the end of the connection. */
static bool read_line(int fd)
{
	static char piece[256 << 10];
	size_t len = 0;
	ssize_t n;

	do {
		n = read(fd, piece, sizeof(piece));
		if (n <= 0)
			return false;
		for (ssize_t i = 0; i < n && len < sizeof(server.last); i++)
			server.last[len++] = piece[i];
		if (n >= LONG)
			usleep(MOMENT_US);
	} while (piece[n - 1] != '\n');
	server.last[len - 1] = '\0';
	return true;
}

/* The same, but for the question whether anybody is there. */
static bool read_request(int fd)
{
	while (read_line(fd)) {
		if (strstr(server.last, "{\"op\":\"ping\"") == NULL) {
			server.nrequests++;
			return true;
		}
		say(fd, "{\"ok\":true}\n");
	}
	return false;
}

static void say_slowly(int fd, const char *lines)
{
	for (const char *end; (end = strchr(lines, '\n')) != NULL;
	     lines = end + 1) {
		usleep(MOMENT_US);
		(void)!send(fd, lines, (size_t)(end - lines) + 1, MSG_NOSIGNAL);
	}
}

/* Waits until the client has gone. */
static void await_end(int fd)
{
	char c;

	while (read(fd, &c, 1) > 0)
		;
}

static void *serve(void *arg)
{
	int fd = -1;

	(void)arg;
	for (int i = 0; i < STEPS_MAX && server.steps[i] != NULL; i++) {
		const char *step = server.steps[i];

		if (fd < 0)
			fd = accept(server.listener, NULL, NULL);
		if (fd < 0)
			break;
		if (!read_request(fd))
			break;
		if (step[0] == LATE[0]) {
			usleep(LATE_MS * 1000);
			step++;
		}
		for (int n = 0; strcmp(step, ADVANCE) == 0 && n < 10; n++)
			say_slowly(fd, "{\"progress\":0}\n");
		if (strcmp(step, ADVANCE) == 0)
			step = HANG_UP;
		if (step[0] == SLOWLY[0])
			say_slowly(fd, step + 1);
		if (strcmp(step, SILENCE) == 0 || step[0] == SLOWLY[0])
			await_end(fd);
		else if (strcmp(step, HALF) == 0)
			say(fd, "{\"ok\":tr");
		else if (strcmp(step, HANG_UP) != 0)
			say(fd, step + (step[0] == AND_CLOSE[0]));
		if (step[0] != '{') {
			close(fd);
			fd = -1;
			sem_post(&server.closed);
		}
	}
	if (fd >= 0)
		close(fd);
	return NULL;
}

static void server_start(const char *const *steps)
{
	struct sockaddr_un sa = {.sun_family = AF_UNIX};

	memset(&server, 0, sizeof(server));
	for (int i = 0; i < STEPS_MAX && steps[i] != NULL; i++)
		server.steps[i] = steps[i];
	CHECK(sem_init(&server.closed, 0, 0) == 0);
	snprintf(server.dir, sizeof(server.dir), "/tmp/kv-remote-XXXXXX");
	CHECK(mkdtemp(server.dir) != NULL);
	snprintf(server.path, sizeof(server.path), "%s/s", server.dir);
	snprintf(server.address, sizeof(server.address), "unix:%s",
		 server.path);
	memcpy(sa.sun_path, server.path, sizeof(server.path));
	server.listener = socket(AF_UNIX, SOCK_STREAM, 0);
	CHECK(bind(server.listener, (struct sockaddr *)&sa, sizeof(sa)) == 0);
	CHECK(listen(server.listener, 8) == 0);
	CHECK(pthread_create(&server.thread, NULL, serve, NULL) == 0);
}

#define SERVER(...) server_start((const char *const[]){__VA_ARGS__, NULL})

static kv *client(unsigned timeout_ms)
{
	struct kv_options o = {
		.address = server.address,
		.timeout_ms = timeout_ms,
	};
	kv *db = NULL;

	CHECK_INT(kv_open(&db, &o), 0);
	return db;
}

/* One of a cluster of two nodes, the first of which is at that port. */
static kv *second_client(int port)
{
	char addresses[120];
	struct kv_options o = {.address = addresses, .timeout_ms = 5000};
	kv *db = NULL;

	snprintf(addresses, sizeof(addresses), "127.0.0.1:%d,%s", port,
		 server.address);
	CHECK_INT(kv_open(&db, &o), 0);
	return db;
}

/* The first one is down. */
static kv *cluster_client(void)
{
	return second_client(1);
}

/* Ends both sides; how many requests the server was sent. */
static int server_stop(kv *db)
{
	kv_close(db);
	shutdown(server.listener, SHUT_RDWR);
	pthread_join(server.thread, NULL);
	close(server.listener);
	unlink(server.path);
	rmdir(server.dir);
	return server.nrequests;
}

static int set(kv *db)
{
	return kv_set(db, "k", 1, "v", 1, NULL, NULL);
}

static int get(kv *db)
{
	void *value;
	size_t len;
	int r = kv_get(db, "k", 1, &value, &len, NULL);

	if (r == 0)
		kv_free(value);
	return r;
}

#define FOUND \
	"{\"ok\":true,\"found\":true,\"value\":\"bar\",\"version\":\"7\"}\n"
#define STORED "{\"ok\":true,\"version\":\"8\"}\n"

static void a_value_comes_with_its_version(void)
{
	void *value;
	size_t len;
	uint64_t version;
	kv *db;

	SERVER(FOUND);
	db = client(5000);
	CHECK_INT(kv_get(db, "foo", 3, &value, &len, &version), 0);
	CHECK_STR((char *)value, "bar");
	CHECK_INT(len, 3);
	CHECK_INT(version, 7);
	kv_free(value);
	CHECK_INT(server_stop(db), 1);
	CHECK_STR(server.last,
		  "{\"op\":\"get\",\"key\":\"foo\",\"progress\":true}");
}

static void a_missing_key_is_not_found(void)
{
	kv *db;

	SERVER("{\"ok\":true,\"found\":false}\n");
	db = client(5000);
	CHECK_INT(get(db), KV_ENOTFOUND);
	CHECK_INT(server_stop(db), 1);
}

static void an_error_of_the_server_keeps_its_words(void)
{
	kv *db;

	SERVER("{\"ok\":false,\"error\":\"READONLY\",\"message\":\"why\"}\n",
	       STORED);
	db = client(5000);
	CHECK_INT(set(db), KV_EREADONLY);
	CHECK_STR(err_text(), "why");
	CHECK_INT(set(db), 0);
	CHECK_INT(server_stop(db), 2);
}

static void a_read_without_a_reply_times_out(void)
{
	uint64_t began = clock_monotonic_ms();
	kv *db;

	SERVER(SILENCE);
	db = client(50);
	CHECK_INT(get(db), KV_ETIMEOUT);
	CHECK(clock_monotonic_ms() - began >= 50);
	CHECK_INT(server_stop(db), 1);
}

static void a_write_without_a_reply_is_unknown(void)
{
	kv *db;

	SERVER(SILENCE);
	db = client(50);
	CHECK_INT(set(db), KV_EUNKNOWN);
	CHECK(strstr(err_text(), "may or may not have been applied") != NULL);
	CHECK_INT(server_stop(db), 1);
}

static void a_write_is_never_sent_again(void)
{
	kv *db;

	SERVER(HANG_UP, STORED);
	db = client(5000);
	CHECK_INT(set(db), KV_EUNKNOWN);
	CHECK_INT(server.nrequests, 1);
	CHECK_INT(set(db), 0); /* the next call connects anew */
	CHECK_INT(server_stop(db), 2);
}

static void a_write_is_unknown_after_half_a_reply(void)
{
	kv *db;

	SERVER(HALF);
	db = client(5000);
	CHECK_INT(set(db), KV_EUNKNOWN);
	CHECK_INT(server_stop(db), 1);
}

static void a_read_is_asked_again_on_a_new_connection(void)
{
	kv *db;

	SERVER(HANG_UP, FOUND);
	db = client(5000);
	CHECK_INT(get(db), 0);
	CHECK_INT(server_stop(db), 2);
}

static void a_read_is_not_asked_again_for_ever(void)
{
	kv *db;

	SERVER(HANG_UP, HANG_UP, HANG_UP, HANG_UP);
	db = client(5000);
	CHECK_INT(get(db), KV_EUNREACHABLE);
	CHECK_INT(server_stop(db), 2);
}

/* The server closed while the client was idle, as one that restarts does. */
static void an_idle_connection_that_was_closed_costs_no_write(void)
{
	kv *db;

	SERVER(AND_CLOSE STORED, STORED);
	db = client(5000);
	CHECK_INT(set(db), 0);
	CHECK_INT(sem_timedwait(&server.closed,
				&(struct timespec){.tv_sec = time(NULL) + 60}),
		  0);
	CHECK_INT(set(db), 0);
	CHECK_INT(server_stop(db), 2);
}

/* During an election, say. */
static void what_is_not_available_is_asked_again_while_there_is_time(void)
{
	static const char unavailable[] = AND_CLOSE
		"{\"ok\":false,\"error\":\"UNAVAILABLE\",\"message\":\"x\"}\n";
	kv *db;

	SERVER(unavailable, unavailable, STORED);
	db = client(5000);
	CHECK_INT(set(db), 0);
	CHECK_INT(server_stop(db), 3);
	SERVER(unavailable);
	db = client(900);
	CHECK_INT(set(db), KV_EUNAVAILABLE);
	CHECK_INT(server_stop(db), 1);
}

/* A cluster that remembers what it has done tells; others must not guess. */
static void a_cluster_is_told_that_a_write_comes_again(void)
{
	kv *db;

	SERVER(STORED, HANG_UP, STORED);
	db = cluster_client();
	CHECK_INT(set(db), 0);
	CHECK(strstr(server.last, "\"again\"") == NULL);
	CHECK_INT(set(db), 0);
	CHECK(strstr(server.last, "\"number\":2,\"again\":true") != NULL);
	CHECK_INT(server_stop(db), 3);
}

static int set_with_little_patience(kv *db)
{
	client_set_timeout(db, 1800);
	client_be_patient(db);
	return set(db);
}

/* As in a rolling restart. */
static void only_silence_counts_against_an_interrupted_write(void)
{
	kv *db;

	SERVER(ADVANCE, ADVANCE, ADVANCE, ADVANCE, STORED);
	db = cluster_client();
	CHECK_INT(set_with_little_patience(db), 0);
	CHECK_INT(server_stop(db), 5);
}

static void a_write_that_starts_over_for_ever_ends(void)
{
	kv *db;

	SERVER(ADVANCE, ADVANCE, ADVANCE, ADVANCE, ADVANCE, ADVANCE, ADVANCE,
	       ADVANCE, ADVANCE, ADVANCE, STORED);
	db = cluster_client();
	CHECK_INT(set_with_little_patience(db), KV_EUNKNOWN);
	CHECK(server_stop(db) < 10);
}

/* Its kernel takes connections, and that is all. */
static void a_node_that_hangs_is_left_before_it_has_a_request(void)
{
	struct sockaddr_in sa = {
		.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	socklen_t len = sizeof(sa);
	int hung = socket(AF_INET, SOCK_STREAM, 0);
	kv *db;

	CHECK(bind(hung, (struct sockaddr *)&sa, len) == 0);
	CHECK(listen(hung, 8) == 0);
	CHECK(getsockname(hung, (struct sockaddr *)&sa, &len) == 0);
	SERVER(STORED, STORED);
	db = second_client(ntohs(sa.sin_port));
	CHECK_INT(set(db), 0);
	CHECK(strstr(server.last, "\"again\"") == NULL);
	CHECK_INT(set(db), 0);
	CHECK_INT(server_stop(db), 2);
	close(hung);
}

#define FINAL(error)                                       \
	AND_CLOSE "{\"ok\":false,\"error\":\"" error "\"," \
		  "\"message\":\"x\",\"final\":true}\n"

static void a_write_that_nobody_can_tell_of_is_unknown_at_once(void)
{
	kv *db;

	SERVER(HANG_UP, FINAL("UNKNOWN"), STORED);
	db = cluster_client();
	CHECK_INT(set(db), KV_EUNKNOWN);
	CHECK_STR(err_text(), "x");
	CHECK_INT(server_stop(db), 2);
}

static void where_waiting_is_of_no_use_each_node_is_asked_once(void)
{
	kv *db;

	SERVER(FINAL("UNAVAILABLE"), FINAL("UNAVAILABLE"), STORED);
	db = cluster_client();
	CHECK_INT(set(db), KV_EUNAVAILABLE);
	CHECK_INT(server_stop(db), 2);
	SERVER(FINAL("UNAVAILABLE"), STORED);
	db = client(5000);
	CHECK_INT(set(db), KV_EUNAVAILABLE);
	CHECK_INT(server_stop(db), 1);
}

static void a_reply_that_is_no_reply_is_not_understood(void)
{
	kv *db;

	SERVER("{\"nonsense\":1}\n");
	db = client(5000);
	CHECK_INT(get(db), KV_EPROTO);
	CHECK_INT(server_stop(db), 1);
}

#define PAGE                                                      \
	"{\"ok\":true,\"items\":[{\"key\":\"a\",\"value\":\"1\"," \
	"\"version\":\"1\"}],\"cursor\":\"c1\"}\n"
#define LAST_PAGE                                                 \
	"{\"ok\":true,\"items\":[{\"key\":\"b\",\"value\":\"2\"," \
	"\"version\":\"2\"}]}\n"

static int append_record(void *arg, const void *key, size_t key_len,
			 const void *value, size_t value_len)
{
	buf_append(arg, key, key_len);
	buf_append(arg, value, value_len);
	return 0;
}

static int stop_at_once(void *arg, const void *key, size_t key_len,
			const void *value, size_t value_len)
{
	(void)arg, (void)key, (void)key_len, (void)value, (void)value_len;
	return 42;
}

static void a_scan_goes_on_with_the_cursor(void)
{
	struct kv_range all = {0};
	struct buf seen;
	kv *db;

	SERVER(PAGE, LAST_PAGE);
	buf_init(&seen);
	db = client(5000);
	CHECK_INT(kv_scan(db, &all, append_record, &seen), 0);
	CHECK(slice_eq(buf_slice(&seen), slice_str("a1b2")));
	buf_release(&seen);
	CHECK_INT(server_stop(db), 2);
	CHECK(strstr(server.last, "\"cursor\":\"c1\"") != NULL);
}

static void a_scan_with_a_limit_asks_for_no_more(void)
{
	struct kv_range one = {.limit = 1};
	struct buf seen;
	kv *db;

	SERVER(PAGE, LAST_PAGE);
	buf_init(&seen);
	db = client(5000);
	CHECK_INT(kv_scan(db, &one, append_record, &seen), 0);
	CHECK_INT(seen.len, 2);
	buf_release(&seen);
	CHECK_INT(server_stop(db), 1);
	CHECK(strstr(server.last, "\"limit\":1") != NULL);
}

static void a_scan_ends_with_what_its_function_returns(void)
{
	struct kv_range all = {0};
	kv *db;

	SERVER(PAGE, LAST_PAGE);
	db = client(5000);
	CHECK_INT(kv_scan(db, &all, stop_at_once, NULL), 42);
	CHECK_INT(server_stop(db), 1);
}

/* Another connection would show another moment. */
static void a_scan_is_not_continued_on_another_connection(void)
{
	struct kv_range all = {0};
	struct buf seen;
	kv *db;

	SERVER(AND_CLOSE PAGE, LAST_PAGE);
	buf_init(&seen);
	db = client(5000);
	CHECK_INT(kv_scan(db, &all, append_record, &seen), KV_EUNREACHABLE);
	CHECK(strstr(err_text(), "in the middle of a scan") != NULL);
	buf_release(&seen);
	CHECK_INT(server_stop(db), 1);
}

static void a_scan_without_a_snapshot_continues_on_another_connection(void)
{
	struct kv_range all = {0};
	struct buf seen = {0};
	kv *db;

	SERVER(AND_CLOSE "{\"ok\":true,\"items\":[],\"cursor\":\"k61\"}\n",
	       LAST_PAGE);
	db = client(5000);
	CHECK_INT(kv_scan(db, &all, append_record, &seen), 0);
	buf_release(&seen);
	CHECK_INT(server_stop(db), 2);
	CHECK(strstr(server.last, "\"cursor\":\"k61\"") != NULL);
}

static void what_moves_may_take_longer_than_the_timeout(void)
{
	static char value[10 << 20];
	kv *db;

	SERVER("{\"ok\":true,\"version\":\"7\"}\n");
	db = client(800);
	memset(value, 'v', sizeof(value));
	CHECK_INT(kv_set(db, "k", 1, value, sizeof(value), NULL, NULL), 0);
	CHECK_INT(server_stop(db), 1);
}

static void many_elements_may_take_longer_than_the_timeout(void)
{
	struct change c = {.key = slice_str("k"), .part = true};
	struct request req = {.op = OP_BULK_SET, .changes = &c, .nchanges = 1};
	struct buf part = {0};
	struct reply reply;
	kv *db;

	part_begin(&part, &(struct part){.type = TYPE_LIST});
	for (int i = 0; i < 400000; i++)
		part_add_string(&part, slice_str(""));
	c.value = buf_slice(&part);
	SERVER(LATE "{\"ok\":true,\"stored\":1,\"version\":\"7\"}\n");
	db = client(LATE_MS / 2);
	CHECK_INT(client_ask(db, &req, &reply), 0);
	CHECK_INT(server_stop(db), 1);
	buf_release(&part);
}

#define PROGRESS "{\"progress\":5}\n"
#define FIVE_TIMES(text) text text text text text
#define FOUR_TIMES(text) text text text text
#define COUNTED "{\"ok\":true,\"count\":7}\n"

static int count(kv *db)
{
	uint64_t n = 0;
	int r = kv_count(db, &(struct kv_range){0}, &n);

	return r != 0 ? r : (int)n;
}

/* Longer than the first node's share of the time, too. */
static void interim_replies_restart_the_timeout(void)
{
	char addresses[200];
	struct kv_options o = {.address = addresses, .timeout_ms = 4500};
	kv *db = NULL;

	SERVER(SLOWLY FOUR_TIMES(FIVE_TIMES(FIVE_TIMES(PROGRESS))) COUNTED);
	snprintf(addresses, sizeof(addresses), "127.0.0.1:1,%s",
		 server.address);
	CHECK_INT(kv_open(&db, &o), 0);
	CHECK_INT(count(db), 7);
	CHECK_INT(server_stop(db), 1);
	CHECK_STR(server.last, "{\"op\":\"count\",\"progress\":true}");
}

static void interim_replies_may_come_with_the_final_one(void)
{
	kv *db;

	SERVER(PROGRESS PROGRESS COUNTED, FOUND);
	db = client(5000);
	CHECK_INT(count(db), 7);
	CHECK_INT(get(db), 0);
	CHECK_INT(server_stop(db), 2);
}

static void silence_after_an_interim_reply_times_out(void)
{
	kv *db;

	SERVER(SLOWLY PROGRESS);
	db = client(200);
	CHECK_INT(count(db), KV_ETIMEOUT);
	CHECK_INT(server_stop(db), 1);
}

#define UNKNOWN_FIELD                                                   \
	"{\"ok\":false,\"error\":\"BADREQUEST\",\"message\":\"unknown " \
	"field\"}\n"

static void a_scan_goes_on_after_an_empty_page(void)
{
	struct kv_range two = {.limit = 2};
	struct buf seen = {0};
	kv *db;

	SERVER(PAGE, "{\"ok\":true,\"items\":[],\"cursor\":\"c2\"}\n",
	       LAST_PAGE);
	db = client(5000);
	CHECK_INT(kv_scan(db, &two, append_record, &seen), 0);
	CHECK(slice_eq(buf_slice(&seen), slice_str("a1b2")));
	buf_release(&seen);
	CHECK_INT(server_stop(db), 3);
}

#define NO_QUORUM                                                          \
	SLOWLY "{\"progress\":0}\n{\"progress\":0}\n{\"progress\":0}\n{"   \
	       "\"progress\":0}\n"                                         \
	       "{\"ok\":false,\"error\":\"UNAVAILABLE\",\"message\":\"no " \
	       "quorum\"}\n"

/* Each attempt takes 250 ms, and none begins in the last second. */
static void the_interim_replies_of_retries_do_not_add_up(void)
{
	kv *db;

	SERVER(NO_QUORUM, NO_QUORUM, NO_QUORUM, NO_QUORUM, NO_QUORUM, NO_QUORUM,
	       STORED);
	db = cluster_client();
	client_set_timeout(db, 2000);
	client_be_patient(db);
	CHECK(set(db) != 0);
	CHECK(strstr(err_text(), "no quorum") != NULL);
	CHECK(server_stop(db) <= 6);
}

TEST_MAIN(T(the_interim_replies_of_retries_do_not_add_up),
	  T(interim_replies_restart_the_timeout),
	  T(interim_replies_may_come_with_the_final_one),
	  T(silence_after_an_interim_reply_times_out),
	  T(a_scan_goes_on_after_an_empty_page),
	  T(what_moves_may_take_longer_than_the_timeout),
	  T(many_elements_may_take_longer_than_the_timeout),
	  T(a_value_comes_with_its_version), T(a_missing_key_is_not_found),
	  T(an_error_of_the_server_keeps_its_words),
	  T(a_read_without_a_reply_times_out),
	  T(a_write_without_a_reply_is_unknown), T(a_write_is_never_sent_again),
	  T(a_write_is_unknown_after_half_a_reply),
	  T(a_read_is_asked_again_on_a_new_connection),
	  T(a_read_is_not_asked_again_for_ever),
	  T(an_idle_connection_that_was_closed_costs_no_write),
	  T(what_is_not_available_is_asked_again_while_there_is_time),
	  T(a_cluster_is_told_that_a_write_comes_again),
	  T(only_silence_counts_against_an_interrupted_write),
	  T_FULL(a_write_that_starts_over_for_ever_ends),
	  T(a_node_that_hangs_is_left_before_it_has_a_request),
	  T(a_write_that_nobody_can_tell_of_is_unknown_at_once),
	  T(where_waiting_is_of_no_use_each_node_is_asked_once),
	  T(a_reply_that_is_no_reply_is_not_understood),
	  T(a_scan_goes_on_with_the_cursor),
	  T(a_scan_without_a_snapshot_continues_on_another_connection),
	  T(a_scan_with_a_limit_asks_for_no_more),
	  T(a_scan_ends_with_what_its_function_returns),
	  T(a_scan_is_not_continued_on_another_connection))
