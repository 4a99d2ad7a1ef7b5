/*
 * log_read.c - entries on their way between nodes.
 *
 * What is read from a segment is verified first: what has rotted must not be
 * sent on, to get a fresh checksum elsewhere. What comes in is checked to be
 * items, one after the other, that fill the entry.
 */
#include "store/log/log.h"

#define ENTRY_HEADER 16u

static int missing(uint64_t index)
{
	return err_set(KV_ENOTFOUND, "entry %llu is not in the log",
		       (unsigned long long)index);
}

/* Whether all but the values of an entry can be read. */
static bool has_heads(const struct store *s, const struct segment *seg,
		      uint64_t at)
{
	struct record head;
	uint64_t room;
	const char *record = log_record(s, seg, at, &room);

	return record_decode(record, room, seg->seed, true, &head);
}

bool log_is_sealable(const struct store *s, const struct segment *seg,
		     uint64_t at)
{
	return (seg->index != NULL && !seg->bad_index) || has_heads(s, seg, at);
}

int log_note_damage(const struct store *s, const struct segment *seg,
		    uint64_t at, uint64_t index)
{
	struct store_log *log = s->log;
	char name[SEGMENT_NAME_MAX];

	/* One that was skipped may have got worse. */
	if ((index > log->skipped || !log_is_sealable(s, seg, at)) &&
	    (log->damaged == 0 || index < log->damaged))
		log->damaged = index;
	segment_name(name, seg->header.number, SEGMENT_LOG);
	return err_set(KV_EDAMAGED,
		       "'%s' is damaged at offset %llu: entry %llu of the log",
		       name, (unsigned long long)at, (unsigned long long)index);
}

int log_record_at(const struct store *s, const struct log_place *p,
		  enum log_check check, const char **record, uint64_t *length)
{
	const struct segment *seg = s->log->parts[p->part]->seg;
	struct record rec;
	uint64_t room;

	*record = log_record(s, seg, p->at, &room);
	*length = get_le32(*record + 12);
	/* A damaged length must not lead out of the synced records: beyond
	 * them, nothing is verified. */
	if (check == LOG_HEADER && p->index < s->commit.durable &&
	    p->index < s->log->parts[p->part]->last &&
	    RECORD_HEADER + *length + RECORD_HEADER > room)
		check = LOG_HEADS;
	if (p->at < seg->durable &&
	    (check != LOG_HEADER || *length < SEGMENT_STRIDE))
		segment_read_ahead(seg, p->at, RECORD_HEADER + *length);
	if (p->at < seg->durable &&
	    (!record_decode(*record, room, seg->seed, check != LOG_HEADER,
			    &rec) ||
	     rec.version != p->index ||
	     (check == LOG_VALUES && !record_values_sound(*record))))
		return log_note_damage(s, seg, p->at, p->index);
	return 0;
}

/* To the next entry, which must be there. */
static void log_step(const struct store *s, struct log_place *p,
		     uint64_t length)
{
	const struct log_part *part = s->log->parts[p->part];

	if (p->index++ < part->last) {
		p->at += RECORD_HEADER + length;
		return;
	}
	p->part++;
	p->at = SEGMENT_RECORDS_AT;
}

void log_search_damage(const struct store *s, const struct segment *seg)
{
	const struct log_part *part = seg->part;
	struct log_place p = {.at = SEGMENT_RECORDS_AT};
	const char *record;
	uint64_t length;

	if (part == NULL || part->last < part->first)
		return;
	while (s->log->parts[p.part] != part)
		p.part++;
	p.index = part->first;
	while ((log_record_at(s, &p, LOG_VALUES, &record, &length) == 0 ||
		(p.index <= s->log->skipped &&
		 log_record_at(s, &p, LOG_HEADS, &record, &length) == 0)) &&
	       p.index != part->last)
		log_step(s, &p, length);
}

uint64_t store_log_damaged(const struct store *s)
{
	/* Truncated since, or not in the log any more. */
	if (!log_has(s, s->log->damaged))
		s->log->damaged = 0;
	return s->log->damaged;
}

static size_t part_number(const struct store_log *log, uint64_t index)
{
	size_t low = 0, high = log->nparts - 1;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (index > log->parts[mid]->last)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

int store_log_term(const struct store *s, uint64_t index, uint64_t *term)
{
	if (log_has(s, index))
		*term = log_part_term(s->log->parts[part_number(s->log, index)],
				      index);
	else if (index + 1 == store_log_first(s))
		*term = s->log->before_term;
	else
		return missing(index);
	return 0;
}

int log_seek(const struct store *s, uint64_t index, enum log_check check,
	     struct log_place *p)
{
	const struct store_log *log = s->log;
	const struct log_part *part;
	struct log_mark mark;
	const char *record;
	uint64_t length;
	int r = 0;

	p->part = part_number(log, index);
	part = log->parts[p->part];
	mark = log_part_mark(part, index);
	for (size_t i = 0; i < LOG_READERS && check == LOG_HEADER; i++)
		if (log->readers[i].index == index &&
		    log->readers[i].seg == part->seg)
			mark = (struct log_mark){index, log->readers[i].at};
	p->at = mark.at;
	p->index = mark.index;
	while (r == 0 && p->index < index) {
		r = log_record_at(s, p, check, &record, &length);
		log_step(s, p, length);
	}
	return r;
}

uint64_t store_log_last_time(const struct store *s)
{
	uint64_t index = store_durable(s), length;
	struct log_place p;
	const char *record;

	if (!log_has(s, index) || log_seek(s, index, LOG_HEADER, &p) != 0 ||
	    log_record_at(s, &p, LOG_HEADER, &record, &length) != 0)
		return 0;
	return stamp_time(get_le64(record + 24));
}

/* Remembers where the next reading will probably begin. */
static void leave(struct store *s, const struct log_place *p, uint64_t from)
{
	struct store_log *log = s->log;
	struct log_reader *reader = &log->readers[log->next_reader];

	for (size_t i = 0; i < LOG_READERS; i++)
		if (log->readers[i].index == from)
			reader = &log->readers[i];
	if (reader == &log->readers[log->next_reader])
		log->next_reader = (log->next_reader + 1) % LOG_READERS;
	*reader = (struct log_reader){
		.seg = log->parts[p->part]->seg,
		.index = p->index,
		.at = p->at,
	};
}

static void put_header(char *to, const char *record)
{
	memcpy(to, record + 24, 8);
	memcpy(to + 8, record + 12, 4);
	memcpy(to + 12, record + 36, 4);
}

static int cannot_send(void)
{
	return err_set(KV_ENOMEM, "cannot send entries: out of memory");
}

/* Appends one entry to `out`. */
static int write_entry(struct buf *out, const char *record, uint64_t length)
{
	char *to = buf_reserve(out, ENTRY_HEADER + length);

	if (to == NULL)
		return cannot_send();
	put_header(to, record);
	memcpy(to + ENTRY_HEADER, record + RECORD_HEADER, length);
	buf_advance(out, ENTRY_HEADER + length);
	return 0;
}

int store_log_read(struct store *s, uint64_t from, uint64_t to, size_t max,
		   struct buf *out, uint64_t *last)
{
	size_t before = out->len;
	bool failed = out->failed;
	const char *record;
	uint64_t length;
	struct log_place p;
	int r;

	if (!log_has(s, from) || !log_has(s, to) || to < from)
		return missing(log_has(s, from) ? to : from);
	r = log_seek(s, from, LOG_HEADER, &p);
	while (r == 0) {
		r = log_record_at(s, &p, LOG_VALUES, &record, &length);
		if (r == 0 && p.index != from &&
		    out->len - before + ENTRY_HEADER + length > max)
			break;
		if (r == 0)
			r = write_entry(out, record, length);
		if (r != 0)
			break;
		*last = p.index;
		if (p.index == to)
			break;
		log_step(s, &p, length);
	}
	if (r != 0) {
		out->len = before;
		out->failed = failed;
		return r;
	}
	if (p.index < s->commit.appended && p.index == *last)
		log_step(s, &p, length);
	if (p.index > *last)
		leave(s, &p, from);
	return 0;
}

/* Tells of each item of the entry that sets the key. */
static int search_entry(const struct store *s, const struct log_place *p,
			struct slice key, store_log_found_fn *fn, void *arg)
{
	const struct segment *seg = s->log->parts[p->part]->seg;
	uint64_t room, at = RECORD_HEADER;
	const char *record = log_record(s, seg, p->at, &room);
	struct record head;
	int r = 0;

	if (p->at < seg->durable &&
	    !record_decode(record, room, seg->seed, true, &head))
		return log_note_damage(s, seg, p->at, p->index);
	for (uint32_t i = get_le32(record + 36); i != 0 && r == 0; i--) {
		struct stored_item item;

		(void)item_decode(record + at, room - at, &item);
		if (slice_eq(item.key, key) && !(item.flags & ITEM_TOMBSTONE))
			r = item_sound(record + at, &item)
				    ? fn(arg, p->index, item.value)
				    : log_note_damage(s, seg, p->at, p->index);
		at += item.size;
	}
	return r;
}

int store_log_search(struct store *s, uint64_t from, struct slice key,
		     store_log_found_fn *fn, void *arg)
{
	struct log_place p;
	const char *record;
	uint64_t length;
	int r = from <= s->commit.appended ? log_seek(s, from, LOG_HEADER, &p)
					   : 0;

	while (r == 0 && from <= s->commit.appended) {
		r = log_record_at(s, &p, LOG_HEADER, &record, &length);
		if (r == 0)
			r = search_entry(s, &p, key, fn, arg);
		if (r == 0 && from++ < s->commit.appended)
			log_step(s, &p, length);
	}
	return r;
}

uint64_t store_log_fit(struct store *s, uint64_t from, uint64_t to, size_t max)
{
	uint64_t fits = from, length;
	const char *record;
	struct log_place p;
	size_t sum = 0;

	if (!log_has(s, from) || !log_has(s, to) ||
	    log_seek(s, from, LOG_HEADER, &p) != 0)
		return from;
	while (log_record_at(s, &p, LOG_HEADER, &record, &length) == 0) {
		sum += ENTRY_HEADER + length;
		if (sum > max)
			break;
		fits = p.index;
		if (fits >= to)
			break;
		log_step(s, &p, length);
	}
	return fits;
}

static void walk_on(struct log_walk *w, const char *at,
		    const struct stored_item *item)
{
	w->digest = item_digest(at, w->digest);
	w->at += item->size;
	w->items++;
}

/* Goes on through the items that lie within the first `have` bytes. False: they
 * do not fill the entry, are not what once came in, or differ in version. */
static bool items_valid(struct store_log_entry *entry, uint64_t have,
			struct log_walk *w)
{
	while (w->items < entry->count) {
		const char *at = entry->items.data + w->at;
		struct stored_item item;

		if (!item_decode(at, have - w->at, &item))
			return have < entry->items.len;
		if (!item_sound(at, &item) ||
		    (w->items != 0 && item.version != entry->version))
			return false;
		entry->version = item.version;
		walk_on(w, at, &item);
	}
	entry->digest = w->digest;
	w->done = w->at == entry->items.len;
	return w->done;
}

static int invalid_items(void)
{
	return err_set(KV_EDATA, "a log entry contains invalid items");
}

/* Reads the header of an entry whose items are at most `room` bytes. */
static int take_header(const struct slice *bytes, uint64_t room,
		       struct store_log_entry *entry)
{
	uint32_t length;

	if (bytes->len < ENTRY_HEADER)
		return err_set(KV_EDATA, "truncated log entry");
	length = get_le32(bytes->data + 8);
	if (length > room || length > RECORD_LENGTH_MAX - RECORD_HEADER ||
	    length % RECORD_ALIGN != 0)
		return err_set(KV_EDATA, "truncated log entry");
	*entry = (struct store_log_entry){
		.term = stamp_term(get_le64(bytes->data)),
		.time = stamp_time(get_le64(bytes->data)),
		.items = slice_of(bytes->data + ENTRY_HEADER, length),
		.count = get_le32(bytes->data + 12),
	};
	return 0;
}

int store_log_entry_next(struct slice *bytes, struct store_log_entry *entry)
{
	struct log_walk walk = {0};
	int r = take_header(bytes, bytes->len - ENTRY_HEADER, entry);

	if (r != 0)
		return r;
	if (!items_valid(entry, entry->items.len, &walk))
		return invalid_items();
	bytes->data += ENTRY_HEADER + entry->items.len;
	bytes->len -= ENTRY_HEADER + entry->items.len;
	return 0;
}

bool store_log_entry_get(const struct store_log_entry *entry, struct slice key,
			 struct slice *value)
{
	const char *at = entry->items.data;
	size_t left = entry->items.len;
	bool found = false;

	for (uint32_t i = 0; i < entry->count; i++) {
		struct stored_item item;

		/* It was checked when it came. */
		(void)item_decode(at, left, &item);
		if (slice_eq(item.key, key)) {
			found = !(item.flags & ITEM_TOMBSTONE);
			*value = item.value;
		}
		at += item.size;
		left -= item.size;
	}
	return found;
}

/* ---- in pieces ---- */

int log_verify(const struct store *s, const struct segment *seg, uint64_t at,
	       uint64_t index, enum log_check check, uint64_t until,
	       struct log_walk *w)
{
	uint64_t room;
	const char *record = log_record(s, seg, at, &room);
	uint32_t length = get_le32(record + 12), count = get_le32(record + 36);
	bool on_disk = at < seg->durable;

	if (length > room - RECORD_HEADER || w->at > length)
		return log_note_damage(s, seg, at, index);
	while (w->items < count && w->at < until) {
		const char *bytes = record + RECORD_HEADER + w->at;
		struct stored_item item;

		if (!item_decode(bytes, length - w->at, &item))
			return log_note_damage(s, seg, at, index);
		if (on_disk)
			segment_read_ahead(seg, at + RECORD_HEADER + w->at,
					   item.size);
		if (on_disk && check == LOG_VALUES && !item_sound(bytes, &item))
			return log_note_damage(s, seg, at, index);
		walk_on(w, bytes, &item);
	}
	if (w->items < count && w->at < length)
		return 0;
	if (w->items != count || w->at != length ||
	    (on_disk && !record_head_sound(record, seg->seed, w->digest)))
		return log_note_damage(s, seg, at, index);
	w->done = true;
	return 0;
}

static int find_entry(const struct store *s, uint64_t index,
		      struct log_place *p, const char **record,
		      uint64_t *length)
{
	int r = log_has(s, index) ? log_seek(s, index, LOG_HEADER, p)
				  : missing(index);

	return r != 0 ? r : log_record_at(s, p, LOG_HEADER, record, length);
}

uint64_t store_log_size(struct store *s, uint64_t index)
{
	struct log_place p = {0};
	const char *record;
	uint64_t length = 0;

	return find_entry(s, index, &p, &record, &length) == 0
		       ? ENTRY_HEADER + length
		       : 0;
}

/* The first piece is the header. */
int store_log_piece(struct store *s, struct store_log_cursor *c, size_t max,
		    struct buf *out)
{
	struct log_place p = {0};
	char header[ENTRY_HEADER];
	const char *record = NULL;
	uint64_t length = 0, at, n;
	int r = find_entry(s, c->index, &p, &record, &length);

	if (r != 0)
		return r;
	if (c->offset == 0) {
		put_header(header, record);
		buf_append(out, header, sizeof(header));
		c->offset = ENTRY_HEADER;
		c->size = ENTRY_HEADER + length;
		return buf_failed(out) ? cannot_send() : 0;
	}
	if (c->size != ENTRY_HEADER + length)
		return log_note_damage(s, s->log->parts[p.part]->seg, p.at,
				       c->index);
	at = c->offset - ENTRY_HEADER;
	n = length - at < max ? length - at : max;
	r = log_verify(s, s->log->parts[p.part]->seg, p.at, c->index,
		       LOG_VALUES, at + n, &c->walk);
	if (r != 0)
		return r;
	buf_append(out, record + RECORD_HEADER + at, n);
	c->offset += n;
	return buf_failed(out) ? cannot_send() : 0;
}

/* The buffer has its final size at once, so it never moves; its pages are
 * touched as the pieces come. */
static int stage_begin(struct store_log_stage *stage, struct slice header)
{
	int r = header.len == ENTRY_HEADER
			? take_header(&header, UINT64_MAX, &stage->entry)
			: invalid_items();

	if (r != 0)
		return r;
	if (buf_reserve(&stage->bytes,
			RECORD_HEADER + stage->entry.items.len) == NULL)
		return err_set(KV_ENOMEM,
			       "cannot receive a log entry: out of memory");
	buf_advance(&stage->bytes, RECORD_HEADER);
	stage->entry.items.data = stage->bytes.data + RECORD_HEADER;
	stage->entry.buffer = &stage->bytes;
	stage->offset = ENTRY_HEADER;
	return 0;
}

int store_log_stage_add(struct store_log_stage *stage, struct slice piece)
{
	uint64_t have;

	if (stage->offset == 0)
		return stage_begin(stage, piece);
	if (piece.len == 0)
		return 0;
	have = stage->offset - ENTRY_HEADER + piece.len;
	if (have > stage->entry.items.len)
		return invalid_items();
	buf_append_slice(&stage->bytes, piece);
	stage->offset += piece.len;
	return items_valid(&stage->entry, have, &stage->walk) ? 0
							      : invalid_items();
}

const struct store_log_entry *store_log_staged(
	const struct store_log_stage *stage)
{
	return stage->walk.done && stage->bytes.len != 0 ? &stage->entry : NULL;
}

void store_log_stage_release(struct store_log_stage *stage)
{
	buf_release(&stage->bytes);
	*stage = (struct store_log_stage){0};
}
