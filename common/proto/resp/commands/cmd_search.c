/*
 * cmd_search.c - KV.SEARCH and KV.SIMILAR, which Redis has not. Their options
 * and replies are like those of its own searches: a list of keys, or, with
 * WITH..., of lists that begin with the key.
 */
#include "base/err.h"
#include "proto/resp/command.h"
#include "proto/resp/resp_conn.h"

#include <stdio.h>

#define HITS 10 /* if LIMIT does not say how many */

struct options {
	struct search_query query;
	struct slice where[SEARCH_WHERE_MAX + 1]; /* one more, to be refused */
	bool scores, total, stale;
};

static bool read_limit(struct call *c, size_t i, struct search_query *q)
{
	int64_t offset, count;

	if (!call_int(c, i, &offset) || !call_int(c, i + 1, &count))
		return false;
	if (offset < 0 || count < 0) {
		resp_error(c->out,
			   "ERR LIMIT offset and count must not be negative");
		return false;
	}
	q->offset = (uint64_t)offset;
	q->limit = (uint64_t)count;
	return true;
}

/* An option that is a word by itself, of both commands or of one. */
static bool take_flag(struct options *o, struct slice word)
{
	struct search_query *q = &o->query;
	bool words = q->kind == SEARCH_WORDS;

	if (word_is(word, "withscores"))
		o->scores = true;
	else if (word_is(word, "withvalues"))
		q->values = true;
	else if (word_is(word, "withsnippets"))
		q->snippets = true;
	else if (word_is(word, "withstale"))
		o->stale = true;
	else if (words && word_is(word, "any"))
		q->any = true;
	else if (words && word_is(word, "fuzzy"))
		q->fuzzy = true;
	else if (word_is(word, "skipdamaged"))
		q->skip_damaged = true;
	else if (words && word_is(word, "total"))
		o->total = true;
	else if (!words && q->like.len == 0 && word_is(word, "hybrid"))
		q->kind = SEARCH_BOTH;
	else if (q->kind == SEARCH_SIMILAR && word_is(word, "key"))
		q->like = q->text;
	else
		return false;
	return true;
}

bool search_may_filter(const struct call *c)
{
	for (size_t i = 2; i + 1 < c->argc; i++)
		if (word_is(c->argv[i], "where") ||
		    word_is(c->argv[i], "sortby") ||
		    word_is(c->argv[i], "sum") ||
		    word_is(c->argv[i], "countby"))
			return true;
	return false;
}

/* An option with one argument. */
static bool take_pair(struct options *o, struct slice word, struct slice arg)
{
	struct search_query *q = &o->query;

	if (word_is(word, "prefix")) {
		q->prefix = arg;
	} else if (word_is(word, "field")) {
		q->field = arg;
	} else if (word_is(word, "vector")) {
		q->near = arg;
	} else if (word_is(word, "sortby")) {
		q->sort = arg;
	} else if (word_is(word, "countby")) {
		q->count_by = arg;
	} else if (word_is(word, "sum")) {
		q->sum = arg;
	} else if (word_is(word, "summaries")) {
		q->summaries = arg;
	} else if (word_is(word, "where") || word_is(word, "or")) {
		if (word_is(word, "or") && q->nwhere < SEARCH_WHERE_MAX)
			q->alternatives |= 1u << q->nwhere;
		q->where = o->where;
		if (q->nwhere <= SEARCH_WHERE_MAX)
			o->where[q->nwhere++] = arg;
	} else {
		return false;
	}
	return true;
}

static bool read_options(struct call *c, struct options *o)
{
	struct search_query *q = &o->query;

	for (size_t i = 2; i < c->argc; i++) {
		if (word_is(c->argv[i], "limit") && i + 2 < c->argc) {
			if (!read_limit(c, i + 1, q))
				return false;
			i += 2;
		} else if (i + 1 < c->argc &&
			   take_pair(o, c->argv[i], c->argv[i + 1])) {
			i++;
		} else if (!take_flag(o, c->argv[i])) {
			call_syntax_error(c);
			return false;
		}
	}
	return true;
}

/* Flags of the encoder. */
enum { WITH_SCORE = 1, WITH_VALUE = 2, WITH_SNIPPET = 4, WITH_COUNT = 8 };

static void write_hit(struct buf *out, const struct search_hit *hit, bool first,
		      unsigned flags)
{
	char score[32];

	(void)first;
	if (flags != 0)
		resp_array(out, 1 + (size_t)__builtin_popcount(flags));
	resp_bulk(out, hit->key);
	if (flags & WITH_COUNT)
		resp_integer(out, (int64_t)hit->score);
	if (flags & WITH_SCORE) {
		snprintf(score, sizeof(score), "%.6g", hit->score);
		resp_bulk_str(out, score);
	}
	if (flags & WITH_VALUE)
		resp_bulk(out, hit->text->value);
	if (flags & WITH_SNIPPET)
		resp_bulk(out, hit->text->snippet);
}

static void write_sum(struct buf *out, const struct search_hit *hit, bool first,
		      unsigned flags)
{
	bool has_value = hit->text->group != SEARCH_GROUP_ALL;

	(void)first;
	(void)flags;
	resp_array(out, has_value ? 5 : 4);
	if (has_value)
		resp_bulk(out, hit->key);
	resp_integer(out, (int64_t)hit->score);
	resp_bulk(out, hit->text->value);
	resp_integer(out, (int64_t)hit->text->summed);
	resp_integer(out, (int64_t)hit->text->skipped);
}

static void write_row(struct buf *out, const struct search_hit *hit, bool first,
		      unsigned flags)
{
	struct search_cell cell;
	size_t n = 0;

	(void)first;
	(void)flags;
	for (struct slice row = hit->key; search_cell_take(&row, &cell);)
		n++;
	resp_array(out, n);
	for (struct slice row = hit->key; search_cell_take(&row, &cell);)
		resp_bulk(out, cell.text);
}

static struct hit_encoder encoder_for(const struct options *o)
{
	if (search_has_rows(&o->query))
		return (struct hit_encoder){write_row, 0};
	if (o->query.sum.data != NULL)
		return (struct hit_encoder){write_sum, 0};
	if (o->query.count_by.data != NULL)
		return (struct hit_encoder){write_hit, WITH_COUNT};
	return (struct hit_encoder){
		write_hit, (o->scores ? WITH_SCORE : 0u) |
				   (o->query.values ? WITH_VALUE : 0u) |
				   (o->query.snippets ? WITH_SNIPPET : 0u)};
}

/* False: the reply that began at `mark` is too long. */
static bool reply_hits(struct call *c, const struct search_result *found,
		       struct hit_encoder encoder, size_t mark)
{
	resp_array(c->out, found->nhits);
	if (found->encoded != NULL) {
		buf_append_buf(c->out, found->encoded);
		return call_has_room(c, mark);
	}
	for (size_t i = 0; i < found->nhits; i++) {
		encoder.write(c->out, &found->hits[i], i == 0, encoder.flags);
		if (!call_has_room(c, mark))
			return false;
	}
	return true;
}

/* As MGET, it is an error if a value was asked for that is damaged. */
static bool are_sound(struct call *c, const struct search_result *found)
{
	char text[KEY_TEXT_MAX];

	for (size_t i = 0; i < found->nhits; i++)
		if (found->hits[i].text != NULL && found->hits[i].text->damaged)
			return call_done(
				c, err_set(KV_EDAMAGED,
					   "the value of '%s' is damaged",
					   key_text(found->hits[i].key, text)));
	return true;
}

/* Puts a flag before the result. Under READONLY not even a leader confirms
 * that it is up to date. */
static void reply_stale(struct call *c)
{
	struct resp_cluster_facts cluster;

	call_cluster(c, &cluster);
	resp_array(c->out, 2);
	resp_integer(c->out, c->conn->readonly && cluster.clustered);
}

static void search(struct call *c, struct options *o)
{
	size_t mark = c->out->len;
	struct search_result found;
	int r;

	if (c->db != 0) {
		resp_error(c->out, "ERR only database 0 can be searched");
		return;
	}
	if (!read_options(c, o))
		return;
	if (o->total)
		o->query.limit = 0;
	o->query.reply_max = call_reply_max(c);
	o->query.encoder = encoder_for(o);
	r = txn_search(c->txn, &o->query, &found);
	if (r == KV_ENOTFOUND) {
		resp_error(c->out, "ERR no such key");
		return;
	}
	if (r != 0) {
		call_fail(c, r);
		return;
	}
	if (found.encoded == NULL && !are_sound(c, &found))
		return;
	if (o->stale)
		reply_stale(c);
	if (o->total) {
		resp_integer(c->out, (int64_t)found.total);
		return;
	}
	if (!reply_hits(c, &found, o->query.encoder, mark)) {
		c->out->len = mark;
		resp_error(c->out, "ERR the search results are over the reply "
				   "size limit; use LIMIT");
	}
}

void cmd_kv_search(struct call *c)
{
	struct options o = {
		.query = {.kind = SEARCH_WORDS,
			  .text = c->argv[1],
			  .limit = HITS,
			  .mark = slice_str(SEARCH_MARK),
			  .unmark = slice_str(SEARCH_UNMARK)},
	};

	search(c, &o);
}

void cmd_kv_similar(struct call *c)
{
	struct options o = {
		.query = {.kind = SEARCH_SIMILAR,
			  .mark = slice_str(SEARCH_MARK),
			  .unmark = slice_str(SEARCH_UNMARK),
			  .text = c->argv[1],
			  .limit = HITS},
	};

	search(c, &o);
}
