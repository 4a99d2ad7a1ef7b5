/*
 * stream.c - see stream.h.
 *
 * A stream without a usable position lists the store, a page at a time. Buckets
 * have no common snapshot, so each page is merged with the journal:
 *
 *	1. Scan the page.
 *	2. Wait for a barrier: the journal then has all that the scan saw.
 *	3. Report the journal up to the barrier, but only for keys up to the end
 *	   of the page. Keys that occur there are struck from the page.
 *	4. Report the rest of the page.
 *
 * No key goes back to an older value, and after the last page the subscriber
 * has the state at the last barrier.
 */
#include "coord/ceph/stream.h"

#include "store/follow.h"
#include "txn/rights.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* Changes that one step looks at. */
#define STEP_CHANGES 8192u
/* Resets in a row without a cursor, before the log counts as unusable. */
#define RESETS_MAX 8u

enum phase {
	STARTING, /* waits for the journal's position */
	SCANNING,
	SYNCING,
	REPLAYING,
	LISTING,
	TAILING,
};

/* Where the next change is. The page may have to be read again, and can have
 * other bounds then; so `offset` only holds for one `serial`. */
struct place {
	char after[JOURNAL_NAME_SIZE];
	uint64_t carried; /* changes of its first write that precede the page */
	uint64_t serial;
	size_t offset;
	uint64_t position, nth; /* the change at `offset` */
};

struct stream {
	struct subscription subscription;
	LIST_ENTRY(stream) next;
	struct streams *streams;
	struct subscriber who;
	struct buf prefix;
	bool past_damage, wants_times, has_goal;
	enum { FROM_START, FROM_NOW, FROM_POSITION } from;
	uint64_t goal;

	enum phase phase;
	bool is_asking, is_closed;
	int failed;
	char why[ERR_TEXT_MAX];

	uint64_t id;	 /* of the journal; before that, of the cursor or 0 */
	uint64_t done;	 /* the writes up to this position are passed, */
	uint64_t passed; /* and this many changes of the next */
	struct place place;
	bool owes_reset;  /* before the next event */
	bool owes_gap;	  /* an "at" without a cursor: older changes are gone */
	bool owes_cursor; /* an "at" is due at the end of the journal */
	bool has_moved;	  /* since the last cursor */
	unsigned resets;

	/* The last change that was reported of the current write waits here, to
	 * get the cursor if no other follows. */
	struct logged_change held;
	struct buf held_bytes;

	/* The listing */
	uint64_t barrier;
	struct arena memory;
	struct reply page; /* struck items are not `found` */
	size_t listed;
};

static void stream_free(struct stream *f)
{
	arena_release(&f->memory);
	buf_release(&f->held_bytes);
	buf_release(&f->prefix);
	free(f);
}

static int refuse_no_log(void)
{
	return err_set(KV_EUSAGE,
		       "this store in Ceph has no change log: start one front "
		       "end with --change-log");
}

static int check_reach(const struct streams *s)
{
	return relay_status(s->relay).is_cut_off
		       ? err_set(KV_EUNAVAILABLE,
				 "this front end cannot read the change log; "
				 "see its log")
		       : 0;
}

static void fail(struct stream *f, int code, const char *why)
{
	f->failed = code;
	snprintf(f->why, sizeof(f->why), "%s", why);
}

static void seek(struct stream *f, uint64_t position)
{
	f->done = position;
	f->passed = 0;
	f->held.kind = KV_CHANGE_NONE;
	f->place = (struct place){0};
	(void)journal_name(f->place.after, position, JOURNAL_PIECE_LAST);
}

/* ---- requests ---- */

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply);

static void ask_barrier(struct stream *f, enum phase phase)
{
	f->phase = phase;
	f->is_asking = true;
	relay_order(f->streams->relay, RELAY_BARRIER, 0, on_reply, f);
}

static void scan(struct stream *f)
{
	const struct request req = {
		.op = OP_SCAN,
		.range.prefix = buf_slice(&f->prefix),
		.cursor = f->page.cursor,
		.stale_ok = true,
		.reply_max = REQUEST_PAGE_MAX,
	};

	f->phase = SCANNING;
	f->is_asking = true;
	scheduler_submit(f->streams->scheduler, &req, on_reply, f);
}

static void on_position(struct stream *f, uint64_t id, uint64_t last)
{
	bool resumes = f->from == FROM_POSITION && f->done <= last &&
		       (f->id == 0 || f->id == id);

	if (id == 0) {
		fail(f, refuse_no_log(), err_text());
		return;
	}
	f->id = id;
	f->goal = last;
	f->phase = TAILING;
	f->owes_cursor = f->from == FROM_NOW;
	seek(f, resumes ? f->done : last);
	if (resumes || f->from == FROM_NOW)
		return;
	f->owes_reset = true;
	f->page = (struct reply){0};
	scan(f);
}

static void on_page(struct stream *f, const struct reply *reply)
{
	arena_release(&f->memory);
	f->listed = 0;
	if (reply_clone(&f->page, reply, &f->memory))
		ask_barrier(f, SYNCING);
	else
		fail(f, err_no_memory("a change stream"), err_text());
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct stream *f = arg;

	(void)req;
	f->is_asking = false;
	if (f->is_closed) {
		stream_free(f);
		return;
	}
	if (reply->code != 0) {
		fail(f, reply->code, reply->message);
	} else if (f->phase == STARTING) {
		on_position(f, reply->count, reply->version);
	} else if (f->phase == SCANNING) {
		on_page(f, reply);
	} else {
		f->barrier = reply->version;
		f->phase = REPLAYING;
	}
	f->who.wake(f->who.arg);
}

/* The journal does not continue from the position. */
static int reset(struct stream *f)
{
	if (f->resets++ == RESETS_MAX)
		return err_set(KV_EDAMAGED,
			       "cannot list the keys: the change log is "
			       "damaged, or is trimmed faster than this "
			       "subscriber reads; raise --history");
	f->from = FROM_START;
	ask_barrier(f, STARTING);
	return 0;
}

/* ---- events ---- */

static void tell(struct stream *f, struct follow_step *step,
		 const struct logged_change *c, uint64_t position,
		 bool is_whole)
{
	char cursor[FOLLOW_CURSOR_MAX];
	struct item item = c->item;
	struct reply reply = {
		.op = OP_FOLLOW,
		.items = &item,
		.nitems = item.key.len != 0,
		.version = position,
	};

	if (f->owes_reset) {
		f->owes_reset = false;
		tell(f, step, &(struct logged_change){.kind = KV_CHANGE_RESET},
		     f->done, is_whole && c->kind == KV_CHANGE_NONE);
		if (c->kind == KV_CHANGE_NONE)
			return;
	}
	reply.change = c->kind;
	reply.committed_ms = f->wants_times ? c->committed_ms : 0;
	if (is_whole) {
		snprintf(cursor, sizeof(cursor), "%" PRIu64 ".%016" PRIx64,
			 position, f->id);
		reply.cursor = slice_str(cursor);
		f->has_moved = f->owes_cursor = false;
		f->resets = 0;
	}
	step->told += step->fn(step->arg, &reply);
}

static void tell_position(struct stream *f, struct follow_step *step)
{
	tell(f, step, &(struct logged_change){.kind = KV_CHANGE_NONE}, f->done,
	     true);
}

static bool sees(const struct stream *f, const struct follow_step *step,
		 struct slice key)
{
	return slice_has_prefix(key, buf_slice(&f->prefix)) &&
	       (step->rights == NULL ||
		rights_allow(step->rights, RIGHT_READ, key));
}

/* ---- the listing ---- */

static int by_key(const void *key, const void *item)
{
	return slice_cmp(*(const struct slice *)key,
			 ((const struct item *)item)->key);
}

/* Whether the listing has reached the key, with the current page. */
static bool is_listed(const struct stream *f, struct slice key)
{
	const struct reply *page = &f->page;

	assert(page->cursor.len == 0 || page->nitems != 0);
	return page->cursor.len == 0 ||
	       slice_cmp(key, page->items[page->nitems - 1].key) <= 0;
}

static void strike(struct stream *f, struct slice key)
{
	struct item *item =
		f->page.nitems == 0
			? NULL
			: bsearch(&key, f->page.items, f->page.nitems,
				  sizeof(*item), by_key);

	if (item != NULL)
		item->found = false;
}

/* The index of the first item from `i` on that is to be reported. */
static size_t next_item(const struct stream *f, const struct follow_step *step,
			size_t i)
{
	while (i < f->page.nitems &&
	       !(f->page.items[i].found && sees(f, step, f->page.items[i].key)))
		i++;
	return i;
}

static int list(struct stream *f, struct follow_step *step)
{
	const size_t n = f->page.nitems;
	const bool is_last = f->page.cursor.len == 0;
	char text[KEY_TEXT_MAX];

	f->owes_cursor = true;
	for (f->listed = next_item(f, step, f->listed); f->listed < n;) {
		struct logged_change c = {.kind = KV_CHANGE_SET,
					  .item = f->page.items[f->listed]};

		step->more = step->told >= step->max;
		step->waits = !step->more && c.item.value.len > step->value_max;
		if (step->more || step->waits)
			return 0;
		if (c.item.damaged && !f->past_damage)
			return err_set(KV_EDAMAGED,
				       "the value of '%s' is damaged in the "
				       "pool: set or delete the key",
				       key_text(c.item.key, text));
		if (c.item.damaged)
			c = (struct logged_change){.kind = KV_CHANGE_DAMAGED,
						   .item.key = c.item.key};
		f->listed = next_item(f, step, f->listed + 1);
		tell(f, step, &c, f->done, is_last && f->listed == n);
	}
	if (!is_last) {
		scan(f);
		return 0;
	}
	if (f->owes_cursor)
		tell_position(f, step);
	arena_release(&f->memory);
	f->phase = TAILING;
	step->more = true;
	return 0;
}

/* ---- the journal ---- */

static void tell_held(struct stream *f, struct follow_step *step, bool is_whole)
{
	if (f->held.kind != KV_CHANGE_NONE)
		tell(f, step, &f->held, f->done + 1, is_whole);
	f->held.kind = KV_CHANGE_NONE;
}

/* The held change must outlive its page. */
static int keep_held(struct stream *f)
{
	struct item *item = &f->held.item;
	struct buf *bytes = &f->held_bytes;

	if (f->held.kind == KV_CHANGE_NONE) {
		buf_release(bytes);
		return 0;
	}
	if (item->key.data == bytes->data)
		return 0;
	buf_clear(bytes);
	buf_append_slice(bytes, item->key);
	buf_append_slice(bytes, item->value);
	if (buf_failed(bytes))
		return err_no_memory("a change stream");
	item->key.data = bytes->data;
	item->value.data = bytes->data + item->key.len;
	return 0;
}

/* False: its value is too large to be reported now. */
static bool take_change(struct stream *f, struct follow_step *step,
			const struct logged_change *c)
{
	bool is_replayed = f->phase == REPLAYING;

	if (sees(f, step, c->item.key) &&
	    (!is_replayed || is_listed(f, c->item.key))) {
		if (c->item.value.len > step->value_max)
			return false;
		if (is_replayed)
			strike(f, c->item.key);
		tell_held(f, step, false);
		f->held = *c;
	}
	f->passed++;
	if (!c->is_last)
		return true;
	f->has_moved = true;
	tell_held(f, step, !is_replayed);
	f->done++;
	f->passed = 0;
	return true;
}

static void turn_page(struct stream *f, const struct journal_page *page)
{
	struct place *p = &f->place;

	if (!page->is_open) {
		seek(f, f->done);
		return;
	}
	*p = (struct place){.carried = p->nth};
	memcpy(p->after, page->last, JOURNAL_NAME_SIZE);
}

/* Reads on in the page, up to that position. False: the page is malformed. */
static bool read_page(struct stream *f, struct follow_step *step,
		      const struct journal_page *page, uint64_t until)
{
	struct place *p = &f->place;

	if (p->serial != page->serial) {
		p->serial = page->serial;
		p->offset = 0;
		p->position = page->first;
		p->nth = p->carried;
	}
	for (unsigned n = 0;
	     n < STEP_CHANGES && p->offset < page->changes.len &&
	     f->done < until && step->told < step->max;
	     n++) {
		struct slice rest = slice_of(page->changes.data + p->offset,
					     page->changes.len - p->offset);
		struct logged_change c;

		if (!changes_next(&rest, &c) || p->position > f->done + 1)
			return false;
		step->waits = p->position > f->done && p->nth == f->passed &&
			      !take_change(f, step, &c);
		if (step->waits)
			break;
		p->offset = page->changes.len - rest.len;
		p->position += c.is_last;
		p->nth = c.is_last ? 0 : p->nth + 1;
	}
	if (p->offset == page->changes.len)
		turn_page(f, page);
	return true;
}

static int read_journal(struct stream *f, struct follow_step *step,
			uint64_t until)
{
	const struct journal_page *page =
		journal_cache_get(&f->streams->cache, f->place.after);

	if (page == NULL)
		return 0;
	if (page->code != 0 && page->code != KV_ENOTFOUND)
		return err_set(page->code, "%s", page->why);
	if (page->journal.id != f->id)
		return err_set(KV_EUNAVAILABLE,
			       "the change log was replaced: restart this "
			       "front end");
	if (page->code != 0 || page->journal.trimmed > f->done ||
	    !read_page(f, step, page, until))
		return reset(f);
	step->more = !step->waits;
	return keep_held(f);
}

static int tail(struct stream *f, struct follow_step *step)
{
	uint64_t last = hints_position(f->streams->hints);

	if (f->owes_gap)
		tell(f, step, &(struct logged_change){.kind = KV_CHANGE_NONE},
		     f->done, false);
	f->owes_gap = false;
	if (f->passed == 0 && (f->owes_cursor || (step->mark && f->has_moved) ||
			       (f->has_goal && f->done >= f->goal))) {
		f->has_goal &= f->done < f->goal;
		tell_position(f, step);
	}
	if (f->done < last)
		return read_journal(f, step, f->has_goal ? f->goal : last);
	return check_reach(f->streams);
}

static int stream_step(struct subscription *s, struct follow_step *step)
{
	struct stream *f = (struct stream *)s;

	step->told = 0;
	step->after = 0;
	step->more = step->waits = false;
	if (f->failed != 0)
		return err_set(f->failed, "%s", f->why);
	if (f->phase == REPLAYING && f->done < f->barrier)
		return read_journal(f, step, f->barrier);
	if (f->phase == REPLAYING)
		f->phase = LISTING;
	if (f->phase == LISTING)
		return list(f, step);
	return f->phase == TAILING ? tail(f, step) : 0;
}

/* ---- opening and closing ---- */

static void stream_close(struct subscription *s)
{
	struct stream *f = (struct stream *)s;

	LIST_REMOVE(f, next);
	f->is_closed = true;
	if (!f->is_asking)
		stream_free(f);
}

static int parse_start(struct stream *f, struct slice after)
{
	if (buf_failed(&f->prefix))
		return err_no_memory("a change stream");
	if (after.len == 0)
		return 0;
	if (slice_eq(after, slice_str("oldest"))) {
		f->from = FROM_POSITION;
		f->done = relay_status(f->streams->relay).journal.trimmed;
		f->owes_gap = f->done != 0;
		return 0;
	}
	f->from = slice_eq(after, slice_str("now")) ? FROM_NOW : FROM_POSITION;
	return f->from == FROM_NOW
		       ? 0
		       : follow_parse_cursor(after, &f->done, &f->id,
					     &(uint64_t){0});
}

/* No barrier may come first: it could pass what the subscriber writes next. */
static int start_at_once(struct stream *f)
{
	struct journal known = relay_status(f->streams->relay).journal;

	if (!known.is_ready)
		return refuse_no_log();
	on_position(f, known.id, hints_position(f->streams->hints));
	return 0;
}

int streams_open(struct streams *s, const struct request *req,
		 const struct subscriber *who, struct subscription **out)
{
	struct stream *f;
	bool at_once;
	int r;

	if (req->raw)
		return err_set(KV_EUSAGE, "a store in Ceph has no raw stream");
	f = malloc(sizeof(*f));
	if (f == NULL)
		return err_no_memory("a change stream");
	*f = (struct stream){
		.subscription = {stream_step, stream_close},
		.streams = s,
		.who = *who,
		.past_damage = req->past_damage,
		.wants_times = req->wants_times,
		.has_goal = req->has_goal,
	};
	buf_append_slice(&f->prefix, req->range.prefix);
	r = parse_start(f, req->cursor);
	if (r == 0)
		r = check_reach(s);
	at_once = who->is_confirmed && f->from == FROM_NOW;
	if (r == 0 && at_once)
		r = start_at_once(f);
	if (r != 0) {
		stream_free(f);
		return r;
	}
	LIST_INSERT_HEAD(&s->all, f, next);
	*out = &f->subscription;
	if (!at_once)
		ask_barrier(f, STARTING);
	return 0;
}

static void wake_all(void *arg)
{
	struct streams *s = arg;
	struct stream *f;

	LIST_FOREACH (f, &s->all, next)
		f->who.wake(f->who.arg);
}

void streams_init(struct streams *s, struct ceph *ceph,
		  struct scheduler *scheduler, struct relay *relay,
		  const struct hints *hints)
{
	*s = (struct streams){
		.scheduler = scheduler,
		.relay = relay,
		.hints = hints,
		.cache = {.ceph = ceph, .wake = wake_all, .arg = s},
	};
}

void streams_release(struct streams *s)
{
	journal_cache_release(&s->cache);
}

void streams_turn(struct streams *s)
{
	uint64_t position = hints_position(s->hints);

	if (position == s->position)
		return;
	s->position = position;
	wake_all(s);
}

void streams_tick(struct streams *s, uint64_t now_ms)
{
	journal_cache_tick(&s->cache, now_ms);
	if (relay_status(s->relay).is_cut_off)
		wake_all(s);
}
