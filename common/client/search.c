/*
 * search.c - the searches of kv.h. They stand apart, so that programs which do
 * not search carry nothing of the search engine.
 */
#include "search/search.h"
#include "base/algo/prefetch.h"
#include "base/err.h"
#include "client/client.h"
#include "client/search_walk.h"
#include "client/transport.h"
#include "proto/json/json.h"
#include "search/text/relative.h"
#include "txn/query.h"
#include "txn/vector.h"
#include "txn/where.h"

#include <stdio.h>
#include <sys/param.h>

/* "No limit" as a number that JSON can carry. */
#define NO_LIMIT (UINT64_C(1) << 53)

/* A store in this process leaves the values where they are, all over its log.
 */
#define HITS_AHEAD 32u

static void report_progress(void *arg, uint64_t done, uint64_t total)
{
	const struct transport *t = arg;

	(void)total;
	if (t->progress != NULL)
		t->progress(t->progress_arg, done);
}

/* A store in this process gets an index of its values with the first search. */
static int attach(struct transport *t)
{
	const struct search_options everything = {
		.keeps_stem = true,
		.standalone = true,
		.wait_until_ms = &t->wait_until_ms,
		.progress = report_progress,
		.progress_arg = t,
	};
	struct secondary *index;
	int r = 0;

	t->add_index = attach;
	if (!transport_is_embedded(t) || t->attached)
		return 0;
	r = search_new(&index, &everything);
	if (r == 0)
		t->ops->attach(t, index, search_free);
	return r;
}

static struct search_query query_of(const struct kv_search *search,
				    const void *text, size_t text_len)
{
	static const struct kv_search plain;
	const struct kv_search *s = search != NULL ? search : &plain;

	return (struct search_query){
		.text = slice_of(text, text_len),
		.prefix = slice_of(s->prefix, s->prefix_len),
		.limit = s->limit != 0 && s->limit < NO_LIMIT ? s->limit
							      : NO_LIMIT,
		.offset = s->offset,
		.values = s->values,
		.snippets = s->snippets,
		.mark = slice_str(s->mark != NULL ? s->mark : SEARCH_MARK),
		.unmark = slice_str(s->unmark != NULL ? s->unmark
						      : SEARCH_UNMARK),
	};
}

static int tell(const struct search_hit *h, kv_hit_fn *fn, void *arg)
{
	struct kv_hit hit = {
		.key = h->key.data,
		.key_len = h->key.len,
		.score = h->score,
	};

	if (h->text != NULL) {
		hit.value = h->text->value.data;
		hit.value_len = h->text->value.len;
		hit.snippet = h->text->snippet.data;
		hit.snippet_len = h->text->snippet.len;
	}
	return fn(arg, &hit);
}

/* Those that are damaged are left out; KV_EDAMAGED in the end. */
static int tell_all(const struct reply *reply, kv_hit_fn *fn, void *arg)
{
	const struct search_hit *damaged = NULL;
	int r = 0;

	for (size_t i = 0; r == 0 && i < reply->nhits; i++) {
		const struct search_hit *hit = &reply->hits[i];

		for (size_t j = i; i % HITS_AHEAD == 0 &&
				   j < MIN(i + HITS_AHEAD, reply->nhits);
		     j++)
			if (reply->hits[j].text != NULL)
				slice_prefetch(reply->hits[j].text->value);
		if ((hit->text != NULL && hit->text->damaged) ||
		    search_text_has_changed(hit->text))
			damaged = hit;
		else
			r = tell(hit, fn, arg);
	}
	return r != 0 || damaged == NULL
		       ? r
		       : client_damaged(&(struct item){.key = damaged->key});
}

static int preview(const struct reply *reply, const struct client_search *what,
		   void *arg)
{
	if (what->preview == NULL || reply->nhits == 0)
		return 0;
	(void)tell_all(reply, what->preview, arg); /* damage is met again */
	return what->preview(arg, NULL);
}

static bool wants_groups(const struct client_search *what)
{
	return what->on_group != NULL || what->on_sum != NULL ||
	       what->on_row != NULL;
}

static int tell_groups(const struct reply *reply,
		       const struct client_search *what, void *arg)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < reply->nhits; i++) {
		const struct search_hit *hit = &reply->hits[i];
		struct kv_sum sum;

		if (hit->text == NULL || hit->text->group == SEARCH_GROUP_NONE)
			return err_set(KV_EPROTO, "the reply has no groups");
		if (hit->text->group == SEARCH_GROUP_ROW &&
		    what->on_row != NULL) {
			r = what->on_row(arg, hit->key);
			continue;
		}
		sum = search_hit_sum(hit);
		if (hit->text->group == SEARCH_GROUP_ROW ||
		    (sum.sum == NULL) != (what->sum.data == NULL))
			return err_set(KV_EPROTO,
				       "the reply has the wrong kind of group");
		if (sum.sum != NULL && what->on_sum != NULL)
			r = what->on_sum(arg, &sum);
		else if (what->on_group != NULL)
			r = what->on_group(arg, &sum.group);
	}
	return r;
}

static int ask(kv *db, const struct search_query *query, struct reply *reply)
{
	struct request req = {.op = query->kind == SEARCH_WORDS
					    ? OP_SEARCH_FULL_TEXT
					    : OP_SEARCH_EMBEDDING,
			      .search = query};
	int r = attach(client_transport(db));

	if (r != 0)
		return r;
	r = client_ask(db, &req, reply);
	if (r != 0)
		return r;
	client_transport(db)->search_was_stale = reply->stale;
	return 0;
}

static int take_filters(struct search_query *q,
			const struct client_search *what)
{
	bool is_text = json_is_text(what->sort) &&
		       json_is_text(what->count_by) &&
		       json_is_text(what->sum) && json_is_text(what->summaries);

	if (what->nwhere > SEARCH_WHERE_MAX)
		return search_refuse_conditions();
	q->sort = what->sort;
	q->count_by = what->count_by;
	q->sum = what->sum;
	q->summaries = what->summaries;
	q->alternatives = what->alternatives;
	for (; q->nwhere < what->nwhere; q->nwhere++) {
		q->where[q->nwhere] = slice_str(what->where[q->nwhere]);
		is_text &= json_is_text(q->where[q->nwhere]);
	}
	return is_text ? 0
		       : err_set(KV_EUSAGE,
				 "conditions and paths must be UTF-8");
}

static int make_calendar(struct search_query *q, struct buf *calendar)
{
	struct where w;

	for (size_t i = 0; i < q->nwhere; i++)
		if (where_parse(q->where[i], &w) == 0 && w.operand.quote == 0 &&
		    !where_is_pattern(w.op))
			relative_add(calendar, w.operand.text);
	q->calendar = buf_slice(calendar);
	return buf_failed(calendar) ? err_no_memory("the conditions") : 0;
}

static int choose_similarity(struct search_query *q, const struct kv_search *s)
{
	q->kind = s != NULL && s->hybrid ? SEARCH_BOTH : SEARCH_SIMILAR;
	if (s == NULL || !s->like_key)
		return 0;
	if (q->kind == SEARCH_BOTH)
		return err_set(KV_EUSAGE,
			       "hybrid search requires a text, not a key");
	q->like = q->text;
	q->text = slice_of(NULL, 0);
	return client_check_key(q->like);
}

static int search(kv *db, struct search_query *q,
		  const struct client_search *what, kv_hit_fn *fn, void *arg,
		  uint64_t *total)
{
	char why[ERR_TEXT_MAX];
	struct reply reply;
	int r = ask(db, q, &reply);

	if (r == KV_EDAMAGED) { /* the caller gets the other hits first */
		snprintf(why, sizeof(why), "%s", err_text());
		q->skip_damaged = true;
		r = ask(db, q, &reply) == 0 ? 0 : err_set(r, "%s", why);
	}
	if (r == KV_ETOOBIG && err_cause() == CAUSE_NEEDS_SCAN)
		return fn != NULL && total == NULL
			       ? search_walk_all(db, q, what->preview, fn, arg)
			       : err_because(CAUSE_REPLY_LIMIT, r);
	if (r != 0)
		return r;
	if (total != NULL)
		*total = reply.count;
	if (wants_groups(what))
		r = tell_groups(&reply, what, arg);
	else if (fn != NULL && (r = preview(&reply, what, arg)) == 0)
		r = tell_all(&reply, fn, arg);
	return r == 0 && q->skip_damaged ? err_set(KV_EDAMAGED, "%s", why) : r;
}

struct remainder {
	struct owed_hits owed;
	kv_hit_fn *fn;
	void *arg;
};

static int tell_if_owed(void *arg, const struct kv_hit *hit)
{
	struct remainder *rest = arg;
	struct owed_hits *owed = &rest->owed;

	if (owed->wanted == 0 || slice_cmp(slice_of(hit->key, hit->key_len),
					   buf_slice(&owed->after)) <= 0)
		return 0;
	if (owed->skipped != 0) {
		owed->skipped--;
		return 0;
	}
	owed->wanted--;
	return rest->fn(rest->arg, hit);
}

/* Continues by key, as keys that expire meanwhile would shift an offset. */
static int walk_and_search(kv *db, struct search_query *q,
			   const struct client_search *what, kv_hit_fn *fn,
			   void *arg)
{
	struct remainder rest = {
		{.skipped = q->offset, .wanted = q->limit}, fn, arg};
	int r = search_walk(db, q, what->preview, fn, arg, &rest.owed);

	if (r == 0 && rest.owed.wanted != 0 && rest.owed.after.len == 0) {
		r = search(db, q, what, fn, arg, NULL);
	} else if (r == 0 && rest.owed.wanted != 0) {
		q->limit += MIN(q->offset, NO_LIMIT);
		q->offset = 0;
		r = search(db, q, &(struct client_search){0}, tell_if_owed,
			   &rest, NULL);
	}
	buf_release(&rest.owed.after);
	return r;
}

int client_search(kv *db, const struct client_search *what, kv_hit_fn *fn,
		  void *arg, uint64_t *total)
{
	const struct kv_search *s = what->options;
	struct search_query q = query_of(s, what->text.data, what->text.len);
	struct slice where[SEARCH_WHERE_MAX];
	struct buf calendar = {};
	int r = what->similar ? choose_similarity(&q, s) : 0;

	q.where = where;
	client_transport(db)->search_was_stale = false;
	q.near = what->near;
	q.field = what->field;
	if (!what->similar && s != NULL) {
		q.any = s->any;
		q.fuzzy = s->fuzzy;
	}
	if (fn == NULL && !wants_groups(what))
		q.limit = 0;
	if (r == 0)
		r = take_filters(&q, what);
	if (r == 0)
		r = search_check_query(&q);
	if (r == 0 && what->on_row == NULL && search_has_rows(&q))
		r = err_set(KV_EUSAGE,
			    "this function counts by one whole member; quote a "
			    "name that has a comma or parentheses");
	if (r == 0)
		r = make_calendar(&q, &calendar);
	if (r == 0)
		r = fn != NULL && total == NULL
			    ? walk_and_search(db, &q, what, fn, arg)
			    : search(db, &q, what, fn, arg, total);
	buf_release(&calendar);
	return r;
}

int kv_search_full_text(kv *db, const void *query, size_t query_len,
			const struct kv_search *search, kv_hit_fn *fn,
			void *arg, uint64_t *total)
{
	const struct client_search what = {.options = search,
					   .text = slice_of(query, query_len)};

	return client_search(db, &what, fn, arg, total);
}

int kv_search_embedding(kv *db, const void *text, size_t text_len,
			const struct kv_search *search, kv_hit_fn *fn,
			void *arg)
{
	const struct client_search what = {.options = search,
					   .text = slice_of(text, text_len),
					   .similar = true};

	return client_search(db, &what, fn, arg, NULL);
}

int kv_search_field(kv *db, const char *field, const void *query,
		    size_t query_len, const struct kv_search *search,
		    kv_hit_fn *fn, void *arg, uint64_t *total)
{
	const struct client_search what = {
		.options = search,
		.text = slice_of(query, query_len),
		.field = slice_str(field != NULL ? field : ""),
	};

	return client_search(db, &what, fn, arg, total);
}

int kv_search_near(kv *db, const float *vector, size_t dims, const void *text,
		   size_t text_len, const struct kv_search *search,
		   kv_hit_fn *fn, void *arg)
{
	struct client_search what = {.options = search,
				     .text = slice_of(text, text_len),
				     .similar = true};
	char bytes[VECTOR_BYTES_MAX];
	int r = vector_from_floats(vector, dims, bytes, &what.near);

	return r != 0 ? r : client_search(db, &what, fn, arg, NULL);
}

static struct slice optional(const char *text)
{
	return text != NULL ? slice_str(text) : slice_of(NULL, 0);
}

/* Copies the conditions to `where`, and turns each KV_OR into a bit. */
static int take_conditions(struct client_search *what, const struct kv_query *q,
			   const char *where[SEARCH_WHERE_MAX])
{
	what->where = where;
	for (size_t i = 0; i < q->nwhere; i++) {
		if (what->nwhere == SEARCH_WHERE_MAX)
			return search_refuse_conditions();
		if (strcmp(q->where[i], KV_OR) == 0) {
			if (++i == q->nwhere)
				return err_set(KV_EUSAGE,
					       "a condition must follow KV_OR");
			what->alternatives |= 1u << what->nwhere;
		}
		where[what->nwhere++] = q->where[i];
	}
	return 0;
}

/* `what` has the options, and what only groups need. */
static int run_query(kv *db, const struct kv_query *query,
		     struct client_search what, kv_hit_fn *fn, void *arg,
		     uint64_t *total)
{
	static const struct kv_query all;
	const struct kv_query *q = query != NULL ? query : &all;
	const char *where[SEARCH_WHERE_MAX];
	char bytes[VECTOR_BYTES_MAX];
	int r = q->vector != NULL ? vector_from_floats(q->vector, q->dims,
						       bytes, &what.near)
				  : 0;

	what.text = slice_of(q->text, q->text_len);
	what.field = optional(q->field);
	what.sort = optional(q->sort);
	if (r == 0)
		r = take_conditions(&what, q, where);
	what.similar = q->similar || q->vector != NULL ||
		       (what.options != NULL &&
			(what.options->like_key || what.options->hybrid));
	if (r == 0 && !what.similar && q->text_len == 0 && q->nwhere == 0 &&
	    q->sort == NULL && what.count_by.data == NULL &&
	    what.sum.data == NULL)
		r = err_set(KV_EUSAGE, "the query is empty");
	return r != 0 ? r : client_search(db, &what, fn, arg, total);
}

int kv_search_where(kv *db, const struct kv_query *query,
		    const struct kv_search *search, kv_hit_fn *fn, void *arg,
		    uint64_t *total)
{
	return run_query(db, query, (struct client_search){.options = search},
			 fn, arg, total);
}

int kv_count_by(kv *db, const char *path, const struct kv_query *query,
		const struct kv_search *search, kv_group_fn *fn, void *arg,
		uint64_t *total)
{
	const struct client_search what = {
		.options = search,
		.count_by = slice_str(path != NULL ? path : ""),
		.on_group = fn,
	};

	return run_query(db, query, what, NULL, arg, total);
}

int kv_sum_by(kv *db, const char *path, const char *by,
	      const struct kv_query *query, const struct kv_search *search,
	      kv_sum_fn *fn, void *arg, uint64_t *total)
{
	const struct client_search what = {
		.options = search,
		.count_by = optional(by),
		.sum = slice_str(path != NULL ? path : ""),
		.on_sum = fn,
	};

	return run_query(db, query, what, NULL, arg, total);
}

bool kv_search_was_stale(const kv *db)
{
	return client_transport((kv *)(uintptr_t)db)->search_was_stale;
}
