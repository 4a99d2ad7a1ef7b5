/*
 * primary_messages.c - see primary_messages.h.
 *
 * What a message says of its entries (their terms, and which of them change the
 * members) is taken from the entries themselves; the sender's word is not
 * needed for it.
 */
#include "coord/primary/primary_impl.h"

#include "base/bytes.h"
#include "raft/raft_wire.h"

#include <stdlib.h>

/* Frames that may wait for a truncation; more are lost, which the core can
 * stand. */
#define QUEUE_MAX ((size_t)16 << 20)

/* Memory kept between messages. */
#define KEEP_MAX ((size_t)4 << 20)

/* ---- out ---- */

static bool read_entries(struct messages *m, struct store *store, uint64_t from,
			 uint64_t to)
{
	uint64_t got = 0;

	if (m->body_to == to && m->body_from == from)
		return true;
	messages_forget(m);
	buf_clear(&m->body);
	buf_trim(&m->body, KEEP_MAX);
	if (store_log_read(store, from, to, SIZE_MAX / 2, &m->body, &got) !=
		    0 ||
	    got != to || buf_failed(&m->body))
		return false;
	m->body_from = from;
	m->body_to = to;
	return true;
}

bool primary_send(struct primary *p, uint64_t to, const struct frame *f)
{
	const struct member *member = members_find(primary_peers(p), to);
	char head[FRAME_HEAD_MAX];

	if (member == NULL)
		return false;
	if ((f->kind == FRAME_HEALTH || f->kind == FRAME_PIECE_ACK) &&
	    link_is_congested(primary_meter(p, to), p->now))
		p->events.send_control(p->events.arg, member,
				       frame_head(f, head), f->body);
	return p->events.send(p->events.arg, member, frame_head(f, head),
			      f->body);
}

bool primary_send_request(struct primary *p, uint64_t to, const struct frame *f,
			  const struct request_source *source, bool urgent)
{
	const struct member *member = members_find(primary_peers(p), to);
	const struct replica_events *e = &p->events;
	struct buf *head = &p->messages.wire;
	char room[FRAME_HEAD_MAX];

	buf_clear(head);
	buf_append_slice(head, frame_head(f, room));
	buf_append_slice(head, f->body);
	if (member == NULL || buf_failed(head))
		return false;
	if (source->owner != NULL && e->send_large != NULL)
		return e->send_large(e->arg, member, buf_slice(head),
				     source->raw, source->owner);
	if (urgent)
		e->send_control(e->arg, member, buf_slice(head), source->raw);
	return e->send(e->arg, member, buf_slice(head), source->raw);
}

void primary_send_message(struct primary *p, const struct raft_message *out)
{
	const struct member *to = members_find(primary_peers(p), out->to);
	struct messages *m = &p->messages;
	struct raft_message copy;
	struct slice body = {0};

	if (to == NULL)
		return;
	/* The flag would make it erase a directory that nobody asked to. */
	if (out->learner && primary_has_lost(p, out->to)) {
		copy = *out;
		copy.learner = false;
		out = &copy;
	}
	if (out->kind == RAFT_APPEND && out->count != 0 &&
	    !(out->count == 1 &&
	      primary_take_transfer(p, out->to, out->index + 1))) {
		if (!read_entries(m, p->store, out->index + 1,
				  out->index + out->count))
			return; /* no longer there: it gets a snapshot */
		body = buf_slice(&m->body);
		p->pieces.sent += body.len;
	}
	primary_expedite(p, to, out);
	buf_clear(&m->wire);
	buf_append_char(&m->wire, FRAME_RAFT);
	raft_wire_put(&m->wire, out);
	if (!buf_failed(&m->wire) &&
	    !p->events.send(p->events.arg, to, buf_slice(&m->wire), body))
		primary_admin_link_lost(p, out->to);
}

/* ---- in ---- */

static bool add_entry(struct messages *m, const struct store_log_entry *entry)
{
	struct store_log_entry *more;

	if (m->nentries == m->entries_cap) {
		size_t cap = m->entries_cap != 0 ? 2 * m->entries_cap : 256;

		more = realloc(m->entries, cap * sizeof(*more));
		if (more == NULL)
			return false;
		m->entries = more;
		m->entries_cap = cap;
	}
	m->entries[m->nentries++] = *entry;
	return true;
}

static bool note_term(struct raft_message *in, uint64_t index, uint64_t term)
{
	if (in->nspans != 0 && in->spans[in->nspans - 1].term == term)
		return true;
	if (in->nspans == RAFT_SPANS_MAX)
		return false;
	in->spans[in->nspans++] = (struct raft_span){index, term};
	return true;
}

static bool note_change(struct messages *m, uint64_t index,
			const struct store_log_entry *entry)
{
	struct members_at *change;
	struct slice value;

	if (!store_log_entry_get(entry, slice_str(PRIMARY_MEMBERS_KEY), &value))
		return true;
	if (m->nchanges == RAFT_CHANGES_MAX)
		return false;
	change = &m->changes[m->nchanges++];
	if (members_at_decode(value, change) != 0 || change->index != index)
		return false;
	primary_to_raft(&change->list, index,
			&m->incoming.changes[m->incoming.nchanges++]);
	return true;
}

static bool parse_entries(struct messages *m, struct slice bytes)
{
	struct raft_message *in = &m->incoming;
	struct store_log_entry entry;
	uint64_t index = in->index;

	in->nspans = 0;
	in->nchanges = 0;
	while (bytes.len != 0) {
		if (store_log_entry_next(&bytes, &entry) != 0)
			return false;
		index++;
		if (entry.version != 0 && entry.version != index)
			return false;
		if (!add_entry(m, &entry) ||
		    !note_term(in, index, entry.term) ||
		    !note_change(m, index, &entry))
			return false;
	}
	return in->count == m->nentries;
}

void messages_drop_entries(struct messages *m)
{
	m->incoming.count = 0;
	m->incoming.nspans = m->incoming.nchanges = 0;
	m->nentries = 0;
	m->nchanges = 0;
}

/* Index and term identify an entry, whoever sent it. */
static bool take_staged(struct messages *m, const struct store_log_entry *entry)
{
	struct raft_message *in = &m->incoming;

	if (entry == NULL || entry->version != in->index + 1 ||
	    entry->term != in->spans[0].term) {
		messages_drop_entries(m);
		return true;
	}
	in->nchanges = 0;
	/* A member list is the only item of its entry. */
	return add_entry(m, entry) &&
	       (entry->count != 1 || note_change(m, entry->version, entry));
}

bool messages_parse(struct messages *m, struct slice frame,
		    const struct store_log_stage *stage)
{
	struct slice bytes = slice_of(frame.data + 1, frame.len - 1);

	m->nentries = 0;
	m->nchanges = 0;
	if (raft_wire_get(&bytes, &m->incoming) != 0)
		return false;
	if (m->incoming.kind == RAFT_APPEND && m->incoming.count == 1 &&
	    bytes.len == 0)
		return take_staged(m, store_log_staged(stage));
	if (m->incoming.kind == RAFT_APPEND)
		return parse_entries(m, bytes);
	return bytes.len == 0;
}

bool messages_keep(struct messages *m, struct slice frame,
		   const struct store_log_stage *stage)
{
	buf_clear(&m->kept);
	buf_append_slice(&m->kept, frame);
	return !buf_failed(&m->kept) &&
	       messages_parse(m, buf_slice(&m->kept), stage);
}

void messages_done(struct messages *m)
{
	m->nentries = 0;
	buf_clear(&m->kept);
}

void messages_queue(struct messages *m, struct slice frame)
{
	char head[4];

	if (m->queue.len + frame.len + 4 > QUEUE_MAX)
		return;
	put_le32(head, (uint32_t)frame.len);
	if (buf_reserve(&m->queue, frame.len + 4) == NULL) {
		m->queue.failed = false; /* this one is lost */
		return;
	}
	buf_append(&m->queue, head, sizeof(head));
	buf_append_slice(&m->queue, frame);
}

void messages_release(struct messages *m)
{
	free(m->entries);
	buf_release(&m->kept);
	buf_release(&m->queue);
	buf_release(&m->wire);
	buf_release(&m->body);
}
