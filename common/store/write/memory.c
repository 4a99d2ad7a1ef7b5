/*
 * memory.c - see store/memory.h.
 *
 * The key directory has two thresholds. New keys are refused at the data share,
 * three quarters of the limit. Up to seven eighths it may still grow by writes
 * that a full store needs: TTLs for existing keys, locks, and keys that replace
 * deleted ones. The last matter because scattered deletions leave gaps in the
 * leaves without freeing any. A store opens if it fits in the whole limit
 * (load.c), so one that was filled to either threshold restarts.
 */
#include "store/memory.h"

#include "store/log/log.h"
#include "store/write/collect.h"
#include "txn/chunks.h"

#include <sys/param.h>

/* Upper estimates of what an entry takes besides its key: in a B+tree leaf, and
 * in a write group with its undo entry. */
#define ENTRY_BYTES 24u
#define ITEM_BYTES 64u

/* Below half the limit, it is enough to measure once in so many bytes written.
 */
#define CREDIT_BYTES ((size_t)64 << 10)

static size_t keys_memory(const struct store *s)
{
	return index_memory(s->keys.index) + index_memory(s->keys.system);
}

static size_t group_memory(const struct group *g)
{
	return g->bytes.len + g->nundo * sizeof(*g->undo);
}

static size_t log_memory(const struct store_log *log)
{
	return log->pending_cap * sizeof(*log->pending) +
	       log->undo_cap * sizeof(*log->undo);
}

struct memory_budget *store_memory_budget(const struct store *s)
{
	return s->options.memory;
}

bool store_fits_in_cache(const struct store *s)
{
	return s->options.memory != NULL &&
	       segments_used_bytes(&s->segs) < s->options.memory->limit / 2;
}

void store_report_memory(struct store *s)
{
	struct memory_budget *m = s->options.memory;
	const struct group *g;
	size_t writes = 0, deleted;

	if (m == NULL)
		return;
	TAILQ_FOREACH (g, &s->commit.groups, next)
		writes += group_memory(g);
	deleted = MIN(s->history.bytes, keys_memory(s));
	memory_set(m, MEMORY_KEYS, keys_memory(s) - deleted);
	memory_set(m, MEMORY_EXPIRIES, index_memory(s->keys.expiries));
	memory_set(m, MEMORY_WRITES, writes);
	memory_set(m, MEMORY_HISTORY, store_history_memory(s) + deleted);
	memory_set(m, MEMORY_LOG, s->log != NULL ? log_memory(s->log) : 0);
}

void store_trim_memory(struct store *s)
{
	if (s->memory.bytes > ARENA_KEEP)
		arena_release(&s->memory);
}

/* ---- admission ---- */

static size_t growth_max(const struct memory_budget *m)
{
	return m->limit / 8 * 7;
}

/* Leaves are at least two thirds full. */
static size_t entry_bytes(struct slice key)
{
	return key.len + key.len / 2 + ENTRY_BYTES;
}

/* Clients' keys and subkeys. Nearly all other system keys have a TTL. */
static uint64_t data_keys(const struct store *s)
{
	uint64_t system = index_count(s->keys.system);

	return keydir_count(&s->keys) + system -
	       MIN(system, s->keys.system_expiries);
}

/* The effect of a write on the key directory. */
struct growth {
	int64_t keys; /* of clients, and subkeys */
	int64_t bytes;
	bool frees_keys; /* others, which are not counted here */
};

bool store_frees_subkeys(struct store *s, const struct change *changes,
			 size_t n)
{
	for (const struct change *c = changes; c != changes + n; c++) {
		uint64_t generation = c->typed ? head_generation(c->value) : 0;
		struct stored_item old;
		uint64_t seq;
		location l;

		if (generation != 0 && keydir_get(&s->keys, c->key, &l) &&
		    !location_is_deleted(l) &&
		    store_item(s, l, &old, &seq) == 0 &&
		    stored_generation(&old) != 0 &&
		    stored_generation(&old) != generation)
			return true;
	}
	return false;
}

static void add_change(const struct store *s, const struct change *c,
		       struct growth *g)
{
	int64_t bytes = (int64_t)entry_bytes(c->key);
	location l;
	bool found = keydir_get(&s->keys, c->key, &l);
	int had = found && !location_is_deleted(l);
	int had_ttl = had && location_has_ttl(l);
	int has = c->kind == CHANGE_SET;
	int has_ttl = has && c->expires_ms != 0;

	g->bytes += (has - had + has_ttl - had_ttl) * bytes;
	if (!key_is_system(c->key) || key_is_subkey(c->key))
		g->keys += has - had;
}

static bool has_room_for(struct store *s, const struct growth *g)
{
	struct memory_budget *m = s->options.memory;
	bool adds_keys = g->keys > 0 && !g->frees_keys;
	bool replaces = !adds_keys ||
			data_keys(s) + (size_t)g->keys <= s->limit.most_keys;

	if (g->bytes <= 0)
		return true;
	/* A prefix delete makes room at once, although it is freed in steps. */
	if (s->history.bytes != 0 &&
	    keydir_memory_used(&s->keys) + (size_t)g->bytes <= growth_max(m) &&
	    keydir_memory_used(&s->keys) + (size_t)g->bytes <=
		    memory_data_max(m) / 2 + s->history.bytes)
		return true;
	return keydir_memory_used(&s->keys) + (size_t)g->bytes <=
		       (replaces ? growth_max(m) : memory_data_max(m)) &&
	       !(adds_keys && m->exceeded && memory_is_exceeded(m));
}

static int refuse_growth(struct store *s)
{
	struct memory_report report;

	store_report_memory(s);
	memory_report(s->options.memory, &report);
	return err_set(KV_ENOMEM,
		       "no memory for more keys: the server uses %zu MiB, %zu "
		       "MiB of them for keys, and --max-memory is %zu MiB; "
		       "delete keys or raise --max-memory",
		       memory_mib(report.total),
		       memory_mib(report.used[MEMORY_KEYS] +
				  report.used[MEMORY_EXPIRIES]),
		       memory_mib(report.limit));
}

static int admit_growth(struct store *s, const struct change *changes, size_t n,
			bool frees_keys)
{
	struct growth g = {.frees_keys = frees_keys};

	for (size_t i = 0; i < n; i++)
		add_change(s, &changes[i], &g);
	return has_room_for(s, &g) ? 0 : refuse_growth(s);
}

int store_admit_record(struct store *s, size_t bytes)
{
	const struct memory_budget *m = s->options.memory;

	if (m == NULL || bytes <= memory_request_max(m))
		return 0;
	store_report_memory(s);
	if (memory_grants(m, 0, bytes))
		return 0;
	return err_set(KV_ENOMEM,
		       "no memory for a write of %zu MiB: --max-memory is %zu "
		       "MiB; split the write or raise --max-memory",
		       memory_mib(bytes), memory_mib(m->limit));
}

/* Far below the threshold, earlier keys say nothing about what fits. */
static void note_keys(struct store *s, size_t used)
{
	uint64_t keys = data_keys(s);

	if (keys > s->limit.most_keys || used < s->options.memory->limit / 2)
		s->limit.most_keys = keys;
}

__attribute__((noinline)) static int admit_slow(struct store *s,
						const struct change *changes,
						size_t n)
{
	struct memory_budget *m = s->options.memory;
	size_t used, most = 0, record = 0;
	int r = 0;

	used = keydir_memory_used(&s->keys);
	note_keys(s, used);
	s->limit.credit = used < m->limit / 2 ? CREDIT_BYTES : 0;
	for (const struct change *c = changes; c != changes + n; c++) {
		if (c->kind != CHANGE_SET)
			continue;
		most += entry_bytes(c->key) << (c->expires_ms != 0);
		record += change_bytes(c) + ITEM_BYTES;
	}
	if (record > memory_request_max(m))
		r = store_admit_record(s, record);
	/* Keys are looked up only if the write might not fit. */
	if (r == 0 && most != 0 &&
	    (used + most > memory_data_max(m) ||
	     atomic_load_explicit(&m->exceeded, memory_order_relaxed)))
		r = admit_growth(s, changes, n,
				 store_frees_subkeys(s, changes, n));
	return r;
}

int store_admit(struct store *s, const struct change *changes, size_t n)
{
	struct memory_budget *m = s->options.memory;
	size_t bytes;

	if (m == NULL || n == 0)
		return 0;
	bytes = change_bytes(changes) + ITEM_BYTES;
	if (n == 2) /* as an element with its head */
		bytes += change_bytes(changes + 1) + ITEM_BYTES;
	if (n > 2 || bytes > s->limit.credit ||
	    atomic_load_explicit(&m->exceeded, memory_order_relaxed))
		return admit_slow(s, changes, n);
	s->limit.credit -= bytes;
	return 0;
}

int store_admit_part(struct store *s, const struct change *c, bool replaces)
{
	int r = store_admit(s, c, 1);

	return r != 0 && replaces ? admit_growth(s, c, 1, true) : r;
}

bool store_refuses_keys(struct store *s)
{
	struct growth one = {.keys = 1, .bytes = KV_KEY_MAX};

	return s->options.memory != NULL && !has_room_for(s, &one);
}

/* The margin is for what others add before a long transaction commits. */
bool store_admits_chunks(struct store *s, size_t n)
{
	const struct memory_budget *m = s->options.memory;
	size_t bytes = n * entry_bytes(slice_of(NULL, CHUNK_KEY_BYTES));

	if (s->ident.registers)
		return false;
	return m == NULL ||
	       (keydir_memory_used(&s->keys) + bytes + KV_KEY_MAX <=
			memory_data_max(m) &&
		!m->exceeded);
}
