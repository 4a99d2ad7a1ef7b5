/*
 * primary_heal.c - what is damaged on this node's disk is taken from the
 * others.
 *
 * A question (FRAME_LACK) names an entry and keys, each as length (4) and
 * bytes. The answer (FRAME_WHOLE) has entries from that one on, as in
 * store_log.h, and items in the order of the keys, each as length (4; 0: it has
 * none that is whole) and bytes.
 *
 * One question at a time, to one node after the other, the leader first. An
 * answer has a bounded size, and there is a pause behind it, so that a disk
 * that lost much does not keep the nodes from their work. When all have been
 * asked and something is still missing, the next round begins after a while:
 * the node that has it may have been away, or it is overwritten meanwhile.
 *
 * The next node is asked when one has been silent for a while. An answer that
 * comes later is used all the same, and further ones get twice its time.
 *
 * Requests that met damage wait for the first round (primary_requests.c), and
 * are then carried out again.
 *
 * Some entries of the log nobody can do without: those that are not committed,
 * for a node that leads or acknowledges what follows; and those that are still
 * to take effect, or to be sealed. If no log has the latter any more, the node
 * gives itself up and is filled anew (see "repair" below).
 */
#include "coord/primary/primary_impl.h"

#include "base/bytes.h"
#include "base/err.h"
#include "txn/query.h"
#include "txn/txn.h"

#include <string.h>
#include <sys/param.h>

#define KEYS_MAX ((size_t)64 << 10)   /* bytes of keys in a question */
#define WHOLE_MAX ((size_t)512 << 10) /* of entries, and of items */
#define ANSWER_MS 250u		      /* until the next node is asked */
#define ANSWER_MAX_MS 30000u
#define PAUSE_MS 10u
#define AGAIN_MS 1000u

bool primary_lacks_entries(const struct primary *p)
{
	return p->store != NULL && store_log_lacks(p->store) != 0;
}

bool primary_lacks_values(const struct primary *p)
{
	return p->store != NULL && store_damaged(p->store) != 0;
}

bool primary_is_damaged(const struct primary *p)
{
	bool for_good;

	return p->state.loss != 0 || p->store == NULL || p->state.emptying ||
	       store_log_damaged(p->store) != 0 || primary_lacks_values(p) ||
	       store_may_not_open(p->store, &for_good);
}

bool primary_heals_in_vain(const struct primary *p)
{
	uint64_t entry = store_log_damaged(p->store);

	return store_damage_found(p->store) == p->heal.vain_items &&
	       (entry == 0 || entry == p->heal.vain_entry);
}

/* ---- requests that met damage ---- */

/* What was overwritten since a scan began heals no more. */
static bool heals(const struct primary *p)
{
	return (primary_lacks_values(p) || store_log_damaged(p->store) != 0) &&
	       !primary_heals_in_vain(p);
}

bool primary_is_healing(const struct primary *p)
{
	return primary_takes_part(p) && !p->store_failed &&
	       p->state.loss == 0 && heals(p);
}

bool primary_may_mend(const struct primary *p, const struct request *req,
		      const struct reply *reply)
{
	bool damaged = reply->code == KV_EDAMAGED;

	for (size_t i = 0; i < reply->nitems && reply->code == 0; i++)
		damaged = damaged || reply->items[i].damaged;
	for (size_t i = 0; op_searches(reply->op) && reply->code == 0 &&
			   reply->encoded_hits == NULL && i < reply->nhits;
	     i++)
		damaged = damaged || (reply->hits[i].text != NULL &&
				      reply->hits[i].text->damaged);
	return damaged &&
	       (p->core.leads || request_stays(req) ? heals(p)
						    : p->core.leader != 0);
}

/* ---- the question ---- */

/* The nth to be asked; NULL: there are no more. */
static const struct member *nth_peer(const struct primary *p, unsigned n)
{
	const struct members *peers = primary_peers(p);
	const struct member *leader =
		p->core.leads ? NULL : members_find(peers, p->core.leader);

	if (leader != NULL && n-- == 0)
		return leader;
	for (unsigned i = 0; i < peers->n; i++) {
		const struct member *m = &peers->list[i];

		if (m != leader && strcmp(m->name, p->options.node) != 0 &&
		    n-- == 0)
			return m;
	}
	return NULL;
}

static void put_keys(struct primary *p, struct buf *out)
{
	size_t n = store_damaged(p->store);
	char len[4];

	for (size_t i = p->heal.from; i < n && out->len < KEYS_MAX; i++) {
		struct slice key = store_damaged_key(p->store, i);

		put_le32(len, (uint32_t)key.len);
		buf_append(out, len, sizeof(len));
		buf_append_slice(out, key);
	}
}

static uint64_t answer_ms(const struct heal *h)
{
	return MIN(MAX(ANSWER_MS, 2 * h->slow_ms), ANSWER_MAX_MS);
}

/* Other traffic from that node must not keep a lost question open for ever. */
void primary_heal_hear(struct primary *p, uint64_t id)
{
	struct heal *h = &p->heal;
	const struct heal_question *q =
		&h->recent[h->question % HEAL_QUESTIONS];

	if (h->question != 0 && id == h->asked && h->answer.len == 0 &&
	    p->now < q->asked_ms + ANSWER_MAX_MS)
		h->next_ms = p->now + answer_ms(h);
}

static bool ask(struct primary *p, const struct member *to)
{
	struct heal *h = &p->heal;
	uint64_t entry = store_log_damaged(p->store);
	struct frame frame = {.kind = FRAME_LACK};
	struct buf keys;
	bool sent;

	h->question = ++h->questions;
	h->entry = entry != h->refused ? entry : 0;
	h->recent[h->question % HEAL_QUESTIONS] =
		(struct heal_question){h->question, h->entry, p->now};
	h->asked = to->id;
	h->next_ms = p->now + answer_ms(h);
	frame.lack.node = p->state.id;
	frame.lack.question = h->question;
	frame.lack.entry = h->entry;
	buf_init(&keys);
	put_keys(p, &keys);
	frame.body = buf_slice(&keys);
	sent = !buf_failed(&keys) && primary_send(p, to->id, &frame);
	buf_release(&keys);
	return sent;
}

/* ---- rounds ---- */

static void say_what_healed(struct primary *p)
{
	if (p->heal.healed != 0)
		primary_say(p,
			    "corruption on this node's disk: %llu values and "
			    "log entries were restored from other nodes",
			    (unsigned long long)p->heal.healed);
	p->heal.healed = 0;
}

/* No node that can be reached has the entry. If it has taken effect, whoever
 * lacks it gets a snapshot. */
static void do_without(struct primary *p, uint64_t entry)
{
	bool is_due = entry <= p->core.commit_to;
	int r = store_log_skip(p->store);

	if (r == 0) {
		primary_trim(p, entry + 1);
	} else if (p->core.leads && r == KV_EUNAVAILABLE) {
		primary_step_back(
			p, "a log entry is damaged and no other node has it");
		primary_pump(p);
	} else if (p->heal.gone && p->core.leads) {
		primary_resign(&p->replica);
	} else if (p->heal.gone && is_due) {
		primary_give_up(p);
	}
}

static void end_round(struct primary *p)
{
	struct heal *h = &p->heal;

	say_what_healed(p);
	if (store_log_damaged(p->store) != 0)
		do_without(p, store_log_damaged(p->store));
	h->vain_items = h->round_items;
	h->vain_entry = h->round_entry;
	h->question = 0;
	h->peer = 0;
	h->gone = false;
	h->rests = true;
	h->next_ms = p->now + AGAIN_MS;
	requests_retry(&p->requests); /* who waits gets the error */
}

/* On to the next node. */
static void pass_on(struct heal *h)
{
	h->peer++;
	h->from = 0;
	h->refused = 0;
}

void primary_heal(struct primary *p)
{
	struct heal *h = &p->heal;
	const struct member *to;

	if (h->repair.kind == FRAME_REPAIR && !primary_is_busy(p)) {
		primary_serve_repair(p, &h->repair);
		h->repair = (struct frame){0};
	}
	if (!primary_takes_part(p) || p->store_failed || p->state.loss != 0) {
		h->busy = false;
		return;
	}
	if (h->busy && p->now < h->next_ms &&
	    (!h->rests || primary_heals_in_vain(p)))
		return;
	if (h->answer.len != 0) {
		primary_heal_resume(p);
		return;
	}
	h->busy = store_log_damaged(p->store) != 0 || primary_lacks_values(p);
	if (!h->busy) {
		store_restore_lengths(p->store);
		say_what_healed(p);
		h->question = 0;
		h->peer = 0;
		h->slow_ms = 0;
		return;
	}
	if (h->rests && primary_heals_in_vain(p))
		store_rotate_damaged(p->store);
	h->rests = false;
	if (h->question != 0) /* there was no answer */
		pass_on(h);
	if (h->peer == 0) {
		h->round_items = store_damage_found(p->store);
		h->round_entry = store_log_damaged(p->store);
	}
	while ((to = nth_peer(p, h->peer)) != NULL && !ask(p, to))
		pass_on(h);
	if (to == NULL)
		end_round(p);
}

/* ---- parts of an answer ---- */

static bool take(struct slice *from, size_t n, struct slice *out)
{
	if (from->len < n)
		return false;
	*out = slice_of(from->data, n);
	from->data += n;
	from->len -= n;
	return true;
}

/* A length and so many bytes. */
static bool take_part(struct slice *from, struct slice *out)
{
	struct slice len;

	return take(from, 4, &len) && take(from, get_le32(len.data), out);
}

static size_t begin_part(struct buf *out)
{
	static const char nothing[4];

	buf_append(out, nothing, sizeof(nothing));
	return out->len;
}

static void end_part(struct buf *out, size_t begin)
{
	if (!buf_failed(out))
		put_le32(out->data + begin - 4, (uint32_t)(out->len - begin));
}

/* ---- answering ---- */

/* From where on it has entries, or will have them. */
static uint64_t first_whole(const struct primary *p)
{
	uint64_t first = store_log_first(p->store);
	uint64_t skipped = store_log_skipped(p->store);

	return first > skipped ? first : skipped + 1;
}

/* The entry that is asked for, and what follows if it is whole too. */
static void put_entries(struct primary *p, uint64_t index, struct buf *out)
{
	uint64_t last = store_appended(p->store), got;
	size_t part = begin_part(out);

	if (index == 0 || index < store_log_first(p->store) || index > last)
		return;
	if (store_log_read(p->store, index, last, WHOLE_MAX, out, &got) != 0)
		(void)store_log_read(p->store, index, index, 1, out, &got);
	end_part(out, part);
}

static void put_items(struct primary *p, struct slice keys, struct buf *out)
{
	size_t begin = out->len;
	struct slice key;

	while (out->len - begin < WHOLE_MAX && take_part(&keys, &key)) {
		size_t part = begin_part(out);

		if (store_item_bytes(p->store, key, out) == 0)
			end_part(out, part);
	}
}

void primary_serve_lack(struct primary *p, const struct frame *f)
{
	struct frame frame = {.kind = FRAME_WHOLE};
	struct buf whole;

	if (!primary_takes_part(p))
		return;
	frame.whole.question = f->lack.question;
	frame.whole.first = first_whole(p);
	buf_init(&whole);
	put_entries(p, f->lack.entry, &whole);
	put_items(p, f->body, &whole);
	frame.body = buf_slice(&whole);
	if (!buf_failed(&whole))
		(void)primary_send(p, f->lack.node, &frame);
	buf_release(&whole);
}

/* ---- being answered ---- */

static void take_entries(struct primary *p, struct slice entries)
{
	struct heal *h = &p->heal;
	int r = h->entry != 0 && entries.len != 0
			? store_log_heal(p->store, h->entry, entries)
			: KV_ENOTFOUND;

	if (r == 0)
		h->healed++;
	else
		h->refused = h->entry;
}

static void take_items(struct primary *p, struct slice items)
{
	struct slice item;

	while (take_part(&items, &item)) {
		if (item.len != 0 && store_heal(p->store, item) == 0)
			p->heal.healed++;
		else
			p->heal.from++;
	}
}

/* Whether the node that was asked may have more of what is missing. */
static bool may_have_more(const struct primary *p)
{
	uint64_t entry = store_log_damaged(p->store);

	return (entry != 0 && entry != p->heal.refused) ||
	       p->heal.from < store_damaged(p->store);
}

/* Something may have healed. */
static void go_on(struct primary *p)
{
	requests_retry(&p->requests);
	if (!p->core.held)
		primary_note_durable(p);
	primary_readers_go_on(p);
}

static void take_answer(struct primary *p, struct slice answer)
{
	struct slice rest = answer, entries;
	struct heal *h = &p->heal;

	if (!take_part(&rest, &entries))
		return;
	h->next_ms = p->now + PAUSE_MS;
	if (store_is_flushing(p->store)) {
		store_drain_flushes(p->store);
		buf_append_slice(&h->answer, answer);
		return;
	}
	take_entries(p, entries);
	h->gone = h->gone ||
		  (h->entry != 0 && entries.len == 0 && h->first > h->entry);
	take_items(p, rest);
	/* It must last before anybody counts on it. */
	if (store_sync_healed(p->store) != 0)
		return; /* flushed() is told */
	h->question = 0;
	if (!may_have_more(p))
		pass_on(h);
	go_on(p);
}

/* The round has gone on without it, and is left as it is. */
static void take_late_answer(struct primary *p, const struct heal_question *q,
			     struct slice rest)
{
	struct heal *h = &p->heal;
	uint64_t healed = h->healed;
	struct slice part;

	h->slow_ms = MAX(h->slow_ms, p->now - q->asked_ms);
	if (store_is_flushing(p->store) || !take_part(&rest, &part))
		return;
	if (q->entry != 0 && part.len != 0)
		h->healed += store_log_heal(p->store, q->entry, part) == 0;
	while (take_part(&rest, &part))
		h->healed += part.len != 0 && store_heal(p->store, part) == 0;
	if (store_sync_healed(p->store) != 0 || h->healed == healed)
		return;
	h->from = 0; /* the list of damaged keys has changed */
	go_on(p);
}

void primary_take_whole(struct primary *p, const struct frame *f)
{
	struct heal *h = &p->heal;
	const struct heal_question *q =
		&h->recent[f->whole.question % HEAL_QUESTIONS];

	if (!h->busy || q->number == 0 || q->number != f->whole.question ||
	    h->answer.len != 0 || !primary_takes_part(p) || p->store_failed)
		return;
	if (q->number != h->question) {
		take_late_answer(p, q, f->body);
		return;
	}
	h->first = f->whole.first;
	take_answer(p, f->body);
}

void primary_heal_resume(struct primary *p)
{
	struct buf answer = p->heal.answer;

	if (answer.len == 0)
		return;
	buf_init(&p->heal.answer);
	take_answer(p, buf_slice(&answer));
	buf_release(&answer);
}

/* ---- repair ---- */

/*
 * A node that cannot be trusted with what it knew, because its disk has damaged
 * it, is filled anew without an admin command.
 *
 * The leader puts a learner with a new id in its place, as "kv-cluster repair"
 * does, if the others are a majority without it. One that has lost something
 * has no vote from the moment that it knows; one that can still answer, but
 * could not start again, goes on until it is replaced.
 *
 * So is a node that has lost its directory, provided that this erases nothing.
 * Its disk may only be unmounted, so the learner is listed with the empty
 * directory, and no other is erased.
 */

#define ASK_MS 500u
/* An empty node asks only when it has run this long. By then the leader knows
 * who failed together with it. And a node that keeps crashing at startup does
 * not use up the writer numbers of a masterless cluster. */
#define EMPTY_WAIT_MS 2000u

bool primary_is_empty(const struct primary *p)
{
	if (p->store == NULL || primary_has_keys(p))
		return false;
	/* The first entry of a log is the member list. */
	if (primary_state_is_superseded(&p->state))
		return store_appended(p->store) <= 1;
	return !p->state.stored && store_appended(p->store) == 0;
}

static bool wants_repair(const struct primary *p)
{
	if (p->state.loss == PRIMARY_LOST)
		return primary_is_empty(p) &&
		       p->now >= p->started_ms + EMPTY_WAIT_MS;
	return p->state.loss == PRIMARY_DAMAGED || primary_is_crippled(p);
}

void primary_give_up(struct primary *p)
{
	if (p->state.loss != 0)
		return;
	primary_lose(p, PRIMARY_DAMAGED,
		     "the corruption on this node's disk cannot be repaired in "
		     "place");
	primary_pump(p);
}

bool primary_is_crippled(const struct primary *p)
{
	const struct primary_options *o = &p->options;
	bool for_good;

	if (p->state.loss != 0 || !primary_takes_part(p) || p->store_failed)
		return false;
	return (store_may_not_open(p->store, &for_good) && for_good) ||
	       (o->is_crippled != NULL && o->is_crippled(o->arg));
}

/* That it has been heard shows when it is addressed by a new id. It knows no
 * leader if its own term is higher, as after a failed election. */
void primary_ask_repair(struct primary *p)
{
	const struct members *members = primary_peers(p);
	struct frame frame = {
		.kind = FRAME_REPAIR,
		.repair = {.node = p->state.id, .dir_id = p->state.dir_id},
	};

	if (p->phase == PRIMARY_DEAD || p->now < p->heal.asked_ms + ASK_MS)
		return;
	p->heal.asked_ms = p->now;
	if (!wants_repair(p))
		return;
	if (p->core.leads) {
		primary_resign(&p->replica); /* another leader has to do it */
	} else if (p->core.leader != 0) {
		(void)primary_send(p, p->core.leader, &frame);
	} else {
		for (unsigned i = 0; i < members->n; i++)
			if (members->list[i].id != p->state.id)
				(void)primary_send(p, members->list[i].id,
						   &frame);
	}
}

static bool can_go_on_without(const struct primary *p, uint64_t id)
{
	unsigned voters = 0, active = 0;
	struct raft_status status;

	raft_status(p->core.raft, &status);
	for (unsigned i = 0; i < status.npeers; i++) {
		const struct raft_peer_status *peer = &status.peers[i];

		if (!peer->voter || peer->id == id)
			continue;
		voters++;
		active += peer->active;
	}
	return active > voters / 2;
}

void primary_serve_repair(struct primary *p, const struct frame *f)
{
	const struct member *m;
	struct member hurt;
	uint64_t dir_id;
	bool lost;

	if (!p->core.leads || !primary_takes_part(p) ||
	    admin_takes_out(&p->admin, f->repair.node))
		return;
	if (primary_is_busy(p)) { /* it may be so each time that it is asked */
		p->heal.repair = *f;
		return;
	}
	m = members_find(primary_members(p), f->repair.node);
	if (m == NULL || m->id == p->state.id ||
	    (f->kind == FRAME_CRAMPED && !primary_may_erase(p, m, f)) ||
	    !can_go_on_without(p, m->id))
		return;
	lost = primary_has_lost(p, m->id);
	dir_id =
		lost ? primary_handshake(p, m->name)->member.dir_id : m->dir_id;
	if (dir_id != 0 && dir_id != f->repair.dir_id)
		return;
	hurt = *m;
	/* If not now, it asks again. */
	if (primary_replace(p, &hurt, lost || !m->voter ? dir_id : 0) == 0)
		primary_say(
			p, "'%s' %s: resynchronising it from a snapshot",
			hurt.name,
			f->kind == FRAME_CRAMPED
				? "has no room for a snapshot beside its store"
			: lost ? "has lost its data"
			       : "has corrupt data on its disk");
	primary_pump(p);
}
