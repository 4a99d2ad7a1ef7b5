/*
 * stream.c - see stream.h.
 */
#include "types/stream.h"

#include "base/bytes.h"
#include "base/err.h"
#include "txn/typed.h"
#include "types/sequence.h"

#include <endian.h>
#include <stdckdint.h>

#define WORD_HEAD 4u

/* ---- IDs ---- */

int stream_id_cmp(struct stream_id a, struct stream_id b)
{
	if (a.ms != b.ms)
		return a.ms < b.ms ? -1 : 1;
	return (a.seq > b.seq) - (a.seq < b.seq);
}

bool stream_id_next(struct stream_id *id)
{
	if (stream_id_cmp(*id, STREAM_ID_MAX) == 0)
		return false;
	id->ms += ++id->seq == 0;
	return true;
}

bool stream_id_previous(struct stream_id *id)
{
	if (stream_id_cmp(*id, STREAM_ID_MIN) == 0)
		return false;
	id->ms -= id->seq-- == 0;
	return true;
}

struct slice stream_id_text(struct stream_id id, char room[STREAM_ID_TEXT_MAX])
{
	char digits[DIGITS_MAX];
	struct slice part = u64_digits(id.ms, digits);
	char *at = mempcpy(room, part.data, part.len);

	*at++ = '-';
	part = u64_digits(id.seq, digits);
	at = mempcpy(at, part.data, part.len);
	return slice_of(room, (size_t)(at - room));
}

/* Like Redis, it accepts leading blanks, a plus and zeros. */
static bool parse_part(const char *at, const char *end, uint64_t *value)
{
	while (at < end && *at == ' ')
		at++;
	at += at < end && *at == '+';
	*value = 0;
	if (at == end)
		return false;
	for (; at < end; at++) {
		unsigned digit = (unsigned)(*at - '0');

		if (digit > 9 || ckd_mul(value, *value, 10) ||
		    ckd_add(value, *value, digit))
			return false;
	}
	return true;
}

bool stream_id_parse(struct slice text, uint64_t default_seq,
		     struct stream_id *id)
{
	const char *dash, *end;

	if (text.len == 0)
		return false;
	end = text.data + text.len;
	dash = memchr(text.data, '-', text.len);
	id->seq = default_seq;
	return parse_part(text.data, dash != NULL ? dash : end, &id->ms) &&
	       (dash == NULL || parse_part(dash + 1, end, &id->seq));
}

struct slice stream_entry_name(struct stream_id id,
			       char room[STREAM_NAME_BYTES])
{
	uint64_t parts[] = {htobe64(id.ms), htobe64(id.seq)};

	memcpy(room, parts, sizeof(parts));
	return slice_of(room, sizeof(parts));
}

/* ---- entries ---- */

struct stream_id stream_entry_id(struct slice name)
{
	uint64_t parts[2] = {0};

	memcpy(parts, name.data,
	       name.len < sizeof(parts) ? name.len : sizeof(parts));
	return (struct stream_id){be64toh(parts[0]), be64toh(parts[1])};
}

bool stream_next_word(struct slice *value, struct slice *word)
{
	size_t len;

	if (value->len < WORD_HEAD)
		return false;
	len = get_le32(value->data);
	if (len > value->len - WORD_HEAD)
		return false;
	*word = slice_of(value->data + WORD_HEAD, len);
	*value = slice_of(word->data + len, value->len - WORD_HEAD - len);
	return true;
}

size_t stream_entry_words(struct slice value)
{
	struct slice word;
	size_t n = 0;

	while (stream_next_word(&value, &word))
		n++;
	return n;
}

/* False: txn.failed. */
static bool encode(struct txn *t, const struct slice *words, size_t nwords,
		   struct slice *value)
{
	size_t size = 0;
	char *at;

	if (t->failed != 0)
		return false;
	for (size_t i = 0; i < nwords; i++)
		size += WORD_HEAD + words[i].len;
	if (size > KV_VALUE_MAX) {
		t->failed = err_set(KV_ETOOBIG,
				    "stream entry too large: %zu bytes, the "
				    "limit is %u",
				    size, KV_VALUE_MAX);
		return false;
	}
	at = txn_alloc(t, size);
	if (at == NULL) {
		t->failed = txn_no_memory();
		return false;
	}
	*value = slice_of(at, size);
	for (size_t i = 0; i < nwords; i++) {
		put_le32(at, (uint32_t)words[i].len);
		at += WORD_HEAD;
		if (words[i].len != 0)
			at = mempcpy(at, words[i].data, words[i].len);
	}
	return true;
}

/* ---- the stream ---- */

struct stream_state stream_state(const struct collection *c)
{
	return (struct stream_state){
		.last = {get_le64(c->state), get_le64(c->state + 8)},
		.added = get_le64(c->state + 16),
		.max_deleted = {get_le64(c->state + 24),
				get_le64(c->state + 32)},
	};
}

void stream_set_state(struct collection *c, struct stream_state state)
{
	collection_touch(c);
	put_le64(c->state, state.last.ms);
	put_le64(c->state + 8, state.last.seq);
	put_le64(c->state + 16, state.added);
	put_le64(c->state + 24, state.max_deleted.ms);
	put_le64(c->state + 32, state.max_deleted.seq);
}

uint64_t stream_groups(const struct collection *c)
{
	return get_le64(c->state + STREAM_GROUPS_AT);
}

void stream_set_groups(struct collection *c, uint64_t n)
{
	collection_touch(c);
	put_le64(c->state + STREAM_GROUPS_AT, n);
}

void stream_append(struct collection *c, struct stream_id id,
		   const struct slice *words, size_t nwords)
{
	struct stream_state state = stream_state(c);
	char room[STREAM_NAME_BYTES];
	struct slice value;

	if (!encode(c->txn, words, nwords, &value))
		return;
	collection_put(c, stream_entry_name(id, room), value);
	c->count++;
	state.last = id;
	state.added++;
	stream_set_state(c, state);
}

bool stream_delete(struct collection *c, struct stream_id id)
{
	struct stream_state state = stream_state(c);
	char room[STREAM_NAME_BYTES];
	struct slice name = stream_entry_name(id, room);

	if (!collection_has(c, name))
		return false;
	collection_delete(c, name);
	c->count--;
	if (stream_id_cmp(id, state.max_deleted) > 0)
		state.max_deleted = id;
	stream_set_state(c, state);
	return true;
}

void stream_trim(struct collection *c, uint64_t n)
{
	const struct entries oldest = {.skips_value = entries_skip_values};
	const struct entries newest = {.reverse = true};
	const struct pair *removed;

	if (n == 0 || (stream_groups(c) == 0 &&
		       sequence_keep_few(c, &newest, c->count - n)))
		return;
	removed = sequence_read(c, &oldest, n);
	if (removed == NULL)
		return;
	collection_expect(c, n);
	for (uint64_t i = 0; i < n; i++)
		collection_delete(c, removed[i].name);
	c->count -= n;
}

struct entries *stream_range(struct stream_range *r, struct stream_id first,
			     struct stream_id last)
{
	r->entries = (struct entries){.from = stream_entry_name(first, r->from),
				      .to = stream_entry_name(last, r->to)};
	r->to[r->entries.to.len++] = '\0';
	return &r->entries;
}

uint64_t stream_rank(struct collection *c, struct stream_id id)
{
	char room[STREAM_NAME_BYTES];

	return collection_count(
		c, &(struct entries){.to = stream_entry_name(id, room)});
}

const struct entries *stream_after(struct stream_range *r, struct stream_id id)
{
	(void)stream_id_next(&id);
	return stream_range(r, id, STREAM_ID_MAX);
}

bool stream_end(struct collection *c, bool newest, struct pair *entry)
{
	struct stream_range all;

	stream_range(&all, STREAM_ID_MIN, STREAM_ID_MAX)->reverse = newest;
	return c->count != 0 &&
	       (sequence_first(c, &all.entries, entry) || collection_lacks(c));
}

struct stream_id stream_first_id(struct collection *c)
{
	struct pair first;

	return stream_end(c, false, &first) ? stream_entry_id(first.name)
					    : STREAM_ID_MIN;
}
