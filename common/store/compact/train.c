/*
 * train.c - see train.h.
 *
 * The first dictionary is trained on a sample of the live values. Later ones
 * are trained on the end of the log: when the ratio has fallen, and whenever
 * the store has written four times as much. A tenth of the sample is held out,
 * and the dictionary is proposed only if that shrinks by GAIN_MIN.
 *
 * An import may be over before its dictionary exists. If it is a large part of
 * the store, which bounds the cost, all segments are converted again.
 */
#include "store/compact/train.h"

#include "segment/zstd/libzstd.h"
#include "store/log/chain.h"
#include "store/log_view.h"
#include "store/write/compression.h"

#include <stdlib.h>
#include <sys/param.h>

#define DICTIONARY_BYTES (32u << 10)
#define DICTIONARIES_MAX 32
#define SAMPLES 8000u
#define SAMPLE_MAX (16u << 10) /* of one value */
#define SAMPLES_BYTES (2u << 20)
#define HELD_OUT 10u /* one in so many */
#define GAIN_MIN 0.1
#define FALL_MIN 0.2
#define CONVERT_PART 4u

struct training {
	struct log_view *view;
	uint32_t id;	    /* of the current dictionary */
	uint64_t used;	    /* bits of IDs */
	bool has_converted; /* or is about to */
	size_t npicks;
	location picks[SAMPLES];
	const struct view_segment *newest; /* to read before those */
	/* The samples, and those that are held out. */
	struct samples {
		struct buf bytes;
		size_t sizes[SAMPLES];
		unsigned n;
	} sets[2];
	bool proposes, converts;
	double ratio; /* to be expected from now on; 0: unknown */
	struct buf dictionary;
};

/* ---- when ---- */

/* About one of the smallest segments. */
static uint64_t window_bytes(const struct store *s)
{
	return s->options.segment_min / 2;
}

/* Of what was written since the window began; 0: too little to tell. */
static double window_ratio(const struct store *s)
{
	const struct training_state *t = &s->work.training;
	const struct compression *c = &s->compression;
	uint64_t offered = c->offered_bytes - t->offered_bytes;

	if (offered < 8 * window_bytes(s))
		return 0;
	return (double)(c->stored_bytes - t->stored_bytes) / (double)offered;
}

/* If not, a full window makes way for the next. */
static bool has_fallen(const struct store *s, struct training_state *t)
{
	double ratio = window_ratio(s);

	if (ratio == 0)
		return false;
	if (t->best_ratio == 0 || ratio > t->best_ratio * (1 + FALL_MIN))
		return true;
	t->offered_bytes = s->compression.offered_bytes;
	t->stored_bytes = s->compression.stored_bytes;
	t->best_ratio = MIN(t->best_ratio, ratio);
	return false;
}

static bool is_due(struct store *s)
{
	const struct compression *c = compression_refresh(s);
	struct training_state *t = &s->work.training;

	if (!c->setting.on || c->has_proposal || !commit_leads(s) ||
	    store_is_partial(s) || !compression_is_settled(s) ||
	    __builtin_popcountll(c->dictionaries.used) >= DICTIONARIES_MAX)
		return false;
	if (c->setting.id == 0 && t->tried_version != c->setting.version)
		return segments_live_bytes(&s->segs) >= window_bytes(s) &&
		       s->commit.waiting < segments_live_bytes(&s->segs) / 2;
	/* Samples are read from disk. */
	if (s->commit.waiting > (c->stored_bytes - t->stored_bytes) / 2)
		return false;
	return has_fallen(s, t) ||
	       c->offered_bytes >= 4 * MAX(t->tried_bytes, window_bytes(s));
}

static void pick(const struct store *s, struct training *t)
{
	uint64_t keys = index_count(s->keys.index);
	uint64_t all = keys + index_count(s->keys.system);
	struct index_cursor cur;

	t->npicks = MIN(all, SAMPLES);
	for (size_t i = 0; i < t->npicks; i++) {
		/* In no order, because reading stops at SAMPLES_BYTES. */
		uint64_t rank =
			(i * UINT64_C(2654435761) + s->ident.id % all) % all;

		index_seek_rank(rank < keys ? s->keys.index : s->keys.system,
				rank < keys ? rank : rank - keys, &cur);
		t->picks[i] = index_cursor_location(&cur);
	}
}

struct training *training_begin(struct store *s)
{
	struct training_state *state = &s->work.training;
	const struct compression *c = &s->compression;
	const struct segment *newest;
	uint64_t stored = c->stored_bytes - state->stored_bytes;
	struct training *t;

	if (!is_due(s))
		return NULL;
	*state = (struct training_state){
		.best_ratio = window_ratio(s),
		.tried_version = c->setting.version,
		.tried_bytes = c->offered_bytes,
		.offered_bytes = c->offered_bytes,
		.stored_bytes = c->stored_bytes,
	};
	t = calloc(1, sizeof(*t));
	if (t == NULL || log_view_open(&t->view, s, VIEW_LOG) != 0) {
		free(t);
		return NULL;
	}
	t->id = c->setting.id;
	t->used = dictionaries_bits(&c->dictionaries) | dictionary_bit(0);
	t->has_converted = c->setting.since != 0;
	t->converts = stored >= segments_live_bytes(&s->segs) / CONVERT_PART;
	newest = chain_newest(s);
	if (newest != NULL && newest->durable < window_bytes(s) / 2)
		newest =
			segments_numbered(&s->segs, newest->header.prev_number);
	if (t->id != 0 && newest != NULL)
		t->newest = &t->view->segments[newest->slot];
	pick(s, t);
	return t;
}

/* ---- how ---- */

/* False: there are enough. */
static bool add_sample(struct training *t, const struct view_segment *vs,
		       struct stored_item *item)
{
	unsigned n = t->sets[0].n + t->sets[1].n;
	struct samples *set = &t->sets[n % HELD_OUT == HELD_OUT - 1];
	struct slice value;

	if (!item_may_compress(item) || view_value(vs, item) != 0)
		return true;
	value = slice_from(item->value,
			   item->flags & ITEM_TYPED
				   ? MIN(item->value.len, COMPRESS_HEAD)
				   : 0);
	if (value.len < COMPRESS_MIN || value.len > COMPRESS_MAX)
		return true;
	set->sizes[set->n] = MIN(value.len, SAMPLE_MAX);
	buf_append(&set->bytes, value.data, set->sizes[set->n++]);
	return n + 1 < SAMPLES && t->sets[0].bytes.len < SAMPLES_BYTES;
}

static void read_picks(struct training *t)
{
	struct stored_item item;

	for (size_t i = 0; i < t->npicks; i++) {
		const struct view_segment *vs =
			&t->view->segments[location_slot(t->picks[i])];

		if (view_item(vs, location_offset(t->picks[i]), &item) &&
		    !add_sample(t, vs, &item))
			return;
	}
}

/* Reads the records that begin in the last `bytes` of the segment. */
static void read_newest(struct training *t, uint64_t bytes)
{
	uint64_t end = t->newest->durable, offset;
	struct view_reader reader;
	struct stored_item item;

	for (unsigned i = 0; i < 2; i++) {
		buf_clear(&t->sets[i].bytes);
		t->sets[i].n = 0;
	}
	view_reader_begin(&reader, t->newest,
			  end - MIN(end - SEGMENT_RECORDS_AT, bytes), 0, end);
	while (view_reader_next(&reader, &item, &offset) &&
	       add_sample(t, t->newest, &item))
		continue;
}

static double stored_size(const struct samples *set, const struct dictionary *d)
{
	struct slice rest = buf_slice(&set->bytes);
	struct compressor c = {0};
	size_t size = 0;

	for (unsigned i = 0; i < set->n; i++) {
		struct stored_item item = {0};

		(void)bytes_take(&rest, set->sizes[i], &item.value);
		(void)item_compress(&c, d, &item);
		size += item.value.len;
	}
	compressor_release(&c);
	return (double)size;
}

/* Leaves t->dictionary empty if that fails. Its last byte is changed until its
 * bit is free. */
static void train(struct training *t, struct dictionaries *set)
{
	const struct samples *samples = &t->sets[0];
	size_t max = MIN(DICTIONARY_BYTES, samples->bytes.len / 16), len;
	char *bytes = buf_reserve(&t->dictionary, max + 1);

	if (bytes == NULL || zstd_load() != 0)
		return;
	len = zstd.ZDICT_trainFromBuffer(bytes, max, samples->bytes.data,
					 samples->sizes, samples->n);
	for (unsigned i = 0; i < 256 && len - 1 < max; i++, bytes[len - 1]++) {
		if (t->used &
		    dictionary_bit(dictionary_id(slice_of(bytes, len))))
			continue;
		if (dictionaries_add(set, slice_of(bytes, len)) == 0)
			buf_advance(&t->dictionary, len);
		return;
	}
}

void training_run(struct training *t)
{
	const struct samples *held = &t->sets[1];
	struct dictionaries set = {0};
	double before, after;

	/* The last record may be far longer than the sample. */
	for (uint64_t bytes = SAMPLES_BYTES / 2;
	     t->newest != NULL && held->n < HELD_OUT; bytes *= 2) {
		read_newest(t, bytes);
		if (bytes >= t->newest->durable)
			break;
	}
	if (held->n < HELD_OUT)
		read_picks(t);
	if (held->n == 0 || buf_failed(&t->sets[0].bytes) ||
	    buf_failed(&held->bytes))
		return;
	train(t, &set);
	before = stored_size(
		held, dictionary_find(&t->view->values.dictionaries, t->id));
	after = set.used != 0 ? stored_size(held, set.slots[0]) : before;
	dictionaries_keep(&set, 0);
	t->proposes = after < before * (1 - GAIN_MIN);
	t->ratio = (t->proposes ? after : before) / (double)held->bytes.len;
	if (t->proposes)
		return;
	/* Large values need no dictionary, but old ones are to be converted. */
	buf_release(&t->dictionary);
	t->proposes = !t->has_converted && t->id == 0 &&
		      before < (double)held->bytes.len * (1 - GAIN_MIN);
}

void training_end(struct store *s, struct training *t)
{
	struct compression *c = &s->compression;

	/* A ratio that training cannot improve is the new normal. */
	if (t->proposes || s->work.training.best_ratio == 0)
		s->work.training.best_ratio = t->ratio;
	c->has_proposal = t->proposes;
	c->proposal_converts = t->converts;
	buf_release(&c->proposal);
	c->proposal = t->dictionary;
	if (!t->proposes)
		buf_release(&c->proposal);
	log_view_close(t->view);
	buf_release(&t->sets[0].bytes);
	buf_release(&t->sets[1].bytes);
	free(t);
}
