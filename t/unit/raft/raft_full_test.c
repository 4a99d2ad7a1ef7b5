/*
 * raft_full_test.c - snapshots for a peer whose disk is full.
 */
#include "raft_hand.h"

static void a_candidate_keeps_the_log_that_it_stood_with(void)
{
	struct net *net = hand_new(3, 1, 0, 0, "1");
	struct net_node *node = &net->nodes[1];
	struct raft_message m = {.kind = RAFT_APPEND,
				 .from = 2,
				 .term = 1,
				 .index = 1,
				 .index_term = 1,
				 .count = 3,
				 .nspans = 1,
				 .spans = {{2, 1}}};

	/* 2..4 arrive, but the disk is full. Node 2 offers a snapshot at 2. */
	raft_set_full(node->raft, true);
	hand_give(net, m);
	m = (struct raft_message){.kind = RAFT_SNAPSHOT,
				  .from = 2,
				  .term = 1,
				  .index = 2,
				  .index_term = 1,
				  .nchanges = 1};
	m.changes[0] = *raft_membership(node->raft);
	hand_give(net, m);
	CHECK_INT(node->fetch, 2);
	/* Nodes 2 and 3 commit 3 and 4. Node 2 dies. Node 1 stands with 4. */
	net_lose_packets(net);
	net->now = raft_deadline(node->raft);
	raft_tick(node->raft, net->now);
	net_drain(net, node);
	net_lose_packets(net);
	hand_give(net, (struct raft_message){.kind = RAFT_PREVOTE_REPLY,
					     .from = 3,
					     .term = 2});
	CHECK_INT(hand_only(net, 3).index, 4);
	/* The import ends before the vote arrives. */
	CHECK(!raft_wants(node->raft, 2, 1));
	m = (struct raft_message){.kind = RAFT_VOTE_REPLY,
				  .from = 3,
				  .to = 1,
				  .dir_id = 103,
				  .term = 2};
	raft_receive(node->raft, net->now, &m);
	CHECK_INT(hand_status(net).last, 4);
	net_free(net);
}

static void a_full_peer_that_has_all_that_is_committed_gets_entries(void)
{
	struct net *net = hand_leading(3);
	struct net_node *node = &net->nodes[1];
	struct raft_message m;

	hand_give(net, (struct raft_message){.kind = RAFT_APPEND_REPLY,
					     .from = 2,
					     .term = 2,
					     .index = 2,
					     .index_term = 2,
					     .full = true});
	/* Entry 3, a large deletion, begins a segment. */
	net_append(net, node, ++net->payload, NULL);
	raft_prefer_snapshot(node->raft, 3);
	net_drain(net, node);
	m = hand_only(net, 2);
	CHECK_INT(m.kind, RAFT_APPEND);
	net_free(net);
}

TEST_MAIN(T(a_candidate_keeps_the_log_that_it_stood_with),
	  T(a_full_peer_that_has_all_that_is_committed_gets_entries))
