/*
 * primary_state.h - what a node must remember besides its log: DIR/kv.raft.
 *
 * A few lines of text with a checksum at the end, twice, replaced atomically
 * and synced. See primary.h for what the fields are for.
 *
 * It names the file that it is in, so that an older text of it shows that it
 * was put back. But it may stay the same for months. DIR/kv.pulse holds its own
 * name of that kind, and is made anew while the node writes: a copy that is
 * written over the files of the same run gives itself away by it. It is not
 * synced; one that a power cut has left empty says nothing. It also says how
 * much the store had, so that older files of the store alone are noticed.
 */
#ifndef REPLICA_PRIMARY_STATE_H
#define REPLICA_PRIMARY_STATE_H

#include "fs/fs.h"
#include "peer/frame.h"

/* Why a node neither votes nor leads until it is repaired. */
enum primary_loss {
	PRIMARY_SOUND,
	PRIMARY_LOST,	 /* its data is gone */
	PRIMARY_COPIED,	 /* its files are copies of those that it had */
	PRIMARY_FORGOT,	 /* others know of promises that it does not */
	PRIMARY_DAMAGED, /* its data is damaged: the leader will repair it */
};

/* What a node had on disk for good; zeros: not known. */
struct primary_holdings {
	uint64_t node;	  /* its id then */
	uint64_t origin;  /* the store's id; of a log, the term of that entry */
	uint64_t version; /* only grows; of a log, an entry that is committed */
};

struct primary_state {
	uint64_t cluster_id; /* 0: it joins, and has met nobody yet */
	uint64_t id;	     /* 0: it joins, and was not addressed yet */
	uint64_t dir_id;
	struct founding founding; /* saved only if it has an id */
	uint64_t term, vote;
	uint64_t vote_dir_id; /* of whom it voted for; 0: not known */
	unsigned protocol;    /* that it writes; see peer/frame.h */
	bool began;	      /* it has met all of the first members */
	bool stored;	      /* entries of its log were on disk */
	bool stopped;	      /* in good order, and not started since */
	bool emptying; /* the store is to be emptied before it takes part */
	bool alone;    /* it is to be the only member, whatever its log says */
	enum primary_loss loss;
	/* The directory and kv.raft itself, as they were when it was written.
	 */
	struct fs_identity dir, file;
	uint64_t on_disk;	      /* the version of kv.raft, for stamp.h */
	struct primary_holdings held; /* as kv.pulse has it */
	/* One of its two texts was not as it was written, first at this offset;
	 * the next save puts that right. */
	bool half_damaged;
	size_t damaged_at;
	/* The first members, with their directory ids if it has met them; n is
	 * 0 of a node that joined later. */
	struct members first;
};

/* The loss is COPIED if the file was not written where it is, whatever it says.
 * KV_ENOTFOUND: there is none. KV_EDAMAGED, KV_EFORMAT, KV_EIO, KV_ENOMEM. */
[[nodiscard]] int primary_state_load(struct primary_state *state, struct fs *fs,
				     const char *dir);
/* Whether the file that was saved last is still there. */
bool primary_state_stands(const struct primary_state *state, struct fs *fs,
			  const char *dir);
/* Makes a new kv.pulse; where that fails there is none. */
void primary_state_pulse(struct fs *fs, const char *dir,
			 const struct primary_holdings *held);
/* Whether there is one: a node has run here, also if its kv.raft is gone. */
bool primary_state_has_pulse(struct fs *fs, const char *dir);

/* A founder begins as soon as it knows the directories of all founders, and
 * only being superseded undoes that. Its store is intact, but belongs to the
 * second cluster; see primary_founding.c. */
static inline bool primary_state_is_superseded(
	const struct primary_state *state)
{
	for (unsigned i = 0; i < state->first.n; i++)
		if (state->first.list[i].dir_id == 0)
			return false;
	return state->first.n != 0 && !state->began;
}

/* The store is damaged. That of a node which has lost its data, or its
 * promises, already waits for people, and goes on to. */
static inline void primary_state_damaged(struct primary_state *state)
{
	if (state->loss != PRIMARY_LOST)
		state->loss = PRIMARY_DAMAGED;
}
/* Fills in `dir` and `file`. */
[[nodiscard]] int primary_state_save(struct primary_state *state, struct fs *fs,
				     const char *dir);

#endif
