/*
 * prefix.c - see prefix.h.
 */
#include "cli/prefix.h"

#include "base/err.h"
#include "cli/database.h"
#include "client/client.h"
#include "txn/database.h"
#include "txn/name.h"

#include <stdio.h>

/* A refusal looks at this many neighbours to find the keys' separator. */
constexpr unsigned NEIGHBOURS_MAX = 1000;

static bool has_neighbours(struct prefix_choice p)
{
	return !p.any_suffix && name_is_bare(p.name);
}

/* The likeliest first. */
static const char SEPARATORS[] = ":/.|_-#@+=~!%&,;";
constexpr size_t NO_SEPARATOR = sizeof(SEPARATORS) - 1;

/* The index of the likeliest one in the text. */
static size_t rank_separators(struct slice text)
{
	size_t i = 0;

	while (i < NO_SEPARATOR &&
	       memchr(text.data, SEPARATORS[i], text.len) == nullptr)
		i++;
	return i;
}

/* A separator that follows the name at once outranks one elsewhere in the key.
 * A lower rank is better. Modulo the size of SEPARATORS, it is the index. */
static size_t rank_neighbour(struct slice name, struct slice key)
{
	size_t rank = rank_separators(slice_of(key.data + name.len, 1));

	(void)key_database(key, &key);
	return rank != NO_SEPARATOR ? rank
				    : sizeof(SEPARATORS) + rank_separators(key);
}

static int refuse(struct prefix_choice p, struct slice neighbour)
{
	char name[KEY_TEXT_MAX], key[KEY_TEXT_MAX], end[KEY_TEXT_MAX + 64] = "";
	char separator = SEPARATORS[rank_neighbour(p.name, neighbour) %
				    sizeof(SEPARATORS)];

	key_text(p.name, name);
	if (separator != '\0')
		snprintf(end, sizeof(end),
			 "end it with its separator, as in '%s%c', or ", name,
			 separator);
	return err_set(KV_EUSAGE,
		       "the prefix '%s' would also take '%s': %s%s%sadd "
		       "--any-suffix to take all such keys",
		       name, key_text(neighbour, key), end,
		       p.single != nullptr ? p.single : "",
		       p.single != nullptr ? " for that one key, or " : "");
}

int prefix_check_key(struct prefix_choice p, struct slice key)
{
	if (!slice_has_prefix(key, p.name))
		return err_set(
			KV_EDATA,
			"the key does not begin with the --replace prefix");
	return has_neighbours(p) && !name_owns(p.name, key) ? refuse(p, key)
							    : 0;
}

struct neighbour_search {
	struct prefix_choice prefix;
	unsigned count;
	size_t rank; /* of the neighbour that the refusal names */
	struct err_saved refusal;
};

static int note_neighbour(void *arg, const struct item *item)
{
	struct neighbour_search *s = arg;
	size_t rank;

	if (name_owns(s->prefix.name, item->key))
		return 0;
	rank = rank_neighbour(s->prefix.name, item->key);
	if (s->count++ == 0 || rank < s->rank) {
		(void)refuse(s->prefix, item->key);
		err_save(&s->refusal);
		s->rank = rank;
	}
	return s->rank == 0 || s->count == NEIGHBOURS_MAX;
}

int prefix_check_store(struct prefix_choice p, kv *db)
{
	const struct range keys = {.prefix = p.name, .whole = true};
	struct neighbour_search s = {.prefix = p};
	int r = database_check_prefix(db, p.name);

	if (r == 0 && has_neighbours(p))
		r = client_scan_keys(db, &keys, note_neighbour, &s);
	return s.count != 0 ? err_restore(KV_EUSAGE, &s.refusal) : r;
}
