/*
 * primary_pieces.h - large entries travel in pieces.
 *
 * As one frame, an entry of hundreds of megabytes would be copied and verified
 * in one iteration at both ends, and heartbeats and read confirmations would
 * queue behind it. So the leader first sends it in pieces (FRAME_PIECE), a few
 * unacknowledged ones at a time, while the core sends that peer only
 * heartbeats. The receiver stages them in memory. Then the append follows,
 * without a body.
 *
 * Staging promises nothing. After a gap the transfer starts again, and an
 * append whose entry is not staged counts as a heartbeat.
 */
#ifndef REPLICA_PRIMARY_PIECES_H
#define REPLICA_PRIMARY_PIECES_H

#include "coord/primary/primary.h"
#include "store/log/store_log.h"

struct transfer {
	uint64_t to; /* 0: free */
	uint32_t number;
	struct store_log_cursor cursor;
	uint64_t acked;
	uint64_t probe_ms;
};

struct pieces {
	/* Out */
	struct transfer transfers[MEMBERS_MAX];
	uint32_t begun;
	size_t sent; /* bytes of whole entries in this iteration */
	/* In */
	struct store_log_stage stage;
	uint64_t from, number;
	uint64_t staged_ms; /* when the last piece came */
	uint64_t sign_ms;   /* no sign of life for a partial frame before */
};

/* Entries of more bytes than this are sent in pieces, and alone. */
size_t primary_whole_max(const struct primary *p);

/* raft_options.ready; `arg` is the primary. Begins or continues a transfer. */
bool primary_may_send(void *arg, uint64_t id, uint64_t index);
/* Whether that peer has staged the entry. The transfer is over then. */
bool primary_take_transfer(struct primary *p, uint64_t id, uint64_t index);
/* Whether entries wait for the next iteration; and that begins. */
bool primary_has_to_send(const struct primary *p);
void primary_send_more(struct primary *p);
/* The log may change: all transfers end. */
void pieces_forget(struct pieces *x);

void primary_take_piece(struct primary *p, const struct frame *f);
void primary_take_piece_ack(struct primary *p, const struct frame *f);
/* Tells the leader that this node is alive, though it cannot answer now. */
void primary_send_sign_of_life(struct primary *p);
/* Part of a frame from that node has arrived. */
void primary_pieces_hear(struct primary *p, uint64_t id);
/* Frees an entry that nobody has continued or appended for a while. */
void primary_expire_stage(struct primary *p);

#endif
