/*
 * arguments.h - the command line of kv-search.
 */
#ifndef KV_SEARCH_ARGUMENTS_H
#define KV_SEARCH_ARGUMENTS_H

#include "cli/progress.h"
#include "client/client.h"
#include "table.h"
#include "txn/query.h"

struct search_command {
	struct kv_options where;
	struct kv_search search;
	struct hit_printer printer;
	struct progress_line progress;
	struct table table;
	struct buf text, vector;
	struct buf then, order; /* ",PATH" for each --then; all sort keys */
	struct buf summaries;	/* ",sum(PATH)" for each such option */
	size_t nsummaries;
	struct client_search what;
	const char *conditions[SEARCH_WHERE_MAX];
	struct slice prefix;
	struct record_choice formats;
	const char *like, *near;
	bool similar, count;
};

/* Exits after --help, --version or an invalid option. Release the command
 * whatever the result. */
int arguments_parse(struct search_command *job, int argc, char **argv);
void arguments_release(struct search_command *job);

#endif
