/*
 * kv-cluster - start, inspect and steer a cluster.
 */
#include "kv-cluster_parts.h"
#include "program.h"

#include "base/err.h"
#include "base/parse.h"
#include "client/address.h"
#include "cluster/order.h"
#include "cluster/status.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HELP                                                                  \
	"usage: kv-cluster start [--nodes N] [--port PORT] [-d DIR]\n"        \
	"       kv-cluster run [--nodes N] [--mode MODE] -- COMMAND...\n"     \
	"       kv-cluster stop | restart [NODE]\n"                           \
	"       kv-cluster status [--json | --watch]\n"                       \
	"       kv-cluster down NODE [--pause | --isolate]\n"                 \
	"       kv-cluster up NODE\n"                                         \
	"       kv-cluster partition NODE,.../NODE,... | heal\n"              \
	"       kv-cluster add NODE=HOST:PORT | remove NODE\n"                \
	"       kv-cluster transfer NODE | repair NODE\n"                     \
	"\n"                                                                  \
	"Runs a cluster of kv-serve processes on this machine, or (-a) "      \
	"manages\n"                                                           \
	"one that runs elsewhere. down, up, partition and heal inject and "   \
	"end\n"                                                               \
	"faults; transfer makes NODE the leader; repair erases NODE and\n"    \
	"resynchronises it from the others. run runs COMMAND against a\n"     \
	"temporary cluster, which KV_ADDR and KV_CLUSTER name.\n"             \
	"\n"                                                                  \
	"  -d, --dir DIR          the local cluster's directory ($KV_DIR,\n"  \
	"                         $KV_CLUSTER or cluster_data)\n"             \
	"  -a, --addr ADDR        cluster nodes: HOST:PORT[,HOST:PORT...]\n"  \
	"                         ($KV_ADDR, if there is no local cluster)\n" \
	"  -t, --timeout SECONDS  give up after this time (30)\n"             \
	"  -m, --mode MODE        start, run: primary (Raft), masterless or " \
	"solo\n"                                                              \
	"  -n, --nodes N          start, run: number of nodes (3)\n"          \
	"  -p, --port PORT        start, run: port of the first node, or 0 "  \
	"for\n"                                                               \
	"                         any free ports (start: 65431, run: 0)\n"    \
	"  -j, --json             status: print one JSON object\n"            \
	"  -w, --watch            status: refresh continuously\n"             \
	"      --pause            down: SIGSTOP instead of SIGKILL\n"         \
	"      --isolate          down: only cut its links to the other "     \
	"nodes\n"                                                             \
	"  -h, --help             print this text\n"                          \
	"  -V, --version          print the version\n"

enum { OPT_PAUSE = 256, OPT_ISOLATE };

#define SHORT_OPTIONS "d:a:t:m:n:p:jwhV"

static const struct option long_options[] = {
	{"dir", required_argument, NULL, 'd'},
	{"addr", required_argument, NULL, 'a'},
	{"timeout", required_argument, NULL, 't'},
	{"mode", required_argument, NULL, 'm'},
	{"nodes", required_argument, NULL, 'n'},
	{"port", required_argument, NULL, 'p'},
	{"json", no_argument, NULL, 'j'},
	{"watch", no_argument, NULL, 'w'},
	{"pause", no_argument, NULL, OPT_PAUSE},
	{"isolate", no_argument, NULL, OPT_ISOLATE},
	{"help", no_argument, NULL, 'h'},
	{"version", no_argument, NULL, 'V'},
	{NULL, 0, NULL, 0},
};

enum operand { OPERAND_NONE, OPERAND_MAYBE, OPERAND_ONE, OPERAND_COMMAND };

static const struct command {
	const char *name;
	cluster_command *run; /* NULL: cluster_run() */
	const char *letters;  /* of its options; capitals have no short form */
	enum operand operand;
	bool local;  /* only for a cluster on this machine */
	bool begins; /* there may be none yet */
} commands[] = {
	{"start", cluster_start, "mnp", OPERAND_NONE, true, true},
	{"run", NULL, "mnp", OPERAND_COMMAND, true, true},
	{"stop", cluster_stop, "", OPERAND_NONE, true, false},
	{"restart", cluster_restart, "", OPERAND_MAYBE, true, false},
	{"status", cluster_show, "jw", OPERAND_NONE, false, false},
	{"down", cluster_down, "PI", OPERAND_ONE, true, false},
	{"up", cluster_up, "", OPERAND_ONE, true, false},
	{"partition", cluster_partition, "", OPERAND_ONE, false, false},
	{"heal", cluster_heal, "", OPERAND_NONE, false, false},
	{"add", cluster_add, "", OPERAND_ONE, false, false},
	{"remove", cluster_remove, "", OPERAND_ONE, false, false},
	{"transfer", cluster_transfer, "", OPERAND_ONE, false, false},
	{"repair", cluster_repair, "", OPERAND_ONE, false, false},
};

#define NCOMMANDS (sizeof(commands) / sizeof(*commands))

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

static int take_mode(struct cluster_job *job, const char *mode)
{
	job->has_mode = true;
	if (local_mode_parse(mode, &job->mode))
		return 0;
	return err_set(
		KV_EUSAGE,
		"invalid --mode '%s': expected primary, masterless or solo",
		mode);
}

static int take_timeout(struct cluster_job *job)
{
	uint64_t ms;
	int r = parse_seconds("--timeout", optarg, &ms);

	job->timeout_ms = ms < INT32_MAX ? (unsigned)ms : INT32_MAX;
	return r;
}

static int take_option(struct cluster_job *job, const struct command *command,
		       int letter)
{
	int plain = letter == OPT_PAUSE	    ? 'P'
		    : letter == OPT_ISOLATE ? 'I'
					    : letter;

	if (letter == '?')
		return KV_EUSAGE; /* getopt_long() has said what is wrong */
	if (strchr("dat", plain) == NULL &&
	    strchr(command->letters, plain) == NULL)
		return program_refuse_option(command->name, letter,
					     SHORT_OPTIONS, long_options);
	switch (letter) {
	case 'd':
		job->dir = optarg;
		return 0;
	case 'a':
		job->address = optarg;
		return 0;
	case 't':
		return take_timeout(job);
	case 'm':
		return take_mode(job, optarg);
	case 'n':
		return parse_number("--nodes", optarg, 1, MEMBERS_MAX,
				    &job->nodes);
	case 'p':
		job->has_port = true;
		return parse_number("--port", optarg, 0, UINT16_MAX,
				    &job->port);
	case 'j':
		job->json = true;
		return 0;
	case 'w':
		job->watch = true;
		return 0;
	case OPT_PAUSE:
		job->pause = true;
		return 0;
	default:
		job->isolate = true;
		return 0;
	}
}

/* NULL if it is unset or empty. */
static const char *variable(const char *name)
{
	const char *value = getenv(name);

	return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Neither -a nor -d says which cluster. KV_ADDR is for clients of a local one,
 * too; so a directory that is there comes first. */
static void look_around(struct cluster_job *job, const struct command *command)
{
	job->dir = variable("KV_DIR");
	if (job->dir == NULL)
		job->dir = variable("KV_CLUSTER");
	if (job->dir != NULL)
		return;
	job->dir = "cluster_data";
	if (!command->local && access(job->dir, F_OK) != 0)
		job->address = variable("KV_ADDR");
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
			 int argc, char **argv)
{
	int left = argc - optind;

	if (job->mode == LOCAL_SOLO && job->nodes > 1)
		return err_set(KV_EUSAGE,
			       "--mode solo has only one node: omit --nodes");
	if (command->operand == OPERAND_COMMAND)
		return take_command(job, argv + optind);
	if (left > (command->operand == OPERAND_NONE ? 0 : 1))
		return err_set(
			KV_EUSAGE, "unexpected argument '%s'",
			argv[optind + (command->operand != OPERAND_NONE)]);
	if (left == 0 && command->operand == OPERAND_ONE)
		return err_set(KV_EUSAGE, "'%s' requires a node",
			       command->name);
	job->operand = left != 0 ? argv[optind] : NULL;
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
		       "'%s' requires --mode primary or masterless, but the "
		       "server in '%s' runs with --mode solo",
		       job->isolate ? "--isolate" : command->name, job->dir);
}

/* Which nodes there are. */
static int find_cluster(struct cluster_job *job, const struct command *command)
{
	int r;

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
	if (r == 0 && job->members.n != 0)
		job->addresses = members_addresses(&job->members);
	return r != 0 ? r : job->addresses == NULL ? KV_ENOMEM : 0;
}

int main(int argc, char **argv)
{
	struct cluster_job job = {.timeout_ms = 30000};
	const struct command *command = NULL;
	const char *options = SHORT_OPTIONS;
	struct out out;
	int letter, r;

	program_begin();
	if (argc > 1 && argv[1][0] != '-')
		optind = 2;
	r = optind == 2 ? find_command(argc, argv, &command) : 0;
	/* The options of a command to run are its own. */
	if (command != NULL && command->operand == OPERAND_COMMAND)
		options = "+" SHORT_OPTIONS;
	while (r == 0 && (letter = program_option(argc, argv, options,
						  long_options)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = command == NULL && letter != '?'
			    ? find_command(argc, argv, &command)
			    : take_option(&job, command, letter);
	}
	if (r == 0 && command == NULL)
		r = find_command(argc, argv, &command);
	if (r == 0)
		r = check_options(&job, command, argc, argv);
	if (r != 0)
		return program_fail(r);
	if (job.command != NULL)
		return cluster_run(&job);
	out_init(&out, STDOUT_FILENO, "standard output");
	r = find_cluster(&job, command);
	if (r == 0)
		r = command->run(&job, &out);
	free(job.addresses);
	if (r == KV_ENOTFOUND || r == KV_ECONDITION)
		program_fail(r); /* an answer, but one that needs its words */
	return program_end(&out, r);
}
