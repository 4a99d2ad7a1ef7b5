/*
 * typo.c - see typo.h.
 *
 * The optimal string alignment distance, computed a row for each letter of the
 * other word, and only near the diagonal. When a whole row exceeds the limit,
 * no word with that prefix matches, and a sorted dictionary can skip ahead.
 */
#include "search/text/typo.h"

#include <stdlib.h>
#include <sys/param.h>

#define SHORT 3
#define LONG 8
#define MISTAKES_MAX 2

/* cells[DIAGONAL + d] of row i: the distance between the first i letters of the
 * other word and the first i + d of the word. */
#define DIAGONAL (MISTAKES_MAX + 1)
struct row {
	uint8_t cells[2 * DIAGONAL + 1];
};

static const struct row far = {{9, 9, 9, 9, 9, 9, 9}};

/* The rows for the letters so far. */
struct progress {
	struct row before, last;
	uint32_t letter; /* of the last row */
	int n;
};

static uint32_t take_letter(struct slice text, size_t *at)
{
	uint32_t letter = (uint32_t)(unsigned char)text.data[(*at)++] << 24;

	for (int shift = 16;
	     shift >= 0 && *at < text.len && (text.data[*at] & 0xc0) == 0x80;
	     shift -= 8)
		letter |= (uint32_t)(unsigned char)text.data[(*at)++] << shift;
	return letter;
}

static int mistakes_allowed(int letters)
{
	return letters < SHORT ? 0 : letters < LONG ? 1 : MISTAKES_MAX;
}

void typos_init(struct typos *t, struct slice word)
{
	bool is_number = true;

	t->n = 0;
	for (size_t at = 0; at < word.len && t->n < (int)WORD_MAX;) {
		is_number &= word.data[at] >= '0' && word.data[at] <= '9';
		t->letters[t->n++] = take_letter(word, &at);
	}
	t->max = is_number ? 0 : mistakes_allowed(t->n);
}

/* Computes the row for one more letter; false: all of it exceeds the limit. */
static bool next_row(const struct typos *t, const struct progress *p,
		     uint32_t letter, struct row *row)
{
	int i = p->n + 1, last = MIN(i + t->max, t->n);
	bool alive = false;

	*row = far;
	for (int j = MAX(i - t->max, 0); j <= last; j++) {
		int k = DIAGONAL + j - i;
		int cost = MIN(row->cells[k - 1], p->last.cells[k + 1]) + 1;

		if (j > 0)
			cost = MIN(cost, p->last.cells[k] +
						 (t->letters[j - 1] != letter));
		if (j > 1 && t->letters[j - 2] == letter &&
		    t->letters[j - 1] == p->letter)
			cost = MIN(cost, p->before.cells[k] + 1);
		row->cells[k] = (uint8_t)cost;
		alive |= cost <= t->max;
	}
	return alive;
}

/* `letter` cannot follow the prefix, so only the word's own letters can: the
 * lowest of those above it; or 0. */
static uint32_t next_letter(const struct typos *t, const struct progress *p,
			    uint32_t letter)
{
	int last = MIN(p->n + t->max, t->n - 1);
	uint32_t best = 0;
	struct row row;

	for (int j = MAX(p->n - t->max - 1, 0); j <= last; j++)
		if (t->letters[j] > letter &&
		    (best == 0 || t->letters[j] < best) &&
		    next_row(t, p, t->letters[j], &row))
			best = t->letters[j];
	return best;
}

/* The prefix with the letter; without one, what follows all that have it. */
static struct slice bound(struct slice prefix, uint32_t letter, char *room)
{
	size_t len = prefix.len;

	memcpy(room, prefix.data, len);
	if (letter == 0 && len != 0)
		room[len - 1] = (char)((unsigned char)room[len - 1] + 1);
	for (; letter != 0; letter <<= 8)
		room[len++] = (char)(letter >> 24);
	return slice_of(room, len);
}

bool typos_match(const struct typos *t, struct slice other,
		 char room[WORD_MAX + 4], struct slice *next)
{
	struct progress p = {.before = far, .last = far};

	*next = slice_of(room, 0);
	for (int j = 0; j <= t->max; j++)
		p.last.cells[DIAGONAL + j] = (uint8_t)j;
	for (size_t at = 0; at < other.len;) {
		struct slice prefix = slice_of(other.data, at);
		uint32_t letter = take_letter(other, &at);
		struct row row;

		if (!next_row(t, &p, letter, &row)) {
			*next = bound(prefix, next_letter(t, &p, letter), room);
			return false;
		}
		p = (struct progress){p.last, row, letter, p.n + 1};
	}
	return abs(t->n - p.n) <= t->max &&
	       p.last.cells[DIAGONAL + t->n - p.n] <= t->max;
}

static int count_letters(struct slice text)
{
	int n = 0;

	for (size_t i = 0; i < text.len; i++)
		n += (text.data[i] & 0xc0) != 0x80;
	return n;
}

bool typo_is_near(struct slice word, struct slice other)
{
	char room[WORD_MAX + 4];
	struct slice next;
	struct typos t;
	int n = count_letters(word);

	if (abs(n - count_letters(other)) > mistakes_allowed(n))
		return false;
	typos_init(&t, word);
	return typos_match(&t, other, room, &next);
}
