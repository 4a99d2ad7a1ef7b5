/*
 * kv-serve_options.c - see kv-serve_options.h.
 */
#include "kv-serve_options.h"

#include "base/err.h"
#include "base/memory_budget.h"
#include "base/parse.h"
#include "cli/options.h"
#include "cluster/local.h"
#include "coord/ceph/pool/layout.h"
#include "coord/quorum/quorum.h"

#include <bsd/stdlib.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- the options of a node ---- */

#define HEARTBEAT_MAX_MS 10000
#define ELECTION_MIN_MS 20
#define ELECTION_MAX_MS 60000

#define DEFAULT_HOST "127.0.0.1"
#define DEFAULT_PORT 65432

static int take_name(void *context, const char *name)
{
	(void)context;
	return member_check_name(name);
}

static int take_mode(void *context, const char *name)
{
	struct node_choice *c = context;
	enum local_mode mode;

	if (!local_mode_parse(name, &mode))
		return err_set(KV_EUSAGE,
			       "invalid --mode '%s': expected solo, raft or "
			       "masterless",
			       name);
	c->options.masterless = mode == LOCAL_MASTERLESS;
	return 0;
}

static int take_members(void *context, const char *text)
{
	return members_parse(&((struct node_choice *)context)->list, text);
}

static int take_member_file(void *context, const char *path)
{
	return members_read(&((struct node_choice *)context)->list, path);
}

static int note_node(void *context, const char *arg)
{
	(void)arg;
	((struct node_choice *)context)->given = true;
	return 0;
}

static void add_node_options(struct options *options, struct node_choice *c)
{
	struct node_options *o = &c->options;
	const struct option_row rows[] = {
		{.help = "\nCluster options:"},
		{"node", 0, "NAME", "this node's name", .given = &c->given,
		 .text = &o->name, .take = take_name},
		{"mode", 0, "MODE", "solo, raft or masterless",
		 .text = &c->mode, .take = take_mode},
		{"members", 0, "LIST", "initial members: NAME=HOST:PORT,...",
		 .given = &c->given, .text = &c->members, .take = take_members},
		{"cluster", 0, "FILE",
		 "read the initial members from FILE, one per line",
		 .given = &c->given, .text = &c->cluster,
		 .take = take_member_file},
		{"join", 0, NULL, "wait to be added to a cluster",
		 .given = &c->join, .take = note_node},
		{"secret-file", 0, "FILE",
		 "the cluster's shared secret (DIR/secret)", .given = &c->given,
		 .text = &o->secret_file},
		{"heartbeat", 0, "MS", "the leader's heartbeat interval (50)",
		 .given = &c->given, .small = &o->heartbeat_ms,
		 .unit = OPTION_MS, .min = 1, .max = HEARTBEAT_MAX_MS},
		{"election-timeout", 0, "MS",
		 "leader silence before an election (400)", .given = &c->given,
		 .small = &o->election_ms, .unit = OPTION_MS,
		 .min = ELECTION_MIN_MS, .max = ELECTION_MAX_MS},
		{"redis-cluster", 0, NULL,
		 "present a Raft cluster as a Redis Cluster of one shard",
		 .given = &o->redis_cluster},
		{"redirect", 0, NULL,
		 "with --redis-cluster, followers answer with MOVED",
		 .given = &o->redirect},
		{"allow-faults", 0, NULL,
		 "accept admin commands that cut links, for tests",
		 .given = &o->allow_faults, .take = note_node},
		{0},
	};

	options_add(options, rows, c);
}

static int check_together(const struct node_choice *c)
{
	const struct node_options *o = &c->options;

	if (o->name == NULL)
		return err_set(KV_EUSAGE,
			       "a cluster node requires --node NAME");
	if ((c->members != NULL) + (c->cluster != NULL) + c->join != 1)
		return err_set(KV_EUSAGE,
			       "a cluster node requires one of --members LIST, "
			       "--cluster FILE and --join");
	if (o->election_ms != 0 && o->heartbeat_ms != 0 &&
	    o->election_ms < 2 * o->heartbeat_ms)
		return err_set(
			KV_EUSAGE,
			"--election-timeout %u must be at least twice the "
			"--heartbeat of %u, to avoid needless elections",
			o->election_ms, o->heartbeat_ms);
	return 0;
}

/* "[::1]:7001": host and port. The address has been checked. */
static void split_address(struct node_choice *c, const char *address,
			  uint16_t *port)
{
	const char *colon = strrchr(address, ':');
	size_t skip = address[0] == '[';
	size_t len = (size_t)(colon - address) - 2 * skip;
	uint64_t n = 0;

	memcpy(c->host, address + skip, len);
	c->host[len] = '\0';
	(void)parse_number("port", colon + 1, 0, UINT16_MAX, &n);
	*port = (uint16_t)n;
}

/* Where it listens is where the others reach it, unless it is told to listen
 * elsewhere. */
static int apply_members(struct node_choice *c, struct server_options *server,
			 struct hosts *hosts, int port)
{
	const struct member *own = members_find_name(&c->list, c->options.name);
	char line[256];

	if (own == NULL)
		return err_set(
			KV_EUSAGE,
			"the member list does not include this node, '%s'",
			c->options.name);
	c->options.address = own->address;
	c->options.members = &c->list;
	split_address(c, own->address, &server->port);
	c->own_host = hosts->count == 0;
	if (c->own_host)
		hosts->names[hosts->count++] = c->host;
	if (port >= 0)
		server->port = (uint16_t)port;
	if (c->list.n % 2 == 0) {
		snprintf(line, sizeof(line),
			 "warning: a cluster of %u nodes tolerates no more "
			 "failures than one of %u: it needs a majority of %u",
			 c->list.n, c->list.n - 1, c->list.n / 2 + 1);
		server->log(server->log_arg, line);
	}
	return 0;
}

/* Who joins says itself where it is reached: at its first host. */
static int apply_join(struct node_choice *c, struct server_options *server,
		      const struct hosts *hosts, int port)
{
	const char *at = hosts->names[0];
	bool v6 = strchr(at, ':') != NULL;

	if (port <= 0)
		return err_set(KV_EUSAGE,
			       "--join requires --port, and the --host at "
			       "which other nodes reach this one");
	c->own_host = true;
	server->port = (uint16_t)port;
	snprintf(c->address, sizeof(c->address), "%s%s%s:%d", v6 ? "[" : "", at,
		 v6 ? "]" : "", port);
	c->options.address = c->address;
	return member_check_address(c->address);
}

/* Checks them all, and fills what the server needs: server->node, and the
 * address to listen on where `hosts` and `port` were not given (none, -1). What
 * is odd but allowed is said through server->log. KV_EUSAGE, KV_EIO. */
static int node_options_apply(struct node_choice *c,
			      struct server_options *server,
			      struct hosts *hosts, int port)
{
	bool solo = c->mode != NULL ? strcmp(c->mode, "solo") == 0 : !c->given;
	int r;

	if (solo && c->given)
		return err_set(
			KV_EUSAGE,
			"--mode solo cannot be combined with cluster options");
	if (c->options.redirect && !c->options.redis_cluster)
		return err_set(KV_EUSAGE,
			       "--redirect requires --redis-cluster");
	if (server->sentinel_port != 0 && server->no_port)
		return err_set(KV_EUSAGE,
			       "--sentinel-port requires a TCP port for data");
	if (c->options.redis_cluster && (solo || c->options.masterless))
		return err_set(
			KV_EUSAGE,
			"--redis-cluster requires a node of a Raft cluster");
	if (hosts->count == 0 && (solo || c->join))
		hosts->names[hosts->count++] = DEFAULT_HOST;
	if (solo) {
		server->port = (uint16_t)(port >= 0 ? port : DEFAULT_PORT);
		return 0;
	}
	r = server->threads > 1
		    ? capability_check(c->options.masterless
					       ? &quorum_capabilities
					       : &primary_capabilities,
				       CAN_USE_THREADS)
		    : 0;
	if (r == 0)
		r = check_together(c);
	if (r != 0)
		return r;
	server->node = &c->options;
	return c->join ? apply_join(c, server, hosts, port)
		       : apply_members(c, server, hosts, port);
}

/* ---- all options ---- */

#define USAGE                                                            \
	"usage: kv-serve [options]\n"                                    \
	"       kv-serve --stop [-d DIR]\n"                              \
	"       kv-serve --check [-d DIR]\n"                             \
	"       kv-serve --salvage [-d DIR] --to NEWDIR\n"               \
	"       kv-serve --check-users FILE\n"                           \
	"       kv-serve --moved | --last-write | --survivor [-d DIR]\n" \
	"\n"                                                             \
	"Serves the store in DIR over TCP and a Unix socket.\n"          \
	"\nExamples:\n"                                                  \
	"  $ kv-serve -b -d shop --port 0\n"                             \
	"  $ kv-serve --stop -d shop\n"

#define MIN_LINE 1024
#define MAX_LINE (INT64_C(1) << 32)
#define MAX_THREADS 64
#define SCRUB_PERIOD_MS 86400000u
#define HISTORY (64u << 20)

void serve_options_init(struct serve_options *o)
{
	const char *dir = getenv("KV_DIR");

	*o = (struct serve_options){
		.server = {.dir = dir != NULL && dir[0] != '\0' ? dir : NULL,
			   .history = HISTORY,
			   .debug_seed = arc4random(),
			   .debug_rate = 10000},
		.port = -1,
		.ready_fd = -1,
	};
	o->server.hosts = &o->hosts;
	o->server.search = &o->search;
	o->search.prefixes = o->search_prefixes;
	o->search.keeps_stem = true;
}

static int take_debug_rate(void *context, const char *text)
{
	struct serve_options *o = context;
	char *end;
	double percent = strtod(text, &end);

	if (end == text || *end != '\0' || !(percent >= 0 && percent <= 100))
		return err_set(KV_EUSAGE,
			       "invalid --debug-rate '%s': expected a "
			       "percentage from 0 to 100",
			       text);
	o->server.debug_rate = (uint32_t)(percent * 10000 + 0.5);
	return 0;
}

static int take_sync_thread(void *context, const char *text)
{
	struct serve_options *o = context;
	static const struct {
		const char *name;
		enum committer_mode mode;
	} modes[] = {
		{"auto", COMMITTER_AUTO},
		{"never", COMMITTER_INPLACE},
		{"always", COMMITTER_THREAD},
	};

	for (size_t i = 0; i < countof(modes); i++) {
		if (strcmp(text, modes[i].name) == 0) {
			o->server.sync_mode = modes[i].mode;
			return 0;
		}
	}
	return err_set(
		KV_EUSAGE,
		"invalid --sync-thread '%s': expected auto, never or always",
		text);
}

/* none, all, or how the keys begin; the latter may come several times. */
static int take_search(void *context, const char *what)
{
	struct serve_options *o = context;
	bool none = strcmp(what, "none") == 0;
	bool whole = none || strcmp(what, "all") == 0;

	if (what[0] == '\0')
		return err_set(KV_EUSAGE,
			       "--search requires none, all or a key prefix");
	if (o->search_given && (whole || o->search.nprefixes == 0))
		return err_set(KV_EUSAGE,
			       "--search none and --search all cannot be "
			       "combined with another --search");
	if (o->search.nprefixes == SEARCH_PREFIXES_MAX)
		return err_set(KV_EUSAGE, "--search takes at most %u prefixes",
			       SEARCH_PREFIXES_MAX);
	o->search_given = o->search.eager = true;
	if (none)
		o->server.search = NULL;
	if (!whole)
		o->search_prefixes[o->search.nprefixes++] = what;
	return 0;
}

static int take_host(void *context, const char *name)
{
	struct hosts *hosts = &((struct serve_options *)context)->hosts;

	if (hosts->count == HOSTS_MAX)
		return err_set(KV_EUSAGE,
			       "--host may be given at most %u times",
			       HOSTS_MAX);
	hosts->names[hosts->count++] = name;
	return 0;
}

static int take_port(void *context, const char *text)
{
	struct serve_options *o = context;
	uint64_t n = 0;
	int r;

	o->server.no_port = strcmp(text, "none") == 0;
	if (o->server.no_port)
		return 0;
	r = parse_number("--port", text, 0, 65535, &n);
	o->port = (int)n;
	return r;
}

static int take_ready_fd(void *context, const char *text)
{
	uint64_t n = 0;
	int r = parse_number("--ready-fd", text, 0, INT32_MAX, &n);

	((struct serve_options *)context)->ready_fd = (int)n;
	return r;
}

static int take_slow(void *context, const char *text)
{
	struct server_options *s = &((struct serve_options *)context)->server;

	(void)text;
	s->slow_ns = s->slow_ns * 1000000 + 1; /* 0: all of them */
	return 0;
}

/* Word vectors are read before the store is, so they cannot use its language.
 */
static int take_language(void *context, const char *text)
{
	struct search_options *s = &((struct serve_options *)context)->search;

	(void)text;
	if (s->stem != NULL && strcmp(s->stem, "none") == 0)
		s->stem = NULL;
	s->keeps_stem = false;
	return 0;
}

/* Sentinel's events separate their fields by spaces. */
static int check_master_name(void *context, const char *name)
{
	(void)context;
	if (name[0] != '\0' && strpbrk(name, " \t\r\n") == NULL)
		return 0;
	return err_set(KV_EUSAGE,
		       "invalid --master-name '%s': expected one word", name);
}

static int check_announce(void *context, const char *host)
{
	char address[MEMBER_ADDRESS_MAX + 8];

	(void)context;
	snprintf(address, sizeof(address), "%s:65535", host);
	if (member_check_address(host) == 0 ||
	    member_check_address(address) == 0)
		return 0;
	return err_set(KV_EUSAGE,
		       "invalid --announce '%s': expected HOST or HOST:PORT",
		       host);
}

/* Clients check the certificate against what is announced. */
static int choose_announce(struct serve_options *o)
{
	struct server_options *s = &o->server;
	const char *host = o->hosts.names[0];

	if (s->announce != NULL && s->node != NULL && !s->node->masterless)
		return err_set(KV_EUSAGE,
			       "--announce does not apply to a Raft cluster, "
			       "which announces its members' addresses");
	if (s->announce == NULL && o->hosts.count == 1 &&
	    strchr(host, ':') == NULL && host[strspn(host, "0123456789.")] != 0)
		s->announce = host;
	return 0;
}

static void add_server_options(struct options *options, struct serve_options *o)
{
	struct server_options *s = &o->server;
	const struct option_row rows[] = {
		{"dir", 'd', "DIR",
		 "store directory, created if missing (kv-data)",
		 .text = &s->dir, .selects = true},
		{"host", 0, "HOST",
		 "listen on this address or name; may be repeated (127.0.0.1)",
		 .take = take_host},
		{"port", 0, "PORT",
		 "TCP port (65432); 0: any free port, none: no TCP",
		 .take = take_port},
		{"socket", 0, "PATH",
		 "listen on this Unix socket (DIR/kv.sock)",
		 .text = &s->socket},
		{"sentinel-port", 0, "PORT",
		 "also listen on this port, as a Redis Sentinel",
		 .small = &s->sentinel_port, .min = 1, .max = UINT16_MAX},
		{"master-name", 0, "NAME",
		 "the name for Redis Sentinel clients (mymaster)",
		 .text = &s->master_name, .take = check_master_name},
		{"announce", 0, "HOST[:PORT]",
		 "the address for Redis Sentinel clients", .text = &s->announce,
		 .take = check_announce},
		{"background", 'b', NULL,
		 "run in the background; return when ready",
		 .given = &o->background},
		{"stop", 0, NULL,
		 "stop the server in DIR; return when it has exited",
		 .given = &o->stop},
		{"on-demand", 0, NULL,
		 "serve on the socket until idle; clients run this",
		 .given = &o->on_demand},
		{"pid-file", 0, "PATH",
		 "write the process ID to PATH (with -b: DIR/kv-serve.pid)",
		 .text = &o->pid_file},
		{"ready-fd", 0, "N",
		 "write a newline to descriptor N when ready",
		 .take = take_ready_fd},
		{.help = "\nSecurity:"},
		{"users", 0, "FILE",
		 "users and their rights; reloaded on SIGHUP",
		 .text = &s->users_file},
		{"hash-token", 0, NULL,
		 "print the hash of the token on standard input",
		 .given = &o->hash_token},
		{"check-users", 0, "FILE", "validate a users file and exit",
		 .text = &o->check_users},
		{"check-config", 0, NULL,
		 "validate the users, certificate and secret, and exit",
		 .given = &o->check_config},
		{"allow-anyone", 0, NULL,
		 "allow full access without authentication",
		 .given = &s->allow_anyone},
		{"allow-local", 0, NULL,
		 "the same for every account on this machine, not only those "
		 "that can write to DIR",
		 .given = &s->allow_local},
		{"tls-cert", 0, "FILE", "TLS certificate; reloaded on SIGHUP",
		 .text = &s->tls_certificate},
		{"tls-key", 0, "FILE", "TLS private key", .text = &s->tls_key},
		{"allow-plain", 0, NULL, "allow remote connections without TLS",
		 .given = &s->allow_plain},
		{0},
	};

	options_add(options, rows, o);
}

static void add_tuning_options(struct options *options, struct serve_options *o)
{
	struct server_options *s = &o->server;
	const struct option_row rows[] = {
		{.help = "\nLimits and tuning:"},
		{"max-memory", 0, "SIZE",
		 "memory limit, such as 4G (3/4 of the cgroup's or the "
		 "machine's); may lower the next defaults",
		 .bytes = &s->max_memory, .unit = OPTION_SIZE,
		 .min = MEMORY_LIMIT_MIN},
		{"max-line", 0, "SIZE", "maximum request size (256M)",
		 .bytes = &s->max_line, .unit = OPTION_SIZE, .min = MIN_LINE,
		 .max = MAX_LINE},
		{"max-clients", 0, "N", "maximum number of connections",
		 .bytes = &s->max_clients, .min = 1, .max = INT32_MAX},
		{"max-buffers", 0, "SIZE",
		 "memory for incomplete requests, and the same for unread "
		 "replies (512M)",
		 .bytes = &s->max_buffers, .unit = OPTION_SIZE,
		 .min = MIN_LINE},
		{"stall-timeout", 0, "SECONDS",
		 "disconnect a client stalled mid-request (60)",
		 .number = &s->stall_ms, .unit = OPTION_SECONDS, .min = 1},
		{"slow-ms", 0, "MS", "log requests that take longer",
		 .number = &s->slow_ns, .take = take_slow, .unit = OPTION_MS,
		 .max = INT32_MAX},
		{"script-timeout", 0, "MS", "CPU time of a Lua script (10000)",
		 .small = &s->script_ms, .unit = OPTION_MS, .min = 1,
		 .max = INT32_MAX},
		{"threads", 0, "N", "event loops, in solo mode only (1)",
		 .small = &s->threads, .min = 1, .max = MAX_THREADS},
		{"sync-thread", 0, "WHEN",
		 "sync on a separate thread: auto, never or always",
		 .take = take_sync_thread},
		{"compress", 0, NULL,
		 "compress values, old and new; the store remembers it",
		 .given = &s->compresses},
		{"no-compress", 0, NULL, "turn that off again",
		 .given = &s->decompresses},
		{"scrub-period", 0, "DURATION",
		 "check all of the store for damage in this time (1d)",
		 .number = &s->scrub_period_ms, .unit = OPTION_SECONDS,
		 .min = 1},
		{"scrub-rate", 0, "SIZE",
		 "or this much each second; 0: nothing",
		 .given = &o->has_scrub_rate, .number = &s->scrub_rate,
		 .unit = OPTION_SIZE},
		{"history", 0, "SIZE", "log retained for change streams (64M)",
		 .given = &s->keeps_history, .number = &s->history,
		 .unit = OPTION_SIZE},
		{.help = "\nSearch:"},
		{"search", 0, "WHAT",
		 "keys to index: all, none or a key prefix; may be repeated "
		 "(all; in Ceph, none)",
		 .take = take_search},
		{"stem", 0, "LANGUAGE", "match words by their stems",
		 .given = &o->search.eager, .text = &o->search.stem,
		 .take = take_language},
		{"dims", 0, "N",
		 "approximate similarity: 16 to 1024 dimensions",
		 .given = &o->search.eager, .small = &o->search.dims,
		 .min = SEARCH_DIMS_MIN, .max = SEARCH_DIMS_MAX},
		{"vectors", 0, "FILE",
		 "word embeddings: word2vec, GloVe or fastText",
		 .given = &o->search.eager, .text = &o->search.vectors,
		 .take = take_language},
		{0},
	};

	options_add(options, rows, o);
}

static void add_repair_options(struct options *options, struct serve_options *o)
{
	const struct option_row rows[] = {
		{.help = "\nChecks and repairs:"},
		{"check", 0, NULL, "verify the store instead of serving it",
		 .given = &o->check},
		{"salvage", 0, NULL, "copy the intact data of a damaged store",
		 .given = &o->salvage},
		{"to", 0, "NEWDIR", "destination of --salvage",
		 .text = &o->salvage_to, .selects = true},
		{"moved", 0, NULL,
		 "declare that a stopped node was moved to DIR",
		 .given = &o->moved},
		{"last-write", 0, NULL,
		 "show how recent a stopped node's data is",
		 .given = &o->last_write},
		{"survivor", 0, NULL,
		 "make the node in DIR its cluster's only member",
		 .given = &o->survivor},
		{"force", 0, NULL,
		 "--survivor: even if it is known to lack writes",
		 .given = &o->force},
		{"debug-seed", 0, "N", "random seed for injected sync failures",
		 .number = &o->server.debug_seed},
		{"debug-rate", 0, "PERCENT",
		 "rate of injected sync failures (1)", .take = take_debug_rate},
		{0},
	};

	options_add(options, rows, o);
}

static void add_ceph_options(struct options *options, struct serve_options *o)
{
	struct rados_options *r = &o->rados;
	bool *given = &o->has_ceph_option;
	const struct option_row rows[] = {
		{.help = "\nCeph options:"},
		{"rados", 0, "POOL", "serve the keys in POOL or POOL/NAMESPACE",
		 .given = given, .text = &r->ceph.pool, .selects = true},
		{"ceph-conf", 0, "FILE", "Ceph configuration file",
		 .given = given, .text = &r->ceph.conf},
		{"ceph-user", 0, "NAME", "authenticate as client.NAME (admin)",
		 .given = given, .text = &r->ceph.user},
		{"buckets", 0, "N",
		 "initial number of buckets in a new store (8)", .given = given,
		 .number = &r->buckets, .min = 1, .max = LAYOUT_BUCKETS_MAX},
		{"bucket-keys", 0, "N", "most keys in one hash tag (200000)",
		 .given = given, .number = &r->bucket_keys, .min = 8,
		 .max = LAYOUT_KEYS_MAX},
		{"change-log", 0, NULL,
		 "record changes from now on, for subscribers",
		 .given = &r->change_log},
		{"sweep", 0, "SECONDS", "garbage collection interval (600)",
		 .given = given, .number = &r->sweep_ms, .unit = OPTION_SECONDS,
		 .min = 1},
		{.help = ""},
		{0},
	};

	options_add(options, rows, o);
}

/* An index costs a front end a copy of the values, so it has to ask for one. */
static int check_rados_search(struct serve_options *o)
{
	if (!o->search_given)
		o->server.search = NULL;
	if (o->server.search == NULL && !o->search.keeps_stem)
		return err_set(KV_EUSAGE,
			       "on a Ceph front end, --stem and --vectors "
			       "require --search all or --search PREFIX");
	if (o->server.search != NULL && o->server.dir == NULL)
		return err_set(KV_EUSAGE,
			       "on a Ceph front end, --search requires --dir "
			       "DIR, where the index is kept");
	return 0;
}

static int check_rados(struct serve_options *o)
{
	const struct server_options *s = &o->server;

	if (o->rados.ceph.pool == NULL || o->rados.ceph.pool[0] == '\0')
		return err_set(KV_EUSAGE, "Ceph options require --rados POOL");
	if (o->node.given || o->node.mode != NULL)
		return err_set(
			KV_EUSAGE,
			"--rados cannot be combined with cluster options");
	if (o->check || o->salvage || o->moved || o->survivor)
		return err_set(KV_EUSAGE,
			       "--check, --salvage, --moved and --survivor "
			       "cannot be combined with --rados");
	if (s->threads > 1 &&
	    capability_check(&rados_capabilities, CAN_USE_THREADS) != 0)
		return KV_EUSAGE;
	if (s->no_port && s->dir == NULL && s->socket == NULL)
		return err_set(KV_EUSAGE, "a Ceph front end with --port none "
					  "requires --socket or --dir");
	if (s->compresses)
		return err_set(KV_EUSAGE,
			       "--compress cannot be combined with --rados: "
			       "set the pool's compression_mode instead");
	o->rados.history = s->history;
	o->rados.sets_history = s->keeps_history;
	return check_rados_search(o);
}

static int check_storage(struct serve_options *o)
{
	struct server_options *s = &o->server;

	if (s->compresses && s->decompresses)
		return err_set(
			KV_EUSAGE,
			"--compress and --no-compress are mutually exclusive");
	if (o->has_scrub_rate && s->scrub_period_ms != 0)
		return err_set(KV_EUSAGE, "--scrub-period and --scrub-rate are "
					  "mutually exclusive");
	if (!o->has_scrub_rate && s->scrub_period_ms == 0)
		s->scrub_period_ms = SCRUB_PERIOD_MS;
	return 0;
}

static int check_options(struct serve_options *o)
{
	int r = check_storage(o);

	if (r != 0)
		return r;
	if (o->has_ceph_option || o->rados.change_log)
		o->server.rados = &o->rados;
	if (o->stop && o->server.dir == NULL && getenv("KV_ADDR") != NULL)
		return err_set(KV_EUSAGE, "--stop does not use KV_ADDR: name "
					  "the server's directory with -d");
	/* A front end needs one only for its log and its search index. */
	if (o->server.dir == NULL &&
	    (o->server.rados == NULL || o->background || o->stop))
		o->server.dir = "kv-data";
	if (o->server.rados != NULL && (r = check_rados(o)) != 0)
		return r;
	if (o->server.dir != NULL && o->server.dir[0] == '\0')
		return err_set(KV_EUSAGE, "--dir requires a directory name");
	if (o->salvage != (o->salvage_to != NULL))
		return err_set(
			KV_EUSAGE,
			"--salvage and --to NEWDIR must be used together");
	server_options_complete(&o->server);
	if (o->server.max_buffers != 0 &&
	    o->server.max_buffers < o->server.max_line)
		return err_set(KV_EUSAGE,
			       "--max-buffers %zu must be at least --max-line, "
			       "which is %zu bytes",
			       o->server.max_buffers, o->server.max_line);
	if ((o->moved || o->survivor) && o->node.given)
		return err_set(KV_EUSAGE,
			       "%s cannot be combined with cluster options: "
			       "run it once, before starting the node",
			       o->moved ? "--moved" : "--survivor");
	if (o->force && !o->survivor)
		return err_set(KV_EUSAGE, "--force requires --survivor");
	if (o->last_write && (o->stop || o->check || o->salvage || o->moved ||
			      o->survivor || o->server.rados != NULL))
		return err_set(KV_EUSAGE, "--last-write takes only --dir");
	if (o->server.no_port && o->node.given)
		return err_set(KV_EUSAGE,
			       "a cluster node requires a TCP --port");
	if (o->server.users_file != NULL && o->server.allow_anyone)
		return err_set(
			KV_EUSAGE,
			"--users and --allow-anyone are mutually exclusive");
	if ((o->server.tls_certificate != NULL) != (o->server.tls_key != NULL))
		return err_set(
			KV_EUSAGE,
			"--tls-cert and --tls-key must be used together");
	r = node_options_apply(&o->node, &o->server, &o->hosts, o->port);
	if (r == 0)
		r = choose_announce(o);
	if (r != 0)
		return r;
	if (o->ready_fd >= 0 && fcntl(o->ready_fd, F_GETFD) < 0)
		return err_set(KV_EUSAGE, "--ready-fd %d is not open",
			       o->ready_fd);
	return 0;
}

int serve_options_read(struct serve_options *o, int argc, char **argv)
{
	struct options options = {.usage = USAGE, .overrides = true};

	add_server_options(&options, o);
	add_tuning_options(&options, o);
	add_repair_options(&options, o);
	add_node_options(&options, &o->node);
	add_ceph_options(&options, o);
	options_parse(&options, argc, argv);
	if (options.noperands != 0)
		return err_set(KV_EUSAGE, "unexpected argument '%s'",
			       options.operands[0]);
	if (o->on_demand && (argc != 4 || o->server.dir != argv[3]))
		return err_set(KV_EUSAGE, "--on-demand must be followed by -d "
					  "DIR and nothing else");
	o->search.lazy = o->on_demand;
	return check_options(o);
}
