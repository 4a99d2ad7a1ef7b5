/*
 * identity_test.c - whether a survivor lacks the writes of a node.
 */
#include "client/identity.h"
#include "test.h"

static bool is_newer(const char *last_write, const char *survivor)
{
	struct cluster_identity left_out = {.node = "n2"}, other = {0};

	left_out.last_write = last_write_parse(slice_str(last_write));
	other.survivor = last_write_parse(slice_str(survivor));
	return identity_has_newer_writes(&left_out, &other);
}

static void writes_are_compared_by_their_numbers(void)
{
	CHECK(is_newer("term 1 entry 10", "term 1 entry 9"));
	CHECK(!is_newer("term 1 entry 9", "term 1 entry 10"));
	CHECK(!is_newer("term 1 entry 9", "term 1 entry 9"));
	CHECK(is_newer("term 10 entry 5", "term 9 entry 6"));
	CHECK(is_newer("version 10240", "version 9216"));
}

static void a_member_of_the_survivor_was_not_left_out(void)
{
	const struct cluster_identity node = {
		.node = "n2", .last_write = {.term = 1, .index = 10}};
	struct cluster_identity other = {.survivor = {.term = 1, .index = 9}};

	CHECK(identity_has_newer_writes(&node, &other));
	other.members = (struct members){.n = 1, .list = {{.name = "n2"}}};
	CHECK(!identity_has_newer_writes(&node, &other));
}

TEST_MAIN(T(writes_are_compared_by_their_numbers),
	  T(a_member_of_the_survivor_was_not_left_out))
