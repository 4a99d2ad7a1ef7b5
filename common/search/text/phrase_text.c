/*
 * phrase_text.c - see phrase_text.h. It counts positions as index/builder.c
 * does.
 */
#include "search/text/phrase_text.h"

#include "base/err.h"

#include <stdlib.h>

/* The numbers of words of the phrase that end at a position. */
struct prefixes {
	uint32_t *lengths;
	uint32_t n;
};

static void add_length(struct prefixes *now, uint32_t length)
{
	for (uint32_t i = 0; i < now->n; i++)
		if (now->lengths[i] == length)
			return;
	now->lengths[now->n++] = length;
}

/* Returns whether the word completes the phrase. */
static bool advance(const struct phrase_pattern *p,
		    const struct prefixes *before, struct prefixes *now,
		    struct slice word)
{
	bool is_complete = false;

	for (uint32_t i = 0; i <= before->n; i++) {
		uint32_t length = i < before->n ? before->lengths[i] : 0;

		if (!p->fits(p->arg, length, word))
			continue;
		if (length + 1 == p->nwords)
			is_complete = true;
		else
			add_length(now, length + 1);
	}
	return is_complete;
}

int phrase_is_in(const struct phrase_pattern *p, struct slice value,
		 struct stemmer *stemmer)
{
	uint32_t *lengths = calloc(2 * (size_t)p->nwords, sizeof(*lengths));
	struct prefixes before = {lengths, 0}, now = {NULL, 0};
	uint32_t position = 0, start = 0; /* of the last occurrence */
	bool found = false;
	struct words w;

	if (lengths == NULL)
		return err_no_memory("a phrase");
	now.lengths = lengths + p->nwords;
	words_begin_value(&w, value, stemmer);
	for (const char *last = w.end; !found && words_next(&w);) {
		if (w.is_member) {
			found = start + w.member_words > position &&
				start != 0 && slice_eq(w.word, p->member);
			continue;
		}
		if (!w.alias) {
			struct prefixes spare = {before.lengths, 0};

			before = now;
			now = spare;
			position++;
		}
		if (w.escaped && w.from - last > 1 &&
		    json_scan_separates(last, w.from))
			before.n = 0;
		last = w.at;
		if (advance(p, &before, &now, w.word))
			start = position + 1 - p->nwords;
		found = start != 0 && p->member.len == 0;
	}
	free(lengths);
	return found;
}
