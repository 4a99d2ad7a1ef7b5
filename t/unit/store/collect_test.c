/*
 * collect_test.c - the subkeys of a collection that is gone are deleted, and no
 * others; a salvaged collection is whole.
 */
#include "store/write/collect.h"
#include "subkeys_ask.h"

#include "store_ask_long.h"

#include "ops/ops.h"
#include "salvage/salvage.h"
#include "store/follow.h"
#include "txn/database.h"

#include <stdcountof.h>

/* With this step a collection of SMALL gets single tombstones. */
#define STEP 128u
#define SMALL 100u
#define LARGE 300u

static uint64_t system_keys(void)
{
	return index_count(s->keys.system);
}

/* What a server does in the background. */
static void settle(void)
{
	uint64_t before;

	do {
		commit();
		before = store_appended(s);
		while (store_expire_step(s, 10))
			commit();
		commit();
		CHECK_INT(store_maintain(s), 0);
	} while (store_appended(s) != before || !s->collector.swept);
}

static void delete_range(struct range range)
{
	CHECK_INT(execute(&(struct request){.op = OP_DELETE,
					    .range = range,
					    .has_range = true})
			  .code,
		  0);
}

static void set_many(const char *prefix, unsigned n)
{
	char key[32];

	for (unsigned i = 0; i < n; i++) {
		snprintf(key, sizeof(key), "%s%u", prefix, i);
		CHECK_INT(set(key, "v"), 0);
	}
}

/* ---- ways to remove the collection "doomed" ---- */

static void by_delete(void)
{
	CHECK_INT(del("doomed"), 1);
}

static void by_overwriting(void)
{
	CHECK_INT(set("doomed", "a string"), 0);
}

static void expire_soon(struct txn *t)
{
	struct item head;

	CHECK(txn_get_any(t, slice_str("doomed"), &head));
	CHECK_INT(txn_set_item(t, slice_str("doomed"), &head, now + 1), 0);
}

static void by_expiry(void)
{
	CHECK_INT(run(expire_soon), 0);
	now += 2;
}

static void by_prefix(void)
{
	set_many("d", STEP);
	delete_range((struct range){.prefix = slice_str("d")});
}

static void by_a_long_write(void)
{
	struct change c[STEP + 1];
	const struct request req = {
		.op = OP_BULK_SET, .changes = c, .nchanges = STEP + 1};
	struct reply reply;

	for (unsigned i = 0; i <= STEP; i++)
		c[i] = (struct change){.key = slice_str("doomed")};
	CHECK(long_begin(&req, &reply));
	while (!long_step(&reply))
		(void)store_expire_step(s, 10);
	CHECK_INT(reply.code, 0);
}

static void replace_and_delete(struct txn *t)
{
	CHECK_INT(txn_delete(t, slice_str(subject)), 0);
	put_members(t);
	CHECK_INT(txn_delete(t, slice_str(subject)), 0);
}

static void by_a_short_lived_generation(void)
{
	CHECK_INT(run(replace_and_delete), 0);
}

static void (*const removals[])(void) = {
	by_delete, by_overwriting,  by_expiry,
	by_prefix, by_a_long_write, by_a_short_lived_generation};

static void begin_two(struct store_options o, unsigned size)
{
	o.step = STEP;
	begin(o);
	CHECK_INT(fill("kept", 0, SMALL), 0);
	CHECK_INT(fill("doomed", 0, size), 0);
	settle();
	CHECK_INT(system_keys(), SMALL + size + 2);
}

static void only_kept_remains(void)
{
	CHECK_INT(system_keys(), SMALL + 1);
	CHECK_INT(members("kept"), SMALL);
}

static void every_removal_of_a_head_frees_its_subkeys(void)
{
	for (unsigned i = 0; i < 4 * countof(removals); i++) {
		begin_two((struct store_options){.replicated = i % 2},
			  i / 2 % 2 != 0 ? LARGE : SMALL);
		removals[i / 4]();
		settle();
		only_kept_remains();
		reopen();
		only_kept_remains();
		end();
	}
}

static void a_large_collection_takes_one_short_record(void)
{
	uint64_t written;

	begin_two((struct store_options){0}, 10 * LARGE);
	written = s->stats.written_bytes;
	by_delete();
	settle();
	CHECK(s->stats.written_bytes - written < 512);
	CHECK(TAILQ_EMPTY(&s->history.ranges));
	end();
}

static void rename_doomed(struct txn *t)
{
	struct item head;

	CHECK(txn_get_any(t, slice_str("doomed"), &head));
	item_move(t, &head, slice_str("renamed"));
	CHECK_INT(txn_delete(t, slice_str("doomed")), 0);
}

static void a_renamed_collection_keeps_its_subkeys(void)
{
	begin_two((struct store_options){0}, LARGE);
	CHECK_INT(run(rename_doomed), 0);
	settle();
	CHECK_INT(members("renamed"), LARGE);
	end();
}

static void a_restart_does_not_forget_garbage(void)
{
	for (unsigned replicated = 0; replicated < 2; replicated++) {
		begin_two((struct store_options){.replicated = replicated},
			  LARGE);
		by_delete();
		reopen();
		CHECK_INT(system_keys(), SMALL + LARGE + 2);
		settle();
		only_kept_remains();
		end();
	}
}

static void lose_uncommitted_entries(void)
{
	CHECK_INT(store_sync(s), 0);
	store_log_follow(s);
	CHECK_INT(store_log_truncate(s, store_log_committed(s) + 1), 0);
	CHECK_INT(store_log_lead(s, ++term), 0);
}

static void a_rollback_restores_the_subkeys_with_their_head(void)
{
	for (unsigned size = SMALL; size <= LARGE; size += LARGE - SMALL) {
		begin_two((struct store_options){.replicated = true}, size);
		by_delete();
		(void)store_expire_step(s, 10);
		only_kept_remains();
		lose_uncommitted_entries();
		settle();
		CHECK_INT(members("doomed"), size);
		/* Now only the collector's entry is lost. */
		by_delete();
		commit();
		(void)store_expire_step(s, 10);
		lose_uncommitted_entries();
		settle();
		only_kept_remains();
		end();
	}
}

/* ---- readers ---- */

static uint64_t snapshot;

static void take_snapshot(struct txn *t)
{
	CHECK_INT(txn_snapshot(t, &(struct range){0}, slice_of(NULL, 0),
			       UINT64_MAX, &snapshot),
		  0);
}

static bool see_collection(void *arg, struct slice key)
{
	const struct entries all = map_entries(true);
	struct collection c;
	struct item head;

	(void)key;
	txn_here(arg, &head);
	CHECK(collection_of(&c, arg, &head));
	collection_scan(&c, &all, see_member, NULL);
	CHECK(map_has(&c, slice_str("member-00007")));
	return true;
}

static void see_snapshot(struct txn *t)
{
	uint64_t at = 0;

	members_seen = 0;
	CHECK(txn_subkeys_from_snapshot(t, snapshot));
	CHECK_INT(txn_scan_snapshot(t, snapshot, &at, see_collection, t), 0);
	txn_snapshot_end(t, snapshot);
}

static void churn(void)
{
	for (unsigned i = 0; i < 30; i++) {
		CHECK_INT(fill("churn", 0, LARGE), 0);
		CHECK_INT(del("churn"), 1);
		settle();
	}
}

static void a_snapshot_outlives_collection_and_compaction(void)
{
	for (unsigned size = SMALL; size <= LARGE; size += LARGE - SMALL) {
		begin_two((struct store_options){.segment_min = 32 << 10,
						 .segment_max = 32 << 10},
			  size);
		CHECK_INT(run(take_snapshot), 0);
		by_delete();
		churn();
		CHECK_INT(run(see_snapshot), 0);
		CHECK_INT(members_seen, SMALL + size);
		churn();
		CHECK(segments_used_bytes(&s->segs) < 200 << 10);
		reopen();
		only_kept_remains();
		end();
	}
}

static void a_raft_snapshot_has_subkeys_whose_deletion_is_uncommitted(void)
{
	struct store_snapshot *snap;
	struct stored_item item;
	struct buf items = {0};
	uint64_t index, its_term, n = 0;
	bool done = false;

	begin_two((struct store_options){.replicated = true}, LARGE);
	by_delete();
	(void)store_expire_step(s, 10);
	CHECK_INT(store_snapshot_begin(s, &snap, &index, &its_term), 0);
	settle();
	while (!done)
		CHECK_INT(store_snapshot_next(s, snap, 1000, &items, &done), 0);
	store_snapshot_end(s, snap);
	for (size_t at = 0; at < items.len; at += item.size, n++)
		CHECK(item_decode(items.data + at, items.len - at, &item));
	CHECK_INT(n, SMALL + LARGE + 4);
	buf_release(&items);
	end();
}

static unsigned events[KV_CHANGE_DAMAGED + 8];

static size_t count_event(void *arg, const struct reply *reply)
{
	(void)arg;
	events[reply->change]++;
	return 1;
}

static void read_changes(struct follow *f)
{
	struct follow_step step = {
		.fn = count_event, .max = SIZE_MAX, .value_max = SIZE_MAX};

	memset(events, 0, sizeof(events));
	do
		CHECK_INT(follow_step(s, f, &step), 0);
	while (step.more);
}

static void subscribe(struct follow *f)
{
	CHECK_INT(follow_begin(s, f, 0, slice_of("", 0), slice_str("now")), 0);
	read_changes(f);
}

static void a_subscriber_sees_only_the_heads_deletion(void)
{
	struct follow f;

	begin_two((struct store_options){.log_keep = 1 << 20}, LARGE);
	subscribe(&f);
	by_delete();
	settle();
	read_changes(&f);
	CHECK_INT(events[KV_CHANGE_DELETE], 1);
	CHECK_INT(events[KV_CHANGE_RESET], 0);
	follow_end(&f);
	end();
}

/* ---- prefixes ---- */

static void a_clients_prefix_never_covers_subkeys(void)
{
	begin_two((struct store_options){0}, LARGE);
	set_many("\xff", 2 * STEP);
	delete_range((struct range){.prefix = slice_str("\xff")});
	delete_range((struct range){.prefix = slice_str(SUBKEY_PREFIX)});
	settle();
	reopen();
	CHECK_INT(members("doomed"), LARGE);
	end();
}

static void flush_database_0(struct txn *t)
{
	const struct range range = {.to = slice_str(DATABASE_PREFIX)};
	uint64_t deleted;

	CHECK_INT(txn_set(t, slice_str("before"), slice_str("v"), 0), 0);
	CHECK_INT(op_delete_range(t, &range, &deleted), 0);
	CHECK_INT(txn_set(t, slice_str("after"), slice_str("v"), 0), 0);
	CHECK_INT(txn_count(t, &(struct range){0}), 2);
	CHECK(t->writes.n < 10);
}

static void flushing_database_0_spares_the_others(void)
{
	struct follow f;

	begin_two((struct store_options){.log_keep = 1 << 20}, LARGE);
	set_many("a", LARGE);
	set_many("\xc3\xa4", LARGE);
	set_many("\xff", 2);
	CHECK_INT(set(DATABASE_PREFIX "01:k", "v"), 0);
	commit();
	subscribe(&f);
	CHECK_INT(run(flush_database_0), 0);
	settle();
	read_changes(&f);
	CHECK_INT(events[KV_CHANGE_DELETE], 2 * LARGE + 4);
	CHECK_INT(events[KV_CHANGE_RESET], 0);
	follow_end(&f);
	reopen();
	CHECK(has(DATABASE_PREFIX "01:k", "v") && has("after", "v"));
	CHECK_INT(count_all(), 2);
	CHECK_INT(system_keys(), 0);
	end();
}

/* ---- without a server, without space ---- */

static void a_store_opened_on_demand_collects_what_it_deletes(void)
{
	for (unsigned i = 0; i < 2; i++) {
		begin_two((struct store_options){0}, LARGE);
		set_many("d", STEP);
		options.role = STORE_WRITER;
		reopen();
		if (i == 0)
			by_delete();
		else
			delete_range((struct range){.prefix = slice_str("d")});
		CHECK_INT(store_maintain(s), 0);
		CHECK(s->demand != NULL);
		options.role = STORE_SERVER;
		reopen();
		only_kept_remains();
		end();
	}
}

static void a_store_opened_on_demand_collects_what_has_expired(void)
{
	begin_two((struct store_options){0}, LARGE);
	options.role = STORE_WRITER;
	reopen();
	CHECK_INT(run(expire_soon), 0);
	commit();
	CHECK_INT(set_ttl("plain", slice_str("v"), now + 1), 0);
	CHECK_INT(store_maintain(s), 0);
	now += 2;
	reopen();
	CHECK_INT(set("other", "v"), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK(s->demand != NULL);
	options.role = STORE_SERVER;
	reopen();
	only_kept_remains();
	CHECK(missing("plain"));
	end();
}

static void remove_a_member(struct txn *t)
{
	struct collection c;

	CHECK(collection_open(&c, t, slice_str("kept"), TYPE_HASH));
	CHECK(map_delete(&c, slice_str("member-00000")));
	(void)collection_save(&c);
}

static void a_full_disk_refuses_elements_but_not_their_removal(void)
{
	unsigned n = 0;
	int r = 0;

	begin((struct store_options){.step = STEP,
				     .segment_min = 32 << 10,
				     .segment_max = 32 << 10});
	simfs_limit(sim, 1 << 20);
	CHECK_INT(fill("kept", 0, SMALL), 0);
	for (; r == 0; n += 50) {
		r = fill("doomed", n, n + 50);
		if (r == 0)
			r = store_maintain(s);
	}
	CHECK_INT(r, KV_EFULL);
	while (fill("doomed", n, n + 1) == 0 && store_sync(s) == 0)
		n++;
	CHECK_INT(run(remove_a_member), 0);
	by_delete();
	/* A task that fails is put off, and then the others have their turn. */
	for (unsigned i = 0; i < 50; i++, now += 200)
		(void)store_maintain(s);
	CHECK_INT(system_keys(), SMALL);
	CHECK_INT(fill("new", 0, LARGE), 0);
	commit();
	end();
}

/* ---- damage ---- */

/* Flips a bit in the value of the first key that is not before `from`. */
static void damage(const struct index *ix, const char *from)
{
	struct index_cursor cursor;
	struct stored_item item;
	const struct segment *seg;
	uint64_t seq;
	char byte;

	index_seek(ix, slice_str(from), &cursor);
	seg = store_segment(s, index_cursor_location(&cursor));
	CHECK_INT(store_item(s, index_cursor_location(&cursor), &item, &seq),
		  0);
	byte = (char)(item.value.data[1] ^ 1);
	CHECK_INT(file_pwrite(seg->file, &byte, 1,
			      (uint64_t)(item.value.data + 1 - seg->base)),
		  0);
}

static void a_damaged_head_keeps_its_subkeys_until_it_is_deleted(void)
{
	begin_two((struct store_options){0}, LARGE);
	damage(s->keys.index, "doomed");
	s->collector.swept = false;
	settle();
	CHECK_INT(system_keys(), SMALL + LARGE + 2);
	CHECK_INT(store_damaged(s), 1);
	by_overwriting();
	settle();
	only_kept_remains();
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void the_collector_looks_again_as_soon_as_damage_heals(void)
{
	struct buf item = {0};

	begin_two((struct store_options){0}, LARGE);
	CHECK_INT(store_item_bytes(s, slice_str("doomed"), &item), 0);
	damage(s->keys.index, "doomed");
	s->collector.swept = false;
	settle();
	CHECK(!collect_is_due(s));
	CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	CHECK(collect_is_due(s));
	settle();
	CHECK(!collect_is_due(s));
	buf_release(&item);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void note_loss(void *arg, const char *line)
{
	*(bool *)arg |= strstr(line, "key '") != NULL;
}

static void salvage_keeps_the_intact_subkeys_of_a_head(void)
{
	static const char *const victims[] = {"doomed", SUBKEY_PREFIX,
					      OWNER_PREFIX};
	static const unsigned subkeys[] = {2 * SMALL, 2 * SMALL - 1, 2 * SMALL};

	for (unsigned i = 0; i < 3; i++) {
		struct store_salvage_report report;
		bool reported = false;

		begin_two((struct store_options){0}, SMALL - 1);
		CHECK_INT(fill("doomed", 0, SMALL), 0);
		CHECK_INT(fill("packed", 0, 3), 0);
		commit();
		damage(i == 0 ? s->keys.index : s->keys.system, victims[i]);
		CHECK_INT(store_close(s), 0);
		CHECK_INT(store_salvage("/db", "/new", options.fs, note_loss,
					&reported, &report),
			  0);
		CHECK_INT(reported, i != 2);
		CHECK_INT(report.older_keys, i != 2);
		CHECK_INT(store_open(&s, "/new", &options), 0);
		CHECK_INT(members("kept") + members("doomed"), subkeys[i]);
		CHECK_INT(members("packed"), 3);
		CHECK_INT(system_keys(), subkeys[i] + 2);
		CHECK_INT(store_close(s), 0);
		simfs_free(sim);
	}
}

TEST_MAIN(T(every_removal_of_a_head_frees_its_subkeys),
	  T(a_large_collection_takes_one_short_record),
	  T(a_renamed_collection_keeps_its_subkeys),
	  T(a_restart_does_not_forget_garbage),
	  T(a_rollback_restores_the_subkeys_with_their_head),
	  T(a_snapshot_outlives_collection_and_compaction),
	  T(a_raft_snapshot_has_subkeys_whose_deletion_is_uncommitted),
	  T(a_subscriber_sees_only_the_heads_deletion),
	  T(a_clients_prefix_never_covers_subkeys),
	  T(flushing_database_0_spares_the_others),
	  T(a_store_opened_on_demand_collects_what_it_deletes),
	  T(a_store_opened_on_demand_collects_what_has_expired),
	  T(a_full_disk_refuses_elements_but_not_their_removal),
	  T(the_collector_looks_again_as_soon_as_damage_heals),
	  T(a_damaged_head_keeps_its_subkeys_until_it_is_deleted),
	  T(salvage_keeps_the_intact_subkeys_of_a_head))
