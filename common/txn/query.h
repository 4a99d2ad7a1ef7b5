/*
 * query.h - what one asks of a search, and what it finds: plain data that
 * protocols, the store and the search engine share.
 *
 * A command of a protocol searches through its transaction:
 *
 *	struct search_query q = {.text = slice_str("python programming"),
 *				 .limit = 10};
 *	struct search_result r;
 *
 *	if (txn_search(t, &q, &r) != 0)
 *		return the error, with err_text()
 *	for (size_t i = 0; i < r.nhits; i++)
 *		... r.hits[i].key, r.hits[i].score
 *
 * The language of a query (SEARCH_WORDS, SEARCH_BOTH):
 *
 *	python programming	both words, anywhere in the value
 *	python OR java		either; a row of words binds tighter
 *	python | java		the same
 *	python NOT java		also: python -java
 *	"machine learning"	a phrase: the words one behind the other
 *	prog*			words that begin like this
 *	(java OR python) code	brackets
 *
 * Upper and lower case, accents and compatibility forms make no difference.
 * What is written without a space between is a phrase: e-mail finds "e-mail"
 * and "e mail". Only one dash right before a word excludes it: --amend finds
 * "amend". Nothing is an error: quotes and brackets may be open, an
 * operator without anything to work on is a word, and other punctuation is a
 * space. A query without any word finds nothing.
 */
#ifndef BASE_QUERY_H
#define BASE_QUERY_H

#include "base/cause.h"
#include "base/slice.h"

#include <stdint.h>

struct buf;
struct rights;
struct search_hit;

/* Writes a hit in the protocol of a reply, as a function of its arguments only.
 * A search that runs on another thread calls it there, because a million hits
 * would stall the event loop. */
struct hit_encoder {
	void (*write)(struct buf *out, const struct search_hit *hit, bool first,
		      unsigned flags); /* NULL: there is none */
	unsigned flags;
};

enum search_kind {
	SEARCH_WORDS,	/* the words of the text; ranked by BM25 */
	SEARCH_SIMILAR, /* values like the text; ranked by cosine */
	SEARCH_BOTH, /* any word: BM25 with feedback, or fused with vectors */
};

struct search_query {
	enum search_kind kind;
	/* The query: at most SEARCH_TEXT_MAX bytes, 1,024 words and 4,096
	 * brackets; 32 words with a *, or in all with `fuzzy`. Else it is
	 * KV_ETOOBIG. */
	struct slice text;
	struct slice like; /* SEARCH_SIMILAR: the value of this key is the
			      text, and the key is not among the hits */
	/* A vector of little-endian float32 numbers, not aligned: finite, and
	 * not all zero. With SEARCH_SIMILAR it replaces the text. With
	 * SEARCH_BOTH its ranking is fused with the word ranking of the text.
	 */
	struct slice near;
	/* SEARCH_WORDS: only this member of JSON values is searched. A dotted
	 * path names a nested member. At most SEARCH_FIELD_MAX bytes. */
	struct slice field;
	/* Conditions on members of JSON values (where.h), which must all hold.
	 */
	struct slice *where;
	size_t nwhere;
	/* What words like today mean in them: see search/text/relative.h. */
	struct slice calendar;
	/* Bit i: where[i] is an alternative to the condition before it. */
	uint32_t alternatives;
	/* SEARCH_WORDS: the order of the hits (struct where_order). Or the
	 * paths of the members to count by and to sum; either makes the hits
	 * groups. With these or with conditions, a text that is empty or "*"
	 * matches every value, in the order of the keys. */
	struct slice sort, count_by, sum;
	/* Instead of `sum`: a struct where_list. See search_has_rows(). */
	struct slice summaries;
	struct slice prefix;	     /* only keys that begin with it */
	const struct rights *rights; /* only keys that may be read; NULL: all */
	/* Hits from `offset` on, at most `limit`. 0: none, only `total`. */
	uint64_t limit, offset;
	bool any;      /* one word is enough: a row of words is an OR */
	bool fuzzy;    /* words may differ by one letter that is wrong, missing,
			  too many or in its neighbour's place; by two if they
			  have 8 letters or more; not if they have less than 3 */
	bool values;   /* hits come with their values */
	bool snippets; /* ... and with a passage that shows the words */
	/* Leaves out damaged values that the answer depends on. Otherwise the
	 * search is KV_EDAMAGED then. */
	bool skip_damaged;
	/* What goes in front of each matching word of a snippet, and behind. */
	struct slice mark, unmark;
	/* The engine may give up with search_refuse_reply() once the keys,
	 * values and snippets of the hits exceed this size. 0: no limit. */
	size_t reply_max;
	struct hit_encoder encoder;
};

#define SEARCH_TEXT_MAX (1u << 20)
#define SEARCH_FIELD_MAX 1024u
#define SEARCH_WHERE_MAX 32u

static inline bool search_is_alternative(const struct search_query *q, size_t i)
{
	return i < q->nwhere && (q->alternatives >> i & 1) != 0;
}

static inline bool search_groups(const struct search_query *q)
{
	return q->count_by.data != NULL || q->sum.data != NULL ||
	       q->summaries.data != NULL;
}

/* Whether its groups are SEARCH_GROUP_ROW: it has summaries, or counts by
 * several members or by part of a date. */
bool search_has_rows(const struct search_query *q);

/* What the groups of a checked query are made by, and what each gets. */
struct where_list;
int search_parse_groups(const struct search_query *q, struct where_list *by,
			struct where_list *summaries);

static inline bool search_filters(const struct search_query *q)
{
	return q->nwhere != 0 || q->sort.data != NULL || search_groups(q);
}

/* It finds all that its filters select, and ranks nothing. */
static inline bool search_only_filters(const struct search_query *q)
{
	return q->kind == SEARCH_WORDS && search_filters(q) &&
	       (q->text.len == 0 || slice_eq(q->text, slice_str("*")));
}

/* It only filters, and its hits are in the order of their keys. */
bool search_is_in_key_order(const struct search_query *q);

/* Checks the conditions, and `field`, `near` and the paths where their data are
 * not NULL. 0, KV_EUSAGE, KV_EDATA or KV_ETOOBIG, with err_text(). */
int search_check_query(const struct search_query *q);

/* Both are KV_ETOOBIG, with err_text(). */
static inline int search_refuse_conditions(void)
{
	return err_set(KV_ETOOBIG, "too many conditions: the limit is %u",
		       SEARCH_WHERE_MAX);
}

static inline int search_refuse_reply(size_t reply_max)
{
	return err_cause_set(CAUSE_REPLY_LIMIT, KV_ETOOBIG,
			     "the search results exceed the reply limit of %zu "
			     "bytes; request fewer results",
			     reply_max);
}

/* The usual marks, and how long others may be. */
#define SEARCH_MARK "["
#define SEARCH_UNMARK "]"
#define SEARCH_MARK_MAX 64u

/* The key of a group is its value, and its score is how many hits have it. */
enum search_group {
	SEARCH_GROUP_NONE,
	SEARCH_GROUP_STRING,  /* without quotes or escapes */
	SEARCH_GROUP_LITERAL, /* a number, true or false, as JSON */
	SEARCH_GROUP_ALL,     /* of a sum without count_by; the key is empty */
	/* The key is cells: the group's values, its count, and its summaries.
	 */
	SEARCH_GROUP_ROW,
};

struct search_cell {
	enum search_cell_kind { CELL_MISSING, CELL_LITERAL, CELL_STRING } kind;
	struct slice text; /* as the key of such a group */
};

void search_cell_append(struct buf *row, struct search_cell cell);
/* False: there is no further one. */
bool search_cell_take(struct slice *row, struct search_cell *cell);

/* What was asked for besides the key; else the data are NULL. */
struct search_text {
	struct slice value;   /* of a group: its sum, as JSON */
	struct slice snippet; /* one line, without control characters */
	/* The value on the disk is not what was written: there is neither. */
	bool damaged;
	enum search_group group;
	uint64_t summed, skipped; /* as in struct kv_sum */
	uint64_t checksum;	  /* of the value; or 0 */
};

/* Values stay in the mapped log, where damage can reach them after a search has
 * verified them. So they are checked again when they are passed on. */
void search_text_seal(struct search_text *text);
bool search_text_has_changed(const struct search_text *text); /* or NULL */

struct search_hit {
	struct slice key;
	/* Greater is better: BM25, the cosine, or where rankings are fused the
	 * sum of 1 / (60 + rank). */
	double score;
	const struct search_text *text; /* NULL: nothing was asked for */
};

/* All of it is the store's, until the next search or write. */
struct search_result {
	struct search_hit *hits; /* the best first */
	size_t nhits;
	uint64_t total; /* how many values match the words */
	/* What the query's encoder wrote for all hits; NULL: it was not used.
	 * Otherwise the hits are undamaged, and within reply_max. A reply may
	 * take its memory with buf_append_buf(). */
	struct buf *encoded;
};

/* The bytes that count against search_query.reply_max. */
static inline size_t search_hit_size(const struct search_hit *hit)
{
	const struct search_text *text = hit->text;

	return hit->key.len +
	       (text != NULL ? text->value.len + text->snippet.len : 0);
}

/* A hit that is a group, with or without a sum. */
static inline struct kv_sum search_hit_sum(const struct search_hit *hit)
{
	const struct search_text *text = hit->text;

	return (struct kv_sum){
		.group.value =
			text->group != SEARCH_GROUP_ALL ? hit->key.data : NULL,
		.group.value_len = hit->key.len,
		.group.is_string = text->group == SEARCH_GROUP_STRING,
		.group.count = (uint64_t)hit->score,
		.sum = text->value.data,
		.sum_len = text->value.len,
		.summed = text->summed,
		.skipped = text->skipped,
	};
}

#endif
