/*
 * kv-serve_options.c - see kv-serve_options.h.
 */
#include "kv-serve_options.h"

#include "base/err.h"
#include "base/memory_budget.h"
#include "base/parse.h"
#include "coord/ceph/pool/layout.h"
#include "coord/quorum/quorum.h"

#include <bsd/stdlib.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- the options of a node ---- */

enum node_option {
	OPT_NODE = 512,
	OPT_MODE,
	OPT_MEMBERS,
	OPT_CLUSTER,
	OPT_JOIN,
	OPT_SECRET_FILE,
	OPT_ALLOW_FAULTS,
	OPT_HEARTBEAT,
	OPT_ELECTION_TIMEOUT,
};

#define HEARTBEAT_MAX_MS 10000
#define ELECTION_MIN_MS 20
#define ELECTION_MAX_MS 60000

#define DEFAULT_HOST "127.0.0.1"
#define DEFAULT_PORT 65432

static int take_ms(const char *what, const char *text, int64_t min, int64_t max,
		   unsigned *ms)
{
	uint64_t n = 0;
	int r = parse_number(what, text, min, max, &n);

	*ms = (unsigned)n;
	return r;
}

/* One of the options above. 0 or KV_EUSAGE. */
static int node_option_take(struct node_choice *c, int option, const char *arg)
{
	struct node_options *o = &c->options;

	c->given = c->given || option != OPT_MODE;
	switch ((enum node_option)option) {
	case OPT_NODE:
		o->name = arg;
		return member_check_name(arg);
	case OPT_MODE:
		c->mode = arg;
		o->masterless = strcmp(arg, "masterless") == 0;
		if (o->masterless || strcmp(arg, "solo") == 0 ||
		    strcmp(arg, "primary") == 0)
			return 0;
		return err_set(
			KV_EUSAGE,
			"invalid --mode '%s': expected solo, primary (Raft) or "
			"masterless",
			arg);
	case OPT_MEMBERS:
		c->members = arg;
		return members_parse(&c->list, arg);
	case OPT_CLUSTER:
		c->cluster = arg;
		return members_read(&c->list, arg);
	case OPT_JOIN:
		c->join = true;
		return 0;
	case OPT_SECRET_FILE:
		o->secret_file = arg;
		return 0;
	case OPT_ALLOW_FAULTS:
		o->allow_faults = true;
		return 0;
	case OPT_HEARTBEAT:
		return take_ms("--heartbeat", arg, 1, HEARTBEAT_MAX_MS,
			       &o->heartbeat_ms);
	case OPT_ELECTION_TIMEOUT:
		return take_ms("--election-timeout", arg, ELECTION_MIN_MS,
			       ELECTION_MAX_MS, &o->election_ms);
	}
	return KV_EUSAGE;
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

enum {
	OPT_HOST = 256,
	OPT_PORT,
	OPT_SOCKET,
	OPT_USERS,
	OPT_HASH_TOKEN,
	OPT_CHECK_USERS,
	OPT_ALLOW_ANYONE,
	OPT_TLS_CERT,
	OPT_TLS_KEY,
	OPT_ALLOW_PLAIN,
	OPT_MASTER_NAME,
	OPT_PID_FILE,
	OPT_READY_FD,
	OPT_MAX_MEMORY,
	OPT_MAX_LINE,
	OPT_MAX_CLIENTS,
	OPT_MAX_BUFFERS,
	OPT_STALL_TIMEOUT,
	OPT_SLOW_MS,
	OPT_THREADS,
	OPT_SYNC_THREAD,
	OPT_SCRUB_RATE,
	OPT_HISTORY,
	OPT_SEARCH,
	OPT_STEM,
	OPT_DIMS,
	OPT_VECTORS,
	OPT_CHECK,
	OPT_SALVAGE,
	OPT_TO,
	OPT_MOVED,
	OPT_SURVIVOR,
	OPT_DEBUG_SEED,
	OPT_DEBUG_RATE,
	OPT_RADOS,
	OPT_CEPH_CONF,
	OPT_CEPH_USER,
	OPT_BUCKETS,
	OPT_BUCKET_KEYS,
	OPT_CHANGE_LOG,
	OPT_SWEEP,
};

const struct option serve_options_long[] = {
	{"dir", required_argument, NULL, 'd'},
	{"host", required_argument, NULL, OPT_HOST},
	{"port", required_argument, NULL, OPT_PORT},
	{"socket", required_argument, NULL, OPT_SOCKET},
	{"users", required_argument, NULL, OPT_USERS},
	{"hash-token", no_argument, NULL, OPT_HASH_TOKEN},
	{"check-users", required_argument, NULL, OPT_CHECK_USERS},
	{"allow-anyone", no_argument, NULL, OPT_ALLOW_ANYONE},
	{"tls-cert", required_argument, NULL, OPT_TLS_CERT},
	{"tls-key", required_argument, NULL, OPT_TLS_KEY},
	{"allow-plain", no_argument, NULL, OPT_ALLOW_PLAIN},
	{"master-name", required_argument, NULL, OPT_MASTER_NAME},
	{"background", no_argument, NULL, 'b'},
	{"pid-file", required_argument, NULL, OPT_PID_FILE},
	{"ready-fd", required_argument, NULL, OPT_READY_FD},
	{"max-memory", required_argument, NULL, OPT_MAX_MEMORY},
	{"max-line", required_argument, NULL, OPT_MAX_LINE},
	{"max-clients", required_argument, NULL, OPT_MAX_CLIENTS},
	{"max-buffers", required_argument, NULL, OPT_MAX_BUFFERS},
	{"stall-timeout", required_argument, NULL, OPT_STALL_TIMEOUT},
	{"slow-ms", required_argument, NULL, OPT_SLOW_MS},
	{"threads", required_argument, NULL, OPT_THREADS},
	{"sync-thread", required_argument, NULL, OPT_SYNC_THREAD},
	{"scrub-rate", required_argument, NULL, OPT_SCRUB_RATE},
	{"history", required_argument, NULL, OPT_HISTORY},
	{"search", required_argument, NULL, OPT_SEARCH},
	{"stem", required_argument, NULL, OPT_STEM},
	{"dims", required_argument, NULL, OPT_DIMS},
	{"vectors", required_argument, NULL, OPT_VECTORS},
	{"check", no_argument, NULL, OPT_CHECK},
	{"salvage", no_argument, NULL, OPT_SALVAGE},
	{"to", required_argument, NULL, OPT_TO},
	{"moved", no_argument, NULL, OPT_MOVED},
	{"survivor", no_argument, NULL, OPT_SURVIVOR},
	{"debug-seed", required_argument, NULL, OPT_DEBUG_SEED},
	{"debug-rate", required_argument, NULL, OPT_DEBUG_RATE},
	{"rados", required_argument, NULL, OPT_RADOS},
	{"ceph-conf", required_argument, NULL, OPT_CEPH_CONF},
	{"ceph-user", required_argument, NULL, OPT_CEPH_USER},
	{"buckets", required_argument, NULL, OPT_BUCKETS},
	{"bucket-keys", required_argument, NULL, OPT_BUCKET_KEYS},
	{"change-log", no_argument, NULL, OPT_CHANGE_LOG},
	{"sweep", required_argument, NULL, OPT_SWEEP},
	{"node", required_argument, NULL, OPT_NODE},
	{"mode", required_argument, NULL, OPT_MODE},
	{"members", required_argument, NULL, OPT_MEMBERS},
	{"cluster", required_argument, NULL, OPT_CLUSTER},
	{"join", no_argument, NULL, OPT_JOIN},
	{"secret-file", required_argument, NULL, OPT_SECRET_FILE},
	{"allow-faults", no_argument, NULL, OPT_ALLOW_FAULTS},
	{"heartbeat", required_argument, NULL, OPT_HEARTBEAT},
	{"election-timeout", required_argument, NULL, OPT_ELECTION_TIMEOUT},
	{"help", no_argument, NULL, 'h'},
	{"version", no_argument, NULL, 'V'},
	{0},
};

#define MIN_LINE 1024
#define MAX_LINE (INT64_C(1) << 32)
#define MAX_THREADS 64
#define SCRUB_RATE (4u << 20)
#define HISTORY (64u << 20)

void serve_options_init(struct serve_options *o)
{
	const char *dir = getenv("KV_DIR");

	*o = (struct serve_options){
		.server = {.dir = dir != NULL && dir[0] != '\0' ? dir : NULL,
			   .scrub_rate = SCRUB_RATE,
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

static int parse_rate(const char *text, uint32_t *millionths)
{
	char *end;
	double percent = strtod(text, &end);

	if (end == text || *end != '\0' || !(percent >= 0 && percent <= 100))
		return err_set(KV_EUSAGE,
			       "invalid --debug-rate '%s': expected a "
			       "percentage from 0 to 100",
			       text);
	*millionths = (uint32_t)(percent * 10000 + 0.5);
	return 0;
}

static int parse_sync_thread(const char *text, enum committer_mode *mode)
{
	static const struct {
		const char *name;
		enum committer_mode mode;
	} modes[] = {
		{"auto", COMMITTER_AUTO},
		{"never", COMMITTER_INPLACE},
		{"always", COMMITTER_THREAD},
	};

	for (size_t i = 0; i < sizeof(modes) / sizeof(*modes); i++) {
		if (strcmp(text, modes[i].name) == 0) {
			*mode = modes[i].mode;
			return 0;
		}
	}
	return err_set(
		KV_EUSAGE,
		"invalid --sync-thread '%s': expected auto, never or always",
		text);
}

/* none, all, or how the keys begin; the latter may come several times. */
static int take_search(struct serve_options *o, const char *what)
{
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

static int take_host(struct hosts *hosts, const char *name)
{
	if (hosts->count == HOSTS_MAX)
		return err_set(KV_EUSAGE,
			       "--host may be given at most %u times",
			       HOSTS_MAX);
	hosts->names[hosts->count++] = name;
	return 0;
}

static int take_number(struct serve_options *o, int letter, const char *text)
{
	uint64_t n = 0;
	int r = KV_EUSAGE;

	switch (letter) {
	case OPT_PORT:
		o->server.no_port = strcmp(text, "none") == 0;
		if (o->server.no_port)
			return 0;
		r = parse_number("--port", text, 0, 65535, &n);
		o->port = (int)n;
		break;
	case OPT_READY_FD:
		r = parse_number("--ready-fd", text, 0, INT32_MAX, &n);
		o->ready_fd = (int)n;
		break;
	case OPT_MAX_MEMORY:
		r = parse_size("--max-memory", text, MEMORY_LIMIT_MIN, &n);
		o->server.max_memory = n;
		break;
	case OPT_MAX_LINE:
		r = parse_number("--max-line", text, MIN_LINE, MAX_LINE, &n);
		o->server.max_line = n;
		break;
	case OPT_SCRUB_RATE:
		r = parse_number("--scrub-rate", text, 0, INT64_MAX, &n);
		o->server.scrub_rate = n;
		break;
	case OPT_HISTORY:
		r = parse_number("--history", text, 0, INT64_MAX, &n);
		o->server.history = n;
		o->rados.sets_history = true;
		break;
	case OPT_MAX_CLIENTS:
		r = parse_number("--max-clients", text, 1, INT32_MAX, &n);
		o->server.max_clients = n;
		break;
	case OPT_MAX_BUFFERS:
		r = parse_number("--max-buffers", text, MIN_LINE, INT64_MAX,
				 &n);
		o->server.max_buffers = n;
		break;
	case OPT_SLOW_MS:
		r = parse_number("--slow-ms", text, 0, INT32_MAX, &n);
		o->server.slow_ns = n * 1000000 + 1; /* 0: all of them */
		break;
	case OPT_THREADS:
		r = parse_number("--threads", text, 1, MAX_THREADS, &n);
		o->server.threads = (unsigned)n;
		break;
	case OPT_DIMS:
		r = parse_number("--dims", text, SEARCH_DIMS_MIN,
				 SEARCH_DIMS_MAX, &n);
		o->search.dims = (unsigned)n;
		o->search.eager = true;
		break;
	case OPT_DEBUG_SEED:
		r = parse_number("--debug-seed", text, 0, INT64_MAX, &n);
		o->server.debug_seed = n;
		break;
	}
	return r;
}

static int take_rados(struct rados_options *o, int letter, const char *arg)
{
	switch (letter) {
	case OPT_RADOS:
		o->ceph.pool = arg;
		return 0;
	case OPT_CEPH_CONF:
		o->ceph.conf = arg;
		return 0;
	case OPT_CEPH_USER:
		o->ceph.user = arg;
		return 0;
	case OPT_CHANGE_LOG:
		o->change_log = true;
		return 0;
	case OPT_BUCKETS:
		return parse_number("--buckets", arg, 1, LAYOUT_BUCKETS_MAX,
				    &o->buckets);
	case OPT_BUCKET_KEYS:
		return parse_number("--bucket-keys", arg, 8, LAYOUT_KEYS_MAX,
				    &o->bucket_keys);
	default:
		return parse_seconds("--sweep", arg, &o->sweep_ms);
	}
}

/* Word vectors are read before the store is, so they cannot use its language.
 */
static int take_language(struct search_options *o, int letter, const char *arg)
{
	if (letter == OPT_VECTORS)
		o->vectors = arg;
	else
		o->stem = strcmp(arg, "none") != 0 ? arg : NULL;
	o->keeps_stem = false;
	o->eager = true;
	return 0;
}

/* Sentinel's events separate their fields by spaces. */
static int check_master_name(const char *name)
{
	if (name[0] != '\0' && strpbrk(name, " \t\r\n") == NULL)
		return 0;
	return err_set(KV_EUSAGE,
		       "invalid --master-name '%s': expected one word", name);
}

int serve_option_take(struct serve_options *o, int letter, const char *arg)
{
	switch (letter) {
	case 'd':
		o->server.dir = arg;
		return 0;
	case 'b':
		o->background = true;
		return 0;
	case OPT_HOST:
		return take_host(&o->hosts, arg);
	case OPT_SOCKET:
		o->server.socket = arg;
		return 0;
	case OPT_USERS:
		o->server.users_file = arg;
		return 0;
	case OPT_HASH_TOKEN:
		o->hash_token = true;
		return 0;
	case OPT_CHECK_USERS:
		o->check_users = arg;
		return 0;
	case OPT_ALLOW_ANYONE:
		o->server.allow_anyone = true;
		return 0;
	case OPT_TLS_CERT:
		o->server.tls_certificate = arg;
		return 0;
	case OPT_TLS_KEY:
		o->server.tls_key = arg;
		return 0;
	case OPT_ALLOW_PLAIN:
		o->server.allow_plain = true;
		return 0;
	case OPT_MASTER_NAME:
		o->server.master_name = arg;
		return check_master_name(arg);
	case OPT_PID_FILE:
		o->pid_file = arg;
		return 0;
	case OPT_CHECK:
		o->check = true;
		return 0;
	case OPT_SALVAGE:
		o->salvage = true;
		return 0;
	case OPT_TO:
		o->salvage_to = arg;
		return 0;
	case OPT_STALL_TIMEOUT:
		return parse_seconds("--stall-timeout", arg,
				     &o->server.stall_ms);
	case OPT_MOVED:
		o->moved = true;
		return 0;
	case OPT_SURVIVOR:
		o->survivor = true;
		return 0;
	case OPT_SEARCH:
		return take_search(o, arg);
	case OPT_STEM:
	case OPT_VECTORS:
		return take_language(&o->search, letter, arg);
	case OPT_SYNC_THREAD:
		return parse_sync_thread(arg, &o->server.sync_mode);
	case OPT_DEBUG_RATE:
		return parse_rate(arg, &o->server.debug_rate);
	case '?':
		return KV_EUSAGE; /* getopt_long() has said what is wrong */
	case OPT_RADOS ... OPT_SWEEP:
		o->server.rados = &o->rados;
		return take_rados(&o->rados, letter, arg);
	default:
		return letter >= OPT_NODE
			       ? node_option_take(&o->node, letter, arg)
			       : take_number(o, letter, arg);
	}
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
	o->rados.history = s->history;
	return check_rados_search(o);
}

int serve_options_check(struct serve_options *o)
{
	int r;

	/* A front end needs one only for its log and its search index. */
	if (o->server.dir == NULL && (o->server.rados == NULL || o->background))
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
	if (r != 0)
		return r;
	if (o->ready_fd >= 0 && fcntl(o->ready_fd, F_GETFD) < 0)
		return err_set(KV_EUSAGE, "--ready-fd %d is not open",
			       o->ready_fd);
	return 0;
}
