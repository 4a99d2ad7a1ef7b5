/*
 * capability_test.c - FEATURES BY MODE in kv-consistency(7) says what the
 * coordinators declare. Run it from the top of the tree.
 */
#include "test.h"

#include "coord/ceph/rados.h"
#include "coord/quorum/quorum.h"

#include <stdcountof.h>

static const struct capabilities *const columns[] = {
	&solo_capabilities,
	&primary_capabilities,
	&quorum_capabilities,
	&rados_capabilities,
};

static const struct {
	const char *name;
	enum capability capability;
} rows[] = {
	{"locks", CAN_LOCK},
	{"shared locks", CAN_SHARE},
	{"job queues", CAN_QUEUE},
	{"fenced writes", CAN_FENCE},
	{"changing a TTL", CAN_TOUCH},
	{"conditional writes", CAN_CONDITION},
	{"counters and append", CAN_CONDITION},
	{"generated keys", CAN_CONDITION},
	{"change streams", CAN_FOLLOW},
	{"search", CAN_SEARCH},
	{"vectors", CAN_VECTOR},
	{"collections", CAN_TYPES},
	{"per-command events", CAN_NOTIFY},
	{"random keys", CAN_PICK},
	{"cluster commands", CAN_ADMINISTER},
	{"leadership transfer", CAN_TRANSFER},
	{"injected sync failures", CAN_INJECT},
	{"several event loops", CAN_USE_THREADS},
};

static void check_row(const char *name, enum capability capability)
{
	FILE *page = fopen("man/kv-consistency.7", "re");
	char line[256] = "", start[64];
	const char *cell = line;
	bool found = false;

	CHECK(page != NULL);
	snprintf(start, sizeof(start), ".It %s Ta ", name);
	while (strcmp(line, ".Sh FEATURES BY MODE\n") != 0)
		CHECK(fgets(line, sizeof(line), page) != NULL);
	while (!found && fgets(line, sizeof(line), page) != NULL)
		found = strncmp(line, start, strlen(start)) == 0;
	fclose(page);
	if (!found)
		test_fail(__FILE__, __LINE__, "no row '%s'", name);
	cell = strstr(cell, " Ta ") + 1; /* a directory has no coordinator */
	for (size_t i = 0; i < 4; i++) {
		const char *said = capability_check(columns[i], capability) == 0
					   ? "yes"
					   : "no";

		cell = strstr(cell, " Ta ");
		CHECK(cell != NULL);
		cell += strlen(" Ta ");
		if (strncmp(cell, said, strlen(said)) != 0)
			test_fail(__FILE__, __LINE__,
				  "'%s', column %zu: not %s", name, i + 1,
				  said);
	}
}

static void the_manual_has_a_true_row_for_each_capability(void)
{
	unsigned covered = 0;

	for (size_t i = 0; i < countof(rows); i++) {
		check_row(rows[i].name, rows[i].capability);
		covered |= 1U << rows[i].capability;
	}
	CHECK_INT(covered, (1U << CAPABILITIES) - 1);
}

TEST_MAIN(T(the_manual_has_a_true_row_for_each_capability))
