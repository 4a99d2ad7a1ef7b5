/*
 * sim_node.c - one node of a simulated cluster: a server with one event loop,
 * on a simulated disk. It is started, crashed and restored here.
 */
#include "check/sim/sim_impl.h"

#include "coord/primary/primary_impl.h"
#include "search/search.h"
#include "serve/server.h"
#include "serve/session/hub_sessions.h"

#include <assert.h>
#include <sys/param.h>

#define SEGMENT_SIZE 65536u
#define MEMORY_MAX ((size_t)2 << 30)
#define STEP_MAX_US 8000u
#define CLOSE_ITERATIONS_MAX 100000u

static void on_log(void *arg, const char *line)
{
	const struct sim_node *n = arg;

	if (n->up || n->server == NULL)
		sim_log(n->net, "%s: %s", n->name, line);
}

void sim_turn(struct sim_node *n)
{
	struct sim_net *net = n->net;

	n->dirty = false;
	sim_loop_iterate(n);
	if (n->hub->coord->exec.due ||
	    (net->options.step != 0 && n->primary != NULL &&
	     primary_has_steps(n->primary)))
		n->busy_us = net->now_us + 1 + sim_draw(net, STEP_MAX_US);
}

static int open_server(struct sim_node *n)
{
	const struct sim_options *o = &n->net->options;
	uint64_t size = o->segment_size != 0 ? o->segment_size : SEGMENT_SIZE;
	struct store_options store = {
		.fs = simfs_fs(n->disk),
		.now_ms = sim_server_ms,
		.now_arg = n,
		.segment_min = size,
		.segment_max = MAX(size, o->segment_max),
		.create = true,
		.replicated = !o->masterless && !o->solo,
		.registers = o->masterless,
		.log_keep = o->log_keep != 0 ? o->log_keep : size,
		.scrub_rate = 1, /* sim_damage.c starts the scrubs */
		.step = o->step,
		.compress = !o->compresses		 ? STORE_COMPRESS_KEEP
			    : n->number == 1 && !o->solo ? STORE_COMPRESS_OFF
							 : STORE_COMPRESS_ON,
	};
	const struct primary_options limits = {
		.patience_ms = o->patience_ms,
		.uncommitted_max = o->uncommitted_max,
		.piece_bytes = o->piece_bytes,
		.group_log_bytes = o->group_log_bytes,
		.locks_max = o->locks_max,
	};
	const struct server_options server = {
		.allow_local = true, /* its sockets are not real */
		.dir = SIM_DIR,
		.max_memory = MEMORY_MAX,
		.sync_mode = o->overlaps ? COMMITTER_OVERLAP : COMMITTER_THREAD,
		.node = o->solo ? NULL : &n->options,
		.log = on_log,
		.log_arg = n,
	};

	n->options = (struct node_options){
		.name = n->name,
		.address = n->address,
		.members = n->number <= o->members ? &n->net->first : NULL,
		.masterless = o->masterless,
		.limits = limits,
	};
	if (o->search != NULL && search_new(&store.secondary, o->search) != 0)
		abort();
	return server_open_embedded(&n->server, &server, &store);
}

int sim_start(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];
	int r;

	assert(!n->up);
	sim_enter(n);
	n->clock_us = (uint64_t)1000000 * node;
	n->followed_ms = 0;
	n->doubt_ms = 0;
	if (net->options.ballast)
		simfs_share(n->disk);
	r = open_server(n);
	if (r != 0)
		return r;
	n->hub = server_hub(n->server);
	n->up = true;
	n->paused = false;
	n->busy_us = n->hung_us = n->log_id = 0;
	if (!net->options.masterless)
		n->hub->coord->exec.fetcher.miss_every =
			net->options.miss_every;
	if (net->options.solo)
		return 0;
	n->replica = node_replica(n->hub->node);
	/* Either coordinator begins with its replica. */
	if (net->options.masterless) {
		n->quorum = (struct quorum *)n->replica;
		n->primary = quorum_members(n->quorum);
	} else {
		n->primary = (struct primary *)n->replica;
	}
	if (n->volume != NULL)
		return 0;
	sim_check_promises(n);
	if (n->quorum != NULL)
		sim_check_told(n);
	return 0;
}

/* Frees the server without the wait for replies and syncs of an orderly stop.
 * The jobs of a node that is down end at once, and its time passes. */
static void close_server(struct sim_node *n)
{
	struct hub *hub = n->hub;
	unsigned iterations = 0;

	sim_enter(n);
	hub_close_all(hub);
	committer_wind_down(hub->committer);
	do {
		iterations++;
		assert(iterations < CLOSE_ITERATIONS_MAX);
		committer_hold(hub->committer, true);
		sim_loop_iterate(n);
		n->clock_us += STEP_MAX_US;
	} while (hub->counts.sessions != 0 || !TAILQ_EMPTY(&n->loop.jobs) ||
		 !committer_is_quiet(hub->committer));
	committer_set_store(hub->committer, NULL);
	(void)server_close(n->server);
	n->server = NULL;
	n->hub = NULL;
	n->replica = NULL;
	n->primary = NULL;
	n->quorum = NULL;
}

static unsigned last_version(void *arg, const struct simfs_piece *piece)
{
	(void)arg;
	return piece->versions - 1;
}

static unsigned any_version(void *arg, const struct simfs_piece *piece)
{
	return (unsigned)sim_draw(arg, piece->versions);
}

void sim_crash(struct sim_net *net, unsigned node, enum sim_crash kind)
{
	struct sim_node *n = &net->nodes[node];
	struct simfs *after = NULL;

	if (!n->up)
		return;
	if (kind != SIM_STOP) {
		after = simfs_power_cycle(
			n->disk, kind == SIM_POWER ? any_version : last_version,
			net);
		if (after == NULL)
			abort();
	}
	n->up = false;
	for (unsigned other = 0; other <= net->options.nodes; other++)
		sim_break_link(net, node, other);
	sim_read_replies(net);
	/* What is left of the process is taken apart on the old disk, where it
	 * can do no harm. */
	close_server(n);
	if (after == NULL)
		return;
	simfs_free(n->disk);
	n->disk = after;
}

static void replace_disk(struct sim_node *n, struct simfs *disk)
{
	if (disk == NULL)
		abort();
	simfs_free(n->disk);
	n->disk = disk;
	simfs_limit(disk, 0); /* a backup may be of a full one */
	n->touched = true;
	n->told_id = n->told_term = n->told_vote = 0;
}

void sim_wipe(struct sim_net *net, unsigned node)
{
	replace_disk(&net->nodes[node], simfs_new(net->options.file_max));
}

void sim_unmount(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];

	n->volume = n->disk;
	n->disk = simfs_new(net->options.file_max);
	if (n->disk == NULL)
		abort();
}

void sim_mount(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];

	simfs_free(n->disk);
	n->disk = n->volume;
	n->volume = NULL;
}

void sim_back_up(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];

	simfs_free(n->backup);
	n->backup = simfs_power_cycle(n->disk, last_version, NULL);
	if (n->backup == NULL)
		abort();
}

bool sim_has_backup(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].backup != NULL;
}

void sim_restore(struct sim_net *net, unsigned node, enum sim_restore kind)
{
	struct sim_node *n = &net->nodes[node];

	replace_disk(n,
		     kind == SIM_DISK
			     ? simfs_clone(n->backup)
			     : simfs_copy(n->backup,
					  kind == SIM_FILES ? NULL : n->disk));
}

void sim_trust(struct sim_net *net, unsigned node, bool trust)
{
	net->nodes[node].touched = !trust;
}

void sim_resign(struct sim_net *net, unsigned node)
{
	struct sim_node *n = &net->nodes[node];

	sim_enter(n);
	replica_tick(n->replica, sim_node_ms(n));
	replica_resign(n->replica);
}

void sim_pause(struct sim_net *net, unsigned node)
{
	net->nodes[node].paused = true;
}

void sim_resume(struct sim_net *net, unsigned node)
{
	net->nodes[node].paused = false;
	net->nodes[node].dirty = true;
}

void sim_slow_down(struct sim_net *net, unsigned node, uint64_t us)
{
	net->nodes[node].slow_us = us;
}

void sim_hang_disk(struct sim_net *net, unsigned node, uint64_t until_us)
{
	net->nodes[node].hung_us = until_us;
	net->nodes[node].dirty = true;
}

void sim_skew(struct sim_net *net, unsigned node, int64_t ms)
{
	struct sim_node *n = &net->nodes[node];

	if (sim_wall_ms(n) > n->wall_ms)
		n->wall_ms = sim_wall_ms(n);
	n->skew_ms = ms;
}

bool sim_is_up(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].up;
}

struct primary *sim_primary(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].primary;
}

struct quorum *sim_quorum(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].quorum;
}

struct replica *sim_replica(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].replica;
}

struct store *sim_store(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].up ? net->nodes[node].hub->store : NULL;
}

struct store *sim_log_of(const struct sim_node *n)
{
	return n->primary != NULL ? n->primary->store : NULL;
}

struct store *sim_log_store(const struct sim_net *net, unsigned node)
{
	return sim_log_of(&net->nodes[node]);
}

struct simfs *sim_disk(const struct sim_net *net, unsigned node)
{
	return net->nodes[node].disk;
}

const struct member *sim_member(const struct sim_net *net, unsigned known_to,
				unsigned node)
{
	return members_find_name(primary_members(net->nodes[known_to].primary),
				 net->nodes[node].name);
}
