/*
 * info.c - what a store says of itself, line by line.
 */
#include "ops/ops.h"

#include <unistd.h>

#define LINES 44u

struct lines {
	struct info_line list[LINES];
	char digits[LINES][DIGITS_MAX];
	size_t n;
};

static void text(struct lines *l, const char *name, const char *value)
{
	l->list[l->n++] = (struct info_line){
		.name = name,
		.text = slice_str(value != NULL ? value : ""),
	};
}

static void number(struct lines *l, const char *name, uint64_t value)
{
	l->list[l->n] = (struct info_line){
		.name = name,
		.text = u64_digits(value, l->digits[l->n]),
		.is_number = true,
	};
	l->n++;
}

static void counter(struct lines *l, const char *name, uint64_t value)
{
	number(l, name, value);
	l->list[l->n - 1].counts = true;
}

#define NUMBER(name) number(l, #name, s.name)
#define COUNTER(name) counter(l, #name, s.name)

int op_info(struct txn *t, const struct request *req, struct reply *reply)
{
	struct lines *l = txn_alloc(t, sizeof(*l));
	struct txn_stats s;

	(void)req;
	if (l == NULL)
		return txn_no_memory();
	l->n = 0;
	txn_stats(t, &s);
	text(l, "program_version", KV_VERSION);
	text(l, "dir", s.dir);
	number(l, "pid", (uint64_t)getpid());
	NUMBER(keys);
	NUMBER(keys_with_ttl);
	NUMBER(version);
	NUMBER(index_bytes);
	NUMBER(live_bytes);
	NUMBER(tombstone_bytes);
	NUMBER(used_bytes);
	NUMBER(disk_bytes);
	if (s.disk_free_bytes != UINT64_MAX)
		NUMBER(disk_free_bytes);
	NUMBER(compress);
	NUMBER(compress_dictionaries);
	NUMBER(compress_saved_bytes);
	NUMBER(segments);
	NUMBER(spare_segments);
	COUNTER(syncs);
	COUNTER(sync_failures);
	COUNTER(injected_failures);
	COUNTER(written_bytes);
	COUNTER(compacted_bytes);
	COUNTER(released_segments);
	COUNTER(expired_keys);
	NUMBER(damaged_items);
	COUNTER(healed_items);
	COUNTER(healed_entries);
	COUNTER(scrub_passes);
	NUMBER(scrub_last_ms);
	NUMBER(scrub_last_found);
	COUNTER(scrub_mended);
	number(l, "read_only", s.read_only_reason != NULL);
	text(l, "read_only_reason", s.read_only_reason);
	number(l, "full", s.full_reason != NULL);
	text(l, "full_reason", s.full_reason);
	reply->info = l->list;
	reply->ninfo = l->n;
	return 0;
}
