/*
 * engine.h - the inside of a search engine, for the files of search/ only.
 *
 *	search.c   the engine as the store sees it: searches, results
 *	reader.c   which parts there are, and what of the log they have read
 *	limit.c	   the memory limit
 *	sweep.c	   parts without what is dead
 *	saved.c	   what was read, for the next one who opens the store
 *	rank.c	   what hits are worth
 *	top.c	   the best of them
 *	answer.c   what is told of them; snippet.c: the passage that shows why
 *	words.c    text to words; part.c: an index of them
 *	expr.c	   query to tree; match.c: tree to documents; typo.c
 *	vector.c   similarity; products.c: many vectors at a time;
 *		   word_vectors.c: what words mean
 */
#ifndef SEARCH_ENGINE_H
#define SEARCH_ENGINE_H

#include "search/part.h"
#include "search/search.h"
#include "segment/segment.h"

/* How far the segment in that slot has been read. */
struct cover {
	uint64_t number; /* 0: none */
	uint64_t to;
	uint64_t last;	   /* offset of the last record before that; 0: none */
	unsigned replaced; /* seg->replaced, then */
	bool damaged;	   /* not all of it could be read */
};

struct word_vectors;

#define SEEN_BITS 10

/* All hits of a search; see answer.c. */
struct every {
	struct found {
		uint32_t doc;
		uint32_t group;
	} * list;
	size_t n, cap;
	size_t *ends; /* of each part's */

	/* Of hits with the same score. */
	struct group {
		double score;
		uint32_t n;
		uint32_t at; /* of the next hit, in the end */
	} * groups;
	uint32_t ngroups;
	uint32_t *slots; /* a hash table of their numbers + 1 */
	uint32_t mask;
	bool failed; /* out of memory */
	/* rank.c: groups by what makes the score. */
	struct seen {
		uint32_t key;
		uint32_t group;
	} seen[1u << SEEN_BITS];
};

struct engine {
	struct secondary secondary;
	struct store *store; /* NULL: not attached */
	struct buf prefixes; /* each with its length (8) in front */
	unsigned dims;
	struct word_vectors *meanings; /* NULL: none were given */
	char *language;		       /* of the stems; NULL: there are none */
	struct stemmer *stemmer;       /* the owner's; or NULL */
	bool keeps_stem;
	uint64_t backlog;

	struct part **parts;
	unsigned nparts, parts_cap;
	struct part *open; /* the one that takes more; one of them, or NULL */
	struct cover *covers;
	unsigned ncovers;
	uint64_t left_out;
	unsigned forgotten; /* how often documents were disowned */
	bool loaded;	    /* what was saved, if there was anything */
	bool outdated;	    /* ... which was of other stems */
	uint64_t unsaved;   /* bytes of the log that were read since */
	bool asked;	    /* there was a search: there will be more */
	uint64_t first;	    /* what `unsaved` is to be for the first one */

	bool suspended;	     /* it does not fit in memory; see limit.c */
	double per_log_byte; /* ... where it needed at least so many bytes */

	/* Searches since anything came to life or died, and store_changes()
	 * then. */
	unsigned quiet;
	uint64_t changes;

	/* What the last search has found. */
	struct search_hit *hits;
	size_t hits_cap;
	struct search_text *texts;
	size_t texts_cap;
	struct buf snippets;
	struct every every;
};

static inline struct engine *engine_of(struct secondary *x)
{
	return (struct engine *)x;
}

/* Background work; see secondary.h. */
struct job {
	void (*run)(struct job *job);
	int (*end)(struct engine *e, struct job *job); /* frees it */
};

/* ---- reader.c ---- */

/* NULL: none. KV_EUSAGE, KV_ENOMEM: there are none then. */
int engine_set_stem(struct engine *e, const char *language);
/* Reads all that was written and not read yet. KV_ENOMEM. */
int reader_catch_up(struct engine *e);
/* Forgets all. */
void reader_reset(struct engine *e);
/* e->covers has a place for each segment. KV_ENOMEM. */
int reader_cover(struct engine *e);
/* Room for so many parts more. */
int reader_reserve(struct engine *e, uint64_t n);
/* The same in the background. NULL: there is not much. */
struct job *reader_begin(struct engine *e);
/* Whether that would find something. */
bool reader_is_due(struct engine *e);
int reader_add(struct engine *e, struct part *p);
void reader_drop(struct engine *e, unsigned i);
uint64_t reader_waiting(const struct engine *e);

/* The segment of an extent; NULL: it is gone, with all that was in it. */
const struct segment *extent_segment(const struct engine *e,
				     const struct extent *extent);

/* Where an item is. */
struct place {
	uint32_t slot; /* of the segment */
	uint32_t at;   /* offset / 8 */
};

/* Which documents of a part are live values. They must be asked about in their
 * order. */
struct live {
	const struct engine *engine;
	const struct part *part;
	const uint64_t *known; /* a bit each; or NULL */
	/* Where the last one is that was looked at; NULL: it is gone. */
	const struct segment *segment;
	uint32_t extent; /* the next one, */
	uint32_t first;	 /* and its first document */
};

void live_begin(struct live *l, const struct engine *e, struct part *p);
void live_step(struct live *l); /* to the next extent */

static inline const struct segment *live_segment(struct live *l, uint32_t doc)
{
	while (doc >= l->first)
		live_step(l);
	return l->segment;
}

static inline bool live_has(struct live *l, uint32_t doc)
{
	const struct segment *seg;

	if (l->known != NULL)
		return l->known[doc / 64] >> doc % 64 & 1;
	seg = live_segment(l, doc);
	return seg != NULL && l->part->docs[doc].at != 0 &&
	       segment_is_live(seg, 8ull * l->part->docs[doc].at);
}

/* Of a live one. */
static inline struct place live_place(struct live *l, uint32_t doc)
{
	return (struct place){
		.slot = live_segment(l, doc)->slot,
		.at = l->part->docs[doc].at,
	};
}

/* ---- limit.c ---- */

size_t limit_used(const struct engine *e);
/* Bytes by which the index may grow. */
size_t limit_room(const struct engine *e);
void limit_report(const struct engine *e);
/* It has run out of room. */
void limit_suspend(struct engine *e);
/* Suspends, frees a little or resumes, as is due. Not during a job. */
void limit_enforce(struct engine *e);
/* Saving needs a copy of the index in memory. */
bool limit_may_save(const struct engine *e);
/* KV_ENOMEM, for a search while it is suspended. */
int limit_refuse(const struct engine *e);

/* ---- saved.c ---- */

/* Takes what was saved over, as far as it is still true; then e->loaded is set.
 * KV_ENOMEM. The same as a job; NULL: out of memory. */
int saved_load(struct engine *e);
struct job *saved_begin(struct engine *e);
/* If it is worth it. */
void saved_store(struct engine *e);

/* ---- sweep.c ---- */

/* NULL: it is not worth it. */
struct job *sweep_begin(struct engine *e);

/* ---- top.c ---- */

struct ranked {
	double score;
	uint64_t order; /* in which they were met */
	struct place place;
};

/* The best ones that were met, of at most `max`. */
struct top {
	struct ranked *list;
	size_t n, cap, max;
	uint64_t met;
	bool failed; /* out of memory */
};

/* Takes one that is wanted in. */
void top_add(struct top *top, double score, struct place place);
/* Puts them in their order, the best first. */
void top_sort(struct top *top);

static inline bool top_wants(const struct top *top, double score)
{
	return top->n < top->max ||
	       (top->max != 0 && score > top->list[0].score);
}

/* A score as a number that is the smaller the better it is: the bits of a float
 * that is not negative are in order. */
struct digits {
	uint32_t score;
	uint32_t index;
};

uint32_t digits_of(double score);
/* Sorts by the numbers, and keeps the order of equals; `other` is as long. The
 * result is in one of the two. */
struct digits *sort_digits(struct digits *list, struct digits *other, size_t n);

/* ---- answer.c ---- */

/* For a new search. KV_ENOMEM. */
int every_begin(struct every *x, unsigned nparts);
/* Room for the hits of one more part. KV_ENOMEM. */
int every_reserve(struct every *x, uint32_t ndocs);
/* The group of all hits with that score. */
uint32_t every_group(struct every *x, double score);
/* In the order of parts and their documents. */
static inline void every_add(struct every *x, uint32_t doc, uint32_t group)
{
	x->list[x->n++] = (struct found){doc, group};
	x->groups[group].n++;
}
void every_release(struct every *x);

struct expr;
/* Fills the result with the best ones from query->offset on. */
int answer_best(struct engine *e, const struct search_query *query,
		const struct expr *expr, const struct top *top,
		struct search_result *result);
/* ... or with all that are in e->every. */
int answer_every(struct engine *e, struct search_result *result);
/* The key of the item there; false: it is not on disk, or cannot be read. */
bool read_key(const struct segment *seg, uint64_t offset, struct slice *key);

/* ---- rank.c ---- */

bool rank_is_asked(struct live *live, uint32_t doc,
		   const struct search_query *query);

/* Whether it asks for all keys. */
static inline bool rank_asks_all(const struct search_query *query)
{
	return query->prefix.len == 0 && query->rights == NULL;
}

/* Ranks what matches the expression; *total is how many there are. Without a
 * `top`, all go to e->every. */
int rank_words(struct engine *e, const struct expr *expr,
	       const struct search_query *query, struct top *top,
	       uint64_t *total);

/* ---- snippet.c ---- */

/* Appends a line of the text with the words of the expression in it. */
void snippet(struct buf *out, struct slice text, const struct expr *expr,
	     const struct search_query *query);

#endif
