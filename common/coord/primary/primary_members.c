/*
 * primary_members.c - who takes part, by name, at each index that may still
 * matter: the core knows ids only, and goes back to an earlier membership when
 * an entry is truncated.
 */
#include "coord/primary/primary_impl.h"

#include "base/bytes.h"
#include "base/err.h"
#include "store/directory.h"
#include "store/register.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define PROBE_MS 500u
/* The time that an address gets doubles this often, for slow name servers. */
#define SEARCH_DOUBLINGS 4u

void members_at_encode(const struct members *list, uint64_t index,
		       struct buf *out)
{
	char head[8];

	put_le64(head, index);
	buf_append(out, head, sizeof(head));
	members_encode(list, out);
}

int members_at_decode(struct slice value, struct members_at *known)
{
	if (value.len < 8)
		return err_set(KV_EDATA, "truncated member list");
	known->index = get_le64(value.data);
	return members_decode(&known->list,
			      slice_of(value.data + 8, value.len - 8));
}

const struct members *primary_members(const struct primary *p)
{
	static const struct members none;

	const struct membership *m = &p->members;

	return m->nknown != 0 ? &m->known[m->nknown - 1].list : &none;
}

const struct members *primary_committed_members(const struct primary *p,
						uint64_t *index)
{
	static const struct members none;
	const struct membership *m = &p->members;

	*index = 0;
	if (m->nknown == 0 || m->known[0].index > p->replica.coord.revealed)
		return &none;
	*index = m->known[0].index;
	return &m->known[0].list;
}

void primary_to_raft(const struct members *list, uint64_t index,
		     struct raft_members *out)
{
	*out = (struct raft_members){.index = index, .n = list->n};
	for (unsigned i = 0; i < list->n; i++)
		out->list[i] = (struct raft_member){
			.id = list->list[i].id,
			.voter = list->list[i].voter,
			.dir_id = list->list[i].dir_id,
		};
}

/* The oldest ones. */
static void drop_oldest(struct membership *m, unsigned n)
{
	m->nknown -= n;
	memmove(&m->known[0], &m->known[n], m->nknown * sizeof(m->known[0]));
}

void membership_begin(struct membership *m)
{
	m->nknown = 0;
}

void membership_know(struct membership *m, uint64_t index,
		     const struct members *list)
{
	while (m->nknown != 0 && m->known[m->nknown - 1].index >= index)
		m->nknown--;
	if (m->nknown == MEMBERS_AT_MAX)
		drop_oldest(m, 1);
	m->known[m->nknown].index = index;
	m->known[m->nknown].list = *list;
	m->nknown++;
}

void membership_commit(struct membership *m, uint64_t index)
{
	unsigned drop = 0;

	while (drop + 1 < m->nknown && m->known[drop + 1].index <= index)
		drop++;
	drop_oldest(m, drop);
}

bool primary_know_received(struct primary *p, uint64_t index)
{
	for (unsigned i = 0; i < p->messages.nchanges; i++) {
		const struct members_at *change = &p->messages.changes[i];

		if (change->index == index) {
			membership_know(&p->members, index, &change->list);
			return true;
		}
	}
	return false;
}

void primary_adopt(struct primary *p, uint64_t index)
{
	struct membership *m = &p->members;
	unsigned n = m->nknown;

	while (n != 0 && m->known[n - 1].index > index)
		n--;
	if (n != 0 && m->known[n - 1].index == index)
		m->nknown = n;
	else if (!primary_know_received(p, index) && n != 0)
		m->nknown = n;
	primary_forget_strangers(p);
	primary_check_dir_id(p);
}

bool primary_list_is_logged(const struct primary *p)
{
	const struct membership *m = &p->members;

	return m->nknown != 0 && m->known[m->nknown - 1].index != 0;
}

bool primary_may_stand(const struct primary *p)
{
	if (p->state.loss != 0 || p->state.id == 0 ||
	    primary_lacks_entries(p) || p->members.expelled)
		return false;
	return primary_list_is_logged(p) || p->state.began;
}

bool primary_may_vote_for(const struct primary *p, const struct raft_message *m)
{
	return p->state.loss == 0 && p->state.id != 0 &&
	       (p->state.began || m->index != 0);
}

bool primary_is_voter(const struct primary *p)
{
	const struct member *self =
		members_find(primary_members(p), p->state.id);

	return self != NULL && self->voter && self->dir_id == p->state.dir_id;
}

int primary_check_copy(const struct primary *p)
{
	uint64_t index;
	const struct member *self =
		members_find(primary_committed_members(p, &index), p->state.id);

	if (primary_is_contested(p))
		return primary_refuse_contested(p);
	if (p->members.removed)
		return err_set(KV_EUNAVAILABLE,
			       "this node was removed from "
			       "the cluster: use another node");
	if (p->state.loss != 0 || p->state.emptying || index == 0 ||
	    self == NULL || !self->voter || self->dir_id != p->state.dir_id)
		return err_set(KV_EUNAVAILABLE,
			       "this node is being synchronised: try again, or "
			       "use another node");
	return 0;
}

bool primary_has_removed(const struct primary *p, const char *name)
{
	return p->core.leads && p->admin.command.phase == ADMIN_IDLE &&
	       members_find_name(primary_members(p), name) == NULL &&
	       primary_list_is_committed(p);
}

bool primary_is_removed(const struct primary *p)
{
	return p->members.removed;
}

/* Markers are named by a hash, so that none applies to a later identity of this
 * node, or to another entry at the same index. */
static uint64_t identity_hash(const struct primary *p)
{
	return primary_mix(primary_mix(p->state.id) + p->state.dir_id);
}

static uint64_t entry_hash(const struct primary *p, uint64_t index)
{
	uint64_t term;

	if (store_log_term(p->store, index, &term) != 0)
		term = 0; /* it is sealed, and so known to be committed */
	return primary_mix(primary_mix(identity_hash(p) + index) + term);
}

static void save_marker(struct primary *p, const char *prefix, uint64_t hash)
{
	if (p->store == NULL || directory_has_marker(p->store, prefix, hash))
		return;
	if (directory_remove_markers(p->store, prefix, UINT64_MAX) != 0 ||
	    !directory_move_marker(p->store, prefix, hash))
		primary_say(p, "warning: cannot create '%s/%s*'",
			    p->options.dir, prefix);
}

void primary_save_commit(struct primary *p, uint64_t index)
{
	save_marker(p, COMMITTED_PREFIX, entry_hash(p, index));
}

void primary_read_markers(struct primary *p)
{
	struct membership *m = &p->members;

	m->expelled = directory_has_marker(p->store, REMOVED_PREFIX,
					   identity_hash(p));
	m->removed |= m->expelled;
	for (unsigned i = 0; i < m->nknown; i++) {
		uint64_t index = m->known[i].index;

		if (index > store_log_committed(p->store) &&
		    directory_has_marker(p->store, COMMITTED_PREFIX,
					 entry_hash(p, index)) &&
		    store_log_commit(p->store, index) == 0) {
			membership_commit(m, index);
			break;
		}
	}
}

/* A deposed leader may not know a new member, so a removal lasts only until the
 * node follows a leader. But the leader of a later term is right. It may be a
 * survivor, whose former peers still have a majority by their own list. */
void primary_note_removal(struct primary *p, uint64_t term)
{
	struct membership *m = &p->members;
	bool expels = term > p->state.term && primary_is_logged_voter(p) &&
		      primary_takes_part(p);

	if (m->expelled || !primary_list_is_logged(p) ||
	    (!expels && p->core.leader != 0))
		return;
	if (term > p->state.term + SURVIVOR_TERMS / 2 &&
	    (expels || !m->removed))
		primary_say(p, "this node " SURVIVOR_ADVICE);
	else if (!m->removed)
		primary_say(
			p,
			"this node was removed from the cluster: stop it, or "
			"add it again with 'kv-cluster add'");
	m->removed = true;
	if (!expels)
		return;
	m->expelled = true;
	save_marker(p, REMOVED_PREFIX, identity_hash(p));
	primary_fall_silent(p);
	primary_pump(p);
}

void primary_say_loss(struct primary *p, const char *why)
{
	bool automatic = p->state.loss == PRIMARY_LOST && primary_is_empty(p);

	primary_say(p, "%s: it will not vote until it is repaired%s", why,
		    automatic ? ", which is automatic if the other nodes have "
				"a quorum"
			      : "");
}

void primary_lose(struct primary *p, enum primary_loss loss, const char *fmt,
		  ...)
{
	char why[ERR_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(why, sizeof(why), fmt, ap);
	va_end(ap);
	p->state.loss = loss;
	primary_say_loss(p, why);
	raft_retire(p->core.raft, p->now);
	(void)primary_save(p); /* or it is dead */
}

bool primary_has_keys(const struct primary *p)
{
	const struct primary_options *o = &p->options;

	return o->masterless && (store_register_live(o->data(o->arg)) != 0 ||
				 store_register_deleted(o->data(o->arg)) != 0);
}

void primary_lose_all(struct primary *p)
{
	/* An empty node may receive entries or a snapshot before it finds out.
	 * Like damaged data, those are no reason to wait for an operator. */
	bool received = !p->state.began && store_appended(p->store) != 0 &&
			!primary_has_keys(p);

	snapshot_in_end(&p->fetch);
	primary_lose(p, received ? PRIMARY_DAMAGED : PRIMARY_LOST,
		     "this node has lost its cluster state");
}

void primary_check_dir_id(struct primary *p)
{
	const struct member *self =
		members_find(primary_members(p), p->state.id);

	if (p->state.loss != 0 || self == NULL || !primary_list_is_logged(p) ||
	    self->dir_id == 0 || self->dir_id == p->state.dir_id)
		return;
	primary_lose_all(p);
}

/* A leader does not send again what this node had acknowledged, so that it
 * could not find out by itself. One of the past may have taken an earlier
 * bearer of the name for a voter, and be the only one to think so. */
void primary_forgot(struct primary *p, const struct frame *f)
{
	if (p->state.loss != 0 || !primary_takes_part(p) ||
	    f->forgot.node != p->state.id ||
	    f->forgot.dir_id == p->state.dir_id ||
	    f->forgot.term < p->core.term ||
	    (primary_list_is_logged(p) && primary_is_voter(p)))
		return;
	primary_lose_all(p);
}

bool primary_list_is_committed(const struct primary *p)
{
	return raft_membership(p->core.raft)->index <=
	       p->replica.coord.revealed;
}

/* ---- whom to talk to ---- */

static void add_peer(struct members *peers, const struct member *m)
{
	const struct member *old = members_find_name(peers, m->name);

	if (old != NULL)
		members_drop(peers, old->id);
	(void)members_add(peers, m); /* of too many, the first are kept */
}

/* A link stays where it is, even if the member list has a new address for it:
 * the node may not have moved yet. */
static void set_peers(struct primary *p, struct members *peers)
{
	struct membership *m = &p->members;
	struct peer_search searches[MEMBERS_MAX];

	for (unsigned i = 0; i < peers->n; i++) {
		struct member *peer = &peers->list[i];
		const struct member *old = members_find(&m->peers, peer->id);

		searches[i] =
			old != NULL ? m->searches[old - m->peers.list]
				    : (struct peer_search){.since_ms = p->now};
		memcpy(searches[i].listed, peer->address,
		       sizeof(peer->address));
		if (old != NULL && peer->id != p->state.id)
			memcpy(peer->address, old->address,
			       sizeof(peer->address));
	}
	memcpy(m->searches, searches, peers->n * sizeof(*searches));
	m->peers = *peers;
	m->probe_ms = p->now;
	m->moved = true;
}

void primary_update_peers(struct primary *p)
{
	struct membership *m = &p->members;
	const struct handshake *met;
	struct members peers = *primary_members(p);
	struct member stranger;

	for (unsigned i = 0; m->nknown == 0 && i < p->handshakes.n; i++)
		if (p->handshakes.list[i].member.id != 0)
			add_peer(&peers, &p->handshakes.list[i].member);
	for (unsigned i = 0; i < m->nstrangers; i++) {
		met = primary_handshake_of(p, m->strangers[i]);
		if (met == NULL)
			continue;
		stranger = met->member;
		stranger.id = m->strangers[i];
		add_peer(&peers, &stranger);
	}
	set_peers(p, &peers);
}

/* The member list is outdated if a node moved before it was updated, or if this
 * node lags. So the address that the peer announced, and the one in --members,
 * are tried too. Neither can replace the listed one: the first may be behind
 * NAT, and the second may be older. */
static const char *choose_address(struct primary *p, const struct member *peer,
				  struct peer_search *s)
{
	/* It gets no answer, but lets TCP notice that an idle link is dead. */
	static const struct frame probe = {.kind = FRAME_CLOCK};
	const struct handshake *met = primary_handshake(p, peer->name);
	const struct member *configured =
		members_find_name(&p->members.configured, peer->name);
	const char *candidates[] = {
		s->listed,
		met != NULL ? met->member.address : NULL,
		configured != NULL ? configured->address : NULL,
	};
	const unsigned n = countof(candidates);

	if (primary_send(p, peer->id, &probe)) {
		s->tries = 0;
		s->since_ms = p->now;
	}
	if (met != NULL && strcmp(met->member.address, s->listed) == 0)
		return s->listed;
	if (p->now < s->since_ms + (PROBE_MS << s->tries))
		return peer->address;
	s->tries = MIN(s->tries + 1, SEARCH_DOUBLINGS);
	s->since_ms = p->now;
	for (unsigned i = 0; i < n; i++) {
		const char *next = candidates[++s->turn % n];

		if (next != NULL && strcmp(next, peer->address) != 0)
			return next;
	}
	return peer->address;
}

void primary_probe_peers(struct primary *p)
{
	struct membership *m = &p->members;

	if (p->now < m->probe_ms)
		return;
	m->probe_ms = p->now + PROBE_MS;
	for (unsigned i = 0; i < m->peers.n; i++) {
		struct member *peer = &m->peers.list[i];
		const char *address;

		if (strcmp(peer->name, p->options.node) == 0)
			continue;
		address = choose_address(p, peer, &m->searches[i]);
		if (strcmp(address, peer->address) == 0)
			continue;
		memcpy(peer->address, address, sizeof(peer->address));
		m->moved = true;
	}
}

void primary_hurry_search(struct primary *p, const char *name)
{
	struct membership *m = &p->members;
	const struct member *peer = members_find_name(&m->peers, name);

	if (peer == NULL)
		return;
	m->searches[peer - m->peers.list].tries = 0;
	m->searches[peer - m->peers.list].since_ms = p->now;
	m->probe_ms = p->now;
}

void primary_forget_strangers(struct primary *p)
{
	p->members.nstrangers = 0;
	primary_update_peers(p);
}

void primary_note_sender(struct primary *p, uint64_t id)
{
	struct membership *m = &p->members;
	const struct handshake *met;
	const struct member *known;

	/* A leader has all changes: it hears somebody who was removed. */
	if (p->core.leads || members_find(&m->peers, id) != NULL ||
	    m->nstrangers == MEMBERS_MAX)
		return;
	met = primary_handshake_of(p, id);
	if (met == NULL)
		return;
	/* So does a node that has been given a new id and does not know it. If
	 * that may come to nothing, it may be the one who leads. */
	known = members_find_name(&m->peers, met->member.name);
	if (known != NULL && primary_list_is_committed(p) &&
	    member_incarnation(known->id) > member_incarnation(id))
		return;
	m->strangers[m->nstrangers++] = id;
	primary_update_peers(p);
}

void primary_tell_members(struct primary *p)
{
	if (!p->members.moved)
		return;
	p->members.moved = false;
	p->events.members(p->events.arg, primary_peers(p));
}
