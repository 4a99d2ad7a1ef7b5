/*
 * kv-cache - print a command's stored output, or run it and store that.
 *
 * A hit only reads. A miss takes a lock and looks again, so callers that come
 * at once run the command once. The lock fences the write, so the server
 * refuses output that a deletion has made stale (ops/fill.h). In Ceph that
 * needs a hash tag. Without one, a late writer finds the key set instead.
 */
#include "base/arena.h"
#include "cli/lock/holder.h"
#include "cli/program.h"
#include "client/client.h"
#include "client/open.h"
#include "txn/lock_name.h"

#define USAGE                                                                  \
	"usage: kv-cache [options] KEY COMMAND [ARGUMENT...]\n"                \
	"\n"                                                                   \
	"Prints the value of KEY. If there is none, runs COMMAND, prints its " \
	"output,\n"                                                            \
	"and stores that if COMMAND exits 0. Options come before KEY.\n"       \
	"\nExample:\n"                                                         \
	"  $ kv-cache --ttl 1h packages ls /usr/share/doc\n"

struct cache {
	struct holder holder; /* first, for fill() */
	struct slice key;
	char lock_name[FILL_KEY_MAX + sizeof(FILL_SUFFIX)];
	bool is_damaged; /* the key's value */
	bool is_fenced;
	uint64_t ttl_ms;
	struct slice output; /* in one of these: */
	struct arena memory;
	struct capture *capture;
};

/* KV_ENOTFOUND: a miss. A damaged value is one, and is replaced. */
static int look_up(struct cache *cache, kv *db)
{
	struct item item;
	int r = client_get_string(db, cache->key, &cache->memory, &item);

	cache->is_damaged = r == KV_EDAMAGED;
	if (r == KV_EDAMAGED || (r == 0 && !item.found))
		return KV_ENOTFOUND;
	if (r == 0)
		cache->output = item.value;
	return r;
}

/* A directory that cannot be read may be a store once it is created. */
static int look_first(struct cache *cache)
{
	struct kv_options where = cache->holder.where;
	kv *db = NULL;
	int r;

	where.server_only = false;
	where.read_only = true;
	r = client_open_lazily(&db, &where);
	if (r != 0)
		return open_named_dir(&where) != NULL ? KV_ENOTFOUND : r;
	r = look_up(cache, db);
	if (r == KV_ENOTFOUND) {
		r = lock_refuse_masterless(db, "kv-cache");
		r = r != 0 ? r : KV_ENOTFOUND;
	}
	kv_close(db);
	return r;
}

static int store(const struct cache *cache, kv *db)
{
	struct change change = {
		.key = cache->key,
		.condition = cache->is_damaged ? KV_ALWAYS : KV_IF_ABSENT,
		.value = cache->output.len != 0 ? cache->output : slice_str(""),
		.expires_ms = client_expiry(cache->ttl_ms)};
	struct request req = {.op = OP_SET, .changes = &change, .nchanges = 1};
	struct err_saved why;
	int r;

	if (cache->is_fenced) {
		req.lock = cache->holder.lock.name;
		req.token = cache->holder.lock.token;
	}
	r = lock_insist(db, &req);
	if (r == 0 || r == KV_ECONDITION)
		return 0;
	err_save(&why);
	return err_set(r, "the output was not stored: %s", why.text);
}

/* *status is that of the command. */
static int run(struct cache *cache, kv *db, const struct guard *guard,
	       struct command *command, int *status)
{
	const struct holder *h = &cache->holder;
	bool is_too_long = false, broken;
	bool is_in_ceph = false;
	int r = client_is_in_ceph(db, &is_in_ceph);

	if (r == 0)
		r = capture_new(&cache->capture, CAPTURE_HOLD, KV_VALUE_MAX,
				NULL);
	if (r != 0)
		return r;
	cache->is_fenced = !is_in_ceph || key_has_braces(h->lock.name);
	command->capture = cache->capture;
	*status = run_command(command, db, &h->where, &h->lock, guard);
	if (!capture_is_done(cache->capture))
		return 0;
	cache->output =
		capture_kept(cache->capture, STDOUT_FILENO, &is_too_long);
	r = capture_result(cache->capture, &broken);
	if (broken)
		*status = 128 + SIGPIPE;
	if (*status == 0 && command->asked != 0)
		*status =
			128 + command->asked; /* its output may be cut short */
	if (r != 0 || *status != 0)
		return broken ? 0 : r;
	return is_too_long ? err_set(KV_ETOOBIG,
				     "the output was not stored: the limit is "
				     "%u MiB",
				     KV_VALUE_MAX >> 20)
			   : store(cache, db);
}

static int fill(struct holder *h, kv *db, const struct guard *guard,
		struct command *command)
{
	struct cache *cache = (struct cache *)h;
	int status = 0, r = look_up(cache, db);

	if (r == KV_ENOTFOUND)
		r = run(cache, db, guard, command, &status);
	if (r == 0)
		return status;
	program_complain();
	return err_exit_status(r);
}

static int take_operands(struct cache *cache, const struct options *o)
{
	struct holder *h = &cache->holder;
	char **rest = o->operands + 1;

	if (o->noperands == 0)
		return err_set(KV_EUSAGE, "missing KEY");
	rest += *rest != NULL && strcmp(*rest, "--") == 0;
	if (*rest == NULL)
		return err_set(KV_EUSAGE, "missing COMMAND");
	if (**rest == '-')
		return err_set(KV_EUSAGE,
			       "'%s' is not a command: options come before KEY",
			       *rest);
	h->argv = rest;
	cache->key = slice_str(o->operands[0]);
	(void)snprintf(cache->lock_name, sizeof(cache->lock_name),
		       "%.*s" FILL_SUFFIX, (int)FILL_KEY_MAX, o->operands[0]);
	h->lock.name = slice_str(cache->lock_name);
	return client_check_key(cache->key);
}

int main(int argc, char **argv)
{
	struct options o = {.usage = USAGE, .stops = true};
	struct cache cache = {0};
	const struct option_row rows[] = {
		{"ttl", 'x', "SECONDS",
		 "the stored output expires after this time",
		 .number = &cache.ttl_ms, .unit = OPTION_SECONDS, .min = 1},
		{0},
	};
	struct holder *h = &cache.holder;
	int r, status = 0, ended;
	struct out out;

	program_begin();
	holder_init(h, argv);
	h->use = fill;
	h->quiet = h->keeps_env = true;
	options_add(&o, rows, NULL);
	options_add_client(&o, &h->where,
			   "store directory; a server starts on demand");
	options_parse(&o, argc, argv);
	r = take_operands(&cache, &o);
	if (r != 0)
		return program_fail(r);
	r = look_first(&cache);
	if (r == KV_ENOTFOUND) {
		status = holder_run(h);
		r = 0;
	}
	/* The lock is free by now, so a slow reader holds up nobody. */
	out_init(&out, STDOUT_FILENO, "standard output");
	if (r == 0)
		r = out_put(&out, cache.output.data, cache.output.len);
	ended = program_end(&out, r);
	capture_free(cache.capture);
	arena_release(&cache.memory);
	return status != 0 ? status : ended;
}
