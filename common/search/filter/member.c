/*
 * member.c - see member.h.
 */
#include "search/filter/member.h"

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

int member_read(const struct scope *s, uint64_t hit, uint64_t path,
		struct buf *room, member_key_fn *fn, void *arg)
{
	char shown[KEY_TEXT_MAX];
	struct stored_item item;
	struct json_values v;
	int r = scope_check(s);

	if (r == 0)
		r = hit_item(s, hit, &item);
	if (r == KV_EDAMAGED)
		return err_set(KV_EDAMAGED, "the value of '%s' is damaged",
			       key_text(hit_key(s, hit), shown));
	if (r != 0 || !json_scan_valid(item.value) || !text_is_utf8(item.value))
		return r;
	for (json_values_begin(&v, item.value);
	     r == 0 && json_values_next(&v);) {
		if (v.path != path || json_is_container(v.text))
			continue;
		room->len = 0;
		scalar_of_json(room, v.text);
		r = buf_failed(room) ? no_memory() : fn(arg, buf_slice(room));
	}
	return r;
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

		if (key.len == 0 || !slice_has_prefix(c->text, prefix))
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
