/*
 * log_view.c - see log_view.h.
 */
#include "store/log_view.h"
#include "store/demand/demand.h"
#include "store/live/liveness.h"
#include "store/secondary.h"
#include "txn/database.h"

#include <stdlib.h>
#include <sys/param.h>

/* Where a record's header has the length of its items. */
#define RECORD_LENGTH_AT 12u

/* Pending bytes that a search copies without waiting for a flush. */
#define PENDING_MAX ((uint64_t)8 << 20)
#define ROUNDS_MAX 8u

#define READ_AHEAD_MAX ((uint64_t)1 << 20)

struct known_damage {
	location at;
	struct slice key; /* in view_values.kept */
};

/* A flush may be sealing the headers, so only their lengths are copied. */
static void copy_records(char *to, const char *from, size_t size)
{
	for (size_t at = 0; at < size;) {
		uint32_t length = get_le32(from + at + RECORD_LENGTH_AT);

		put_le32(to + at + RECORD_LENGTH_AT, length);
		at += RECORD_HEADER;
		memcpy(to + at, from + at, length);
		at += length;
	}
}

static int copy_pending(const struct store *s, struct view_segment *vs)
{
	uint64_t at = vs->durable;

	vs->pending = calloc(1, vs->tail - vs->durable);
	if (vs->pending == NULL)
		return err_no_memory("a search");
	while (at < vs->tail) {
		const struct group *g = pipeline_find(&s->commit, vs->seg, at);

		if (g == NULL)
			break;
		copy_records(vs->pending + (at - vs->durable),
			     g->bytes.data + (at - g->base), group_end(g) - at);
		at = group_end(g);
	}
	vs->tail = at;
	return 0;
}

/* The limit doubles whenever all that was pending has become durable, so that
 * constant large writes cannot starve searches. */
bool views_lag(struct store *s)
{
	struct liveness *v = &s->segs.live;

	if (s->commit.waiting <= PENDING_MAX << v->rounds || s->space.full)
		return false;
	if (s->commit.durable >= v->awaited) {
		v->rounds += v->awaited != 0 && v->rounds < ROUNDS_MAX;
		v->awaited = s->commit.appended;
	}
	return true;
}

static bool may_roll_back(const struct store *s)
{
	return !TAILQ_EMPTY(&s->commit.groups) ||
	       (!commit_is_local(s) && s->log->nundo != 0) ||
	       s->commit.applied > s->commit.revealed;
}

static struct segment_index *hold_index(const struct segment *seg)
{
	struct segment_index *ix = live_index_of(seg);

	return ix != NULL && segment_index_map(ix, seg) == 0
		       ? segment_index_hold(ix)
		       : NULL;
}

static int add_segment(struct log_view *v, struct segment *seg,
		       enum view_kind kind, bool settled)
{
	struct view_segment *vs = &v->segments[seg->slot];
	struct store *s = v->store;
	/* Another thread is then mapping it. */
	bool opens = pipeline_is_naming(&s->commit) &&
		     s->commit.flushing->seg == seg;
	int r = seg->durable > SEGMENT_RECORDS_AT && seg->base == NULL
			? segment_need_map(seg)
			: 0;

	if (r != 0)
		return r;
	*vs = (struct view_segment){
		.seg = segment_hold(seg),
		.view = v,
		.number = seg->header.number,
		.epoch = seg->replaced,
		.format = seg->format,
		.base = opens ? NULL : seg->base,
		.durable = MIN(seg->durable, seg->tail),
		.tail = seg->tail,
		.min_version = opens || seg->header.compacted
				       ? 0
				       : seg->header.base_version + 1,
		.doubted = seg->doubted,
	};
	if (kind == VIEW_LOG)
		return 0;
	if (s->segs.format >= FORMAT_4 && vs->base != NULL)
		vs->index = hold_index(seg);
	vs->live = live_bits_share(seg->live_bits);
	vs->settled = settled && !store_awaits_items(s, seg);
	return kind == VIEW_NOW && vs->durable < vs->tail ? copy_pending(s, vs)
							  : 0;
}

/* Without a key directory, the segments' indexes would have to be searched. */
static bool may_have_databases(const struct store *s)
{
	return store_is_partial(s) ||
	       index_count_range(s->keys.index, slice_str(DATABASE_PREFIX),
				 slice_str(DATABASES_END)) != 0;
}

static int copy_damage(struct log_view *v, struct store *s)
{
	for (size_t i = store_damaged(s); i-- > 0;) {
		struct known_damage d = {.key = store_damaged_key(s, i)};
		char *key = arena_alloc(&v->values.kept, 1, d.key.len);

		if (key == NULL)
			return err_no_memory("a search");
		d.key.data = memcpy(key, d.key.data, d.key.len);
		if (keydir_get(&s->keys, d.key, &d.at))
			buf_append(&v->damage, &d, sizeof(d));
	}
	return buf_failed(&v->damage) ? err_no_memory("a search") : 0;
}

int log_view_open(struct log_view **out, struct store *s, enum view_kind kind)
{
	struct liveness *live = &s->segs.live;
	struct log_view *v;
	int r = kind != VIEW_LOG ? store_know_live(s) : 0;
	bool keeps;

	if (r != 0)
		return r;
	v = calloc(1, sizeof(*v) + s->segs.nslots * sizeof(v->segments[0]));
	if (v == NULL)
		return err_no_memory("a search");
	v->store = s;
	v->kind = kind;
	v->has_system_bits = live->tracked;
	v->has_databases = may_have_databases(s);
	v->n = s->segs.nslots;
	v->committed = commit_version_settled(s);
	dictionaries_share(&v->values.dictionaries,
			   &compression_refresh(s)->dictionaries);
	v->changes = store_live_changes(s);
	keeps = kind == VIEW_KEEP && liveness_keep_returning(s, true);
	SEGMENTS_FOREACH (seg, &s->segs)
		if (r == 0 && seg->state != SEGMENT_FORMING)
			r = add_segment(v, seg, kind,
					keeps || !may_roll_back(s));
	if (r == 0 && kind != VIEW_LOG && !live->tracked && !live->is_narrow &&
	    !live->snapshot.valid)
		r = err_no_memory("a search");
	if (keeps)
		(void)liveness_keep_returning(s, false);
	if (r == 0 && kind == VIEW_NOW)
		r = copy_damage(v, s);
	if (kind == VIEW_NOW)
		live->awaited = live->rounds = 0;
	if (r != 0) {
		log_view_close(v);
		return r;
	}
	*out = v;
	return 0;
}

int log_view_report(struct log_view *v, bool load_keys)
{
	struct store *s = v->store;
	uint64_t found = store_damage_found(s);

	if (store_is_partial(s)) {
		int r = load_keys ? demand_all(s) : 0;

		return r != 0 ? r : load_keys;
	}
	for (unsigned i = 0; i < MIN(v->n, s->segs.nslots); i++) {
		const struct view_segment *vs = &v->segments[i];

		if (vs->seg == NULL || vs->seg != s->segs.slots[i])
			continue;
		if (vs->bad_index && vs->index == vs->seg->index)
			vs->seg->bad_index = true;
		if (vs->new_damage)
			damage_find(s, vs->seg);
	}
	return store_damage_found(s) != found;
}

/* Unmapping a deleted file frees its blocks, which takes long: that is left to
 * background work, where there is any. */
static void put_segment(struct store *s, struct segment *seg)
{
	struct buf *orphans = &s->segs.live.orphans;

	if (atomic_fetch_sub(&seg->holds, 1) != 0)
		return;
	atomic_store(&seg->holds, 0);
	if (s->duties.is_program || s->health.failed != 0 ||
	    buf_reserve(orphans, sizeof(struct segment *)) == NULL)
		segment_free(seg);
	else
		buf_append(orphans, &seg, sizeof(struct segment *));
}

struct segment *views_take_orphan(struct store *s)
{
	struct buf *orphans = &s->segs.live.orphans;
	struct segment *seg = NULL;

	if (orphans->len != 0) {
		orphans->len -= sizeof(struct segment *);
		seg = *(struct segment **)(void *)(orphans->data +
						   orphans->len);
	}
	if (orphans->len == 0)
		buf_release(orphans);
	return seg;
}

void log_view_close(struct log_view *v)
{
	if (v == NULL)
		return;
	for (unsigned i = 0; i < v->n; i++) {
		if (v->segments[i].seg == NULL)
			continue;
		live_bits_release(v->segments[i].live);
		free(v->segments[i].pending);
		segment_index_close(v->segments[i].index);
		put_segment(v->store, v->segments[i].seg);
	}
	buf_release(&v->damage);
	view_values_release(&v->values);
	free(v);
}

struct log_view *log_view_fork(const struct log_view *v)
{
	size_t size = sizeof(*v) + (v->n * sizeof(v->segments[0]));
	struct log_view *fork = malloc(size);

	if (fork == NULL)
		return NULL;
	memcpy(fork, v, size);
	fork->values = (struct view_values){0};
	dictionaries_share(&fork->values.dictionaries, &v->values.dictionaries);
	for (unsigned i = 0; i < v->n; i++)
		fork->segments[i].view = fork;
	return fork;
}

void log_view_free_fork(struct log_view *fork)
{
	if (fork != NULL)
		view_values_release(&fork->values);
	free(fork);
}

bool log_view_met_damage(const struct log_view *fork)
{
	for (unsigned i = 0; i < fork->n; i++)
		if (fork->segments[i].bad_index || fork->segments[i].new_damage)
			return true;
	return false;
}

/* ---- reading ---- */

static const char *bytes_at(const struct view_segment *vs, uint64_t offset)
{
	return offset < vs->durable ? vs->base + offset
				    : vs->pending + (offset - vs->durable);
}

/* No record crosses the end of the durable bytes. */
static uint64_t room_at(const struct view_segment *vs, uint64_t offset)
{
	return (offset < vs->durable ? vs->durable : vs->tail) - offset;
}

/* A misdirected write leaves sound items where they do not belong. */
static bool is_misplaced(const struct view_segment *vs, uint64_t offset,
			 const struct stored_item *item)
{
	struct index_entry e;
	int found;

	if (segment_is_foreign(vs->seg))
		return true;
	if (vs->index == NULL || offset >= segment_index_end(vs->index))
		return false;
	found = segment_index_find(vs->index, item->key, &e);
	if (found != 1)
		return found == 0;
	return e.offset == offset ? e.version != item->version
				  : e.offset < offset;
}

/* A recycled file may have sound items that are too old, as in store_item(). */
static bool is_sound(const struct view_segment *vs, uint64_t offset,
		     const struct stored_item *item)
{
	return codec_item_sound(vs->format, bytes_at(vs, offset), item) &&
	       (offset >= vs->durable ||
		(item->version >= vs->min_version &&
		 !(vs->doubted && is_misplaced(vs, offset, item))));
}

static bool read_at(const struct view_segment *vs, uint64_t offset,
		    struct stored_item *item)
{
	const char *at;

	if (offset < SEGMENT_RECORDS_AT || offset >= view_readable(vs))
		return false;
	at = bytes_at(vs, offset);
	if (codec_item(vs->format, at, room_at(vs, offset), item)) {
		if (offset < vs->durable && item->size > SEGMENT_STRIDE)
			segment_prefetch(vs->seg, offset, item->size);
		if (is_sound(vs, offset, item))
			return true;
	}
	if (segment_substitute(vs->seg, offset, item) == NULL)
		return false;
	/* Its size in the segment is unknown, and readers step by this. */
	item->size = (uint32_t)live_span(vs->format);
	return true;
}

static struct view_segment *writable(const struct view_segment *vs)
{
	return &vs->view->segments[vs - vs->view->segments];
}

/* Returns the key of the damaged item with that offset's liveness bit; or an
 * empty one, and leaves it to log_view_report(). */
static struct slice note_damage(const struct view_segment *vs, uint64_t offset)
{
	const struct log_view *v = vs->view;
	const struct known_damage *list = (const void *)v->damage.data;

	for (size_t i = 0; i < v->damage.len / sizeof(*list); i++)
		if (&v->segments[location_slot(list[i].at)] == vs &&
		    live_bit(vs->format, location_offset(list[i].at)) ==
			    live_bit(vs->format, offset))
			return list[i].key;
	writable(vs)->new_damage |= view_is_live(vs, offset);
	return slice_of(NULL, 0);
}

bool view_item(const struct view_segment *vs, uint64_t offset,
	       struct stored_item *item)
{
	if (read_at(vs, offset, item))
		return true;
	item->key = note_damage(vs, offset);
	return false;
}

bool view_live_item(const struct view_segment *vs, uint64_t *offset,
		    struct stored_item *item)
{
	uint64_t span = live_span(vs->format), first = *offset / span * span;

	writable(vs)->doubted = true;
	for (*offset = first; *offset < first + span; *offset += RECORD_ALIGN)
		if (read_at(vs, *offset, item))
			return true;
	item->key = note_damage(vs, first);
	return false;
}

/* Where the items of the record at that offset end; 0: there is no record. */
static uint64_t record_end(const struct view_segment *vs, uint64_t offset)
{
	const char *at = bytes_at(vs, offset);
	struct record record;

	if (room_at(vs, offset) < RECORD_HEADER)
		return 0;
	if (offset >= vs->durable)
		record.length = get_le32(at + RECORD_LENGTH_AT);
	else if (!record_decode(at, room_at(vs, offset), vs->seg->seed, false,
				&record))
		return 0;
	return offset + RECORD_HEADER + record.length;
}

/* The window grows with what was read, and no byte is asked for twice. */
static void read_ahead(struct view_reader *r, uint64_t size)
{
	uint64_t window =
		MIN(SEGMENT_STRIDE + (r->at - r->from), READ_AHEAD_MAX);
	uint64_t from = MAX(r->fetched_to, r->at);

	if (r->at + size + window <= r->fetched_to)
		return;
	r->fetched_to = r->at + size + (2 * window);
	segment_prefetch(r->segment->seg, from, r->fetched_to - from);
}

void view_reader_begin(struct view_reader *r, const struct view_segment *vs,
		       uint64_t at, uint64_t record, uint64_t to)
{
	*r = (struct view_reader){
		.segment = vs,
		.at = at,
		.from = at,
		.fetched_to = at,
		.record = record,
		.to = MIN(to, view_readable(vs)),
	};
	if (record != 0 && at < r->to)
		r->items_end = record_end(vs, record);
	if (at < vs->durable)
		read_ahead(r, RECORD_HEADER);
}

void view_reader_begin_inside(struct view_reader *r,
			      const struct view_segment *vs, uint64_t at,
			      uint64_t to)
{
	view_reader_begin(r, vs, at, 0, to);
	r->items_end = vs->durable;
}

uint64_t view_guess_item(const struct view_segment *vs, uint64_t at,
			 uint64_t to)
{
	uint64_t span = live_span(vs->format), end = MIN(to, vs->durable);
	struct stored_item item;

	for (at = (at + span - 1) / span * span; at < end;
	     at += view_is_live(vs, at) ? RECORD_ALIGN : span)
		if (view_is_live(vs, at) && read_at(vs, at, &item))
			return at;
	return to;
}

static bool enter_record(struct view_reader *r)
{
	uint64_t end = record_end(r->segment, r->at);

	if (end == 0)
		return false;
	r->record = r->at;
	r->items_end = end;
	r->at += RECORD_HEADER;
	return true;
}

static bool read_in_record(struct view_reader *r, struct stored_item *item)
{
	const struct view_segment *vs = r->segment;

	if (r->at >= r->items_end ||
	    !codec_item(vs->format, bytes_at(vs, r->at), r->items_end - r->at,
			item))
		return false;
	if (r->at >= vs->durable)
		return true;
	read_ahead(r, item->size);
	return is_sound(vs, r->at, item);
}

/* The length of a damaged item or record cannot be trusted, but whatever
 * follows begins at a multiple of RECORD_ALIGN. */
__attribute__((noinline)) static bool find_next(struct view_reader *r,
						struct stored_item *item,
						uint64_t *offset)
{
	const struct view_segment *vs = r->segment;

	while (r->at < r->to) {
		if (r->at >= r->items_end && enter_record(r))
			continue;
		*offset = r->at;
		if (r->at != r->skipped_to && read_in_record(r, item)) {
			r->at += item->size;
			return true;
		}
		if (r->record == 0 && r->items_end != 0) { /* it began inside */
			r->items_end = 0;
			continue;
		}
		if (view_is_live(vs, r->at) &&
		    view_live_item(vs, offset, item) && *offset == r->at) {
			r->at += item->size;
			return true;
		}
		if (r->skipped_from == 0)
			r->skipped_from = r->at;
		r->at += RECORD_ALIGN;
		r->skipped_to = r->at;
	}
	return false;
}

/* Most items are sound, and lie in what was fetched of the current record. */
bool view_reader_next(struct view_reader *r, struct stored_item *item,
		      uint64_t *offset)
{
	const struct view_segment *vs = r->segment;
	uint64_t end = MIN(r->items_end, r->fetched_to - READ_AHEAD_MAX);

	r->skipped_from = r->skipped_to = 0;
	if (r->fetched_to < READ_AHEAD_MAX ||
	    r->at >= MIN(MIN(end, r->to), vs->durable) || vs->doubted ||
	    codec_is_old(vs->format) ||
	    !item_decode_sound(vs->base + r->at, end - r->at, item) ||
	    item->version < vs->min_version)
		return find_next(r, item, offset);
	*offset = r->at;
	r->at += item->size;
	return true;
}
