/*
 * select.c - see select.h.
 *
 * In each part the conditions narrow a set, the cheapest first. Once few
 * documents are left, reading them beats walking the terms of a wide range.
 * Documents are also read where the head of a long key does not decide.
 *
 * Without an index, every document is read and tested. kv-search follows a
 * query with related ones for its warnings. Most of those need no further pass:
 * they ask for a type that the member never has, or a member that all documents
 * have, or only narrow the last matches.
 */
#include "search/filter/select.h"

#include "search/filter/member.h"
#include "search/text/scalar.h"

#include <ctype.h>
#include <stdlib.h>

/* Terms between two calls of scope_check(). */
#define TERMS_PER_CHECK 1024u

/* Matches that a pass remembers. */
#define KEPT_HITS_MAX (1u << 18)

enum test_kind {
	TEST_EQUAL,
	TEST_EXISTS,
	TEST_MISSING,
	TEST_UNEQUAL,
	TEST_RANGE
};

/* A condition in terms of keys. An equality has one key, or two: as a number
 * and as a string. A range is a <= key < b. */
struct test {
	enum test_kind kind;
	uint64_t path;
	struct slice a, b;
	uint64_t cost;			/* in the current part; 0: negligible */
	const struct test *alternative; /* the next one, or NULL */
};

struct selecting {
	const struct scope *scope;
	struct test tests[SEARCH_WHERE_MAX];
	struct buf keys[SEARCH_WHERE_MAX][2];
	size_t n;
	struct buf room;

	/* The current test in the current part. */
	unsigned part;
	const struct test *test;
	struct doc_set *set;
	bool is_whole; /* the set stands for all documents, and is empty */
	struct doc_set found;
};

/* ---- from conditions to tests ---- */

static void make_equality(struct buf *keys, struct where_word operand)
{
	const char *t = operand.text.data;
	bool is_code = operand.text.len > 1 && t[0] == '0' && t[1] >= '0' &&
		       t[1] <= '9'; /* such as 01234 */

	scalar_of_string(&keys[0], operand.text, operand.quote == '"');
	if (operand.quote == 0 && !is_code &&
	    !scalar_of_number(&keys[1], operand.text))
		(void)scalar_of_name(&keys[1], operand.text);
}

static bool is_date(struct slice text)
{
	for (size_t i = 0; i < strlen("2026-12"); i++)
		if (i == text.len ||
		    (i == 4 ? text.data[i] != '-' && text.data[i] != '/'
			    : !isdigit((unsigned char)text.data[i])))
			return false;
	return *text.data != '0' && memcmp(text.data + 5, "12", 2) <= 0;
}

/* The other end is that of the operand's type. Dates begin with the year 1, so
 * "", "-" and "0000-00-00" are before none. */
static void make_range(struct buf *keys, const struct where *w)
{
	bool is_upper = w->op == WHERE_LT || w->op == WHERE_LE;
	struct buf *bound = &keys[is_upper];
	bool is_number = w->operand.quote == 0 &&
			 scalar_of_number(bound, w->operand.text);

	if (!is_number)
		scalar_of_string(bound, w->operand.text,
				 w->operand.quote == '"');
	if (w->op == WHERE_GT || w->op == WHERE_LE)
		buf_append_char(bound, '\0');
	if (is_upper)
		buf_append_char(&keys[0],
				is_number ? SCALAR_NEGATIVE : SCALAR_STRING);
	else
		buf_append_char(&keys[1],
				is_number ? SCALAR_STRING : SCALAR_END);
	if (is_upper && is_date(w->operand.text))
		buf_append_str(&keys[0], "0001");
}

static int add_test(struct selecting *x, struct slice condition)
{
	static const enum test_kind kinds[] = {[WHERE_EXISTS] = TEST_EXISTS,
					       [WHERE_MISSING] = TEST_MISSING,
					       [WHERE_EQ] = TEST_EQUAL,
					       [WHERE_NE] = TEST_UNEQUAL};
	struct buf *keys = x->keys[x->n];
	struct where w;
	uint64_t path;
	int r = where_parse(condition, &w);

	if (r == 0)
		r = member_resolve(x->scope, w.path, &path);
	if (r != 0)
		return r;
	buf_init(&keys[0]);
	buf_init(&keys[1]);
	if (w.op >= WHERE_LT)
		make_range(keys, &w);
	else if (w.op >= WHERE_EQ)
		make_equality(keys, w.operand);
	if (x->n != 0 && search_is_alternative(x->scope->query, x->n))
		x->tests[x->n - 1].alternative = &x->tests[x->n];
	x->tests[x->n++] = (struct test){
		.kind = w.op >= WHERE_LT ? TEST_RANGE : kinds[w.op],
		.path = path,
		.a = buf_slice(&keys[0]),
		.b = buf_slice(&keys[1]),
	};
	return buf_failed(&keys[0]) || buf_failed(&keys[1]) ? no_memory() : 0;
}

/* Release it in any case. */
static int selecting_init(struct selecting *x, const struct scope *s)
{
	int r = 0;

	x->scope = s;
	x->n = 0;
	buf_init(&x->room);
	while (r == 0 && x->n < s->query->nwhere)
		r = add_test(x, s->query->where[x->n]);
	return r;
}

static void selecting_release(struct selecting *x)
{
	for (size_t i = 0; i < x->n; i++) {
		buf_release(&x->keys[i][0]);
		buf_release(&x->keys[i][1]);
	}
	buf_release(&x->room);
}

/* ---- reading documents ---- */

#define PASSES 1

static int test_key(void *arg, struct slice key)
{
	const struct test *t = ((const struct selecting *)arg)->test;

	if (t->kind == TEST_RANGE)
		return slice_cmp(key, t->a) >= 0 && slice_cmp(key, t->b) < 0;
	return (slice_eq(key, t->a) || slice_eq(key, t->b)) ==
	       (t->kind == TEST_EQUAL);
}

/* PASSES, 0 or an error. */
static int test_doc(struct selecting *x, uint32_t doc)
{
	struct filter f;

	if (!filter_open(&f, x->scope, x->part, doc >> 16) ||
	    !filter_has(&f, doc & 0xffff))
		return 0;
	return member_read(x->scope, hit_of(x->part, 0, doc), x->test->path,
			   &x->room, test_key, x);
}

static int remove_unless_passing(void *arg, uint32_t doc)
{
	struct selecting *x = arg;
	int r = test_doc(x, doc);

	if (r == 0)
		doc_set_remove(x->set, doc);
	return r != PASSES ? r : 0;
}

static int add_if_passing(void *arg, uint32_t doc)
{
	struct selecting *x = arg;
	int r = doc_set_has(&x->found, doc) ? 0 : test_doc(x, doc);

	if (r == PASSES)
		doc_set_add(&x->found, doc);
	return r != PASSES ? r : 0;
}

/* ---- walking terms ---- */

static void expand_whole(struct selecting *x)
{
	if (x->is_whole)
		doc_set_add_all(x->set);
	x->is_whole = false;
}

static void open_range(struct value_range *r, struct part *p,
		       const struct test *t)
{
	if (t->kind == TEST_RANGE)
		values_open(r, p, t->path, t->a, t->b);
	else
		values_open_all(r, p, t->path);
}

/* Passes the terms that have the head of a long bound. */
static int add_undecided(struct selecting *x, struct term_cursor *c,
			 struct slice bound)
{
	char room[WORD_MAX];
	struct slice head = value_term(x->test->path, value_head(bound), room);
	int r = 0;

	for (; r == 0 && value_is_long(bound) && c->valid &&
	       slice_has_prefix(c->text, head);
	     terms_next(c)) {
		expand_whole(x);
		r = doc_set_visit_term(x->set, c->term, add_if_passing, x);
	}
	return r;
}

static int find_range(struct selecting *x)
{
	const struct test *t = x->test;
	struct value_range range;
	struct term_cursor *c = &range.cursor;
	int r = 0;

	if (slice_cmp(t->a, t->b) >= 0)
		return 0;
	open_range(&range, x->set->part, t);
	if (!values_remain(&range))
		return add_undecided(x, c, t->b);
	r = add_undecided(x, c, t->a);
	for (unsigned n = 1; r == 0 && values_remain(&range); terms_next(c)) {
		doc_set_add_term(&x->found, c->term);
		if (n++ % TERMS_PER_CHECK == 0)
			r = scope_check(x->scope);
	}
	return r != 0 ? r : add_undecided(x, c, t->b);
}

static int find_unequal(struct selecting *x)
{
	const struct test *t = x->test;
	char rooms[2][WORD_MAX];
	struct slice a = value_term(t->path, t->a, rooms[0]);
	struct slice b = value_term(t->path, t->b, rooms[1]);
	struct value_range range;
	struct term_cursor *c = &range.cursor;
	int r = 0;

	for (open_range(&range, x->set->part, t);
	     r == 0 && values_remain(&range); terms_next(c)) {
		if (!slice_eq(c->text, a) && !slice_eq(c->text, b))
			doc_set_add_term(&x->found, c->term);
		r = scope_check(x->scope);
	}
	return r;
}

/* For existence, the key is empty. */
static int find(struct selecting *x)
{
	const struct test *t = x->test;
	struct part *p = x->set->part;

	if (t->kind >= TEST_UNEQUAL)
		return t->kind == TEST_RANGE ? find_range(x) : find_unequal(x);
	doc_set_add_term(&x->found, value_find(p, t->path, t->a));
	if (t->b.len != 0)
		doc_set_add_term(&x->found, value_find(p, t->path, t->b));
	return 0;
}

/* ---- parts ---- */

static int narrow(struct selecting *x)
{
	struct doc_set *set = x->set;
	int r;

	if (!x->is_whole && x->test->cost != 0 &&
	    member_read_cost(set->part, doc_set_count(set)) < x->test->cost) {
		r = doc_set_visit(set, remove_unless_passing, x);
		if (r != KV_EDAMAGED) /* else the terms still tell */
			return r;
	}
	x->found = (struct doc_set){.part = set->part};
	r = find(x);
	if (x->test->kind == TEST_MISSING) {
		expand_whole(x);
		doc_set_subtract(set, &x->found);
	} else if (!x->is_whole) {
		doc_set_intersect(set, &x->found);
	} else {
		*set = x->found;
		x->is_whole = false;
		return r;
	}
	doc_set_release(&x->found);
	return r;
}

/* Removes the documents that fail the test and each of its alternatives. */
static int narrow_by_any(struct selecting *x)
{
	struct doc_set *set = x->set, failing = {.part = set->part};
	int r = 0;

	expand_whole(x);
	doc_set_add_all(&failing);
	doc_set_intersect(&failing, set);
	x->set = &failing;
	for (; x->test != NULL && r == 0; x->test = x->test->alternative) {
		x->found = (struct doc_set){.part = set->part};
		r = find(x);
		if (x->test->kind == TEST_MISSING)
			doc_set_intersect(&failing, &x->found);
		else
			doc_set_subtract(&failing, &x->found);
		doc_set_release(&x->found);
	}
	x->set = set;
	doc_set_subtract(set, &failing);
	doc_set_release(&failing);
	return r;
}

/* Two bounds are one range, unless different values can meet them. */
static bool join(struct test *into, const struct test *t, struct part *p)
{
	if (into->kind != TEST_RANGE || t->kind != TEST_RANGE ||
	    into->alternative != NULL || t->alternative != NULL ||
	    into->path != t->path || !values_are_single(p, t->path))
		return false;
	if (slice_cmp(t->a, into->a) > 0)
		into->a = t->a;
	if (slice_cmp(t->b, into->b) < 0)
		into->b = t->b;
	return true;
}

static int compare_tests(const void *x, const void *y)
{
	const struct test *a = x, *b = y;

	if (a->cost != b->cost)
		return a->cost < b->cost ? -1 : 1;
	return (int)a->kind - (int)b->kind;
}

/* Returns how many tests the part needs. */
static size_t plan(const struct selecting *x, struct part *p,
		   struct test *tests)
{
	struct value_range range;
	size_t n = 0;

	for (size_t i = 0; i < x->n; i++) {
		size_t j = 0;

		if (search_is_alternative(x->scope->query, i))
			continue;
		while (j < n && !join(&tests[j], &x->tests[i], p))
			j++;
		if (j == n)
			tests[n++] = x->tests[i];
	}
	for (size_t i = 0; i < n && n > 1; i++) {
		if (tests[i].kind < TEST_UNEQUAL ||
		    tests[i].alternative != NULL)
			continue;
		open_range(&range, p, &tests[i]);
		tests[i].cost = range.bytes;
	}
	qsort(tests, n, sizeof(*tests), compare_tests);
	return n;
}

static int select_part(struct selecting *x, struct doc_set *set)
{
	struct test tests[SEARCH_WHERE_MAX];
	size_t n = plan(x, set->part, tests);
	int r = scope_check(x->scope);

	x->set = set;
	x->is_whole = true;
	for (size_t i = 0;
	     i < n && r == 0 && (x->is_whole || set->chunks != NULL); i++) {
		x->test = &tests[i];
		r = x->test->alternative != NULL ? narrow_by_any(x) : narrow(x);
	}
	x->test = NULL;
	expand_whole(x);
	return r == 0 && set->failed ? no_memory() : r;
}

int select_documents(struct scope *s)
{
	struct doc_set *sets = calloc(s->nparts + 1ull, sizeof(*sets));
	struct selecting x;
	int r;

	if (sets == NULL)
		return no_memory();
	r = selecting_init(&x, s);
	for (x.part = 0; x.part < s->nparts && r == 0; x.part++) {
		sets[x.part].part = s->parts[x.part];
		r = select_part(&x, &sets[x.part]);
	}
	selecting_release(&x);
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

enum { HAS_STRING = 1, HAS_NUMBER = 2, HAS_OTHER = 4 };

struct path_types {
	uint64_t path;
	unsigned types;
};

struct scan_filter {
	struct selecting x;
	struct path_types seen[SEARCH_WHERE_MAX]; /* for each test */
	uint64_t paths;				  /* a Bloom filter of those */
	struct buf hits;
	unsigned *part;
	int (*fn)(void *arg, uint32_t doc);
	void *arg;
};

/* Of a JSON value with that first byte. */
static unsigned type_of(char first)
{
	if (first == '"')
		return HAS_STRING;
	return first <= '9' ? HAS_NUMBER : HAS_OTHER;
}

static bool may_pass(const struct log_scan *scan, const struct test *t)
{
	const struct path_types *known = (const void *)scan->types.data;
	unsigned wanted = ~0u;

	if (t->kind == TEST_RANGE || (t->kind == TEST_EQUAL && t->b.len == 0))
		wanted = *t->a.data == SCALAR_STRING ? HAS_STRING : HAS_NUMBER;
	for (size_t i = 0; i < scan->types.len / sizeof(*known); i++)
		if (known[i].path == t->path && t->kind != TEST_MISSING)
			return (known[i].types & wanted) != 0;
	return true;
}

static bool may_match(const struct selecting *x)
{
	bool any = false;

	for (const struct test *t = x->tests; t < x->tests + x->n; t++) {
		any |= may_pass(x->scope->scan, t);
		if (!any && t->alternative == NULL)
			return false;
		any &= t->alternative != NULL;
	}
	return true;
}

/* Whether a string fails an equality by its first character. */
static bool begins_otherwise(const struct test *t, const char *json)
{
	return t->kind == TEST_EQUAL && t->a.len > 1 && json[0] == '"' &&
	       json[1] != t->a.data[1] && json[1] != '\\';
}

/* Notes the type of a value. Returns a bit for each test that has to see it. */
static inline uint64_t note_value(struct scan_filter *f, uint64_t path,
				  const char *json)
{
	uint64_t tests = 0;

	if (!(f->paths >> path % 64 & 1))
		return 0;
	for (size_t i = 0; i < f->x.n; i++)
		if (path == f->seen[i].path) {
			f->seen[i].types |= type_of(*json);
			tests |= (uint64_t)!begins_otherwise(&f->x.tests[i],
							     json)
				 << i;
		}
	return tests;
}

static int filter_document(void *arg)
{
	struct scan_filter *f = arg;
	struct selecting *x = &f->x;
	struct log_scan *scan = x->scope->scan;
	struct json_values *v = &scan->json;
	uint64_t present = 0;
	int r = 0;

	for (size_t i = 0; i < v->nflat; i++)
		present |= note_value(f, v->flat[i].path, v->flat[i].text.data);
	while (v->nflat == 0 && x->n != 0 && json_values_next(v))
		present |= note_value(f, v->path, v->text.data);
	for (size_t i = 0; i < x->n; i++) {
		const struct test *t = x->test = &x->tests[i];

		if (t->kind == TEST_EXISTS || t->kind == TEST_MISSING)
			r |= (present >> i & 1) == (t->kind == TEST_EXISTS);
		else if (r == 0 && present >> i & 1)
			r = member_visit(v, t->path, &x->room, test_key, x);
		if (r < 0 || (r == 0 && t->alternative == NULL))
			return r;
		if (t->alternative == NULL)
			r = 0;
	}
	if (++scan->count <= KEPT_HITS_MAX)
		scan_add_hit(&f->hits, scan->hit);
	if (f->fn == NULL)
		return 0;
	*f->part = (unsigned)(scan->hit >> 32);
	return f->fn(f->arg, (uint32_t)scan->hit);
}

void select_describe(const struct search_query *q, struct buf *out)
{
	for (size_t i = 0; i < q->nwhere; i++) {
		buf_append(out, &q->where[i].len, sizeof(q->where[i].len));
		buf_append_slice(out, q->where[i]);
		buf_append_char(out,
				search_is_alternative(q, i + 1) ? '|' : '&');
	}
}

static int filter_all(struct scan_filter *f)
{
	const struct scope *s = f->x.scope;
	struct log_scan *scan = s->scan;
	int r = scan_documents(s, NULL, filter_document, f);

	/* The next search must meet the damage too. */
	if (r != 0 || s->query->skip_damaged)
		return r;
	buf_append(&scan->types, f->seen, f->x.n * sizeof(*f->seen));
	if (scan->count > KEPT_HITS_MAX || buf_failed(&f->hits))
		return 0;
	buf_release(&scan->hits);
	scan->hits = f->hits;
	buf_init(&f->hits);
	buf_release(&scan->conditions);
	select_describe(s->query, &scan->conditions);
	if (buf_failed(&scan->conditions))
		buf_release(&scan->conditions);
	return 0;
}

int select_scan(const struct scope *s, unsigned *part,
		int (*fn)(void *arg, uint32_t doc), void *arg)
{
	struct scan_filter f = {.fn = fn, .arg = arg};
	struct log_scan *scan = s->scan;
	struct buf asked = {0};
	int r = selecting_init(&f.x, s);

	f.part = part;
	for (size_t i = 0; i < f.x.n; i++) {
		f.seen[i].path = f.x.tests[i].path;
		f.paths |= 1ull << f.seen[i].path % 64;
	}
	select_describe(s->query, &asked);
	scan->count = 0;
	scan->is_counted = true;
	if (fn == NULL && f.x.n == 1 && f.x.tests->kind == TEST_EXISTS &&
	    f.x.tests->path == scan->common_path)
		scan->count = scan->documents;
	else if (r == 0 && may_match(&f.x))
		r = scan->conditions.len != 0 &&
				    slice_has_prefix(
					    buf_slice(&asked),
					    buf_slice(&scan->conditions))
			    ? scan_documents(s, &scan->hits, filter_document,
					     &f)
			    : filter_all(&f);
	buf_release(&asked);
	buf_release(&f.hits);
	selecting_release(&f.x);
	return r;
}
