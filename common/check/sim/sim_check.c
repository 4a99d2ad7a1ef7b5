/*
 * sim_check.c - what must hold in a cluster, looked at after each step.
 *
 * Of each committed entry a hash is kept from when the first node committed it;
 * any other node must have the same one at that index, and so must the same
 * node after a crash.
 */
#include "check/sim/sim_impl.h"

#include "base/err.h"
#include "check/sim/sim_documents.h"
#include "exec/exec.h"
#include "raft/raft_wire.h"
#include "segment/format.h"
#include "segment/prefix_tombstone.h"
#include "store/secondary.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

/*
 * What the committed entries of a simulated cluster come to.
 *
 * Each entry is applied once, when the first node has committed it, to a plain
 * list of keys. Nothing of the store's own way of applying is used, so that its
 * errors show when a node that is at the same index holds something else.
 */

uint64_t sim_hash(struct slice s)
{
	return XXH64(s.data, s.len, 1) | 1;
}

static uint64_t state_hash(struct slice value, uint64_t version,
			   uint64_t expires_ms)
{
	const uint64_t numbers[] = {version, expires_ms};

	return XXH64(value.data, value.len,
		     XXH64(numbers, sizeof(numbers), 0)) |
	       1;
}

/* ---- entries ---- */

struct sim_live *sim_model_find(struct sim_model *m, struct slice key)
{
	size_t low = 0, high = m->nlive, middle;
	struct sim_live *made;
	int c;

	while (low < high) {
		middle = low + (high - low) / 2;
		c = slice_cmp(buf_slice(&m->live[middle].key), key);
		if (c == 0)
			return &m->live[middle];
		if (c < 0)
			low = middle + 1;
		else
			high = middle;
	}
	m->live =
		sim_grow(m->live, &m->live_cap, m->nlive + 1, sizeof(*m->live));
	made = &m->live[low];
	memmove(made + 1, made, (m->nlive++ - low) * sizeof(*made));
	*made = (struct sim_live){0};
	buf_append_slice(&made->key, key);
	if (buf_failed(&made->key))
		abort();
	return made;
}

void sim_model_add(struct sim_model *m, const struct sim_fact *fact)
{
	m->facts = sim_grow(m->facts, &m->facts_cap, m->nfacts + 1,
			    sizeof(*m->facts));
	m->facts[m->nfacts++] = *fact;
}

const struct sim_fact *sim_model_fact(const struct sim_model *m, uint64_t index,
				      uint64_t key)
{
	for (size_t i = m->nfacts; i-- > 0;)
		if (m->facts[i].index == index && m->facts[i].key == key)
			return &m->facts[i];
	return NULL;
}

/* No two writes of the clients write the same, so it is one that was carried
 * out twice. */
static void check_once(struct sim_net *net, const struct sim_fact *fact,
		       const struct stored_item *item)
{
	const struct sim_model *m = &net->model;

	for (size_t i = m->nfacts; i-- > 0;)
		if (m->facts[i].value == fact->value &&
		    m->facts[i].key == fact->key)
			sim_break(net,
				  "entries %llu and %llu both set %.*s=%.*s",
				  (unsigned long long)m->facts[i].index,
				  (unsigned long long)fact->index,
				  (int)item->key.len, item->key.data,
				  (int)item->value.len, item->value.data);
}

/* Nodes differ in how they store a value. */
static void make_plain(struct sim_net *net, struct stored_item *item)
{
	struct sim_model *m = &net->model;

	if (item->flags & ITEM_COMPRESSED &&
	    item_decompress(&m->decompressor, &m->dictionaries, item, NULL) !=
		    0 &&
	    !m->unknown)
		sim_break(net, "the log has %s", err_text());
}

static void apply_item(struct sim_net *net, uint64_t index,
		       const struct stored_item *item)
{
	bool gone = (item->flags & ITEM_TOMBSTONE) != 0;
	struct sim_model *m = &net->model;
	struct sim_fact fact = {
		.index = index,
		.key = sim_hash(item->key),
		.value = gone ? 0 : sim_hash(item->value),
	};

	sim_log(net, "entry %llu is committed: %.*s=%.*s",
		(unsigned long long)index, (int)item->key.len, item->key.data,
		key_is_system(item->key) ? 0 : (int)item->value.len,
		item->value.data);
	for (size_t i = 0; i < m->nlive && is_prefix_tombstone(item->key); i++)
		if (prefix_covers(tombstone_prefix(item->key),
				  buf_slice(&m->live[i].key)))
			m->live[i].hash = 0;
	sim_model_find(m, item->key)->hash =
		gone ? 0 : state_hash(item->value, index, item->expires_ms);
	if (key_is_system(item->key))
		return;
	/* The head of a collection may return to an earlier state, and the
	 * writer of documents repeats itself. */
	if (net->options.unique_values && !gone &&
	    !(item->flags & ITEM_TYPED) &&
	    !slice_has_prefix(item->key, slice_str(SIM_DOCUMENT_PREFIX)))
		check_once(net, &fact, item);
	sim_model_add(m, &fact);
}

static void sim_model_apply(struct sim_net *net, uint64_t index,
			    const struct store_log_entry *e)
{
	struct sim_model *m = &net->model;
	const char *at = e->items.data;
	size_t left = e->items.len;
	struct stored_item item;

	if (index != m->index + 1)
		m->unknown = true;
	if (e->count == 0)
		sim_log(net, "entry %llu is committed: nothing",
			(unsigned long long)index);
	m->index = index;
	for (uint32_t i = 0; i < e->count; i++) {
		/* store_log_entry_next() has checked it. */
		if (!item_decode(at, left, &item))
			abort();
		make_plain(net, &item);
		if (!key_is_dictionary(item.key))
			apply_item(net, index, &item);
		else if (dictionary_key_id(item.key) != 0)
			m->unknown |= dictionaries_add(&m->dictionaries,
						       item.value) != 0;
		at += item.size;
		left -= item.size;
	}
}

void sim_model_release(struct sim_model *m)
{
	for (size_t i = 0; i < m->nlive; i++)
		buf_release(&m->live[i].key);
	free(m->live);
	free(m->facts);
	dictionaries_keep(&m->dictionaries, 0);
	decompressor_release(&m->decompressor);
}

bool sim_was_written(const struct sim_net *net, struct slice key,
		     struct slice value, uint64_t version)
{
	const struct sim_model *m = &net->model;
	const struct sim_fact *fact;

	if (m->unknown || (version > m->index && version <= net->unread))
		return true;
	fact = sim_model_fact(m, version, sim_hash(key));
	return fact != NULL && fact->value == sim_hash(value);
}

/* ---- stores ---- */

static const struct sim_live *next_live(const struct sim_model *m, size_t *at)
{
	while (*at < m->nlive && m->live[*at].hash == 0)
		++*at;
	return *at < m->nlive ? &m->live[(*at)++] : NULL;
}

static void compare(struct sim_node *n, struct slice items)
{
	size_t at = 0;
	const struct sim_live *live = next_live(&n->net->model, &at);
	struct stored_item item;

	for (; items.len != 0; live = next_live(&n->net->model, &at)) {
		if (!item_decode(items.data, items.len, &item)) {
			sim_break(n->net, "%s has a corrupt snapshot", n->name);
			return;
		}
		if (key_is_dictionary(item.key)) {
			items = slice_from(items, item.size);
			at -= live != NULL;
			continue;
		}
		make_plain(n->net, &item);
		if (live != NULL &&
		    slice_cmp(buf_slice(&live->key), item.key) < 0)
			break;
		if (live == NULL ||
		    !slice_eq(buf_slice(&live->key), item.key) ||
		    live->hash != state_hash(item.value, item.version,
					     item.expires_ms)) {
			sim_break(n->net,
				  "%s has a value of '%.*s' that does not "
				  "match the log up to entry %llu",
				  n->name, (int)item.key.len, item.key.data,
				  (unsigned long long)n->net->model.index);
			return;
		}
		items.data += item.size;
		items.len -= item.size;
	}
	if (live != NULL)
		sim_break(n->net, "%s lacks '%.*s' after entry %llu", n->name,
			  (int)live->key.len, live->key.data,
			  (unsigned long long)n->net->model.index);
}

static void audit(struct sim_node *n)
{
	struct store_snapshot *snap;
	uint64_t index, term;
	bool done = false;
	struct buf items;
	int r = 0;

	sim_current = n;
	/* Others may be reading as many as there can be. */
	if (store_snapshot_begin(sim_log_of(n), &snap, &index, &term) != 0)
		return;
	buf_init(&items);
	while (r == 0 && !done)
		r = store_snapshot_next(sim_log_of(n), snap, SIZE_MAX, &items,
					&done);
	store_snapshot_end(sim_log_of(n), snap);
	if (r == KV_EDAMAGED || r == KV_ENOTFOUND) {
		buf_release(&items); /* until it has healed */
		return;
	}
	if (r != 0)
		sim_break(n->net, "%s cannot be read: %s", n->name, err_text());
	else if (index == n->net->model.index)
		compare(n, buf_slice(&items));
	buf_release(&items);
}

void sim_audit(struct sim_net *net)
{
	for (unsigned i = 1; i <= net->options.nodes; i++) {
		struct sim_node *n = &net->nodes[i];

		if (n->up && sim_log_of(n) != NULL &&
		    !store_is_in_steps(sim_log_of(n)) && !net->model.unknown &&
		    net->model.index != 0 &&
		    store_log_committed(sim_log_of(n)) == net->model.index)
			audit(n);
	}
}

/* ---- checks ---- */

#define READ_MAX ((size_t)1 << 16)

void sim_break(struct sim_net *net, const char *fmt, ...)
{
	va_list ap;

	if (net->broken[0] != '\0')
		return;
	va_start(ap, fmt);
	vsnprintf(net->broken, sizeof(net->broken), fmt, ap);
	va_end(ap);
}

const char *sim_broken(const struct sim_net *net)
{
	return net->broken[0] != '\0' ? net->broken : NULL;
}

void *sim_grow(void *list, size_t *cap, size_t need, size_t size)
{
	if (need <= *cap)
		return list;
	*cap = need * 2 + 64;
	list = realloc(list, *cap * size);
	if (list == NULL)
		abort(); /* a simulation without memory says nothing */
	return list;
}

void *sim_new(size_t size)
{
	void *memory = calloc(1, size);

	if (memory == NULL)
		abort();
	return memory;
}

/* ---- leaders ---- */

/* Whoever leads has what was committed in earlier terms. An entry of an earlier
 * term may be committed only after this one: who was elected before, and hears
 * of it late, need not have it. */
static void check_complete(struct sim_net *net, const struct sim_node *n,
			   uint64_t term)
{
	uint64_t index = net->ncommitted, has = 0;

	while (index != 0 && (net->committed[index - 1].hash == 0 ||
			      net->committed[index - 1].commit_term >= term))
		index--;
	if (index == 0 || index < store_log_first(sim_log_of(n)))
		return;
	if (store_log_term(sim_log_of(n), index, &has) != 0 ||
	    has != net->committed[index - 1].term)
		sim_break(net,
			  "n%u is leader in term %llu but lacks committed "
			  "entry %llu",
			  n->number, (unsigned long long)term,
			  (unsigned long long)index);
}

static void check_leader(struct sim_net *net, const struct sim_node *n)
{
	struct raft_status status;

	if (!primary_leads(n->primary))
		return;
	raft_status(primary_core(n->primary), &status);
	if (status.role != RAFT_LEADER)
		return;
	for (size_t i = net->nleaders; i-- > 0;) {
		if (net->leaders[i].term != status.term)
			continue;
		if (net->leaders[i].node != n->number)
			sim_break(net,
				  "n%u and n%u were both leader in term %llu",
				  net->leaders[i].node, n->number,
				  (unsigned long long)status.term);
		return;
	}
	net->leaders = sim_grow(net->leaders, &net->leaders_cap,
				net->nleaders + 1, sizeof(*net->leaders));
	net->leaders[net->nleaders++] =
		(struct sim_reign){status.term, n->number};
	sim_mark(net, status.term, n->number);
	check_complete(net, n, status.term);
}

/* ---- entries ---- */

static void check_entry(struct sim_net *net, const struct sim_node *n,
			uint64_t index, const struct store_log_entry *e)
{
	uint64_t hash = XXH64(e->items.data, e->items.len, e->term) | 1;
	size_t before = net->ncommitted;
	struct raft_status status;

	if (index > before) {
		net->committed = sim_grow(net->committed, &net->committed_cap,
					  index, sizeof(*net->committed));
		memset(net->committed + before, 0,
		       (index - before) * sizeof(*net->committed));
		net->ncommitted = index;
		sim_model_apply(net, index, e);
	}
	/* One that nobody was seen to commit: all jumped over it. */
	if (net->committed[index - 1].hash == 0) {
		raft_status(primary_core(n->primary), &status);
		net->committed[index - 1] =
			(struct sim_entry){hash, e->term, status.term};
	}
	if (net->committed[index - 1].hash != hash)
		sim_break(net,
			  "n%u has an entry %llu that differs from the "
			  "committed one",
			  n->number, (unsigned long long)index);
}

static void check_commits(struct sim_net *net, struct sim_node *n)
{
	struct store *log = sim_log_of(n);
	uint64_t committed = store_log_committed(log);
	uint64_t first = store_log_first(log), got;
	struct store_log_entry entry;
	struct slice bytes;
	struct buf buf;

	if (n->log_id != store_id(log)) {
		n->log_id = store_id(log); /* another one took its place */
		n->committed = 0;
	}
	if (committed == n->committed)
		return;
	if (committed < n->committed)
		sim_break(net, "n%u rolled back committed entry %llu",
			  n->number, (unsigned long long)n->committed);
	if (n->committed + 1 < first)
		n->committed = first - 1;
	buf_init(&buf);
	while (n->committed < committed && net->broken[0] == '\0') {
		int r;

		buf_clear(&buf);
		r = store_log_read(log, n->committed + 1, committed, READ_MAX,
				   &buf, &got);
		if (r == KV_EDAMAGED && n->committed < net->ncommitted &&
		    n->committed < store_log_skipped(log)) {
			n->committed++;
			continue;
		}
		if (r == KV_EDAMAGED) { /* until it has healed */
			if (net->unread < committed)
				net->unread = committed;
			break;
		}
		if (r != 0) {
			sim_break(net, "n%u cannot read entry %llu: %s",
				  n->number,
				  (unsigned long long)n->committed + 1,
				  err_text());
			break;
		}
		bytes = buf_slice(&buf);
		while (n->committed < got) {
			if (store_log_entry_next(&bytes, &entry) != 0) {
				sim_break(net, "n%u read corrupt data",
					  n->number);
				break;
			}
			check_entry(net, n, ++n->committed, &entry);
		}
	}
	buf_release(&buf);
}

void sim_check(struct sim_net *net)
{
	for (unsigned i = 1; i <= net->options.nodes; i++) {
		struct sim_node *n = &net->nodes[i];

		if (!n->up || sim_log_of(n) == NULL || n->volume != NULL)
			continue;
		if (!n->touched && primary_is_lost(n->primary))
			sim_break(net,
				  "n%u reports data loss although its disk is "
				  "intact",
				  n->number);
		check_leader(net, n);
		check_commits(net, n);
	}
}

/* ---- state ---- */

uint64_t sim_digest(struct sim_net *net, unsigned node)
{
	return sim_digest_of(net, node, "");
}

uint64_t sim_digest_of(struct sim_net *net, unsigned node, const char *prefix)
{
	struct sim_node *n = &net->nodes[node];
	struct buf cursor;
	struct reply reply;
	struct request req = {.op = OP_SCAN, .range.prefix = slice_str(prefix)};
	XXH64_hash_t hash = 0;

	sim_current = n;
	buf_init(&cursor);
	do {
		req.cursor = buf_slice(&cursor);
		store_execute(n->hub->store, &req, &reply);
		for (size_t i = 0; i < reply.nitems; i++) {
			const struct item *item = &reply.items[i];

			hash = XXH64(item->key.data, item->key.len, hash);
			hash = XXH64(item->value.data, item->value.len, hash);
			hash = XXH64(&item->version, sizeof(item->version),
				     hash);
		}
		buf_clear(&cursor);
		buf_append_slice(&cursor, reply.cursor);
	} while (reply.code == 0 && cursor.len != 0);
	buf_release(&cursor);
	return hash;
}

/*
 * What a node of a simulated cluster tells others of its term, its vote and its
 * disk, and whether it keeps to it.
 *
 * Every message is looked at as it is sent. Votes are remembered for ever and
 * by the node's id and directory id, so that one who forgot, for whatever
 * reason, is found when it votes again. One that lost its disk has another
 * directory id, and may vote; should that vote count, there are two leaders in
 * a term or one who lacks something (see above).
 */

static void check_vote(struct sim_net *net, const struct raft_message *m,
		       uint64_t candidate)
{
	for (size_t i = net->nvotes; i-- > 0;) {
		const struct sim_vote *v = &net->votes[i];

		if (v->term != m->term || v->voter != m->from ||
		    v->dir_id != m->dir_id)
			continue;
		if (v->candidate != candidate)
			sim_break(net, "a node voted twice in term %llu",
				  (unsigned long long)m->term);
		return;
	}
	net->votes = sim_grow(net->votes, &net->votes_cap, net->nvotes + 1,
			      sizeof(*net->votes));
	net->votes[net->nvotes++] = (struct sim_vote){
		.term = m->term,
		.voter = m->from,
		.dir_id = m->dir_id,
		.candidate = candidate,
	};
}

/* Whom the sender says that it voted for; 0: it does not say. */
static uint64_t vote_in(const struct raft_message *m)
{
	if (m->kind == RAFT_VOTE)
		return m->from;
	return m->kind == RAFT_VOTE_REPLY && !m->refused ? m->to : 0;
}

static void note(struct sim_node *n, const struct raft_message *m)
{
	uint64_t vote = vote_in(m);

	if (n->told_id != m->from || m->term > n->told_term) {
		n->told_id = m->from;
		n->told_term = m->term;
		n->told_vote = 0;
	} else if (m->term < n->told_term) {
		sim_break(n->net, "%s went back from term %llu to %llu",
			  n->name, (unsigned long long)n->told_term,
			  (unsigned long long)m->term);
	}
	if (vote == 0)
		return;
	n->told_vote = vote;
	check_vote(n->net, m, vote);
}

static void check_acknowledgement(struct sim_node *n,
				  const struct raft_message *m)
{
	if (sim_log_of(n) != NULL && m->index > store_durable(sim_log_of(n)))
		sim_break(
			n->net,
			"%s acknowledged entry %llu, but has only %llu on disk",
			n->name, (unsigned long long)m->index,
			(unsigned long long)store_durable(sim_log_of(n)));
}

void sim_promise(struct sim_node *from, struct slice frame)
{
	struct raft_message m;
	struct frame f;

	if (!frame_read(frame, &f) || f.kind != FRAME_RAFT ||
	    raft_wire_get(&f.body, &m) != 0)
		return;
	/* These ask what would be. */
	if (m.kind == RAFT_PREVOTE || m.kind == RAFT_PREVOTE_REPLY)
		return;
	note(from, &m);
	if (m.kind == RAFT_APPEND_REPLY && !m.refused)
		check_acknowledgement(from, &m);
}

bool sim_knows_better(const struct sim_net *net, unsigned other, unsigned node)
{
	const struct sim_node *a = &net->nodes[other], *b = &net->nodes[node];
	struct peer_hello of_a, of_b;

	/* One that was removed is not talked to, and does no harm. */
	if (!a->up || a->paused || a == b ||
	    members_find_name(primary_members(a->primary), b->name) == NULL)
		return false;
	replica_hello(a->replica, b->name, &of_a);
	replica_hello(b->replica, a->name, &of_b);
	/* One that keeps silent has no term to tell, and no links. */
	return of_a.term != 0 && of_a.told.id == of_b.id &&
	       of_a.told.dir_id == of_b.dir_id &&
	       (of_a.told.term > of_b.term ||
		(of_a.told.term == of_b.term &&
		 of_a.told.index > store_durable(sim_log_of(b))));
}

uint64_t sim_promised(const struct sim_net *net, unsigned node)
{
	const struct sim_node *n = &net->nodes[node];
	const struct store *log = sim_log_of(n);
	struct raft_status status;

	raft_status(primary_core(n->primary), &status);
	return status.term << 32 ^ status.vote ^
	       (log != NULL ? store_appended(log) : 0);
}

void sim_check_promises(struct sim_node *n)
{
	struct raft_status status;

	/* One that knows that it forgot something votes no more. */
	if (primary_is_lost(n->primary))
		n->told_id = 0;
	raft_status(primary_core(n->primary), &status);
	if (status.id != n->told_id)
		return;
	if (status.term < n->told_term)
		sim_break(n->net, "%s forgot term %llu", n->name,
			  (unsigned long long)n->told_term);
	else if (status.term == n->told_term && n->told_vote != 0 &&
		 status.vote != n->told_vote)
		sim_break(n->net, "%s forgot its vote in term %llu", n->name,
			  (unsigned long long)n->told_term);
}
