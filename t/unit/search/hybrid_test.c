/*
 * hybrid_test.c - BM25 with pseudo-relevance feedback.
 */
#include "corpus.h"

static double bm25(unsigned n, double length, double average)
{
	return n * 2.2 / (n + 1.2 * (0.25 + 0.75 * length / average));
}

/* A user with limited rights gets neither an idf nor feedback. Returns the
 * number of matches. */
static uint64_t expect_scores(const struct search_query *q, struct text query,
			      unsigned excluded)
{
	uint64_t total = 0;

	for (unsigned doc = 0; doc < DOCS; doc++) {
		struct text t = texts[doc];

		expected[doc] = 0;
		if (!may_be_found(q, doc) || frequency(t, excluded) != 0)
			continue;
		for (unsigned i = 0; i < query.n; i++)
			if (frequency_at(query, i) != 0)
				expected[doc] +=
					(1 + log(frequency_at(query, i))) *
					bm25(frequency(t, query.words[i]), t.n,
					     100);
		total += expected[doc] > 0;
	}
	return total;
}

/* With every result requested, nothing can be pruned. */
static void check_pruning(struct search_query q, unsigned excluded,
			  uint64_t total)
{
	struct search_result r;
	unsigned docs[10];
	double scores[10];
	size_t n;

	q.offset = 3;
	q.limit = 10;
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, total);
	n = r.nhits;
	for (size_t i = 0; i < n; i++) {
		docs[i] = doc_of(r.hits[i].key);
		scores[i] = r.hits[i].score;
	}
	q.offset = 0;
	q.limit = DOCS;
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK(r.nhits >= total && (n == 10 || r.nhits <= n + 3));
	for (size_t i = 0; i < n; i++) {
		CHECK_INT(doc_of(r.hits[3 + i].key), docs[i]);
		CHECK(r.hits[3 + i].score == scores[i]);
	}
	for (size_t i = 0; i < r.nhits; i++) {
		unsigned doc = doc_of(r.hits[i].key);

		CHECK(may_be_found(&q, doc));
		CHECK_INT(frequency(texts[doc], excluded), 0);
	}
}

static void scores_are_those_of_the_model(void)
{
	static const unsigned excluded[] = {VOCABULARY, 1, 90};
	struct rights *rights;
	struct buf text = {0};
	uint16_t words[16];

	CHECK_INT(rights_new(&rights, slice_str("ann r:a: r:b:")), 0);
	begin_corpus();
	for (unsigned i = 0; i < test_rounds(15); i++) {
		struct text query = random_text(words, 1 + i);
		struct search_query q = {
			.kind = SEARCH_BOTH,
			.limit = i % 2 != 0 ? 10 : 200,
			.prefix = slice_str(i % 4 == 3 ? "b:" : ""),
		};
		unsigned without = excluded[i % 3];
		uint64_t total;

		buf_clear(&text);
		buf_append_slice(&text, spell(query));
		buf_printf(&text, "-w%u", without);
		q.text = buf_slice(&text);
		check_pruning(q, without, expect_scores(&q, query, without));
		q.rights = rights;
		total = expect_scores(&q, query, without);
		CHECK_INT(check_ranking(&q).total, total);
	}
	end();
	buf_release(&text);
	rights_free(rights);
}

/* 40 values of two words each. */
static void begin_animals(void)
{
	begin();
	set("a:1", "puma cougar");
	set("a:2", "puma cougar");
	set("a:3", "cougar tracks");
	set("b:1", "puma shoes");
	set("b:2", "shoes laces");
	for (int i = 0; i < 35; i++) {
		char key[16];

		snprintf(key, sizeof(key), "c:%d", i);
		set(key, "something else");
	}
}

static const char *found(const char *prefix, const char *text)
{
	struct search_query q = {.kind = SEARCH_BOTH,
				 .text = slice_str(text),
				 .prefix = slice_str(prefix),
				 .limit = 9};

	return found_by(&q);
}

static void feedback_adds_words_that_the_best_results_share(void)
{
	struct search_query q = {
		.kind = SEARCH_BOTH, .text = slice_str("puma"), .limit = 9};
	double idf = log(41 / 3.5); /* of both words */
	double puma = 1 + 1 / 2.0 + 1 / 3.0, cougar = 1 + 1 / 2.0;
	struct search_result r;

	begin_animals();
	CHECK_STR(found_by(&q), "a:1 a:2 b:1 a:3");
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, 3);
	CHECK(is_close(r.hits[0].score, 2 * idf));
	CHECK(is_close(r.hits[2].score, idf + idf * puma / (puma + cougar)));
	CHECK(is_close(r.hits[3].score, idf * cougar / (puma + cougar)));
	end();
}

static void feedback_comes_only_from_possible_results(void)
{
	begin_animals();
	set("b:3", "cougar club");
	CHECK_STR(found("", "puma"), "a:1 a:2 b:1 a:3 b:3");
	CHECK_STR(found("b:", "puma"), "b:1");
	del("a:2");
	CHECK_STR(found("", "puma"), "a:1 b:1");
	end();
}

static void common_words_are_no_feedback(void)
{
	begin_animals();
	set("d:1", "zebra something");
	set("d:2", "zebra something");
	CHECK_STR(found("", "zebra"), "d:1 d:2");
	end();
}

static void the_query_syntax_applies(void)
{
	begin_animals();
	CHECK_STR(found("", "laces unheard"), "b:2");
	CHECK_STR(found("", "track"), "a:3");
	CHECK_STR(found("", "la*"), "b:2");
	CHECK_STR(found("", "\"puma shoes\""), "b:1");
	CHECK_STR(found("", "\"shoes puma\""), "");
	CHECK_STR(found("", "puma -tracks"), "a:1 a:2 b:1");
	CHECK_STR(found("", "puma -(tr* \"puma shoes\")"), "a:1 a:2");
	CHECK_STR(found("", "puma -puma"), "");
	CHECK_STR(found("", "(puma -cougar) OR tracks"), "a:3 b:1");
	CHECK_STR(found("a:", "-puma"), "a:3");
	CHECK_STR(found("", "?"), "");
	end();
}

TEST_MAIN(T(scores_are_those_of_the_model),
	  T(feedback_adds_words_that_the_best_results_share),
	  T(feedback_comes_only_from_possible_results),
	  T(common_words_are_no_feedback), T(the_query_syntax_applies))
