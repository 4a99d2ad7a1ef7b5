/*
 * primary_survivor.c - stops the nodes that a survivor has left out, and keeps
 * the writes that it lacks.
 *
 * Those nodes still have a majority by their own list. So every member of the
 * survivor's cluster refuses their handshakes, which expels them. A node that
 * starts gives no vote before it has had time for that: primary_hears_out().
 *
 * A node that is made the survivor logs its last write. The nodes that it has
 * left out may have later ones, which the cluster had acknowledged. Adding such
 * a node would erase them, so the leader tells each learner where the survivor
 * began, and the learner refuses if it has more.
 *
 * A masterless survivor may also lack older writes than its last one. So there
 * a learner refuses unless it has the same keys in the same versions.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "store/register.h"

#include <xxhash.h>

/* A log that reaches a later term than the peer's has the entry that added the
 * peer. So even a follower that lags can tell that it is a member no more. */
bool primary_has_left_out(const struct primary *p,
			  const struct peer_hello *hello)
{
	uint64_t term = p->state.term;

	if (hello->term == 0 || !member_id_is_of(hello->id, hello->name) ||
	    !primary_list_is_logged(p) ||
	    primary_state_is_superseded(&p->state))
		return false;
	if (!p->state.alone &&
	    store_log_term(p->store, store_appended(p->store), &term) != 0)
		return false;
	for (unsigned i = 0; i < p->members.nknown; i++) {
		const struct member *m = members_find_name(
			&p->members.known[i].list, hello->name);

		/* It is a member, or needs the link to become that one. */
		if (m != NULL &&
		    (m->id == hello->id || !m->voter || !hello->is_voter))
			return false;
	}
	return term > hello->term + (SURVIVOR_TERMS / 2);
}

/* Only a survivor is a voter under its old ID with another directory. It does
 * not refuse a node that it is adding, so that node must recognise it. */
void primary_notice_survivor(struct primary *p, const struct peer_hello *hello)
{
	const struct member *m = members_find(primary_members(p), hello->id);

	if (m != NULL && m->voter && hello->is_voter &&
	    m->dir_id != hello->dir_id &&
	    hello->term > p->state.term + (SURVIVOR_TERMS / 2))
		primary_note_removal(p, hello->term);
}

struct last_write primary_write_at(const struct store *s, bool masterless,
				   uint64_t entry)
{
	struct last_write w = {.index = entry};

	if (masterless)
		w.index = store_register_highest(s);
	else if (store_log_term(s, entry, &w.term) != 0)
		w = (struct last_write){0};
	return w;
}

struct last_write primary_last_write(const struct primary *p)
{
	const struct primary_options *o = &p->options;
	uint64_t last = store_appended(p->store), term, before;

	while (last > 1 && store_log_term(p->store, last, &term) == 0 &&
	       store_log_term(p->store, last - 1, &before) == 0 &&
	       before != term)
		last--;
	return primary_write_at(o->masterless ? o->data(o->arg) : p->store,
				o->masterless, last);
}

struct last_write primary_survivor(const struct primary *p)
{
	struct slice text;

	if (store_system_get(p->store, slice_str(SURVIVOR_KEY), &text) != 0)
		return (struct last_write){0};
	return last_write_parse(text);
}

static bool add_to_sum(void *sum, const struct register_item *item)
{
	if (!item->deleted)
		*(uint64_t *)sum += XXH3_64bits_withSeed(
			item->key.data, item->key.len, item->tag);
	return true;
}

/* It reads all keys in one step, but only once in a recovery. 0: not known. */
static uint64_t sum_keys(const struct primary *p)
{
	uint64_t sum = 0;

	return p->options.masterless &&
			       store_register_walk(
				       p->options.data(p->options.arg),
				       &(struct range){0}, slice_str(""),
				       add_to_sum, &sum) == 0
		       ? sum | 1
		       : 0;
}

int primary_record_survival(struct primary *p)
{
	struct change c = {.key = slice_str(SURVIVOR_KEY)};
	struct last_write w = primary_last_write(p);
	struct buf text = {0};
	int r;

	w.sum = sum_keys(p);
	last_write_format(w, &text);
	c.value = buf_slice(&text);
	r = buf_failed(&text) ? err_no_memory("the log")
			      : store_log_propose(p->store, &c, 1);
	buf_release(&text);
	return r;
}

void primary_send_survivor(struct primary *p, const struct member *learner)
{
	struct last_write w = primary_survivor(p);

	(void)primary_send(p, learner->id,
			   &(struct frame){
				   .kind = FRAME_SURVIVOR,
				   .survivor = {w.term, w.index, w.sum},
			   });
}

void primary_take_survivor(struct primary *p, const struct frame *f)
{
	p->members.survivor = (struct last_write){
		f->survivor.term, f->survivor.index, f->survivor.sum};
	p->members.survivor_ms = p->now;
}

static bool has_newer_writes(const struct primary *p)
{
	struct last_write known = primary_survivor(p);
	struct last_write survivor = p->members.survivor;

	if (!primary_has_keys(p) || survivor.sum == 0)
		return last_write_is_lost(primary_last_write(p), known,
					  survivor);
	return last_write_is_before(known, survivor) &&
	       sum_keys(p) != survivor.sum;
}

bool primary_may_be_erased(struct primary *p, const struct raft_message *m)
{
	struct membership *own = &p->members;

	if (m->term <= p->state.term + (SURVIVOR_TERMS / 2))
		return true;
	/* The leader repeats its message. */
	if (own->has_newer_writes || own->survivor_ms == 0 ||
	    p->now > own->survivor_ms + HEALTH_VALID_MS)
		return false;
	own->has_newer_writes = has_newer_writes(p);
	if (own->has_newer_writes)
		primary_say(
			p, "this node may have writes that the survivor lacks, "
			   "so it is not erased: to add it, restart it "
			   "with an empty directory");
	return !own->has_newer_writes;
}
