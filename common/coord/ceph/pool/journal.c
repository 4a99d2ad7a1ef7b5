/*
 * journal.c - see journal.h.
 */
#include "coord/ceph/pool/journal.h"

#include "base/bytes.h"
#include "base/err.h"
#include "coord/ceph/pool/bucket_queue.h"

#include <sys/param.h>

#define WORDS (sizeof(struct journal) / sizeof(uint64_t))
#define PAGE 256u

/* Far below Ceph's large-omap thresholds, whatever the history is. */
#define PIECES_MAX 50000u
#define LOOSE_MAX 1024u
#define PACK_BYTES ((size_t)1 << 20)

/* Of one kind, in one journal_tidy(). */
#define STEPS_MAX 16u
#define CONFLICTS_MAX 100u

struct slice journal_name(char room[JOURNAL_NAME_SIZE], uint64_t last,
			  unsigned piece)
{
	room[0] = NAME_CHANGES;
	put_le64(room + 1, __builtin_bswap64(last));
	put_le16(room + 9, __builtin_bswap16((uint16_t)piece));
	return slice_of(room, JOURNAL_NAME_SIZE);
}

uint64_t journal_name_last(struct slice name)
{
	return name.len == JOURNAL_NAME_SIZE
		       ? __builtin_bswap64(get_le64(name.data + 1))
		       : 0;
}

/* ---- the head ---- */

struct ceph_call journal_call(enum ceph_verb verb)
{
	return bucket_call(&(struct bucket){.object = JOURNAL_OBJECT}, verb);
}

int journal_result(const struct ceph_call *call, struct journal *j)
{
	struct entry e =
		entry_decode(HEAD_NAME, pairs_find(&call->found, HEAD_NAME));
	uint64_t words[WORDS];
	int r = ceph_result(call);

	*j = (struct journal){0};
	if (r != 0)
		return r == KV_ENOTFOUND ? 0 : r;
	if (e.kind != ENTRY_VALUE || e.value.len != sizeof(words))
		return err_set(KV_EDAMAGED,
			       "Ceph object '" JOURNAL_OBJECT "' is damaged; "
			       "remove it, and restart the front ends with "
			       "--change-log");
	for (size_t i = 0; i < WORDS; i++)
		words[i] = get_le64(e.value.data + 8 * i);
	memcpy(j, words, sizeof(*j));
	return 0;
}

static void add_head(struct ceph_call *call, struct pairs *to,
		     const struct journal *j)
{
	uint64_t words[WORDS] = {0};
	const struct entry e = {.kind = ENTRY_VALUE,
				.value = slice_of(words, sizeof(words))};

	memcpy(words, j, sizeof(words));
	for (size_t i = 0; i < WORDS; i++)
		words[i] = htole64(words[i]);
	call_add_entry(call, to, HEAD_NAME, &e);
}

void journal_guard(struct ceph_call *call, const struct journal *was,
		   struct journal *next)
{
	next->epoch = was->epoch + 1;
	add_head(call, &call->expect, was);
	add_head(call, &call->set, next);
}

int journal_read(struct ceph *ceph, struct journal *j)
{
	struct ceph_call call = journal_call(CEPH_READ);
	int r;

	(void)ceph_run(ceph, &call);
	r = journal_result(&call, j);
	ceph_call_release(&call);
	return r;
}

/* Runs and releases an update. On success *j becomes `next`. */
static int replace(struct ceph *ceph, struct ceph_call *call, struct journal *j,
		   struct journal next)
{
	int r;

	journal_guard(call, j, &next);
	r = ceph_write(ceph, call);
	if (r == 0)
		*j = next;
	return r;
}

/* Changes the head, if only its epoch. `history` may be NULL. */
static int touch(struct ceph *ceph, struct journal *j, bool is_ready,
		 const uint64_t *history)
{
	int r = KV_ECONDITION;

	for (unsigned i = 0; i < CONFLICTS_MAX && r == KV_ECONDITION; i++) {
		struct ceph_call call = journal_call(CEPH_UPDATE);
		struct journal next;

		r = journal_read(ceph, j);
		if (r != 0 || j->id == 0)
			break;
		next = *j;
		next.is_ready |= is_ready;
		if (history != NULL)
			next.history = *history;
		r = replace(ceph, &call, j, next);
	}
	return r;
}

/* ---- turning it on ---- */

static int create(struct ceph *ceph, uint64_t history, struct journal *j)
{
	struct ceph_call call = journal_call(CEPH_CREATE);
	int r;

	add_head(&call, &call.set,
		 &(struct journal){.id = layout_new_id(), .history = history});
	r = ceph_write(ceph, &call);
	return r == 0 || r == KV_ECONDITION ? journal_read(ceph, j) : r;
}

static int mark_buckets(struct layout *l)
{
	struct bucket_queue all = {0};
	int r = layout_upgrade(l, LAYOUT_FORMAT_LOG);

	bucket_queue_add_all(&all, l);
	if (r == 0)
		r = bucket_queue_raise(&all, l,
				       &(struct entry){.value = HEAD_LOGS});
	bucket_queue_release(&all);
	return r;
}

int journal_open(struct layout *l, const struct journal_options *options,
		 struct journal *j)
{
	int r = journal_read(l->ceph, j);

	if (r == 0 && j->id == 0 && options->creates)
		r = create(l->ceph, options->history, j);
	if (r != 0 || j->id == 0 ||
	    (j->is_ready &&
	     (!options->sets_history || j->history == options->history)))
		return r;
	r = j->is_ready ? 0 : mark_buckets(l);
	return r != 0 ? r
		      : touch(l->ceph, j, true,
			      options->sets_history ? &options->history : NULL);
}

/* ---- retention ---- */

/* Reads the head, and the pieces after a name. Release the call in any case. */
static int read_page(struct ceph *ceph, struct ceph_call *call,
		     struct slice after, struct journal *j)
{
	*call = journal_call(CEPH_READ);
	call->list.prefix = CHANGES_PREFIX;
	call->list.from = after;
	call->list.behind = true;
	call->list.max = PAGE;
	(void)ceph_run(ceph, call);
	return journal_result(call, j);
}

/* By `slack` eighths, so that pieces go in batches. */
static bool is_over(const struct journal *j, unsigned slack)
{
	return j->bytes > j->history + j->history / 8 * slack ||
	       j->pieces > PIECES_MAX + PIECES_MAX / 8 * slack;
}

/* What this misses, garbage collection finds. */
static void remove_objects(struct ceph *ceph, const struct pairs *pieces,
			   size_t n)
{
	for (size_t i = 0; i < n; i++) {
		struct pair p = pairs_at(pieces, i);
		struct entry e = entry_decode(p.name, p.value);
		struct ceph_call call = {.verb = CEPH_REMOVE};

		if (e.kind != ENTRY_LARGE)
			continue;
		large_name(e.large.id, call.object);
		if (ceph_write(ceph, &call) != 0)
			return;
	}
}

/* *more: there may be more to remove. */
static int trim(struct ceph *ceph, struct journal *j, uint64_t limit,
		bool *more)
{
	struct ceph_call read, write = journal_call(CEPH_UPDATE);
	int r = read_page(ceph, &read, slice_of(NULL, 0), j);
	struct journal next = *j;
	size_t n = 0;

	for (; r == 0 && n < pairs_count(&read.listed) && is_over(&next, 0);
	     n++) {
		struct pair p = pairs_at(&read.listed, n);
		struct entry e = entry_decode(p.name, p.value);

		if (journal_name_last(p.name) > limit)
			break;
		pairs_add_name(&write.unset, p.name);
		next.trimmed = MAX(next.trimmed, journal_name_last(p.name));
		next.bytes -= MIN(next.bytes, journal_weight(&e));
		next.pieces -= next.pieces != 0;
		next.loose = MIN(next.loose, next.pieces);
	}
	*more = n == PAGE;
	if (n != 0)
		r = replace(ceph, &write, j, next);
	if (r == 0)
		remove_objects(ceph, &read.listed, n);
	ceph_call_release(&read);
	return r;
}

/* Whether it can be joined with its neighbours. */
static bool is_loose(const struct entry *piece)
{
	return piece->kind == ENTRY_VALUE && !piece_is_open(piece);
}

/* Has the write replace the loose pieces from *at on by one large piece, under
 * the name of the last. */
static int pack_run(struct ceph *ceph, const struct pairs *page, size_t *at,
		    struct ceph_call *write, struct journal *next)
{
	struct ceph_call store = {.verb = CEPH_APPEND};
	struct entry all = {.kind = ENTRY_LARGE};
	struct slice name = {0};
	struct buf bytes = {0};
	int r;

	for (; *at < pairs_count(page) && bytes.len < PACK_BYTES; ++*at) {
		struct pair p = pairs_at(page, *at);
		struct entry e = entry_decode(p.name, p.value);

		if (!is_loose(&e))
			break;
		if (name.len == 0) {
			all.version = e.version;
		} else {
			pairs_add_name(&write->unset, name);
			next->pieces--;
			next->bytes -= ENTRY_OVERHEAD;
		}
		name = p.name;
		buf_append_slice(&bytes, e.value);
	}
	store.bytes = buf_slice(&bytes);
	all.large.id = layout_new_id();
	all.large.len = bytes.len;
	all.large.sum = large_sum(store.bytes);
	large_name(all.large.id, store.object);
	call_add_entry(write, &write->set, name, &all);
	r = buf_failed(&bytes) ? err_set(KV_ENOMEM, "out of memory")
			       : ceph_write(ceph, &store);
	buf_release(&bytes);
	return r;
}

/* Keeps the omap small, so that few writes per piece do not shorten the
 * history. The head is read before the objects are stored: see
 * journal_each_piece(). */
static int pack(struct ceph *ceph, struct journal *j)
{
	struct ceph_call read, write = journal_call(CEPH_UPDATE);
	char room[JOURNAL_NAME_SIZE];
	uint64_t from = j->packed;
	int r = read_page(ceph, &read,
			  journal_name(room, from, JOURNAL_PIECE_LAST), j);
	size_t n = pairs_count(&read.listed);
	struct journal next = *j;

	if (r == 0 && j->packed != from)
		r = err_set(KV_ECONDITION, "the journal has been packed");
	for (size_t i = 0; r == 0 && i < n;) {
		struct pair p = pairs_at(&read.listed, i);
		struct entry e = entry_decode(p.name, p.value);

		if (is_loose(&e))
			r = pack_run(ceph, &read.listed, &i, &write, &next);
		else
			i++;
	}
	next.loose = read.more ? next.loose - MIN(next.loose, n) : 0;
	if (n != 0)
		next.packed =
			journal_name_last(pairs_at(&read.listed, n - 1).name);
	if (r == 0)
		r = replace(ceph, &write, j, next);
	else
		ceph_call_release(&write);
	ceph_call_release(&read);
	return r;
}

int journal_tidy(struct ceph *ceph, struct journal *j, uint64_t limit)
{
	bool more = is_over(j, 1) && j->trimmed < limit;
	int r = 0;

	for (unsigned i = 0; i < STEPS_MAX && more && r == 0; i++)
		r = trim(ceph, j, limit, &more);
	for (unsigned i = 0; i < STEPS_MAX && j->loose > LOOSE_MAX && r == 0;
	     i++)
		r = pack(ceph, j);
	return r;
}

int journal_each_piece(struct ceph *ceph,
		       int (*fn)(void *arg, const struct entry *piece),
		       void *arg)
{
	struct ceph_call before = {.more = true};
	struct slice last = {0};
	struct journal j;
	int r = touch(ceph, &j, false, NULL);

	while (r == 0 && j.id != 0 && before.more) {
		struct ceph_call call;

		r = read_page(ceph, &call, last, &j);
		for (size_t i = 0; r == 0 && i < pairs_count(&call.listed);
		     i++) {
			struct pair p = pairs_at(&call.listed, i);
			struct entry piece = entry_decode(p.name, p.value);

			last = p.name;
			r = fn(arg, &piece);
		}
		ceph_call_release(&before);
		before = call;
	}
	ceph_call_release(&before);
	return r;
}
