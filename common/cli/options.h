/*
 * options.h - the options that every client program has, so that they read and
 * behave alike. A program puts the macros into its getopt_long(3) tables and
 * its help, and hands the letters it does not know to client_option().
 */
#ifndef CLIENT_OPTIONS_H
#define CLIENT_OPTIONS_H

#include "kv.h"

#include <getopt.h>
#include <stdbool.h>

#define CLIENT_OPTIONS_SHORT "a:d:t:hV"

/* clang-format off */
#define CLIENT_OPTIONS_LONG                             \
	{"addr", required_argument, NULL, 'a'},         \
	{"dir", required_argument, NULL, 'd'},          \
	{"timeout", required_argument, NULL, 't'},      \
	{"help", no_argument, NULL, 'h'},               \
	{"version", no_argument, NULL, 'V'},            \
	{NULL, 0, NULL, 0}
/* clang-format on */

#define CLIENT_OPTIONS_HELP                                            \
	CLIENT_OPTIONS_HELP_DIR(                                       \
		"store directory: use its server if one is running,\n" \
		"                         otherwise open it directly\n")

/* For a program to which a directory means something else. */
#define CLIENT_OPTIONS_HELP_DIR(dir)                                       \
	"  -a, --addr ADDR        server: HOST:PORT[,HOST:PORT...], "      \
	"tls:HOST:PORT\n"                                                  \
	"                         or unix:PATH (see also $KV_TOKEN_FILE, " \
	"$KV_CA)\n"                                                        \
	"  -d, --dir DIR          " dir                                    \
	"                         (neither: $KV_ADDR or $KV_DIR, then\n"   \
	"                         127.0.0.1:65432)\n"                      \
	"  -t, --timeout SECONDS  give up after this time (5)\n"           \
	"  -h, --help             print this text\n"                       \
	"  -V, --version          print the version\n"

/*
 * Takes the letter that getopt_long() returned and its argument, which must
 * live as long as *o. 0; KV_EUSAGE with err_text(); or KV_EUSAGE with an empty
 * err_text() if getopt_long() itself has complained ('?').
 */
int client_option(struct kv_options *o, int letter, const char *arg);

#define SELECTING_OPTIONS 23

/* The latest arguments of the options that select data. Starts as zeros. */
struct selections {
	const char *arguments[SELECTING_OPTIONS][2];
};

/*
 * Records the option that getopt_long() has just returned. `next` is the word
 * after its argument, or NULL. Returns true, with a warning in err_text(), if
 * the option selects data and replaces a different value.
 */
bool selections_replace(struct selections *s, const struct option *longs,
			int letter, const char *arg, const char *next);

#endif
