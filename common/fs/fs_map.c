/*
 * fs_map.c - see fs_impl.h and file_map() in fs.h.
 *
 * Touching a page of a file that the disk cannot deliver, or that lies behind
 * the end because the file was cut short, raises SIGBUS. The handler looks
 * whether the page belongs to one of our maps, puts a page of zeros in its
 * place and returns; the instruction that failed is run again and reads zeros.
 *
 * A handler must not wait for a lock, which the very thread that it interrupts
 * may hold. So the list of our maps has none: each map is one word, written and
 * cleared at once. The words stand in tables, where the map's address says
 * where to look first; when there is no room near that place, the next table,
 * twice as large, has some. Tables are never moved or freed. The handler reads
 * them all, which takes microseconds and happens when a disk fails.
 */
#include "fs/fs_impl.h"

#include "base/process.h"
#include "fs/fs.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

/* A map as one word: its first page and, in the lower bits, how many it has.
 * Addresses have 48 bits at most unless a program asks mmap() for more. */
#define PAGE_BITS 12
#define COUNT_BITS 28
#define LEN_MAX ((size_t)1 << (PAGE_BITS + COUNT_BITS))

#define PIECE_MAX ((size_t)2 << 20) /* of the page cache */

/* A map of so many bytes gets its pages at once: twenty faults cost more than a
 * short program does otherwise. */
#define WHOLE_MAX ((size_t)1 << 20)

/* One MADV_WILLNEED reads no more than the larger of the device's readahead
 * and its largest request. This is the default readahead. */
#define ADVICE_MAX ((size_t)128 << 10)

#define LOAD_WINDOW ((size_t)1 << 20)

#define PROBE_PAGES 256u /* per call of mincore() */

#define PAGEMAP_PRESENT (UINT64_C(1) << 63) /* see proc(5) */

#define FIRST_SLOTS 1024u /* a power of two */
#define TRIES 16u	  /* slots where a map may stand, in each table */

struct table {
	struct table *_Atomic next;
	size_t mask; /* slots - 1 */
	_Atomic uint64_t *slots;
};

static _Atomic uint64_t first_slots[FIRST_SLOTS];
static struct table first = {.mask = FIRST_SLOTS - 1, .slots = first_slots};

static atomic_uint_fast64_t lost_pages;
static struct sigaction before; /* who was asked before us */
static size_t page_size;

static uint64_t map_word(const void *base, size_t len)
{
	uint64_t count = (len + (1u << PAGE_BITS) - 1) >> PAGE_BITS;

	return (uint64_t)(uintptr_t)base >> PAGE_BITS << COUNT_BITS | count;
}

/* In one of the slots where `map` may stand, makes `to` out of `from`; false if
 * none of them has it. */
static bool exchange(uint64_t map, uint64_t from, uint64_t to)
{
	/* Multiplied by the golden ratio, neighbours stand far apart. */
	uint64_t hash = (map >> COUNT_BITS) * 0x9e3779b97f4a7c15u >> 32;

	for (struct table *t = &first; t != NULL; t = t->next)
		for (size_t i = 0; i < TRIES; i++) {
			_Atomic uint64_t *slot =
				&t->slots[(hash + i) & t->mask];
			uint64_t was = from;

			if (*slot == from &&
			    atomic_compare_exchange_strong(slot, &was, to))
				return true;
		}
	return false;
}

/* Adds a table behind the last one, unless another thread is faster. */
static int grow(void)
{
	struct table *last = &first, *none = NULL, *t;
	size_t slots;

	while (last->next != NULL)
		last = last->next;
	slots = 2 * (last->mask + 1);
	t = calloc(1, sizeof(*t));
	if (t == NULL)
		return -ENOMEM;
	t->mask = slots - 1;
	t->slots = calloc(slots, sizeof(*t->slots));
	if (t->slots != NULL &&
	    atomic_compare_exchange_strong(&last->next, &none, t))
		return 0;
	free(t->slots);
	free(t);
	return none != NULL ? 0 : -ENOMEM;
}

/* The map that an address is in; 0: none of ours. */
static uint64_t map_at(uintptr_t address)
{
	uint64_t page = address >> PAGE_BITS;

	for (const struct table *t = &first; t != NULL; t = t->next)
		for (size_t i = 0; i <= t->mask; i++) {
			uint64_t map = t->slots[i];
			uint64_t from = map >> COUNT_BITS;

			if (page >= from &&
			    page - from < (map & ((1u << COUNT_BITS) - 1)))
				return map;
		}
	return 0;
}

static bool put_zeros(uintptr_t address)
{
	void *page = (void *)(address & ~(uintptr_t)(page_size - 1));

	atomic_fetch_add(&lost_pages, 1);
	return mmap(page, page_size, PROT_READ,
		    MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1,
		    0) != MAP_FAILED;
}

static void pass_on(int number, siginfo_t *info, void *context)
{
	bool was_sent = info->si_code <= 0; /* by kill(2), not by a fault */

	if (before.sa_handler == SIG_IGN && was_sent)
		return;
	if (before.sa_handler == SIG_DFL || before.sa_handler == SIG_IGN) {
		/* A fault comes again as soon as we return, and finds nobody
		 * here: the process ends as it would without us. */
		signal(number, SIG_DFL);
		if (was_sent)
			raise(number);
	} else if (before.sa_flags & SA_SIGINFO) {
		before.sa_sigaction(number, info, context);
	} else {
		before.sa_handler(number);
	}
}

static void on_sigbus(int number, siginfo_t *info, void *context)
{
	/* Another page would not help an access that is not aligned. */
	bool is_page = info->si_code > 0 && info->si_code != BUS_ADRALN;
	int kept = errno;

	if (!is_page || map_at((uintptr_t)info->si_addr) == 0 ||
	    !put_zeros((uintptr_t)info->si_addr))
		pass_on(number, info, context);
	errno = kept;
}

static void install(void)
{
	struct sigaction ours;

	page_size = (size_t)sysconf(_SC_PAGESIZE);
	sigaction(SIGBUS, NULL, &before);
	/* With the signals blocked that the handler before us wants blocked. */
	ours = before;
	ours.sa_sigaction = on_sigbus;
	ours.sa_flags = (before.sa_flags & ~(int)SA_RESETHAND) | SA_SIGINFO |
			SA_ONSTACK;
	sigaction(SIGBUS, &ours, NULL);
}

int fs_map(int fd, size_t len, const void **out)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	void *base;
	uint64_t map;

	if (len >= LEN_MAX)
		return -EFBIG;
	pthread_once(&once, install);
	base = mmap(NULL, len, PROT_READ,
		    MAP_SHARED | (len <= WHOLE_MAX ? MAP_POPULATE : 0), fd, 0);
	if (base == MAP_FAILED)
		return -errno;
	madvise(base, len, MADV_RANDOM);
	map = map_word(base, len);
	while (!exchange(map, 0, map))
		if (grow() != 0) {
			munmap(base, len);
			return -ENOMEM;
		}
	*out = base;
	return 0;
}

int fs_map_again(int fd, const void *base, uint64_t off, size_t len)
{
	uint64_t from = off & ~(uint64_t)(page_size - 1);
	uint64_t piece = off & ~(uint64_t)(PIECE_MAX - 1);
	char *at = (char *)(uintptr_t)base + from;

	len += (size_t)(off - from);
	/* What is behind the map is somebody else's memory. */
	if (map_at((uintptr_t)at) == 0 ||
	    map_at((uintptr_t)at) != map_at((uintptr_t)at + len - 1))
		return -EINVAL;
	if (mmap(at, len, PROT_READ, MAP_SHARED | MAP_FIXED, fd, (off_t)from) ==
	    MAP_FAILED)
		return -errno;
	/* The cache reads in large pieces, and gives up all of one for a single
	 * bad sector. Without those that failed, and if it is not to read
	 * ahead, it goes on page by page. */
	posix_fadvise(fd, (off_t)piece, (off_t)(len + 2 * PIECE_MAX),
		      POSIX_FADV_DONTNEED);
	madvise(at, len, MADV_RANDOM);
	return 0;
}

void fs_unmap(const void *base, size_t len)
{
	uint64_t map = map_word(base, len);

	/* Before its place can become somebody else's. */
	(void)exchange(map, map, 0);
	munmap((void *)(uintptr_t)base, len);
}

static char *page_of(const void *at)
{
	return (char *)((uintptr_t)at & ~(uintptr_t)(page_size - 1));
}

static int pagemap = -1;

static void open_pagemap(void)
{
	pagemap = open("/proc/self/pagemap", O_RDONLY | O_CLOEXEC);
}

/* For sandboxes that refuse mincore(): whether the pages are in our page
 * tables, as they are after file_fetch(). If that is unknown too, a needless
 * fetch does less harm than a blocked event loop. */
static bool are_present(const char *first_page, size_t pages)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	uint64_t entries[PROBE_PAGES];
	size_t size = pages * sizeof(*entries);
	size_t at = (uintptr_t)first_page / page_size * sizeof(*entries);

	pthread_once(&once, open_pagemap);
	if (pread(pagemap, entries, size, (off_t)at) != (ssize_t)size)
		return false;
	for (size_t i = 0; i < pages; i++)
		if (!(entries[i] & PAGEMAP_PRESENT))
			return false;
	return true;
}

static bool are_resident(char *first_page, size_t pages)
{
	unsigned char resident[PROBE_PAGES];

	if (process_is_filtered() ||
	    mincore(first_page, pages * page_size, resident) != 0)
		return are_present(first_page, pages);
	for (size_t i = 0; i < pages; i++)
		if (!(resident[i] & 1))
			return false;
	return true;
}

bool fs_map_is_resident(struct file *f, const void *at, size_t len)
{
	const char *end = (const char *)at + len;

	(void)f;
	for (char *p = page_of(at); len > 0 && p < end;) {
		size_t pages = ((size_t)(end - p) + page_size - 1) / page_size;

		if (pages > PROBE_PAGES)
			pages = PROBE_PAGES;
		if (!are_resident(p, pages))
			return false;
		p += pages * page_size;
	}
	return true;
}

void fs_map_prefetch(struct file *f, const void *at, size_t len)
{
	const char *end = (const char *)at + len;

	(void)f;
	for (char *p = page_of(at); len > 0 && p < end;) {
		size_t n = (size_t)(end - p);

		if (n > ADVICE_MAX)
			n = ADVICE_MAX;
		madvise(p, n, MADV_WILLNEED);
		p += n;
	}
}

void file_fetch(struct file *f, const void *at, size_t len)
{
	const volatile char *bytes = at;

	if (len == 0)
		return;
	file_prefetch(f, at, len);
	for (size_t i = 0; i < len; i += (size_t)1 << PAGE_BITS)
		(void)bytes[i];
	(void)bytes[len - 1];
}

void file_load(struct file *f, const void *at, size_t len)
{
	const char *bytes = at;

	for (size_t done = 0; done < len; done += LOAD_WINDOW) {
		file_prefetch(f, bytes + done,
			      len - done < LOAD_WINDOW ? len - done
						       : LOAD_WINDOW);
		if (done != 0)
			file_fetch(f, bytes + done - 1, 1);
	}
}

uint64_t fs_lost_pages(void)
{
	return lost_pages;
}
