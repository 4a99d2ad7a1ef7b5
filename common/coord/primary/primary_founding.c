/*
 * primary_founding.c - keeps two foundings of a cluster apart.
 *
 * Nodes that all start without their volumes cannot know that their cluster
 * exists, so they found it again. The two logs then have the same node IDs,
 * terms and indexes, and Raft would take them for one.
 *
 * So the first leader draws an identity, and writes it into the member list
 * with the time. A cluster that began before protocol 9 draws one when it is
 * upgraded. Each node copies the committed identity to kv.raft
 * and sends it in its hello, and nodes of different foundings get no link. If
 * either has no identity yet, their directory IDs separate them.
 *
 * If the other founding counts on this node too, one of the two is wrong.
 * Unless its own is known to be older, the node is contested: it refuses
 * requests and links while the other keeps connecting. If the other is known to
 * be older, that lasts until the same peer returns without a conflict, or until
 * a restart. Nothing is saved, because clocks can be wrong.
 *
 * A node does not claim to be older if its cluster was never written to, or if
 * a founding that does lies in its clock's future. Nor if it has run since its
 * own founding: another one of the same list needed this node before that.
 *
 * A founder that is dialled by a node which it had added earlier needs no
 * clock. It is superseded: it keeps its store, but from then on is a member of
 * that cluster that has lost its data.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"

#include <string.h>
#include <sys/param.h>

/* A node that is refused dials again within a second. */
#define CONTESTED_MS 4000u
/* Clocks that differ by more are wrong. */
#define SKEW_MS 60000u

#define ADVICE                                                              \
	"check that each node has its own volume mounted, and see \"There " \
	"are two clusters\" in kv-troubleshooting(7)"

/* ---- this node's founding ---- */

struct founding primary_draw_founding(const struct primary *p)
{
	return (struct founding){
		.id = primary_mix(p->options.seed + p->state.dir_id) | 1,
		.time_ms = MAX(p->events.wall_ms(p->events.arg),
			       FOUNDED_LONG_AGO + 1),
	};
}

struct founding primary_founding(const struct primary *p)
{
	struct founding newest = primary_members(p)->founding;
	uint64_t index;

	if (p->state.founding.id != 0 || !primary_list_is_logged(p) ||
	    primary_state_is_superseded(&p->state))
		return p->state.founding;
	if (newest.id != 0 &&
	    newest.id == primary_committed_members(p, &index)->founding.id)
		return newest;
	return (struct founding){.time_ms = newest.time_ms <= FOUNDED_LONG_AGO
						    ? FOUNDED_LONG_AGO
						    : 0};
}

/* Cursors and archives hold this ID, so an upgrade must not change it. */
uint64_t primary_cluster_id(const struct primary *p)
{
	struct founding own = primary_founding(p);

	return own.time_ms == FOUNDED_LONG_AGO ? p->state.cluster_id : own.id;
}

static bool differ(struct founding a, struct founding b)
{
	return (a.time_ms != 0 && b.time_ms != 0 && a.time_ms != b.time_ms) ||
	       (a.id != 0 && b.id != 0 && a.id != b.id);
}

static void propose_identity(struct primary *p)
{
	struct members list = *primary_members(p);
	struct raft_members same;
	struct raft_status status;

	raft_status(p->core.raft, &status);
	if (!status.can_read || !primary_list_is_committed(p) ||
	    admin_hands_over(&p->admin))
		return;
	list.founding.id = primary_draw_founding(p).id;
	list.founding.time_ms = FOUNDED_LONG_AGO;
	primary_to_raft(&list, 0, &same);
	(void)primary_propose_members(p, &list, &same); /* or next time */
}

void primary_record_founding(struct primary *p)
{
	struct founding own;

	if (p->state.founding.id != 0)
		return;
	own = primary_founding(p);
	if (own.id == 0) {
		if (p->core.leads)
			propose_identity(p);
		return;
	}
	/* While it knew none, it accepted every founding. */
	for (unsigned i = 0; i < p->handshakes.n; i++)
		p->rivalry.link_epoch +=
			differ(own, p->handshakes.list[i].founding);
	p->state.founding = own;
	(void)primary_save(p); /* or it takes no part */
}

/* ---- another founding ---- */

bool primary_is_logged_voter(const struct primary *p)
{
	return primary_list_is_logged(p) && primary_is_voter(p) &&
	       !primary_state_is_superseded(&p->state);
}

/* Whether the peer knows this node's name by another directory. */
static bool expects_another(const struct primary *p,
			    const struct peer_hello *hello)
{
	return hello->told.id != 0 && hello->told.dir_id != p->state.dir_id;
}

/* One log never has two directories for the same voter ID, because a repair
 * changes the ID. Here each node is a voter by its own log, and not by the
 * other's. */
static bool directories_differ(const struct primary *p,
			       const struct peer_hello *hello)
{
	const struct member *peer =
		members_find_name(primary_members(p), hello->name);

	return primary_is_logged_voter(p) && hello->is_voter && peer != NULL &&
	       peer->voter && peer->dir_id != hello->dir_id &&
	       expects_another(p, hello) &&
	       (hello->told.id == p->state.id || hello->id == peer->id);
}

/* Whether this node is a founder, and all voters are. */
static bool has_only_founders(const struct primary *p)
{
	const struct members *list = primary_members(p);

	for (unsigned i = 0; i < list->n && p->state.loss == 0; i++)
		if (list->list[i].voter &&
		    members_find(&p->state.first, list->list[i].id) == NULL)
			return false;
	return p->state.began && p->state.first.n != 0;
}

/* Whether the peer had joined this node before this node's directory existed.
 */
static bool joined_before(const struct primary *p,
			  const struct peer_hello *hello)
{
	const struct members *first = &p->state.first;
	const struct members *list = primary_members(p);
	bool same_list = members_founded(first, hello->cluster_id);

	if (!hello->established || strcmp(hello->to, p->options.node) != 0)
		return false;
	/* The list differs if the founder's address has changed since. */
	if (first->n == 1)
		return hello->cluster_id != p->state.cluster_id &&
		       (same_list || expects_another(p, hello));
	return same_list && p->state.loss == 0 && list->n == first->n &&
	       members_find_name(list, hello->name) == NULL &&
	       expects_another(p, hello);
}

static void be_superseded(struct primary *p, const struct peer_hello *hello)
{
	primary_retire(p, false, NULL);
	snapshot_in_end(&p->fetch);
	p->state.cluster_id = hello->cluster_id;
	p->state.founding = hello->founding;
	p->state.began = false;
	p->state.protocol = PROTOCOL_LOWEST;
	p->handshakes.announced = 0;
	p->rivalry = (struct rivalry){.link_epoch = p->rivalry.link_epoch + 1};
	primary_lose(
		p, PRIMARY_LOST,
		"this node has lost its data and founded a second cluster, but "
		"'%s' at %s lists it as a member of the first",
		hello->name, hello->address);
	primary_say(p, "before you repair it, " ADVICE);
	primary_end_locks(p);
	primary_pump(p);
}

static void count_term(void *terms, uint64_t first, uint64_t term)
{
	(void)first;
	(void)term;
	++*(uint64_t *)terms;
}

/* Whether the log has only the entries with which leaders begin their terms. */
static bool is_unused(const struct primary *p)
{
	uint64_t terms = 0;

	if (p->store == NULL || !primary_is_logged_voter(p) ||
	    primary_has_keys(p))
		return false;
	(void)store_log_spans(p->store, count_term, &terms);
	return store_appended(p->store) <= terms;
}

uint64_t primary_created_ms(const struct primary *p)
{
	return is_unused(p) || p->rivalry.concedes ? HELLO_NOT_OLDER
						   : p->rivalry.created_ms;
}

/* A founding without a time is at least as old as a member's store. */
static bool is_older(struct founding a, uint64_t a_created_ms,
		     struct founding b)
{
	uint64_t ms = a.time_ms == FOUNDED_LONG_AGO ? a_created_ms : a.time_ms;

	return a_created_ms != HELLO_NOT_OLDER && ms != 0 && ms < b.time_ms;
}

/* An unrelated cluster may have the same secret, and a wrong address. */
static bool is_rival(const struct primary *p, const struct peer_hello *hello)
{
	return hello->cluster_id == p->state.cluster_id ||
	       (expects_another(p, hello) &&
		(has_only_founders(p) ||
		 members_find_name(primary_members(p), hello->name) != NULL));
}

int primary_check_founding(struct primary *p, const struct peer_hello *hello)
{
	struct founding own = primary_founding(p), other = hello->founding;
	struct rivalry *r = &p->rivalry;
	bool is_first, is_second = is_older(other, hello->created_ms, own);

	if (differ(own, other))
		r->concedes =
			(r->began_here && other.time_ms < own.time_ms &&
			 hello->cluster_id == p->state.cluster_id) ||
			(hello->created_ms != HELLO_NOT_OLDER &&
			 other.time_ms >
				 p->events.wall_ms(p->events.arg) + SKEW_MS);
	is_first = is_older(own, primary_created_ms(p), other);
	if (strcmp(r->elder, hello->name) == 0 && !is_second)
		r->elder[0] = '\0';
	if (!is_first && has_only_founders(p) && joined_before(p, hello)) {
		be_superseded(p, hello);
		return 0;
	}
	if (!differ(own, other) &&
	    ((own.id != 0 && other.id != 0) || !directories_differ(p, hello))) {
		if (strcmp(r->elder, hello->name) == 0)
			r->elder[0] = '\0';
		return primary_is_contested(p) ? primary_refuse_contested(p)
					       : 0;
	}
	if (!is_first && is_rival(p, hello)) {
		r->link_epoch += !primary_is_contested(p);
		r->contested_ms = p->now + CONTESTED_MS;
		if (is_second)
			memcpy(r->elder, hello->name, sizeof(r->elder));
		primary_end_locks(p);
	}
	return err_set(KV_ECONDITION,
		       "'%s' at %s belongs to another cluster than '%s', "
		       "founded %s: " ADVICE,
		       hello->name, hello->address, p->options.node,
		       is_first	   ? "later"
		       : is_second ? "earlier"
				   : "separately");
}

bool primary_is_contested(const struct primary *p)
{
	return p->rivalry.elder[0] != '\0' || p->now < p->rivalry.contested_ms;
}

int primary_refuse_contested(const struct primary *p)
{
	return err_set(KV_EUNAVAILABLE,
		       "two different clusters list '%s' as a member: " ADVICE,
		       p->options.node);
}

unsigned primary_link_epoch(const struct primary *p)
{
	return p->rivalry.link_epoch;
}
