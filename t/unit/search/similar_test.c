/*
 * similar_test.c - similarity from the inverted index, against a model.
 */
#include "corpus.h"

#include <stdcountof.h>

static double log_of(unsigned n)
{
	return n != 0 ? 1 + log(n) : 0;
}

static bool is_permutation(struct text a, struct text b)
{
	for (unsigned i = 0; i < a.n && a.n == b.n; i++)
		if (frequency(a, a.words[i]) != frequency(b, a.words[i]))
			return false;
	return a.n == b.n;
}

static double cosine(const double *weights, struct text t)
{
	double sum = 0, square = 0;

	for (unsigned i = 0; i < t.n; i++) {
		double weight = log_of(frequency_at(t, i));

		sum += weight * weights[t.words[i]];
		square += weight * weight;
	}
	return sum / sqrt(square);
}

static void expect_cosines(const struct search_query *q, struct text query)
{
	double weights[VOCABULARY], square = 0;

	for (unsigned w = 0; w < VOCABULARY; w++) {
		weights[w] = log_of(frequency(query, w));
		if (q->rights == NULL)
			weights[w] *= log((DOCS + 1) / (having[w] + 0.5));
		square += weights[w] * weights[w];
	}
	for (unsigned doc = 0; doc < DOCS; doc++)
		expected[doc] =
			!may_be_found(q, doc) ? 0
			: is_permutation(query, texts[doc])
				? 1
				: cosine(weights, texts[doc]) / sqrt(square);
}

static void scores_are_those_of_the_model(void)
{
	static const unsigned lengths[] = {1, 2, 3, 6, 12, 30, 70};
	static const uint64_t limits[] = {1, 10, 10, 300, DOCS};
	static const uint16_t common[] = {0, 1, 2, 1};
	struct rights *rights;
	uint16_t words[70];

	CHECK_INT(rights_new(&rights, slice_str("ann r:a: r:c:1")), 0);
	begin_corpus();
	for (unsigned i = 0; i < 42; i += test_is_quick() ? 4 : 1) {
		struct search_query q = {
			.kind = SEARCH_SIMILAR,
			.limit = limits[i % 5],
			.prefix = slice_str(i % 4 == 3 ? "c:" : ""),
			.rights = i % 3 == 2 ? rights : NULL,
		};
		struct text query =
			i < 35 ? random_text(words, lengths[i % 7])
			       : (struct text){.n = 1 + i % 4, .words = common};

		q.text = spell(query);
		expect_cosines(&q, query);
		check_ranking(&q);
	}
	for (unsigned doc = 1; doc < DOCS; doc += DOCS / 6) {
		struct search_query q = {.kind = SEARCH_SIMILAR, .limit = 10};

		expect_cosines(&q, texts[doc]);
		expected[doc] = 0;
		q.like = slice_str(key_of(doc));
		if (!texts[doc].deleted)
			check_ranking(&q);
	}
	end();
	rights_free(rights);
}

static struct search_result similar(struct slice text)
{
	struct search_query q = {
		.kind = SEARCH_SIMILAR, .text = text, .limit = 10};
	struct search_result r;

	CHECK_INT(ask(&q, &r).code, 0);
	CHECK(r.hits != NULL && r.nhits != 0);
	return r;
}

static const char *found(const char *text)
{
	struct search_query q = {
		.kind = SEARCH_SIMILAR, .text = slice_str(text), .limit = 20};

	return found_by(&q);
}

static void the_same_words_score_one(void)
{
	static const char *const values[] = {
		"the zebra",
		"the programs are programming the programmer",
		"John's C++ v2.1",
		"{\"name\":\"caf\\u00e9\",\"tags\":[\"the\",\"the\"]}",
	};

	begin();
	set("rare", "zebra");
	set("twice", "the the zebra zebra");
	for (size_t i = 0; i < countof(values); i++) {
		struct search_result r;

		set("same", values[i]);
		r = similar(slice_str(values[i]));
		CHECK(slice_eq(r.hits[0].key, slice_str("same")));
		CHECK(r.hits[0].score == 1);
		CHECK(r.nhits == 1 || r.hits[1].score < 1);
	}
	CHECK(similar(slice_str("zebra unheard")).hits[0].score < 0.7);
	end();
}

static void related_spellings_count_less(void)
{
	begin();
	set("a", "programming");
	set("b", "program");
	set("c", "programs");
	set("d", "prognosis");
	set("e", "programs2");
	set("f", "программами");
	set("g", "прогноз");
	CHECK_STR(found("programs"), "c b a");
	CHECK_STR(found("programmed"), "a b c");
	CHECK_STR(found("programs3"), "");
	CHECK_STR(found("pr"), "");
	CHECK_STR(found("программа"), "f");
	end();
}

static void set_many(const char *key_prefix, const char *word_prefix)
{
	for (int i = 0; i < 26 * 26; i++) {
		char key[32], word[32];

		snprintf(key, sizeof(key), "%s%d", key_prefix, i);
		snprintf(word, sizeof(word), "%s%c%c", word_prefix,
			 'a' + i / 26, 'a' + i % 26);
		set(key, word);
	}
}

static void only_the_closest_relatives_count(void)
{
	begin();
	set_many("k", "progra");
	set("close", "programmes");
	CHECK_STR(found("programme"), "close k324 k312 k313 k314 k315 k316 "
				      "k317");
	end();
}

static void unreadable_values_change_nothing(void)
{
	struct search_query q = {.text = slice_str("programs secret python"),
				 .limit = 10};
	struct search_result r;
	struct rights *rights;

	CHECK_INT(rights_new(&rights, slice_str("ann r:a")), 0);
	q.rights = rights;
	for (q.kind = SEARCH_SIMILAR; q.kind <= SEARCH_BOTH; q.kind++) {
		double scores[2];

		begin();
		set("a1", "python and more");
		set("a2", "programming");
		CHECK_INT(ask(&q, &r).code, 0);
		CHECK_INT(r.nhits, 2);
		scores[0] = r.hits[0].score;
		scores[1] = r.hits[1].score;
		set_many("b", "program");
		set("b", "secret secrets python pythons and more");
		CHECK_INT(ask(&q, &r).code, 0);
		CHECK_INT(r.nhits, 2);
		CHECK(r.hits[0].score == scores[0]);
		CHECK(r.hits[1].score == scores[1]);
		end();
	}
	rights_free(rights);
}

static void append_words(struct buf *text, unsigned n, unsigned distinct)
{
	for (unsigned i = 0; i < n; i++)
		buf_printf(text, "x%u ", i % distinct);
	CHECK(!buf_failed(text));
}

static void long_texts_are_read_up_to_a_limit(void)
{
	struct search_query like = {
		.kind = SEARCH_SIMILAR, .like = slice_str("long"), .limit = 9};
	struct buf text = {0};

	begin();
	set("early", "x5");
	set("late", "giraffe");
	append_words(&text, 20000, 2000);
	for (int i = 0; i < 50; i++)
		buf_append_str(&text, "giraffe ");
	set_ttl("long", buf_slice(&text), 0);
	CHECK(similar(buf_slice(&text)).hits[0].score == 1);
	CHECK_STR(found_by(&like), "late");

	buf_clear(&text);
	append_words(&text, SEARCH_TEXT_MAX / 3 + 1, 10);
	buf_append_str(&text, "giraffe");
	set_ttl("long", buf_slice(&text), 0);
	CHECK_STR(found_by(&like), "early");

	buf_clear(&text);
	buf_append_str(&text, "giraffe ");
	append_words(&text, 40000, 40000);
	set_ttl("long", buf_slice(&text), 0);
	CHECK_STR(found_by(&like), "late");
	buf_release(&text);
	end();
}

TEST_MAIN(T_FULL(scores_are_those_of_the_model), T(the_same_words_score_one),
	  T(related_spellings_count_less), T(only_the_closest_relatives_count),
	  T(unreadable_values_change_nothing),
	  T(long_texts_are_read_up_to_a_limit))
