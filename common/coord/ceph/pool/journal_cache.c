/*
 * journal_cache.c - see journal_cache.h. A page is a run of small pieces, or
 * one large piece.
 */
#include "coord/ceph/pool/journal_cache.h"

#include "base/clock.h"

#include <stdio.h>
#include <stdlib.h>

#define PIECES 32u
#define BUSY_MAX 4u
#define CACHE_PAGES 256u
#define CACHE_BYTES ((size_t)64 << 20) /* and the reads under way */
#define KEEP_MS 2000u

struct page_read {
	struct ceph_call call;
	LIST_ENTRY(page_read) next;
	struct journal_cache *cache;
	char after[JOURNAL_NAME_SIZE];
	struct entry large; /* that is being loaded */
	bool has_ended;
	uint64_t used_ms;
	struct journal_page page;
};

static void drop(struct page_read *read)
{
	LIST_REMOVE(read, next);
	buf_release(&read->page.changes);
	free(read);
}

static void end(struct page_read *read, int code)
{
	struct journal_cache *t = read->cache;

	if (code == 0 && buf_failed(&read->page.changes))
		code = err_set(KV_ENOMEM, "out of memory for a change stream");
	read->page.code = code;
	if (code != 0)
		snprintf(read->page.why, ERR_TEXT_MAX, "%s", err_text());
	ceph_call_release(&read->call);
	read->has_ended = true;
	read->used_ms = clock_monotonic_ms();
	t->busy--;
	t->wake(t->arg);
}

static int refuse_damaged(void)
{
	return err_set(KV_ENOTFOUND, "the change log is damaged");
}

static void on_loaded(struct ceph_call *call)
{
	struct page_read *read = (struct page_read *)call;
	struct buf *changes = &read->page.changes;
	int r = ceph_result(call);

	if (r == 0)
		buf_advance(changes, call->size);
	if (r == 0 && large_sum(buf_slice(changes)) != read->large.large.sum)
		r = refuse_damaged();
	end(read, r);
}

static void load(struct page_read *read)
{
	size_t len = read->large.large.len;
	char *into = buf_reserve(&read->page.changes, len);

	if (into == NULL) {
		end(read, 0);
		return;
	}
	ceph_call_release(&read->call);
	read->call = (struct ceph_call){.verb = CEPH_LOAD,
					.into = into,
					.size = len,
					.done = on_loaded};
	large_name(read->large.large.id, read->call.object);
	ceph_start(read->cache->ceph, &read->call);
}

/* Returns how many pieces the page has. */
static size_t take_pieces(struct page_read *read)
{
	struct journal_page *page = &read->page;
	size_t n = 0;

	while (n < pairs_count(&read->call.listed)) {
		struct pair p = pairs_at(&read->call.listed, n);
		struct entry e = entry_decode(p.name, p.value);
		uint64_t due = journal_name_last(slice_of(page->last,
							  JOURNAL_NAME_SIZE)) +
			       !page->is_open;

		if (p.name.len != JOURNAL_NAME_SIZE ||
		    (e.kind != ENTRY_VALUE && e.kind != ENTRY_LARGE) ||
		    (n != 0 &&
		     (e.kind == ENTRY_LARGE || piece_number(&e) != due)))
			break;
		if (n++ == 0)
			page->first = piece_number(&e);
		memcpy(page->last, p.name.data, JOURNAL_NAME_SIZE);
		page->is_open = piece_is_open(&e);
		if (e.kind == ENTRY_LARGE) {
			read->large = e;
			break;
		}
		buf_append_slice(&page->changes, e.value);
	}
	return n;
}

static void on_listed(struct ceph_call *call)
{
	struct page_read *read = (struct page_read *)call;
	int r = journal_result(call, &read->page.journal);

	if (r == 0 && take_pieces(read) == 0)
		r = refuse_damaged();
	if (r == 0 && read->large.kind == ENTRY_LARGE)
		load(read);
	else
		end(read, r);
}

static void evict(struct journal_cache *t, uint64_t now_ms)
{
	struct page_read *read, *after;
	size_t bytes = 0, n = 0;

	for (read = LIST_FIRST(&t->reads); read != NULL; read = after) {
		after = LIST_NEXT(read, next);
		if (!read->has_ended)
			continue;
		if (n == CACHE_PAGES || bytes > CACHE_BYTES ||
		    now_ms > read->used_ms + KEEP_MS) {
			drop(read);
		} else {
			bytes += read->page.changes.cap;
			n++;
		}
	}
}

static const struct journal_page *begin(struct journal_cache *t,
					const char *after)
{
	static const struct journal_page no_memory = {.code = KV_ENOMEM,
						      .why = "out of memory"};
	struct page_read *read = calloc(1, sizeof(*read));

	if (read == NULL)
		return &no_memory;
	evict(t, 0);
	memcpy(read->after, after, JOURNAL_NAME_SIZE);
	read->cache = t;
	read->page.serial = ++t->serial;
	read->call = journal_call(CEPH_READ);
	read->call.list.prefix = CHANGES_PREFIX;
	read->call.list.from = slice_of(read->after, JOURNAL_NAME_SIZE);
	read->call.list.behind = true;
	read->call.list.max = PIECES;
	read->call.done = on_listed;
	LIST_INSERT_HEAD(&t->reads, read, next);
	t->busy++;
	ceph_start(t->ceph, &read->call);
	return NULL;
}

const struct journal_page *journal_cache_get(
	struct journal_cache *t, const char after[JOURNAL_NAME_SIZE])
{
	struct page_read *read = LIST_FIRST(&t->reads);

	while (read != NULL &&
	       memcmp(read->after, after, JOURNAL_NAME_SIZE) != 0)
		read = LIST_NEXT(read, next);
	if (read == NULL)
		return t->busy < BUSY_MAX ? begin(t, after) : NULL;
	LIST_REMOVE(read, next);
	LIST_INSERT_HEAD(&t->reads, read, next);
	/* A failure is not kept because it is asked for. */
	if (read->page.code == 0)
		read->used_ms = clock_monotonic_ms();
	return read->has_ended ? &read->page : NULL;
}

void journal_cache_tick(struct journal_cache *t, uint64_t now_ms)
{
	evict(t, now_ms);
}

void journal_cache_release(struct journal_cache *t)
{
	evict(t, UINT64_MAX);
}
