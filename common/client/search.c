/*
 * search.c - the searches of kv.h. They stand apart, so that programs which do
 * not search carry nothing of the search engine.
 */
#include "search/search.h"
#include "base/err.h"
#include "client/client.h"
#include "client/transport.h"
#include "txn/query.h"
#include "txn/vector.h"

/* "No limit" as a number that JSON can carry. */
#define NO_LIMIT (UINT64_C(1) << 53)

static void report_progress(void *arg, uint64_t done, uint64_t total)
{
	const struct transport *t = arg;

	(void)total;
	if (t->progress != NULL)
		t->progress(t->progress_arg, done);
}

/* A store in this process gets an index of its values with the first search. */
static int attach(kv *db)
{
	struct transport *t = client_transport(db);
	const struct search_options everything = {
		.keeps_stem = true,
		.standalone = true,
		.progress = report_progress,
		.progress_arg = t,
	};
	struct secondary *index;
	int r = 0;

	if (t->ops->attach == NULL || t->attached)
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

		if (hit->text != NULL && hit->text->damaged)
			damaged = hit;
		else
			r = tell(hit, fn, arg);
	}
	return r != 0 || damaged == NULL
		       ? r
		       : client_damaged(&(struct item){.key = damaged->key});
}

/* A released server refuses a member that it does not know. */
static int explain_refusal(int r)
{
	bool field = strcmp(err_text(), "unknown field 'field'") == 0;

	if (r != KV_EDATA ||
	    (!field && strcmp(err_text(), "unknown field 'vector'") != 0))
		return r;
	return err_set(KV_EUSAGE,
		       "the server is too old to search by %s; upgrade it",
		       field ? "field" : "vector");
}

static int ask(kv *db, const struct search_query *query, kv_hit_fn *fn,
	       void *arg, uint64_t *total)
{
	struct request req = {.op = query->kind == SEARCH_WORDS
					    ? OP_SEARCH_FULL_TEXT
					    : OP_SEARCH_EMBEDDING,
			      .search = query};
	struct reply reply;
	int r = search_check_query(query);

	if (r == 0)
		r = attach(db);
	if (r == 0)
		r = client_ask(db, &req, &reply);
	if (r != 0)
		return explain_refusal(r);
	client_transport(db)->search_was_stale = reply.stale;
	if (total != NULL)
		*total = reply.count;
	return fn != NULL ? tell_all(&reply, fn, arg) : 0;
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

int client_search(kv *db, const struct client_search *what, kv_hit_fn *fn,
		  void *arg, uint64_t *total)
{
	const struct kv_search *s = what->options;
	struct search_query q = query_of(s, what->text.data, what->text.len);
	int r = what->similar ? choose_similarity(&q, s) : 0;

	client_transport(db)->search_was_stale = false;
	q.near = what->near;
	q.field = what->field;
	if (!what->similar && s != NULL) {
		q.any = s->any;
		q.fuzzy = s->fuzzy;
	}
	if (fn == NULL)
		q.limit = 0;
	return r != 0 ? r : ask(db, &q, fn, arg, total);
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

bool kv_search_was_stale(const kv *db)
{
	return client_transport((kv *)(uintptr_t)db)->search_was_stale;
}
