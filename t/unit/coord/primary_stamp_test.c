/*
 * primary_stamp_test.c - copies of a node are detected by subvolume and inode
 * generation, and sound nodes are never taken for copies.
 */
#include "check/simfs/simfs.h"
#include "coord/primary/primary_state.h"
#include "test.h"

#include <stdcountof.h>

/* What the simulated kernel reports. simfs gives all files one inode number. */
struct mount {
	bool birth_times, generations;
	uint64_t subvolume;
};

static const struct mount btrfs = {.birth_times = true, .subvolume = 256},
			  snapshot = {.birth_times = true, .subvolume = 257},
			  ext3 = {.generations = true},
			  ext4 = {.birth_times = true, .generations = true},
			  only_birth_times = {.birth_times = true},
			  only_inodes = {0};

static struct mount mounted;
static const struct fs_ops *simulated;

static int identify(struct fs *fs, const char *path, struct fs_identity *id)
{
	int r = simulated->identify(fs, path, id);

	if (!mounted.birth_times)
		id->made_ns = 0;
	return r;
}

static struct fs_inode inode(struct fs *fs, const char *path)
{
	struct fs_identity id;

	if (simulated->identify(fs, path, &id) != 0)
		return (struct fs_inode){0};
	return (struct fs_inode){mounted.generations ? id.made_ns : 0,
				 mounted.subvolume};
}

static struct fs *mount(struct simfs *sim, struct mount how)
{
	static struct fs_ops ops;
	struct fs *fs = simfs_fs(sim);

	if (simulated == NULL) {
		simulated = fs->ops;
		ops = *simulated;
		ops.identify = identify;
		ops.inode = inode;
	}
	fs->ops = &ops;
	mounted = how;
	return fs;
}

static struct simfs *new_node(struct mount how)
{
	struct primary_state state = {.dir_id = 1, .protocol = 4};
	struct simfs *sim = simfs_new(0);
	struct fs *fs = mount(sim, how);

	CHECK_INT(fs_mkdir(fs, "/d"), 0);
	CHECK_INT(fs_sync_dir(fs, "/"), 0);
	CHECK_INT(primary_state_save(&state, fs, "/d"), 0);
	return sim;
}

static struct primary_state load(struct simfs *sim, struct mount how)
{
	struct primary_state state;

	CHECK_INT(primary_state_load(&state, mount(sim, how), "/d"), 0);
	return state;
}

static void next_term(struct simfs *sim, struct mount how)
{
	struct primary_state state = load(sim, how);

	state.term++;
	CHECK_INT(primary_state_save(&state, mount(sim, how), "/d"), 0);
	primary_state_pulse(mount(sim, how), "/d", &state.held);
}

static void a_snapshot_is_a_copy_until_it_is_accepted(void)
{
	struct simfs *sim = new_node(btrfs);
	struct primary_state state = load(sim, snapshot);

	CHECK_INT(state.loss, PRIMARY_COPIED);
	state.loss = PRIMARY_SOUND;
	CHECK_INT(primary_state_save(&state, mount(sim, snapshot), "/d"), 0);
	CHECK_INT(load(sim, snapshot).loss, PRIMARY_SOUND);
	simfs_free(sim);
}

/* Frees both. */
static void check_restore(struct simfs *backup, struct simfs *over)
{
	struct simfs *restored = simfs_copy(backup, over);

	CHECK_INT(load(over, ext3).loss, PRIMARY_SOUND);
	CHECK_INT(load(restored, ext3).loss, PRIMARY_COPIED);
	simfs_free(restored);
	simfs_free(backup);
	simfs_free(over);
}

static void a_restore_into_reused_inodes_is_a_copy(void)
{
	struct simfs *sim = new_node(ext3), *backup = simfs_clone(sim);

	next_term(sim, ext3);
	check_restore(backup, sim);
}

static void a_restore_from_the_same_run_is_a_copy(void)
{
	struct simfs *sim = new_node(ext3), *backup;

	next_term(sim, ext3);
	backup = simfs_clone(sim);
	primary_state_pulse(mount(sim, ext3), "/d",
			    &(struct primary_holdings){1, 1, 9});
	check_restore(backup, sim);
}

/* A release without stamps behaves like a kernel without the attributes. */
static void attributes_may_come_and_go(void)
{
	const struct mount all[] = {btrfs, ext3, ext4, only_birth_times,
				    only_inodes};
	size_t n = countof(all);

	for (size_t i = 0; i < n * n * n; i++) {
		struct simfs *sim = new_node(all[i % n]);

		next_term(sim, all[i % n]);
		next_term(sim, all[i / n % n]);
		CHECK_INT(load(sim, all[i / n / n]).loss, PRIMARY_SOUND);
		simfs_free(sim);
	}
}

static void a_stamp_for_another_version_is_ignored(void)
{
	struct simfs *sim = new_node(btrfs);

	next_term(sim, only_birth_times);
	CHECK_INT(load(sim, snapshot).loss, PRIMARY_SOUND);
	simfs_free(sim);
}

static void a_damaged_stamp_is_ignored(void)
{
	for (uint64_t at = 0; at < 79; at++) {
		struct simfs *sim = new_node(btrfs);

		CHECK_INT(simfs_damage(sim, "/d/kv.raft.stamp", at, 1), 0);
		CHECK_INT(load(sim, btrfs).loss, PRIMARY_SOUND);
		simfs_free(sim);
	}
}

static void cut_power(void *arg, const struct simfs *sim,
		      const struct simfs_step *step)
{
	const unsigned *choice;
	struct simfs_walk walk;
	struct simfs_cut cut;

	(void)arg;
	CHECK_INT(simfs_cut_init(&cut, sim), 0);
	CHECK_INT(simfs_walk_init(&walk, &cut, 32, step->number), 0);
	while ((choice = simfs_walk_next(&walk)) != NULL) {
		struct simfs *after = simfs_restart(&cut, choice);

		CHECK_INT(load(after, mounted).loss, PRIMARY_SOUND);
		simfs_free(after);
	}
	simfs_walk_release(&walk);
	simfs_cut_release(&cut);
}

static void no_power_cut_makes_a_copy(void)
{
	for (int i = 0; i < 2; i++) {
		struct simfs *sim = new_node(i == 0 ? btrfs : ext3);

		simfs_watch(sim, cut_power, NULL);
		next_term(sim, mounted);
		next_term(sim, mounted);
		simfs_free(sim);
	}
}

static void kill_copy(void *arg, const struct simfs *sim,
		      const struct simfs_step *step)
{
	struct simfs *after = simfs_clone(sim);

	(void)arg;
	(void)step;
	CHECK_INT(load(after, snapshot).loss, PRIMARY_COPIED);
	simfs_free(after);
}

static void start_snapshot(void *arg, const struct simfs *sim,
			   const struct simfs_step *step)
{
	struct simfs *copy = simfs_clone(sim);

	(void)step;
	simfs_watch(copy, kill_copy, arg);
	next_term(copy, snapshot);
	simfs_free(copy);
	mounted = btrfs;
}

static void a_snapshot_of_any_step_stays_a_copy_when_killed(void)
{
	struct simfs *sim = new_node(btrfs);

	simfs_watch(sim, start_snapshot, NULL);
	next_term(sim, btrfs);
	simfs_free(sim);
}

TEST_MAIN(T(a_snapshot_is_a_copy_until_it_is_accepted),
	  T(a_restore_into_reused_inodes_is_a_copy),
	  T(a_restore_from_the_same_run_is_a_copy),
	  T(attributes_may_come_and_go),
	  T(a_stamp_for_another_version_is_ignored),
	  T(a_damaged_stamp_is_ignored), T(no_power_cut_makes_a_copy),
	  T(a_snapshot_of_any_step_stays_a_copy_when_killed))
