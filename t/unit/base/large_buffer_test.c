/*
 * large_buffer_test.c - buffers that are appended without a copy, and freed on
 * another thread.
 */
#include "base/buf.h"
#include "base/memory_budget.h"
#include "test.h"

#include <sys/mman.h>
#include <sys/resource.h>

static void what_fits_the_headroom_is_put_in_front(void)
{
	for (uint32_t headroom = 0; headroom < 8; headroom++) {
		struct buf head = {0}, body;
		const char *at;

		buf_init_headroom(&body, headroom);
		buf_printf(&body, "%-1000s", "body");
		at = body.data;
		buf_append_str(&head, "head");
		buf_append_buf(&head, &body);
		CHECK((head.data + 4 == at) == (headroom >= 4));
		CHECK_INT(body.len, headroom >= 4 ? 0 : 1000);
		buf_printf(&head, "%9000s", "tail");
		CHECK_INT(head.len, 10004);
		CHECK(memcmp(head.data, "headbody ", 9) == 0);
		buf_release(&head);
		buf_release(&body);
	}
}

static void a_failure_of_either_buffer_is_kept(void)
{
	for (int i = 0; i < 2; i++) {
		struct buf to = {.failed = i == 0}, from = {.failed = i == 1};

		buf_append_buf(&to, &from);
		CHECK(buf_failed(&to));
	}
}

/* A new thread faults its stack in. */
static long faults_of_other_threads(void)
{
	struct rusage all = {0}, own = {0};

	getrusage(RUSAGE_SELF, &all);
	getrusage(RUSAGE_THREAD, &own);
	return all.ru_minflt - own.ru_minflt;
}

static void a_large_buffer_is_freed_by_another_thread(void)
{
	long before = faults_of_other_threads();
	struct buf b;

	for (size_t limit = 0; limit < 2; limit++) {
		lazy_free_set_limit(limit);
		buf_init_headroom(&b, 100);
		CHECK(buf_reserve(&b, LAZY_FREE_MIN) != NULL);
		buf_release(&b);
		CHECK(!lazy_free_await() || limit != 0);
	}
	CHECK(!lazy_free_await());
	CHECK(faults_of_other_threads() > before);
}

static void a_mapping_is_gone_after_the_wait(void)
{
	void *at = mmap(NULL, LAZY_FREE_MIN, PROT_READ | PROT_WRITE,
			MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	CHECK(at != MAP_FAILED);
	lazy_free_set_limit(1);
	lazy_free_large(at, LAZY_FREE_MIN, true);
	(void)lazy_free_await();
	CHECK_INT(msync(at, LAZY_FREE_MIN, MS_ASYNC), -1);
}

TEST_MAIN(T(what_fits_the_headroom_is_put_in_front),
	  T(a_failure_of_either_buffer_is_kept),
	  T(a_large_buffer_is_freed_by_another_thread),
	  T(a_mapping_is_gone_after_the_wait))
