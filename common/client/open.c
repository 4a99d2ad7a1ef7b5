/*
 * open.c - from what the caller names to a transport: an address, a directory,
 * the environment, or the usual place.
 *
 * A directory has one writer. Its server, if one runs, is the way in; otherwise
 * this process opens it. A server may just be starting (it has the lock but
 * does not listen yet) or just going, so both ways are tried until the time is
 * over. One in which kv-cluster runs a cluster belongs to its nodes, and any of
 * them is the way in. Nodes are reached through their directories: another
 * cluster may have their ports.
 *
 * A program that only reads takes a snapshot beside an on-demand server too.
 */
#include "client/open.h"

#include "base/clock.h"
#include "base/err.h"
#include "client/address.h"
#include "client/autostart.h"
#include "client/dial.h"
#include "fs/flags.h"
#include "fs/fs.h"
#include "fs/turn.h"
#include "peer/members.h"
#include "proto/json/json.h"
#include "store/store.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char default_address[] = "127.0.0.1:65432";
static bool prefers_servers;

#define DEFAULT_TIMEOUT_MS 5000

/* A snapshot starts over if a segment comes or goes meanwhile. */
#define SNAPSHOT_TRIES 10

/* Between two looks for a server that is awaited. */
#define PAUSE_MS 20

unsigned open_timeout_ms(const struct kv_options *o)
{
	return o->timeout_ms != 0 ? o->timeout_ms : DEFAULT_TIMEOUT_MS;
}

/* A list of one address, bound to the directory. */
static int list_server(struct address_list *list, const char *address,
		       const char *dir)
{
	int r = address_list_parse(list, address);

	if (r == 0)
		r = address_bind(&list->items[0], dir);
	if (r != 0)
		address_list_release(list);
	return r;
}

static int open_server(struct transport **out, const char *dir,
		       const struct kv_options *o, uint64_t deadline_ms)
{
	struct address_list list;
	char *address;
	int r;

	if (asprintf(&address, ADDRESS_UNIX "%s/" STORE_SOCKET, dir) < 0)
		return err_sys(ENOMEM, "cannot open '%s'", dir);
	r = list_server(&list, address, dir);
	free(address);
	if (r != 0)
		return r;
	list.items[0].needs_server = o->server_only;
	list.items[0].writes = !o->read_only;
	list.items[0].creates = o->create;
	list.items[0].upgrades = o->create && !o->read_only;
	return remote_open_list(out, &list, deadline_ms);
}

/* The nodes of a cluster that kv-cluster runs there. KV_ENOTFOUND, without a
 * text: there is none. */
static int list_nodes(struct address_list *list, const char *dir)
{
	char path[PATH_MAX], *addresses;
	struct members nodes;
	int r;

	snprintf(path, sizeof(path), "%s/nodes", dir);
	if (access(path, F_OK) != 0)
		return KV_ENOTFOUND;
	r = members_read(&nodes, path);
	if (r != 0)
		return r;
	*list = (struct address_list){0};
	addresses = members_addresses(&nodes);
	r = addresses != NULL ? address_list_parse(list, addresses) : KV_ENOMEM;
	free(addresses);
	for (size_t i = 0; r == 0 && i < list->count; i++) {
		snprintf(path, sizeof(path), "%s/%s", dir, nodes.list[i].name);
		r = address_bind(&list->items[i], path);
	}
	if (r != 0)
		address_list_release(list);
	return r;
}

/* `otherwise`: the result if there is none, with its text. */
static int open_cluster(struct transport **out, const char *dir,
			uint64_t deadline_ms, int otherwise)
{
	struct address_list list;
	int r = list_nodes(&list, dir);

	if (r != 0)
		return r == KV_ENOTFOUND ? otherwise : r;
	r = remote_open_list(out, &list, deadline_ms);
	if (r != KV_EUNREACHABLE)
		return r;
	return err_set(r,
		       "cannot connect to any node of the cluster in '%s': "
		       "start it with 'kv-cluster start -d DIR'",
		       dir);
}

/* A handle of libkv may stay open for long, and its snapshot would go stale. */
static int open_files(struct transport **out, const char *dir,
		      const struct kv_options *o)
{
	const struct embedded_options eo = {
		.read_only = o->read_only,
		.snapshot = autostart_is_enabled(),
		.create = o->create,
	};

	return embedded_open(out, dir, &eo);
}

void open_prefer_servers(void)
{
	prefers_servers = true;
}

/* An on-demand server must change no result and no wait. So a program that only
 * reads asks it only if the files cannot be read. */
static bool bypass_server(struct transport **out, const char *dir,
			  const struct kv_options *o)
{
	return o->read_only && !o->server_only && !prefers_servers &&
	       autostart_is_enabled() && open_snapshot(out, dir) == 0;
}

static int open_dir(struct transport **out, const char *dir,
		    const struct kv_options *o, struct turn *turn)
{
	bool has_server = dir_has_flag(dir, DIR_ON_DEMAND);
	struct transport *snapshot;
	int r;

	/* Its socket would work there. */
	if (has_server && !o->read_only && access(dir, W_OK) != 0 &&
	    errno == EROFS)
		return err_sys(EROFS, "cannot write to '%s'", dir);
	if (has_server && bypass_server(out, dir, o))
		return 0;
	r = open_server(out, dir, o, turn->deadline_ms);
	if (r == 0 && !has_server && (*out)->on_demand &&
	    bypass_server(&snapshot, dir, o)) {
		(*out)->ops->close(*out); /* it has just started */
		*out = snapshot;
	}
	if (r != 0 && r != KV_ENOMEM && !o->server_only)
		r = turn_has_come(turn) ? open_files(out, dir, o) : KV_ELOCKED;
	return r == KV_EUNREACHABLE
		       ? open_cluster(out, dir, turn->deadline_ms, r)
		       : r;
}

/* A variable that is empty counts as none. */
static const char *from_environment(const char *name)
{
	const char *text = getenv(name);

	return text != NULL && text[0] != '\0' ? text : NULL;
}

/* What the caller or the environment names: an address or, if that is NULL, a
 * directory. */
static int named_place(const struct kv_options *o, const char **address,
		       const char **dir)
{
	*address = o->address;
	*dir = o->dir;
	if (*address != NULL && *dir != NULL)
		return err_set(KV_EUSAGE,
			       "an address and a directory are mutually "
			       "exclusive: use either -a or -d");
	if (*address != NULL || *dir != NULL)
		return 0;
	*address = from_environment("KV_ADDR");
	*dir = from_environment("KV_DIR");
	if (*address != NULL && *dir != NULL)
		return err_set(KV_EUSAGE, "KV_ADDR and KV_DIR are both set: "
					  "unset one, or use -a or -d");
	if (*dir == NULL && *address == NULL)
		*address = default_address;
	return 0;
}

const char *open_named_dir(const struct kv_options *o)
{
	return o->dir != NULL || o->address != NULL
		       ? o->dir
		       : from_environment("KV_DIR");
}

const char *open_describe(const struct kv_options *o, char room[PATH_MAX])
{
	const char *address, *dir;

	(void)named_place(o, &address, &dir);
	if (dir == NULL)
		return address;
	return realpath(dir, room) != NULL ? room : dir;
}

int open_create_parents(const struct kv_options *o)
{
	const char *address, *dir;
	char path[PATH_MAX];
	int r = named_place(o, &address, &dir);

	if (r != 0 || dir == NULL)
		return r;
	for (int len = 0; len < PATH_MAX && dir[len] != '\0'; len++) {
		if (len == 0 || dir[len] != '/')
			continue;
		snprintf(path, sizeof(path), "%.*s", len, dir);
		r = fs_mkdir(fs_posix(), path);
		if (r == 0)
			r = fs_sync_parent(fs_posix(), path);
		if (r != 0 && r != -EEXIST)
			return err_sys(-r, "cannot create '%s'", path);
	}
	return 0;
}

static bool is_missing(const char *dir)
{
	struct stat st;

	return stat(dir, &st) == 0 ? !S_ISDIR(st.st_mode)
				   : errno == ENOENT || errno == ENOTDIR;
}

static bool tries_again(const struct kv_options *o, int r, struct turn *turn)
{
	const char *dir = open_named_dir(o);

	if (!o->server_only)
		return r == KV_ELOCKED && turn_wait(turn);
	if (r != KV_EUNREACHABLE && r != KV_ETIMEOUT)
		return false;
	/* Only libkv waits for a server to create the directory. */
	if (dir != NULL && autostart_is_enabled() && is_missing(dir))
		return false;
	poll(NULL, 0, PAUSE_MS);
	return turn_wait(turn) && clock_monotonic_ms() + 1 < turn->deadline_ms;
}

static int suggest_directory(void)
{
	struct err_saved why;

	err_save(&why);
	dial_drop_advice(&why);
	return err_set(KV_EUNREACHABLE,
		       "%s (use -a for another server, or -d for a store "
		       "directory, or: export KV_DIR=~/data.kv)",
		       why.text);
}

int open_transport(struct transport **out, const struct kv_options *o)
{
	const char *address, *dir;
	struct turn turn;
	int r = named_place(o, &address, &dir);

	if (r != 0)
		return r;
	turn_begin(&turn, dir, !o->read_only && !o->server_only,
		   open_timeout_ms(o));
	do
		r = dir != NULL ? open_dir(out, dir, o, &turn)
				: remote_open(out, address, turn.deadline_ms);
	while (tries_again(o, r, &turn));
	/* Out of turn, to learn who has it. */
	if (r == KV_ELOCKED && dir != NULL && turn.writes)
		r = open_files(out, dir, o);
	turn_end(&turn);
	if (r == KV_ETIMEOUT && o->server_only)
		r = KV_EUNREACHABLE; /* err_text() says more */
	return r == KV_EUNREACHABLE && address == default_address &&
			       err_cause() == CAUSE_NO_SERVER
		       ? suggest_directory()
		       : r;
}

int open_transport_lazily(struct transport **out, const struct kv_options *o)
{
	const char *address, *dir;

	if (named_place(o, &address, &dir) != 0 || dir != NULL ||
	    o->server_only || address == default_address ||
	    strstr(address, ADDRESS_UNIX) != NULL)
		return open_transport(out, o);
	return remote_open(out, address, 0);
}

int open_snapshot(struct transport **out, const char *dir)
{
	const struct embedded_options eo = {.read_only = true,
					    .snapshot = true};
	int r = KV_ELOCKED;

	for (int i = 0; i < SNAPSHOT_TRIES && r == KV_ELOCKED; i++)
		r = embedded_open(out, dir, &eo);
	return r;
}

bool open_finds_store(const struct kv_options *o)
{
	const char *dir = open_named_dir(o);
	char path[PATH_MAX];
	struct transport *t;
	int r;

	if (dir == NULL || (store_needs_upgrade(dir) && access(dir, W_OK) == 0))
		return false;
	r = open_snapshot(&t, dir);
	snprintf(path, sizeof(path), "%s/kv.format", dir);
	/* Its owner admits no readers. Only a server can refuse the caller. */
	if (r == KV_ELOCKED && access(path, F_OK) == 0) {
		r = open_server(&t, dir, o,
				clock_monotonic_ms() + open_timeout_ms(o));
		if (r == KV_EUNREACHABLE)
			return true;
	}
	if (r == 0)
		t->ops->close(t);
	return r == 0;
}

int open_find_server(const struct kv_options *o, char **address)
{
	const char *named, *dir;
	int r = named_place(o, &named, &dir);

	*address = NULL;
	if (r != 0)
		return r;
	if (named == NULL)
		return embedded_find_server(dir, address);
	*address = strdup(named);
	return *address != NULL ? 0
				: err_sys(ENOMEM, "cannot store the address");
}

int open_list_servers(const struct kv_options *o, struct address_list *list)
{
	const char *named, *dir;
	char *address;
	int r = named_place(o, &named, &dir);

	if (r != 0)
		return r;
	if (named != NULL)
		return address_list_parse(list, named);
	r = list_nodes(list, dir);
	if (r != KV_ENOTFOUND)
		return r;
	r = embedded_find_server(dir, &address);
	if (r != 0)
		return r;
	if (address == NULL)
		return err_set(KV_EUNREACHABLE,
			       "no server is running for '%s'; start one: "
			       "kv-serve -b -d '%s'",
			       dir, dir);
	r = list_server(list, address, dir);
	free(address);
	return r;
}

bool open_has_servers(const struct kv_options *o)
{
	struct address_list list;
	int r = open_list_servers(o, &list);

	if (r == 0)
		address_list_release(&list);
	return r != KV_EUNREACHABLE;
}

/* An on-demand server steps aside for a request that is too large for it. */
int open_admit_item(const struct kv_options *o, size_t before)
{
	const char *dir;

	if (before != JSON_LIST_MAX || !open_has_servers(o))
		return 0;
	dir = open_named_dir(o);
	if (dir != NULL && dir_has_flag(dir, DIR_ON_DEMAND))
		return 0;
	return err_set(KV_ETOOBIG,
		       "too many keys for one request: the limit is %u (use "
		       "--chunk)",
		       JSON_LIST_MAX);
}

/* They may run in another directory. */
static char *from_anywhere(const char *path, const char *before)
{
	char *here = path[0] == '/' ? strdup("") : getcwd(NULL, 0);
	char *whole = NULL;

	if (here != NULL && asprintf(&whole, "%s%s%s%s", before, here,
				     here[0] != '\0' ? "/" : "", path) < 0)
		whole = NULL;
	free(here);
	return whole;
}

static const char *socket_path(const char *address)
{
	size_t len = strlen(ADDRESS_UNIX);

	return strncmp(address, ADDRESS_UNIX, len) == 0 ? address + len : NULL;
}

/* Has the value that we gave KV_ADDR or KV_DIR, as opposed to the user. */
#define TOLD_VARIABLE "KV_PASSED_STORE"

static bool is_set_by_user(const char *name)
{
	const char *value = from_environment(name);
	const char *told = getenv(TOLD_VARIABLE);

	return value != NULL && (told == NULL || strcmp(value, told) != 0);
}

int open_tell_others(const struct kv_options *o)
{
	bool is_chosen = is_set_by_user("KV_ADDR") || is_set_by_user("KV_DIR");
	static const struct kv_options inherited;
	const char *address, *dir;
	char *text;
	int r = 0;

	if (is_chosen)
		o = &inherited;
	if (autostart_is_used() && setenv(AUTOSTART_VARIABLE, "1", 1) != 0)
		return err_sys(errno, "cannot set " AUTOSTART_VARIABLE);
	if (named_place(o, &address, &dir) != 0 || address == default_address)
		return 0;
	if (dir != NULL)
		text = from_anywhere(dir, "");
	else if (socket_path(address) != NULL)
		text = from_anywhere(socket_path(address), ADDRESS_UNIX);
	else
		text = strdup(address);
	if (text == NULL ||
	    (is_chosen ? unsetenv(TOLD_VARIABLE)
		       : setenv(TOLD_VARIABLE, text, 1)) != 0 ||
	    setenv(dir != NULL ? "KV_DIR" : "KV_ADDR", text, 1) != 0 ||
	    unsetenv(dir != NULL ? "KV_ADDR" : "KV_DIR") != 0)
		r = err_sys(ENOMEM,
			    "cannot set KV_ADDR or KV_DIR for the command");
	free(text);
	return r;
}

/* Opening a directory that is no store may leave the lock file there. */
static int is_content(const struct dirent *e)
{
	return strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
	       strcmp(e->d_name, "lock") != 0 && !fs_is_volume_entry(e->d_name);
}

bool open_is_new_store(const struct kv_options *o)
{
	const char *dir = open_named_dir(o);
	struct dirent **entries;
	char path[PATH_MAX];
	int n;

	if (dir == NULL)
		return false;
	snprintf(path, sizeof(path), "%s", dir);
	n = scandir(dir, &entries, is_content, NULL);
	if (n < 0)
		return errno == ENOENT && access(dirname(path), W_OK) == 0;
	for (int i = 0; i < n; i++)
		free(entries[i]);
	free(entries);
	return n == 0;
}
