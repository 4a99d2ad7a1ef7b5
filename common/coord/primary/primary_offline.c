/*
 * primary_offline.c - what is done to the directory of a node that is stopped.
 *
 * What only a person can know, that it was moved or is all that is left of its
 * cluster, is told to kv.raft, and the next start acts on it.
 *
 * If its store is damaged, that is told to kv.raft as well, before the store is
 * quarantined. A kv.raft that is damaged itself goes with it: then the node has
 * nothing left, as if kv.raft was gone.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "store/store.h"

static int load(struct primary_state *state, struct fs *fs, const char *dir)
{
	int r = primary_state_load(state, fs, dir);

	if (r == KV_ENOTFOUND)
		return err_set(KV_EUSAGE,
			       "'%s' is not a cluster node's directory", dir);
	if (r == 0 && !primary_state_is_superseded(state) &&
	    (state->loss == PRIMARY_LOST || state->loss == PRIMARY_DAMAGED ||
	     state->emptying))
		return err_set(KV_ECONDITION,
			       "'%s' has lost its data: start the node and run "
			       "'kv-cluster repair'; if no other node is left, "
			       "copy the intact data with 'kv-serve --salvage'",
			       dir);
	return r;
}

static int save_with_pulse(struct primary_state *state, struct fs *fs,
			   const char *dir)
{
	primary_state_pulse(fs, dir, &state->held);
	return primary_state_save(state, fs, dir);
}

int primary_moved(const char *dir, struct fs *fs)
{
	struct primary_state state;
	int r = load(&state, fs, dir);

	if (r != 0)
		return r;
	if (state.loss == PRIMARY_SOUND)
		return err_set(KV_ECONDITION,
			       "'%s' was not moved: start the node normally",
			       dir);
	if (state.loss != PRIMARY_COPIED)
		return err_set(
			KV_ECONDITION,
			"the other nodes know that '%s' is an outdated copy: "
			"start the node and run 'kv-cluster repair'",
			dir);
	if (!state.stopped)
		return err_set(
			KV_ECONDITION,
			"'%s' was copied from a running or crashed node: stop "
			"the node with SIGTERM and copy it again, or start "
			"this copy and run 'kv-cluster repair'",
			dir);
	state.loss = PRIMARY_SOUND;
	return save_with_pulse(&state, fs, dir);
}

int primary_survived(const char *dir, struct fs *fs)
{
	struct primary_state state;
	int r = load(&state, fs, dir);

	if (r == 0 && !state.stored)
		r = err_set(KV_ECONDITION, "'%s' has no cluster data yet", dir);
	if (r != 0)
		return r;
	/* Not the one whose promises others may remember. */
	state.dir_id = primary_mix(state.dir_id + state.file.made_ns) | 1;
	state.term += SURVIVOR_TERMS;
	state.vote = state.vote_dir_id = 0;
	state.loss = PRIMARY_SOUND;
	state.began = true;
	state.first.n = 0; /* nor need it be where it was */
	state.alone = true;
	state.held = (struct primary_holdings){0};
	r = store_forget_mark(dir, fs); /* what it has must do */
	return r == 0 ? save_with_pulse(&state, fs, dir) : r;
}

static int take_members(void *known, uint64_t index, struct slice value)
{
	(void)index;
	return members_at_decode(value, known);
}

bool primary_was_unsynced(const char *dir, struct fs *fs)
{
	const struct store_options options = {
		.fs = fs, .role = STORE_INSPECTOR, .replicated = true};
	const struct member *self;
	struct primary_state state;
	struct members_at known = {0};
	struct store *store;
	struct slice key = slice_str(PRIMARY_MEMBERS_KEY), value;
	int r;

	if (primary_state_load(&state, fs, dir) != 0 || state.began ||
	    store_open(&store, dir, &options) != 0)
		return false;
	r = store_system_get(store, key, &value);
	if (r == 0)
		r = members_at_decode(value, &known);
	/* The commit index on disk may be older than the node's promotion. */
	if (r == 0 || r == KV_ENOTFOUND)
		r = store_log_search(store, store_log_committed(store) + 1, key,
				     take_members, &known);
	(void)store_close(store); /* it has written nothing */
	self = members_find(&known.list, state.id);
	return r == 0 && (self == NULL || !self->voter);
}

int primary_quarantine(const char *dir, struct fs *fs, char *path, size_t size)
{
	struct primary_state state = {0};
	bool lost;
	int r;

	r = primary_state_load(&state, fs, dir);
	lost = r == KV_EDAMAGED ||
	       (r == KV_ENOTFOUND && primary_state_has_pulse(fs, dir));
	if (r == KV_ENOTFOUND && !lost)
		return err_set(KV_EUSAGE,
			       "'%s' is not a cluster node's directory", dir);
	if (r != 0 && !lost)
		return r;
	(void)store_free_unused(fs, dir, true);
	primary_state_damaged(&state);
	r = lost ? 0 : primary_state_save(&state, fs, dir);
	return r != 0 ? r
		      : store_quarantine(fs, dir, lost ? "kv.raft" : NULL, path,
					 size);
}
