/*
 * member.c - see member.h.
 */
#include "search/filter/member.h"

#include "search/query/log_scan.h"
#include "search/text/scalar.h"

#include <sys/param.h>

/* Finding, verifying and parsing a document. */
#define COST_PER_DOC 128u
#define COST_PER_WORD 8u

uint64_t member_read_cost(const struct part *p, uint64_t docs)
{
	return docs *
	       (COST_PER_DOC + COST_PER_WORD * p->words / MAX(p->docs, 1));
}

struct visibility {
	struct scope scope; /* without a selection */
	unsigned part;
};

static int is_visible(void *arg, uint32_t doc)
{
	const struct visibility *v = arg;
	struct filter f;

	return filter_open(&f, &v->scope, v->part, doc >> 16) &&
	       filter_has(&f, doc & 0xffff);
}

static struct visibility visibility_of(const struct scope *s)
{
	return (struct visibility){.scope = {.query = s->query,
					     .view = s->view,
					     .parts = s->parts,
					     .alive = s->alive}};
}

/* 1 if a value that the query may see has the term; else 0 or KV_ENOMEM. */
static int part_shows(struct visibility *v, struct term term)
{
	struct doc_set set = {.part = v->scope.parts[v->part]};
	int r;

	doc_set_add_term(&set, term);
	r = set.failed ? no_memory() : doc_set_visit(&set, is_visible, v);
	doc_set_release(&set);
	return r;
}

static int sees_term(const struct scope *s, struct slice term)
{
	struct visibility v = visibility_of(s);
	int r = 0;

	for (; v.part < s->nparts && r == 0; v.part++)
		r = part_shows(&v, terms_find(s->parts[v.part], term));
	return r;
}

int member_sees_field(const struct scope *s, struct slice field)
{
	char term[MEMBER_TERM_MAX];

	return sees_term(s, member_term(field, term));
}

static int offer_key(struct visibility *v, struct slice key, struct term term,
		     member_key_fn *const fns[2], void *arg)
{
	int r = fns[0] != nullptr ? fns[0](arg, key) : 1;

	if (r > 0)
		r = part_shows(v, term);
	return r > 0 && fns[1] != nullptr ? fns[1](arg, key) : r;
}

int member_find_keys(const struct scope *s, uint64_t path, struct key_span span,
		     member_key_fn *is_wanted, member_key_fn *take, void *arg)
{
	member_key_fn *const fns[] = {is_wanted, take};
	struct visibility v = visibility_of(s);
	struct value_range range;
	int r = 0;

	for (; v.part < s->nparts && r == 0; v.part++) {
		struct part *p = s->parts[v.part];

		if (key_span_is_point(span)) {
			r = offer_key(&v, span.from,
				      value_find(p, path, span.from), fns, arg);
			continue;
		}
		for (values_open(&range, p, path, span.from, span.to);
		     r == 0 && values_remain(&range); terms_next(&range.cursor))
			if (values_key(&range.cursor).len != 0)
				r = offer_key(&v, values_key(&range.cursor),
					      range.cursor.term, fns, arg);
	}
	return r;
}

int member_visit_all(const struct scope *s, int (*fn)(void *arg, uint64_t hit),
		     void *arg)
{
	struct visibility v = visibility_of(s);
	int r = 0;

	for (; v.part < s->nparts && r == 0; v.part++) {
		const struct part *p = s->parts[v.part];

		for (uint32_t chunk = 0; chunk < p->nchunks && r == 0;
		     chunk++) {
			struct filter f;

			if (!filter_open(&f, &v.scope, v.part, chunk))
				continue;
			for (uint32_t doc = 0;
			     doc < p->chunks[chunk].docs && r == 0; doc++)
				if (filter_has(&f, doc))
					r = fn(arg, hit_of(v.part, chunk, doc));
		}
	}
	return r;
}

struct sought_member {
	const struct scope *scope;
	uint64_t path;
	int first, last; /* types of key; 0: a container will do too */
	struct buf room;
};

static int has_type(void *arg, struct slice key)
{
	const struct sought_member *m = arg;

	return *key.data >= m->first && *key.data <= m->last;
}

static int has_member(void *arg)
{
	struct sought_member *m = arg;
	struct json_values *v = m->scope->json;
	int r = member_json(m->scope, m->scope->scan->hit);

	if (r != 0)
		return r;
	return m->first == 0 ? json_values_find(v, m->path)
			     : member_visit(v, m->path, &m->room, has_type, m);
}

static int scan_for(const struct scope *s, uint64_t path, int first, int last)
{
	struct sought_member m = {s, path, first, last, {}};
	int r = scan_documents(s, NULL, has_member, &m);

	buf_release(&m.room);
	return r;
}

int member_is_seen(const struct scope *s, uint64_t path)
{
	static const char empty = SCALAR_BLANK;
	char room[WORD_MAX];
	int r;

	if (s->scan != NULL)
		return scan_for(s, path, 0, 0);
	r = sees_term(s, value_term(path, slice_str(""), room));
	return r != 0 ? r
		      : sees_term(s,
				  value_term(path, slice_of(&empty, 1), room));
}

int member_has_types(const struct scope *s, uint64_t path, int first, int last)
{
	const char from = (char)first, to = (char)(last + 1);

	if (s->scan != NULL)
		return scan_for(s, path, first, last);
	return member_find_keys(
		s, path,
		(struct key_span){slice_of(&from, 1), slice_of(&to, 1)}, NULL,
		NULL, NULL);
}

int member_resolve(const struct scope *s, struct where_word path,
		   uint64_t *hash)
{
	uint64_t literal = path_extend(PATH_ROOT, path.text, false);
	int r = path.has_quoted_names ? member_is_seen(s, literal) : 0;

	*hash = r > 0 ? literal : member_path(path);
	return MIN(r, 0);
}

int member_resolve_field(const struct scope *s, struct slice *field,
			 struct buf *room)
{
	int r;

	if (!where_quotes_a_name(*field))
		return 0;
	r = member_sees_field(s, *field);
	if (r != 0)
		return MIN(r, 0);
	for (struct slice rest = *field; rest.data != NULL;) {
		struct where_word name = where_take_name(&rest);
		size_t at = room->len;

		scalar_of_text(room, name.text, name.quote == '"');
		if (buf_failed(room))
			return no_memory();
		room->data[at] = '.'; /* in place of the key's type */
	}
	if (room->len > 1) /* an empty field would mean all members */
		*field = slice_from(buf_slice(room), 1);
	return 0;
}

static void open_text(const struct scope *s, struct slice value)
{
	json_values_open(s->json,
			 text_is_searchable(value) ? value : slice_str(""));
}

int member_json(const struct scope *s, uint64_t hit)
{
	char shown[KEY_TEXT_MAX];
	struct stored_item item;
	int r = scope_check(s);

	if (s->scan != NULL && hit == s->scan->hit) {
		if (!s->scan->is_open)
			open_text(s, s->scan->value);
		s->scan->is_open = true;
		return r;
	}
	if (r == 0)
		r = hit_item(s, hit, &item);
	if (r == KV_EDAMAGED)
		return err_set(KV_EDAMAGED, "the value of '%s' is damaged",
			       key_text(hit_key(s, hit), shown));
	if (r == 0)
		open_text(s, item.value);
	return r;
}

int member_visit(struct json_values *v, uint64_t path, struct buf *room,
		 member_key_fn *fn, void *arg)
{
	int r = 0;

	for (json_values_rewind(v); r == 0 && json_values_find(v, path);) {
		if (json_is_container(v->text))
			continue;
		room->len = 0;
		scalar_of_json(room, v->text);
		r = buf_failed(room) ? no_memory() : fn(arg, buf_slice(room));
	}
	return r;
}

int member_read(const struct scope *s, uint64_t hit, uint64_t path,
		struct buf *room, member_key_fn *fn, void *arg)
{
	int r = member_json(s, hit);

	return r != 0 ? r : member_visit(s->json, path, room, fn, arg);
}

/* A block of the dictionary can only be decoded forwards. */
struct block {
	unsigned n;
	struct block_value {
		struct term term;
		size_t len;
		char key[WORD_MAX - VALUE_PREFIX];
	} values[TERMS_PER_BLOCK];
};

static void read_block(struct block *b, struct term_cursor *c, uint32_t block,
		       struct slice prefix)
{
	b->n = 0;
	for (terms_seek_block(c, c->part, block);
	     c->valid && c->block == block + 1 && b->n < TERMS_PER_BLOCK;
	     terms_next(c)) {
		struct slice key = values_key(c);

		if (key.len == 0 || *key.data == SCALAR_END ||
		    !slice_has_prefix(c->text, prefix))
			continue;
		b->values[b->n].term = c->term;
		b->values[b->n].len = key.len;
		memcpy(b->values[b->n++].key, key.data, key.len);
	}
}

int member_walk(const struct scope *s, struct value_range *all, uint64_t path,
		bool descending, member_term_fn *fn, void *arg)
{
	uint32_t first = all->first_block, last = all->last_block;
	char room[WORD_MAX];
	struct slice prefix = value_term(path, slice_str(""), room);
	struct block b;
	int r = 0;

	if (!values_remain(all) || last < first)
		return 0;
	for (uint64_t i = 0; i <= last - first && r == 0; i++) {
		read_block(&b, &all->cursor,
			   (uint32_t)(descending ? last - i : first + i),
			   prefix);
		r = part_is_damaged(all->cursor.part) ? KV_EDAMAGED
						      : scope_check(s);
		for (unsigned j = 0; j < b.n && r == 0; j++) {
			const struct block_value *v =
				&b.values[descending ? b.n - 1 - j : j];

			r = fn(arg, slice_of(v->key, v->len), v->term);
		}
	}
	return r;
}
