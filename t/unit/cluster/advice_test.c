/*
 * advice_test.c - what kv-cluster advises when a cluster has no quorum.
 */
#include "cluster/status.h"
#include "test.h"

static const struct cluster_status two_waiting = {
	.n = 3,
	.nodes = {{.state = NODE_UP, .health = HEALTH_WAITING},
		  {.state = NODE_UP, .health = HEALTH_WAITING},
		  {.state = NODE_UP, .health = HEALTH_OK, .keys = 1}},
};

static void an_empty_majority_has_lost_its_data(void)
{
	const char *advice = status_advice(&two_waiting);

	CHECK(advice != NULL && strstr(advice, "has lost its data") != NULL);
}

static void a_node_that_waits_with_its_data_has_lost_nothing(void)
{
	struct cluster_status status = two_waiting;

	status.nodes[1].keys = 1;
	CHECK(status_advice(&status) == NULL);
}

static void a_new_cluster_has_lost_nothing(void)
{
	struct cluster_status status = two_waiting;

	status.nodes[2].keys = 0;
	CHECK(status_advice(&status) == NULL);
}

TEST_MAIN(T(an_empty_majority_has_lost_its_data),
	  T(a_node_that_waits_with_its_data_has_lost_nothing),
	  T(a_new_cluster_has_lost_nothing))
