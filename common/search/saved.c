/*
 * saved.c - what was read, for the next one who opens the store.
 *
 * The file kv.search has, of each segment, how far it was read, and all parts.
 * It is written when the store is closed, as a whole. Nobody depends on it:
 * what has come since is read from the log, what has gone is dead, and if the
 * file is missing, damaged, or of other segments than there are, all is read
 * anew.
 *
 *	0	"kvsearch", version of the format (8), store's id (8), checksum
 *		of all that follows (8)
 *	32	the language of stems or nothing, the prefixes of searched keys,
 *		values left out
 *		segments: number, read up to, the last record's offset and
 *		checksum (8 each)
 *		parts: words; extents; documents, each with the numbers of its
 *		words in their order
 *
 * Numbers take 7 bits a byte. The words of a part are numbered by how often
 * they occur, so that half of all numbers take one byte; a text's positions
 * need none.
 */
#include "search/engine.h"

#include "base/bytes.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define MAGIC "kvsearch"
#define VERSION 3u
#define HEADER 32u

/* ---- numbers ---- */

static void put(struct buf *out, uint64_t n)
{
	char bytes[10];
	size_t len = 0;

	for (; n >= 128; n >>= 7)
		bytes[len++] = (char)(n | 128);
	bytes[len++] = (char)n;
	buf_append(out, bytes, len);
}

static void put_fixed(struct buf *out, uint64_t n)
{
	char bytes[8];

	put_le64(bytes, n);
	buf_append(out, bytes, sizeof(bytes));
}

struct source {
	const char *at, *end;
	bool bad;
};

static inline uint64_t take(struct source *s)
{
	uint64_t n = 0;

	for (unsigned shift = 0; shift < 64 && s->at < s->end; shift += 7) {
		unsigned char byte = (unsigned char)*s->at++;

		n |= (uint64_t)(byte & 127) << shift;
		if (byte < 128)
			return n;
	}
	s->bad = true;
	return 0;
}

/* At most that; else the file is bad. */
static uint32_t take_up_to(struct source *s, uint64_t max)
{
	uint64_t n = take(s);

	if (n <= max)
		return (uint32_t)n;
	s->bad = true;
	return 0;
}

static uint64_t take_fixed(struct source *s)
{
	if (s->end - s->at < 8) {
		s->bad = true;
		return 0;
	}
	s->at += 8;
	return get_le64(s->at - 8);
}

static struct slice take_bytes(struct source *s)
{
	uint64_t len = take_up_to(s, (uint64_t)(s->end - s->at));

	/* The number itself has taken some. */
	if (len > (uint64_t)(s->end - s->at)) {
		s->bad = true;
		len = 0;
	}
	s->at += len;
	return slice_of(s->at - len, len);
}

/* ---- a part, written ---- */

struct order {
	const struct part *part;
	uint32_t *terms; /* the most frequent first */
	uint32_t *words; /* of each occurrence its word's number, by texts */
	uint32_t *ends;	 /* where those of each document end */
};

static int compare_terms(const void *a, const void *b, void *arg)
{
	const struct term *terms = arg;
	uint32_t x = terms[*(const uint32_t *)a].n;
	uint32_t y = terms[*(const uint32_t *)b].n;

	return (x < y) - (x > y);
}

/* Sets `ends` to where the words of each document begin, and then each word at
 * its place. Those behind the last position take what is left. */
static void order_words(struct order *o)
{
	const struct part *p = o->part;
	uint32_t *counts = o->ends, at = 0;

	for (uint32_t i = 0; i < p->nterms; i++)
		for (uint32_t j = 0; j < p->terms[i].n; j++)
			counts[part_list(p, &p->terms[i])[j] >> 16]++;
	for (uint32_t d = 0; d < p->ndocs; d++) {
		uint32_t here = counts[d];

		counts[d] = at;
		at += here;
	}
	for (uint32_t i = 0; i < p->nterms; i++) {
		const struct term *t = &p->terms[o->terms[i]];

		for (uint32_t j = 0; j < t->n; j++) {
			uint32_t hit = part_list(p, t)[j], doc = hit >> 16;
			uint32_t position = hit & 0xffff;

			if (position == POSITION_LAST)
				position += o->ends[p->ndocs + doc]++;
			o->words[o->ends[doc] + position - 1] = i;
		}
	}
}

static void put_terms(struct buf *out, const struct order *o)
{
	const struct part *p = o->part;

	put(out, p->nterms);
	for (uint32_t i = 0; i < p->nterms; i++) {
		struct slice word = part_word(p, &p->terms[o->terms[i]]);

		put(out, word.len);
		buf_append_slice(out, word);
	}
}

static void put_docs(struct buf *out, const struct order *o, uint32_t total)
{
	const struct part *p = o->part;
	uint32_t before = 0;

	put(out, p->nextents);
	for (uint32_t i = 0; i < p->nextents; i++) {
		put_fixed(out, p->extents[i].number);
		put(out, p->extents[i].first);
	}
	put(out, p->ndocs);
	for (uint32_t d = 0; d < p->ndocs; d++) {
		uint32_t from = o->ends[d];
		uint32_t to = d + 1 < p->ndocs ? o->ends[d + 1] : total;

		put(out, (uint32_t)(p->docs[d].at - before));
		before = p->docs[d].at;
		put(out, to - from);
		for (uint32_t i = from; i < to; i++)
			put(out, o->words[i]);
	}
}

static void put_part(struct buf *out, const struct part *p)
{
	struct order o = {.part = p};
	uint64_t total = 0;

	for (uint32_t i = 0; i < p->nterms; i++)
		total += p->terms[i].n;
	o.terms = reallocarray(NULL, p->nterms + 1u, sizeof(*o.terms));
	o.words = reallocarray(NULL, total + 1, sizeof(*o.words));
	o.ends = calloc(2 * p->ndocs + 1u, sizeof(*o.ends));
	if (o.terms != NULL && o.words != NULL && o.ends != NULL) {
		for (uint32_t i = 0; i < p->nterms; i++)
			o.terms[i] = i;
		qsort_r(o.terms, p->nterms, sizeof(*o.terms), compare_terms,
			p->terms);
		order_words(&o);
		put_terms(out, &o);
		put_docs(out, &o, (uint32_t)total);
	} else {
		out->failed = true;
	}
	free(o.terms);
	free(o.words);
	free(o.ends);
}

/* ---- a part, read ---- */

/* The terms are the first of the part, and so have the same numbers. */
static bool take_terms(struct source *s, struct part *p)
{
	uint32_t n = take_up_to(s, UINT32_MAX);

	for (uint32_t i = 0; i < n && !s->bad; i++) {
		struct slice word = take_bytes(s);
		char room[WORD_MAX + 8] = {0};

		if (word.len == 0 || word.len > WORD_MAX)
			return false;
		memcpy(room, word.data, word.len);
		word.data = room;
		if (part_term(p, word, word_hash(word)) == NULL ||
		    p->nterms != i + 1)
			return false;
	}
	return !s->bad;
}

static bool take_words(struct source *s, struct part *p, uint32_t doc,
		       uint32_t n)
{
	for (uint32_t i = 1; i <= n; i++) {
		uint32_t position = i < POSITION_LAST ? i : POSITION_LAST;
		uint32_t term = take_up_to(s, p->nterms - 1u);

		if (s->bad ||
		    !part_occurs(p, &p->terms[term], doc << 16 | position))
			return false;
	}
	return true;
}

static bool take_docs(struct source *s, struct part *p)
{
	uint32_t nextents = take_up_to(s, PART_DOCS), next = 0, ndocs, at = 0;
	struct extent *extents = calloc(nextents + 1u, sizeof(*extents));
	bool ok = extents != NULL;

	for (uint32_t i = 0; i < nextents && ok; i++) {
		extents[i].number = take_fixed(s);
		extents[i].first = take_up_to(s, PART_DOCS);
		ok = !s->bad;
	}
	ndocs = take_up_to(s, PART_DOCS);
	for (uint32_t d = 0; d < ndocs && ok; d++) {
		struct doc doc;

		while (next < nextents && extents[next].first <= d)
			next++;
		at += (uint32_t)take(s);
		doc.at = at;
		doc.words = take_up_to(s, (uint64_t)(s->end - s->at));
		ok = next != 0 && !s->bad &&
		     (doc.words == 0 || p->nterms != 0) &&
		     part_add_doc(p, extents[next - 1].number, 0, doc) == 0 &&
		     take_words(s, p, d, doc.words);
	}
	free(extents);
	return ok && !s->bad;
}

/* ---- the whole, written ---- */

/* Of each segment: number, how far, the last record and its checksum. */
#define COVER_NUMBERS 4u

static void put_covers(struct buf *out, const struct engine *e)
{
	unsigned n, used = 0;
	struct segment *const *slots = store_segments(e->store, &n);

	for (unsigned i = 0; i < e->ncovers; i++)
		used += e->covers[i].number != 0;
	put(out, used);
	for (unsigned i = 0; i < e->ncovers; i++) {
		const struct cover *c = &e->covers[i];
		const struct segment *seg = i < n ? slots[i] : NULL;
		bool sound = seg != NULL && seg->header.number == c->number &&
			     seg->replaced == c->replaced && !c->damaged &&
			     c->last != 0 && c->to <= seg->durable;

		if (c->number == 0)
			continue;
		put_fixed(out, c->number);
		put_fixed(out, sound ? c->to : 0);
		put_fixed(out, c->last);
		put_fixed(out, sound ? get_le64(seg->base + c->last) : 0);
	}
}

static struct slice language_of(const struct engine *e)
{
	return slice_str(e->language != NULL ? e->language : "");
}

void saved_store(struct engine *e)
{
	struct buf out = {0};
	char header[HEADER] = MAGIC;
	struct slice language = language_of(e);

	if ((e->unsaved < e->backlog && !e->outdated) ||
	    store_may_keep(e->store) != 0)
		return;
	buf_append(&out, header, sizeof(header));
	put(&out, language.len);
	buf_append_slice(&out, language);
	put(&out, e->prefixes.len);
	buf_append_slice(&out, buf_slice(&e->prefixes));
	put(&out, e->left_out);
	put_covers(&out, e);
	put(&out, e->nparts);
	for (unsigned i = 0; i < e->nparts && !buf_failed(&out); i++)
		put_part(&out, e->parts[i]);
	if (!buf_failed(&out)) {
		put_le64(out.data + 8, VERSION);
		put_le64(out.data + 16, store_id(e->store));
		put_le64(out.data + 24,
			 XXH3_64bits(out.data + HEADER, out.len - HEADER));
		(void)!store_keep_file(e->store, STORE_SEARCH_FILE,
				       buf_slice(&out));
	}
	buf_release(&out);
}

/* ---- and read again ---- */

/* A file whose checksum is right; any thread can read it. */
struct saved {
	struct job job;
	const struct engine *engine;
	struct buf file;
	struct slice language;
	struct source covers; /* what is left of it */
	struct part **parts;
	uint64_t nparts;
	size_t room; /* for the file and the parts together */
};

static void saved_free(struct saved *s)
{
	while (s->nparts != 0)
		part_free(s->parts[--s->nparts]);
	free(s->parts);
	buf_release(&s->file);
	free(s);
}

static bool is_ours(const struct engine *e, const struct buf *file)
{
	return file->len > HEADER && memcmp(file->data, MAGIC, 8) == 0 &&
	       get_le64(file->data + 8) == VERSION &&
	       get_le64(file->data + 16) == store_id(e->store) &&
	       get_le64(file->data + 24) ==
		       XXH3_64bits(file->data + HEADER, file->len - HEADER);
}

static bool take_parts(struct source *s, struct saved *saved)
{
	uint64_t n = take_up_to(s, (uint64_t)(s->end - s->at));

	saved->parts = calloc(n + 1, sizeof(struct part *));
	while (saved->nparts < n && saved->parts != NULL) {
		struct part *p = part_new();

		if (p == NULL)
			return false;
		saved->parts[saved->nparts++] = p;
		if (!take_terms(s, p) || !take_docs(s, p))
			return false;
		part_close(p);
		if (part_memory(p) > saved->room)
			return false;
		saved->room -= part_memory(p);
	}
	return saved->parts != NULL && !s->bad;
}

/* Without anything in it, if there is nothing to be had. */
static void read_saved(struct job *job)
{
	struct saved *saved = (struct saved *)job;
	const struct engine *e = saved->engine;
	struct source s;

	if (store_kept_file(e->store, STORE_SEARCH_FILE, saved->room,
			    &saved->file) != 0 ||
	    !is_ours(e, &saved->file))
		return;
	saved->room -= saved->file.len;
	s.at = saved->file.data + HEADER;
	s.end = saved->file.data + saved->file.len;
	s.bad = false;
	saved->language = take_bytes(&s);
	if ((!e->keeps_stem && !slice_eq(saved->language, language_of(e))) ||
	    !slice_eq(take_bytes(&s), buf_slice(&e->prefixes)))
		return;
	saved->covers = s;
	(void)take(&s); /* left out */
	for (uint64_t n = take(&s); n != 0 && !s.bad; n--)
		for (unsigned i = 0; i < COVER_NUMBERS; i++)
			(void)take_fixed(&s);
	if (!take_parts(&s, saved))
		saved->covers.at = NULL;
}

/* The segment is the one that was read, up to there. */
static void take_cover(struct source *s, struct engine *e)
{
	struct cover c = {.number = take_fixed(s)};
	uint64_t sum;
	unsigned n;
	struct segment *const *slots = store_segments(e->store, &n);

	c.to = take_fixed(s);
	c.last = take_fixed(s);
	sum = take_fixed(s);
	for (unsigned i = 0; i < n && !s->bad; i++) {
		const struct segment *seg = slots[i];

		if (seg != NULL && seg->header.number == c.number &&
		    seg->state != SEGMENT_FORMING && seg->replaced == 0 &&
		    c.to <= seg->durable && c.last >= SEGMENT_RECORDS_AT &&
		    c.last < c.to && get_le64(seg->base + c.last) == sum)
			e->covers[i] = c;
	}
}

/* Documents belong to segments that are covered, or to none. */
static void settle(const struct engine *e, struct part *p)
{
	for (uint32_t i = 0; i < p->nextents; i++) {
		struct extent *x = &p->extents[i];
		unsigned slot = 0;

		while (slot < e->ncovers && e->covers[slot].number != x->number)
			slot++;
		x->slot = slot;
		if (slot == e->ncovers)
			x->number = 0;
	}
}

/* Nothing has been read yet, so that all or none of it counts. */
static void adopt(struct engine *e, struct saved *saved)
{
	struct source *s = &saved->covers;

	if (s->at == NULL || reader_reserve(e, saved->nparts) != 0)
		return;
	e->left_out = take(s);
	for (uint64_t n = take(s); n != 0; n--)
		take_cover(s, e);
	while (saved->nparts != 0) {
		struct part *p = saved->parts[--saved->nparts];

		settle(e, p);
		(void)!reader_add(e, p); /* there is room */
	}
}

static int take_language(struct engine *e, const struct saved *saved)
{
	char name[64];

	e->outdated = !slice_eq(saved->language, language_of(e));
	if (!e->outdated || !e->keeps_stem ||
	    saved->language.len >= sizeof(name))
		return 0;
	memcpy(name, saved->language.data, saved->language.len);
	name[saved->language.len] = '\0';
	e->outdated = false;
	return engine_set_stem(e, saved->language.len != 0 ? name : NULL);
}

static int end(struct engine *e, struct job *job)
{
	struct saved *saved = (struct saved *)job;
	int r = 0;

	if (!e->loaded) { /* a search was not quicker */
		r = take_language(e, saved);
		if (r == 0)
			r = reader_cover(e);
		e->loaded = r == 0;
		if (r == 0)
			adopt(e, saved);
	}
	saved_free(saved);
	return r;
}

struct job *saved_begin(struct engine *e)
{
	struct saved *saved = calloc(1, sizeof(*saved));

	if (saved == NULL)
		return NULL;
	saved->job = (struct job){.run = read_saved, .end = end};
	saved->engine = e;
	saved->room = limit_room(e);
	return &saved->job;
}

int saved_load(struct engine *e)
{
	struct job *job = saved_begin(e);

	if (job == NULL)
		return no_memory();
	job->run(job);
	return job->end(e, job);
}
