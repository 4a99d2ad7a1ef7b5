/*
 * typo_test.c - fuzzy search against a full table of edit distances.
 */
#include "base/random.h"
#include "search/text/typo.h"
#include "search_store.h"

#include <sys/param.h>

#define WORDS 3000
#define LENGTH_MAX 10

/* Letters of one to four bytes. */
static const char *const alphabet[] = {"a", "b", "\u0431", "\u10d0",
				       "\U00010428"};

static struct sample {
	int letters[LENGTH_MAX], n;
	char text[4 * LENGTH_MAX + 1];
} samples[WORDS];

static void make_samples(void)
{
	static const uint8_t likely[] = {0, 1, 1, 1, 2, 2, 2, 3, 4};
	uint64_t state = 1;

	for (struct sample *w = samples; w < samples + WORDS; w++) {
		char *to = w->text;

		w->n = 1 + (int)random_below(&state, LENGTH_MAX);
		for (int i = 0; i < w->n; i++) {
			w->letters[i] =
				likely[random_below(&state, sizeof(likely))];
			to += snprintf(to, 5, "%s", alphabet[w->letters[i]]);
		}
	}
}

static int distance(const struct sample *a, const struct sample *b)
{
	int d[LENGTH_MAX + 1][LENGTH_MAX + 1] = {0};

	for (int i = 0; i <= a->n; i++)
		for (int j = 0; j <= b->n; j++) {
			const int *x = a->letters + i, *y = b->letters + j;

			d[i][j] = i + j;
			if (i == 0 || j == 0)
				continue;
			d[i][j] = MIN(MIN(d[i - 1][j], d[i][j - 1]) + 1,
				      d[i - 1][j - 1] + (x[-1] != y[-1]));
			if (i > 1 && j > 1 && x[-1] == y[-2] && x[-2] == y[-1])
				d[i][j] = MIN(d[i][j], d[i - 2][j - 2] + 1);
		}
	return d[a->n][b->n];
}

static void mistakes_are_counted_in_letters(void)
{
	struct search_query q = {.limit = 1, .fuzzy = true};
	struct search_result r;
	char key[16];

	make_samples();
	begin();
	for (int i = 0; i < WORDS; i++) {
		snprintf(key, sizeof(key), "%d", i);
		set(key, samples[i].text);
	}
	for (const struct sample *a = samples; a < samples + 150; a++) {
		int max = a->n < 3 ? 0 : a->n < 8 ? 1 : 2, expected = 0;

		q.text = slice_str(a->text);
		for (const struct sample *b = samples; b < samples + WORDS;
		     b++) {
			bool near = distance(a, b) <= max;

			CHECK(typo_is_near(q.text, slice_str(b->text)) == near);
			expected += near;
		}
		CHECK_INT(ask(&q, &r).code, 0);
		CHECK_INT(r.total, expected);
	}
	end();
}

static void most_of_a_dictionary_is_skipped(void)
{
	char term[8], room[WORD_MAX + 4];
	struct slice next = slice_str("");
	int compared = 0, found = 0;
	struct typos t;

	typos_init(&t, slice_str("chbici"));
	for (int i = 0; i < 1000000; i++) {
		snprintf(term, sizeof(term), "%06d", i);
		for (int j = 0; j < 6; j++)
			term[j] += 'a' - '0';
		if (slice_cmp(slice_str(term), next) < 0)
			continue;
		compared++;
		found += typos_match(&t, slice_str(term), room, &next);
	}
	CHECK_INT(found, 1 + 6 * 9 + 5);
	CHECK(compared < 1000);
}

TEST_MAIN(T(mistakes_are_counted_in_letters),
	  T(most_of_a_dictionary_is_skipped))
