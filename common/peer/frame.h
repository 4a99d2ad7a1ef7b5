/*
 * frame.h - what the nodes of a cluster say to each other, byte by byte. The
 * server, the simulator and the fuzzers all have it from here.
 *
 * A frame is a byte that tells its kind, the numbers of struct frame for that
 * kind, in that order and little-endian, and for some kinds a body. How frames
 * follow each other on a connection is in peer/peer.h.
 *
 * Nodes of two releases can be in one cluster. What they write for each other,
 * in frames and entries of the log, and what they write to their own files, has
 * one number, the protocol. A node writes the one in its kv.raft, which it
 * raises when all members are known to read a higher one
 * (coord/primary/primary_handshake.c). It writes at least PROTOCOL_LOWEST, and
 * refuses peers that cannot read that. It reads the lower ones too: logs hold
 * them, and a new node of 0.9.0 writes 10 until it has met all members.
 *
 *	3-6	kv.raft has the number from 4 on. The log may hold a token floor
 *		from 5 on, and from 6 on prefix tombstones, vectors, commit
 *		times and job states
 *	7	forwarded requests carry a fencing token (FORWARD_FENCED)
 *	8	nodes report their state (FRAME_HEALTH); syncs may overlap
 *	9	the member list and kv.raft have the founding
 *		(coord/primary/primary_founding.c)
 *	10	forwarded RESP commands have receipts (proto/resp/receipt.h)
 *	11	FRAME_HEALTH has a state, and a forwarded error its cause; a
 *		leader sends FRAME_SURVIVOR to learners; FRAME_CRAMPED; a job's
 *		state may name a result
 *	12	locks may be shared; a push may put jobs first
 */
#ifndef BASE_FRAME_H
#define BASE_FRAME_H

#include "peer/members.h"

#define PROTOCOL_LOWEST 11u
#define PROTOCOL_SHARING 12u
#define PROTOCOL_HIGHEST 12u

enum frame_kind {
	FRAME_RAFT = 1,	 /* body: a message (raft_wire.h), entries */
	FRAME_FETCH = 2, /* snapshot: give me a piece */
	FRAME_CHUNK = 3, /* snapshot: a piece; body: items */
	/* body: a request. Not for replica_receive(): serve/ submits the
	 * request, marked as forwarded, and sends the other once the reply may
	 * leave. */
	FRAME_FORWARD = 4,
	/* body: the reply, or an error message. That of a bulk write's
	 * condition is followed by a NUL and the item's index in 8 bytes. One
	 * with an enum cause is followed by a NUL and that, in
	 * 1 byte. */
	FRAME_FORWARDED = 5,
	/* The members list you with another directory id, as the leader of that
	 * term knows. */
	FRAME_FORGOT = 6,
	FRAME_CLOCK = 7, /* what time is it? */
	FRAME_TIME = 8,
	/* What is damaged here; body: keys. See primary_heal.c. */
	FRAME_LACK = 9,
	FRAME_WHOLE = 10,  /* body: what the other has of it */
	FRAME_REPAIR = 11, /* fill this node anew: see primary_heal.c */
	FRAME_QUORUM = 12, /* body: see coord/quorum/quorum_wire.h */
	/* Part of a large entry: see coord/primary/primary_pieces.h. */
	FRAME_PIECE = 13,
	FRAME_PIECE_ACK = 14,
	/* Notices, which serve/ handles. The ticket of a blocked client: see
	 * serve/session/blocked.h. */
	FRAME_TICKET = 15,
	/* body: a batch; see channels_receive() in proto/resp/channels.h. */
	FRAME_PUBLISH = 16,
	FRAME_SENTINEL = 17, /* a client has asked the sender for the master */
	FRAME_PROTOCOL = 18, /* from a leader: the protocol that it writes */
	FRAME_READERS = 20,  /* the log has had a backup or subscriber */
	/* body: the text of the sender's state, a NUL and the enum
	 * health_state (1). See coord/health.h. */
	FRAME_HEALTH = 25,
	FRAME_PROBE = 26, /* see peer/link_meter.h */
	FRAME_ECHO = 27,
	FRAME_SENTINEL_PORT = 28, /* a notice: the sender has one */
	FRAME_SURVIVOR = 29, /* its last write (peer/last_write.h); or zeros */
	/* A snapshot does not fit beside this node's store: replace the node if
	 * it would fit in so many bytes. */
	FRAME_CRAMPED = 30,
	/* Of the handshake */
	FRAME_HELLO = 64,   /* body: struct peer_hello */
	FRAME_PROOF = 65,   /* body: a keyed hash */
	FRAME_REFUSAL = 66, /* body: why */
};

/* Which protocol a forwarded request and its reply are in. */
enum forward_protocol {
	FORWARD_JSON = 1,
	FORWARD_RESP2 = 2,
	FORWARD_RESP3 = 3,
	/* No request, but how long the leader's log is: 8 bytes. */
	FORWARD_LENGTH = 4,
	/* For a user who may not do everything: the rights, and the request in
	 * a protocol of its own; see frame_put_rights(). */
	FORWARD_LIMITED = 5,
};

/* Added to that in txn_call.protocol, and not sent. */
#define FORWARD_IF_CONNECTED 0x200u /* dropped once its client has left */

enum chunk_flags {
	CHUNK_DONE = 1,	   /* the last piece */
	CHUNK_REFUSED = 2, /* there is no such piece */
};

#define FRAME_NUMBERS 5u

struct frame {
	enum frame_kind kind;
	union {
		uint64_t numbers[FRAME_NUMBERS]; /* those of any kind */
		struct {
			uint64_t node, snapshot; /* 0: a new one */
			uint64_t piece;
		} fetch;
		struct {
			uint64_t snapshot, piece, flags, index, term;
		} chunk;
		struct {
			uint64_t id, protocol;
		} forward;
		struct {
			uint64_t id, code; /* an int */
		} forwarded;
		struct {
			uint64_t node, dir_id, term;
		} forgot;
		struct {
			uint64_t node, asked_ms;
		} clock;
		struct {
			uint64_t asked_ms, wall_ms;
		} time;
		struct {
			uint64_t node, question, entry; /* 0: none */
		} lack;
		struct {
			uint64_t question, first; /* entry that may be had */
		} whole;
		struct {
			uint64_t node, dir_id;
			uint64_t capacity; /* of FRAME_CRAMPED */
		} repair;
		struct {
			uint64_t node;
		} health;
		struct {
			uint64_t term, index, sum;
		} survivor;
		struct {
			uint64_t node, dir_id, list; /* members as of */
		} quorum;
		struct {
			uint64_t node, term, transfer, offset;
		} piece;
		struct {
			uint64_t node, transfer, offset; /* 0: start again */
		} piece_ack;
		struct {
			uint64_t lane;
			uint64_t mark; /* the time; on LANE_BULK, a count */
			uint64_t busy; /* of an echo: see node_is_slow() */
		} probe;
		struct {
			uint64_t node, port;
		} sentinel;
		uint64_t ticket, protocol;
		struct {
			uint64_t sender, number;
		} publish;
		struct {
			uint64_t code;
		} refusal;
	};
	struct slice body;
};

/* Writes all but the body into `room` and returns it. */
#define FRAME_HEAD_MAX 30u
struct slice frame_head(const struct frame *f, char room[FRAME_HEAD_MAX]);

/* Reads a frame; its body points into the bytes. False: it is of no known kind,
 * cut short, or has a body that it should not have. */
bool frame_read(struct slice bytes, struct frame *f);

/* In front of a request that is not to have all rights (rights.h): the protocol
 * that it is in (1 byte), the length of the text (2), the text. */
void frame_put_rights(struct buf *out, unsigned protocol, struct slice text);
/* Moves *bytes on to the request. False: they are cut short. */
bool frame_take_rights(struct slice *bytes, uint64_t *protocol,
		       struct slice *text);

/* What a node says of itself when a link begins. */
#define PEER_NONCE_LEN 32u
/* As created_ms: it does not claim to be older than any other founding. */
#define HELLO_NOT_OLDER UINT64_MAX

struct peer_hello {
	unsigned char nonce[PEER_NONCE_LEN];
	uint64_t cluster_id; /* 0: not known yet (it joins) */
	uint64_t id;	     /* 0: not known yet */
	uint64_t dir_id;
	uint64_t term;
	unsigned protocol; /* the highest that it reads */
	unsigned span;	   /* how many protocols below that one it can write */
	bool established;  /* it has voted or stored something */
	bool masterless;
	char name[MEMBER_NAME_MAX + 1];
	char address[MEMBER_ADDRESS_MAX + 1];
	char to[MEMBER_NAME_MAX + 1]; /* whom it wants to reach; "": anybody */
	struct promise told; /* what the one that it is for once told it */
	struct founding founding;
	uint64_t created_ms; /* of its store; 0: unknown */
	bool is_voter;	     /* by its own log */
};

#endif
