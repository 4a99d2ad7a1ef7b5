/*
 * quorum_wire.h - what nodes of a masterless cluster say to each other.
 *
 * A frame of kind FRAME_QUORUM has a head (struct quorum_head) and any number
 * of messages. A message is its kind (1), an id (8), the length of what follows
 * (4), and that. Who is asked something answers with the same id, which the
 * asker never uses twice. Frames may be lost, doubled or late.
 *
 * Changes travel in a form of their own, each with its tag. Several of them
 * that follow each other are a pack: what must not be seen apart.
 */
#ifndef REPLICA_QUORUM_WIRE_H
#define REPLICA_QUORUM_WIRE_H

#include "base/algo/hash_index.h"
#include "base/buf.h"
#include "txn/request.h"

enum quorum_message {
	/* Each key: its tag at the asker (8), length (4), key. Answered by a
	 * byte for each (enum quorum_answer), and what goes with it. */
	QUORUM_ASK = 1,
	QUORUM_ANSWER,
	/* Flags (1), with QUORUM_CHAINED a tag (8), a pack. Answered when all
	 * of it is on disk, or by why it was not taken (1): an enum
	 * quorum_refusal. */
	QUORUM_STORE,
	QUORUM_STORED,
	QUORUM_REFUSED,
	/* A part of a range: see quorum_pages.c. */
	QUORUM_PAGE,
	QUORUM_PAGED,
	/* See quorum_sweep.h. */
	QUORUM_CLOSE,
	QUORUM_CLOSED,
	QUORUM_COMPARE,
	QUORUM_COMPARED,
	/* See quorum_search.c. A check is
	 * answered by a floor (8) and runs (8 and 8 each). */
	QUORUM_CHECK,
	QUORUM_CHECKED,
	QUORUM_BEHIND, /* the sender needs a pass of anti-entropy */
	QUORUM_SWEPT,  /* a pass has ended: its members (4), its fence (8) */
	/* With each heartbeat: the sender packs,
	 * sends or applies a large batch. The id is quorum_large_write(). */
	QUORUM_BUSY,
	/* With each heartbeat. The id is
	 * quorum_oldest_write(). */
	QUORUM_WRITING,
	QUORUM_MESSAGES
};

enum quorum_answer {
	QUORUM_SAME,	/* the tag that the asker has */
	QUORUM_OLDER,	/* another tag (8) */
	QUORUM_NEWER,	/* another tag (8), length of a pack (4), the pack */
	QUORUM_DAMAGED, /* it cannot say */
};

enum quorum_store_flags {
	/* From the node that gave the tag out, and on nobody's disk yet. */
	QUORUM_FIRST_HAND = 1,
	/* With a comparison of the sweep, and never in a message by itself. */
	QUORUM_BY_SWEEP = 2,
	/* The tag that the same node gave out before this one follows. */
	QUORUM_CHAINED = 4,
};

enum quorum_refusal {
	QUORUM_IS_CLOSED = 1, /* it is too late for that tag */
	QUORUM_IS_FULL = 2,   /* no room, or it failed or is damaged */
};

/* Of each frame: what the sender knows, whatever it is about. */
struct quorum_head {
	uint64_t wall_ms;
	uint64_t highest; /* tag that it has seen or given out */
	uint64_t equal;	  /* all have the same items up to this tag */
	uint64_t purged;  /* deletions up to this tag are forgotten */
	uint64_t missed;  /* items that it could not bring to others, so far */
	uint64_t deleted; /* keys that it still remembers as deleted */
	uint64_t durable; /* writes that its disk has, and */
	uint64_t told;	  /* how many the receiver once said that it has */
};
#define QUORUM_HEAD 64u

/* The batches that a message has already. Begins as zeros. */
struct packed {
	uint64_t *batches; /* tags, in the order in which they were found */
	size_t n, cap;
	struct hash_index index; /* may name places that were given up */
	uint64_t damaged; /* the last that could not be read: not tried again */
	size_t key_bytes; /* of their lists */
	size_t value_bytes;
	bool by_sweep; /* which does not wait for batch_job.fresh */
};
void packed_release(struct packed *packed);
bool packed_has(const struct packed *packed, uint64_t tag);

void quorum_head_put(char *to, const struct quorum_head *h);

/* Reads from the beginning of *from, and moves it on. False: there is not as
 * much. */
bool quorum_take_head(struct slice *from, struct quorum_head *h);
bool quorum_take_u8(struct slice *from, unsigned *v);
bool quorum_take_u32(struct slice *from, uint32_t *v);
bool quorum_take_u64(struct slice *from, uint64_t *v);
/* Its length (4), and it. */
bool quorum_take_text(struct slice *from, struct slice *text);
bool quorum_take_message(struct slice *from, enum quorum_message *kind,
			 uint64_t *id, struct slice *payload);
/* A valid one: a key of a client's, or of the store's own. */
bool quorum_take_change(struct slice *from, struct change *c);

/* Of a QUORUM_STORE; its pack remains. *previous is 0 if it has none. */
static inline bool quorum_take_store(struct slice *from, unsigned *flags,
				     uint64_t *previous)
{
	*previous = 0;
	return quorum_take_u8(from, flags) &&
	       (!(*flags & QUORUM_CHAINED) || quorum_take_u64(from, previous));
}

void quorum_put_u8(struct buf *out, unsigned v);
void quorum_put_u32(struct buf *out, uint32_t v);
void quorum_put_u64(struct buf *out, uint64_t v);
void quorum_put_text(struct buf *out, struct slice text);
void quorum_put_change(struct buf *out, const struct change *c);
/* The tag of the change that was put at `at`. */
void quorum_set_tag(char *at, uint64_t tag);

/* Begins a message; what is appended until quorum_end_message() belongs to it.
 * Returns what that needs to know. */
size_t quorum_begin_message(struct buf *out, enum quorum_message kind,
			    uint64_t id);
void quorum_end_message(struct buf *out, size_t begun);

/* A QUORUM_STORE message up to its flags, after which `size` bytes follow. */
#define QUORUM_STORE_HEAD 14u
#define QUORUM_STORE_HEAD_MAX (QUORUM_STORE_HEAD + 8u) /* with a tag */
void quorum_store_head(char *to, uint64_t id, unsigned flags, size_t size);

#endif
