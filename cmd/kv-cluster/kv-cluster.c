/*
 * kv-cluster - start, inspect and steer a cluster.
 */
#include "cli/program.h"
#include "kv-cluster_init.h"
#include "kv-cluster_parts.h"

#include "base/err.h"
#include "cli/options.h"
#include "client/address.h"
#include "client/open.h"
#include "cluster/order.h"
#include "cluster/status.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define USAGE                                                                 \
	"usage: kv-cluster start [--nodes N] [--port PORT] [-d DIR]\n"        \
	"       kv-cluster run [--nodes N] [--mode MODE] -- COMMAND...\n"     \
	"       kv-cluster stop | restart [NODE]\n"                           \
	"       kv-cluster status [--json | --watch]\n"                       \
	"       kv-cluster down NODE [--pause | --isolate]\n"                 \
	"       kv-cluster up NODE\n"                                         \
	"       kv-cluster partition NODE,.../NODE,... | heal\n"              \
	"       kv-cluster init -d DIR [--renew] [NODE=HOST:PORT...]\n"       \
	"       kv-cluster add NODE=HOST:PORT | remove NODE\n"                \
	"       kv-cluster update NODE=HOST:PORT\n"                           \
	"       kv-cluster transfer NODE | repair NODE\n"                     \
	"\n"                                                                  \
	"Runs a cluster of kv-serve processes on this machine, or (-a) "      \
	"manages\n"                                                           \
	"one that runs elsewhere. down, up, partition and heal inject and "   \
	"end\n"                                                               \
	"faults; transfer makes NODE the leader; repair erases NODE and\n"    \
	"resynchronises it from the others. run runs COMMAND against a\n"     \
	"temporary cluster, which KV_ADDR and KV_CLUSTER name. init writes\n" \
	"the credentials and options for a cluster on other machines.\n"      \
	"\nExample:\n"                                                        \
	"  $ kv-cluster run -- kv-set colour blue\n"

enum operand {
	OPERAND_NONE,
	OPERAND_MAYBE,
	OPERAND_ONE,
	OPERAND_COMMAND,
	OPERAND_NODES
};

static const struct command {
	const char *name;
	cluster_command *run; /* NULL: cluster_run() or cluster_init() */
	enum operand operand;
	bool local;  /* only for a cluster on this machine */
	bool begins; /* there may be none yet */
} commands[] = {
	{"init", NULL, OPERAND_NODES, true, true},
	{"start", cluster_start, OPERAND_NONE, true, true},
	{"run", NULL, OPERAND_COMMAND, true, true},
	{"stop", cluster_stop, OPERAND_NONE, true, false},
	{"restart", cluster_restart, OPERAND_MAYBE, true, false},
	{"status", cluster_show, OPERAND_NONE, false, false},
	{"down", cluster_down, OPERAND_ONE, true, false},
	{"up", cluster_up, OPERAND_ONE, true, false},
	{"partition", cluster_partition, OPERAND_ONE, false, false},
	{"heal", cluster_heal, OPERAND_NONE, false, false},
	{"add", cluster_add, OPERAND_ONE, false, false},
	{"remove", cluster_remove, OPERAND_ONE, false, false},
	{"update", cluster_update, OPERAND_ONE, false, false},
	{"transfer", cluster_transfer, OPERAND_ONE, false, false},
	{"repair", cluster_repair, OPERAND_ONE, false, false},
};

#define NCOMMANDS countof(commands)

static int find_command(int argc, char **argv, const struct command **command)
{
	if (argc < 2 || argv[1][0] == '-')
		return err_set(
			KV_EUSAGE,
			"missing command, such as start, status or down");
	for (size_t i = 0; i < NCOMMANDS; i++) {
		if (strcmp(argv[1], commands[i].name) == 0) {
			*command = &commands[i];
			return 0;
		}
	}
	return err_set(KV_EUSAGE, "unknown command '%s'", argv[1]);
}

static int take_mode(void *context, const char *mode)
{
	struct cluster_job *job = context;

	if (local_mode_parse(mode, &job->mode))
		return 0;
	return err_set(KV_EUSAGE,
		       "invalid --mode '%s': expected raft, masterless or solo",
		       mode);
}

static int take_server_option(void *context, const char *option)
{
	return local_add_option(
		&((struct cluster_job *)context)->server_options, option);
}

static void add_options(struct options *o, struct cluster_job *job)
{
	const struct option_row rows[] = {
		{"dir", 'd', "DIR",
		 "the local cluster's directory ($KV_DIR, $KV_CLUSTER or "
		 "cluster_data)",
		 .text = &job->dir},
		{"addr", 'a', "ADDR",
		 "cluster nodes: HOST:PORT[,HOST:PORT...] ($KV_ADDR)",
		 .text = &job->address},
		{"timeout", 't', "SECONDS",
		 "give up after this time (30, or longer while a copy "
		 "advances)",
		 .given = &job->has_timeout, .small = &job->timeout_ms,
		 .unit = OPTION_SECONDS, .min = 1, .repeats = true},
		{"mode", 'm', "MODE",
		 "start, run, init: raft, masterless or solo (raft)",
		 .given = &job->has_mode, .take = take_mode,
		 .commands = "start run init"},
		{"nodes", 'n', "N", "start, run: number of nodes (3)",
		 .number = &job->nodes, .min = 1, .max = MEMBERS_MAX,
		 .commands = "start run"},
		{"port", 'p', "PORT",
		 "start, run: port of the first node, or 0 for any free ports "
		 "(start: 65431, run: 0)",
		 .given = &job->has_port, .number = &job->port,
		 .max = UINT16_MAX, .commands = "start run"},
		{"option", 'o', "OPTION",
		 "start, run: pass OPTION to each kv-serve; may be repeated",
		 .take = take_server_option, .commands = "start run",
		 .repeats = true},
		{"json", 'j', NULL, "status: print one JSON object",
		 .given = &job->json, .commands = "status"},
		{"watch", 'w', NULL, "status: refresh continuously",
		 .given = &job->watch, .commands = "status"},
		{"pause", 0, NULL, "down: SIGSTOP instead of SIGKILL",
		 .given = &job->pause, .commands = "down"},
		{"isolate", 0, NULL,
		 "down: only cut its links to the other nodes",
		 .given = &job->isolate, .commands = "down"},
		{0},
	};

	options_add(o, rows, job);
}

/* NULL if it is unset or empty. */
static const char *variable(const char *name)
{
	const char *value = getenv(name);

	return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Local nodes listen on 127.0.0.1. */
static bool is_local_node(const char *named, const char *address)
{
	return strcmp(named, address) == 0 ||
	       (slice_has_prefix(slice_str(named), slice_str("localhost:")) &&
		strcmp(strchr(named, ':'), strrchr(address, ':')) == 0);
}

static bool names_node_of(const char *addresses, const char *dir)
{
	struct address_list named;
	struct local local;
	bool found = false;

	if (local_open(&local, dir) != 0 ||
	    address_list_parse(&named, addresses) != 0)
		return false;
	for (size_t i = 0; i < named.count; i++)
		for (unsigned k = 0; k < local.nodes.n; k++)
			found |= is_local_node(named.items[i].text,
					       local.nodes.list[k].address);
	address_list_release(&named);
	return found;
}

/* Neither -a nor -d says which cluster. If KV_ADDR names the one in the default
 * directory, that is used, so that its processes can be started and stopped. */
static void look_around(struct cluster_job *job, const struct command *command)
{
	const char *address = variable("KV_ADDR");

	job->dir = variable("KV_DIR");
	if (job->dir == NULL)
		job->dir = variable("KV_CLUSTER");
	if (job->dir != NULL)
		return;
	job->dir = "cluster_data";
	if (!command->local && address != NULL &&
	    !names_node_of(address, job->dir))
		job->address = address;
}

static int take_command(struct cluster_job *job, char **words)
{
	if (job->address != NULL || job->dir != NULL)
		return err_set(KV_EUSAGE,
			       "'run' takes neither -a nor -d: it creates a "
			       "cluster in TMPDIR");
	if (words[0] == NULL)
		return err_set(KV_EUSAGE, "'run' requires a command");
	job->command = words;
	return 0;
}

static int check_options(struct cluster_job *job, const struct command *command,
			 const struct options *o)
{
	size_t left = o->noperands;

	job->timeout_ms = MIN(job->timeout_ms, INT32_MAX);
	if (job->mode == LOCAL_SOLO && job->nodes > 1)
		return err_set(KV_EUSAGE,
			       "--mode solo has only one node: omit --nodes");
	if (command->operand == OPERAND_COMMAND)
		return take_command(job, o->operands);
	if (left > (command->operand == OPERAND_NONE ? 0 : 1))
		return err_set(KV_EUSAGE, "unexpected argument '%s'",
			       o->operands[command->operand != OPERAND_NONE]);
	if (left == 0 && command->operand == OPERAND_ONE)
		return err_set(KV_EUSAGE, "'%s' requires a node",
			       command->name);
	job->operand = o->operands[0];
	if (job->address != NULL && job->dir != NULL)
		return err_set(KV_EUSAGE, "-a and -d are mutually exclusive");
	if (job->address != NULL && command->local)
		return err_set(KV_EUSAGE,
			       "'%s' works only on a local cluster: use -d",
			       command->name);
	if (job->pause && job->isolate)
		return err_set(KV_EUSAGE,
			       "--pause and --isolate are mutually exclusive");
	if (job->json && job->watch)
		return err_set(KV_EUSAGE,
			       "--json and --watch are mutually exclusive");
	if (job->dir == NULL && job->address == NULL)
		look_around(job, command);
	return 0;
}

/* There is no cluster in the directory. Where KV_ADDR names one, the advice to
 * make another would be wrong. */
static int refuse_elsewhere(const struct cluster_job *job,
			    const struct command *command)
{
	if (!command->local || variable("KV_ADDR") == NULL)
		return KV_ENOTFOUND;
	return err_set(
		KV_ENOTFOUND,
		"'%s' requires a local cluster created by 'kv-cluster start', "
		"and there is none in '%s': specify its directory with -d. "
		"KV_ADDR is ignored here: manage those nodes on their own "
		"hosts, for example with systemctl",
		command->name, job->dir);
}

/* A solo server has no links, membership or leader. */
static int check_solo(const struct cluster_job *job,
		      const struct command *command)
{
	if (job->local.mode != LOCAL_SOLO || command->run == cluster_show ||
	    (command->local && !job->isolate))
		return 0;
	return err_set(KV_EUSAGE,
		       "'%s' requires --mode raft or masterless, but the "
		       "server in '%s' runs with --mode solo",
		       job->isolate ? "--isolate" : command->name, job->dir);
}

/* For the status of a server that is in no cluster. `code` is the result if
 * there is none either. */
static int find_server(struct cluster_job *job, int code)
{
	const struct kv_options where = {job->address,
					 job->address == NULL ? job->dir : NULL,
					 .timeout_ms = job->timeout_ms};
	struct member *server = job->members.list;
	char why[ERR_TEXT_MAX], *address = NULL;

	snprintf(why, sizeof(why), "%s", err_text());
	if (open_find_server(&where, &address) != 0 || address == NULL)
		return err_set(code, "%s", why);
	job->members.n = 1;
	*server = (struct member){.name = STATUS_NO_NAME};
	snprintf(server->address, sizeof(server->address), "%s", address);
	job->address = server->address;
	free(address);
	return 0;
}

/* Which nodes there are. */
static int find_cluster(struct cluster_job *job, const struct command *command)
{
	int r;

	r = cluster_find_node(job, command->local ? command->name : NULL);
	if (r != 0)
		return command->begins ? KV_EUSAGE : r;
	if (command->begins)
		return 0;
	if (job->address == NULL) {
		r = local_open(&job->local, job->dir);
		if (r == KV_ENOTFOUND)
			r = refuse_elsewhere(job, command);
		if (r == 0)
			r = check_solo(job, command);
		job->members = job->local.nodes;
	} else {
		r = status_members(job->address, job->timeout_ms,
				   &job->members);
		for (unsigned i = 0; i < job->members.n && r == 0; i++)
			r = cluster_encrypt(job, &job->members.list[i]);
	}
	if ((r == KV_ENOTFOUND || r == KV_ECONDITION) &&
	    command->run == cluster_show)
		r = find_server(job, r);
	if (r == 0 && job->members.n != 0)
		job->addresses = members_addresses(&job->members);
	return r != 0 ? r : job->addresses == NULL ? KV_ENOMEM : 0;
}

int main(int argc, char **argv)
{
	struct cluster_job job = {.timeout_ms = 30000};
	const struct command *command = NULL;
	struct options o = {.usage = USAGE};
	struct init_options init = {0};
	struct out out;
	int r;

	program_begin();
	o.has_command = argc > 1 && argv[1][0] != '-';
	if (o.has_command && (r = find_command(argc, argv, &command)) != 0)
		return program_fail(r);
	o.command = command != NULL ? command->name : NULL;
	/* The options of a command to run are its own. */
	o.stops = command != NULL && command->operand == OPERAND_COMMAND;
	add_options(&o, &job);
	init_add_options(&o, &init);
	options_parse(&o, argc, argv);
	if (command != NULL && command->operand == OPERAND_NODES)
		return cluster_init(&job, &init, o.operands);
	r = command != NULL ? check_options(&job, command, &o)
			    : find_command(argc, argv, &command);
	if (r != 0)
		return program_fail(r);
	if (job.command != NULL) {
		r = cluster_run(&job);
		buf_release(&job.server_options);
		return r;
	}
	out_init(&out, STDOUT_FILENO, "standard output");
	r = find_cluster(&job, command);
	if (r == 0)
		r = command->run(&job, &out);
	free(job.addresses);
	free(job.socket);
	buf_release(&job.server_options);
	if (r == KV_ENOTFOUND || r == KV_ECONDITION)
		program_fail(r); /* an answer, but one that needs its words */
	return program_end(&out, r);
}
