/*
 * primary_survivor.c - keeps the writes that a survivor lacks.
 *
 * A node that is made the survivor logs its last write. The nodes that it has
 * left out may have later ones, which the cluster had acknowledged. Adding such
 * a node would erase them, so the leader tells each learner where the survivor
 * began, and the learner refuses if it has more.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "store/register.h"

struct last_write primary_write_at(const struct store *s, bool masterless,
				   uint64_t entry)
{
	struct last_write w = {0, entry};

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

int primary_record_survival(struct primary *p)
{
	struct change c = {.key = slice_str(SURVIVOR_KEY)};
	struct buf text = {0};
	int r;

	last_write_format(primary_last_write(p), &text);
	c.value = buf_slice(&text);
	r = buf_failed(&text) ? err_no_memory("the log")
			      : store_log_propose(p->store, &c, 1);
	buf_release(&text);
	return r;
}

static bool knows_survivors(const struct handshake *met)
{
	return met != NULL && met->protocol >= PROTOCOL_SURVIVOR;
}

void primary_send_survivor(struct primary *p, const struct member *learner)
{
	struct last_write w = primary_survivor(p);

	if (knows_survivors(primary_handshake(p, learner->name)))
		(void)primary_send(p, learner->id,
				   &(struct frame){
					   .kind = FRAME_SURVIVOR,
					   .survivor = {w.term, w.index},
				   });
}

void primary_take_survivor(struct primary *p, const struct frame *f)
{
	p->members.survivor =
		(struct last_write){f->survivor.term, f->survivor.index};
	p->members.survivor_ms = p->now;
}

bool primary_may_be_erased(struct primary *p, const struct raft_message *m)
{
	struct membership *own = &p->members;
	bool had_newer_writes = own->has_newer_writes;

	if (m->term <= p->state.term + (SURVIVOR_TERMS / 2) ||
	    !knows_survivors(primary_handshake_of(p, m->from)))
		return true;
	/* The leader repeats its message. */
	if (own->survivor_ms == 0 ||
	    p->now > own->survivor_ms + HEALTH_VALID_MS)
		return false;
	/* A masterless survivor may lack older writes than its last one. */
	own->has_newer_writes = last_write_is_lost(
		primary_has_keys(p) ? (struct last_write){0, UINT64_MAX}
				    : primary_last_write(p),
		primary_survivor(p), own->survivor);
	if (own->has_newer_writes && !had_newer_writes)
		primary_say(
			p, "this node may have writes that the survivor lacks, "
			   "so it is not erased: to add it, restart it "
			   "with an empty directory");
	return !own->has_newer_writes;
}
