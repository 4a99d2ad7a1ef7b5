/*
 * answer.c - see answer.h.
 */
#include "search/query/answer.h"

#include "base/algo/prefetch.h"
#include "search/text/snippet.h"

#include <sys/param.h>

/* With more results than this, the disk reads this many values ahead. */
#define AHEAD 32u

void answer_release(struct answer *a)
{
	buf_release(&a->hits);
	buf_release(&a->keys);
	buf_release(&a->texts);
	buf_release(&a->snippets);
}

int answer_reserve(struct answer *a, const struct scope *s, size_t n)
{
	a->result.hits =
		scope_reserve(s, &a->hits, (n + 1) * sizeof(*a->result.hits));
	a->result.nhits = n;
	return a->result.hits != NULL ? 0 : KV_ENOMEM;
}

/* A mapped page can be lost at any time, and the engine checks for that only
 * when the search ends. */
static int copy_keys(struct answer *a, const struct scope *s)
{
	struct search_hit *hits = a->result.hits, *end = hits + a->result.nhits;
	size_t size = 1;
	char *to;

	for (const struct search_hit *hit = hits; hit < end; hit++)
		size += hit->key.len;
	to = scope_reserve(s, &a->keys, size);
	if (to == NULL)
		return KV_ENOMEM;
	for (struct search_hit *hit = hits; hit < end; hit++) {
		if (end - hit > AHEAD)
			cache_prefetch(hit[AHEAD].key.data);
		hit->key.data = memcpy(to, hit->key.data, hit->key.len);
		to += hit->key.len;
	}
	return 0;
}

/* Starts reading a value from the disk. False: it was in memory. */
static bool announce(const struct scope *s, uint64_t hit)
{
	uint64_t offset = 0;
	const struct view_segment *vs = hit_place(s, hit, &offset);

	if (vs == NULL || offset >= vs->durable ||
	    segment_is_resident(vs->seg, offset, ITEM_HEAD))
		return false;
	segment_prefetch(vs->seg, offset, ITEM_HEAD);
	return true;
}

/* A snippet gets its address when all are there. */
static int read_text(struct answer *a, const struct scope *s, uint64_t hit,
		     struct slice key, const struct expr *shown,
		     struct search_text *text)
{
	size_t before = a->snippets.len;
	uint64_t offset = 0;
	const struct view_segment *vs = hit_place(s, hit, &offset);
	struct stored_item item;
	int r = place_item(vs, offset, key, &item);

	*text = (struct search_text){.damaged = r == KV_EDAMAGED};
	if (r != 0)
		return text->damaged ? 0 : r;
	if (s->query->values) {
		text->value = item.value;
		search_text_seal(text);
		r = view_keep_value(vs, &text->value);
	}
	if (s->query->snippets)
		snippet(&a->snippets, item.value, shown, s->query);
	text->snippet.len = a->snippets.len - before;
	return r;
}

static void place_snippets(struct answer *a, struct search_text *texts)
{
	size_t at = 0;

	for (size_t i = 0; i < a->result.nhits; i++) {
		if (texts[i].damaged)
			continue;
		texts[i].snippet.data = a->snippets.data + at;
		at += texts[i].snippet.len;
	}
}

/* Every AHEAD results, one that is not in memory makes it announce the rest. */
static int read_texts(struct answer *a, const struct scope *s,
		      const struct ranked *list, const struct expr *shown)
{
	size_t n = a->result.nhits, bytes = 0, max = s->query->reply_max;
	struct search_text *texts =
		scope_reserve(s, &a->texts, (n + 1) * sizeof(*texts));
	int r = texts != NULL && scope_reserve(s, &a->snippets, 1) != NULL
			? 0
			: KV_ENOMEM;

	for (size_t i = 0; i < n && r == 0; i++) {
		if (i % AHEAD == 0 && n > 1 && announce(s, list[i].hit))
			for (size_t j = i + 1; j < n && j < i + AHEAD; j++)
				announce(s, list[j].hit);
		for (size_t j = i; i % AHEAD == 0 && j < MIN(i + AHEAD, n);
		     j++) {
			if (s->scan == NULL && j + AHEAD < n)
				hit_prefetch(s, list[j + AHEAD].hit);
			item_prefetch(s, list[j].hit);
		}
		r = read_text(a, s, list[i].hit, a->result.hits[i].key, shown,
			      &texts[i]);
		if (r != 0)
			return r;
		bytes += texts[i].value.len + texts[i].snippet.len;
		a->result.hits[i].text = &texts[i];
		r = max != 0 && bytes > max ? search_refuse_reply(max)
					    : scope_check(s);
	}
	if (r == 0 && buf_failed(&a->snippets))
		r = no_memory();
	if (r == 0 && s->query->snippets)
		place_snippets(a, texts);
	return r;
}

int answer_best(struct answer *a, struct top *top, const struct expr *shown)
{
	const struct scope *s = top->scope;
	size_t n = top->n > s->query->offset ? top->n - s->query->offset : 0;
	const struct ranked *list;
	int r = top->result != 0 ? top->result : answer_reserve(a, s, n);

	if (r != 0 || n == 0)
		return r;
	top_sort(top);
	list = top->list + (top->n - n);
	for (size_t i = 0; i < n; i++) {
		for (size_t j = i; i % AHEAD == 0 && j < MIN(i + AHEAD, n); j++)
			hit_prefetch(s, list[j].hit);
		a->result.hits[i] = (struct search_hit){
			.key = hit_key(s, list[i].hit),
			.score = list[i].score,
		};
	}
	r = copy_keys(a, s);
	if (r == 0 && (s->query->values || s->query->snippets))
		r = read_texts(a, s, list, shown);
	return r;
}

int answer_every(struct answer *a, struct every *every)
{
	int r = answer_reserve(a, every->scope, every->n);

	if (r == 0)
		r = every_sort(every, a->result.hits);
	return r != 0 ? r : copy_keys(a, every->scope);
}
