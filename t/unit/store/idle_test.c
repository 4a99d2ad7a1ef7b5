/*
 * idle_test.c - background work that depends on time: compression, giving disk
 * space back, and the pace of the scrub.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "ops/floor.h"
#include "segment/zstd/libzstd.h"
#include "store/access/access.h"
#include "store/repair/scrub.h"
#include "store_ask.h"
#include "test.h"

#include <errno.h>
#include <limits.h>

#define DIR "/db"
#define KEYS 3000u
#define SEGMENT 65536u
#define DAY_MS 86400000u

static struct simfs *sim;
static uint64_t now = 1000000;

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static void reopen(struct store_options o)
{
	if (s != NULL)
		CHECK_INT(store_close(s), 0);
	if (sim == NULL)
		sim = simfs_new(0);
	o.fs = simfs_fs(sim);
	o.now_ms = read_now;
	o.segment_min = SEGMENT;
	o.segment_max = 4 * (uint64_t)SEGMENT;
	o.log_keep = 16 * (uint64_t)SEGMENT;
	o.create = true;
	CHECK_INT(store_open(&s, DIR, &o), 0);
}

static void end(void)
{
	struct store_check_report report;

	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	CHECK_STR(report.damage, "");
	simfs_free(sim);
	s = NULL;
	sim = NULL;
}

static void idle(unsigned seconds)
{
	for (unsigned i = 0; i < seconds; i++, now += 1000) {
		(void)store_expire_step(s, 1000);
		CHECK_INT(store_maintain(s), 0);
	}
}

static const char *key_of(unsigned i)
{
	static char key[32];

	snprintf(key, sizeof(key), "key:%06u", i);
	return key;
}

/* The first KEYS are of one kind, and the others of another. */
static const char *value_of(unsigned i)
{
	static char value[256];

	snprintf(value, sizeof(value),
		 i < KEYS
			 ? "{\"order\":%u,\"status\":\"awaiting payment\","
			   "\"carrier\":\"overnight express\",\"currency\":"
			   "\"EUR\",\"gift_wrapped\":false,\"total\":%u}"
			 : "GET /Catalogue/Items/%u HTTP/1.1 Mozilla/5.0 (X11; "
			   "Linux x86_64) Gecko Firefox - 200 OK in %u us, "
			   "via EDGE-PROXY, TLSv1.3 AES256",
		 i, i * 7919 % 1000);
	return value;
}

static void fill(unsigned from, unsigned to)
{
	for (unsigned i = from; i < to; i++) {
		CHECK_INT(set_ttl(key_of(i), slice_str(value_of(i)),
				  i % 3 == 0 ? now + DAY_MS : 0),
			  0);
		if (i % 200 == 0)
			idle(1);
	}
	idle(30);
}

static void check_values(unsigned from, unsigned to)
{
	for (unsigned i = from; i < to; i++)
		CHECK(has(key_of(i), value_of(i)));
}

static int dictionaries(void)
{
	return __builtin_popcountll(compression_refresh(s)->dictionaries.used);
}

static uint64_t disk_bytes(void)
{
	uint64_t bytes = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		bytes += seg->mapped;
	for (unsigned i = 0; i < s->spares.n; i++)
		bytes += s->spares.list[i].size;
	return bytes;
}

/* ---- compression ---- */

static void old_values_are_converted_both_ways(void)
{
	uint64_t plain, version;

	reopen((struct store_options){0});
	fill(0, KEYS);
	plain = segments_live_bytes(&s->segs);
	version = get(key_of(1)).items->version;
	CHECK_INT(s->segs.format, FORMAT_3);
	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	idle(30);
	CHECK(segments_live_bytes(&s->segs) < plain / 3 * 2);
	CHECK_INT(get(key_of(1)).items->version, version);
	reopen((struct store_options){.role = STORE_WRITER});
	check_values(0, 50);
	reopen((struct store_options){0});
	idle(30);
	CHECK(s->compression.setting.on);
	reopen((struct store_options){.compress = STORE_COMPRESS_OFF});
	idle(60);
	CHECK(segments_live_bytes(&s->segs) >= plain);
	check_values(0, KEYS);
	reopen((struct store_options){0});
	CHECK_INT(dictionaries(), 0);
	now += DAY_MS;
	idle(2);
	CHECK_INT(index_count(s->keys.index), KEYS / 3 * 2);
	end();
}

static void new_data_gets_a_dictionary_and_the_old_one_goes_with_its_values(
	void)
{
	uint32_t first;

	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	fill(0, KEYS);
	first = s->compression.setting.id;
	fill(KEYS, 3 * KEYS);
	CHECK(first != 0 && s->compression.setting.id != first);
	check_values(0, 3 * KEYS);
	for (unsigned i = 0; i < 3 * KEYS - 100; i++)
		CHECK_INT(del(key_of(i)), 1);
	idle(60);
	CHECK(dictionary_find(&s->compression.dictionaries, first) == NULL);
	check_values(3 * KEYS - 100, 3 * KEYS);
	end();
}

/* Flips a bit near the end of the key's item. */
static void damage(struct slice key)
{
	struct segment *seg;
	uint64_t at;
	location l;
	char byte;

	CHECK(keydir_get(&s->keys, key, &l));
	seg = store_segment(s, l);
	at = location_offset(l) + ITEM_HEAD + key.len + 6;
	byte = (char)(seg->base[at] ^ 1);
	CHECK_INT(file_pwrite(seg->file, &byte, 1, at), 0);
}

static void a_damaged_dictionary_heals_from_its_copy(void)
{
	char room[DICTIONARY_KEY_BYTES];

	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	fill(0, KEYS);
	for (unsigned copy = 0; copy < 2; copy++) {
		damage(dictionary_key(room, copy, s->compression.setting.id));
		damage(dictionary_key(room, 1 - copy, 0));
		reopen((struct store_options){0});
		check_values(0, KEYS);
		idle(3);
		CHECK_INT(s->stats.healed_items, 2);
	}
	end();
}

static bool has_file(const char *path)
{
	struct fs_identity id;

	return fs_identify(simfs_fs(sim), path, &id) == 0;
}

static void values_outlive_both_dictionaries_of_the_log(void)
{
	char room[DICTIONARY_KEY_BYTES];
	uint32_t id;

	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	fill(0, KEYS);
	id = s->compression.setting.id;
	for (unsigned copy = 0; copy < 2; copy++) {
		damage(dictionary_key(room, copy, id));
		damage(dictionary_key(room, copy, 0));
	}
	reopen((struct store_options){.role = STORE_WRITER});
	check_values(0, KEYS);
	CHECK_INT(store_maintain(s), 0);
	check_values(0, 50);
	reopen((struct store_options){0});
	check_values(0, KEYS);
	idle(6);
	CHECK_INT(store_damaged(s), 0);
	CHECK_INT(compression_refresh(s)->setting.id, id);
	end();
}

static void the_copy_file_is_restored(void)
{
	struct store_check_report report;

	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	fill(0, KEYS);
	CHECK_INT(fs_unlink(s->fs, DIR "/kv.zstd"), 0);
	idle(2);
	CHECK_INT(fs_unlink(s->fs, DIR "/kv.zstd"), 0);
	reopen((struct store_options){.role = STORE_WRITER});
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(simfs_damage(sim, DIR "/kv.zstd", 4500, 1), 0);
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), KV_EDAMAGED);
	reopen((struct store_options){0});
	idle(1);
	CHECK(has_file(DIR "/kv.zstd"));
	end();
}

static void a_dictionary_is_not_used_before_its_copy_exists(void)
{
	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	idle(2);
	buf_append_slice(&s->compression.proposal, slice_str(value_of(1)));
	s->compression.has_proposal = true;
	(void)store_expire_step(s, 1000);
	CHECK_INT(dictionaries(), 0);
	idle(2);
	CHECK_INT(dictionaries(), 1);
	end();
}

static void the_token_floor_heals_from_its_file(void)
{
	const struct request raise = {.op = OP_RAISE_FLOOR, .floor = FLOOR_MAX};
	const struct request read = {.op = OP_FLOOR};
	struct reply reply;

	reopen((struct store_options){0});
	store_execute(s, &raise, &reply);
	idle(1);
	damage(slice_str(FLOOR_KEY));
	damage(slice_str(FLOOR_SPARE_KEY));
	reopen((struct store_options){0});
	idle(1);
	store_execute(s, &read, &reply);
	CHECK_INT(reply.code, 0);
	CHECK_INT(reply.count, FLOOR_MAX);
	damage(slice_str(FLOOR_SPARE_KEY)); /* flips it back */
	end();
}

/* No background work runs during an import. Returns the growth of the store. */
static uint64_t import(unsigned from, unsigned to)
{
	uint64_t before = segments_live_bytes(&s->segs);

	for (unsigned i = from; i < to; i++)
		CHECK_INT(set_ttl(key_of(i), slice_str(value_of(i)), 0), 0);
	idle(30);
	return segments_live_bytes(&s->segs) - before;
}

static void a_second_import_of_another_kind_shrinks_too(void)
{
	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	idle(1);
	CHECK(import(0, KEYS) < KEYS * strlen(value_of(0)));
	CHECK(import(KEYS, 2 * KEYS) < KEYS * strlen(value_of(KEYS)));
	CHECK_INT(dictionaries(), 2);
	check_values(0, 2 * KEYS);
	end();
}

static bool has_text(const char *text)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->base != NULL &&
		    memmem(seg->base, seg->durable, text, strlen(text)) != NULL)
			return true;
	return false;
}

static void dictionaries_go_despite_history_and_writes(void)
{
	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	fill(0, KEYS);
	store_note_reader(s);
	for (unsigned i = 0; i < KEYS; i++)
		CHECK_INT(del(key_of(i)), 1);
	CHECK(has_text("overnight express"));
	reopen((struct store_options){.compress = STORE_COMPRESS_OFF,
				      .keeps_history = true});
	for (unsigned i = 0; i < 30; i++) {
		CHECK_INT(set_ttl("busy", slice_str("v"), 0), 0);
		idle(1);
	}
	CHECK_INT(dictionaries(), 0);
	CHECK(!has_text("overnight express"));
	CHECK(!has_file(DIR "/kv.zstd"));
	end();
}

static void a_value_heals_from_a_copy_in_another_form(void)
{
	struct buf item = {0};

	reopen((struct store_options){0});
	fill(0, KEYS);
	CHECK_INT(store_item_bytes(s, slice_str(key_of(1)), &item), 0);
	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	idle(30);
	damage(slice_str(key_of(1)));
	CHECK_INT(get(key_of(1)).code, KV_EDAMAGED);
	check_values(2, KEYS);
	CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	CHECK_INT(store_sync_healed(s), 0);
	check_values(0, KEYS);
	buf_release(&item);
	end();
}

static struct zstd real_zstd;

/* It skips so much input that its output differs, whatever the dictionary. */
static ZSTD_CDict *create_other_encoder(const void *bytes, size_t len,
					int level)
{
	return real_zstd.ZSTD_createCDict(bytes, len, level - 1000);
}

static void damage_and_heal(unsigned i)
{
	struct buf item = {0};

	CHECK_INT(store_item_bytes(s, slice_str(key_of(i)), &item), 0);
	damage(slice_str(key_of(i)));
	CHECK_INT(get(key_of(i)).code, KV_EDAMAGED);
	CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	buf_release(&item);
}

static void values_heal_when_zstd_compresses_differently(void)
{
	reopen((struct store_options){.compress = STORE_COMPRESS_ON});
	fill(0, KEYS);
	fill(0, 30); /* into the active segment */
	real_zstd = zstd;
	zstd.ZSTD_createCDict = create_other_encoder;
	reopen((struct store_options){0});
	for (unsigned i = 0; i < KEYS; i += 7)
		damage_and_heal(i);
	zstd = real_zstd;
	CHECK_INT(store_sync_healed(s), 0);
	check_values(0, KEYS);
	/* Some damage is in keys, so the active segment cannot be indexed. */
	(void)store_expire_step(s, 1000);
	CHECK_INT(store_maintain(s), KV_EDAMAGED);
	idle(3);
	reopen((struct store_options){0});
	check_values(0, KEYS);
	end();
}

static void a_heal_that_finds_no_space_is_made_durable_by_compaction(void)
{
	const struct simfs_fault full = {.kind = SIMFS_FAIL,
					 .nth = 1,
					 .only = SIMFS_ONLY(SIMFS_SYNC),
					 .error = ENOSPC};

	reopen((struct store_options){0});
	fill(0, KEYS);
	for (unsigned i = 0; i < KEYS; i += KEYS - 1) {
		uint64_t number;
		location l;

		CHECK(keydir_get(&s->keys, slice_str(key_of(i)), &l));
		number = store_segment(s, l)->header.number;
		damage_and_heal(i);
		simfs_inject(sim, &full);
		CHECK_INT(store_sync_healed(s), 0);
		idle(3);
		CHECK(segments_numbered(&s->segs, number) == NULL);
	}
	fill(KEYS, KEYS + 1);
	check_values(0, KEYS + 1);
	end();
}

/* ---- disk space ---- */

static uint64_t left_after_deleting(void)
{
	fill(0, 3 * KEYS);
	for (unsigned i = 0; i < 3 * KEYS; i++)
		CHECK_INT(del(key_of(i)), 1);
	idle(30);
	return disk_bytes();
}

static void the_disk_comes_back_unless_the_history_has_readers(void)
{
	uint64_t written;

	reopen((struct store_options){0});
	CHECK(left_after_deleting() < 3 * (uint64_t)SEGMENT);
	written = s->stats.syncs + s->stats.released_segments;
	idle(100);
	CHECK_INT(s->stats.syncs + s->stats.released_segments, written);
	store_note_reader(s);
	reopen((struct store_options){0});
	CHECK(left_after_deleting() > 16 * (uint64_t)SEGMENT);
	end();
}

static void the_history_stays_if_a_full_disk_recovers_in_time(void)
{
	uint64_t number;

	reopen((struct store_options){0});
	store_note_reader(s);
	for (unsigned i = 0; i < 150; i++)
		CHECK_INT(set("garbage", value_of(i)), 0);
	idle(5);
	number = s->segs.active->header.number;
	simfs_limit(sim, 1);
	for (unsigned i = 0; i < 10; i++, now += 1000) {
		(void)store_expire_step(s, 1000);
		(void)store_maintain(s);
	}
	CHECK(space_is_wanted(s));
	simfs_limit(sim, 0);
	idle(5);
	for (unsigned i = 0; i < KEYS / 2; i++)
		CHECK_INT(set("garbage", value_of(i)), 0);
	idle(30);
	CHECK(segments_numbered(&s->segs, number) != NULL);
	end();
}

/* ---- the scrub ---- */

static unsigned scrub_hours(unsigned hours)
{
	struct store_scrub *job;
	unsigned jobs = 0;

	for (unsigned i = 0; i < hours * 60; i++, now += 60000)
		for (; (job = store_scrub_begin(s)) != NULL; jobs++) {
			store_scrub_run(job);
			(void)store_scrub_end(s, job);
		}
	return jobs;
}

static void a_pass_takes_its_period_across_restarts(void)
{
	const struct store_options daily = {.scrub_period_ms = DAY_MS,
					    .keeps_history = true};
	uint64_t began;

	reopen(daily);
	fill(0, 3 * KEYS);
	began = now;
	for (unsigned i = 0; i < 4; i++) {
		CHECK(scrub_hours(5) < 50);
		CHECK_INT(s->scrub.ended_ms, 0);
		reopen(daily);
	}
	(void)scrub_hours(5);
	CHECK(s->scrub.ended_ms > began + DAY_MS / 24 * 20);
	end();
}

/* ---- a busy store ---- */

/* Overwrites random keys, with a tick every so many writes. Returns the bytes
 * that compaction has copied. */
static uint64_t churn(unsigned writes, unsigned tick_every)
{
	uint64_t before = s->stats.compacted_bytes, random = 1;

	for (unsigned i = 1; i <= writes; i++) {
		unsigned k = (unsigned)(random_next(&random) % KEYS);

		CHECK_INT(set(key_of(k), value_of(k)), 0);
		if (i % tick_every == 0)
			(void)store_expire_step(s, 1000);
		if (i % 200 != 0)
			continue;
		CHECK_INT(store_maintain(s), 0);
		CHECK(segments_used_bytes(&s->segs) <=
		      segments_live_bytes(&s->segs) * 17 / 10 +
			      s->options.log_keep + 2 * s->options.segment_max);
	}
	return s->stats.compacted_bytes - before;
}

static void a_busy_store_copies_less_and_shrinks_when_idle(void)
{
	const struct store_options options = {.keeps_history = true};
	uint64_t eager, lazy;

	reopen(options);
	eager = churn(10 * KEYS, UINT_MAX); /* it never counts as busy */
	end();
	reopen(options);
	lazy = churn(10 * KEYS, 200);
	CHECK(lazy < eager / 2);
	idle(5);
	CHECK(s->spares.n <= 1);
	CHECK(segments_used_bytes(&s->segs) <=
	      s->options.log_keep + 2 * s->options.segment_max);
	end();
}

TEST_MAIN(T(old_values_are_converted_both_ways),
	  T(new_data_gets_a_dictionary_and_the_old_one_goes_with_its_values),
	  T_FULL(a_damaged_dictionary_heals_from_its_copy),
	  T_FULL(values_outlive_both_dictionaries_of_the_log),
	  T(the_copy_file_is_restored),
	  T(a_dictionary_is_not_used_before_its_copy_exists),
	  T(the_token_floor_heals_from_its_file),
	  T(a_second_import_of_another_kind_shrinks_too),
	  T(values_heal_when_zstd_compresses_differently),
	  T(a_heal_that_finds_no_space_is_made_durable_by_compaction),
	  T(dictionaries_go_despite_history_and_writes),
	  T_FULL(a_value_heals_from_a_copy_in_another_form),
	  T(the_disk_comes_back_unless_the_history_has_readers),
	  T(the_history_stays_if_a_full_disk_recovers_in_time),
	  T(a_busy_store_copies_less_and_shrinks_when_idle),
	  T(a_pass_takes_its_period_across_restarts))
