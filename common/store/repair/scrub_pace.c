/*
 * scrub_pace.c - see scrub_pace.h.
 *
 * With a period, each piece is followed by its share of that time. The share is
 * computed from the store's present size, so a store that grows is not kept
 * waiting. Damage seldom comes alone: when a read has met some, the pass ends
 * at HURRY_RATE.
 */
#include "store/repair/scrub_pace.h"

#include "base/clock.h"

#include <stdlib.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define PIECE_MIN ((uint64_t)64 << 10)
#define PIECE_MAX ((uint64_t)1 << 20)
#define PIECES 1024u /* of a pass, within those */
#define HURRY_RATE ((uint64_t)4 << 20)

static uint64_t sum_of(const struct store *s, const struct scrub_position *p)
{
	return XXH3_64bits_withSeed(p, offsetof(struct scrub_position, sum),
				    s->ident.id);
}

static void load_position(struct store *s)
{
	struct scrub_state *state = &s->scrub;
	struct scrub_position p = {0};

	state->is_loaded = true;
	if (directory_read(s->fs, s->dir, STORE_SCRUB_FILE, &p, sizeof(p)) ==
		    0 &&
	    p.sum == sum_of(s, &p)) {
		state->number = p.number;
		state->at = p.at;
		state->any = p.number != 0;
		state->piece_ms = p.piece_ms;
		state->piece_bytes = p.piece_bytes;
		state->ended_ms = p.ended_ms;
		state->found = p.found;
	}
}

bool scrub_position_get(const struct store *s, struct scrub_position *p)
{
	const struct scrub_state *state = &s->scrub;

	*p = (struct scrub_position){state->number,
				     state->at,
				     state->piece_ms,
				     state->piece_bytes,
				     state->ended_ms,
				     state->found,
				     0};
	p->sum = sum_of(s, p);
	return state->is_unsaved;
}

void scrub_position_save(struct fs *fs, const char *dir,
			 const struct scrub_position *p)
{
	struct file *f = NULL;

	if (directory_open(fs, dir, STORE_SCRUB_FILE, FS_WRITE, &f) == 0 ||
	    directory_open(fs, dir, STORE_SCRUB_FILE, FS_WRITE | FS_CREATE,
			   &f) == 0)
		(void)file_pwrite(f, p, sizeof(*p), 0);
	file_close(f);
}

static uint64_t rate_of(const struct store *s)
{
	return s->options.scrub_rate != 0 ? s->options.scrub_rate
	       : s->scrub.hurries	  ? HURRY_RATE
					  : 0;
}

uint64_t scrub_piece_due(struct store *s)
{
	struct scrub_state *state = &s->scrub;
	uint64_t period = s->options.scrub_period_ms, total;

	if (clock_monotonic_ms() < state->next_ms)
		return 0;
	if (period != 0 && !state->is_loaded)
		load_position(s);
	state->hurries |=
		period != 0 && state->damage_seen != s->stats.damaged_items;
	state->damage_seen = s->stats.damaged_items;
	if (rate_of(s) != 0 || period == 0)
		return rate_of(s) != 0 ? PIECE_MAX : 0;
	total = segments_used_bytes(&s->segs);
	SEGMENTS_FOREACH (seg, &s->segs)
		total += SEGMENT_RECORDS_AT;
	total = MAX(total, state->piece_bytes) + 1;
	/* If the clock went back, it is due. */
	if (!state->has_read_log &&
	    (double)(store_now(s) - state->piece_ms) <
		    (double)period * (double)state->piece_bytes / (double)total)
		return 0;
	return MIN(MAX(total / PIECES, PIECE_MIN), PIECE_MAX);
}

void scrub_piece_ended(struct store *s, uint64_t read, uint64_t progress)
{
	struct scrub_state *state = &s->scrub;

	if (rate_of(s) != 0)
		state->next_ms =
			clock_monotonic_ms() + 1000 * read / rate_of(s);
	state->piece_ms = store_now(s);
	state->piece_bytes =
		progress + (state->has_read_log ? state->piece_bytes : 0);
	state->has_read_log = false;
	state->is_unsaved = s->options.scrub_period_ms != 0;
}
