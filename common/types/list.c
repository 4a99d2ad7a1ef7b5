/*
 * list.c - see list.h.
 *
 * An entry is named by a label, a fixed-point number with 64 bits on each side
 * of the point. A push takes the next whole number. The state holds bounds on
 * the whole parts and the number of labels with a fraction. While the labels
 * are consecutive whole numbers, as in any queue, an index gives its label
 * without a search.
 *
 * An insertion halves a gap. If none is left, it spreads out the labels of the
 * smallest aligned window of 2^2k fractions that holds fewer than 2^k, which
 * rewrites O(log n) entries amortized (Bender et al., "Two simplified
 * algorithms for maintaining order in a list", 2002).
 */
#include "types/list.h"

#include "base/bytes.h"
#include "types/sequence.h"

#include <endian.h>

#define SIGN ((uint64_t)1 << 63)
#define WHOLE_BYTES 8u

struct label {
	int64_t whole;
	uint64_t fraction;
};

struct ends {
	int64_t low, high;  /* low <= whole < high */
	uint64_t fractions; /* labels that have one */
};

static struct ends ends_of(const struct collection *c)
{
	if (c->count == 0)
		return (struct ends){0};
	return (struct ends){(int64_t)get_le64(c->state),
			     (int64_t)get_le64(c->state + 8),
			     get_le64(c->state + 16)};
}

static void set_ends(struct collection *c, struct ends e)
{
	put_le64(c->state, (uint64_t)e.low);
	put_le64(c->state + 8, (uint64_t)e.high);
	put_le64(c->state + 16, e.fractions);
}

static bool is_consecutive(const struct collection *c)
{
	struct ends e = ends_of(c);

	return e.fractions == 0 && (uint64_t)(e.high - e.low) == c->count;
}

/* Big-endian, without the fraction's trailing zero bytes. */
static struct slice name_of(struct label l, char room[LIST_NAME_MAX])
{
	uint64_t parts[] = {htobe64((uint64_t)l.whole ^ SIGN),
			    htobe64(l.fraction)};

	memcpy(room, parts, sizeof(parts));
	if (l.fraction == 0)
		return slice_of(room, WHOLE_BYTES);
	return slice_of(room, LIST_NAME_MAX -
				      (size_t)__builtin_ctzll(l.fraction) / 8);
}

static struct label label_of(struct slice name)
{
	uint64_t parts[2] = {0};

	memcpy(parts, name.data,
	       name.len < sizeof(parts) ? name.len : sizeof(parts));
	return (struct label){(int64_t)(be64toh(parts[0]) ^ SIGN),
			      be64toh(parts[1])};
}

static struct label successor(struct label l)
{
	return (struct label){l.whole + (l.fraction == UINT64_MAX),
			      l.fraction + 1};
}

struct span {
	struct entries entries;
	char from[LIST_NAME_MAX], to[LIST_NAME_MAX];
};

static struct entries *between(struct span *s, struct label from,
			       struct label to)
{
	s->entries = (struct entries){.from = name_of(from, s->from),
				      .to = name_of(to, s->to)};
	return &s->entries;
}

/* The bounds let a scan skip what the transaction has popped already. */
static struct entries *seen_from(const struct collection *c, enum list_end end,
				 struct span *s)
{
	struct ends e = ends_of(c);

	between(s, (struct label){e.low, 0}, (struct label){e.high, 0})
		->reverse = end == LIST_RIGHT;
	return &s->entries;
}

static void add(struct collection *c, struct label l, struct slice element)
{
	struct ends e = ends_of(c);
	char room[LIST_NAME_MAX];

	collection_put(c, name_of(l, room), element);
	if (l.whole < e.low)
		e.low = l.whole;
	if (l.whole >= e.high)
		e.high = l.whole + 1;
	e.fractions += l.fraction != 0;
	set_ends(c, e);
	c->count++;
}

static void erase(struct collection *c, struct slice name)
{
	struct ends e = ends_of(c);

	collection_delete(c, name);
	e.fractions -= name.len > WHOLE_BYTES;
	set_ends(c, e);
	c->count--;
}

/* No label is left from `gone` to that end. */
static void move_end(struct collection *c, enum list_end end, struct label gone)
{
	struct ends e = ends_of(c);

	if (end == LIST_LEFT)
		e.low = gone.whole + (e.fractions == 0);
	else
		e.high = gone.whole + (gone.fraction != 0);
	set_ends(c, e);
}

/* ---- the ends ---- */

void list_push(struct collection *c, enum list_end end, struct slice element)
{
	struct ends e = ends_of(c);

	add(c, (struct label){end == LIST_LEFT ? e.low - 1 : e.high, 0},
	    element);
}

bool list_pop(struct collection *c, enum list_end end, struct slice *element)
{
	struct ends e = ends_of(c);
	struct pair entry;
	struct span s;
	bool found;

	if (c->count == 0)
		return false;
	if (is_consecutive(c)) {
		struct label l = {end == LIST_LEFT ? e.low : e.high - 1, 0};

		entry.name = name_of(l, s.from);
		found = collection_get(c, entry.name, &entry.value);
	} else {
		found = sequence_first(c, seen_from(c, end, &s), &entry);
	}
	if (!found)
		return collection_lacks(c);
	erase(c, entry.name);
	move_end(c, end, label_of(entry.name));
	*element = entry.value;
	return c->txn->failed == 0;
}

static const struct pair *take(struct collection *c, enum list_end end,
			       uint64_t n, bool values)
{
	struct span s;
	struct entries *which = seen_from(c, end, &s);
	const struct pair *taken;

	which->skips_value = values ? NULL : entries_skip_values;
	taken = sequence_read(c, which, n);
	if (taken == NULL || n == 0)
		return taken;
	collection_expect(c, n);
	for (uint64_t i = 0; i < n; i++)
		erase(c, taken[i].name);
	move_end(c, end, label_of(taken[n - 1].name));
	return c->txn->failed == 0 ? taken : NULL;
}

const struct pair *list_pop_many(struct collection *c, enum list_end end,
				 uint64_t n)
{
	return take(c, end, n, true);
}

/* ---- indexes ---- */

static struct label label_at(struct collection *c, uint64_t index)
{
	struct slice name;
	struct span s;

	if (is_consecutive(c))
		return (struct label){ends_of(c).low + (int64_t)index, 0};
	if (collection_nth(c, seen_from(c, LIST_LEFT, &s), index, &name))
		return label_of(name);
	(void)collection_lacks(c);
	return (struct label){0};
}

bool list_get(struct collection *c, uint64_t index, struct slice *element)
{
	char room[LIST_NAME_MAX];

	return collection_get(c, name_of(label_at(c, index), room), element) ||
	       collection_lacks(c);
}

void list_set(struct collection *c, uint64_t index, struct slice element)
{
	char room[LIST_NAME_MAX];

	collection_put(c, name_of(label_at(c, index), room), element);
}

struct entries list_from(struct collection *c, uint64_t index,
			 char room[LIST_NAME_MAX])
{
	return (struct entries){.from = name_of(label_at(c, index), room)};
}

static bool note_label(void *arg, struct slice name, struct slice value)
{
	struct ends *e = arg;

	(void)value;
	e->high = label_of(name).whole + 1;
	e->fractions += name.len > WHOLE_BYTES;
	return true;
}

void list_mend(struct collection *c)
{
	const struct entries all = {.skips_value = entries_skip_values};
	struct ends stored = ends_of(c), e = {0};
	struct pair first;

	if (!sequence_first(c, &all, &first))
		return;
	e.low = label_of(first.name).whole;
	collection_scan(c, &all, note_label, &e);
	if (stored.low <= e.low && e.high <= stored.high &&
	    stored.fractions == e.fractions)
		return;
	collection_touch(c);
	set_ends(c, e);
}

static bool keep_few(struct collection *c, uint64_t index, uint64_t n)
{
	struct label first = n != 0 ? label_at(c, index) : (struct label){0};
	struct ends e = {first.whole, first.whole, 0};
	char room[LIST_NAME_MAX];
	struct entries kept = {.from = name_of(first, room)};

	if (!sequence_keep_few(c, &kept, n))
		return false;
	kept.skips_value = entries_skip_values;
	collection_scan(c, &kept, note_label, &e);
	set_ends(c, e);
	return true;
}

void list_trim(struct collection *c, uint64_t index, uint64_t n)
{
	if (n == c->count || keep_few(c, index, n))
		return;
	if (take(c, LIST_LEFT, index, false) != NULL)
		(void)take(c, LIST_RIGHT, c->count - n, false);
}

/* ---- removal by value ---- */

struct matches {
	struct slice element;
	uint64_t n, max;
	struct buf labels;
};

static bool note_match(void *arg, struct slice name, struct slice value)
{
	struct matches *m = arg;
	struct label l;

	if (!slice_eq(value, m->element))
		return true;
	l = label_of(name);
	buf_append(&m->labels, &l, sizeof(l));
	return ++m->n < m->max;
}

/* Removing an end keeps the labels consecutive. */
static void remove_label(struct collection *c, struct label l)
{
	struct ends e = ends_of(c);
	char room[LIST_NAME_MAX];

	erase(c, name_of(l, room));
	if (e.fractions == 0 && (l.whole == e.low || l.whole == e.high - 1))
		move_end(c, l.whole == e.low ? LIST_LEFT : LIST_RIGHT, l);
}

uint64_t list_remove(struct collection *c, enum list_end from,
		     struct slice element, uint64_t max)
{
	struct matches m = {.element = element, .max = max};
	struct span s;

	seen_from(c, from, &s)->forgets = true;
	collection_scan(c, &s.entries, note_match, &m);
	if (buf_failed(&m.labels) && c->txn->failed == 0)
		c->txn->failed = txn_no_memory();
	for (uint64_t i = 0; i < m.n && c->txn->failed == 0; i++) {
		struct label l;

		memcpy(&l, m.labels.data + i * sizeof(l), sizeof(l));
		remove_label(c, l);
	}
	buf_release(&m.labels);
	return m.n;
}

/* ---- insertion ---- */

/* Gives the n entries of the window and the new element equal shares of it. */
static void spread(struct collection *c, const struct entries *window,
		   uint64_t n, uint64_t step, struct label after,
		   struct slice element)
{
	const struct pair *old = sequence_read(c, window, n);
	struct label next = label_of(window->from);
	struct ends e = ends_of(c);
	char room[LIST_NAME_MAX];
	struct slice after_name = name_of(after, room);

	if (old == NULL)
		return;
	for (uint64_t i = 0; i < n; i++) {
		collection_delete(c, old[i].name);
		e.fractions -= old[i].name.len > WHOLE_BYTES;
	}
	for (uint64_t i = 0; i < n; i++) {
		char name[LIST_NAME_MAX];

		collection_put(c, name_of(next, name), old[i].value);
		e.fractions += next.fraction != 0;
		next.fraction += step;
		if (slice_eq(old[i].name, after_name)) {
			after = next;
			next.fraction += step;
		}
	}
	set_ends(c, e);
	add(c, after, element);
}

static void relabel(struct collection *c, struct label after,
		    struct slice element)
{
	for (unsigned bits = 4; c->txn->failed == 0; bits += 4) {
		uint64_t mask = UINT64_MAX >> (64 - bits), n;
		struct label first = {after.whole, after.fraction & ~mask};
		struct label last = {after.whole, after.fraction | mask};
		struct span s;

		n = collection_count(c, between(&s, first, successor(last)));
		if (n >> bits / 2 == 0 || bits == 64) {
			spread(c, &s.entries, n, mask / (n + 1), after,
			       element);
			return;
		}
	}
}

static void insert_between(struct collection *c, struct label left,
			   struct label right, struct slice element)
{
	uint64_t last =
		left.whole == right.whole ? right.fraction - 1 : UINT64_MAX;
	uint64_t unused = last - left.fraction;

	if (right.whole - left.whole > 1)
		add(c, (struct label){left.whole + 1, 0}, element);
	else if (unused != 0)
		add(c, (struct label){left.whole, last - unused / 2}, element);
	else
		relabel(c, left, element);
}

/* The neighbours of the place for a new element. */
struct gap {
	struct slice pivot;
	enum list_end side;
	bool found, has_left, has_right;
	struct label left, right;
};

static bool find_gap(void *arg, struct slice name, struct slice value)
{
	struct gap *g = arg;
	bool passed = g->found;

	g->found = passed || slice_eq(value, g->pivot);
	g->has_right = g->side == LIST_LEFT ? g->found : passed;
	g->has_left |= !g->has_right;
	*(g->has_right ? &g->right : &g->left) = label_of(name);
	return !g->has_right;
}

bool list_insert(struct collection *c, struct slice pivot, enum list_end side,
		 struct slice element)
{
	struct gap g = {.pivot = pivot, .side = side};
	struct span s;

	seen_from(c, LIST_LEFT, &s)->forgets = true;
	collection_scan(c, &s.entries, find_gap, &g);
	if (!g.found)
		return false;
	if (g.has_left && g.has_right)
		insert_between(c, g.left, g.right, element);
	else
		list_push(c, side, element);
	return true;
}
