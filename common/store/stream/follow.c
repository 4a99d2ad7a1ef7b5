/*
 * follow.c - reads the log for somebody who follows the store. See follow.h.
 *
 * A step that finds nothing to tell costs little: a follower that is at the end
 * of the log looks whether the newest segment has grown. What must be passed by
 * to find a position is at most one segment, and is read in steps like all
 * else.
 */
#include "store/stream/follow_impl.h"

#include "base/number.h"
#include "segment/prefix_tombstone.h"
#include "store/log/chain.h"

#include <assert.h>
#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define TO_END UINT64_MAX

/* A node that is so far behind the others is not waited for. */
#define PATIENCE_MS 3000u

/* So often the log is tried anew before it counts as damaged. */
#define FAILURES_MAX 8u

/* Of a cursor's time. It reaches to the year 10889. */
#define DUE_DIGITS 12
#define DUE_MAX (((uint64_t)1 << 4 * DUE_DIGITS) - 1)

/* ---- positions ---- */

/* What a cursor has besides the version. Never 0. */
static uint64_t origin_of(const struct follow *f, uint64_t term)
{
	return XXH3_64bits_withSeed(&term, sizeof(term), f->id) | 1;
}

/* A store that is alone clears this bit of the origin, to say that a cursor
 * without a time has no key that expires. */
#define EXPIRY_UNKNOWN 1u

static char *write_hex(char *p, uint64_t n, int digits)
{
	*p++ = '.';
	for (int shift = 4 * (digits - 1); shift >= 0; shift -= 4)
		*p++ = "0123456789abcdef"[n >> shift & 15];
	return p;
}

/* "version.origin[.due]"; parse_after() reads it. */
static struct slice write_cursor(const struct store *s, struct follow *f,
				 uint64_t version, uint64_t origin)
{
	char room[DIGITS_MAX];
	struct slice digits = u64_digits(version, room);
	char *p = mempcpy(f->cursor, digits.data, digits.len);

	p = write_hex(p, commit_is_local(s) ? origin ^ EXPIRY_UNKNOWN : origin,
		      16);
	if (commit_is_local(s) && f->due_ms != UINT64_MAX)
		p = write_hex(p, MIN(f->due_ms, DUE_MAX), DUE_DIGITS);
	return slice_of(f->cursor, (size_t)(p - f->cursor));
}

void follow_tell(struct follow *f, struct follow_step *step,
		 const struct follow_event *e)
{
	const struct stored_item *from = e->item;
	struct item item;
	struct reply reply = {
		.op = OP_FOLLOW,
		.change = e->kind,
		.version = e->at,
		.committed_ms = f->wants_times ? e->time * 1000 : 0,
	};

	if (from != NULL) {
		item = (struct item){
			.key = from->key,
			.value = from->value,
			.vector = from->vector,
			.version = from->version,
			.expires_ms = from->expires_ms,
			.found = true,
			.typed = (from->flags & ITEM_TYPED) != 0,
		};
		reply.items = &item;
		reply.nitems = 1;
	}
	follow_note_expiry(step->store, f, e);
	f->open = e->more;
	f->failures = 0;
	if (!e->more) {
		reply.cursor = write_cursor(step->store, f, e->at,
					    origin_of(f, e->term));
		f->moved = false;
	}
	step->told += step->fn(step->arg, &reply);
}

/* ---- places ---- */

static void stand_at(struct follow *f, const struct segment *seg, uint64_t at)
{
	f->number = seg->header.number;
	f->slot = seg->slot;
	f->at = at;
	f->item = f->held = 0;
}

/* Up to here changes can be told, or could when there is a log. */
static uint64_t end_version(const struct store *s)
{
	if (commit_is_local(s))
		return s->commit.found_version;
	return s->commit.agreed < s->commit.durable ? s->commit.agreed
						    : s->commit.durable;
}

bool follow_lacks_expiry(const struct store *s, uint64_t ms)
{
	return s->keys.next_expiry_ms != UINT64_MAX &&
	       s->keys.next_expiry_ms + ms < store_expiry_clock(s);
}

/* In front of the last entry, which is then passed by. */
static void to_last_entry(const struct store *s, struct follow *f)
{
	struct log_place p;

	if (!log_has(s, f->version)) {
		(void)store_log_term(s, f->version, &f->term);
		return;
	}
	f->pass_to = f->version;
	if (log_seek(s, f->version, LOG_HEADER, &p) == 0)
		stand_at(f, s->log->parts[p.part]->seg, p.at);
}

static void follow_to_end(struct store *s, struct follow *f)
{
	const struct segment *seg = chain_newest(s);

	f->item = f->held = f->number = f->pass_to = f->origin = 0;
	buf_release(&f->deleted);
	buf_release(&f->held_key);
	buf_release(&f->held_value);
	chunk_log_release(&f->chunks);
	f->superseded = 0;
	f->version = end_version(s);
	f->term = 0;
	if (!commit_is_local(s)) {
		to_last_entry(s, f);
	} else if (seg != NULL && s->commit.last_version != 0) {
		f->version = s->commit.last_version;
		f->term = s->commit.last_run;
		stand_at(f, seg, seg->durable);
	} else if (seg != NULL) {
		stand_at(f, seg, SEGMENT_RECORDS_AT);
		f->pass_to = TO_END;
	}
}

/* Stands at the end of the log; and tells all that there is from now on. */
static void follow_reset(struct store *s, struct follow *f)
{
	follow_to_end(s, f);
	f->phase = FOLLOW_RESETS;
	f->due_ms = UINT64_MAX;
	buf_clear(&f->listed);
}

int follow_parse_cursor(struct slice after, uint64_t *position,
			uint64_t *history, uint64_t *due_ms)
{
	unsigned long long version, origin = 0, due = 0;
	char text[FOLLOW_CURSOR_MAX];
	int end = 0;

	snprintf(text, sizeof(text), "%.*s", (int)after.len, after.data);
	if (strspn(text, "0123456789.abcdef") != after.len ||
	    sscanf(text, "%llu%n.%16llx%n.%16llx%n", &version, &end, &origin,
		   &end, &due, &end) < 1 ||
	    (size_t)end != after.len)
		return err_set(KV_EUSAGE,
			       "invalid change stream position '%s': expected "
			       "a number, a cursor or 'now'",
			       text);
	*position = version;
	*history = origin;
	*due_ms = due;
	return 0;
}

static int parse_after(struct store *s, struct follow *f, struct slice after)
{
	uint64_t version = 0, origin = 0, due_ms = 0;
	int r = follow_parse_cursor(after, &version, &origin, &due_ms);

	if (r != 0)
		return r;
	f->pass_to = f->version = version < TO_END ? version : TO_END - 1;
	if (due_ms != 0 || (origin & EXPIRY_UNKNOWN))
		f->due_ms = MAX(due_ms, 1);
	if (origin != 0)
		origin |= EXPIRY_UNKNOWN;
	/* Before the first record there is none to be compared. */
	f->origin = version != 0 ? origin : 0;
	if ((version == 0 && origin != 0 && origin != origin_of(f, 0)) ||
	    follow_may_miss_expiry(s, f) ||
	    /* A plain number does not say which keys its subscriber has. */
	    (origin == 0 && version != 0 && commit_is_local(s) &&
	     version < s->history.freed_version))
		follow_reset(s, f);
	return 0;
}

/* A node that was just started does not know yet that what it has is old. So it
 * waits until the last entry that it has now can be told, or has given way. */
static void behind_log(const struct store *s, struct follow *f)
{
	uint64_t last = s->commit.appended, term;

	if (last <= f->version || !log_has(s, last) ||
	    store_log_term(s, last, &term) != 0)
		return;
	f->number = 0;
	f->version = f->pass_to = last;
	f->origin = origin_of(f, term);
}

int follow_begin(struct store *s, struct follow *f, uint64_t id,
		 struct slice prefix, struct slice after)
{
	*f = (struct follow){
		.prefix = prefix,
		.id = id != 0 ? id : s->ident.id,
		.run = s->commit.run,
		.patience_ms = store_now(s) + PATIENCE_MS,
		.due_ms = UINT64_MAX,
	};
	s->history.subscribed = true;
	if (after.len == 0) {
		follow_reset(s, f);
	} else if (slice_eq(after, slice_str("now"))) {
		follow_to_end(s, f);
		behind_log(s, f);
		f->due_ms = store_expiry_clock(s);
		f->open = true;
	} else if (slice_eq(after, slice_str("oldest"))) {
		f->skips_gaps = true;
	} else {
		return parse_after(s, f, after);
	}
	return 0;
}

void follow_set_goal(const struct store *s, struct follow *f, uint64_t position)
{
	uint64_t committed = commit_is_local(s) && s->commit.last_version != 0
				     ? s->commit.last_version
				     : end_version(s);

	f->has_goal = true;
	f->goal = position > committed ? position : committed;
}

void follow_end(struct follow *f)
{
	buf_release(&f->listed);
	buf_release(&f->expiring);
	buf_release(&f->deleted);
	buf_release(&f->held_key);
	buf_release(&f->held_value);
	chunk_log_release(&f->chunks);
}

void follow_move(struct follow *f, const struct follow *to)
{
	assert(follow_is_between_records(to) && to->prefix.len == 0);
	follow_end(f);
	*f = *to;
	buf_init(&f->listed);
	buf_init(&f->deleted);
	buf_init(&f->held_key);
	buf_init(&f->held_value);
	f->chunks = (struct chunk_log){0};
}

/* The segment that a version is in, or that begins behind it. */
static const struct segment *find(const struct store *s, const struct follow *f)
{
	/* To be compared, the record itself is needed. */
	if (f->pass_to == 0)
		return chain_find(s, f->version);
	return f->version != 0 ? chain_find(s, f->version - 1) : NULL;
}

enum found { FOUND, AT_END, GAP, NOT_YET };

/* From nowhere: to the segment of the position. */
static enum found seek(struct store *s, struct follow *f)
{
	const struct segment *seg = find(s, f);

	if (seg == NULL) {
		/* Nothing was written since, and nothing has to be compared. */
		return chain_newest(s) == NULL && f->pass_to == 0 &&
				       f->version == end_version(s)
			       ? AT_END
			       : GAP;
	}
	stand_at(f, seg, SEGMENT_RECORDS_AT);
	if (seg->header.base_version != f->version && f->pass_to == 0)
		f->pass_to = f->version;
	return FOUND;
}

/* From the end of a segment, which may be gone, to the next one. */
static enum found go_on(const struct store *s, struct follow *f)
{
	const struct segment *next = chain_next(s, f->number);

	if (next == NULL && chain_lost_end(s, f->version)) {
		if (f->pass_to != TO_END)
			return GAP;
		f->version = commit_version_settled(s);
		f->term = 0;
	}
	if (next == NULL)
		return AT_END;
	if (!chain_continues(next, f->version, f->number, f->at))
		return GAP;
	stand_at(f, next, SEGMENT_RECORDS_AT);
	return FOUND;
}

/* The segment of the next record. */
static enum found find_place(struct store *s, struct follow *f,
			     const struct segment **out)
{
	enum found r = FOUND;

	while (r == FOUND) {
		struct segment *seg = f->slot < s->segs.nslots
					      ? s->segs.slots[f->slot]
					      : NULL;

		if (f->number == 0) {
			r = seek(s, f);
			continue;
		}
		if (seg != NULL && seg->header.number == f->number &&
		    f->at < seg->durable) {
			/* A store that is opened on demand maps late. */
			*out = seg;
			return seg->base != NULL || segment_need_map(seg) == 0
				       ? FOUND
				       : GAP;
		}
		r = go_on(s, f);
	}
	return r;
}

/* ---- records ---- */

/* The record is one to be passed by on the way to the position. */
static enum found pass(struct follow *f, const struct record *rec)
{
	if (rec->version > f->pass_to ||
	    (rec->version == f->pass_to && f->origin != 0 &&
	     f->origin != origin_of(f, rec->term)))
		return GAP;
	f->version = rec->version;
	f->term = rec->term;
	if (rec->version == f->pass_to)
		f->pass_to = f->origin = 0;
	return FOUND;
}

int follow_read_value(struct store *s, const struct stored_item *item,
		      struct buf *out)
{
	struct stored_item plain = *item;
	int r;

	if (item->flags & ITEM_TYPED)
		return store_chunked_value(s, item->value, out);
	if (buf_reserve(out, item_plain_length(item)) == NULL)
		return err_set(KV_ENOMEM, "out of memory for a value");
	r = store_decompress(s, &plain, out->data);
	buf_advance(out, r == 0 ? plain.value.len : 0);
	return r;
}

/* False: the item has been damaged since an earlier step verified it. */
static bool tell_held(struct follow *f, struct follow_step *step,
		      const struct segment *seg, const struct record *rec,
		      bool more)
{
	struct follow_event e = {
		.kind = KV_CHANGE_SET,
		.at = rec->version,
		.term = rec->term,
		.time = rec->time,
		.more = more || f->phase != FOLLOW_TAILS,
	};
	struct stored_item item = {
		.key = buf_slice(&f->held_key),
		.version = rec->version,
		.flags = ITEM_TOMBSTONE,
	};

	if (f->held == 0 && item.key.len == 0)
		return true;
	if (f->held != 0 &&
	    (!item_decode(seg->base + f->held, seg->durable - f->held, &item) ||
	     !(f->held_verified || f->held_damaged ||
	       item_sound(seg->base + f->held, &item))))
		return false;
	if (item.flags & ITEM_TOMBSTONE)
		e.kind = item.flags & ITEM_EXPIRED ? KV_CHANGE_EXPIRE
						   : KV_CHANGE_DELETE;
	else if (f->held_damaged) {
		e.kind = KV_CHANGE_DAMAGED;
		item = (struct stored_item){.key = item.key};
	}
	use_value(&item, &f->held_value);
	e.item = &item;
	follow_tell(f, step, &e);
	buf_release(&f->held_value);
	f->held = 0;
	buf_clear(&f->held_key);
	return true;
}

/* What is still to be listed will be told then. */
static bool is_wanted(const struct follow *f, const struct follow_step *step,
		      struct slice key)
{
	return follow_sees(f, step, key) &&
	       (f->phase < FOLLOW_LISTS ||
		(f->listed.len != 0 &&
		 slice_cmp(key, buf_slice(&f->listed)) <= 0));
}

/* Whether the record at f->at also sets the key, as far as is still known. */
static bool is_replaced(const struct store *s, const struct follow *f,
			const struct record *rec, struct slice key)
{
	location l;

	return rec->count > 1 && index_get(s->keys.index, key, &l) &&
	       location_slot(l) == f->slot && location_offset(l) > f->at &&
	       location_offset(l) < f->at + RECORD_HEADER + rec->length;
}

/* Reports the keys that a prefix tombstone deleted. FOUND with f->deleted not
 * empty: there are more. */
static enum found read_range(const struct store *s, struct follow *f,
			     struct follow_step *step,
			     const struct segment *seg,
			     const struct record *rec, struct slice prefix,
			     uint64_t *work)
{
	const struct deleted_range *range =
		history_find(&s->history, rec->version, prefix);
	const struct range own = {.prefix = f->prefix};
	struct range_walk w;

	if (prefix_is_of_subkeys(prefix) ||
	    (!slice_has_prefix(prefix, f->prefix) &&
	     !slice_has_prefix(f->prefix, prefix)))
		return FOUND;
	if (range == NULL || range->keys == NULL)
		return range == NULL ? GAP : FOUND;
	range_first(range->keys, &w, &own, buf_slice(&f->deleted));
	for (; w.inside; range_next(&w)) {
		struct slice key = buf_slice(&w.key);

		if (is_wanted(f, step, key) && !is_replaced(s, f, rec, key)) {
			if (!tell_held(f, step, seg, rec, true)) {
				range_end(&w);
				return GAP;
			}
			buf_append_slice(&f->held_key, key);
		}
		*work += FOLLOW_ITEM_WORK + key.len;
		if (step->told >= step->max || *work >= FOLLOW_WORK ||
		    buf_failed(&f->held_key))
			break;
	}
	buf_release(&f->deleted);
	if (w.inside)
		f->deleted = w.key;
	else
		range_end(&w);
	return w.failed || buf_failed(&f->held_key) ? GAP : FOUND;
}

/* Whether only values are corrupt in the record at f->at. To check a record of
 * more items would take longer than a step: the listing reports those. */
static bool has_sound_keys(const struct follow *f, const struct segment *seg,
			   const struct record *rec, uint64_t *work)
{
	uint64_t cost = (uint64_t)rec->count * FOLLOW_ITEM_WORK;
	struct record checked;

	*work += cost;
	return cost <= FOLLOW_WORK &&
	       record_decode(seg->base + f->at, seg->durable - f->at, seg->seed,
			     true, &checked);
}

/* Holds the item at f->item, in place of the one before it. */
static enum found hold(struct store *s, struct follow *f,
		       struct follow_step *step, const struct segment *seg,
		       const struct record *rec, const struct stored_item *item,
		       uint64_t *work)
{
	int r = item_sound(seg->base + f->item, item) ? 0 : KV_EDAMAGED;
	struct buf value = {0};

	if (r != 0) {
		damage_in_log(s, seg, item->key, f->item);
		if (awaits_repair(step))
			return NOT_YET;
	}
	if (r != 0 && !(f->past_damage && has_sound_keys(f, seg, rec, work)))
		return GAP;
	if (r == 0 && needs_value(f, item)) {
		bool lags =
			!commit_is_local(s) && s->commit.applied < rec->version;

		if ((lags || item->flags & ITEM_TYPED) && store_is_in_steps(s))
			return NOT_YET;
		r = lags ? KV_EUNAVAILABLE : follow_read_value(s, item, &value);
	}
	if (r == KV_ENOTFOUND && f->phase == FOLLOW_TAILS) {
		r = chunk_log_advance(&f->chunks, s, seg, f->at);
		if (r == 1)
			return NOT_YET;
		if (r == 0)
			r = chunk_log_value(&f->chunks, s, item->value, &value);
	}
	*work += value.len;
	if (r != 0)
		buf_release(&value);
	if (r == KV_ENOTFOUND && f->phase != FOLLOW_TAILS) {
		f->whole = f->superseded = s->commit.applied;
		f->rollbacks = s->rollbacks;
		return FOUND;
	}
	if (r == KV_EDAMAGED && awaits_repair(step))
		return NOT_YET;
	if (r != 0 && (r != KV_EDAMAGED || !f->past_damage))
		return GAP;
	if (!tell_held(f, step, seg, rec, true)) {
		buf_release(&value);
		return GAP;
	}
	f->held_verified = true;
	f->held = f->item;
	f->held_damaged = r != 0;
	f->held_value = value;
	return FOUND;
}

/* Tells of the items of a record, until there was enough for this step. */
static enum found read_items(struct store *s, struct follow *f,
			     struct follow_step *step,
			     const struct segment *seg,
			     const struct record *rec, uint64_t *work)
{
	uint64_t end = f->at + RECORD_HEADER + rec->length;

	while (f->left != 0 && step->told < step->max && *work < FOLLOW_WORK) {
		const char *at = seg->base + f->item;
		struct stored_item item;
		enum found r = FOUND;
		bool wanted;

		if (!item_decode(at, end - f->item, &item))
			return GAP;
		segment_read_ahead(seg, f->item, item.size);
		if (is_prefix_tombstone(item.key)) {
			if (!item_sound(at, &item) ||
			    read_range(s, f, step, seg, rec,
				       tombstone_prefix(item.key), work) == GAP)
				return GAP;
			if (f->deleted.len != 0)
				return FOUND;
		}
		wanted = is_wanted(f, step, item.key);
		step->waits =
			wanted && reported_bytes(f, &item) > step->value_max;
		if (step->waits)
			return FOUND;
		if (wanted)
			r = hold(s, f, step, seg, rec, &item, work);
		if (r != FOUND)
			return r;
		f->digest = item_digest(at, f->digest);
		f->item += item.size;
		f->left--;
		*work += FOLLOW_ITEM_WORK + item.key.len;
	}
	if (f->left != 0)
		return FOUND;
	if (f->item != end ||
	    !record_head_sound(seg->base + f->at, seg->seed, f->digest))
		return GAP;
	f->version = rec->version;
	f->term = rec->term;
	f->moved = true;
	return tell_held(f, step, seg, rec, false) ? FOUND : GAP;
}

static enum found read_record(struct store *s, struct follow *f,
			      struct follow_step *step,
			      const struct segment *seg, uint64_t *work)
{
	enum found r = FOUND;
	struct record rec;
	bool counts;

	if (!record_decode(seg->base + f->at, seg->durable - f->at, seg->seed,
			   false, &rec))
		return GAP;
	/* A header is verified with its items, so a record that is not read
	 * must be verified here. */
	if (rec.version > s->commit.agreed)
		return f->version >= s->commit.agreed ||
				       has_sound_keys(f, seg, &rec, work)
			       ? AT_END
			       : GAP;
	*work += FOLLOW_ITEM_WORK;
	/* What a store alone writes without items is no change. */
	counts = commit_counts(s, rec.count);
	if (!counts && f->pass_to == 0 && !has_sound_keys(f, seg, &rec, work))
		return GAP;
	if (f->pass_to != 0 && counts) {
		if (rec.length < SEGMENT_STRIDE)
			segment_read_ahead(seg, f->at,
					   RECORD_HEADER + rec.length);
		r = pass(f, &rec);
		/* A damaged length could lead past the first changes. */
		if (f->pass_to == 0 &&
		    rec.count <= FOLLOW_WORK / FOLLOW_ITEM_WORK &&
		    !has_sound_keys(f, seg, &rec, work))
			return GAP;
	} else if (counts) {
		if (f->item == 0) {
			f->item = f->at + RECORD_HEADER;
			f->left = rec.count;
			f->digest = 0;
		}
		r = read_items(s, f, step, seg, &rec, work);
		if (r == GAP || f->left != 0)
			return r;
	}
	f->item = 0;
	f->at += RECORD_HEADER + rec.length;
	return r;
}

/* ---- steps ---- */

/* Reports the position if that is the goal, between two atomic writes. */
static void check_goal(struct follow *f, struct follow_step *step)
{
	if (!f->has_goal || f->version < f->goal || f->phase != FOLLOW_TAILS ||
	    f->pass_to != 0 || f->item != 0 ||
	    (!f->was_at_end && !follow_logs_expiry(step->store)))
		return;
	f->has_goal = false;
	follow_tell(f, step,
		    &(struct follow_event){.kind = KV_CHANGE_NONE,
					   .at = f->version,
					   .term = f->term});
}

/* All of the log was read. */
static int at_end(struct store *s, struct follow *f, struct follow_step *step)
{
	struct follow_event at = {.kind = KV_CHANGE_NONE};
	int r;

	if (f->pass_to == TO_END) {
		f->pass_to = 0;
		s->commit.last_version = f->version;
		s->commit.last_run = f->term;
	}
	if (f->phase >= FOLLOW_LISTS) {
		r = store_is_in_steps(s) ? 0 : follow_list(s, f, step);
		step->more |= f->has_goal && f->phase == FOLLOW_TAILS;
		return r;
	}
	if (f->phase == FOLLOW_SETTLES && readable_to(s) < f->whole)
		return 0;
	f->phase = FOLLOW_TAILS;
	r = follow_report_expired(s, f, step);
	if (r != 0)
		return r;
	f->was_at_end = true;
	if (commit_is_local(s))
		f->goal = 0;
	check_goal(f, step);
	at.at = f->version;
	at.term = f->term;
	if (f->open || (step->mark && f->moved))
		follow_tell(f, step, &at);
	return 0;
}

/* The log does not go on from where it stands. */
static int begin_anew(struct store *s, struct follow *f)
{
	if (f->failures++ == FAILURES_MAX)
		return err_set(KV_EDAMAGED,
			       "cannot read the end of the log; run 'kv-serve "
			       "--check' for details");
	follow_reset(s, f);
	return 0;
}

/* Continues with the next segment that compaction has left, if any. */
static bool skip_gap(const struct store *s, struct follow *f,
		     struct follow_step *step)
{
	const struct segment *next = chain_next(s, f->number);

	if (next == NULL || f->phase != FOLLOW_TAILS || f->item != 0)
		return false;
	stand_at(f, next, SEGMENT_RECORDS_AT);
	f->version = next->header.base_version;
	follow_tell(f, step,
		    &(struct follow_event){.kind = KV_CHANGE_NONE,
					   .at = f->version,
					   .more = true});
	return true;
}

/* A position that is not in the log may be one that a node is about to get. */
static bool is_awaited(const struct store *s, const struct follow *f)
{
	return !commit_is_local(s) && store_now(s) < f->patience_ms;
}

static int read_on(struct store *s, struct follow *f, struct follow_step *step)
{
	const struct segment *seg;
	enum found r = FOUND;
	uint64_t work = 0;
	int code = 0;

	step->store = s;
	step->told = 0;
	step->after = 0;
	step->more = step->waits = step->heals = false;
	f->held_verified = false;
	if (f->run != s->commit.run)
		return err_set(KV_EUNAVAILABLE,
			       "the node was resynchronised from a snapshot");
	if (f->superseded != 0 && f->rollbacks != s->rollbacks)
		follow_reset(s, f);
	if (f->superseded <= s->commit.revealed)
		f->superseded = 0;
	if (f->system_prefix.len == 0)
		store_note_reader(s);
	if (!TAILQ_EMPTY(&s->history.ranges))
		history_lease(&s->history, f->version, store_now(s));
	while (code == 0 && r != NOT_YET && !step->waits &&
	       step->told < step->max && work < FOLLOW_WORK) {
		check_goal(f, step);
		r = find_place(s, f, &seg);
		if (r == GAP && f->skips_gaps && skip_gap(s, f, step))
			continue;
		if (r == FOUND)
			r = read_record(s, f, step, seg, &work);
		if (r == AT_END && f->pass_to != 0 && f->pass_to != TO_END) {
			if (is_awaited(s, f))
				return 0;
			r = GAP;
		}
		if (r == AT_END)
			return at_end(s, f, step);
		if (r == GAP)
			code = begin_anew(s, f);
	}
	step->more = code == 0 && !step->waits;
	return code;
}

/* A server logs the expiry only of keys that it has loaded. */
int follow_step(struct store *s, struct follow *f, struct follow_step *step)
{
	int r = read_on(s, f, step);

	if (r != 0 || !store_is_partial(s) || !s->serves || f->has_expiring)
		return r;
	r = demand_expiring_step(s, f->prefix, &f->expiring);
	f->has_expiring = r == 0;
	step->more |= r == 1;
	return r < 0 ? r : 0;
}
