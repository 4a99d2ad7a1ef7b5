/*
 * identity.c - see identity.h.
 */
#include "client/identity.h"

#include "base/err.h"

#include <stdio.h>
#include <stdlib.h>

static void read_last_writes(struct cluster_identity *out, const char *name,
			     const char *text)
{
	if (strcmp(name, "last_write_term") == 0)
		out->last_write.term = strtoull(text, NULL, 10);
	else if (strcmp(name, "last_write_index") == 0)
		out->last_write.index = strtoull(text, NULL, 10);
	else if (strcmp(name, "survivor_term") == 0)
		out->survivor.term = strtoull(text, NULL, 10);
	else if (strcmp(name, "survivor_index") == 0)
		out->survivor.index = strtoull(text, NULL, 10);
}

static bool has_no_cluster(enum health_state state)
{
	return health_awaits_repair(state) || state == HEALTH_UNADDED ||
	       state == HEALTH_DAMAGED || state == HEALTH_CRIPPLED ||
	       state == HEALTH_SUPERSEDED;
}

void identity_read(struct cluster_identity *out, const struct reply *reply)
{
	bool serves = true;

	*out = (struct cluster_identity){0};
	for (size_t i = 0; i < reply->ninfo; i++) {
		const char *name = reply->info[i].name;
		struct slice value = reply->info[i].text;
		char text[MEMBER_NAME_MAX + 1] = "";

		if (value.len == 0)
			continue;
		snprintf(text, sizeof(text), "%.*s", (int)value.len,
			 value.data);
		if (strcmp(name, "cluster_id") == 0)
			out->id = strtoull(text, NULL, 16);
		else if (strcmp(name, "node") == 0)
			memcpy(out->node, text, sizeof(text));
		else if (strcmp(name, "leader") == 0 ||
			 strcmp(name, "lock_leader") == 0)
			memcpy(out->leader, text, sizeof(text));
		else if (strcmp(name, "members") == 0)
			serves &= members_parse_text(&out->members, value) == 0;
		else if (strcmp(name, "state_code") == 0)
			out->health = health_from_name(value);
		else
			read_last_writes(out, name, text);
	}
	if (!serves || has_no_cluster(out->health) || out->members.n == 0)
		out->id = 0;
}

/* A deposed leader may not know it yet, but it is still a member. */
static bool leads_outside(const struct cluster_identity *a,
			  const struct cluster_identity *b)
{
	return strcmp(a->leader, a->node) == 0 &&
	       strcmp(b->leader, b->node) == 0 &&
	       members_find_name(&b->members, a->node) == NULL;
}

/* The ID alone does not separate a survivor from the nodes that it has left. */
bool identities_conflict(const struct cluster_identity *a,
			 const struct cluster_identity *b)
{
	return a->id != 0 && b->id != 0 &&
	       (a->id != b->id || leads_outside(a, b) || leads_outside(b, a));
}

bool identity_has_newer_writes(const struct cluster_identity *a,
			       const struct cluster_identity *b)
{
	return last_write_is_lost(a->last_write, a->survivor, b->survivor) &&
	       members_find_name(&b->members, a->node) == NULL;
}

int identity_error(const char *a, const char *b)
{
	return err_set(
		KV_EUNAVAILABLE,
		"'%s' and '%s' belong to two different clusters: correct the "
		"address list, or see kv-troubleshooting(7)",
		a, b);
}
