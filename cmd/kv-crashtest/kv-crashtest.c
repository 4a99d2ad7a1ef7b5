/*
 * kv-crashtest - try to lose data.
 */
#include "kv-crashtest_parts.h"
#include "program.h"

#include "base/parse.h"
#include "check/sim/sim_run.h"

#include <bsd/stdlib.h>
#include <getopt.h>
#include <signal.h>
#include <string.h>

#define HELP                                                                   \
	"usage: kv-crashtest kill [options]\n"                                 \
	"       kv-crashtest cluster [options]\n"                              \
	"       kv-crashtest power [options]\n"                                \
	"       kv-crashtest sim [options]\n"                                  \
	"       kv-crashtest disk [options]\n"                                 \
	"       kv-crashtest verify [options] HISTORY\n"                       \
	"\n"                                                                   \
	"kill: repeatedly kills a busy kv-serve and checks for lost\n"         \
	"acknowledged writes.\n"                                               \
	"  -r, --rounds N      number of kills (20)\n"                         \
	"  -c, --clients N     concurrent clients (8)\n"                       \
	"  -k, --keys N        number of keys (1000)\n"                        \
	"  -t, --threads N     event loops in the server (1)\n"                \
	"  -d, --dir DIR       create the store under DIR ($TMPDIR or /tmp)\n" \
	"      --history FILE  write the operation history to FILE\n"          \
	"\n"                                                                   \
	"cluster: the same with a cluster, whose nodes are killed, paused\n"   \
	"and partitioned; accepts -c, -k, -d and --history, and\n"             \
	"      --mode MODE     primary or masterless (primary)\n"              \
	"      --nodes N       number of nodes (3)\n"                          \
	"      --duration S    run for S seconds (20)\n"                       \
	"\n"                                                                   \
	"power: simulates a power failure between any two disk operations,\n"  \
	"and the failure of any operation; first on a solo store, then on\n"   \
	"a replicated one.\n"                                                  \
	"  -n, --states N      verify at least N crash states per store "      \
	"(100000)\n"                                                           \
	"\n"                                                                   \
	"sim: runs simulated clusters with fault injection, one per seed.\n"   \
	"      --mode MODE     primary or masterless (primary)\n"              \
	"      --nodes N       3 or 5 nodes (chosen by the seed)\n"            \
	"      --seeds N       run N seeds, starting at --seed (100)\n"        \
	"      --steps N       fault injection steps per seed (6000)\n"        \
	"      --trace         print a trace on standard error\n"              \
	"\n"                                                                   \
	"disk: measures how long this disk takes to sync a small write.\n"     \
	"  -d, --dir DIR       directory to test (.)\n"                        \
	"\n"                                                                   \
	"verify: checks a recorded history for linearizability; '-' is\n"      \
	"standard input. Exits 0 if linearizable, 1 if not, 2 if undecided.\n" \
	"  -l, --limit N       search at most N configurations per key "       \
	"(5000000);\n"                                                         \
	"                      also -n\n"                                      \
	"\n"                                                                   \
	"  -s, --seed N        kill, cluster, power, sim: random seed, to "    \
	"repeat a run\n"                                                       \
	"  -j, --json          print one JSON object at the end\n"             \
	"  -h, --help          print this text\n"                              \
	"  -V, --version       print the version\n"

enum {
	OPT_HISTORY = 256,
	OPT_MODE,
	OPT_NODES,
	OPT_DURATION,
	OPT_SEEDS,
	OPT_STEPS,
	OPT_TRACE
};

#define SHORT_OPTIONS "r:c:k:t:d:n:l:s:jhV"

static const struct option long_options[] = {
	{"rounds", required_argument, NULL, 'r'},
	{"clients", required_argument, NULL, 'c'},
	{"keys", required_argument, NULL, 'k'},
	{"threads", required_argument, NULL, 't'},
	{"dir", required_argument, NULL, 'd'},
	{"history", required_argument, NULL, OPT_HISTORY},
	{"mode", required_argument, NULL, OPT_MODE},
	{"nodes", required_argument, NULL, OPT_NODES},
	{"duration", required_argument, NULL, OPT_DURATION},
	{"seeds", required_argument, NULL, OPT_SEEDS},
	{"steps", required_argument, NULL, OPT_STEPS},
	{"trace", no_argument, NULL, OPT_TRACE},
	{"states", required_argument, NULL, 'A'},
	{"limit", required_argument, NULL, 'l'},
	{"seed", required_argument, NULL, 's'},
	{"json", no_argument, NULL, 'j'},
	{"help", no_argument, NULL, 'h'},
	{"version", no_argument, NULL, 'V'},
	{NULL, 0, NULL, 0},
};

static const struct command {
	const char *name;
	int (*run)(const struct crashtest *job, struct out *out);
	const char *letters; /* of its options; see plain_letter() */
} commands[] = {
	{"kill", crashtest_kill, "rcktdHsj"},
	{"cluster", crashtest_cluster, "ckdHMNDsj"},
	{"sim", crashtest_sim, "MNSETsj"},
	{"power", crashtest_power, "Asj"},
	{"disk", crashtest_disk, "dj"},
	{"verify", crashtest_verify, "lj"},
};

#define NCOMMANDS (sizeof(commands) / sizeof(*commands))

/* The letter that stands for an option in a command's list. */
static int plain_letter(int letter)
{
	switch (letter) {
	case OPT_HISTORY:
		return 'H';
	case OPT_MODE:
		return 'M';
	case OPT_NODES:
		return 'N';
	case OPT_DURATION:
		return 'D';
	case OPT_SEEDS:
		return 'S';
	case OPT_STEPS:
		return 'E';
	case OPT_TRACE:
		return 'T';
	default:
		return letter;
	}
}

static int take_mode(struct crashtest *job, const char *mode)
{
	job->masterless = strcmp(mode, "masterless") == 0;
	if (job->masterless || strcmp(mode, "primary") == 0)
		return 0;
	return err_set(KV_EUSAGE,
		       "invalid --mode '%s': expected primary or masterless",
		       mode);
}

static int take_option(struct crashtest *job, const struct command *command,
		       int letter)
{
	int given = letter;

	if (letter == '?')
		return KV_EUSAGE; /* getopt_long() has said what is wrong */
	if (letter == 'n')	  /* --limit for verify, --states for power */
		letter = command->run == crashtest_verify ? 'l' : 'A';
	if (strchr(command->letters, plain_letter(letter)) == NULL)
		return program_refuse_option(command->name, given,
					     SHORT_OPTIONS, long_options);
	switch (letter) {
	case 'r':
		return parse_number("--rounds", optarg, 1, 1000000,
				    &job->rounds);
	case 'c':
		return parse_number("--clients", optarg, 1, 1000,
				    &job->clients);
	case 'k':
		return parse_number("--keys", optarg, 2, 1000000, &job->keys);
	case 't':
		return parse_number("--threads", optarg, 1, 64, &job->threads);
	case 'd':
		job->dir = optarg;
		return 0;
	case OPT_HISTORY:
		job->history = optarg;
		return 0;
	case OPT_MODE:
		return take_mode(job, optarg);
	case OPT_NODES:
		return parse_number("--nodes", optarg, 1, 9, &job->nodes);
	case OPT_DURATION:
		return parse_seconds("--duration", optarg, &job->duration_ms);
	case OPT_SEEDS:
		return parse_number("--seeds", optarg, 1, INT64_MAX,
				    &job->seeds);
	case OPT_STEPS:
		return parse_number("--steps", optarg, 1, INT64_MAX,
				    &job->steps);
	case OPT_TRACE:
		job->trace = true;
		return 0;
	case 'A':
		return parse_number("--states", optarg, 1, INT64_MAX,
				    &job->states);
	case 'l':
		return parse_number("--limit", optarg, 1, INT64_MAX,
				    &job->limit);
	case 's':
		return parse_number("--seed", optarg, 0, INT64_MAX, &job->seed);
	default:
		job->json = true;
		return 0;
	}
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
			 int argc, char **argv)
{
	bool wants_file = command->run == crashtest_verify;

	if (wants_file && optind + 1 == argc) {
		job->history = argv[optind];
		return 0;
	}
	if (wants_file)
		return err_set(KV_EUSAGE,
			       "verify requires exactly one HISTORY");
	if (optind < argc)
		return err_set(KV_EUSAGE, "unexpected argument '%s'",
			       argv[optind]);
	return 0;
}

int main(int argc, char **argv)
{
	struct crashtest job = {.rounds = 20,
				.clients = 8,
				.keys = 1000,
				.threads = 1,
				.seeds = 100,
				.steps = SIM_RUN_STEPS,
				.duration_ms = 20000,
				.states = 100000};
	const struct command *command = NULL;
	struct out out;
	int letter, status, r;

	program_begin();
	signal(SIGPIPE, SIG_IGN);
	job.seed = arc4random();
	if (argc > 1 && argv[1][0] != '-')
		optind = 2;
	r = optind == 2 ? find_command(argc, argv, &command) : 0;
	while (r == 0 && (letter = program_option(argc, argv, SHORT_OPTIONS,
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
		r = take_operands(&job, command, argc, argv);
	if (r != 0)
		return program_fail(r);
	out_init(&out, STDOUT_FILENO, "standard output");
	status = command->run(&job, &out);
	r = program_end(&out, 0);
	return r != 0 ? r : status;
}
