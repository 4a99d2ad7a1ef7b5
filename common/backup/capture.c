/*
 * capture.c - see capture.h.
 *
 * Any node of a cluster serves a feed, but may lag. So a barrier first asks the
 * leader for its position, and the backup is current only when the feed has
 * reached that. The archive then covers the time at which the barrier was sent.
 *
 * A store in Ceph has no feed. Its change stream takes that place; see
 * stream.h.
 *
 * Damage in one node's log makes it read that part again from the next nodes.
 * Values that are still damaged, or are so in a base, are left to repair.h. A
 * scan replaces a base whose records cannot be parsed; a continuous backup then
 * tries a base again, less and less often.
 */
#include "backup/capture.h"

#include "backup/full.h"
#include "backup/moment.h"
#include "backup/recorder.h"
#include "backup/repair.h"
#include "backup/stream.h"
#include "base/clock.h"
#include "base/err.h"
#include "client/client.h"
#include "client/feed.h"
#include "segment/format.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>

/* Why a feed was ended. */
enum { DONE = 1, STOPPED, TRY_NEXT_NODE };

/* Without a quorum a request ends a second early. Without -t, one more gets
 * this long; with it, the next would take as long as the last. */
#define ELECTION_MS 2000u
#define RETRY_MS 100u
/* An idle store gets an empty file now and then, which says that it was idle.
 */
#define IDLE_MAX_MS 60000u
#define RESTARTS_MAX 3u
/* After damage each address is tried, and then this many more, by when a node
 * has usually healed. */
#define DETOURS_EXTRA 4u
#define HEAL_MS 2000u
#define REPAIR_PAUSE_MIN_MS 1000u
#define REPAIR_PAUSE_MAX_MS 600000u
#define SCAN_PAUSE_MAX_MS 3600000u
#define NOTED_JOBS_BYTES (16u << 20)

struct barrier {
	uint64_t sent_ms; /* monotonic */
	uint64_t version; /* 0: the server is alone */
	bool is_passed;	  /* the next file needs another */
};

struct capture {
	const struct capture_options *options;
	struct recorder recorder;
	kv *db;
	struct barrier barrier;
	uint64_t base_ms; /* barrier_time() when the base began */
	uint64_t floor;
	bool streams; /* this connection reads a change stream */
	bool follows; /* cleared for the last increment after a stop */
	bool wants_base;
	bool must_scan;
	bool archive_failed;	/* the error is not the store's */
	bool heard;		/* on this connection */
	bool lacked_quorum;	/* in the last attempt */
	bool is_lost;		/* a warning has said so */
	bool connected;		/* ever */
	bool has_run;		/* some connection has worked */
	unsigned bases;		/* begun since the last file */
	size_t detours;		/* taken around damage since then */
	size_t short_histories; /* nodes that offered only a base since then */
	bool may_detour;	/* on this connection */
	uint64_t sealed_ms, idle_ms, scan_pause_ms;
	struct {
		uint64_t due_ms, pause_ms;
		uint64_t lost; /* values that the last attempt left */
	} repair;
	uint64_t bytes;
	struct buf jobs; /* see stream_note_job() */
};

static void warn(const struct capture *c)
{
	progress_erase(c->options->progress);
	c->recorder.archive->warn();
}

static bool is_stopped(const struct capture *c)
{
	return c->follows && *c->options->stop;
}

static int ask_barrier(struct capture *c)
{
	struct request ping = {.op = OP_PING, .wants_position = true};
	uint64_t now = clock_monotonic_ms();
	struct reply reply;
	unsigned timeout_ms = client_timeout_ms(c->db);
	int r;

	if (c->lacked_quorum && c->options->where->timeout_ms == 0)
		client_set_timeout(c->db, ELECTION_MS);
	r = client_ask(c->db, &ping, &reply);
	if (r == 0) {
		c->barrier = (struct barrier){now, reply.version, false};
		r = profile_floor(c->db, &c->floor);
	}
	client_set_timeout(c->db, timeout_ms);
	return r;
}

/* Users can be reloaded while a stream runs. And a listing, unlike a feed's
 * base, may have keys that were generated after the barrier. */
static int confirm_stream(struct capture *c)
{
	int r = stream_check_rights(c->db);

	c->archive_failed = r == KV_EPERM;
	return r == 0 && c->recorder.in_base ? profile_floor(c->db, &c->floor)
					     : r;
}

/* A change stream has only our own clock. */
static int read_store_clock(struct capture *c)
{
	struct profile profile;
	int r = profile_read(c->db, &profile);

	c->recorder.store_ms = profile.clock_ms;
	return r;
}

static bool is_replicated(const struct capture *c)
{
	return c->barrier.version != 0 && !c->streams;
}

/* When the barrier was sent, by the store's clock. A server that is alone has
 * sent all that it had acknowledged at the header's time. */
static uint64_t barrier_time(const struct capture *c,
			     const struct feed_header *h)
{
	uint64_t age = clock_monotonic_ms() - c->barrier.sent_ms;

	return h->now_ms -
	       (c->barrier.version != 0 ? MIN(h->now_ms - 1, age) : 0);
}

/* A node's base is known to be current at the barrier, or if it lags, at its
 * last commit. The latter does not hold for a store that was rolled back. */
static uint64_t base_time(const struct capture *c)
{
	const struct recorder *r = &c->recorder;
	const struct feed_position *to = &r->volume.summary.to;

	return to->version < c->barrier.version &&
			       to->version >= r->last.to.version
		       ? stamp_time(to->stamp) * 1000
		       : c->base_ms;
}

static int seal(struct capture *c, uint64_t until_ms)
{
	struct recorder *r = &c->recorder;
	bool news = recorder_has_news(r);
	int code = c->streams && news ? confirm_stream(c) : 0;

	if (code == 0 && c->streams)
		code = stream_add_delays(&c->jobs, c->db, r);
	if (code == 0 && c->streams)
		code = read_store_clock(c);
	if (code != 0)
		return code;
	if (r->in_base)
		progress_say(c->options->progress, "compressing the base");
	if (r->in_base && is_replicated(c))
		until_ms = base_time(c);
	code = recorder_seal(r, until_ms, c->floor);
	c->archive_failed = code != 0;
	c->wants_base = c->wants_base && !(news && code == 0);
	c->bases = 0;
	c->short_histories = 0;
	c->detours = news && code == 0 ? 0 : c->detours;
	c->sealed_ms = clock_monotonic_ms();
	c->idle_ms = news ? c->options->interval_ms
			  : MIN(2 * c->idle_ms, IDLE_MAX_MS);
	return code;
}

static bool file_is_due(const struct capture *c)
{
	uint64_t age = clock_monotonic_ms() - c->sealed_ms;
	uint64_t interval = c->options->interval_ms;

	if (!c->follows)
		return true;
	/* The server's ticks come a little early or late. */
	return age + RETRY_MS >= (recorder_has_news(&c->recorder)
					  ? interval
					  : MAX(interval, c->idle_ms));
}

static void warn_because(const struct capture *c, const char *consequence)
{
	err_set(0, "warning: %s; %s", err_text(), consequence);
	warn(c);
}

static int report_lost(uint64_t count)
{
	return err_set(KV_EDAMAGED,
		       "the backup lacks damaged values (%" PRIu64
		       "); run 'kv-serve --check' for details",
		       count);
}

static bool repair_is_due(const struct capture *c)
{
	uint64_t lost = c->recorder.last.lost;

	return lost != 0 && (!c->follows || lost != c->repair.lost ||
			     clock_monotonic_ms() >= c->repair.due_ms);
}

/* Each attempt reads the whole archive, so a continuous backup backs off. */
static int repair(struct capture *c)
{
	const struct repair_options o = {
		.db = c->streams ? NULL : c->db,
		.patience_ms = is_replicated(c) ? HEAL_MS : 0,
		.stop = c->follows ? c->options->stop : NULL,
	};
	struct recorder *rec = &c->recorder;
	int r;

	recorder_drop(rec);
	r = repair_archive(rec, &o);
	if (!c->follows || is_stopped(c)) {
		c->archive_failed = r != 0;
		c->may_detour = false;
		return r;
	}
	if (r != 0) {
		warn_because(c, "cannot look for missing values");
	} else if (rec->last.lost != 0 && rec->last.lost != c->repair.lost) {
		(void)report_lost(rec->last.lost);
		warn_because(c, "they are added if the store recovers them");
	}
	c->repair.pause_ms =
		rec->last.lost != c->repair.lost
			? REPAIR_PAUSE_MIN_MS
			: MIN(2 * c->repair.pause_ms + 1, REPAIR_PAUSE_MAX_MS);
	c->repair.due_ms = clock_monotonic_ms() + c->repair.pause_ms;
	c->repair.lost = rec->last.lost;
	return 0;
}

/* The feed has sent all that its node has. */
static int on_current(struct capture *c, const struct feed_header *h)
{
	struct barrier *b = &c->barrier;
	uint64_t until_ms = b->is_passed ? h->now_ms : barrier_time(c, h);
	int r = 0;

	if (!file_is_due(c))
		return 0;
	if (b->is_passed)
		r = ask_barrier(c);
	if (r != 0 || h->at.version < b->version)
		return r;
	b->is_passed = true;
	if (recorder_has_news(&c->recorder) ||
	    until_ms / 1000 != c->recorder.last.until_ms / 1000)
		r = seal(c, until_ms);
	if (r == 0 && repair_is_due(c))
		r = repair(c);
	return r != 0 || c->follows ? r : DONE;
}

static int on_base(struct capture *c)
{
	const struct recorder *r = &c->recorder;
	char text[TIME_TEXT_MAX];

	if (c->bases++ == RESTARTS_MAX + c->detours && !c->follows)
		return err_set(KV_EIO,
			       "giving up: the base was interrupted %u "
			       "times",
			       RESTARTS_MAX);
	if (!r->continues || c->wants_base || c->bases > 1)
		return 0;
	err_set(0,
		"warning: the store's history does not reach back to the end "
		"of '%s' (%s); taking a new base, which leaves a gap",
		r->archive->dir, time_text(r->last.until_ms / 1000, text));
	warn(c);
	return 0;
}

/* A node that has not received the archive's position answers with a base,
 * which would turn the archive's latest state back. And a base that lags has no
 * known time if compaction has removed its last commit. */
static bool is_stale_base(const struct capture *c, const struct feed_header *h)
{
	uint64_t archived = c->recorder.last.to.version;
	bool ends = (h->flags & FEED_BASE_ENDS) != 0;

	if (!is_replicated(c) || h->at.version >= c->barrier.version)
		return false;
	if (ends && stamp_time(h->at.stamp) == 0)
		return true;
	return (ends ||
		((h->flags & FEED_BASE_BEGINS) && h->at.version != 0)) &&
	       h->at.version < archived && archived <= c->barrier.version;
}

static void show_progress(struct capture *c, size_t bytes)
{
	char text[64];

	c->bytes += bytes;
	if (c->follows && !c->recorder.in_base) {
		progress_erase(c->options->progress);
		return;
	}
	snprintf(text, sizeof(text), "reading the store: %" PRIu64 " MB",
		 c->bytes / 1000000);
	progress_say(c->options->progress, text);
}

/* `step` is NULL if the server only showed that it is alive. */
static int take_step(struct capture *c, const struct recorder_step *step)
{
	const struct feed_header *h;
	struct recorder *rec = &c->recorder;
	int r;

	if (is_stopped(c))
		return STOPPED;
	if (step == NULL)
		return 0;
	h = &step->header;
	if (is_stale_base(c, h))
		return err_set(KV_EUNAVAILABLE,
			       "the node lags behind the archive");
	/* A node that was resynchronised has less history than the others. */
	if ((h->flags & FEED_BASE_BEGINS) && is_replicated(c) &&
	    rec->continues && !c->wants_base &&
	    ++c->short_histories < client_feed_sources(c->db))
		return TRY_NEXT_NODE;
	/* A snapshot's clock stands still. */
	if (!c->streams)
		rec->store_ms = client_is_embedded(c->db)
					? MAX(h->now_ms, clock_wall_ms())
					: h->now_ms;
	if (h->flags & FEED_BASE_BEGINS)
		c->base_ms = barrier_time(c, h);
	c->may_detour = is_replicated(c) &&
			c->detours < client_feed_sources(c->db) + DETOURS_EXTRA;
	rec->is_strict = c->may_detour;
	r = h->flags & FEED_BASE_BEGINS || c->jobs.len > NOTED_JOBS_BYTES
		    ? stream_add_delays(&c->jobs, c->db, rec)
		    : 0;
	if (r != 0)
		return r;
	r = recorder_take(rec, step);
	c->archive_failed = r != 0;
	if (r == 0 && step->entry != NULL)
		stream_note_job(&c->jobs, step->entry);
	if (r == 0 && (h->flags & FEED_BASE_BEGINS))
		r = on_base(c);
	if (r != 0)
		return r;
	if (c->is_lost) {
		err_set(0, "the backup continues");
		warn(c);
	}
	c->heard = c->has_run = true;
	c->is_lost = false;
	show_progress(c, recorder_step_size(step));
	if (h->flags & FEED_CURRENT)
		r = on_current(c, h);
	else if ((h->flags & FEED_POSITION) && c->follows &&
		 recorder_has_news(rec) && file_is_due(c))
		r = seal(c, 0);
	if (r == 0 && (h->flags & FEED_POSITION) && recorder_is_full(rec))
		r = seal(c, 0);
	return r;
}

static int on_chunk(void *arg, const struct feed_header *h, struct slice bytes)
{
	if (h == NULL)
		return take_step(arg, NULL);
	return take_step(arg,
			 &(struct recorder_step){.header = *h, .bytes = bytes});
}

/* Only the barrier shows that a change stream has caught up. */
static int on_change(void *arg, struct recorder_step *step)
{
	struct capture *c = arg;

	if (step != NULL && (step->header.flags & FEED_POSITION) &&
	    step->header.at.version >= c->barrier.version)
		step->header.flags |= FEED_CURRENT;
	return take_step(c, step);
}

static int connect_store(struct capture *c)
{
	int r = kv_open(&c->db, c->options->where);

	c->connected |= r == 0;
	return r == 0 ? ask_barrier(c) : r;
}

static const struct feed_position *resume_point(const struct capture *c)
{
	const struct recorder *r = &c->recorder;

	return r->continues && !c->wants_base ? &r->last.to : NULL;
}

static int read_stream(struct capture *c, uint64_t id)
{
	struct stream stream;
	int r = stream_open(&stream, c->db, id, &c->recorder);

	c->streams = r == 0;
	if (r == 0)
		r = stream_read(&stream, c->db, resume_point(c),
				c->barrier.version, on_change, c);
	c->streams = false;
	return r;
}

/* The store has no feed, or not for this user; err_text() says why. */
static int fall_back(struct capture *c, int code)
{
	char refusal[ERR_TEXT_MAX];
	struct profile profile;
	const char *why;
	int r;

	snprintf(refusal, sizeof(refusal), "%s", err_text());
	r = profile_read(c->db, &profile);
	if (r != 0)
		return r;
	if (profile.in_ceph) {
		code = read_stream(c, profile.id);
		if (code != KV_EUSAGE || c->heard)
			return code;
	}
	why = profile.no_log != NULL ? profile.no_log : refusal;
	c->archive_failed = true;
	if (c->follows)
		return err_set(code == KV_EPERM ? code : KV_EUSAGE,
			       "cannot back up continuously: %s", why);
	r = full_backup(&c->recorder, c->db, &profile, why,
			c->options->progress);
	return r == 0 ? DONE : r;
}

static int scan_past_damage(struct capture *c)
{
	struct profile profile;
	int r = profile_read(c->db, &profile);

	c->archive_failed = true;
	if (r == 0)
		r = full_backup(&c->recorder, c->db, &profile,
				"a record of the store is damaged",
				c->options->progress);
	return r == 0 ? DONE : r;
}

/* One connection. 0: the store was read directly, to its end. */
static int attempt(struct capture *c, size_t nth)
{
	char cursor[FEED_CURSOR_MAX] = "";
	int r = connect_store(c);

	c->heard = c->archive_failed = c->may_detour = false;
	if (resume_point(c) != NULL)
		feed_cursor(resume_point(c), cursor);
	if (r == 0)
		r = c->must_scan ? scan_past_damage(c)
				 : client_feed(c->db, slice_str(cursor), nth,
					       on_chunk, c);
	if (c->db != NULL && !c->heard && !c->archive_failed &&
	    (r == KV_EUSAGE || r == KV_EPERM))
		r = fall_back(c, r);
	if (r >= 0 && c->heard && resume_point(c) != NULL &&
	    !c->recorder.in_base)
		client_feed_confirm(c->db, resume_point(c)->version);
	kv_close(c->db);
	c->db = NULL;
	return r;
}

/* Keeps the whole commits that have arrived. */
static int end_attempt(struct capture *c, int code)
{
	struct err_saved why;
	int r = 0;

	err_save(&why);
	/* Jobs whose delays are unknown are read again. */
	if (!c->archive_failed && recorder_has_news(&c->recorder) &&
	    c->jobs.len == 0)
		r = seal(c, 0);
	buf_release(&c->jobs);
	recorder_drop(&c->recorder);
	records_decoder_release(&c->recorder.parser.decoder);
	return r != 0 ? r : code < 0 ? err_restore(code, &why) : code;
}

static bool is_transient(const struct capture *c, int code)
{
	return !c->archive_failed &&
	       (code == KV_EUNREACHABLE || code == KV_EUNAVAILABLE ||
		code == KV_ETIMEOUT || code == KV_ELOCKED);
}

static void pause_for(const struct capture *c, uint64_t ms)
{
	for (; ms != 0 && !is_stopped(c); ms -= MIN(ms, RETRY_MS))
		poll(NULL, 0, (int)MIN(ms, RETRY_MS));
}

static void pause_after_scan(struct capture *c)
{
	c->must_scan = false;
	c->bases = 0;
	c->scan_pause_ms = MAX(MIN(4 * c->scan_pause_ms, SCAN_PAUSE_MAX_MS),
			       c->options->interval_ms);
	pause_for(c, c->scan_pause_ms);
}

static int run(struct capture *c)
{
	const struct capture_options *o = c->options;
	uint64_t patience_ms =
		o->where->timeout_ms ? o->where->timeout_ms : 5000;
	uint64_t deadline_ms = clock_monotonic_ms() + patience_ms;

	for (size_t nth = 0;; nth++) {
		uint64_t began_ms = clock_monotonic_ms(), retry_ms = 0;
		int r = attempt(c, nth);
		bool in_log = c->recorder.continues && !c->wants_base &&
			      !c->recorder.in_base && c->bases == 0;

		r = end_attempt(c, r);
		if (c->heard)
			deadline_ms = clock_monotonic_ms() + patience_ms;
		else if (r == KV_EUNAVAILABLE && o->where->timeout_ms != 0)
			retry_ms = clock_monotonic_ms() - began_ms;
		c->lacked_quorum = !c->heard && r == KV_EUNAVAILABLE;
		if (r == TRY_NEXT_NODE)
			continue;
		if (r == DONE && !c->follows)
			return 0;
		if (r == STOPPED && c->bases != 0)
			return err_set(KV_ETIMEOUT,
				       "stopped during a base, which is "
				       "discarded");
		if (r == STOPPED) {
			c->follows = false;
		} else if (r == DONE) {
			pause_after_scan(c);
		} else if (r == 0) {
			pause_for(c, o->interval_ms);
		} else if (r == KV_EDAMAGED && c->may_detour) {
			pause_for(c, RETRY_MS * c->detours++);
		} else if ((r == RECORDER_NEEDS_BASE || r == KV_EDAMAGED) &&
			   in_log && (c->heard || r == RECORDER_NEEDS_BASE)) {
			warn_because(c,
				     "taking a new base, which leaves a gap");
			c->wants_base = true;
		} else if (r == KV_EDAMAGED && !in_log && !c->must_scan) {
			c->must_scan = true;
		} else if (!is_transient(c, r) || !c->connected ||
			   is_stopped(c) ||
			   (!(c->follows && c->has_run) &&
			    clock_monotonic_ms() + retry_ms >= deadline_ms)) {
			return r;
		} else {
			if (c->follows && c->has_run && !c->is_lost &&
			    !c->heard) {
				warn_because(c, "waiting for the store");
				c->is_lost = true;
			}
			pause_for(c, RETRY_MS);
		}
	}
}

int capture(struct archive *a, const struct capture_options *o)
{
	struct capture c = {
		.options = o,
		.follows = o->follow,
		.wants_base = o->new_base,
		.idle_ms = o->interval_ms,
	};
	const struct recorder *rec = &c.recorder;
	int r = recorder_init(&c.recorder, a);
	uint64_t lost;

	if (r == 0 && o->heir != 0)
		recorder_change_store(&c.recorder, o->heir);
	if (r == 0)
		r = run(&c);
	progress_erase(o->progress);
	/* The latest state may be whole while an earlier one is not. */
	lost = MAX(rec->last.lost,
		   rec->damaged - MIN(rec->damaged, rec->repaired));
	return r == 0 && lost != 0 ? report_lost(lost) : r;
}

static int note_id(void *id, const struct feed_header *h, struct slice bytes)
{
	(void)bytes;
	if (h == NULL)
		return 0;
	*(uint64_t *)id = h->id;
	return DONE;
}

/* Any key would do: asking for one reads the least. */
int capture_identify(kv *db, uint64_t *id)
{
	int r = client_feed(db, slice_str("key:00"), 0, note_id, id);
	bool is_denied = r == KV_EPERM;
	struct profile profile;

	if (r != KV_EUSAGE && r != KV_EPERM)
		return MIN(r, 0);
	r = profile_read(db, &profile);
	*id = profile.id;
	return r == 0 && is_denied && *id == 0 ? KV_EPERM : r;
}
