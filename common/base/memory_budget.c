/*
 * memory_budget.c - see memory_budget.h.
 *
 * The kernel's figure is resident minus shared pages in /proc/self/statm, which
 * proc(5) defines as RssAnon. Reading it takes constant time, whereas
 * mallinfo2() walks the free lists and misses the mappings of the B+tree.
 */
#include "base/memory_budget.h"

#include "base/lazy_free.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

void memory_budget_init(struct memory_budget *m, size_t limit)
{
	*m = (struct memory_budget){.limit = limit, .statm = -1};
}

void memory_budget_measure(struct memory_budget *m)
{
	if (!SANITIZED)
		m->statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
}

void memory_budget_release(struct memory_budget *m)
{
	if (m->statm >= 0)
		close(m->statm);
	m->statm = -1;
}

/* 0 if it is not known. */
static size_t anonymous_bytes(const struct memory_budget *m)
{
	char text[160], *at = text;
	size_t pages[3]; /* size, resident, shared */
	ssize_t n =
		m->statm >= 0 ? pread(m->statm, text, sizeof(text) - 1, 0) : 0;

	if (n <= 0)
		return 0;
	text[n] = '\0';
	for (size_t i = 0; i < 3; i++)
		pages[i] = strtoul(at, &at, 10);
	return pages[1] > pages[2]
		       ? (pages[1] - pages[2]) * (size_t)sysconf(_SC_PAGESIZE)
		       : 0;
}

void memory_report(const struct memory_budget *m, struct memory_report *report)
{
	size_t measured = anonymous_bytes(m), sum = 0;

	for (enum memory_use use = 0; use < MEMORY_OTHER; use++) {
		report->used[use] = memory_get(m, use);
		sum += report->used[use];
	}
	report->used[MEMORY_OTHER] = measured > sum ? measured - sum : 0;
	report->total = sum + report->used[MEMORY_OTHER];
	report->limit = m->limit;
	report->peak = MAX(report->total, atomic_load(&m->peak));
}

size_t memory_room(const struct memory_budget *m)
{
	struct memory_report report;

	memory_report(m, &report);
	return report.total < m->limit ? m->limit - report.total : 0;
}

bool memory_is_exceeded(struct memory_budget *m)
{
	struct memory_report report;
	bool exceeded;

	memory_report(m, &report);
	if (report.total > m->limit && lazy_free_await())
		memory_report(m, &report);
	atomic_store(&m->peak, report.peak);
	exceeded = report.total - report.used[MEMORY_SEARCH] > m->limit;
	atomic_store_explicit(&m->exceeded, exceeded, memory_order_relaxed);
	return exceeded;
}

bool memory_grants(const struct memory_budget *m, size_t held, size_t more)
{
	return held + more <= memory_request_max(m) || more <= memory_room(m) ||
	       (lazy_free_await() && more <= memory_room(m));
}
