/*
 * server.c - see server.h.
 *
 * One turn of a loop: input of all sessions is handled and answered as far
 * as possible, then (turn_ended) what they wrote becomes one group to sync.
 */
#include "serve/server.h"

#include "base/arena.h"
#include "base/cause.h"
#include "base/clock.h"
#include "base/memory_budget.h"
#include "coord/mirror/mirror.h"
#include "coord/quorum/quorum.h"
#include "fs/flags.h"
#include "fs/holders.h"
#include "fs/sharing.h"
#include "proto/resp/channels.h"
#include "proto/resp/resp.h"
#include "proto/resp/script/scripts.h"
#include "raft/raft.h"
#include "search/search.h"
#include "serve/front_end.h"
#include "serve/loop/memory_guard.h"
#include "serve/loop/threads.h"
#include "serve/loop/users.h"
#include "serve/metrics/metrics.h"
#include "serve/node/node.h"
#include "serve/on_demand.h"
#include "serve/os/accounts.h"
#include "serve/os/memory.h"
#include "serve/os/supervisor.h"
#include "serve/os/tcp_listeners.h"
#include "serve/session/blocked.h"
#include "serve/session/hub_sessions.h"
#include "serve/session/session.h"
#include "store/store.h"
#include "tls/tls.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

/* Longer than networks take to find another way. */
#define STALL_MS 60000u

/* How long peers may take to fetch their last replies. */
#define GRACE_MS 5000u
#define REDIRECT_MS 1000u

/* A server that was killed or told to stop may not be quite gone yet. */
#define LOCK_TIMEOUT_MS 1000u
/* The owner is usually another server, which our client is waiting to use. */
#define DEMAND_LOCK_MS 30u

/* The log says at most this often that connections could not be accepted, or
 * that background work failed. */
#define COMPLAIN_MS 10000u

#define DAY_MS 86400000u

struct server {
	struct server_options options;
	struct server_info info;
	struct memory_budget memory;
	struct memory_guard guard;
	struct fs *fs;	     /* the locked directory */
	struct store *store; /* of a front end: its mirror's, or NULL */
	struct store_options store_options;
	char *store_address; /* for the store's lock file */
	struct coord *coord;
	struct node *node;	     /* NULL: alone; else `coord` is its own */
	struct front_end *front_end; /* the same */
	struct committer *committer;
	struct threads threads;
	struct hub *hub; /* the first */
	struct tcp_listeners tcp;
	struct listener local;
	struct holders holders;
	struct on_demand demand; /* in use if it has a hub */
	uv_timer_t grace, daily;
	uv_signal_t on_term, on_int, on_hup;
	struct users *users;	/* NULL: everybody may do everything */
	struct tls_server *tls; /* NULL: connections are not encrypted */
	struct accounts accounts;
	bool has_accounts, has_handles;
	bool resigns, stopping;
	uint64_t handover_ms; /* when one was last under way; or 0 */
	uint64_t complained_ms, complained_task_ms;
	char *socket;	    /* absolute; NULL: none */
	struct buf hosts;   /* their names, separated by spaces */
	struct buf address; /* see server_address() */
};

#define say(server, ...)                                             \
	log_printf((server)->options.log, (server)->options.log_arg, \
		   __VA_ARGS__)

static void on_committed(void *arg, struct hub *hub, int failed)
{
	struct server *server = arg;
	const char *why = "";

	if (failed != 0) {
		hub_enter(hub);
		store_failed(server->store, &why);
		hub_leave(hub);
		say(server,
		    "the %s is now read-only: %s; fix the cause and restart "
		    "the server",
		    server->front_end != NULL ? "search index" : "store", why);
	}
	/* What this sets free, and what sessions write that were held back. */
	hub_enter(hub);
	coord_flushed(server->coord, failed);
	threads_committed(&server->threads, hub);
	hub_leave(hub);
	hub_committed(hub);
	if (server->node != NULL)
		coord_turn(server->coord);
}

static bool may_complain(uint64_t *last_ms)
{
	uint64_t now = clock_monotonic_ms();

	if (*last_ms != 0 && now - *last_ms <= COMPLAIN_MS)
		return false;
	*last_ms = now;
	return true;
}

static void on_rest(void *arg, bool rests)
{
	memory_guard_rest(&((struct server *)arg)->guard, rests);
}

static void on_task_failed(void *arg)
{
	struct server *server = arg;

	if (may_complain(&server->complained_task_ms))
		say(server, "background work failed and will be retried: %s",
		    err_text());
}

static void on_news(void *arg, const char *line)
{
	const struct server *server = arg;

	say(server, "%s", line);
}

static void on_connection(void *arg, uv_stream_t *stream, int status)
{
	struct server *server = arg;

	if (status == 0 && threads_accept(&server->threads, stream))
		session_accept(server->hub, stream);
	else if (status != 0 && may_complain(&server->complained_ms))
		say(server, "cannot accept a connection: %s",
		    uv_strerror(status));
}

static void on_grace(uv_timer_t *timer)
{
	struct server *server = timer->data;
	size_t nsessions;

	hub_enter(server->hub);
	nsessions = threads_counts(&server->threads).sessions;
	hub_leave(server->hub);
	say(server,
	    "closing %zu connections that are not reading their replies",
	    nsessions);
	threads_order(&server->threads, HUB_CLOSE);
}

static void close_listeners(struct server *server)
{
	tcp_listeners_close(&server->tcp);
	listener_close(&server->local);
}

static void stop(void *arg)
{
	struct server *server = arg;

	if (server->stopping)
		return;
	server->stopping = true;
	supervisor_tell("STOPPING=1");
	if (server->demand.hub != NULL)
		uv_timer_stop(&server->demand.timer);
	close_listeners(server);
	hub_enter(server->hub);
	if (server->node != NULL)
		replica_resign(node_replica(server->node));
	coord_end_waits(server->coord);
	hub_leave(server->hub);
	committer_wind_down(server->committer);
	threads_order(&server->threads, HUB_DRAIN);
	uv_timer_start(&server->grace, on_grace, GRACE_MS, 0);
}

/* Writes that were forwarded to this node have to be refused, not dropped: only
 * then can their nodes send them to the next leader. */
static bool is_handing_over(struct server *server)
{
	if (!replica_resigns(node_replica(server->node)))
		return server->handover_ms != 0 &&
		       node_awaits_frames(server->node, server->handover_ms);
	server->handover_ms = clock_monotonic_ms();
	return true;
}

/* The time for redirects counts from the end of the handover. */
static void on_redirected(uv_timer_t *timer)
{
	struct server *server = timer->data;
	bool was_resigning = server->resigns;

	server->resigns = replica_resigns(node_replica(server->node));
	if (was_resigning)
		uv_timer_start(timer, on_redirected,
			       server->resigns ? REDIRECT_MS / 20 : REDIRECT_MS,
			       0);
	else
		stop(server);
}

/* Cluster clients learn of the next leader only from this node's MOVED. */
static void redirect_and_stop(struct server *server)
{
	hub_enter(server->hub);
	replica_resign(node_replica(server->node));
	hub_leave(server->hub);
	server->resigns = true;
	on_redirected(&server->grace);
}

static void on_signal(uv_signal_t *handle, int signum)
{
	struct server *server = handle->data;

	if (server->stopping)
		return;
	if (server->demand.hub != NULL) {
		on_demand_leave(&server->demand);
		return;
	}
	say(server, "stopping on %s", signum == SIGTERM ? "SIGTERM" : "SIGINT");
	if (server->node != NULL && server->options.node->redirect &&
	    !uv_is_active((uv_handle_t *)&server->grace))
		redirect_and_stop(server);
	else
		stop(server);
}

static void reload_users(struct server *server)
{
	const struct server_options *o = &server->options;
	const char *path = o->users_file;
	struct users *again;

	if (users_open(&again, path, o->log, o->log_arg) != 0) {
		say(server,
		    "cannot reload the users file, keeping the current users: "
		    "%s",
		    err_text());
		return;
	}
	hub_enter(server->hub);
	users_replace(server->users, again);
	hub_leave(server->hub);
	say(server, "reloaded the users file '%s'", path);
}

static void warn_of_expiry(struct server *server, const struct tls_server *tls)
{
	const struct tls_expiry e = tls_server_expiry(tls);
	char text[TLS_EXPIRY_TEXT_MAX];

	if (e.own != 0 && e.own <= clock_system_ms() / 1000)
		say(server,
		    "the certificate in '%s' has expired: clients will reject "
		    "it",
		    server->options.tls_certificate);
	else if (tls_check_expiry(e, text) != TLS_VALID)
		say(server, "warning: %s", text);
}

static void on_day(uv_timer_t *timer)
{
	struct server *server = timer->data;

	warn_of_expiry(server, server->tls);
}

static int read_certificate(struct server *server, struct tls_server **out)
{
	const struct server_options *o = &server->options;
	int r = tls_server_open(out, o->tls_certificate, o->tls_key);

	if (r == 0)
		warn_of_expiry(server, *out);
	return r;
}

static void reload_certificate(struct server *server)
{
	const char *path = server->options.tls_certificate;
	struct tls_server *again;
	char date[32] = "an unknown date";
	bool changed;
	time_t ends;
	struct tm tm;

	if (read_certificate(server, &again) != 0) {
		say(server,
		    "cannot reload the certificate, keeping the current one: "
		    "%s",
		    err_text());
		return;
	}
	hub_enter(server->hub);
	changed = tls_server_replace(server->tls, again);
	ends = (time_t)tls_server_expiry(server->tls).own;
	hub_leave(server->hub);
	if (ends != 0 && gmtime_r(&ends, &tm) != NULL)
		strftime(date, sizeof(date), "%FT%TZ", &tm);
	if (changed)
		say(server, "reloaded the certificate '%s', valid until %s",
		    path, date);
	else
		say(server, "the certificate '%s' is unchanged, valid until %s",
		    path, date);
}

static void on_hangup(uv_signal_t *handle, int signum)
{
	struct server *server = handle->data;

	(void)signum;
	if (server->options.reopen_log != NULL)
		server->options.reopen_log(server->options.log_arg);
	if (server->users != NULL)
		reload_users(server);
	if (server->options.tls_certificate != NULL)
		reload_certificate(server);
	if (server->node != NULL)
		node_reload_secret(server->node);
}

int server_check_files(const struct server_options *o)
{
	struct tls_server *tls = NULL;
	struct users *users = NULL;
	char text[TLS_EXPIRY_TEXT_MAX];
	int r = 0;

	if (o->users_file != NULL)
		r = users_open(&users, o->users_file, o->log, o->log_arg);
	if (r == 0 && o->tls_certificate != NULL)
		r = tls_server_open(&tls, o->tls_certificate, o->tls_key);
	if (tls != NULL &&
	    tls_check_expiry(tls_server_expiry(tls), text) == TLS_EXPIRED)
		r = err_set(KV_EDATA, "%s", text);
	if (r == 0 && o->node != NULL)
		r = node_check_secret(o->node, o->dir);
	users_close(users);
	tls_server_close(tls);
	return r;
}

static void turn_ended(void *arg, struct hub *hub)
{
	struct server *server = arg;
	bool is_first = hub == server->hub;
	bool may_step = true, again;

	do {
		hub_turn(hub);
		if (server->node != NULL)
			node_turn(server->node);
		else
			coord_turn(server->coord);
		/* The first hub also sees to what its timers wrote and, at
		 * their next tick, to a store that failed on another. */
		if (is_first || hub->view.waiting != 0)
			committer_run(server->committer, hub);
		again = hub_turn(hub);
		if (!again && server->node != NULL) {
			node_flush(server->node);
			again = may_step &&
				replica_step(node_replica(server->node));
			may_step = false;
		}
	} while (again);
	if (!is_first || !server->stopping)
		return;
	if (server->node != NULL && is_handing_over(server))
		return;
	if (server->node != NULL && hub_is_drained(hub))
		hub_close_all(hub);
	if (threads_is_done(&server->threads) &&
	    committer_is_idle(server->committer))
		uv_stop(hub->loop);
}

static void fill_hub(struct server *server, struct hub *hub, size_t most)
{
	const struct server_options *o = &server->options;
	size_t share = memory_request_max(&server->memory);

	/* Sessions must not wait for a mirror's store, or fail with it. */
	hub->store = server->front_end == NULL ? server->store : NULL;
	hub->coord = hub->parser->coord = server->coord;
	hub->committer = server->committer;
	hub->users = hub->parser->users = server->users;
	hub->parser->host = server->hosts.data;
	hub->tls = server->tls;
	hub->slow.limit_ns = o->slow_ns;
	hub->slow.log = o->log;
	hub->slow.log_arg = o->log_arg;
	hub->info = &server->info;
	hub->memory = hub->parser->json->budget = &server->memory;
	hub->options.max_line = o->max_line;
	hub->options.max_reply = share;
	hub->options.max_waiting = MIN(share / 4, HUB_STORE_MAX);
	resp_shared_set_max(hub->parser->resp, share);
	channels_set_max(resp_channels(hub->parser->resp), share);
	if (o->master_name != NULL)
		resp_shared_set_master_name(hub->parser->resp, o->master_name);
	resp_shared_set_capabilities(hub->parser->resp,
				     server->coord->ops->capabilities);
	hub->options.only_near = server->users == NULL && !o->allow_anyone;
	hub->options.accounts = server->has_accounts ? &server->accounts : NULL;
	hub->options.only_encrypted = !o->allow_plain;
	hub->options.stall_ms = o->stall_ms ? o->stall_ms : STALL_MS;
	hub->options.max_clients =
		o->max_clients && o->max_clients < most ? o->max_clients : most;
}

static int open_cluster_node(struct server *server)
{
	struct node_host host = {
		.loop = server->hub->loop,
		.hub = server->hub,
		.dir = server->options.dir,
		.store = &server->store,
		.store_options = &server->store_options,
		.tls = &server->tls,
		.log = server->options.log,
		.log_arg = server->options.log_arg,
	};
	int r;

	server->hub->store = server->store;
	server->hub->committer = server->committer;
	r = node_open(&server->node, server->options.node, &host);
	if (r != 0)
		return r;
	server->coord = &node_replica(server->node)->coord;
	server->hub->node = server->node;
	server->hub->parser->node = server->node;
	resp_shared_set_clustered(server->hub->parser->resp, true);
	resp_shared_set_redis_cluster(server->hub->parser->resp,
				      server->options.node->redis_cluster,
				      server->options.node->redirect);
	return 0;
}

static int open_coordinator(struct server *server)
{
	const struct server_options *o = &server->options;
	struct solo_options solo = {o->debug_seed, o->debug_rate, NULL};

	if (o->node != NULL)
		return open_cluster_node(server);
	if (o->rados != NULL)
		return front_end_open(&server->front_end, server->hub, o,
				      server->store, &server->coord);
	if (o->demand_fd != 0) {
		solo.holders = &server->holders;
		holders_open(solo.holders, server->fs, o->dir);
	}
	server->coord = solo_new(server->store, &solo);
	return server->coord != NULL ? 0 : err_set(KV_ENOMEM, "out of memory");
}

/* At the least, the longest request leaves half its size for the others. */
static size_t buffers_max(const struct server *server)
{
	const struct server_options *o = &server->options;
	size_t share = MAX(memory_request_max(&server->memory), o->max_line);

	if (o->max_buffers != 0)
		return o->max_buffers;
	return MIN(MAX(SERVER_MAX_BUFFERS, 2 * o->max_line), share + share / 2);
}

static uint64_t indexed_bytes(void *engine)
{
	struct search_stats stats;

	search_stats(engine, &stats);
	return stats.read;
}

static int open_scripts(struct server *server)
{
	const struct server_options *o = &server->options;
	struct script_options options = {.timeout_ms = o->script_ms,
					 .log = o->log,
					 .log_arg = o->log_arg};

	if (o->node != NULL)
		options.election_ms = o->node->election_ms != 0
					      ? o->node->election_ms
					      : RAFT_ELECTION_MS;
	return scripts_configure(server->hub->parser->resp, &options);
}

static int open_team(struct server *server)
{
	const struct server_options *o = &server->options;
	size_t most = listener_connections_max();
	struct committer_events events = {on_committed, on_task_failed, on_news,
					  on_rest, server};
	struct threads *threads = &server->threads;
	int r = threads_open(threads, o->threads ? o->threads : 1,
			     &hub_session_ops, turn_ended, server);

	if (r != 0)
		return r;
	budget_set(&threads->budget, buffers_max(server), o->max_line);
	threads->budget.ceiling = server->memory.limit / 4;
	server->hub = threads_hub(threads, 0);
	server->hub->memory = &server->memory;
	r = committer_new(&server->committer, server->hub, server->store,
			  o->sync_mode, &events);
	if (r == 0 && server->store_options.secondary != NULL)
		r = committer_serve_searches(server->committer, indexed_bytes,
					     server->store_options.secondary);
	if (r == 0)
		r = open_scripts(server);
	if (r == 0)
		r = open_coordinator(server);
	if (r != 0)
		return r;
	threads->blocked = blocked_new(server->coord);
	if (threads->blocked == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	for (unsigned i = 0; i < threads->n; i++)
		fill_hub(server, threads_hub(threads, i), most);
	return 0;
}

static void open_handles(struct server *server)
{
	uv_loop_t *loop = server->hub->loop;

	server->has_handles = true;
	memory_guard_start(&server->guard, server->hub, on_news, server);
	uv_timer_init(loop, &server->grace);
	uv_timer_init(loop, &server->daily);
	uv_signal_init(loop, &server->on_term);
	uv_signal_init(loop, &server->on_int);
	uv_signal_init(loop, &server->on_hup);
	server->grace.data = server->daily.data = server;
	server->on_term.data = server;
	server->on_int.data = server;
	server->on_hup.data = server;
	uv_signal_start(&server->on_term, on_signal, SIGTERM);
	uv_signal_start(&server->on_int, on_signal, SIGINT);
	uv_signal_start(&server->on_hup, on_hangup, SIGHUP);
	if (server->options.tls_certificate != NULL)
		uv_timer_start(&server->daily, on_day, DAY_MS, DAY_MS);
}

/* Fills server->address, and warns if it invites clients that are refused. */
static int describe_listeners(struct server *server)
{
	const char *why = hub_refuses_far(server->hub, server->tls != NULL);
	struct buf *text = &server->address;
	bool loopback = true;
	char one[128];

	for (size_t i = 0; i < server->tcp.count; i++) {
		listener_address(&server->tcp.list[i], one, sizeof(one));
		buf_printf(text, "%s%s", i != 0 ? ", " : "", one);
		loopback = loopback && address_is_loopback(one);
	}
	if (server->socket != NULL)
		buf_printf(text, "%s%s", server->tcp.count != 0 ? " and " : "",
			   server->socket);
	buf_append(text, "", 1);
	if (why != NULL && !loopback)
		say(server,
		    "warning: clients on other machines are refused: %s", why);
	return buf_failed(text) ? err_set(KV_ENOMEM, "out of memory") : 0;
}

/* XFS needs free blocks even for a socket. */
static bool make_room(void *arg)
{
	struct server *server = arg;

	return server->store != NULL && server->options.socket == NULL &&
	       store_give_room(server->store);
}

static int open_listeners(struct server *server)
{
	const struct server_options *o = &server->options;
	char tcp[128] = "";
	uv_loop_t *loop = server->hub->loop;
	const char *socket = server->socket != NULL ? server->socket : "";
	int r = 0;

	server->tcp = (struct tcp_listeners){loop, on_connection, server,
					     o->log, .log_arg = o->log_arg};
	if (server->socket != NULL)
		r = listener_open_unix(&server->local, loop, o->given_socket,
				       server->socket, make_room, on_connection,
				       server);
	if (r == 0 && !o->no_port)
		r = tcp_listeners_add(&server->tcp,
				      o->only_given ? NULL : o->hosts, o->port,
				      o->given_tcp);
	if (r == 0)
		r = describe_listeners(server);
	if (r == 0 && o->sentinel_port != 0)
		r = tcp_listeners_add(&server->tcp, o->sentinel_hosts,
				      (uint16_t)o->sentinel_port, 0);
	if (r != 0)
		return r;
	if ((o->socket == NULL && o->dir != NULL) || o->demand_fd != 0)
		fs_adopt(server->socket);
	if (!o->no_port)
		listener_address(server->tcp.list, tcp, sizeof(tcp));
	server_info_init(&server->info, tcp, socket,
			 server->store_options.secondary);
	for (unsigned i = 0; i < server->threads.n; i++)
		threads_hub(&server->threads, i)->place = (struct hub_place){
			.host = server->hosts.data,
			.socket = server->socket,
			.dir = o->dir,
			.announce = o->announce,
			.port = o->no_port ? 0
					   : listener_port(server->tcp.list),
			.sentinel_port = o->sentinel_port,
			.started_ms = server->info.started_ms,
		};
	return 0;
}

/* If other nodes have what is lost, this one goes on with an empty store, and
 * without a vote until it is repaired. */
static int open_without(struct server *server)
{
	const char *dir = server->options.dir;
	char damage[ERR_TEXT_MAX], path[PATH_MAX];
	int r;

	snprintf(damage, sizeof(damage), "%s", err_text());
	if (server->options.node == NULL)
		return err_set(
			KV_EDAMAGED,
			"%s; copy the intact data with 'kv-serve --salvage'",
			damage);
	if (server->options.node->masterless)
		r = quorum_quarantine(dir, server->fs, path, sizeof(path));
	else
		r = primary_quarantine(dir, server->fs, path, sizeof(path));
	if (r != 0)
		return r == KV_EUSAGE ? err_set(KV_EDAMAGED, "%s", damage) : r;
	say(server, "%s; the store was moved to '%s'", damage, path);
	return store_open(&server->store, dir, &server->store_options);
}

static void log_upgrade(void *arg, unsigned format)
{
	const struct server *server = arg;

	say(server, "upgrading the store from format %u", format);
}

static int open_mirror_store(struct server *server)
{
	const struct server_options *o = &server->options;
	struct mirror_events events = {.log = o->log, .arg = o->log_arg};
	struct store_options options = server->store_options;

	options.front_end = false;
	options.address = NULL;
	options.log_keep = 0;
	/* No client waits for its syncs, so none should be delayed by them. */
	if (o->sync_mode == COMMITTER_AUTO)
		server->options.sync_mode = COMMITTER_THREAD;
	return mirror_open_store(&server->store, o->dir, &options, &events);
}

static int open_store(struct server *server)
{
	const struct node_options *node = server->options.node;
	int r = 0;

	if (asprintf(&server->store_address, "unix:%s", server->socket) < 0) {
		server->store_address = NULL;
		return err_set(KV_ENOMEM, "out of memory");
	}
	server->store_options = (struct store_options){
		.create = true,
		.upgrading = log_upgrade,
		.upgrading_arg = server,
		.lock_timeout_ms = server->options.demand_fd != 0
					   ? DEMAND_LOCK_MS
					   : LOCK_TIMEOUT_MS,
		.company =
			server->options.demand_fd != 0 ? FS_BESIDE : FS_AFTER,
		.replicated = node != NULL && !node->masterless,
		.registers = node != NULL && node->masterless,
		.address = server->store_address,
		.front_end = server->options.rados != NULL,
		.scrub_rate = server->options.scrub_rate,
		.scrub_period_ms = server->options.scrub_period_ms,
		.compress = server->options.compresses ? STORE_COMPRESS_ON
			    : server->options.decompresses
				    ? STORE_COMPRESS_OFF
				    : STORE_COMPRESS_KEEP,
		.keeps_history = server->options.keeps_history &&
				 server->options.history != 0,
		.memory = &server->memory,
		.must_fit = true,
		.role = server->options.demand_fd != 0 ? STORE_DEMAND_SERVER
						       : STORE_SERVER,
	};
	if (!server->store_options.registers)
		server->store_options.log_keep = server->options.history;
	/* There 0 is another choice; and peers always need some. */
	if (node != NULL && !node->masterless && server->options.history == 0)
		server->store_options.log_keep = 1;
	if (server->options.search != NULL)
		r = search_new(&server->store_options.secondary,
			       server->options.search);
	if (r == 0)
		r = store_lock(&server->fs, server->options.dir,
			       &server->store_options);
	if (r != 0)
		return r;
	if (server->store_options.front_end)
		return server->options.search != NULL
			       ? open_mirror_store(server)
			       : 0;
	server->store_options.fs = server->fs;
	r = store_open(&server->store, server->options.dir,
		       &server->store_options);
	/* A node reopens its store after a snapshot, which it cannot refuse. */
	server->store_options.must_fit = false;
	if (r == 0 && server->options.demand_fd != 0)
		r = store_serve(server->store);
	return r == KV_EDAMAGED ? open_without(server) : r;
}

static int join_hosts(struct server *server)
{
	const struct hosts *h = server->options.hosts;

	for (size_t i = 0; i < h->count; i++)
		buf_printf(&server->hosts, "%s%s", i != 0 ? " " : "",
			   h->names[i]);
	buf_append(&server->hosts, "", 1);
	return buf_failed(&server->hosts) ? err_set(KV_ENOMEM, "out of memory")
					  : 0;
}

/* The server may be stopped as soon as it is ready. What cannot be saved now,
 * on a full disk or by a node that does not lead, is left to background work.
 */
static void save_settings(struct server *server)
{
	hub_enter(server->hub);
	search_save_settings(server->store_options.secondary);
	if (server->store != NULL && !server->store_options.replicated &&
	    server->store_options.compress != STORE_COMPRESS_KEEP) {
		/* This logs the setting. */
		(void)store_expire_step(server->store, 1);
		(void)store_sync(server->store);
	}
	hub_leave(server->hub);
}

static void open_accounts(struct server *server)
{
	const struct server_options *o = &server->options;

	server->has_accounts = o->users_file == NULL && !o->allow_anyone &&
			       !o->allow_local && !o->no_port;
	if (server->has_accounts)
		accounts_init(&server->accounts, o->dir, o->log, o->log_arg);
}

static int open_all(struct server *server)
{
	uint64_t began_ms = clock_monotonic_ms();
	int r = listener_path(&server->socket, server->options.dir,
			      server->options.socket);

	if (r == 0)
		r = join_hosts(server);
	if (r == 0 && server->options.users_file != NULL)
		r = users_open(&server->users, server->options.users_file,
			       server->options.log, server->options.log_arg);
	if (r == 0 && server->options.tls_certificate != NULL)
		r = read_certificate(server, &server->tls);
	if (r == 0 && server->options.dir != NULL)
		r = open_store(server);
	if (r == 0)
		open_accounts(server);
	if (r == 0)
		r = open_team(server);
	if (r != 0)
		return r;
	open_handles(server);
	/* The lock of the store is held: a socket file that is still there is
	 * a dead server's. */
	r = open_listeners(server);
	if (r == 0 && server->options.demand_fd != 0) {
		server->demand = (struct on_demand){
			.hub = server->hub,
			.listener = &server->local,
			.dir = server->options.demand_fd,
			.stop = stop,
		};
		dir_flags_lower(fs_flags(server->fs), DIR_OPENING, 1);
		on_demand_start(&server->demand,
				clock_monotonic_ms() - began_ms);
	}
	if (r == 0)
		r = disk_watch_start(&server->info.disk, server->options.log,
				     server->options.log_arg);
	if (r == 0)
		save_settings(server);
	return r == 0 ? threads_start(&server->threads) : r;
}

void server_options_complete(struct server_options *options)
{
	struct memory_budget shares;

	if (options->max_memory == 0) {
		size_t most = memory_available("") / 4 * 3;

		options->max_memory = MAX(most, MEMORY_LIMIT_MIN);
	}
	memory_budget_init(&shares, options->max_memory);
	if (options->max_line == 0)
		options->max_line =
			MIN(SERVER_MAX_LINE, memory_request_max(&shares));
}

static struct server *server_new(const struct server_options *options)
{
	struct server *server = calloc(1, sizeof(*server));

	if (server == NULL)
		return NULL;
	server->options = *options;
	server_options_complete(&server->options);
	memory_budget_init(&server->memory, server->options.max_memory);
	return server;
}

/* Closes the server if `r` is an error. */
static int finish_open(struct server **out, struct server *server, int r)
{
	struct err_saved error;

	if (r != 0) {
		err_save(&error);
		server_close(server);
		return err_restore(r, &error);
	}
	*out = server;
	return 0;
}

int server_open(struct server **out, const struct server_options *options)
{
	struct server *server = server_new(options);

	if (server == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	memory_budget_measure(&server->memory);
	allocator_tune(server->memory.limit);
	return finish_open(out, server, open_all(server));
}

int server_open_embedded(struct server **out,
			 const struct server_options *options,
			 const struct store_options *store)
{
	struct server *server = server_new(options);
	int r;

	if (server == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	server->store_options = *store;
	server_info_init(&server->info, "", "", NULL);
	r = store_open(&server->store, options->dir, store);
	return finish_open(out, server, r == 0 ? open_team(server) : r);
}

struct hub *server_hub(const struct server *server)
{
	return server->hub;
}

const char *server_address(const struct server *server)
{
	return server->address.data;
}

int server_run(struct server *server)
{
	const char *why;
	int r;

	threads_run(&server->threads);
	r = server->store != NULL ? store_failed(server->store, &why) : 0;
	return r != 0 ? err_set(r, "%s", why) : 0;
}

static void close_handles(struct server *server)
{
	close_listeners(server);
	if (server->node != NULL)
		node_close(server->node);
	if (server->front_end != NULL)
		front_end_close(server->front_end);
	if (server->committer != NULL)
		committer_free(server->committer);
	if (!server->has_handles)
		return;
	memory_guard_stop(&server->guard);
	if (server->demand.hub != NULL)
		uv_close((uv_handle_t *)&server->demand.timer, NULL);
	uv_close((uv_handle_t *)&server->grace, NULL);
	uv_close((uv_handle_t *)&server->daily, NULL);
	uv_close((uv_handle_t *)&server->on_term, NULL);
	uv_close((uv_handle_t *)&server->on_int, NULL);
	uv_close((uv_handle_t *)&server->on_hup, NULL);
}

int server_close(struct server *server)
{
	int r = 0;

	threads_stop(&server->threads);
	close_handles(server);
	threads_close(&server->threads);
	if (server->options.node == NULL && server->options.rados == NULL)
		coord_free(server->coord);
	threads_release(&server->threads);
	blocked_free(server->threads.blocked);
	if (server->store != NULL)
		r = store_close(server->store);
	disk_watch_stop(&server->info.disk);
	search_free(server->store_options.secondary);
	holders_close(&server->holders);
	fs_unlock(server->fs);
	if (server->has_accounts)
		accounts_release(&server->accounts);
	users_close(server->users);
	tls_server_close(server->tls);
	memory_budget_release(&server->memory);
	free(server->socket);
	free(server->store_address);
	buf_release(&server->hosts);
	buf_release(&server->address);
	free(server);
	return r;
}
