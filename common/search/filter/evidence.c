/*
 * evidence.c - see evidence.h.
 */
#include "search/filter/evidence.h"

#include "search/filter/names.h"
#include "search/query/log_scan.h"

#include <sys/param.h>

constexpr fact_set RELATIONS = FOUND_FIRST | FOUND_SECOND | FOUND_IN_YEAR;
constexpr fact_set OF_TRAITS = SHOWS_ANYTHING | FOUND_VERSIONS | FOUND_AMOUNTS;
constexpr fact_set OF_OBJECTS =
	FOUND_LACKING | FOUND_NEIGHBOUR | FOUND_LONE_WORD;

/* Ends a visit. */
constexpr int ENOUGH = 1;

static enum value_use use_of(const struct condition *c)
{
	switch (c->operand.op) {
	case WHERE_EXISTS:
	case WHERE_MISSING:
		return USE_EXISTS;
	case WHERE_EQ:
		return USE_EQUAL;
	case WHERE_NE:
		return USE_UNEQUAL;
	case WHERE_LIKE:
	case WHERE_UNLIKE:
		return USE_PATTERN;
	default:
		return USE_RANGE;
	}
}

/* What some values show. */
struct finding {
	fact_set facts;
	uint32_t minors;
};

static bool is_news(const struct evidence *e, struct finding f)
{
	return (f.facts & e->wanted) != 0 ||
	       ((f.minors & ~e->minors) != 0 &&
		(e->wanted & (FOUND_VERSIONS | FOUND_AMOUNTS)) != 0);
}

static void learn(struct evidence *e, const struct condition *c,
		  struct finding f)
{
	const struct operand *o = &c->operand;

	e->facts |= f.facts;
	e->minors |= f.minors;
	if ((e->minors & o->padded) != 0 && (e->minors & o->unpadded) != 0)
		e->facts |= FOUND_VERSIONS;
	if (e->minors & MINOR_AMOUNT)
		e->facts |= FOUND_AMOUNTS;
	e->wanted = rules_pending(use_of(c), e->facts, e->absent) |
		    (FOUND_MEMBER & ~e->facts);
}

struct evidence evidence_begin(const struct condition *c)
{
	struct evidence e = {.absent = ASKS_ANYTHING & ~c->operand.asks};

	e.absent |= c->is_key ? OF_OBJECTS : 0;
	learn(&e, c, (struct finding){.facts = c->operand.asks});
	return e;
}

void evidence_join(struct evidence *e, const struct condition *c,
		   const struct evidence *other)
{
	learn(e, c, (struct finding){other->facts, other->minors});
}

/* ---- reading values ---- */

static struct finding find_in_traits(const struct condition *c,
				     struct value_traits t)
{
	return (struct finding){t.bits,
				t.major == c->operand.major ? t.minor : 0};
}

/* `key` is empty, or has the value's key already. */
static inline struct finding find_in_value(const struct evidence *e,
					   const struct condition *c,
					   struct slice json, struct buf *key)
{
	struct finding f = {};

	if (json_is_container(json) || (e->wanted & ~FOUND_MEMBER) == 0)
		return (struct finding){.facts = FOUND_MEMBER};
	if (key->len == 0)
		scalar_of_json(key, json);
	if (buf_failed(key))
		return f;
	if (e->wanted & (OF_TRAITS | FOUND_LONE_WORD))
		f = find_in_traits(c, traits_of(buf_slice(key), json));
	if (e->wanted & RELATIONS)
		f.facts |= operand_relate(&c->operand, buf_slice(key));
	f.facts |= FOUND_MEMBER;
	return f;
}

static fact_set find_in_object(const struct condition *c, struct json_values *v,
			       fact_set of_values)
{
	if ((of_values & FOUND_MEMBER) == 0)
		return json_values_are_object(v) ? FOUND_LACKING : 0;
	if (!c->operand.is_word)
		return 0;
	json_values_rewind(v);
	if (json_values_find(v, path_extend(PATH_ROOT, c->operand.text, false)))
		return FOUND_NEIGHBOUR;
	return of_values & SHOWS_WORD ? FOUND_LONE_WORD : 0;
}

void evidence_note(struct evidence *e, const struct condition *c,
		   const struct scope *s, uint64_t hit,
		   struct condition_room *room)
{
	struct condition_values v = condition_values(c, s, hit, room);
	struct finding all = {};

	while (condition_next(&v)) {
		struct finding f;

		room->key.len = 0;
		f = find_in_value(e, c, v.text, &room->key);
		all.facts |= f.facts;
		all.minors |= f.minors;
	}
	if (e->wanted & OF_OBJECTS)
		all.facts |= find_in_object(c, s->json, all.facts);
	if ((e->wanted & FOUND_NEIGHBOUR) != 0 && ++e->objects == SCAN_SAMPLE) {
		e->absent |= FOUND_NEIGHBOUR & ~all.facts;
		learn(e, c, all);
	} else if (is_news(e, all)) {
		learn(e, c, all);
	}
}

struct glimpse {
	const struct evidence *evidence;
	const struct condition *condition;
	struct buf *key;
};

/* The text may be no member, so nothing is learnt from it. */
static bool dismisses_value(void *arg, struct slice json)
{
	const struct glimpse *g = arg;

	for (size_t i = 0; i < g->condition->siblings; i++) {
		const struct evidence *e = &g->evidence[i];
		const struct condition *c = &g->condition[i];

		if (condition_test_value(c, json, g->key) != TRUTH_NO ||
		    (e->wanted != 0 &&
		     is_news(e, find_in_value(e, c, json, g->key))))
			return false;
	}
	return !buf_failed(g->key);
}

bool evidence_dismisses(const struct evidence *e, const struct condition *c,
			struct slice value, struct condition_room *room)
{
	for (size_t i = 0; i < c->siblings; i++)
		if (e[i].wanted & (FOUND_MEMBER | OF_OBJECTS))
			return false;
	return c->operand.op != WHERE_MISSING &&
	       json_glimpse(value, c->last_name, dismisses_value,
			    &(struct glimpse){e, c, &room->key});
}

/* ---- asking an index ---- */

struct inquiry {
	struct evidence *evidence;
	const struct condition *condition;
	const struct scope *scope;
	struct condition_room *room;
	fact_set sought; /* in the current span */
};

static struct finding find_in_term(const struct inquiry *q, struct slice key)
{
	if (*key.data == SCALAR_END)
		return find_in_traits(q->condition, traits_of_key(key));
	return (struct finding){
		.facts = operand_relate(&q->condition->operand, key)};
}

static int is_term_news(void *arg, struct slice key)
{
	const struct inquiry *q = arg;

	return is_news(q->evidence, find_in_term(q, key));
}

static int learn_from_term(void *arg, struct slice key)
{
	const struct inquiry *q = arg;

	learn(q->evidence, q->condition, find_in_term(q, key));
	return (q->evidence->wanted & q->sought) == 0 ? ENOUGH : 0;
}

/* Those of the facts that the spans do not show are absent. */
static int seek(struct inquiry *q, const struct key_spans *spans,
		fact_set facts)
{
	struct evidence *e = q->evidence;
	int r = 0;

	q->sought = facts;
	for (size_t i = 0; r >= 0 && i < spans->n && (e->wanted & facts) != 0;
	     i++)
		r = member_find_keys(q->scope, q->condition->path,
				     spans->list[i], is_term_news,
				     learn_from_term, q);
	e->absent |= facts & ~e->facts;
	learn(e, q->condition, (struct finding){});
	return MIN(r, 0);
}

static int seek_in_terms(struct inquiry *q)
{
	const struct condition *c = q->condition;
	const struct key_spans traits = {1, {member_traits_span()}};
	int r = member_is_seen(q->scope, c->path);

	if (r <= 0)
		return r;
	learn(q->evidence, c, (struct finding){.facts = FOUND_MEMBER});
	r = seek(q, &c->operand.second, FOUND_SECOND);
	if (r == 0)
		r = seek(q, &c->operand.first, FOUND_FIRST | FOUND_IN_YEAR);
	return r != 0 ? r : seek(q, &traits, OF_TRAITS);
}

/* Damage is reported where it matters for a match. */
static int note_hit(void *arg, uint64_t hit)
{
	const struct inquiry *q = arg;
	const int r = q->condition->is_key ? 0 : member_json(q->scope, hit);

	if (r != 0)
		return r != KV_EDAMAGED ? r : 0;
	evidence_note(q->evidence, q->condition, q->scope, hit, q->room);
	return q->evidence->wanted == 0 ? ENOUGH : 0;
}

static int ask_index(struct inquiry *q)
{
	const struct evidence *e = q->evidence;
	const bool is_key = q->condition->is_key;
	int r = is_key || e->wanted == 0 ? 0 : seek_in_terms(q);

	if (r == 0 && e->wanted != 0 && (is_key || (e->facts & FOUND_MEMBER)))
		r = member_visit_all(q->scope, note_hit, q);
	return MIN(r, 0);
}

/* ---- the outcome ---- */

bool evidence_is_clear(const struct evidence *e, const struct condition *c)
{
	return e->wanted == 0 &&
	       rule_find(use_of(c), e->facts)->treatment != TREAT_AS_MISTAKE;
}

static int refuse(const struct condition *c, const struct value_rule *rule)
{
	const struct readings *r = &c->operand.readings;
	char shown[KEY_TEXT_MAX], forms[2][READING_MAX + 1];

	key_text(c->written, shown);
	if (((rule->all | rule->any) & r->doubt) == 0)
		return err_set(KV_EDATA, "cannot decide '%s': %s", shown,
			       rule->why);
	return err_set(KV_EDATA, "cannot decide '%s': %s; write %s or %s",
		       shown, rule->why, reading_certain(r, 0, forms[0]),
		       reading_certain(r, 1, forms[1]));
}

/* PATH!= tests for the member too. */
static enum where_op op_as_written(const struct condition *c)
{
	struct where w;

	return where_parse(c->written, &w) == 0 ? w.op : c->operand.op;
}

int evidence_conclude(struct evidence *e, const struct condition *c,
		      const struct scope *s, struct condition_room *room)
{
	const struct value_rule *rule;
	const int r = s->scan == nullptr
			      ? ask_index(&(struct inquiry){e, c, s, room, 0})
			      : 0;

	if (r != 0 || buf_failed(&room->key) || buf_failed(&room->json))
		return r != 0 ? r : no_memory();
	if ((e->facts & FOUND_MEMBER) == 0)
		return c->is_key ? 0
				 : names_check(s, c->name, op_as_written(c));
	rule = rule_find(use_of(c), e->facts);
	return rule->treatment == TREAT_AS_MISTAKE ? refuse(c, rule) : 0;
}
