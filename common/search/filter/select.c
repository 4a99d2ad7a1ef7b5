/*
 * select.c - see select.h.
 *
 * test_document() decides every match. Without an index it gets each document
 * that a glimpse at its bytes does not dismiss.
 *
 * With one, the conditions narrow a set in each part, the cheapest first. A
 * document that its terms do not decide stays in the set as a suspect, and is
 * read in the end. Once few documents are left, reading them all beats walking
 * the terms of a wide range.
 */
#include "search/filter/select.h"

#include "search/filter/select_rows.h"
#include "search/query/hit_bits.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* Terms between two calls of scope_check(). */
#define TERMS_PER_CHECK 1024u

#define PASSES 1

struct selecting {
	const struct scope *scope;
	struct condition *conditions; /* a lane shares them */
	struct evidence evidence[SEARCH_WHERE_MAX];
	size_t n;
	struct condition_room room;

	/* The current part. */
	unsigned part;
	struct doc_set *set;
	bool is_whole; /* the set stands for all documents, and is empty */
	struct doc_set found, suspects;

	/* Of a scan. */
	const struct result_ops *ops;
	void *state;
};

static void count_siblings(const struct selecting *x)
{
	for (size_t i = x->n; i-- > 0;) {
		struct condition *c = &x->conditions[i];

		c->siblings = 1;
		if (i + 1 < x->n &&
		    search_is_alternative(x->scope->query, i + 1) &&
		    c[1].path == c->path && !c->is_key && !c[1].is_key &&
		    c->operand.op >= WHERE_EQ && c[1].operand.op >= WHERE_EQ)
			c->siblings += c[1].siblings;
	}
}

/* Release it in any case. */
static int selecting_init(struct selecting *x, const struct scope *s)
{
	const struct search_query *q = s->query;
	int r = 0;

	*x = (struct selecting){.scope = s};
	x->conditions = calloc(q->nwhere + 1, sizeof(*x->conditions));
	if (x->conditions == NULL)
		return no_memory();
	assert(q->nwhere <= SEARCH_WHERE_MAX);
	for (; r == 0 && x->n < q->nwhere; x->n++) {
		r = condition_init(&x->conditions[x->n], s, q->where[x->n]);
		x->evidence[x->n] = evidence_begin(&x->conditions[x->n]);
	}
	count_siblings(x);
	return r;
}

static void selecting_release(struct selecting *x)
{
	for (size_t i = 0; i < x->n && x->scope->parent == NULL; i++)
		condition_release(&x->conditions[i]);
	if (x->scope->parent == NULL)
		free(x->conditions);
	buf_release(&x->room.key);
	buf_release(&x->room.json);
}

/* Returns `r`, or else what the conditions conclude. */
static int selecting_end(struct selecting *x, int r)
{
	for (size_t i = 0; i < x->n && r == 0; i++)
		r = evidence_conclude(&x->evidence[i], &x->conditions[i],
				      x->scope, &x->room);
	selecting_release(x);
	return r;
}

/* ---- reading documents ---- */

/* PASSES, 0 or an error. A value that cannot be compared matters only if the
 * other conditions leave the answer to it. */
static int test_document(struct selecting *x, uint64_t hit)
{
	const struct search_query *q = x->scope->query;
	const struct condition *doubted = NULL, *candidate = NULL;
	enum truth all = TRUTH_YES, any = TRUTH_NO;
	struct slice culprit = {0}, text = {0};

	for (size_t i = 0; i < x->n; i++) {
		const struct condition *c = &x->conditions[i];
		/* One value can take many long patterns. */
		const int r =
			c->operand.pattern != NULL ? scope_check(x->scope) : 0;

		if (r != 0)
			return r;
		if (x->evidence[i].wanted != 0)
			evidence_note(&x->evidence[i], c, x->scope, hit,
				      &x->room);
		if (all != TRUTH_NO && any != TRUTH_YES) {
			enum truth truth = condition_test(c, x->scope, hit,
							  &x->room, &text);

			any = MAX(any, truth);
			if (truth == TRUTH_UNKNOWN)
				candidate = c;
		}
		if (search_is_alternative(q, i + 1))
			continue;
		if (any == TRUTH_UNKNOWN) {
			doubted = candidate;
			culprit = text;
		}
		all = MIN(all, any);
		any = TRUTH_NO;
	}
	if (buf_failed(&x->room.key) || buf_failed(&x->room.json))
		return no_memory();
	if (all == TRUTH_UNKNOWN)
		return condition_refuse(doubted, hit_key(x->scope, hit),
					culprit);
	return all == TRUTH_YES ? PASSES : 0;
}

static int remove_unless_passing(void *arg, uint32_t doc)
{
	struct selecting *x = arg;
	uint64_t hit = hit_of(x->part, 0, doc);
	struct filter f;
	int r = 0;

	if (filter_open(&f, x->scope, x->part, doc >> 16) &&
	    filter_has(&f, doc & 0xffff) &&
	    (r = member_json(x->scope, hit)) == 0)
		r = test_document(x, hit);
	if (r == 0)
		doc_set_remove(x->set, doc);
	return r != PASSES ? r : 0;
}

static int read_suspect(void *arg, uint32_t doc)
{
	struct selecting *x = arg;
	int r = remove_unless_passing(x, doc);

	if (r != KV_EDAMAGED || !x->scope->query->skip_damaged)
		return r;
	doc_set_remove(x->set, doc);
	return 0;
}

/* ---- walking terms ---- */

/* A condition in one part. It may stand for several bounds of one member. */
struct term_test {
	enum where_op op;
	bool is_key; /* no term decides that */
	uint64_t path;
	struct key_spans met, undecided;
	size_t first, n; /* of the condition and its alternatives */
	uint64_t cost;
};

static void expand_whole(struct selecting *x)
{
	if (x->is_whole)
		doc_set_add_all(x->set);
	x->is_whole = false;
}

/* Terms that share the head of a long bound are in no order. */
static void add_cut_terms(struct selecting *x, uint64_t path,
			  struct slice bound)
{
	char room[WORD_MAX];
	struct slice head = value_term(path, value_head(bound), room);
	struct term_cursor c;

	if (!value_is_long(bound))
		return;
	for (terms_seek(&c, x->set->part, head);
	     c.valid && slice_has_prefix(c.text, head); terms_next(&c)) {
		doc_set_add_term(&x->found, c.term);
		doc_set_add_term(&x->suspects, c.term);
	}
}

static int add_span(struct selecting *x, uint64_t path, struct key_span span,
		    bool is_suspect)
{
	struct part *p = x->set->part;
	struct value_range range;
	int r = 0;

	if (key_span_is_point(span) && !is_suspect) {
		doc_set_add_term(&x->found, value_find(p, path, span.from));
		return 0;
	}
	if (slice_cmp(span.from, span.to) >= 0)
		return 0;
	add_cut_terms(x, path, span.from);
	add_cut_terms(x, path, span.to);
	values_open(&range, p, path, span.from, span.to);
	for (unsigned n = 1; r == 0 && values_remain(&range);
	     terms_next(&range.cursor)) {
		doc_set_add_term(&x->found, range.cursor.term);
		if (is_suspect)
			doc_set_add_term(&x->suspects, range.cursor.term);
		if (n++ % TERMS_PER_CHECK == 0)
			r = scope_check(x->scope);
	}
	return r;
}

/* Sets x->found to the documents that may pass, or that have the member. */
static int find(struct selecting *x, const struct term_test *t)
{
	struct part *p = x->set->part;
	int r = 0;

	x->found = (struct doc_set){.part = p};
	if (t->is_key) {
		doc_set_add_all(&x->suspects);
		if (t->op != WHERE_MISSING)
			doc_set_add_all(&x->found);
		return 0;
	}
	if (t->op < WHERE_EQ)
		doc_set_add_term(&x->found,
				 value_find(p, t->path, slice_str("")));
	for (size_t i = 0; i < t->met.n && r == 0; i++)
		r = add_span(x, t->path, t->met.list[i], false);
	for (size_t i = 0; i < t->undecided.n && r == 0; i++)
		r = add_span(x, t->path, t->undecided.list[i], true);
	return r;
}

/* ---- parts ---- */

static struct term_test test_of(const struct selecting *x, size_t i)
{
	const struct condition *c = &x->conditions[i];
	const struct operand *o = &c->operand;
	struct term_test t = {o->op,	    c->is_key, c->path, o->met,
			      o->undecided, i,	       1,	0};

	while (search_is_alternative(x->scope->query, i + t.n))
		t.n++;
	return t;
}

static int narrow(struct selecting *x, const struct term_test *t)
{
	int r = find(x, t);

	if (t->op == WHERE_MISSING) {
		expand_whole(x);
		doc_set_subtract(x->set, &x->found);
	} else if (!x->is_whole) {
		doc_set_intersect(x->set, &x->found);
	} else {
		*x->set = x->found;
		x->is_whole = false;
		return r;
	}
	doc_set_release(&x->found);
	return r;
}

/* Removes the documents that fail the test and each of its alternatives. */
static int narrow_by_any(struct selecting *x, const struct term_test *any)
{
	struct doc_set failing = {.part = x->set->part};
	int r = 0;

	expand_whole(x);
	doc_set_add_all(&failing);
	doc_set_intersect(&failing, x->set);
	for (size_t i = 0; i < any->n && r == 0; i++) {
		const struct term_test t = test_of(x, any->first + i);

		r = find(x, &t);
		if (t.op == WHERE_MISSING)
			doc_set_intersect(&failing, &x->found);
		else
			doc_set_subtract(&failing, &x->found);
		doc_set_release(&x->found);
	}
	doc_set_subtract(x->set, &failing);
	doc_set_release(&failing);
	return r;
}

/* Two bounds are one range, unless different values can meet them. */
static bool join(struct term_test *into, const struct term_test *t,
		 struct part *p)
{
	struct key_spans both = {0};

	if (into->op < WHERE_LT || t->op < WHERE_LT || into->n + t->n != 2 ||
	    into->path != t->path || into->is_key || t->is_key ||
	    into->undecided.n + t->undecided.n > SPANS_MAX ||
	    !values_are_single(p, t->path))
		return false;
	for (size_t i = 0; i < into->met.n * t->met.n; i++) {
		struct key_span a = into->met.list[i / t->met.n];
		struct key_span b = t->met.list[i % t->met.n];

		if (slice_cmp(b.from, a.from) > 0)
			a.from = b.from;
		if (slice_cmp(b.to, a.to) < 0)
			a.to = b.to;
		if (slice_cmp(a.from, a.to) < 0)
			both.list[both.n++] = a;
	}
	into->met = both;
	for (size_t i = 0; i < t->undecided.n; i++)
		into->undecided.list[into->undecided.n++] =
			t->undecided.list[i];
	return true;
}

static int compare_tests(const void *x, const void *y)
{
	const struct term_test *a = x, *b = y;

	if (a->cost != b->cost)
		return a->cost < b->cost ? -1 : 1;
	return (a->op == WHERE_MISSING) - (b->op == WHERE_MISSING);
}

/* Returns how many tests the part needs. */
static size_t plan(const struct selecting *x, struct part *p,
		   struct term_test *tests)
{
	struct value_range range;
	size_t n = 0;

	for (size_t i = 0; i < x->n;) {
		const struct term_test t = test_of(x, i);
		size_t j = 0;

		while (j < n && !join(&tests[j], &t, p))
			j++;
		if (j == n)
			tests[n++] = t;
		i += t.n;
	}
	for (struct term_test *t = tests; t < tests + n && n > 1; t++)
		for (size_t i = 0;
		     t->op > WHERE_EQ && t->n == 1 && i < t->met.n; i++) {
			values_open(&range, p, t->path, t->met.list[i].from,
				    t->met.list[i].to);
			t->cost += range.bytes;
		}
	qsort(tests, n, sizeof(*tests), compare_tests);
	return n;
}

static int select_part(struct selecting *x, struct doc_set *set)
{
	struct term_test tests[SEARCH_WHERE_MAX];
	size_t n = plan(x, set->part, tests);
	int r = scope_check(x->scope);

	x->set = set;
	x->is_whole = true;
	x->suspects = (struct doc_set){.part = set->part};
	for (const struct term_test *t = tests;
	     t < tests + n && r == 0 && (x->is_whole || set->chunks != NULL);
	     t++) {
		if (!x->is_whole && t->cost != 0 &&
		    member_read_cost(set->part, doc_set_count(set)) < t->cost) {
			r = doc_set_visit(set, remove_unless_passing, x);
			if (r != KV_EDAMAGED) /* else the terms still tell */
				break;
		}
		r = t->n > 1 ? narrow_by_any(x, t) : narrow(x, t);
	}
	expand_whole(x);
	doc_set_intersect(&x->suspects, set);
	if (r == 0 && (set->failed || x->suspects.failed))
		r = no_memory();
	if (r == 0)
		r = doc_set_visit(&x->suspects, read_suspect, x);
	doc_set_release(&x->suspects);
	return r;
}

/* Without documents. NULL: out of memory. */
static struct doc_set *new_selection(const struct scope *s)
{
	struct doc_set *sets = calloc(s->nparts + 1ull, sizeof(*sets));

	for (unsigned i = 0; sets != NULL && i < s->nparts; i++)
		sets[i].part = s->parts[i];
	return sets;
}

int select_all(struct scope *s)
{
	s->selected = new_selection(s);
	for (unsigned i = 0; s->selected != NULL && i < s->nparts; i++) {
		doc_set_add_all(&s->selected[i]);
		if (s->selected[i].failed)
			return no_memory();
	}
	return s->selected != NULL ? 0 : no_memory();
}

int select_documents(struct scope *s)
{
	struct doc_set *sets = new_selection(s);
	struct selecting x;
	int r;

	if (sets == NULL)
		return no_memory();
	r = selecting_init(&x, s);
	for (; x.part < s->nparts && r == 0; x.part++)
		r = select_part(&x, &sets[x.part]);
	r = selecting_end(&x, r);
	s->selected = sets;
	return r;
}

void select_release(struct scope *s)
{
	for (unsigned i = 0; s->selected != NULL && i < s->nparts; i++)
		doc_set_release(&s->selected[i]);
	free(s->selected);
	s->selected = NULL;
}

void select_results(const struct scope *s)
{
	for (unsigned part = 0; part < s->nparts; part++) {
		const struct doc_set *set = &s->selected[part];

		for (uint32_t chunk = 0; chunk < set->part->nchunks; chunk++) {
			struct doc_chunk c = doc_set_chunk(set, chunk);
			struct filter f;

			if (!filter_open(&f, s, part, chunk))
				continue;
			for (uint32_t i = c.from; i < c.to; i++)
				if (c.bits[i] != 0)
					c.bits[i] =
						filter_word(&f, i, c.bits[i]);
		}
	}
}

uint64_t select_count(const struct scope *s)
{
	uint64_t n = s->scan != NULL ? s->scan->count : 0;

	for (unsigned i = 0; i < s->nparts; i++)
		n += doc_set_count(&s->selected[i]);
	return n;
}

/* ---- without an index ---- */

/* True only if test_document() would return 0, and learn nothing. */
static bool is_dismissed(struct selecting *x, struct slice value)
{
	bool fails = false, all_fail = true; /* of the current alternatives */

	for (size_t i = 0, end; i < x->n; i = end) {
		bool is_settled = true;

		end = i + x->conditions[i].siblings;
		for (size_t j = i; j < end; j++)
			is_settled &= x->evidence[j].wanted == 0;
		if ((!is_settled || (!fails && all_fail)) &&
		    !evidence_dismisses(&x->evidence[i], &x->conditions[i],
					value, &x->room)) {
			if (!is_settled)
				return false;
			all_fail = false;
		}
		if (search_is_alternative(x->scope->query, end))
			continue;
		fails |= all_fail;
		all_fail = true;
	}
	return fails;
}

static int filter_document(void *state)
{
	struct selecting *x = state;
	struct log_scan *scan = x->scope->scan;
	int r;

	if (is_dismissed(x, scan->value) || !scan_is_document(scan))
		return 0;
	r = x->n != 0 ? member_json(x->scope, scan->hit) : 0;
	if (r == 0)
		r = test_document(x, scan->hit);
	if (r != PASSES)
		return r;
	if (scan->matches != NULL && !hit_bits_have(scan->matches, scan->hit))
		return 0;
	scan->count++;
	return x->ops != NULL ? x->ops->visit(x->state) : 0;
}

static void keep_matches(struct column_rows *rows, const struct hit_bits *bits)
{
	const size_t n = rows->n;

	rows->n = 0;
	for (size_t i = 0; i < n; i++) {
		rows->list[rows->n] = rows->list[i];
		rows->n += hit_bits_have(bits, rows_hit(rows, rows->list[i]));
	}
}

static int filter_cached(void *state, struct scan_range range)
{
	struct selecting *x = state;
	struct log_scan *scan = x->scope->scan;
	struct column_rows rows;
	int r = rows_begin(&rows, x->scope, range);

	if (r == 0)
		r = select_rows(&rows, &(struct row_conditions){
					       x->conditions, x->evidence, x->n,
					       &x->room, filter_document, x});
	if (r == 0 && scan->matches != NULL)
		keep_matches(&rows, scan->matches);
	scan->count += rows.n;
	if (r == 0 && rows.n != 0 && x->ops != NULL)
		r = x->ops->visit_rows(x->state, &rows);
	return rows_end(&rows, r);
}

static void free_lane(void *forked)
{
	struct selecting *x = forked;

	if (x->state != NULL)
		x->ops->free(x->state);
	selecting_release(x);
	free(x);
}

static void *fork_lane(const void *state, const struct scope *lane)
{
	const struct selecting *from = state;
	struct selecting *x = malloc(sizeof(*x));

	if (x == NULL)
		return NULL;
	*x = (struct selecting){
		.scope = lane,
		.conditions = from->conditions,
		.n = from->n,
		.ops = from->ops,
		.state = from->ops != NULL ? from->ops->fork(from->state, lane)
					   : NULL,
	};
	if (x->ops != NULL && x->state == NULL) {
		free_lane(x);
		return NULL;
	}
	memcpy(x->evidence, from->evidence, x->n * sizeof(*x->evidence));
	return x;
}

static int join_lane(void *state, void *forked)
{
	struct selecting *x = state, *lane = forked;

	for (size_t i = 0; i < x->n; i++)
		evidence_join(&x->evidence[i], &x->conditions[i],
			      &lane->evidence[i]);
	return x->ops != NULL ? x->ops->join(x->state, lane->state) : 0;
}

int select_scan(const struct scope *s, const struct result_ops *ops,
		void *state)
{
	static const struct lane_ops filter = {filter_document, filter_cached,
					       fork_lane, join_lane, free_lane};
	struct selecting x;
	int r = selecting_init(&x, s);

	x.ops = ops;
	x.state = state;
	s->scan->count = 0;
	s->scan->is_counted = true;
	if (r == 0)
		r = lanes_scan(s, &filter, &x);
	return selecting_end(&x, r);
}

/* ---- a pass beside an index ---- */

struct collector {
	const struct hit_bits *bits;
	const struct scope *scope;
};

static int collect_current(void *state)
{
	const struct collector *c = state;

	hit_bits_add(c->bits, c->scope->scan->hit);
	return 0;
}

static int collect_rows(void *state, struct column_rows *rows)
{
	const struct collector *c = state;

	for (size_t i = 0; i < rows->n; i++)
		hit_bits_add(c->bits, rows_hit(rows, rows->list[i]));
	return 0;
}

static void *fork_collector(const void *state, const struct scope *lane)
{
	struct collector *c = malloc(sizeof(*c));

	if (c != NULL)
		*c = (struct collector){((const struct collector *)state)->bits,
					lane};
	return c;
}

/* The lanes share one set. */
static int join_collector(void *, void *)
{
	return 0;
}

int select_by_pass(struct scope *s, struct log_scan *pass)
{
	static const struct result_ops ops = {collect_current, fork_collector,
					      join_collector, free,
					      collect_rows};
	struct hit_bits bits;
	int r = hit_bits_init(&bits, s->view);

	s->scan = pass;
	if (r == 0)
		r = select_scan(s, &ops, &(struct collector){&bits, s});
	s->scan = NULL;
	if (r == 0 && (s->selected = new_selection(s)) == NULL)
		r = no_memory();
	if (r == 0)
		r = hit_bits_select(&bits, s);
	hit_bits_release(&bits);
	return r;
}

/* ---- single values ---- */

struct row_filter {
	struct scope scope;
	struct log_scan scan;
	struct selecting selecting;
	struct json_values json;
};

struct row_filter *row_filter_new(const struct search_query *q)
{
	struct row_filter *f = calloc(1, sizeof(*f));
	bool is_usable;

	if (f == NULL)
		return NULL;
	f->scope.query = q;
	f->scope.scan = &f->scan;
	f->scope.json = &f->json;
	is_usable = selecting_init(&f->selecting, &f->scope) == 0;
	for (size_t i = 0; i < f->selecting.n; i++) /* see member_resolve() */
		is_usable &= !f->selecting.conditions[i].name.has_quoted_names;
	if (is_usable)
		return f;
	row_filter_free(f);
	return NULL;
}

void row_filter_free(struct row_filter *f)
{
	if (f != NULL)
		selecting_release(&f->selecting);
	free(f);
}

int row_filter_test(struct row_filter *f, const struct item *item)
{
	int r;

	if (!query_has_key(f->scope.query, item->key))
		return 0;
	f->scan = (struct log_scan){.key = item->key,
				    .value = item->value,
				    .has_vector = item->vector.len != 0};
	r = filter_document(&f->selecting);
	return r != 0 ? r : (int)f->scan.count;
}

bool row_filter_is_settled(const struct row_filter *f)
{
	for (size_t i = 0; i < f->selecting.n; i++)
		if (!evidence_is_clear(&f->selecting.evidence[i],
				       &f->selecting.conditions[i]))
			return false;
	return true;
}
