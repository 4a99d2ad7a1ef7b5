/*
 * quorum_offline.c - the directory of a masterless node that does not run.
 *
 * What the node has promised to the others is in DIR/members. If only the store
 * beside that is damaged, the node starts with an empty one, sees that it lacks
 * what it had, and asks to be repaired (quorum_open_tags()).
 */
#include "coord/primary/primary_state.h"
#include "coord/quorum/quorum.h"
#include "store/store.h"

#include "base/err.h"

#include <stdio.h>
#include <stdlib.h>

int quorum_members_dir(const char *dir, struct fs *fs, char **members)
{
	struct primary_state state;
	int r;

	if (asprintf(members, "%s/" QUORUM_MEMBERS_DIR, dir) < 0) {
		*members = NULL;
		return err_set(KV_ENOMEM, "out of memory");
	}
	r = primary_state_load(&state, fs, *members);
	if (r != KV_ENOTFOUND || primary_state_has_pulse(fs, *members))
		return 0;
	free(*members);
	*members = NULL;
	return err_set(KV_EUSAGE, "'%s' is not a masterless node's directory",
		       dir);
}

int quorum_quarantine_members(const char *dir, struct fs *fs, char *path,
			      size_t size)
{
	char *members;
	int r = quorum_members_dir(dir, fs, &members);

	if (r == 0)
		r = primary_quarantine(members, fs, path, size);
	free(members);
	return r;
}

int quorum_quarantine(const char *dir, struct fs *fs, char *path, size_t size)
{
	char *members;
	int r = quorum_members_dir(dir, fs, &members);

	free(members);
	if (r != 0)
		return r;
	(void)store_free_unused(fs, dir, true);
	return store_quarantine(fs, dir, NULL, path, size);
}
