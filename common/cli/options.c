/*
 * options.c - see options.h.
 */
#include "cli/options.h"

#include "base/err.h"
#include "base/parse.h"

#include <limits.h>
#include <string.h>

int client_option(struct kv_options *o, int letter, const char *arg)
{
	uint64_t ms;
	int r;

	switch (letter) {
	case 'a':
		o->address = arg;
		break;
	case 'd':
		o->dir = arg;
		break;
	case 't':
		r = parse_seconds("--timeout", arg, &ms);
		if (r != 0)
			return r;
		o->timeout_ms = ms < UINT_MAX ? (unsigned)ms : UINT_MAX;
		break;
	default:
		return err_set(KV_EUSAGE, "%s", "");
	}
	if (o->address != NULL && o->dir != NULL)
		return err_set(KV_EUSAGE, "-a and -d are mutually exclusive");
	if ((o->address != NULL && o->address[0] == '\0') ||
	    (o->dir != NULL && o->dir[0] == '\0'))
		return err_set(KV_EUSAGE, "-%c requires a non-empty argument",
			       letter);
	return 0;
}

/* By long name, which means the same in every program that has it. */
static const char *const selecting[] = {
	/* the store */
	"addr", "dir", "rados", "from-redis", "to",
	/* keys */
	"db", "prefix", "range", "replace", "each", "dead", "log", "limit",
	"offset",
	/* a time, a position or a version */
	"at", "keep", "after", "state", "if-version",
	/* a search or a vector */
	"like", "near", "field", "vector"};

_Static_assert(sizeof(selecting) / sizeof(*selecting) == SELECTING_OPTIONS,
	       "struct selections has a row for each");

/* The index in selecting[], or SELECTING_OPTIONS. */
static size_t find_selecting(const struct option *longs, int letter)
{
	while (longs->name != NULL && longs->val != letter)
		longs++;
	for (size_t i = 0; longs->name != NULL && i < SELECTING_OPTIONS; i++)
		if (strcmp(longs->name, selecting[i]) == 0)
			return i;
	return SELECTING_OPTIONS;
}

bool selections_replace(struct selections *s, const struct option *longs,
			int letter, const char *arg, const char *next)
{
	size_t i = find_selecting(longs, letter);
	const char *first, *second;
	bool is_pair;

	if (i == SELECTING_OPTIONS || arg == NULL)
		return false;
	is_pair = strcmp(selecting[i], "range") == 0;
	if (!is_pair || next == NULL)
		next = "";
	first = s->arguments[i][0];
	second = s->arguments[i][1];
	s->arguments[i][0] = arg;
	s->arguments[i][1] = next;
	if (first == NULL ||
	    (strcmp(first, arg) == 0 && strcmp(second, next) == 0))
		return false;
	/* A URL may hold a password. */
	if (strcmp(selecting[i], "from-redis") == 0 &&
	    strchr(first, '@') != NULL)
		first = strrchr(first, '@');
	err_set(0,
		"warning: ignoring --%s '%s%s%s': only the last --%s is used",
		selecting[i], first, is_pair ? "' '" : "", second,
		selecting[i]);
	return true;
}
