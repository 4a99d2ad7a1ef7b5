/*
 * kv-crashtest - try to lose data.
 */
#include "cli/program.h"
#include "kv-crashtest_parts.h"

#include "check/sim/sim_run.h"
#include "cli/options.h"
#include "cluster/local.h"

#include <bsd/stdlib.h>
#include <signal.h>
#include <stdcountof.h>
#include <string.h>

#define USAGE                                                                  \
	"usage: kv-crashtest kill | cluster | power | sim | disk [options]\n"  \
	"       kv-crashtest verify [options] HISTORY\n"                       \
	"\n"                                                                   \
	"kill     repeatedly kills a busy kv-serve and checks for lost "       \
	"writes\n"                                                             \
	"cluster  the same with nodes that are killed, paused and "            \
	"partitioned\n"                                                        \
	"power    simulates a power failure between any two disk operations, " \
	"and\n"                                                                \
	"         the failure of any operation, on a solo and a replicated "   \
	"store\n"                                                              \
	"sim      runs simulated clusters with fault injection, one per "      \
	"seed\n"                                                               \
	"disk     measures how long this disk takes to sync a small write\n"   \
	"verify   checks a recorded history ('-': standard input); exits 0 "   \
	"if it\n"                                                              \
	"         is linearizable, 1 if not, 2 if undecided\n"                 \
	"\nExample:\n"                                                         \
	"  $ kv-crashtest kill --rounds 1\n"

static const struct command {
	const char *name;
	int (*run)(const struct crashtest *job, struct out *out);
} commands[] = {
	{"kill", crashtest_kill}, {"cluster", crashtest_cluster},
	{"sim", crashtest_sim},	  {"power", crashtest_power},
	{"disk", crashtest_disk}, {"verify", crashtest_verify},
};

#define NCOMMANDS countof(commands)

static int take_mode(void *context, const char *name)
{
	struct crashtest *job = context;
	enum local_mode mode;

	if (!local_mode_parse(name, &mode))
		return err_set(KV_EUSAGE,
			       "invalid --mode '%s': expected raft or "
			       "masterless, or solo for sim",
			       name);
	job->solo = mode == LOCAL_SOLO;
	job->masterless = mode == LOCAL_MASTERLESS;
	return 0;
}

static void add_options(struct options *o, struct crashtest *job)
{
	const struct option_row rows[] = {
		{"rounds", 'r', "N", "kill: number of kills (20)",
		 .number = &job->rounds, .min = 1, .max = 1000000,
		 .commands = "kill"},
		{"threads", 't', "N", "kill: event loops in the server (1)",
		 .number = &job->threads, .min = 1, .max = 64,
		 .commands = "kill"},
		{"clients", 'c', "N", "kill, cluster: concurrent clients (8)",
		 .number = &job->clients, .min = 1, .max = 1000,
		 .commands = "kill cluster"},
		{"keys", 'k', "N", "kill, cluster: number of keys (1000)",
		 .number = &job->keys, .min = 2, .max = 1000000,
		 .commands = "kill cluster"},
		{"history", 0, "FILE",
		 "kill, cluster: write the operation history to FILE",
		 .text = &job->history, .commands = "kill cluster",
		 .selects = true},
		{"dir", 'd', "DIR",
		 "kill, cluster: work under DIR ($TMPDIR or /tmp); disk: the "
		 "directory to test (.)",
		 .text = &job->dir, .commands = "kill cluster disk",
		 .selects = true},
		{"duration", 0, "SECONDS", "cluster: run for this long (20)",
		 .number = &job->duration_ms, .unit = OPTION_SECONDS, .min = 1,
		 .commands = "cluster"},
		{"mode", 0, "MODE",
		 "cluster, sim: raft or masterless (raft); sim: also solo",
		 .take = take_mode, .commands = "cluster sim"},
		{"nodes", 0, "N",
		 "cluster: number of nodes (3); sim: 3 or 5 (chosen by the "
		 "seed)",
		 .number = &job->nodes, .min = 1, .max = 9,
		 .commands = "cluster sim"},
		{"seeds", 0, "N", "sim: run N seeds, starting at --seed (100)",
		 .number = &job->seeds, .min = 1, .commands = "sim"},
		{"steps", 0, "N",
		 "sim: fault injection steps per seed (6000; solo: 600)",
		 .number = &job->steps, .min = 1, .commands = "sim"},
		{"trace", 0, NULL, "sim: print a trace on standard error",
		 .given = &job->trace, .commands = "sim"},
		{"states", 'n', "N",
		 "power: verify at least N crash states per store (100000)",
		 .number = &job->states, .min = 1, .commands = "power"},
		{"limit", 'l', "N",
		 "verify: search at most N configurations per key (5000000); "
		 "also -n",
		 .number = &job->limit, .min = 1, .commands = "verify"},
		{"limit", 'n', "N", .number = &job->limit, .min = 1,
		 .commands = "verify"},
		{"seed", 's', "N",
		 "kill, cluster, power, sim: random seed, to repeat a run",
		 .number = &job->seed, .commands = "kill cluster power sim"},
		{"json", 'j', NULL, "print one JSON object at the end",
		 .given = &job->json},
		{0},
	};

	options_add(o, rows, job);
}

/* The first word that is not an option. */
static int find_command(int argc, char **argv, const struct command **command)
{
	if (argc < 2 || argv[1][0] == '-')
		return err_set(KV_EUSAGE,
			       "missing command: expected kill, cluster, sim, "
			       "power, disk or verify");
	for (size_t i = 0; i < NCOMMANDS; i++) {
		if (strcmp(argv[1], commands[i].name) == 0) {
			*command = &commands[i];
			return 0;
		}
	}
	return err_set(KV_EUSAGE,
		       "unknown command '%s': expected kill, cluster, sim, "
		       "power, disk or verify",
		       argv[1]);
}

static int take_operands(struct crashtest *job, const struct command *command,
			 const struct options *o)
{
	bool wants_file = command->run == crashtest_verify;

	if (job->solo && command->run != crashtest_sim)
		return err_set(
			KV_EUSAGE,
			"invalid --mode 'solo': expected raft or masterless");
	if (wants_file && o->noperands == 1) {
		job->history = o->operands[0];
		return 0;
	}
	if (wants_file)
		return err_set(KV_EUSAGE,
			       "verify requires exactly one HISTORY");
	if (o->noperands != 0)
		return err_set(KV_EUSAGE, "unexpected argument '%s'",
			       o->operands[0]);
	return 0;
}

int main(int argc, char **argv)
{
	struct crashtest job = {.rounds = 20,
				.clients = 8,
				.keys = 1000,
				.threads = 1,
				.seeds = 100,
				.duration_ms = 20000,
				.states = 100000};
	const struct command *command = NULL;
	struct out out;
	struct options o = {
		.usage = USAGE, .overrides = true, .reads_input = true};
	int status, r;

	program_begin();
	signal(SIGPIPE, SIG_IGN);
	job.seed = arc4random();
	o.has_command = argc > 1 && argv[1][0] != '-';
	if (o.has_command && (r = find_command(argc, argv, &command)) != 0)
		return program_fail(r);
	o.command = command != NULL ? command->name : NULL;
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = command != NULL ? take_operands(&job, command, &o)
			    : find_command(argc, argv, &command);
	if (r != 0)
		return program_fail(r);
	if (job.steps == 0)
		job.steps = job.solo ? SIM_SOLO_STEPS : SIM_RUN_STEPS;
	out_init(&out, STDOUT_FILENO, "standard output");
	status = command->run(&job, &out);
	r = program_end(&out, 0);
	return r != 0 ? r : status;
}
