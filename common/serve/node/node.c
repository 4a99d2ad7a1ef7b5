/*
 * node.c - see node.h.
 */
#include "serve/node/node_impl.h"

#include "base/clock.h"
#include "coord/quorum/quorum.h"
#include "coord/replica.h"
#include "serve/loop/committer.h"
#include "store/store.h"

#include <bsd/stdlib.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

/* Handshakes of those who dialled must end within this time. */
#define NODE_SHAKE_MS 5000u

/* The same complaint is written to the log once in so long a time. */
#define NODE_COMPLAIN_MS 60000u

void node_log(void *arg, const char *line)
{
	const struct node *node = arg;

	node_say(node, "%s", line);
}

/* Nodes that are listed here can only be on this machine. */
static bool is_local(const char *address)
{
	return strncmp(address, "127.", 4) == 0 ||
	       strncmp(address, "[::1]", 5) == 0 ||
	       strncmp(address, "localhost:", 10) == 0;
}

/* Makes the server take connections that are encrypted with it. */
static int node_share_secret(struct node *node)
{
	static const char purpose[] = "kv peer 1: encryption of links";
	struct tls_server **tls = node->host.tls;
	int r = 0;

	peer_secret_mac(&node->secret, false, slice_str(purpose),
			node->link_secret.own);
	peer_secret_mac(&node->secret, true, slice_str(purpose),
			node->link_secret.alternate);
	if (*tls == NULL && !is_local(node->address))
		r = tls_server_open(tls, NULL, NULL);
	if (r == 0 && *tls != NULL)
		tls_server_share(*tls, &node->link_secret);
	return r;
}

/* ---- handshakes ---- */

static void shake_mac(void *arg, bool alternate, struct slice text,
		      unsigned char mac[PEER_MAC_LEN])
{
	struct node *node = arg;

	peer_secret_mac(&node->secret, alternate, text, mac);
}

static void shake_hello(void *arg, const char *name, struct peer_hello *own)
{
	struct node *node = arg;

	replica_hello(node->replica, name, own);
	arc4random_buf(own->nonce, sizeof(own->nonce));
}

static int shake_meet(void *arg, const struct peer_hello *other)
{
	struct node *node = arg;
	const struct lanes *l;
	int r;

	if (node_is_cut(node, other->name))
		return err_set(KV_EUNAVAILABLE,
			       "the link is cut by fault injection");
	r = replica_accept(node->replica, other);
	l = node_find_lanes(node, other->name);
	if (r == 0 && l != NULL && other->to[0] != '\0' &&
	    !link_is_alive(&l->meter, clock_monotonic_ms()))
		peer_link_hurry(l->data);
	return r;
}

const struct peer_shake_ops *node_shake_ops(void)
{
	static const struct peer_shake_ops ops = {
		.mac = shake_mac,
		.hello = shake_hello,
		.meet = shake_meet,
	};

	return &ops;
}

/* Whoever is refused comes again at once: says it once in a while. */
static bool is_new(struct node *node, const char *text)
{
	uint64_t hash = XXH3_64bits(text, strlen(text));
	uint64_t now = clock_monotonic_ms();
	struct complaint *c;

	for (unsigned i = 0; i < NODE_COMPLAINTS; i++) {
		c = &node->complaints[i];
		if (c->hash == hash && c->at_ms != 0 &&
		    now - c->at_ms < NODE_COMPLAIN_MS)
			return false;
	}
	c = &node->complaints[node->next_complaint++ % NODE_COMPLAINTS];
	*c = (struct complaint){hash, now};
	return true;
}

void node_refused(struct node *node, const struct peer_hello *who,
		  const char *why)
{
	char line[ERR_TEXT_MAX + 512];

	if (who != NULL)
		snprintf(line, sizeof(line),
			 "refused a peer claiming to be '%s' at %s: %s",
			 who->name, who->address, why);
	else
		snprintf(line, sizeof(line), "refused a peer: %s", why);
	if (is_new(node, line))
		node_say(node, "%s", line);
}

/* ---- handshakes that do not end ---- */

void node_begin_handshake(struct node *node, struct node_handshake *h,
			  uint64_t connection)
{
	h->connection = connection;
	h->began_ms = clock_monotonic_ms();
	TAILQ_INSERT_TAIL(&node->handshakes, h, next);
}

void node_end_handshake(struct node *node, struct node_handshake *h)
{
	if (h->began_ms != 0)
		TAILQ_REMOVE(&node->handshakes, h, next);
	h->began_ms = 0;
}

/* Ends handshakes that take too long; returns when to look again. */
static uint64_t node_expire_handshakes(struct node *node, uint64_t now)
{
	struct node_handshake *h;

	while ((h = TAILQ_FIRST(&node->handshakes)) != NULL) {
		if (h->began_ms + NODE_SHAKE_MS > now)
			return h->began_ms + NODE_SHAKE_MS;
		node_refused(node, NULL, "handshake not completed");
		node->host.hub->ops->doom(node->host.hub, h->connection);
		node_end_handshake(node, h);
	}
	return UINT64_MAX;
}

/* ---- jobs ---- */

static void start_job(void *arg, void (*run)(void *job),
		      void (*done)(void *job), void *job)
{
	struct node *node = arg;

	node_job_start(node->host.loop, &node->job, run, done, job);
}

static void start_side_job(void *arg, void (*run)(void *job),
			   void (*done)(void *job), void *job)
{
	struct node *node = arg;

	node_job_start(node->host.loop, &node->side_job, run, done, job);
}

/* ---- what the coordinator wants ---- */

static void on_progress(void *arg)
{
	struct node *node = arg;

	hub_progress(node->host.hub);
}

static void on_lost(void *arg)
{
	struct node *node = arg;

	if (node->replica == NULL)
		return; /* nothing has been asked yet */
	node->timed_index = 0;
	hub_lost(node->host.hub);
}

/* The store's jobs have to end first: see swap_store(). */
static void on_replace_store(void *arg, int (*swap)(void *swap_arg),
			     void *swap_arg)
{
	struct node *node = arg;

	node->swap = swap;
	node->swap_arg = swap_arg;
	committer_hold(node->host.hub->committer, true);
}

static uint64_t on_wall_ms(void *arg)
{
	(void)arg;
	return clock_system_ms();
}

/* ---- life ---- */

/* The others have the list of members, too: a node that lost it is filled anew.
 */
static int start_masterless(struct node *node,
			    const struct primary_options *how,
			    const struct replica_events *events, uint64_t now)
{
	struct store *store = *node->host.store;
	char damage[ERR_TEXT_MAX], path[PATH_MAX];
	struct quorum *quorum;
	int r = quorum_new(&quorum, store, how, events, now);

	if (r == KV_EDAMAGED) {
		snprintf(damage, sizeof(damage), "%s", err_text());
		r = quorum_quarantine_members(how->dir, how->fs, path,
					      sizeof(path));
		if (r != 0)
			return r;
		node_say(node, "%s; the member list was moved to '%s'", damage,
			 path);
		r = quorum_new(&quorum, store, how, events, now);
	}
	if (r != 0)
		return r;
	node->replica = quorum_replica(quorum);
	node->primary = quorum_members(quorum);
	return 0;
}

static int start(struct node *node, const struct node_options *options)
{
	struct primary_options how = options->limits;
	struct replica_events events = {
		.progress = on_progress,
		.lost = on_lost,
		.replace_store = on_replace_store,
		.start_job = start_job,
		.start_side_job = start_side_job,
		.wall_ms = on_wall_ms,
		.follow_clock = clock_follow,
		.log = node_log,
		.arg = node,
	};
	struct store *store = *node->host.store;
	uint64_t now = clock_monotonic_ms();
	int r;

	node_link_events(&events);
	how.fs = node->host.store_options->fs;
	how.dir = node->host.dir;
	how.node = node->name;
	how.address = node->address;
	how.members = options->members;
	how.heartbeat_ms = options->heartbeat_ms;
	how.election_ms = options->election_ms;
	arc4random_buf(&how.seed, sizeof(how.seed));
	if (options->masterless)
		return start_masterless(node, &how, &events, now);
	r = primary_new(&node->primary, store, &how, &events, now);
	if (r == 0)
		node->replica = primary_replica(node->primary);
	return r;
}

static int load_secret(struct peer_secret *secret, const char *file,
		       const char *dir)
{
	char *path = NULL;
	int r;

	if (file == NULL && asprintf(&path, "%s/secret", dir) < 0)
		return err_set(KV_ENOMEM, "out of memory");
	r = peer_secret_read(secret, path != NULL ? path : file);
	free(path);
	return r;
}

int node_check_secret(const struct node_options *options, const char *dir)
{
	struct peer_secret secret;
	int r = load_secret(&secret, options->secret_file, dir);

	peer_secret_release(&secret);
	return r;
}

static int read_secret(struct node *node)
{
	int r = load_secret(&node->secret, node->secret_file, node->host.dir);

	return r != 0 ? r : node_share_secret(node);
}

static bool accepts(const struct tls_secret *a, const struct tls_secret *b)
{
	return memcmp(a->own, b->own, TLS_SECRET_LEN) == 0 ||
	       memcmp(a->alternate, b->own, TLS_SECRET_LEN) == 0;
}

void node_reload_secret(struct node *node)
{
	struct tls_secret before = node->link_secret;

	if (read_secret(node) != 0)
		node_say(node,
			 "cannot reload the cluster secret, keeping the "
			 "current one: %s",
			 err_text());
	else if (memcmp(&before, &node->link_secret, sizeof(before)) != 0)
		node_say(node, "reloaded the cluster secret");
	else
		node_say(node, "the cluster secret is unchanged");
	/* Open links stay, so nothing else would show it until one breaks. */
	if (!accepts(&before, &node->link_secret) ||
	    !accepts(&node->link_secret, &before))
		node_say(node,
			 "warning: nodes that have the previous secret cannot "
			 "reconnect; check that its files were copied whole, "
			 "and that no step of the rotation was skipped");
	explicit_bzero(&before, sizeof(before));
}

static void on_timer(uv_timer_t *timer)
{
	struct node *node = timer->data;

	node->armed_for = 0;
	node_expire_handshakes(node, clock_monotonic_ms());
	replica_tick(node->replica, clock_monotonic_ms());
}

int node_open(struct node **out, const struct node_options *options,
	      const struct node_host *host)
{
	struct node *node = calloc(1, sizeof(*node));
	int r;

	if (node == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	node->host = *host;
	node->loopback_only = options->loopback_only;
	node->allow_faults = options->allow_faults;
	node->masterless = options->masterless;
	node->election_ms = options->election_ms != 0 ? options->election_ms
						      : RAFT_ELECTION_MS;
	snprintf(node->name, sizeof(node->name), "%s", options->name);
	snprintf(node->address, sizeof(node->address), "%s", options->address);
	TAILQ_INIT(&node->handshakes);
	notices_init(&node->notices, host->hub, node_send_notice, node);
	uv_timer_init(host->loop, &node->timer);
	node->timer.data = node;
	*out = node;
	node->secret_file = options->secret_file;
	r = read_secret(node);
	return r != 0 ? r : start(node, options);
}

static void on_closed(uv_handle_t *handle)
{
	free(handle->data);
}

void node_close(struct node *node)
{
	node_job_finish(&node->job);
	node_job_finish(&node->side_job);
	if (node->replica != NULL)
		coord_free(&node->replica->coord);
	node_close_links(node);
	while (!TAILQ_EMPTY(&node->handshakes))
		node_end_handshake(node, TAILQ_FIRST(&node->handshakes));
	while (!LIST_EMPTY(&node->inbound))
		node_remove_inbound(LIST_FIRST(&node->inbound));
	peer_secret_release(&node->secret);
	explicit_bzero(&node->link_secret, sizeof(node->link_secret));
	uv_close((uv_handle_t *)&node->timer, on_closed);
}

struct replica *node_replica(const struct node *node)
{
	return node->replica;
}

/* ---- turns ---- */

/* On another thread: to free one key directory and load the next takes seconds
 * at millions of keys. */
static void run_swap(void *arg)
{
	struct node *node = arg;

	node->close_error[0] = node->open_error[0] = '\0';
	if (store_close(node->swapped) != 0)
		snprintf(node->close_error, ERR_TEXT_MAX, "%s", err_text());
	node->swapped = NULL;
	if (node->swap(node->swap_arg) != 0 ||
	    store_open(&node->swapped, node->host.dir,
		       node->host.store_options) != 0)
		snprintf(node->open_error, ERR_TEXT_MAX, "%s", err_text());
}

static void set_store(struct node *node, struct store *store)
{
	*node->host.store = node->host.hub->store = store;
	committer_set_store(node->host.hub->committer, store);
}

static void end_swap(void *arg)
{
	struct node *node = arg;

	node->swap = NULL;
	if (node->close_error[0] != '\0')
		node_say(node, "cannot close the replaced store cleanly: %s",
			 node->close_error);
	if (node->open_error[0] != '\0')
		node_say(node,
			 "cannot reopen the store: %s; fix the cause and "
			 "restart the server",
			 node->open_error);
	set_store(node, node->swapped);
	replica_set_store(node->replica, node->swapped);
}

/* Nothing is under way any more: puts the store that came in the place of ours.
 * A masterless node does so only with an empty one, and needs it at once. */
static void swap_store(struct node *node)
{
	node->swapped = *node->host.store;
	set_store(node, NULL);
	if (!node->masterless) {
		start_job(node, run_swap, end_swap, node);
		return;
	}
	run_swap(node);
	end_swap(node);
}

static void arm(struct node *node, uint64_t now, uint64_t probe_ms)
{
	uint64_t at = replica_deadline(node->replica);
	uint64_t handshakes = node_expire_handshakes(node, now);

	at = MIN(at, MIN(handshakes, probe_ms));
	if (at == node->armed_for)
		return;
	node->armed_for = at;
	hub_note_wake(node->host.hub);
	uv_update_time(node->host.loop);
	uv_timer_start(&node->timer, on_timer, at > now ? at - now : 0, 0);
}

const struct histogram *node_replication(const struct node *node)
{
	return &node->replication;
}

/* One entry at a time is followed on its way to a majority: the next is the
 * last one there is when that has arrived. */
static void time_replication(struct node *node)
{
	uint64_t revealed = node->replica->coord.revealed, now;
	const struct store *store = *node->host.store;
	bool arrived = node->timed_index != 0 && node->timed_index <= revealed;
	bool begins = (arrived || node->timed_index == 0) && store != NULL &&
		      store_appended(store) > revealed && !node->masterless &&
		      node_is_leader(node);

	if (!arrived && !begins)
		return;
	now = clock_monotonic_ns();
	if (arrived)
		histogram_add(&node->replication, now - node->timed_ns, 1);
	node->timed_index = begins ? store_appended(store) : 0;
	node->timed_ns = now;
}

void node_turn(struct node *node)
{
	node_hear_links(node);
	replica_tick(node->replica, clock_monotonic_ms());
	coord_turn(&node->replica->coord);
	node_renew_links(node);
	if (node->swap != NULL && node->job == NULL &&
	    committer_is_quiet(node->host.hub->committer))
		swap_store(node);
	time_replication(node);
	if (!node->masterless)
		notices_turn(&node->notices, node->replica);
	node_flush(node);
}

void node_flush(struct node *node)
{
	uint64_t probe_ms = node_probe_links(node, clock_monotonic_ms());

	node_flush_links(node);
	arm(node, clock_monotonic_ms(), probe_ms);
}

void node_wake(struct node *node)
{
	/* Not the loop's time, which stands still while input is handled. */
	uint64_t now = clock_monotonic_ms();
	bool due;

	if (now == node->woke_ms)
		return;
	node->woke_ms = now;
	due = replica_deadline(node->replica) <= now;
	replica_tick(node->replica, now);
	if (due)
		node_flush_links(node);
}

void node_receive(struct node *node, uint64_t connection, struct slice frame,
		  struct request_owner *owner)
{
	if (!notices_receive(&node->notices, connection, frame))
		replica_receive(node->replica, clock_monotonic_ms(), frame,
				owner);
}

void node_send_ticket(struct node *node, uint64_t ticket)
{
	notices_send_ticket(&node->notices, ticket);
}

void node_publish(struct node *node, struct slice batch)
{
	notices_publish(&node->notices, batch);
}

void node_note_sentinel(struct node *node)
{
	notices_note_sentinel(&node->notices);
}

void node_hear(struct node *node, const struct peer_hello *from)
{
	/* The id that the name has now. */
	const struct member *m =
		members_find_name(replica_peers(node->replica), from->name);

	if (!node_is_cut(node, from->name))
		replica_hear(node->replica, clock_monotonic_ms(),
			     m != NULL ? m->id : from->id);
}

/* ---- admin commands ---- */

static bool cut_names(struct node *node, struct slice names)
{
	if (names.len + 3 > sizeof(node->cut))
		return false;
	node->cut[0] = '\0';
	if (names.len != 0)
		snprintf(node->cut, sizeof(node->cut), ",%.*s,", (int)names.len,
			 names.data);
	return true;
}

bool node_is_cut(const struct node *node, const char *name)
{
	size_t len = strlen(name);
	const char *at = node->cut;

	if (at[0] == '\0')
		return false;
	while ((at = strstr(at, name)) != NULL) {
		if (at != node->cut && at[-1] == ',' && at[len] == ',')
			return true;
		at++;
	}
	return false;
}

static void cut(struct node *node, const struct request *req,
		struct reply *reply)
{
	if (!node->allow_faults)
		reply->code =
			err_set(KV_EPERM, "cannot cut links: the server was "
					  "not started with --allow-faults");
	else if (!cut_names(node, req->order.nodes))
		reply->code =
			err_set(KV_ETOOBIG, "cannot cut links: too many nodes");
	else if (req->order.nodes.len != 0)
		node_say(node,
			 "fault injection: links to and from %.*s are cut",
			 (int)req->order.nodes.len, req->order.nodes.data);
	else
		node_say(node, "fault injection: all links are restored");
}

bool node_takes_command(struct node *node, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	struct reply reply = {.op = OP_CLUSTER};

	if (req->order.kind != CLUSTER_CUT)
		return false;
	cut(node, req, &reply);
	reply.message = reply.code != 0 ? err_text() : NULL;
	fn(arg, req, &reply);
	return true;
}
