/*
 * primary_handshake.c - hellos: who is at the other end of a link, and who this
 * node is. primary.h says what directory ids are for.
 *
 * Each hello also reminds the other node of the highest promise that came from
 * it. Only that node can judge it: what it has promised and what it knows both
 * only grow, so a reminder may be as old as it likes, but one that is higher
 * than what the node knows is of a time that its disk has forgotten. It comes
 * before anything else on the link, and so before the node can do any harm
 * there.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* After its first handshake, a node waits this long for the others before it
 * votes. However distant they are, their links come up at about that time. */
#define HEAR_OUT_MS 300u

/* A leader repeats its protocol this often, because frames may be lost. */
#define ANNOUNCE_MS 1000u

void primary_hello(const struct replica *r, const char *to,
		   struct peer_hello *hello)
{
	const struct primary *p = (const struct primary *)r;
	const struct handshake *met = primary_handshake(p, to);
	const struct member *m = members_find_name(primary_members(p), to);

	*hello = (struct peer_hello){
		.cluster_id = p->state.cluster_id,
		.id = p->state.id,
		.dir_id = p->state.dir_id,
		/* One that is not on disk was not reached. */
		.masterless = p->options.masterless,
		.term = p->phase == PRIMARY_DEAD || p->phase == PRIMARY_SILENT
				? 0
				: p->state.term,
		.protocol = PROTOCOL_HIGHEST,
		.span = PROTOCOL_HIGHEST - PROTOCOL_LOWEST,
		.established =
			p->state.term != 0 || p->state.stored ||
			(p->store != NULL && store_appended(p->store) != 0),
		.founding = primary_founding(p),
		.created_ms = primary_created_ms(p),
		.is_voter = primary_is_logged_voter(p),
	};
	snprintf(hello->name, sizeof(hello->name), "%s", p->options.node);
	snprintf(hello->address, sizeof(hello->address), "%s",
		 p->options.address);
	if (met != NULL)
		hello->told = met->told;
	/* The directory that the cluster knows: see primary_founding.c. */
	if (m != NULL && m->dir_id != 0 && m->dir_id != hello->told.dir_id &&
	    (met == NULL || met->told.id == m->id))
		hello->told = (struct promise){m->id, m->dir_id, 0, 0};
}

static struct handshake *find_handshake(struct primary *p, const char *name)
{
	for (unsigned i = 0; i < p->handshakes.n; i++)
		if (strcmp(p->handshakes.list[i].member.name, name) == 0)
			return &p->handshakes.list[i];
	return NULL;
}

const struct handshake *primary_handshake(const struct primary *p,
					  const char *name)
{
	return find_handshake((struct primary *)(uintptr_t)p, name);
}

static struct handshake *add_handshake(struct primary *p, const char *name)
{
	struct handshake *m;

	if (p->handshakes.n == MEMBERS_MAX) {
		/* Old acquaintances of former members: the oldest goes. */
		memmove(&p->handshakes.list[0], &p->handshakes.list[1],
			(MEMBERS_MAX - 1) * sizeof(*m));
		p->handshakes.n--;
	}
	m = &p->handshakes.list[p->handshakes.n++];
	*m = (struct handshake){.member.voter = true};
	snprintf(m->member.name, sizeof(m->member.name), "%s", name);
	return m;
}

/* ---- promises ---- */

static bool is_higher(const struct promise *a, uint64_t term, uint64_t index)
{
	return a->term > term || (a->term == term && a->index > index);
}

static void note_promise(struct handshake *met, const struct promise *now)
{
	if (met->told.id != now->id || met->told.dir_id != now->dir_id ||
	    is_higher(now, met->told.term, met->told.index))
		met->told = *now;
}

struct handshake *primary_handshake_of(struct primary *p, uint64_t id)
{
	for (unsigned i = 0; i < p->handshakes.n; i++)
		if (p->handshakes.list[i].told.id == id ||
		    member_id_is_of(id, p->handshakes.list[i].member.name))
			return &p->handshakes.list[i];
	return NULL;
}

void primary_remember(struct primary *p, const struct raft_message *m)
{
	const struct promise now = {m->from, m->dir_id, m->term, m->durable};
	struct handshake *met = primary_handshake_of(p, m->from);

	if (met != NULL && m->kind != RAFT_PREVOTE &&
	    m->kind != RAFT_PREVOTE_REPLY)
		note_promise(met, &now);
}

/* What the other node remembers of this one is more than this one knows. */
static void check_memory(struct primary *p, const struct peer_hello *hello)
{
	const struct promise *told = &hello->told;
	uint64_t durable = store_durable(p->store);

	if (told->id != p->state.id || told->dir_id != p->state.dir_id ||
	    p->state.loss != 0 || !is_higher(told, p->state.term, durable))
		return;
	primary_lose(
		p, PRIMARY_FORGOT,
		"this node's disk was rolled back: it reported to '%s' that it "
		"had entry %llu in term %llu, but has entry %llu in term %llu",
		hello->name, (unsigned long long)told->index,
		(unsigned long long)told->term, (unsigned long long)durable,
		(unsigned long long)p->state.term);
	primary_pump(p);
}

bool primary_hears_out(const struct primary *p)
{
	const struct members *list = primary_members(p);

	if (p->now >= p->handshakes.first_ms + HEAR_OUT_MS)
		return false;
	for (unsigned i = 0; i < list->n; i++)
		if (list->list[i].voter && list->list[i].id != p->state.id &&
		    primary_handshake(p, list->list[i].name) == NULL)
			return true;
	return false;
}

/* ---- who is there ---- */

static void note_handshake(struct primary *p, const struct peer_hello *hello)
{
	struct handshake *m = find_handshake(p, hello->name);

	if (p->handshakes.first_ms == 0)
		p->handshakes.first_ms = p->now;
	if (m == NULL)
		m = add_handshake(p, hello->name);
	/* What a former bearer of the directory said does not count. */
	if (m->member.dir_id != hello->dir_id)
		m->fresh = false;
	m->fresh = m->fresh || !hello->established;
	m->member.dir_id = hello->dir_id;
	m->member.id = hello->id;
	m->protocol = hello->protocol;
	m->founding = hello->founding;
	p->handshakes.announce_ms = 0;
	note_promise(
		m, &(struct promise){hello->id, hello->dir_id, hello->term, 0});
	snprintf(m->member.address, sizeof(m->member.address), "%s",
		 hello->address);
	if (p->members.nknown == 0)
		primary_update_peers(p);
	primary_hurry_search(p, hello->name);
	primary_clock_met(p, hello->name);
}

bool primary_is_new(const struct primary *p)
{
	return !p->state.began && p->state.first.n != 0 && p->state.term == 0 &&
	       p->state.loss == 0 && store_appended(p->store) == 0;
}

/* Whether all of the first members have been met, none of which had said
 * anything yet: then the cluster is new. */
static void maybe_begin(struct primary *p)
{
	struct members *first = &p->state.first;

	if (!primary_is_new(p))
		return;
	for (unsigned i = 0; i < first->n; i++) {
		struct member *m = &first->list[i];
		const struct handshake *met = primary_handshake(p, m->name);

		if (m->id == p->state.id)
			continue;
		if (met == NULL || !met->fresh)
			return;
		m->dir_id = met->member.dir_id;
	}
	p->state.began = p->rivalry.began_here = true;
	primary_raise_protocol(p); /* the first entry depends on it */
	primary_say(p, "all members have connected: starting the cluster");
	/* With their directory ids, which the core counts with. */
	primary_begin_anew(p);
}

void primary_raise_protocol(struct primary *p)
{
	const struct members *list = primary_members(p);
	unsigned all = PROTOCOL_HIGHEST;

	if (p->state.protocol == PROTOCOL_HIGHEST)
		return;
	/* Such lists may lack members of the cluster. */
	if (members_find(list, p->state.id) == NULL ||
	    primary_state_is_superseded(&p->state))
		all = 0;
	for (unsigned i = 0; i < list->n; i++) {
		const struct handshake *met =
			primary_handshake(p, list->list[i].name);

		if (list->list[i].id != p->state.id)
			all = MIN(all, met != NULL ? met->protocol : 0);
	}
	all = MAX(all, p->handshakes.announced);
	/* Until it has a peer, a node that has skipped releases can write
	 * nothing, and may go back to the release of its cluster. */
	if (p->handshakes.n != 0)
		all = MAX(all, PROTOCOL_LOWEST);
	if (all <= p->state.protocol)
		return;
	p->state.protocol = all;
	p->handshakes.announce_ms = 0;
	if (primary_save(p) == 0)
		primary_say(p,
			    "all members support protocol %u; this node now "
			    "uses it",
			    all);
}

void primary_announce_protocol(struct primary *p)
{
	const struct members *list = primary_members(p);
	const struct frame frame = {.kind = FRAME_PROTOCOL,
				    .protocol = p->state.protocol};

	if (!p->core.leads || p->now < p->handshakes.announce_ms)
		return;
	p->handshakes.announce_ms = p->now + ANNOUNCE_MS;
	for (unsigned i = 0; i < list->n; i++)
		if (primary_handshake(p, list->list[i].name) != NULL)
			(void)primary_send(p, list->list[i].id, &frame);
}

void primary_take_protocol(struct primary *p, const struct frame *f)
{
	if (f->protocol > p->handshakes.announced &&
	    f->protocol <= PROTOCOL_HIGHEST)
		p->handshakes.announced = (unsigned)f->protocol;
}

static int check_release(const struct primary *p,
			 const struct peer_hello *hello)
{
	if (hello->protocol >= p->state.protocol)
		return 0;
	return err_set(KV_EPERM,
		       "'%s' at %s runs a release that is too old: it supports "
		       "protocols up to %u, but the cluster uses %u; upgrade "
		       "it to the release of the other nodes",
		       hello->name, hello->address, hello->protocol,
		       p->state.protocol);
}

/* The cluster ID follows from the list that the cluster was founded with. An
 * empty node that was given a later list cannot derive it, so it joins the
 * cluster of a listed node that dials it. */
static void maybe_join(struct primary *p, const struct peer_hello *hello)
{
	if (hello->cluster_id == p->state.cluster_id || !hello->established ||
	    !primary_is_new(p) || strcmp(hello->to, p->options.node) != 0 ||
	    members_find_name(&p->state.first, hello->name) == NULL)
		return;
	primary_say(p, "joining the existing cluster of '%s'", hello->name);
	p->state.cluster_id = hello->cluster_id;
	p->state.id = 0;
	p->state.first.n = 0;
	primary_begin_anew(p);
}

static int check_cluster(struct primary *p, const struct peer_hello *hello)
{
	int r;

	if (strcmp(hello->name, p->options.node) == 0)
		return err_set(
			KV_EPERM,
			"the node at %s has the same name as this node, '%s'",
			hello->address, hello->name);
	if (hello->masterless != p->options.masterless)
		return err_set(KV_EPERM,
			       "mode mismatch: '%s' at %s runs with --mode %s, "
			       "but '%s' does not",
			       hello->name, hello->address,
			       hello->masterless ? "masterless" : "raft",
			       p->options.node);
	if (hello->cluster_id == 0 && p->state.cluster_id == 0)
		return err_set(KV_EPERM,
			       "neither '%s' nor '%s' is in a cluster yet",
			       hello->name, p->options.node);
	r = primary_check_founding(p, hello);
	if (r != 0)
		return r;
	maybe_join(p, hello);
	if (hello->cluster_id != 0 && p->state.cluster_id != 0 &&
	    hello->cluster_id != p->state.cluster_id)
		return err_set(KV_EPERM,
			       "'%s' at %s belongs to another cluster or was "
			       "started with different members: check its "
			       "--members and its directory",
			       hello->name, hello->address);
	return 0;
}

static int check_member(const struct primary *p, const struct peer_hello *hello)
{
	const struct member *m =
		members_find_name(primary_members(p), hello->name);
	bool was_member = member_id_is_of(hello->id, hello->name) &&
			  primary_has_removed(p, hello->name);

	if (m == NULL && (p->core.leads || hello->cluster_id == 0) &&
	    p->state.id != 0)
		return err_set(was_member ? KV_ENOTFOUND : KV_EPERM,
			       "'%s' is not a member of the cluster; add it "
			       "with 'kv-cluster add'",
			       hello->name);
	if (m != NULL && hello->id != 0 && !member_id_is_of(hello->id, m->name))
		return err_set(KV_EPERM, "'%s' has the id of another node",
			       hello->name);
	return 0;
}

int primary_accept(struct replica *replica, const struct peer_hello *hello)
{
	struct primary *p = (struct primary *)replica;
	int r;

	if (p->phase != PRIMARY_ACTIVE)
		return err_set(KV_EPERM,
			       "'%s' is not participating in the cluster at "
			       "the moment",
			       p->options.node);
	r = member_check_name(hello->name);
	if (r == 0)
		r = member_check_address(hello->address);
	if (r != 0)
		return err_set(KV_EPERM, "invalid handshake message");
	r = check_cluster(p, hello);
	/* A disk that was rolled back may not list the witness yet. */
	if (r == 0 && p->state.id != 0)
		check_memory(p, hello);
	/* A node that was left out must learn that whatever its release. */
	if (r == 0 && primary_has_left_out(p, hello))
		r = err_set(KV_ENOTFOUND, "'%s' " SURVIVOR_ADVICE, hello->name);
	if (r == 0)
		r = check_release(p, hello);
	if (r == 0)
		r = check_member(p, hello);
	if (r != 0)
		return r;
	if (p->state.cluster_id == 0) {
		p->state.cluster_id = hello->cluster_id;
		if (primary_save(p) != 0)
			return err_set(KV_EPERM,
				       "'%s' cannot save its Raft state",
				       p->options.node);
	}
	note_handshake(p, hello);
	primary_notice_survivor(p, hello);
	maybe_begin(p);
	return 0;
}

/* ---- who this node is ---- */

/* A new identity has promised nothing; so nothing may be left of what the old
 * one had. */
static void become(struct primary *p, uint64_t id)
{
	primary_say(p, "this node was added as a new member: erasing its store "
		       "and starting afresh");
	primary_retire(p, false, NULL);
	p->members.has_newer_writes = false;
	p->state = (struct primary_state){
		.cluster_id = p->state.cluster_id,
		.founding = p->state.founding,
		.id = id,
		.dir_id = p->state.dir_id,
		.protocol = p->state.protocol,
		.emptying = true,
	};
	(void)primary_save(p); /* primary_swap() goes on, or it is dead */
}

/* Under that id it hears who leads, and can hand requests on. */
static void be_what_was_lost(struct primary *p, uint64_t id)
{
	p->state.id = id;
	if (p->state.loss == 0)
		primary_lose_all(p);
	if (p->phase != PRIMARY_DEAD)
		primary_begin_anew(p);
}

/* Only a learner is asked to begin anew. Whoever is taken for a voter has said
 * something under that id: it was this node, before its disk went back. */
static void be_another(struct primary *p, const struct raft_message *m)
{
	if (m->learner && !primary_may_be_erased(p, m))
		return;
	if (m->learner)
		become(p, m->to);
	else if (p->state.loss == 0 && store_appended(p->store) != 0)
		primary_lose(p, PRIMARY_FORGOT,
			     "this node's disk was rolled back to before the "
			     "node was repaired");
	else if (p->state.loss == 0 || p->state.loss == PRIMARY_LOST)
		be_what_was_lost(p, m->to);
}

bool primary_is_addressed(struct primary *p, const struct raft_message *m)
{
	uint64_t id = m->to;

	if (id == p->state.id)
		return true;
	if (!member_id_is_of(id, p->options.node))
		return false;
	if (p->state.id == 0) {
		p->state.id = id;
		if (primary_save(p) != 0)
			return false;
		raft_name(p->core.raft, id);
		return true;
	}
	if (member_incarnation(id) > member_incarnation(p->state.id))
		be_another(p, m);
	return false;
}
