/*
 * hints.c - see hints.h.
 */
#include "hints.h"

#include "hits.h"
#include "txn/request.h"
#include "txn/where.h"

#include <inttypes.h>
#include <stdio.h>

static bool is_comparison(const struct client_search *what)
{
	struct where w;

	return (what->field.len != 0 && where_was_meant(what->text)) ||
	       (!what->similar && where_parse(what->text, &w) == 0 &&
		w.op >= WHERE_EQ && !where_is_pattern(w.op) &&
		w.operand.text.len != 0);
}

void hint_at_where(const struct client_search *what)
{
	char shown[KEY_TEXT_MAX];

	if (is_comparison(what))
		fprintf(stderr,
			"kv-search: searching for the words of '%s'; to "
			"compare, use --where\n",
			key_text(what->text, shown));
}

int hint_refuse_comparison(const struct client_search *what)
{
	char shown[KEY_TEXT_MAX];

	if (!is_comparison(what))
		return 0;
	return err_set(
		KV_EUSAGE,
		"'%s' is not a search for words: to compare, use --where; "
		"to find this text, put it in double quotes",
		key_text(what->text, shown));
}

static int take_example(void *arg, const struct kv_group *group)
{
	const char *quote = group->is_string ? "\"" : "";
	char shown[KEY_TEXT_MAX];

	if (group->value_len == 0)
		return 0;
	buf_printf(arg, "; the most frequent there is %s%s%s", quote,
		   key_text(slice_of(group->value, group->value_len), shown),
		   quote);
	return 0;
}

static struct slice with_quotes(struct where_word word)
{
	size_t n = word.quote != 0;

	return slice_of(word.text.data - n, word.text.len + 2 * n);
}

/* False: something under the prefix meets it. */
static bool blame(kv *db, const struct kv_search *s, const char *condition)
{
	struct kv_search one = {
		.prefix = s->prefix, .prefix_len = s->prefix_len, .limit = 1};
	struct client_search alone = {
		.options = &one, .where = &condition, .nwhere = 1};
	struct client_search examples = {.options = &one,
					 .on_group = take_example};
	char shown[KEY_TEXT_MAX];
	struct buf why = {0};
	struct where w;
	uint64_t total;

	if (where_parse(slice_str(condition), &w) != 0 ||
	    client_search(db, &alone, NULL, NULL, &total) != 0 || total != 0)
		return false;
	examples.count_by = with_quotes(w.path);
	if (client_search(db, &examples, NULL, &why, NULL) == 0 &&
	    why.len == 0 && w.op != WHERE_MISSING)
		buf_printf(&why, "; none has a string or number at '%s'",
			   key_text(w.path.text, shown));
	fprintf(stderr, "kv-search: no value meets '%s'%.*s\n",
		key_text(slice_str(condition), shown), (int)why.len,
		why.len != 0 ? why.data : "");
	buf_release(&why);
	return true;
}

static int take_snippet(void *arg, const struct kv_hit *hit)
{
	record_escape(arg, slice_of(hit->key, hit->key_len));
	buf_append_str(arg, ": ");
	hit_show_snippet(arg, hit);
	return 0;
}

static void suggest_fuzzy(kv *db, struct client_search what)
{
	struct kv_search again = *what.options;
	struct buf first = {0};
	uint64_t total;

	what.options = &again;
	again.fuzzy = again.snippets = true;
	again.limit = 1;
	again.mark = HIT_MARK;
	again.unmark = HIT_UNMARK;
	if (client_search(db, &what, take_snippet, &first, &total) == 0 &&
	    total != 0)
		fprintf(stderr,
			"kv-search: no matches; --fuzzy finds %" PRIu64
			"; the best is %.*s\n",
			total, (int)first.len, first.data);
	buf_release(&first);
}

void hint_at_miss(kv *db, const struct client_search *what)
{
	for (size_t i = 0; i < what->nwhere; i++)
		if (blame(db, what->options, what->where[i]))
			return;
	if (!what->similar && what->text.len != 0 &&
	    !client_search_groups(what) && !what->options->fuzzy)
		suggest_fuzzy(db, *what);
}
