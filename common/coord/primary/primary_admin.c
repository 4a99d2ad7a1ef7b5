/*
 * primary_admin.c - see primary_admin.h.
 *
 * A node is added as a learner. Turning a learner into a voter once it has
 * caught up is not part of the command. Every leader does it, so that a change
 * of leaders in between leaves nothing half done. The command only waits for
 * that, in admin.joins, where it holds up no other.
 *
 * A client may give up that wait, and repeat the command at another leader. The
 * repair of a learner resumes its copy. That of a voter always erases it: it
 * may have damage that nobody has noticed.
 */
#include "coord/primary/primary_impl.h"

#include "base/bytes.h"
#include "base/err.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* How long each step of a command may take before it is given up. */
#define STEP_MS 3000u

/* How long a new member may take until it is met: it runs already, but the
 * machines may be busy. */
#define JOIN_MS 10000u

/* How long a node that is to end waits for its heir to lead. It is a matter of
 * two messages, and without them there is an election. */
#define RESIGN_MS 1000u

/* So many members, less one, a leader can add; the rest of an incarnation is
 * its term. */
#define NAMED_BITS 16

/* How often the leader looks whether a learner can be promoted. */
#define PROMOTE_MS 50u

/* A system key with the new ID of an erased node, whose name follows. */
#define ERASED_KEY KEY_SYSTEM_PREFIX "erased:"
#define ERASED_KEY_MAX (sizeof(ERASED_KEY) + MEMBER_NAME_MAX)

static void answer(struct primary *p, struct admin_command *c, int code,
		   const char *message)
{
	struct reply reply = {.op = OP_CLUSTER,
			      .code = code,
			      .message = message,
			      .cause = c->cause};

	c->phase = ADMIN_IDLE;
	if (c != &p->admin.command)
		p->admin.njoins--;
	else if (p->store != NULL)
		store_log_hold(p->store, false);
	c->fn(c->arg, NULL, &reply);
}

__attribute__((format(printf, 3, 4))) static void fail(struct primary *p,
						       int code,
						       const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	answer(p, &p->admin.command, code, text);
}

/* ---- erased nodes ---- */

static struct slice erased_key(char key[ERASED_KEY_MAX], const struct member *m)
{
	snprintf(key, ERASED_KEY_MAX, ERASED_KEY "%s", m->name);
	return slice_str(key);
}

/* Best effort. */
static void record_erasure(struct primary *p, const struct member *m)
{
	char key[ERASED_KEY_MAX], id[8];
	const struct change c = {.key = erased_key(key, m),
				 .value = slice_of(id, sizeof(id))};

	put_le64(id, m->id);
	(void)store_log_propose(p->store, &c, 1);
}

static bool was_erased(struct primary *p, const struct member *m)
{
	char key[ERASED_KEY_MAX];
	struct slice id;

	return store_system_get(p->store, erased_key(key, m), &id) == 0 &&
	       id.len == 8 && get_le64(id.data) == m->id;
}

/* ---- changes of the members ---- */

/* What the members would be then; KV_EUNAVAILABLE: not now. */
static int plan(const struct primary *p, enum raft_change kind, uint64_t id,
		struct raft_members *next)
{
	const struct primary_options *o = &p->options;
	const struct member *m = members_find(primary_members(p), id);
	bool changes_voters = kind == RAFT_PROMOTE || (m != NULL && m->voter);

	if (changes_voters && o->may_change != NULL &&
	    !o->may_change(o->arg, kind == RAFT_PROMOTE ? id : 0))
		return KV_EUNAVAILABLE;
	return raft_change(p->core.raft, kind, id, next);
}

static int change(struct primary *p, enum raft_change kind,
		  const struct members *list, uint64_t id)
{
	struct raft_members next;
	int r = plan(p, kind, id, &next);

	return r != 0 ? r : primary_propose_members(p, list, &next);
}

/* Makes a learner of it, with a new id. None is given out twice, and later ones
 * are higher, also than those in entries that are lost: a term has one leader.
 * (An index would not do: what was there may have been truncated.) */
static int name_learner(struct primary *p, struct member *m)
{
	if (p->admin.naming_term != p->core.term) {
		p->admin.naming_term = p->core.term;
		p->admin.named = 0;
	}
	if (p->admin.named + 1 == 1u << NAMED_BITS)
		return err_set(KV_ECONDITION,
			       "too many nodes were added in this term; "
			       "transfer leadership first");
	m->id = member_id(m->name,
			  p->core.term << NAMED_BITS | (p->admin.named + 1));
	m->dir_id = 0;
	m->voter = false;
	m->writer = 0;
	return 0;
}

static int add_learner(struct primary *p)
{
	struct member *m = &p->admin.command.member;
	struct members list = *primary_members(p);
	int r = name_learner(p, m);

	if (r == 0)
		r = members_add(&list, m);
	if (r == 0)
		r = change(p, RAFT_ADD, &list, m->id);
	if (r == 0)
		p->admin.named++;
	return r;
}

/* In one entry, so that a change of leaders leaves nothing half done. A learner
 * does not count, so it is a change by one voter like any other. */
int primary_replace(struct primary *p, struct member *m, uint64_t dir_id)
{
	struct members list = *primary_members(p);
	struct member new = *m;
	struct raft_members next;
	int r = plan(p, RAFT_REMOVE, m->id, &next);

	if (r == 0)
		r = name_learner(p, &new);
	if (r != 0)
		return r;
	new.dir_id = dir_id;
	members_drop(&list, m->id);
	r = members_add(&list, &new);
	if (r != 0)
		return r;
	primary_to_raft(&list, 0, &next);
	r = primary_propose_members(p, &list, &next);
	if (r != 0)
		return r;
	record_erasure(p, &new);
	p->admin.named++;
	*m = new;
	return 0;
}

static int drop_member(struct primary *p)
{
	struct members list = *primary_members(p);
	uint64_t id = p->admin.command.member.id;

	members_drop(&list, id);
	return change(p, RAFT_REMOVE, &list, id);
}

static bool promote(struct primary *p, const struct member *learner)
{
	const struct handshake *met = primary_handshake(p, learner->name);
	struct members list = *primary_members(p);
	struct raft_members next;

	if (met == NULL || plan(p, RAFT_PROMOTE, learner->id, &next) != 0)
		return false;
	/* The one who has caught up must be the one who is there. */
	for (unsigned i = 0; i < next.n; i++)
		if (next.list[i].id == learner->id &&
		    next.list[i].dir_id != met->member.dir_id)
			return false;
	for (unsigned i = 0; i < list.n; i++) {
		if (list.list[i].id != learner->id)
			continue;
		list.list[i].voter = true;
		list.list[i].dir_id = met->member.dir_id;
	}
	if (primary_propose_members(p, &list, &next) != 0)
		return false;
	primary_say(p, "'%s' has caught up and is now a voter", learner->name);
	return true;
}

/* A member was met with another directory id than it is listed with: its
 * directory was lost. It may not know. */
static void tell_forgetful(struct primary *p, const struct member *m)
{
	const struct handshake *met = primary_handshake(p, m->name);
	const struct frame frame = {
		.kind = FRAME_FORGOT,
		.forgot = {m->id, m->dir_id, p->core.term},
	};

	if (met == NULL || m->dir_id == 0 || met->member.dir_id == m->dir_id ||
	    m->id == p->state.id)
		return;
	(void)primary_send(p, m->id, &frame);
}

void primary_promote(struct primary *p)
{
	const struct members *list = primary_members(p);

	/* Between long writes there may be only one iteration to do it in. */
	if (!p->core.leads || p->now < p->admin.promote_ms ||
	    primary_is_busy(p))
		return;
	p->admin.promote_ms = p->now + PROMOTE_MS;
	for (unsigned i = 0; i < list->n; i++) {
		tell_forgetful(p, &list->list[i]);
		if (!list->list[i].voter)
			primary_send_survivor(p, &list->list[i]);
	}
	for (unsigned i = 0; i < list->n; i++)
		if (!list->list[i].voter && promote(p, &list->list[i]))
			break;
	primary_pump(p);
}

/* ---- admin commands ---- */

void primary_end_alone(struct primary *p)
{
	if (!p->state.alone || !p->core.leads || !primary_list_is_committed(p))
		return;
	p->state.alone = false;
	(void)primary_save(p); /* or it is dead */
}

/* Whether `copies` are a majority of those who will be members, while a copy
 * is running. A new node takes no copy away, so it does not count yet. False
 * was answered. */
static bool keeps_majority(struct primary *p, unsigned voters, unsigned copies)
{
	const struct admin_command *c = &p->admin.command;
	const struct members *list = primary_members(p);
	unsigned n = voters + (c->kind == CLUSTER_REPAIR);
	const struct member *learner = NULL;

	for (const struct member *m = list->list; m < list->list + list->n; m++)
		if (!m->voter) {
			learner = m;
			n += was_erased(p, m);
		}
	if (learner == NULL || copies > n / 2)
		return true;
	fail(p, KV_EUNAVAILABLE,
	     "'%s' is being synchronised, so without '%s' only %u of %u nodes "
	     "would have the data: wait for that copy, or if its node is gone, "
	     "remove that",
	     learner->name, c->member.name, copies, n);
	return false;
}

/* Whether the others could agree on anything without it. False: not known yet,
 * or no, which was answered. */
static bool others_can_do_without(struct primary *p, const struct member *m)
{
	const struct admin_command *c = &p->admin.command;
	unsigned voters = 0, there = 0;
	struct raft_status status;

	if (!m->voter)
		return true;
	raft_status(p->core.raft, &status);
	for (unsigned i = 0; i < status.npeers; i++) {
		const struct raft_peer_status *peer = &status.peers[i];

		if (!peer->voter || peer->id == m->id)
			continue;
		voters++;
		there += (peer->id == p->state.id || peer->active) &&
			 !primary_has_lost(p, peer->id);
	}
	/* Until then one may count as active who was gone before. */
	if (p->now <= c->begun_ms + status.active_ms) {
		(void)keeps_majority(p, voters, voters);
		return false;
	}
	if (there > voters / 2)
		return keeps_majority(p, voters, there);
	p->admin.command.cause = CAUSE_NODES_DOWN;
	fail(p, KV_ECONDITION,
	     "'%s' cannot be %s now: %u of the other nodes are reachable and "
	     "%u are needed; bring the others back first",
	     m->name, c->kind == CLUSTER_REMOVE ? "removed" : "repaired", there,
	     voters / 2 + 1);
	return false;
}

static void step_remove(struct primary *p)
{
	struct admin_command *c = &p->admin.command;
	const struct member *m = members_find(primary_members(p), c->member.id);
	int r = 0;

	if (m == NULL && primary_list_is_committed(p))
		answer(p, &p->admin.command, 0, NULL);
	else if (m != NULL && others_can_do_without(p, m))
		r = drop_member(p);
	if (r != 0 && r != KV_EUNAVAILABLE)
		fail(p, r,
		     "'%s' cannot be removed while it is the leader; transfer "
		     "leadership first",
		     c->member.name);
}

/* The voters stay the same, so a masterless cluster needs no anti-entropy pass
 * first. */
static void step_update(struct primary *p)
{
	const struct member *moved = &p->admin.command.member;
	struct members list = *primary_members(p);
	struct raft_members same;
	struct raft_status status;
	int r;

	raft_status(p->core.raft, &status);
	if (!status.can_read || !primary_list_is_committed(p))
		return;
	if (strcmp(members_find_name(&list, moved->name)->address,
		   moved->address) == 0) {
		answer(p, &p->admin.command, 0, NULL);
		return;
	}
	primary_to_raft(&list, 0, &same);
	r = members_move(&list, moved);
	if (r == 0)
		r = primary_propose_members(p, &list, &same);
	if (r != 0 && r != KV_EUNAVAILABLE)
		fail(p, r, "'%s' cannot be updated: %s", moved->name,
		     err_text());
}

/* Ends the commands that wait for that learner, or for any if `name` is NULL.
 */
static void end_joins(struct primary *p, const char *name, int code,
		      const char *why)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		struct admin_command *c = &p->admin.joins[i];

		if (c->phase != ADMIN_IDLE &&
		    (name == NULL || strcmp(name, c->member.name) == 0))
			answer(p, c, code, why);
	}
}

static void begin_join(struct primary *p)
{
	struct admin_command *c = p->admin.joins;

	/* Each is about another member. */
	assert(p->admin.njoins < MEMBERS_MAX);
	while (c->phase != ADMIN_IDLE)
		c++;
	*c = p->admin.command;
	c->deadline_ms = p->now + JOIN_MS;
	p->admin.njoins++;
	p->admin.command.phase = ADMIN_IDLE;
}

static void step_join(struct primary *p, struct admin_command *c)
{
	const struct member *m =
		members_find_name(primary_members(p), c->member.name);
	char key[KEY_TEXT_MAX];
	int r = 0;

	assert(m != NULL); /* see cancel_join() */
	if (m->voter && primary_list_is_committed(p))
		answer(p, c, 0, NULL);
	else if (c->resumes && !m->voter && primary_needs_repair(p, m))
		r = err_set(KV_EUNAVAILABLE,
			    "'%s' has lost its data again: repeat the repair",
			    m->name);
	else if (primary_member_health(p, m) == HEALTH_NEWER)
		r = err_set(
			KV_ETIMEOUT,
			"'%s' may have writes that the survivor lacks, and was "
			"not erased: restart it with an empty directory, "
			"or remove it",
			m->name);
	else if (snapshots_out_lack(&p->snapshots, m->id) &&
		 primary_lacks_values(p) && primary_heals_in_vain(p))
		r = err_set(KV_EDAMAGED,
			    "cannot resynchronise '%s': the value of '%s' is "
			    "damaged on every "
			    "reachable node; set or delete that key, and "
			    "resynchronisation "
			    "will resume",
			    m->name,
			    key_text(store_damaged_key(p->store, 0), key));
	else if (primary_handshake(p, m->name) == NULL &&
		 p->now >= c->deadline_ms)
		r = err_set(
			KV_ETIMEOUT,
			"'%s' at %s has not connected or was refused (see the "
			"logs); it will be synchronised once it connects, "
			"otherwise remove it",
			m->name, m->address);
	if (r != 0)
		answer(p, c, r, err_text());
}

static void step_add(struct primary *p)
{
	int r = add_learner(p);

	if (r == 0)
		begin_join(p);
	else if (r != KV_EUNAVAILABLE)
		fail(p, r, "'%s' cannot be added: %s",
		     p->admin.command.member.name,
		     r == KV_ETOOBIG ? "too many nodes" : err_text());
}

static void step_repair(struct primary *p)
{
	struct admin_command *c = &p->admin.command;
	const struct member *m = members_find(primary_members(p), c->member.id);
	int r;

	assert(m != NULL); /* see admin_takes_out() */
	if (!m->voter && !primary_needs_repair(p, m)) {
		c->resumes = true;
		begin_join(p);
		return;
	}
	if (!others_can_do_without(p, m))
		return;
	r = primary_replace(p, &c->member, 0);
	if (r == 0)
		begin_join(p);
	else if (r != KV_EUNAVAILABLE)
		fail(p, r, "'%s' cannot be repaired: %s", c->member.name,
		     err_text());
}

/* What was carried out is to be answered first: the next leader could not say
 * how it ended. */
static bool all_is_answered(const struct primary *p)
{
	return !p->core.has_reads && !primary_is_busy(p) &&
	       !primary_has_steps(p) &&
	       p->replica.coord.confirmed == p->core.round &&
	       p->replica.coord.revealed == store_appended(p->store);
}

/* Whether the heir still lacks entries, and has got some since the last look.
 * The core would give up after one election timeout. */
static bool heir_catches_up(struct primary *p)
{
	struct admin_command *c = &p->admin.command;
	struct raft_status status;
	uint64_t match = 0;

	raft_status(p->core.raft, &status);
	for (unsigned i = 0; i < status.npeers; i++)
		if (status.peers[i].id == c->member.id)
			match = status.peers[i].match;
	if (c->match != 0 && match > c->match)
		c->moved_ms = p->now;
	c->match = match;
	if (c->moved_ms == 0)
		c->moved_ms = p->now;
	return match < status.last && !c->resigns &&
	       (p->now < c->moved_ms + status.active_ms || primary_advances(p));
}

static void hand_over(struct primary *p)
{
	struct admin_command *c = &p->admin.command;

	if (primary_advances(p))
		c->deadline_ms = p->now + STEP_MS;
	if ((!all_is_answered(p) && p->now < c->deadline_ms) ||
	    heir_catches_up(p))
		return;
	c->deadline_ms = p->now + (c->resigns ? RESIGN_MS : STEP_MS);
	c->phase = ADMIN_HALF_DONE;
	if (raft_transfer(p->core.raft, p->now, c->member.id) != 0)
		fail(p, KV_EUNAVAILABLE, "cannot transfer leadership to '%s'",
		     c->member.name);
}

static void step_transfer(struct primary *p)
{
	struct admin_command *c = &p->admin.command;

	/* With an entry less than the others, the heir would lose the election.
	 */
	if (p->store != NULL)
		store_log_hold(p->store, true);
	if (p->core.leader == c->member.id)
		answer(p, &p->admin.command, 0, NULL);
	else if (p->core.leads && c->phase == ADMIN_BEGUN)
		hand_over(p);
	else if (c->resigns && p->now >= c->deadline_ms)
		fail(p, KV_EUNAVAILABLE,
		     "leadership transfer to '%s' timed out", c->member.name);
	else if (p->core.leads && !raft_transferring(p->core.raft))
		fail(p, KV_EUNAVAILABLE,
		     "leadership transfer to '%s' timed out; '%s' is still the "
		     "leader",
		     c->member.name, p->options.node);
	else if (p->core.leader != 0 && !p->core.leads)
		fail(p, KV_EUNAVAILABLE,
		     "leadership transfer to '%s' failed: another node became "
		     "leader",
		     c->member.name);
	else if (p->now >= c->deadline_ms)
		fail(p, KV_EUNKNOWN,
		     "leadership transfer outcome unknown: no leader is known "
		     "yet");
}

void primary_admin_step(struct primary *p)
{
	struct admin_command *c = &p->admin.command;

	if (!admin_is_busy(&p->admin) || !primary_takes_part(p))
		return;
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (p->admin.joins[i].phase != ADMIN_IDLE)
			step_join(p, &p->admin.joins[i]);
	if (c->phase == ADMIN_IDLE)
		return;
	if (c->kind == CLUSTER_TRANSFER)
		step_transfer(p);
	else if (!p->core.leads)
		return; /* primary_admin_lost() has seen to it */
	else if (c->kind == CLUSTER_ADD)
		step_add(p);
	else if (c->kind == CLUSTER_REPAIR)
		step_repair(p);
	else if (c->kind == CLUSTER_UPDATE)
		step_update(p);
	else
		step_remove(p);
	primary_pump(p);
}

void primary_admin_lost(struct primary *p)
{
	static const char why[] =
		"the leader changed during the command: check 'kv-cluster "
		"status' and repeat the command if necessary";

	if (admin_hands_over(&p->admin))
		end_joins(p, NULL, KV_EUNKNOWN, why);
	else
		primary_admin_end(p, why);
}

void primary_admin_end(struct primary *p, const char *why)
{
	end_joins(p, NULL, KV_EUNKNOWN, why);
	if (p->admin.command.phase != ADMIN_IDLE)
		fail(p, KV_EUNKNOWN, "%s", why);
}

/* ---- a leader ends ---- */

static void on_handed_over(void *arg, const struct request *req,
			   const struct reply *reply)
{
	struct primary *p = arg;

	(void)req;
	if (reply->code == 0)
		primary_say(p, "leadership transferred to '%s'",
			    p->admin.command.member.name);
	else
		primary_say(p, "leadership not transferred: %s",
			    reply->message);
}

/* Hands over without having been told to by an administrator. */
static void transfer(struct primary *p, const struct member *heir, bool resigns)
{
	p->admin.command = (struct admin_command){
		.phase = ADMIN_BEGUN,
		.resigns = resigns,
		.kind = CLUSTER_TRANSFER,
		.member = *heir,
		.deadline_ms = p->now + STEP_MS,
		.fn = on_handed_over,
		.arg = p,
	};
}

void primary_resign(struct replica *r)
{
	struct primary *p = (struct primary *)r;
	const struct member *heir;

	if (!p->core.leads || !primary_takes_part(p) ||
	    admin_hands_over(&p->admin))
		return;
	primary_admin_end(p, "the leader began to shut down during the "
			     "command: repeat the command if necessary");
	heir = members_find(primary_members(p), primary_heir(p, false));
	if (heir != NULL)
		transfer(p, heir, true);
}

void primary_yield(struct primary *p, const char *trouble)
{
	const struct member *heir =
		members_find(primary_members(p), primary_heir(p, true));

	if (heir == NULL || admin_hands_over(&p->admin))
		return;
	primary_admin_end(p,
			  "the leader's disk became full or stalled during the "
			  "command: repeat the command if necessary");
	primary_say(p,
		    "this node's disk is %s: transferring leadership to '%s'",
		    trouble, heir->name);
	transfer(p, heir, false);
}

void primary_yield_in_doubt(struct primary *p)
{
	const struct member *heir = primary_clock_heir(p);

	if (heir == NULL || admin_is_busy(&p->admin))
		return;
	primary_say(p,
		    "this node cannot tell whose clock is wrong: transferring "
		    "leadership to '%s'",
		    heir->name);
	transfer(p, heir, false);
}

bool primary_resigns(const struct replica *r)
{
	const struct admin *a = &((const struct primary *)r)->admin;

	return a->command.phase != ADMIN_IDLE && a->command.resigns;
}

/* As when all nodes of a cluster are stopped at once. */
void primary_admin_link_lost(struct primary *p, uint64_t id)
{
	if (primary_resigns(&p->replica) && p->admin.command.member.id == id)
		fail(p, KV_EUNAVAILABLE, "lost the connection to '%s'",
		     p->admin.command.member.name);
}

/* ---- taking one ---- */

static bool take_text(struct slice from, char *to, size_t size)
{
	if (from.len >= size ||
	    (from.len != 0 && memchr(from.data, 0, from.len) != NULL))
		return false;
	if (from.len != 0)
		memcpy(to, from.data, from.len);
	to[from.len] = '\0';
	return true;
}

/* Fills in whom it is about; 0, or why it cannot be. */
static int take_member(const struct primary *p,
		       const struct cluster_order *order, struct member *m)
{
	const struct member *known;
	int r;

	if (!take_text(order->node, m->name, sizeof(m->name)) ||
	    !take_text(order->address, m->address, sizeof(m->address)))
		return err_set(KV_EUSAGE, "node name or address is too long");
	r = member_check_name(m->name);
	if (r != 0)
		return r;
	known = members_find_name(primary_members(p), m->name);
	if (order->kind == CLUSTER_ADD) {
		if (known != NULL)
			return err_set(KV_ECONDITION,
				       "'%s' is already a member", m->name);
		return member_check_address(m->address);
	}
	if (known == NULL)
		return err_set(KV_ECONDITION, "'%s' is not a member%s", m->name,
			       order->kind == CLUSTER_REPAIR
				       ? "; add it with 'kv-cluster add'"
				       : "");
	if (order->kind == CLUSTER_UPDATE)
		return member_check_address(m->address);
	*m = *known;
	return 0;
}

static int check(const struct primary *p, const struct cluster_order *order,
		 struct member *m)
{
	if (order->kind == CLUSTER_CUT)
		return err_set(KV_EPERM,
			       "fault injection is disabled on this server");
	if (p->admin.command.phase != ADMIN_IDLE)
		return err_set(KV_EUNAVAILABLE,
			       "another admin command is in progress");
	return take_member(p, order, m);
}

/* What would take the leader's own place away. Nobody is to know that a
 * masterless cluster has one: it hands over by itself. So does a node that may
 * have resynchronised itself and been elected before its repair was ordered. */
static int step_aside(struct primary *p, const struct admin_command *c)
{
	const struct member *self = &c->member;
	const struct member *heir =
		members_find(primary_members(p), primary_heir(p, false));

	if (!p->options.masterless &&
	    (c->kind != CLUSTER_REPAIR || member_incarnation(self->id) == 0))
		return err_set(KV_ECONDITION,
			       "'%s' is the leader; transfer leadership first",
			       self->name);
	if (heir == NULL)
		return err_cause_set(
			CAUSE_NODES_DOWN, KV_ECONDITION,
			"'%s' cannot be taken out now: no other node can take "
			"over the member list; bring the others back first",
			self->name);
	transfer(p, heir, false);
	return err_set(KV_EUNAVAILABLE,
		       "'%s' must first hand the member list over to another "
		       "node: try again",
		       self->name);
}

/* A node that is being added may have lost its disk meanwhile, or never come;
 * one that is being added or repaired may have moved. It would be waited for in
 * vain. Clients resume after KV_EUNKNOWN, which would undo a removal. */
static void cancel_join(struct primary *p, const struct admin_command *next)
{
	char why[ERR_TEXT_MAX];

	snprintf(why, sizeof(why),
		 "command cancelled: '%s' is being %s instead",
		 next->member.name,
		 next->kind == CLUSTER_REPAIR	? "repaired"
		 : next->kind == CLUSTER_REMOVE ? "removed"
						: "moved");
	if (next->kind != CLUSTER_TRANSFER)
		end_joins(p, next->member.name,
			  next->kind == CLUSTER_REMOVE ? KV_ETIMEOUT
						       : KV_EUNKNOWN,
			  why);
}

void primary_admin(struct primary *p, const struct request *req,
		   coord_reply_fn *fn, void *arg)
{
	struct admin_command command = {
		.phase = ADMIN_BEGUN,
		.kind = req->order.kind,
		.begun_ms = p->now,
		.deadline_ms = p->now + STEP_MS,
		.fn = fn,
		.arg = arg,
	};
	int r;

	/* In masterless mode, a change may wait long for anti-entropy. */
	if (p->admin.command.phase == ADMIN_BEGUN &&
	    !admin_hands_over(&p->admin) &&
	    p->now >= p->admin.command.deadline_ms)
		fail(p, KV_EUNKNOWN,
		     "command cancelled by another one: check "
		     "'kv-cluster status' and repeat it if necessary");
	r = check(p, &req->order, &command.member);
	if (r == 0 && command.member.id == p->state.id &&
	    (command.kind == CLUSTER_REMOVE || command.kind == CLUSTER_REPAIR))
		r = step_aside(p, &command);
	if (r != 0) {
		fn(arg, req,
		   &(struct reply){.op = OP_CLUSTER,
				   .code = r,
				   .message = err_text(),
				   .cause = err_cause()});
		return;
	}
	cancel_join(p, &command);
	p->admin.command = command;
}
