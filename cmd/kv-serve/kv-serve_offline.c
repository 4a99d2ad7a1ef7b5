/*
 * kv-serve_offline.c - see kv-serve_offline.h.
 */
#include "kv-serve_offline.h"
#include "cli/program.h"

#include "cluster/local.h"
#include "cluster/status.h"
#include "coord/primary/primary_state.h"
#include "coord/quorum/quorum.h"
#include "salvage/salvage.h"
#include "search/search.h"
#include "store/log/store_log.h"
#include "store/register.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

/* A server that was told to stop may not be quite gone yet. */
#define LOCK_TIMEOUT_MS 1000u

/* A masterless node has a second store, with the list of members. */
static int check_members(const char *dir, struct store_check_report *report)
{
	struct store_check_report inner;
	char *members;
	int r;

	if (quorum_members_dir(dir, fs_posix(), &members) != 0)
		return 0;
	r = store_check(members, NULL, &inner);
	if (r == KV_EDAMAGED)
		snprintf(report->damage, sizeof(report->damage),
			 "in " QUORUM_MEMBERS_DIR "/: %.*s",
			 (int)sizeof(report->damage) - 16, inner.damage);
	free(members);
	return r;
}

/* Damage to the store itself stays the one that the message names. */
static int check_search(const char *dir, struct store_check_report *report,
			struct buf *lines)
{
	size_t before = lines->len;
	int r = search_check(fs_posix(), dir, lines);

	if (r == 0 && lines->len != before && report->damage[0] == '\0')
		snprintf(report->damage, sizeof(report->damage),
			 "the search index is damaged, but no data: delete the "
			 "files named, or let a server rebuild them");
	return r;
}

int offline_check(const char *dir)
{
	struct store_check_report report = {0};
	struct out out;
	bool damaged;
	int r;

	out_init(&out, STDOUT_FILENO, "standard output");
	r = store_check_all(dir, NULL, &report, &out.buf);
	if (r == 0)
		r = check_members(dir, &report);
	if (r == 0 || r == KV_EDAMAGED)
		r = check_search(dir, &report, &out.buf);
	damaged = report.damage[0] != '\0';
	if (r != 0 && !damaged)
		return program_end(&out, r);
	buf_printf(&out.buf,
		   "segments %" PRIu64 "\nrecords %" PRIu64 "\nitems %" PRIu64
		   "\n",
		   report.segments, report.records, report.items);
	if (!report.in_use)
		buf_printf(&out.buf, "live %" PRIu64 "\n", report.live);
	buf_printf(&out.buf, "bytes %" PRIu64 "\n%s\n", report.bytes,
		   damaged ? "damaged" : "sound");
	if (damaged)
		err_set(KV_EDAMAGED, "%s", report.damage);
	return program_end(&out, damaged ? KV_EDAMAGED : 0);
}

/* KV_ECONDITION: the node has only part of its cluster's data, or none. */
static int check_synchronised(const char *dir, struct fs *fs)
{
	struct primary_state state;
	char *members = NULL;
	const char *raft;
	int r = 0;

	(void)quorum_members_dir(dir, fs, &members);
	raft = members != NULL ? members : dir;
	if (primary_state_load(&state, fs, raft) == 0 &&
	    primary_state_is_superseded(&state))
		r = err_set(KV_ECONDITION,
			    "'%s' belongs to a second cluster, and has none of "
			    "the first one's data",
			    dir);
	else if (primary_was_unsynced(raft, fs))
		r = err_set(KV_ECONDITION,
			    "'%s' was still being synchronised and may lack "
			    "data",
			    dir);
	free(members);
	return r;
}

static void warn(void)
{
	err_set(0, "warning: %s", err_text());
	program_complain();
}

static void warn_if_unsynced(const char *dir, struct fs *fs)
{
	if (check_synchronised(dir, fs) != 0)
		warn();
}

static void print_lost(void *arg, const char *line)
{
	struct out *out = arg;

	buf_printf(&out->buf, "lost: %s\n", line);
}

int offline_salvage(const char *dir, const char *to)
{
	struct store_salvage_report report;
	struct out out;
	int r;

	out_init(&out, STDOUT_FILENO, "standard output");
	r = store_salvage(dir, to, NULL, print_lost, &out, &report);
	if (r != 0)
		return program_end(&out, r);
	warn_if_unsynced(dir, fs_posix());
	buf_printf(&out.buf,
		   "segments %" PRIu64 "\nrecords %" PRIu64 "\nkept %" PRIu64
		   " keys, %" PRIu64 " with an older value\nlost %" PRIu64
		   " keys, %" PRIu64 " bytes%s\n",
		   report.segments, report.records, report.kept,
		   report.older_keys, report.lost_keys, report.lost_bytes,
		   report.unnamed ? ", and what cannot be named" : "");
	if (report.losses != 0)
		r = err_set(KV_EDAMAGED,
			    "could not read all of '%s'; the readable data is "
			    "in '%s'",
			    dir, to);
	return program_end(&out, r);
}

struct key_comparison {
	struct store *own;
	bool is_behind;
};

static bool compare_key(void *arg, const struct register_item *other)
{
	struct key_comparison *c = arg;
	struct register_item own = {0};
	int r = store_register_get(c->own, other->key, &own);

	c->is_behind = r == 0 ? own.tag < other->tag : !other->deleted;
	return !c->is_behind;
}

/* Whether the stopped node in `dir` is known to have writes that `own` lacks.
 */
static bool is_behind(struct store *own, const char *dir, bool masterless)
{
	const struct store_options options = {.role = STORE_INSPECTOR,
					      .registers = masterless,
					      .replicated = !masterless};
	struct key_comparison c = {own, false};
	uint64_t own_term, term;
	struct store *other;
	bool behind;

	if (store_open(&other, dir, &options) != 0)
		return false;
	if (masterless)
		behind = store_register_walk(other, &(struct range){0},
					     slice_str(""), compare_key,
					     &c) == 0 &&
			 c.is_behind;
	else /* Each term begins with an empty entry. */
		behind = store_log_term(own, store_appended(own), &own_term) ==
				 0 &&
			 store_log_term(other, store_appended(other), &term) ==
				 0 &&
			 term >= own_term &&
			 store_appended(other) >
				 store_appended(own) + (term - own_term);
	(void)store_close(other); /* it has written nothing */
	return behind;
}

/* KV_ECONDITION: another node of its local cluster has more. */
static int compare_with_others(struct store *store, const char *dir,
			       const struct local *cluster, uint64_t id,
			       bool masterless)
{
	int r = 0;

	for (unsigned i = 0; r == 0 && i < cluster->nodes.n; i++) {
		const char *name = cluster->nodes.list[i].name;
		char *other = local_path(cluster, name);

		if (other != NULL && !member_id_is_of(id, name) &&
		    is_behind(store, other, masterless))
			r = err_set(KV_ECONDITION,
				    "'%s' lacks writes that node '%s' has", dir,
				    name);
		free(other);
	}
	return r;
}

/* KV_ECONDITION: the node is known to lack writes. It cannot know what was
 * written after it stopped, but in a local cluster the others are at hand. */
static int check_survivor(const char *dir, const char *members, struct fs *fs)
{
	const struct store_options options = {.fs = fs,
					      .role = STORE_INSPECTOR,
					      .registers = members != NULL,
					      .replicated = members == NULL};
	struct primary_state state;
	struct local cluster;
	struct store *store;
	char parent[PATH_MAX];
	int r = check_synchronised(dir, fs);

	/* primary_survived() reports a missing state. */
	if (r != 0 || primary_state_load(&state, fs,
					 members != NULL ? members : dir) != 0)
		return r;
	if (state.loss == PRIMARY_FORGOT)
		return err_set(KV_ECONDITION,
			       "'%s' was rolled back, and lacks later writes",
			       dir);
	r = store_open(&store, dir, &options);
	if (r != 0) /* the end of its log may be gone */
		return r == KV_EDAMAGED ? KV_ECONDITION : r;
	snprintf(parent, sizeof(parent), "%s/..", dir);
	if (local_open(&cluster, parent) == 0) {
		r = compare_with_others(store, dir, &cluster, state.id,
					members != NULL);
	} else {
		err_set(0, "another node may have newer data: before starting "
			   "this one, compare 'kv-serve --last-write -d DIR' "
			   "on all that are left, and start only the one with "
			   "the highest numbers as the survivor");
		program_complain();
	}
	(void)store_close(store); /* it has written nothing */
	if (r == 0 && state.loss == PRIMARY_COPIED) {
		err_set(0,
			"'%s' was copied or restored, and lacks any writes "
			"made since",
			dir);
		warn();
	}
	return r;
}

/* What tell() declares. */
enum news { MOVED, SURVIVED, SURVIVED_ANYWAY };

static int prepare_survivor(const char *dir, const char *members, struct fs *fs,
			    enum news news)
{
	int r = check_survivor(dir, members, fs);

	if (r == KV_ECONDITION && news == SURVIVED)
		return err_set(r,
			       "%s: choose another node, or accept the loss "
			       "with --force",
			       err_text());
	if (r == KV_ECONDITION)
		warn();
	else if (r != 0)
		return r;
	return store_forget_mark(dir, fs);
}

int offline_last_write(const char *dir)
{
	struct store_options options = {.role = STORE_INSPECTOR,
					.lock_timeout_ms = LOCK_TIMEOUT_MS};
	struct store *store = NULL;
	char *members = NULL;
	struct out out;
	int r;

	options.registers = quorum_members_dir(dir, fs_posix(), &members) == 0;
	options.replicated = !options.registers;
	free(members);
	if (access(dir, X_OK) != 0)
		r = err_sys(errno, "cannot open '%s'", dir);
	else if (!status_is_node_dir(dir))
		r = err_set(KV_ECONDITION, "'%s' is not a node's directory",
			    dir);
	else
		r = store_open(&store, dir, &options);
	if (r != 0)
		return program_fail(r);
	out_init(&out, STDOUT_FILENO, "standard output");
	last_write_format(primary_write_at(store, options.registers,
					   store_appended(store)),
			  &out.buf);
	if (options.registers)
		buf_printf(&out.buf, " keys %" PRIu64,
			   store_register_live(store));
	buf_append_char(&out.buf, '\n');
	(void)store_close(store); /* it has written nothing */
	warn_if_unsynced(dir, fs_posix());
	return program_end(&out, 0);
}

#define CONTENT_MAX 64

/* Opening the node's store shows that it is sound, and what it has. */
static int tell(const char *dir, enum news news, char content[CONTENT_MAX])
{
	struct store_options options = {.lock_timeout_ms = LOCK_TIMEOUT_MS};
	struct store *store;
	char *members = NULL;
	int r = store_lock(&options.fs, dir, &options);

	if (r != 0)
		return r;
	options.registers = quorum_members_dir(dir, options.fs, &members) == 0;
	options.replicated = !options.registers;
	if (news != MOVED)
		r = prepare_survivor(dir, members, options.fs, news);
	if (r == 0)
		r = store_open(&store, dir, &options);
	if (r == 0) {
		if (options.registers)
			snprintf(content, CONTENT_MAX, "has %" PRIu64 " keys",
				 store_register_live(store));
		else
			snprintf(content, CONTENT_MAX,
				 "ends with entry %" PRIu64,
				 store_appended(store));
		r = store_close(store);
	}
	if (r == 0)
		r = (news == MOVED ? primary_moved : primary_survived)(
			members != NULL ? members : dir, options.fs);
	free(members);
	fs_unlock(options.fs);
	return r;
}

int offline_moved(const char *dir)
{
	char content[CONTENT_MAX];
	int r = tell(dir, MOVED, content);
	struct out out;

	if (r != 0)
		return program_fail(r);
	out_init(&out, STDOUT_FILENO, "standard output");
	buf_printf(&out.buf, "'%s' is now the node's directory\n", dir);
	return program_end(&out, 0);
}

int offline_survivor(const char *dir, bool force)
{
	char content[CONTENT_MAX];
	int r = tell(dir, force ? SURVIVED_ANYWAY : SURVIVED, content);
	struct out out;

	if (r != 0)
		return program_fail(r);
	out_init(&out, STDOUT_FILENO, "standard output");
	buf_printf(&out.buf, "the cluster restarts from '%s', which %s\n", dir,
		   content);
	return program_end(&out, 0);
}
