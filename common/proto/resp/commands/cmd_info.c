/*
 * cmd_info.c - INFO: what the server is and does, in the sections and by the
 * names that Redis uses, as far as there is something to say. The JSON op
 * "info" says more about the store.
 */
#include "proto/resp/resp_conn.h"

#include "base/memory_budget.h"
#include "proto/resp/script/scripts.h"
#include "txn/database.h"
#include "txn/rights.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

struct info {
	struct call *call;
	struct buf *out;
	const struct resp_shared *shared;
	struct resp_server_facts facts;
	struct txn *txn;
	struct txn_stats store;
};

typedef unsigned long long ull;

static void line(struct info *i, const char *name, uint64_t value)
{
	buf_printf(i->out, "%s:%llu\r\n", name, (ull)value);
}

static void text(struct info *i, const char *name, const char *value)
{
	buf_printf(i->out, "%s:%s\r\n", name, value);
}

/* The number, and again as in 1.50M. */
static void size_lines(struct info *i, const char *name, uint64_t bytes)
{
	const char *unit = "BKMGTPE";
	double n = (double)bytes;

	for (; n >= 1024; unit++)
		n /= 1024;
	line(i, name, bytes);
	buf_printf(i->out, "%s_human:%.*f%c\r\n", name, *unit != 'B' ? 2 : 0, n,
		   *unit);
}

static void write_server(struct info *i)
{
	struct utsname os;

	text(i, "redis_version", REDIS_VERSION);
	/* Some clients look for these; there is no such commit. */
	text(i, "redis_git_sha1", "00000000");
	text(i, "redis_git_dirty", "0");
	text(i, "redis_build_id", "0");
	text(i, "server_name", "kv-serve");
	text(i, "kv_version", KV_VERSION);
	if (i->txn->rights != NULL &&
	    !rights_cover(i->txn->rights, RIGHT_READ, &(struct range){0}))
		line(i, "kv_user_restricted", 1);
	if (i->store.in_ceph)
		text(i, "kv_mode", "rados");
	text(i, "redis_mode", conn_server_mode(i->call->conn));
	if (uname(&os) == 0)
		buf_printf(i->out, "os:%s %s %s\r\n", os.sysname, os.release,
			   os.machine);
	line(i, "arch_bits", 8 * sizeof(void *));
	line(i, "process_id", (uint64_t)getpid());
	line(i, "io_threads_active", i->facts.threads > 1);
	line(i, "tcp_port",
	     i->call->conn->is_sentinel ? i->facts.sentinel_port
					: i->facts.port);
	line(i, "uptime_in_seconds", i->facts.up_ms / 1000);
	line(i, "uptime_in_days", i->facts.up_ms / 1000 / 86400);
}

struct tracking_counts {
	uint64_t clients, prefixes;
};

static void count_tracking(void *arg, const struct resp_client *client)
{
	struct tracking_counts *n = arg;

	if (client->conn == NULL || client->conn->tracking.mode == TRACKING_OFF)
		return;
	n->clients++;
	n->prefixes += tracking_count_prefixes(&client->conn->tracking);
}

static struct tracking_counts tracking_counts(const struct resp_shared *shared)
{
	struct tracking_counts n = {0};

	if (shared->host_ops != NULL)
		shared->host_ops->clients(shared->host, count_tracking, &n);
	return n;
}

static void write_clients(struct info *i)
{
	line(i, "connected_clients", i->facts.clients);
	line(i, "maxclients", i->facts.clients_max);
	line(i, "blocked_clients", i->facts.blocked);
	line(i, "tracking_clients", tracking_counts(i->shared).clients);
}

/* Resident memory, in bytes; 0 if the system does not say. */
static uint64_t resident(void)
{
	FILE *f = fopen("/proc/self/statm", "re");
	unsigned long size = 0, pages = 0;

	if (f == NULL)
		return 0;
	if (fscanf(f, "%20lu %20lu", &size, &pages) != 2)
		pages = 0;
	fclose(f);
	return (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

static void write_memory(struct info *i)
{
#define LINE(use, name) [use] = "used_memory_" name,
	static const char *const names[] = {MEMORY_USE_LIST(LINE)};
#undef LINE
	struct script_stats scripts = scripts_stats(i->shared);
	struct memory_report report = {
		.total = i->store.index_bytes + i->store.waiting_bytes,
	};

	if (i->facts.memory != NULL)
		memory_report(i->facts.memory, &report);
	size_lines(i, "used_memory", report.total);
	size_lines(i, "used_memory_rss", resident());
	size_lines(i, "used_memory_peak", MAX(report.peak, report.total));
	line(i, "used_memory_index", i->store.index_bytes);
	for (size_t use = 0; use < MEMORY_USES; use++)
		line(i, names[use], report.used[use]);
	line(i, "used_memory_lua", scripts.lua_bytes);
	line(i, "used_memory_scripts", scripts.cache_bytes);
	line(i, "number_of_cached_scripts", scripts.cached);
	size_lines(i, "maxmemory", report.limit);
	text(i, "maxmemory_policy", "noeviction");
	text(i, "mem_allocator", "libc");
}

static void write_persistence(struct info *i)
{
	line(i, "loading", 0);
	line(i, "async_loading", 0);
	line(i, "rdb_changes_since_last_save", 0);
	line(i, "rdb_bgsave_in_progress", 0);
	text(i, "rdb_last_bgsave_status", "ok");
	line(i, "aof_enabled", 1);
	line(i, "aof_rewrite_in_progress", 0);
	text(i, "aof_last_bgrewrite_status", "ok");
	text(i, "aof_last_write_status",
	     i->store.read_only_reason == NULL ? "ok" : "err");
	if (i->store.read_only_reason != NULL)
		text(i, "read_only_reason", i->store.read_only_reason);
	line(i, "aof_current_size", i->store.used_bytes);
	line(i, "live_bytes", i->store.live_bytes);
	line(i, "not_yet_synced_bytes", i->store.waiting_bytes);
	line(i, "damaged_items", i->store.damaged_items);
	line(i, "healed_items", i->store.healed_items);
	line(i, "scrub_last_found", i->store.scrub_last_found);
	line(i, "syncs", i->store.syncs);
	line(i, "sync_failures", i->store.sync_failures);
}

/* Of all that were joined. */
static struct resp_counts sum_counts(const struct resp_shared *shared)
{
	struct resp_counts sum = {0};

	for (shared = shared->first; shared != NULL; shared = shared->next) {
		sum.calls += shared->counts.calls;
		sum.errors += shared->counts.errors;
		sum.hits += shared->counts.hits;
		sum.misses += shared->counts.misses;
	}
	return sum;
}

static void write_stats(struct info *i)
{
	struct resp_counts counts = sum_counts(i->shared);

	line(i, "total_connections_received", i->facts.accepted);
	line(i, "total_commands_processed", counts.calls);
	line(i, "total_net_input_bytes", i->facts.received);
	line(i, "total_net_output_bytes", i->facts.sent);
	line(i, "rejected_connections", i->facts.refused);
	line(i, "expired_keys", i->store.expired_keys);
	line(i, "evicted_keys", 0);
	line(i, "keyspace_hits", counts.hits);
	line(i, "keyspace_misses", counts.misses);
	line(i, "pubsub_channels",
	     channels_count(resp_channels(i->shared), TOPIC_CHANNEL));
	line(i, "pubsub_patterns",
	     channels_count(resp_channels(i->shared), TOPIC_PATTERN));
	line(i, "tracking_total_keys", i->facts.tracked_keys);
	line(i, "tracking_total_items", i->facts.tracked_items);
	line(i, "tracking_total_prefixes", tracking_counts(i->shared).prefixes);
	line(i, "total_error_replies", counts.errors);
	line(i, "written_bytes", i->store.written_bytes);
	line(i, "loop_longest_ms", i->facts.loop_max_ms);
	line(i, "loop_longest_recent_ms", i->facts.loop_recent_ms);
}

struct slice resp_address_host(const char *address)
{
	const char *colon = strrchr(address, ':');
	size_t len = colon != NULL ? (size_t)(colon - address) : 0;

	if (len > 2 && address[0] == '[')
		return slice_of(address + 1, len - 2);
	return slice_of(address, len);
}

static void write_replica(struct info *i, unsigned number, unsigned n,
			  uint64_t offset)
{
	const struct resp_cluster_facts *f = &i->facts.cluster;
	struct slice host = resp_address_host(f->others[n].address);

	buf_printf(
		i->out,
		"slave%u:ip=%.*s,port=%s,state=online,offset=%llu,lag=%llu\r\n",
		number, (int)host.len, host.data,
		strrchr(f->others[n].address, ':') + 1,
		(ull)f->others[n].offset,
		(ull)(offset > f->others[n].offset
			      ? offset - f->others[n].offset
			      : 0));
}

static void write_slave(struct info *i)
{
	const struct resp_cluster_facts *f = &i->facts.cluster;
	struct slice host = resp_address_host(f->leader);
	const char *port = strrchr(f->leader, ':');

	text(i, "role", "slave");
	buf_printf(i->out, "master_host:%.*s\r\n", (int)host.len, host.data);
	text(i, "master_port", port != NULL ? port + 1 : "0");
	text(i, "master_link_status", f->synced ? "up" : "down");
	line(i, "slave_repl_offset", f->offset);
	line(i, "slave_read_only", 0); /* it hands writes on */
	line(i, "connected_slaves", 0);
	line(i, "master_repl_offset", f->offset);
}

static void write_replication(struct info *i)
{
	const struct resp_cluster_facts *f = &i->facts.cluster;
	uint64_t offset = f->clustered ? f->offset : i->store.version;

	if (f->clustered && !f->leads) {
		write_slave(i);
		return;
	}
	text(i, "role", "master");
	line(i, "connected_slaves", resp_replicas(f));
	for (unsigned n = 0, listed = 0; n < f->nothers; n++)
		if (f->others[n].online)
			write_replica(i, listed++, n, offset);
	line(i, "master_repl_offset", offset);
}

static void write_time(struct info *i, const char *name, struct timeval t)
{
	buf_printf(i->out, "%s:%ld.%06ld\r\n", name, (long)t.tv_sec,
		   (long)t.tv_usec);
}

static void write_cpu(struct info *i)
{
	struct rusage use;

	if (getrusage(RUSAGE_SELF, &use) != 0)
		return;
	write_time(i, "used_cpu_sys", use.ru_stime);
	write_time(i, "used_cpu_user", use.ru_utime);
}

static void write_commands(struct info *i)
{
	const struct resp_shared *s = i->shared;

	for (const struct command *c = s->table;
	     s->host_ops != NULL && c->name != NULL; c++) {
		uint64_t ns, calls = s->host_ops->calls(s->host, c->kind, &ns);

		if (calls != 0)
			buf_printf(i->out,
				   "cmdstat_%s:calls=%llu,usec=%llu,"
				   "usec_per_call=%.2f\r\n",
				   c->name, (ull)calls, (ull)ns / 1000,
				   (double)ns / 1000 / (double)calls);
	}
}

static int by_code(const void *left, const void *right)
{
	const struct error_count *a = left, *b = right;

	return strcmp(a->code, b->code);
}

static void write_errors(struct info *i)
{
	struct error_stats sum = {0};

	for (const struct resp_shared *s = i->shared->first; s != NULL;
	     s = s->next)
		error_stats_merge(&sum, &s->error_stats);
	qsort(sum.list, sum.n, sizeof(*sum.list), by_code);
	for (size_t n = 0; n < sum.n; n++)
		buf_printf(i->out, "errorstat_%s:count=%llu\r\n",
			   sum.list[n].code, (ull)sum.list[n].count);
}

static void write_nothing(struct info *i)
{
	(void)i;
}

static void write_cluster(struct info *i)
{
	line(i, "cluster_enabled", i->shared->redis_cluster);
}

/* Database 0 has the keys that no other has. */
static void count_keys(struct info *i, uint64_t keys[DATABASES])
{
	struct txn_access before = txn_unrestrict(i->txn, false);
	char room[DATABASE_PREFIX_BYTES];

	keys[0] = i->store.keys;
	for (unsigned db = 1; db < DATABASES && i->store.keys != 0; db++) {
		const struct range all = {.prefix = database_prefix(room, db)};

		keys[db] = txn_count(i->txn, &all);
		keys[0] -= MIN(keys[db], keys[0]);
	}
	txn_restrict(i->txn, before);
}

/* The store knows only the total of keys with a TTL. It is spread over the
 * lines in order, so that their sum is right. */
static void write_keyspace(struct info *i)
{
	uint64_t keys[DATABASES] = {0}, with_ttl = i->store.keys_with_ttl;

	count_keys(i, keys);
	for (unsigned db = 0; db < DATABASES; db++) {
		uint64_t expires = MIN(with_ttl, keys[db]);

		with_ttl -= expires;
		if (keys[db] != 0)
			buf_printf(i->out,
				   "db%u:keys=%llu,expires=%llu,avg_ttl=0\r\n",
				   db, (ull)keys[db], (ull)expires);
	}
}

static void write_sentinel(struct info *i)
{
	sentinel_write_info(i->call, i->out);
}

static const struct section {
	const char *name, *title;
	void (*write)(struct info *i);
	bool by_default;
	enum { OF_DATA = 1, OF_SENTINEL = 2, OF_BOTH = 3 } ports;
} sections[] = {
	{"server", "Server", write_server, true, OF_BOTH},
	{"clients", "Clients", write_clients, true, OF_BOTH},
	{"memory", "Memory", write_memory, true, OF_DATA},
	{"persistence", "Persistence", write_persistence, true, OF_DATA},
	{"stats", "Stats", write_stats, true, OF_BOTH},
	{"replication", "Replication", write_replication, true, OF_DATA},
	{"cpu", "CPU", write_cpu, true, OF_BOTH},
	{"modules", "Modules", write_nothing, true, OF_DATA},
	{"commandstats", "Commandstats", write_commands, false, OF_DATA},
	{"errorstats", "Errorstats", write_errors, true, OF_DATA},
	{"latencystats", "Latencystats", write_nothing, false, OF_DATA},
	{"cluster", "Cluster", write_cluster, true, OF_DATA},
	{"keyspace", "Keyspace", write_keyspace, true, OF_DATA},
	{"sentinel", "Sentinel", write_sentinel, true, OF_SENTINEL},
};

static bool is_asked(const struct call *c, const struct section *s)
{
	if (!(s->ports & (c->conn->is_sentinel ? OF_SENTINEL : OF_DATA)))
		return false;
	if (c->argc == 1)
		return s->by_default;
	for (size_t i = 1; i < c->argc; i++) {
		if (word_is(c->argv[i], s->name) ||
		    word_is(c->argv[i], "all") ||
		    word_is(c->argv[i], "everything"))
			return true;
		if (s->by_default && word_is(c->argv[i], "default"))
			return true;
	}
	return false;
}

void cmd_info(struct call *c)
{
	struct buf all = {0};
	struct info i = {.call = c,
			 .out = &all,
			 .txn = c->txn,
			 .shared = c->conn->shared};

	txn_stats(c->txn, &i.store);
	if (i.shared->host_ops != NULL)
		i.shared->host_ops->facts(i.shared->host, &i.facts);
	for (size_t n = 0; n < countof(sections); n++) {
		if (!is_asked(c, &sections[n]))
			continue;
		if (all.len != 0)
			buf_append(&all, "\r\n", 2);
		buf_printf(&all, "# %s\r\n", sections[n].title);
		sections[n].write(&i);
	}
	resp_text(c->out, buf_slice(&all), c->resp3);
	c->out->failed |= buf_failed(&all);
	buf_release(&all);
}
