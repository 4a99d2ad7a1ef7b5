/*
 * reader.c - reads the log, behind the writes, into parts.
 *
 * Of each segment it is known how far it was read. A search first reads what is
 * left; where that is much, background jobs do it before, so that it is a
 * matter of microseconds for the search. A job reads what is on disk already
 * into parts of its own; should a search have been quicker, they are dropped.
 *
 * Compaction needs nothing more. The segment that it writes is read like any
 * other, before compaction goes on to point the store's index to it; as that
 * happens, key by key, the old documents die and the new ones come to life.
 */
#include "search/engine.h"

#include "store/memory.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Of a full segment, this part of the usual backlog is worth a job. */
#define FULL_PART 16

/* Bytes of index that a byte of text is expected to take, at most. */
#define TEXT_GROWTH 4u

int engine_set_stem(struct engine *e, const char *language)
{
	int r;

	free(e->language);
	stemmer_free(e->stemmer);
	e->language = NULL;
	r = stemmer_new(&e->stemmer, language);
	if (r != 0 || language == NULL)
		return r;
	e->language = strdup(language);
	return e->language != NULL ? 0 : no_memory();
}

/* ---- parts ---- */

int reader_reserve(struct engine *e, uint64_t n)
{
	uint64_t cap = e->parts_cap ? e->parts_cap : 16;
	struct part **more;

	if (n <= e->parts_cap - e->nparts)
		return 0;
	while (cap < e->nparts + n)
		cap *= 2;
	more = reallocarray(e->parts, cap, sizeof(struct part *));
	if (more == NULL)
		return no_memory();
	e->parts = more;
	e->parts_cap = (unsigned)cap;
	return 0;
}

int reader_add(struct engine *e, struct part *p)
{
	int r = reader_reserve(e, 1);

	if (r == 0)
		e->parts[e->nparts++] = p;
	return r;
}

void reader_drop(struct engine *e, unsigned i)
{
	if (e->open == e->parts[i])
		e->open = NULL;
	part_free(e->parts[i]);
	memmove(&e->parts[i], &e->parts[i + 1],
		(--e->nparts - i) * sizeof(struct part *));
}

void reader_reset(struct engine *e)
{
	while (e->nparts != 0)
		reader_drop(e, e->nparts - 1);
	free(e->covers);
	e->covers = NULL;
	e->ncovers = 0;
	e->left_out = 0;
	e->loaded = false;
	e->unsaved = 0;
	e->first = 0;
	e->quiet = 0;
}

const struct segment *extent_segment(const struct engine *e,
				     const struct extent *extent)
{
	unsigned n;
	struct segment *const *slots = store_segments(e->store, &n);
	const struct segment *seg =
		extent->slot < n ? slots[extent->slot] : NULL;

	return seg != NULL && seg->header.number == extent->number ? seg : NULL;
}

/* So many searches without a write in between make it worth while to note who
 * is alive: that takes 0.1 ms a part. */
#define QUIET 8u

static void learn_alive(struct live *l, struct part *p)
{
	if (p->alive == NULL)
		p->alive = malloc(PART_DOCS / 8);
	if (p->alive == NULL)
		return;
	memset(p->alive, 0, PART_DOCS / 8);
	for (uint32_t d = 0; d < p->ndocs; d++)
		p->alive[d / 64] |= (uint64_t)live_has(l, d) << d % 64;
	p->known = p->ndocs;
	p->known_at = l->engine->changes;
}

void live_begin(struct live *l, const struct engine *e, struct part *p)
{
	*l = (struct live){.engine = e, .part = p};
	if (e->quiet < QUIET)
		return;
	if (p->known != p->ndocs || p->known_at != e->changes) {
		learn_alive(l, p);
		*l = (struct live){.engine = e, .part = p};
	}
	if (p->known == p->ndocs && p->known_at == e->changes)
		l->known = p->alive;
}

void live_step(struct live *l)
{
	const struct part *p = l->part;

	l->segment = extent_segment(l->engine, &p->extents[l->extent++]);
	l->first = l->extent < p->nextents ? p->extents[l->extent].first
					   : PART_DOCS;
}

/* All documents of the segment are of no item any more. */
static void forget_segment(struct engine *e, uint64_t number)
{
	e->forgotten++;
	for (unsigned i = 0; i < e->nparts; i++) {
		struct part *p = e->parts[i];

		for (uint32_t j = 0; j < p->nextents; j++)
			if (p->extents[j].number == number) {
				p->extents[j].number = 0;
				p->known = 0; /* who is alive */
			}
	}
}

/* ---- reading ---- */

static bool is_wanted(const struct engine *e, const struct stored_item *item)
{
	const char *at = e->prefixes.data;
	const char *end = at + e->prefixes.len;

	if (item->flags & ITEM_TOMBSTONE || key_is_system(item->key))
		return false;
	while (at < end) {
		struct slice prefix = slice_of(at + 8, get_le64(at));

		if (slice_has_prefix(item->key, prefix))
			return true;
		at += 8 + prefix.len;
	}
	return e->prefixes.len == 0;
}

/* Where the documents go that are read. */
struct sink {
	const struct engine *engine;
	uint64_t number;
	uint32_t slot;
	struct part *open;
	struct stemmer *stemmer; /* this thread's */
	/* Takes a part that is new. */
	int (*add)(struct sink *sink, struct part *p);
	void *arg;
	uint64_t left_out;
	struct memory_budget *budget; /* or NULL */
	size_t room;		      /* see limit_room() */
	bool full;		      /* it has failed for lack of that */
};

static int read_item(struct sink *sink, const struct stored_item *item,
		     uint64_t offset)
{
	size_t before = sink->open != NULL ? part_memory(sink->open) : 0;
	size_t after = 0;
	int r;

	if (!text_is_utf8(item->value)) {
		sink->left_out++;
		return 0;
	}
	sink->full = item->value.len >= sink->room / TEXT_GROWTH;
	if (sink->full)
		return no_memory();
	if (sink->open == NULL || part_is_full(sink->open, item->value.len)) {
		struct part *p = part_new();

		if (p == NULL)
			return no_memory();
		r = sink->add(sink, p);
		if (r != 0) {
			part_free(p);
			return r;
		}
		if (sink->open != NULL) {
			part_close(sink->open);
			after = part_memory(sink->open);
		}
		sink->open = p;
	}
	r = part_add(sink->open, sink->number, sink->slot, offset, item->value,
		     sink->stemmer);
	after += part_memory(sink->open);
	if (sink->budget != NULL && after != before)
		memory_add(sink->budget, MEMORY_SEARCH, after - before);
	if (after > before)
		sink->room -= MIN(sink->room, after - before);
	else
		sink->room += MIN(SIZE_MAX - sink->room, before - after);
	return r;
}

static int read_run(struct sink *sink, struct item_run *run)
{
	struct stored_item item;
	uint64_t offset;
	int r = 0;

	while (r == 0 && item_run_next(run, &item, &offset))
		if (is_wanted(sink->engine, &item))
			r = read_item(sink, &item, offset);
	return r;
}

/* Of a segment that the engine has not met, or not as it is now, nothing has
 * been read. */
static struct cover *cover_of(struct engine *e, const struct segment *seg)
{
	struct cover *c = &e->covers[seg->slot];

	if (c->number != seg->header.number || c->replaced != seg->replaced) {
		if (c->number == seg->header.number)
			forget_segment(e, c->number);
		*c = (struct cover){
			.number = seg->header.number,
			.to = SEGMENT_RECORDS_AT,
			.replaced = seg->replaced,
		};
	}
	return c;
}

int reader_cover(struct engine *e)
{
	struct cover *covers;
	unsigned n;

	(void)store_segments(e->store, &n);
	if (n <= e->ncovers)
		return 0;
	covers = reallocarray(e->covers, n, sizeof(*covers));
	if (covers == NULL)
		return no_memory();
	memset(covers + e->ncovers, 0, (n - e->ncovers) * sizeof(*covers));
	e->covers = covers;
	e->ncovers = n;
	return 0;
}

static int add_open(struct sink *sink, struct part *p)
{
	struct engine *e = sink->arg;
	int r = reader_add(e, p);

	if (r == 0)
		e->open = p;
	return r;
}

static void advance(struct engine *e, struct cover *c,
		    const struct item_run *run)
{
	uint64_t bytes = (uint64_t)(run->end - run->begin);

	c->to += bytes;
	c->last = run->last != 0 ? run->last : c->last;
	c->damaged = c->damaged || run->damaged;
	e->unsaved += bytes;
}

static int read_segment(struct engine *e, const struct segment *seg)
{
	struct cover *c = cover_of(e, seg);
	struct sink sink = {
		.engine = e,
		.number = seg->header.number,
		.slot = seg->slot,
		.open = e->open,
		.stemmer = e->stemmer,
		.add = add_open,
		.budget = store_memory_budget(e->store),
		.arg = e,
	};
	int r = 0;

	if (c->to < seg->tail)
		sink.room = limit_room(e);
	while (c->to < seg->tail && r == 0) {
		struct item_run run;

		store_read_items(e->store, seg, c->to, &run);
		if (run.begin == run.end)
			break;
		r = read_run(&sink, &run);
		/* What was read before an error is read again, and is of no
		 * item until then. */
		if (r == 0)
			advance(e, c, &run);
		else
			forget_segment(e, c->number);
	}
	if (sink.full)
		limit_suspend(e);
	if (r != 0)
		*c = (struct cover){0};
	e->left_out += sink.left_out;
	return r;
}

int reader_catch_up(struct engine *e)
{
	unsigned n;
	struct segment *const *slots = store_segments(e->store, &n);
	uint64_t changes = store_live_changes(e->store);
	int r = e->loaded ? 0 : saved_load(e);

	if (r == 0)
		r = reader_cover(e);
	e->quiet = changes == e->changes ? e->quiet + 1 : 0;
	e->changes = changes;
	for (unsigned i = 0; i < n && r == 0; i++)
		if (slots[i] != NULL && slots[i]->state != SEGMENT_FORMING)
			r = read_segment(e, slots[i]);
	return r;
}

uint64_t reader_waiting(const struct engine *e)
{
	unsigned n;
	struct segment *const *slots = store_segments(e->store, &n);
	uint64_t sum = 0;

	for (unsigned i = 0; i < n; i++) {
		const struct segment *seg = slots[i];

		if (seg == NULL || seg->state == SEGMENT_FORMING)
			continue;
		sum += seg->tail - SEGMENT_RECORDS_AT;
		if (i < e->ncovers && e->covers[i].number == seg->header.number)
			sum -= e->covers[i].to - SEGMENT_RECORDS_AT;
	}
	return sum;
}

/* ---- in the background ---- */

struct read_job {
	struct job job;
	struct sink sink;
	struct item_run run;
	uint64_t from;
	unsigned replaced;
	struct part **parts;
	unsigned nparts, parts_cap;
	int result;
};

static int add_own(struct sink *sink, struct part *p)
{
	struct read_job *job = sink->arg;

	if (job->nparts == job->parts_cap) {
		unsigned cap = job->parts_cap ? 2 * job->parts_cap : 4;
		struct part **more =
			reallocarray(job->parts, cap, sizeof(struct part *));

		if (more == NULL)
			return no_memory();
		job->parts = more;
		job->parts_cap = cap;
	}
	job->parts[job->nparts++] = p;
	return 0;
}

static void read_run_job(struct job *j)
{
	struct read_job *job = (struct read_job *)j;

	job->result = read_run(&job->sink, &job->run);
	if (job->sink.open != NULL)
		part_close(job->sink.open);
}

static int read_end(struct engine *e, struct job *j)
{
	struct read_job *job = (struct read_job *)j;
	struct cover *c = &e->covers[job->sink.slot];
	int r = job->result;
	bool wanted = c->number == job->sink.number && c->to == job->from &&
		      c->replaced == job->replaced;

	if (wanted && job->sink.full)
		limit_suspend(e);
	for (unsigned i = 0; i < job->nparts; i++) {
		if (wanted && r == 0)
			r = reader_add(e, job->parts[i]);
		if (!wanted || r != 0)
			part_free(job->parts[i]);
	}
	if (wanted && r == 0) {
		advance(e, c, &job->run);
		e->left_out += job->sink.left_out;
	} else if (wanted) {
		forget_segment(e, c->number);
		*c = (struct cover){0};
	}
	if (job->sink.full) /* no failure of background work */
		r = 0;
	stemmer_free(job->sink.stemmer);
	free(job->parts);
	free(job);
	return r == 0 ? 0 : no_memory();
}

static struct job *read_job(struct engine *e, const struct segment *seg,
			    const struct cover *c)
{
	struct read_job *job = calloc(1, sizeof(*job));

	if (job == NULL)
		return NULL;
	job->job = (struct job){.run = read_run_job, .end = read_end};
	job->from = c->to;
	job->replaced = seg->replaced;
	job->sink = (struct sink){
		.engine = e,
		.number = seg->header.number,
		.slot = seg->slot,
		.add = add_own,
		.budget = store_memory_budget(e->store),
		.arg = job,
		.room = limit_room(e),
	};
	if (stemmer_new(&job->sink.stemmer, e->language) != 0) {
		free(job);
		return NULL;
	}
	store_read_items(e->store, seg, c->to, &job->run);
	return &job->job;
}

/* The next segment that is worth a job; NULL: there is none. */
static const struct segment *choose(struct engine *e)
{
	unsigned n;
	struct segment *const *slots = store_segments(e->store, &n);

	if (reader_cover(e) != 0)
		return NULL;
	for (unsigned i = 0; i < n; i++) {
		const struct segment *seg = slots[i];
		uint64_t much = e->backlog;

		if (seg == NULL || seg->state == SEGMENT_FORMING)
			continue;
		if (segment_full(
			    seg)) /* no more comes; and there may be many */
			much /= FULL_PART;
		if (seg->durable > cover_of(e, seg)->to + much)
			return seg;
	}
	return NULL;
}

bool reader_is_due(struct engine *e)
{
	return choose(e) != NULL;
}

struct job *reader_begin(struct engine *e)
{
	const struct segment *seg = choose(e);

	return seg != NULL ? read_job(e, seg, cover_of(e, seg)) : NULL;
}
