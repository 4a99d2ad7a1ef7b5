/*
 * power_model.c - see power_model.h.
 */
#include "check/power/power_model.h"

#include "base/err.h"
#include "check/power/power_collection.h"
#include "exec/exec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

int model_init(struct model *m)
{
	*m = (struct model){.cap = 64};
	m->v = calloc(m->cap, sizeof(*m->v));
	if (m->v == NULL)
		return err_set(KV_ENOMEM, "out of memory for a model");
	m->n = 1;
	return 0;
}

void model_release(struct model *m)
{
	free(m->v);
	*m = (struct model){0};
}

void model_key(unsigned key, char text[MODEL_KEY_MAX])
{
	snprintf(text, MODEL_KEY_MAX, "%c-%02u", 'a' + (char)(key % 3), key);
}

static bool key_number(struct slice name, unsigned *key)
{
	char text[MODEL_KEY_MAX];

	if (name.len != 4)
		return false;
	*key = (unsigned)((name.data[2] - '0') * 10 + name.data[3] - '0');
	if (*key >= MODEL_KEYS)
		return false;
	model_key(*key, text);
	return slice_eq(name, slice_str(text));
}

uint64_t model_hash(struct slice value)
{
	uint64_t h = XXH3_64bits(value.data, value.len);

	return h != 0 ? h : 1;
}

struct model_state *model_next(struct model *m)
{
	if (m->n == m->cap) {
		void *v = reallocarray(m->v, m->cap * 2, sizeof(*m->v));

		if (v == NULL)
			return NULL;
		m->v = v;
		m->cap *= 2;
	}
	m->v[m->n] = m->v[m->n - 1];
	return &m->v[m->n++];
}

void model_take_back(struct model *m, uint64_t last)
{
	while (m->n > m->acked + 1 && m->v[m->n - 1].seq > last)
		m->n--;
}

void model_ack(struct model *m, uint64_t durable)
{
	while (m->acked + 1 < m->n && m->v[m->acked + 1].seq <= durable)
		m->acked++;
}

struct reading {
	struct txn_call call; /* first */
	struct txn *txn;
	struct model_state *found;
};

static bool read_item(void *arg, struct slice name)
{
	struct reading *r = arg;
	struct txn *t = r->txn;
	const char *wrong = NULL;
	struct item item;
	unsigned key;

	txn_here(t, &item);
	if (!key_number(name, &key))
		wrong = "was never written";
	else if (r->found->value[key] != 0)
		wrong = "occurs twice";
	else if (item.damaged)
		wrong = "is damaged";
	if (wrong != NULL)
		t->failed = err_set(KV_EDAMAGED, "the key '%.*s' %s",
				    (int)name.len, name.data, wrong);
	else
		r->found->value[key] = item.typed ? collection_hash(t, &item)
						  : model_hash(item.value);
	return t->failed == 0;
}

static int read_all(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct reading *r = (struct reading *)call;

	(void)out;
	r->txn = t;
	return txn_scan(t, &(struct range){0}, slice_of(NULL, 0), read_item, r);
}

int model_read(struct store *s, struct model_state *found)
{
	struct reading r = {
		.call = {.run = read_all, .traits.reads_only = true},
		.found = found};
	struct buf out = {0};
	struct reply reply;

	*found = (struct model_state){0};
	store_execute(s,
		      &(struct request){
			      .op = OP_COMMAND, .call = &r.call, .out = &out},
		      &reply);
	return reply.code == 0 ? 0 : KV_EDAMAGED;
}

static bool same(const struct model_state *a, const struct model_state *b)
{
	return memcmp(a->value, b->value, sizeof(a->value)) == 0;
}

bool model_match(const struct model *m, const struct model_state *found,
		 size_t *which)
{
	for (size_t i = m->n; i-- > m->acked;) {
		if (same(&m->v[i], found)) {
			*which = i;
			return true;
		}
	}
	return false;
}

void model_settle(struct model *m, size_t which)
{
	m->n = which + 1;
	m->acked = which;
}

/* The write that left this value under the key; "missing" is of a write too. */
static void explain_value(const struct model *m, unsigned key, uint64_t value,
			  struct buf *out)
{
	for (size_t i = m->n; i-- > 0;) {
		bool here = m->v[i].value[key] == value;

		if (here && (i == 0 || m->v[i - 1].value[key] != value)) {
			buf_printf(out, "%s by write %zu",
				   value != 0 ? "as set" : "absent as left", i);
			return;
		}
	}
	buf_append_str(out, "a value that was never written");
}

void model_explain(const struct model *m, const struct model_state *found,
		   struct buf *out)
{
	const struct model_state *acked = &m->v[m->acked];
	char text[MODEL_KEY_MAX];

	buf_printf(out,
		   "The store matches no state from write %zu (the last "
		   "acknowledged) to write %zu.\n",
		   m->acked, m->n - 1);
	for (unsigned key = 0; key < MODEL_KEYS; key++) {
		if (found->value[key] == acked->value[key])
			continue;
		model_key(key, text);
		buf_printf(out, "  '%s' is ", text);
		explain_value(m, key, found->value[key], out);
		buf_append_str(out, "; acknowledged state: ");
		explain_value(m, key, acked->value[key], out);
		buf_append_char(out, '\n');
	}
}
