/*
 * placeholder.c - see placeholder.h. In any doubt, the store stays.
 */
#include "cluster/placeholder.h"

#include "base/clock.h"
#include "client/autostart.h"
#include "cluster/status.h"
#include "exec/exec.h"
#include "fs/attribute.h"
#include "fs/flags.h"
#include "store/register.h"
#include "store/store.h"

#define CREATED_ATTRIBUTE "user.kv.created"

/* An older store without keys may be in use for its locks. */
#define PLACEHOLDER_SECONDS 3600u

void placeholder_mark(int dir)
{
	attribute_set(dir, CREATED_ATTRIBUTE, clock_wall_seconds());
}

void placeholder_unmark(int dir)
{
	fremovexattr(dir, CREATED_ATTRIBUTE);
}

static bool is_recent(int dir)
{
	uint64_t created;

	return attribute_get(dir, CREATED_ATTRIBUTE, &created) &&
	       clock_wall_seconds() - created <= PLACEHOLDER_SECONDS;
}

/* A subscriber that resumed from a position above 0 would miss the first
 * changes of the next store. */
static bool is_unused(int fd, const char *dir, struct store_options options)
{
	struct reply reply;
	struct store *store;
	bool unused;

	options.role = is_recent(fd) ? STORE_SERVER : STORE_READER;
	if (store_open(&store, dir, &options) != 0)
		return false;
	unused = store_register_version(store) == 0;
	if (!unused && options.role == STORE_SERVER) {
		store_execute(store, &(struct request){.op = OP_COUNT}, &reply);
		unused = reply.code == 0 && reply.count == 0 &&
			 !store_has_readers(store);
	}
	return store_close(store) == 0 && unused;
}

static int discard(int fd, const char *dir)
{
	struct store_options options = {.lock_timeout_ms = 1000};
	int r = 0;

	if (faccessat(fd, "kv.format", F_OK, 0) != 0 ||
	    status_is_node_dir(dir) ||
	    store_lock(&options.fs, dir, &options) != 0)
		return 0;
	if (is_unused(fd, dir, options) &&
	    (r = store_destroy(options.fs, dir)) == 0) {
		placeholder_unmark(fd);
		unlinkat(fd, STORE_SOCKET, 0);
		unlinkat(fd, "kv-serve.log", 0);
		unlinkat(fd, "lock", 0);
		r = 1;
	}
	fs_unlock(options.fs);
	return r;
}

int placeholder_discard(const char *dir)
{
	int r, fd = autostart_evict(dir);

	if (fd < 0)
		return 0;
	r = discard(fd, dir);
	close(fd);
	return r;
}
