/*
 * expected_test.c - results that people expect of typos, phrases, fields and
 * snippets.
 */
#include "search_store.h"
#include "txn/where.h"

#include <stdcountof.h>

static struct search_query query_for(const char *field, const char *text)
{
	return (struct search_query){
		.text = slice_str(text),
		.field = field != NULL ? slice_str(field) : slice_of(NULL, 0),
		.limit = 10,
		.mark = slice_str("<"),
		.unmark = slice_str(">"),
	};
}

static const char *find_in(const char *field, const char *text)
{
	struct search_query q = query_for(field, text);

	return found_by(&q);
}

static void an_exact_match_comes_before_typos(void)
{
	struct search_query q = query_for(NULL, "invoice 2024");

	begin();
	set("exact",
	    "an invoice for work in the garden and on the roof in 2024");
	set("typo", "invoise invoise 2024 2024");
	set("year", "invoice 2025");
	q.fuzzy = true;
	CHECK_STR(found_by(&q), "exact typo");
	q.any = true;
	q.text = slice_str("invoise");
	CHECK_STR(found_by(&q), "typo year exact");
	end();
}

static void a_phrase_stays_within_a_json_value(void)
{
	begin();
	set("one", "{\"a\":[\"Mary, \\\"Scott\\\"\"]}");
	set("two", "{\"a\":[\"Ann Mary\",\"Scott Lee\"]}");
	set("name", "{\"b\":{\"c\":\"mary\"},\"scott\":[1,2]}");
	CHECK_STR(find("\"mary scott\""), "one");
	CHECK_STR(find_in("a", "\"mary sco*\""), "one");
	CHECK_STR(find("c:mary 1,2"), "name");
	end();
}

static void an_exclusion_needs_the_field(void)
{
	begin();
	set("empty", "{\"city\":\"\"}");
	set("leeds", "{\"city\":\"Leeds\"}");
	set("york", "{\"city\":\"York\"}");
	set("none", "{\"town\":\"Hull\"}");
	set("plain", "text");
	CHECK_STR(find_in("city", "-york"), "empty leeds");
	end();
}

static void a_comparison_in_a_field_is_searched_as_words(void)
{
	static const char *const warned[] = {">70",  "<= 70",  "-5",
					     "-0.5", "!=paid", ">=2026-01-01"};
	static const char *const words[] = {"<b>", "=SUM(A1)", "> he wrote",
					    "iphone -12", "-x5"};

	begin();
	set("p", "{\"requires\":\">=2.1\"}");
	set("q", "{\"requires\":3}");
	CHECK_STR(find_in("requires", ">=2.1"), "p");
	for (size_t i = 0; i < countof(warned); i++)
		CHECK(where_was_meant(slice_str(warned[i])));
	for (size_t i = 0; i < countof(words); i++)
		CHECK(!where_was_meant(slice_str(words[i])));
	end();
}

static void a_word_in_most_values_still_scores(void)
{
	struct search_query q = query_for(NULL, "python");
	struct search_result r;

	begin();
	three_documents();
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK(r.nhits == 2 && r.hits[1].score > 0.1);
	end();
}

/* In the value, "%" stands for that many repetitions of a filler. */
static void check_snippet(const char *value, unsigned fillers,
			  const char *field, const char *text,
			  const char *expected)
{
	struct search_query q = query_for(field, text);
	struct search_result r;
	struct buf b = {0};

	for (; *value != '\0'; value++)
		for (unsigned i = 0; i < (*value == '%' ? fillers : 1); i++)
			buf_append_slice(&b, *value == '%'
						     ? slice_str("and so on ")
						     : slice_of(value, 1));
	buf_append_char(&b, '\0');
	CHECK_INT(set("k", b.data), 0);
	q.snippets = true;
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.nhits, 1);
	CHECK(slice_eq(r.hits[0].text->snippet, slice_str(expected)));
	buf_release(&b);
}

static void a_snippet_shows_what_matched(void)
{
	begin();
	check_snippet("wine that is red %glass of red wine, red", 20, NULL,
		      "\"red wine\"", "... so on glass of <red> <wine>, red");
	check_snippet("[\"red\",\"wine %of red wine\"]", 20, NULL,
		      "\"red wine\"", "... and so on of <red> <wine>\"]");
	check_snippet("{\"t\":\"oslo %\",\"city\":\"Oslo Centre\"}", 20, "city",
		      "oslo", "<Oslo> Centre");
	check_snippet("{\"i\":[{\"n\":\"a\"},{\"n\":\"b c\"}],\"n\":\"c\"}", 0,
		      "i.n", "c", "b <c>");
	check_snippet("%the zeppelin", 20000, NULL, "zeppelin",
		      "... and so on the <zeppelin>");
	end();
}

/* Beyond the 100 hits of each ranking that are fused. */
static void pages_of_a_fused_ranking_fit_together(void)
{
	struct search_query q = query_for(NULL, "apple");
	struct buf pages = {0};

	begin_with(&(struct search_options){.dims = 64});
	for (int i = 0; i < 300; i++) {
		char key[16], value[64];

		snprintf(key, sizeof(key), "%d", i);
		snprintf(value, sizeof(value), "apple %s w%d",
			 i % 3 ? "pear" : "", i);
		set(key, value);
	}
	q.kind = SEARCH_BOTH;
	q.limit = 30;
	for (; q.offset < 300; q.offset += q.limit)
		buf_printf(&pages, "%s%s", q.offset != 0 ? " " : "",
			   found_by(&q));
	q.offset = 0;
	q.limit = 300;
	CHECK(slice_eq(buf_slice(&pages), slice_str(found_by(&q))));
	CHECK_INT(pages.len, 10 * 2 + 90 * 3 + 200 * 4 - 1);
	buf_release(&pages);
	end();
}

TEST_MAIN(T(an_exact_match_comes_before_typos),
	  T(a_phrase_stays_within_a_json_value),
	  T(an_exclusion_needs_the_field),
	  T(a_comparison_in_a_field_is_searched_as_words),
	  T(a_word_in_most_values_still_scores),
	  T(a_snippet_shows_what_matched),
	  T(pages_of_a_fused_ranking_fit_together))
