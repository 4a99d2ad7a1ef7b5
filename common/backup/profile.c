/*
 * profile.c - see profile.h.
 */
#include "backup/profile.h"

#include "base/err.h"
#include "client/client.h"
#include "ops/floor.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#define FIELD_MAX 256u

/* Empty if the store does not report it. */
static const char *field(const struct reply *info, const char *name,
			 char value[FIELD_MAX])
{
	value[0] = '\0';
	for (size_t i = 0; i < info->ninfo; i++)
		if (strcmp(info->info[i].name, name) == 0)
			snprintf(value, FIELD_MAX, "%.*s",
				 (int)info->info[i].text.len,
				 info->info[i].text.data);
	return value;
}

int profile_read(kv *db, struct profile *out)
{
	struct reply info = {0};
	char value[FIELD_MAX];
	int r = client_ask(db, &(struct request){.op = OP_INFO}, &info);

	*out = (struct profile){.guarantee = "it is a consistent snapshot"};
	if (r != 0)
		return r == KV_EPERM ? 0 : r;
	out->id = strtoull(field(&info, "cluster_id", value), NULL, 16);
	out->clock_ms = strtoull(field(&info, "clock_ms", value), NULL, 10);
	if (strcmp(field(&info, "mode", value), "masterless") == 0) {
		out->no_log = "a masterless cluster has no single log";
		out->guarantee =
			"it has all writes acknowledged before it began, but "
			"may have part of a concurrent bulk";
	} else if (strcmp(value, "rados") == 0) {
		field(&info, "pool", value);
		out->id = XXH3_64bits(value, strlen(value));
		out->in_ceph = true;
		out->no_log = "the store has no change log; turn it on with "
			      "'kv-serve --change-log'";
		out->guarantee = "it has all writes acknowledged before it "
				 "began, but is no snapshot across hash tags";
	}
	return 0;
}

int profile_floor(kv *db, uint64_t *floor)
{
	struct reply reply = {0};
	int r = client_ask(db, &(struct request){.op = OP_FLOOR}, &reply);

	*floor = reply.count;
	return r;
}
