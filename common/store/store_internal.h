/*
 * store_internal.h - struct store, whose fields are for store/ only.
 *
 * A folder uses only those above it in this list:
 *
 *	./        the parts of a store, each with its header; its directory
 *	log/      a replicated log in memory; commit and retention policies
 *	read/     verified reads, damaged items, snapshots
 *	write/    append, rollback, flush, expiry, collection of subkeys
 *	replica/  commit, truncation, healing, snapshots for and from peers
 *	demand/   opening for a few requests, without loading all keys
 *	access/   lookups
 *	stream/   change streams, and the feed for backups
 *	live/     what a search index needs: liveness, views of the log
 *	registers/  the keys of a masterless node
 *	compact/  background work
 *	open/     opening, recovery, upgrade, closing
 *	repair/   check, scrub, quarantine
 */
#ifndef STORE_STORE_INTERNAL_H
#define STORE_STORE_INTERNAL_H

#include "base/arena.h"
#include "fs/sharing.h"
#include "segment/segment_index.h"
#include "store/compression.h"
#include "store/copies.h"
#include "store/directory.h"
#include "store/expiries.h"
#include "store/health.h"
#include "store/history.h"
#include "store/keydir.h"
#include "store/load.h"
#include "store/memory.h"
#include "store/pipeline.h"
#include "store/role.h"
#include "store/segments.h"
#include "store/space.h"
#include "store/spares.h"

struct store_stats {
	uint64_t syncs;
	uint64_t sync_failures;
	uint64_t injected_failures;
	uint64_t written_bytes;	  /* records of clients */
	uint64_t compacted_bytes; /* records that compaction wrote again */
	uint64_t released_segments;
	uint64_t expired_keys;
	uint64_t damaged_items; /* met so far */
	uint64_t healed_items;
	uint64_t healed_entries; /* of the log */
};

/* Where reading everything again stands; see scrub.c. */
struct scrub_state {
	uint64_t number, at; /* of the segment, and where in it */
	uint64_t next_ms;    /* monotonic: not before */
	/* With a period: when the last piece ended (wall clock), how far it
	 * got, and the damage that was known then. */
	uint64_t piece_ms, piece_bytes, damage_seen;
	uint64_t probed, probe_ms;  /* the last segment; the next is due then */
	bool is_loaded, is_unsaved; /* see scrub_pace.c */
	bool has_read_log; /* the next piece is due at once: it may end the pass
			    */
	bool hurries;	   /* this pass, because damage was met */
	bool running;
	bool any;	   /* this pass has read something */
	uint64_t finding;  /* places that were damaged in this pass */
	uint64_t mended;   /* of all passes: those that the page cache had */
	uint64_t passes;   /* that are complete */
	uint64_t ended_ms; /* the last of them; wall clock, 0: none */
	uint64_t found;	   /* in it */
};

enum task_kind {
	TASK_SPARE,
	TASK_BALLAST,
	TASK_SEAL,
	TASK_RECLAIM,
	TASK_SECONDARY,
	TASK_COPY,
	TASK_TRAIN,
	TASK_FRONT,
	TASK_COMPACT,
};

/* See compact/train.c. */
struct training_state {
	/* The setting, and compression.offered_bytes, at the last training. */
	uint64_t tried_version, tried_bytes;
	uint64_t offered_bytes, stored_bytes; /* when the window began */
	double best_ratio;		      /* of the windows since; or 0 */
};

/* See write/tidy.h. */
struct tidy_state {
	bool was_written; /* since the last tick */
	bool is_busy;	  /* lately: compaction then trades space for speed */
	bool is_on;	  /* until the next write */
	unsigned halves;
	uint64_t since_ms;
	uint64_t bytes; /* written since it was last on */
};

struct purge_state {
	unsigned halves_left;
	uint64_t since_ms;
};

/* Background work; see task.c. */
struct background {
	struct store_task *task; /* under way */
	uint64_t task_failed_ms[TASK_COMPACT +
				1]; /* by kind; 0: the last one did not */
	/* How much is written; see is_busy() in task.c. */
	uint64_t pace_ms, pace_bytes;
	bool busy;
	unsigned reclaims;  /* steps since compaction had a turn */
	bool indexes_front; /* see write/front.h */
	uint64_t front_ms;  /* monotonic: no TASK_FRONT before */
	uint64_t survey_ms; /* of the earliest marker; see compact/survey.c */
	/* A survey frees strings that had expired by then without logging it.
	 */
	uint64_t drops_until_ms;
	struct compaction *compaction;
	/* The sequence number that must be durable and revealed before that
	 * compaction can finish its output, or release its victims; or 0. */
	uint64_t awaited;
	struct copy_state copies[COPY_KINDS];
	struct training_state training;
	struct tidy_state tidy;
	struct purge_state purge;
};

/* See write/collect.h. */
struct collector {
	LIST_HEAD(, builder) builders;
	struct buf suspects; /* of generations */
	bool swept;	     /* no further sweep has to begin */
	uint64_t sweep_at;   /* the sweep's last generation; 0: none runs */
	uint64_t retry_ms;   /* when to sweep again after damage; 0: never */
};

/* The search of write/derived.c, for one damaged system key. */
struct derivation {
	bool running;
	location at;	     /* of the damaged item */
	uint64_t generation; /* of an owner record; 0: it is the dimension */
	uint64_t rollbacks;  /* store.rollbacks when it began */
	struct buf after;    /* the last key examined */
	bool met_damage;
	size_t turn;	   /* in the list of damaged items */
	uint64_t retry_ms; /* for owner records: not before */
};

struct store {
	struct segment_table segs; /* first: every write passes its address */
	struct pipeline commit;
	struct keydir keys;
	struct history history;
	struct space space;
	struct spares spares;
	struct health health;
	struct background work;
	struct collector collector;
	struct derivation derivation;
	struct identity ident;
	struct scrub_state scrub;
	struct store_stats stats;
	struct memory_state limit;
	struct compression compression;

	struct fs *fs;
	char *dir;
	struct store_options options;
	struct duties duties; /* of options.role */
	uint64_t highest_tag; /* of the clients' registers */
	bool owns_lock;	  /* fs is from store_lock(), and not the caller's */
	bool either_kind; /* opened to be looked at, whichever kind it is */

	/* Of a snapshot: when it was taken, which stays its clock's reading;
	 * and the search files that are older, as struct search_file. */
	uint64_t snapshot_ms;
	struct buf search_files;

	struct store_log *log; /* NULL: not replicated */
	struct snapshots *snapshots;
	struct demand *demand; /* the index has only what was asked for */
	bool is_surveyed; /* the accounts are complete all the same: survey.c */
	bool serves;	  /* since store_serve(): nothing may sync in place */
	struct secondary *secondary;	 /* attached; or NULL */
	struct secondary_search *search; /* holds the last results; or NULL */
	struct search_queue *searches;	 /* NULL: searches run in place */
	uint64_t rollbacks;  /* changes when uncommitted writes may be lost */
	struct arena memory; /* of the last request and its reply */
};

static inline void store_note_tag(struct store *s, struct slice key,
				  uint64_t tag)
{
	if (tag > s->highest_tag && !key_is_system(key))
		s->highest_tag = tag;
}

/* Whether the key directory holds only the keys that were asked for. */
static inline bool store_is_partial(const struct store *s)
{
	return s->demand != NULL;
}

/* Whether programs open the files themselves, beside this owner or after it. */
static inline bool store_is_plain_directory(const struct store *s)
{
	return s->duties.is_program || fs_is_beside(s->fs);
}

/* An offset in a segment, as one number for fs_publish(). */
static inline uint64_t log_position(uint64_t number, uint64_t offset)
{
	return number <= UINT32_MAX ? number << 30 | offset / RECORD_ALIGN
				    : FS_POSITION_MAX;
}

/* Wall clock; in a snapshot it stands still. */
uint64_t store_now(const struct store *s);

/* The same, but not before the expiry floor. */
uint64_t store_expiry_clock(const struct store *s);
void store_freeze_expiry(struct store *s, bool frozen);
/* store_now(), as the running transaction first read it. */
uint64_t store_txn_now(const struct store *s);

static inline struct segment *store_segment(const struct store *s, location l)
{
	return s->segs.slots[location_slot(l)];
}

/* The accounts: an item at l became live, or ceased to be. */
void store_account(struct store *s, location l, bool live);

#endif
