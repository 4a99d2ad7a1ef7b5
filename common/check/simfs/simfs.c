/*
 * simfs.c - the operations of the simulated file system: see simfs.h.
 *
 * Each one is a step: it is counted, shown to the watcher, and met by a fault
 * if one waits for it; then it is done on the nodes; then it is traced.
 */
#include "check/simfs/simfs.h"

#include "check/simfs/simfs_node.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

/* ---- counting, watching, tracing and failing steps ---- */

/* A step under way: what it is, and which faults met it. */
struct simfs_running {
	struct simfs *sim;
	struct simfs_step what;
	size_t written; /* of a pwrite that fails */
	bool flip, cut;
	uint64_t bit;
};

static void step_meet(struct simfs_running *st, struct simfs_pending_fault *p,
		      int *r)
{
	const struct simfs_fault *f = &p->fault;

	if (f->only != 0 && (f->only & SIMFS_ONLY(st->what.op)) == 0)
		return;
	if (f->kind == SIMFS_FLIP &&
	    ((st->what.op != SIMFS_PREAD && st->what.op != SIMFS_MAP) ||
	     st->what.len == 0))
		return;
	p->seen++;
	if (p->seen < f->nth || (p->seen > f->nth && !f->sticky))
		return;
	st->sim->fired++;
	switch (f->kind) {
	case SIMFS_FAIL:
		*r = -f->error;
		st->written = f->written;
		break;
	case SIMFS_FLIP:
		st->flip = true;
		st->bit = f->bit;
		break;
	case SIMFS_CUT:
		st->cut = true;
		break;
	}
}

/* 0, or what the step has to fail with. */
static int simfs_step_begin(struct simfs_running *st, struct simfs *sim,
			    struct simfs_step what)
{
	int r = 0;

	*st = (struct simfs_running){.sim = sim, .what = what};
	if (sim->dead)
		return -EIO;
	st->what.number = ++sim->steps;
	if (sim->hook != NULL)
		sim->hook(sim->hook_arg, sim, &st->what);
	for (size_t i = 0; i < sim->nfaults; i++)
		step_meet(st, &sim->faults[i], &r);
	return r;
}

static void simfs_step_done(struct simfs_running *st, ssize_t result)
{
	struct simfs *sim = st->sim;

	if (sim->tracing) {
		simfs_step_text(&st->what, &sim->trace);
		if (sim->dead)
			buf_append_str(&sim->trace, ": no power");
		else if (result < 0)
			buf_printf(&sim->trace, ": %s", strerror((int)-result));
		buf_append_str(&sim->trace, "\n");
	}
	if (st->cut)
		sim->dead = true;
}

/* returns it */
static int simfs_step_end(struct simfs_running *st, int result)
{
	simfs_step_done(st, result);
	return result;
}

static void sim_unlock(struct fs *fs)
{
	(void)fs;
}

void simfs_share(struct simfs *sim)
{
	static struct fs_ops ops;

	ops = *sim->fs.ops;
	ops.unlock = sim_unlock;
	sim->fs.ops = &ops;
}

void simfs_exhaust_inodes(struct simfs *sim)
{
	sim->inodes = sim->now.n;
}

static uint64_t inodes_left(const struct simfs *sim)
{
	return sim->inodes == 0 ? UINT64_MAX
				: sim->inodes - MIN(sim->inodes, sim->now.n);
}

void simfs_limit(struct simfs *sim, uint64_t bytes)
{
	sim->limit = bytes;
}

void simfs_copy_on_write(struct simfs *sim, enum simfs_cow mode)
{
	sim->cow = mode;
}

uint64_t simfs_steps(const struct simfs *sim)
{
	return sim->steps;
}

void simfs_inject(struct simfs *sim, const struct simfs_fault *fault)
{
	assert(sim->nfaults < SIMFS_FAULTS_MAX);
	sim->faults[sim->nfaults++] =
		(struct simfs_pending_fault){.fault = *fault};
}

void simfs_clear_faults(struct simfs *sim)
{
	sim->nfaults = 0;
}

uint64_t simfs_fired(const struct simfs *sim)
{
	return sim->fired;
}

void simfs_watch(struct simfs *sim, simfs_hook *hook, void *arg)
{
	sim->hook = hook;
	sim->hook_arg = arg;
}

void simfs_step_text(const struct simfs_step *step, struct buf *out)
{
	static const char *const words[SIMFS_NOPS] = {
		[SIMFS_OPEN] = "open",
		[SIMFS_CREATE] = "create",
		[SIMFS_RENAME] = "rename",
		[SIMFS_UNLINK] = "unlink",
		[SIMFS_MKDIR] = "mkdir",
		[SIMFS_SYNC_DIR] = "sync directory",
		[SIMFS_LIST] = "list",
		[SIMFS_IDENTIFY] = "identify",
		[SIMFS_PREAD] = "pread",
		[SIMFS_PWRITE] = "pwrite",
		[SIMFS_SYNC] = "sync",
		[SIMFS_SIZE] = "ask size of",
		[SIMFS_TRUNCATE] = "truncate",
		[SIMFS_ALLOCATE] = "allocate",
		[SIMFS_MAP] = "map",
	};

	buf_printf(out, "op %llu: %s '%s'", (unsigned long long)step->number,
		   words[step->op], step->path);
	if (step->to != NULL)
		buf_printf(out, " to '%s'", step->to);
	if (step->op == SIMFS_PREAD || step->op == SIMFS_PWRITE ||
	    step->op == SIMFS_ALLOCATE)
		buf_printf(out, " %llu+%zu", (unsigned long long)step->off,
			   step->len);
	if (step->op == SIMFS_MAP || step->op == SIMFS_TRUNCATE)
		buf_printf(out, " %zu", step->len);
}

void simfs_trace(struct simfs *sim)
{
	sim->tracing = true;
}

void simfs_trace_text(const struct simfs *sim, size_t lines, struct buf *out)
{
	size_t from = sim->trace.len;

	while (from > 0 && (sim->trace.data[from - 1] != '\n' ||
			    from == sim->trace.len || lines-- > 1))
		from--;
	buf_append(out, sim->trace.data + from, sim->trace.len - from);
}

/*
 * Names in the simulated file system, and which of the changes to them are on
 * disk: see simfs_node.h. These functions take paths as simfs_path_normal()
 * returns them.
 */

/* "/a//b/./c/" is "/a/b/c"; "/" and "." are "". NULL: out of memory. */
char *simfs_path_normal(const char *path)
{
	char *out = malloc(strlen(path) + 1);
	size_t n = 0;

	if (out == NULL)
		return NULL;
	while (*path != '\0') {
		size_t part = strcspn(path, "/");
		if (part > 0 && !(part == 1 && path[0] == '.')) {
			memcpy(out + n, path, part);
			n += part;
		}
		path += part;
		if (*path == '/') {
			path++;
			if (n == 0 || out[n - 1] != '/')
				out[n++] = '/';
		}
	}
	while (n > 0 && out[n - 1] == '/')
		n--;
	out[n] = '\0';
	return out;
}

/* The directory that holds a normal path. */
static char *path_parent(const char *path)
{
	const char *slash = strrchr(path, '/');

	return strndup(path, slash == NULL ? 0 : (size_t)(slash - path));
}

static bool simfs_is_dir(const struct simfs *sim, const char *path)
{
	struct simfs_node *node;

	if (path[0] == '\0')
		return true;
	node = simfs_names_find(&sim->now, path);
	return node != NULL && node->is_dir;
}

void simfs_unref(void *arg, struct simfs_node *node)
{
	struct simfs *sim = arg;

	if (--node->refs > 0)
		return;
	TAILQ_REMOVE(&sim->nodes, node, link);
	simfs_node_free(node);
}

/* The name of node becomes `to` (NULL: none), on disk once dir is synced. */
static int change_name(struct simfs *sim, const char *dir, const char *to,
		       struct simfs_node *node)
{
	struct simfs_change c = {.node = node};
	int r;

	if (!simfs_grow((void **)&sim->changes, sim->nchanges,
			&sim->cap_changes, sizeof(*sim->changes)))
		return -ENOMEM;
	c.dir = strdup(dir);
	c.to = to != NULL ? strdup(to) : NULL;
	r = c.dir == NULL || (to != NULL && c.to == NULL) ? -ENOMEM : 0;
	node->refs++;
	if (r == 0)
		r = simfs_names_place(&sim->now, to, node, simfs_unref, sim);
	if (r != 0) {
		free(c.dir);
		free(c.to);
		simfs_unref(sim, node);
		return r;
	}
	c.number = sim->next_number++;
	sim->changes[sim->nchanges++] = c;
	return 0;
}

static int simfs_dir_add(struct simfs *sim, const char *path, bool dir,
			 struct simfs_node **out)
{
	char *parent = path_parent(path);
	struct simfs_node *node;
	int r;

	if (parent == NULL)
		return -ENOMEM;
	r = !simfs_is_dir(sim, parent) ? -ENOENT
	    : inodes_left(sim) == 0    ? -ENOSPC
				       : 0;
	if (r != 0) {
		free(parent);
		return r;
	}
	node = simfs_node_new(sim->pool, sim->next_number++, dir);
	if (node == NULL) {
		free(parent);
		return -ENOMEM;
	}
	TAILQ_INSERT_TAIL(&sim->nodes, node, link);
	node->refs++; /* so that a failure finds it alive */
	r = change_name(sim, parent, path, node);
	simfs_unref(sim, node);
	free(parent);
	*out = node;
	return r;
}

static int simfs_dir_rename(struct simfs *sim, const char *from, const char *to)
{
	struct simfs_node *node = simfs_names_find(&sim->now, from);
	char *parent;
	int r;

	if (node == NULL)
		return -ENOENT;
	if (node->is_dir || simfs_is_dir(sim, to))
		return -EISDIR; /* nobody needs it, and paths would change */
	if (strcmp(from, to) == 0)
		return 0;
	parent = path_parent(to);
	if (parent == NULL)
		return -ENOMEM;
	r = simfs_is_dir(sim, parent) ? change_name(sim, parent, to, node)
				      : -ENOENT;
	free(parent);
	return r;
}

static int simfs_dir_unlink(struct simfs *sim, const char *path)
{
	struct simfs_node *node = simfs_names_find(&sim->now, path);
	char *parent;
	int r;

	if (node == NULL)
		return path[0] == '\0' ? -EISDIR : -ENOENT;
	if (node->is_dir)
		return -EISDIR;
	parent = path_parent(path);
	if (parent == NULL)
		return -ENOMEM;
	r = change_name(sim, parent, NULL, node);
	free(parent);
	return r;
}

static int simfs_dir_make(struct simfs *sim, const char *path)
{
	struct simfs_node *node;

	if (path[0] == '\0' || simfs_names_find(&sim->now, path) != NULL)
		return -EEXIST;
	return simfs_dir_add(sim, path, true, &node);
}

static void simfs_change_release(struct simfs *sim, struct simfs_change *c)
{
	free(c->dir);
	free(c->to);
	simfs_unref(sim, c->node);
}

/* Puts change i on disk. What happened before to the same file or name has
 * been overtaken: a restart cannot find it any more. */
static int persist_change(struct simfs *sim, size_t i)
{
	struct simfs_change done = sim->changes[i];
	size_t kept = 0;
	int r = simfs_names_place(&sim->disk, done.to, done.node, simfs_unref,
				  sim);

	if (r != 0)
		return r;
	for (size_t j = 0; j < sim->nchanges; j++) {
		struct simfs_change *c = &sim->changes[j];
		bool overtaken = j < i && (c->node == done.node ||
					   (c->to != NULL && done.to != NULL &&
					    strcmp(c->to, done.to) == 0));
		if (overtaken)
			simfs_change_release(sim, c);
		else if (j != i)
			sim->changes[kept++] = *c;
	}
	sim->nchanges = kept;
	simfs_change_release(sim, &done);
	return 0;
}

static int simfs_dir_sync(struct simfs *sim, const char *dir)
{
	size_t i = 0;

	if (!simfs_is_dir(sim, dir))
		return -ENOENT;
	while (i < sim->nchanges) {
		size_t before = sim->nchanges;
		struct simfs_change *c = &sim->changes[i];
		int r;

		if (strcmp(c->dir, dir) != 0) {
			i++;
			continue;
		}
		r = persist_change(sim, i);
		if (r != 0)
			return r;
		/* It and those overtaken, all at or before i, are gone. */
		i = i + 1 - (before - sim->nchanges);
	}
	return 0;
}

/* The part of `path` below `dir` if it lies directly in it, else NULL. */
static const char *entry_in(const char *dir, const char *path)
{
	size_t n = strlen(dir);
	const char *rest;

	if (strncmp(path, dir, n) != 0)
		return NULL;
	rest = path + n;
	if (*rest == '/')
		rest++;
	else if (n > 0)
		return NULL;
	return *rest != '\0' && strchr(rest, '/') == NULL ? rest : NULL;
}

static void simfs_dir_list(const struct simfs *sim, const char *dir,
			   fs_list_fn *fn, void *arg)
{
	for (size_t i = 0; i < sim->now.n; i++) {
		const char *entry = entry_in(dir, sim->now.v[i].path);
		if (entry != NULL)
			fn(arg, entry);
	}
}

static bool takes_room(const struct simfs *sim, const struct simfs_node *node)
{
	bool named = false;

	for (size_t i = 0; i < sim->now.n && !named; i++)
		named = sim->now.v[i].node == node;
	return named || node->maps != 0 || node->opens != 0;
}

/* Bytes that files may still grow by. */
static uint64_t simfs_left(const struct simfs *sim)
{
	const struct simfs_node *node;
	uint64_t used = sim->copied;

	if (sim->limit == 0)
		return UINT64_MAX;
	TAILQ_FOREACH (node, &sim->nodes, link)
		if (takes_room(sim, node))
			used += node->size;
	return used < sim->limit ? sim->limit - used : 0;
}

/* ---- handles ---- */

#define FILE_MAX_DEFAULT (4u << 20)

struct handle {
	struct file file;
	struct simfs *sim;
	struct simfs_node *node;
	bool writable;
	unsigned failures; /* of the node, when it last looked */
	char path[];	   /* for watching */
};

static struct simfs *sim_of(struct fs *fs)
{
	return (struct simfs *)fs; /* its first member */
}

static struct handle *handle_of(struct file *f)
{
	return (struct handle *)f; /* its first member */
}

/* ---- files ---- */

static int file_step_begin(struct simfs_running *st, struct handle *h,
			   enum simfs_op op, uint64_t off, uint64_t len)
{
	return simfs_step_begin(
		st, h->sim,
		(struct simfs_step){
			.op = op, .path = h->path, .off = off, .len = len});
}

static ssize_t sim_pread(struct file *f, void *buf, size_t len, uint64_t off)
{
	struct handle *h = handle_of(f);
	struct simfs_running st;
	size_t n = off < h->node->size ? (size_t)(h->node->size - off) : 0;
	int r;

	if (n > len)
		n = len;
	r = file_step_begin(&st, h, SIMFS_PREAD, off, n);
	if (r != 0)
		return simfs_step_end(&st, r);
	simfs_cache_load(h->node, off, n);
	if (n > 0)
		memcpy(buf, h->node->data + off, n);
	if (st.flip && n > 0)
		((unsigned char *)buf)[st.bit / 8 % n] ^=
			(unsigned char)(1u << st.bit % 8);
	simfs_step_done(&st, (ssize_t)n);
	return (ssize_t)n;
}

/* Charges an overwrite. -ENOSPC: only *fits bytes of it are written. */
static int charge_copy(struct handle *h, size_t len, size_t *fits)
{
	uint64_t left = simfs_left(h->sim);

	if (len <= left) {
		h->sim->copied += len;
		return 0;
	}
	if (h->sim->cow == SIMFS_COW_AT_SYNC) {
		h->node->overdrawn = true;
		return 0;
	}
	*fits = left - left % SIMFS_SECTOR;
	h->sim->copied += *fits;
	return -ENOSPC;
}

static int sim_pwrite(struct file *f, const void *buf, size_t len, uint64_t off)
{
	struct handle *h = handle_of(f);
	struct simfs_running st;
	int r = file_step_begin(&st, h, SIMFS_PWRITE, off, len);

	if (!h->writable)
		return simfs_step_end(&st, -EBADF);
	if (r == 0 && off + len > h->node->size &&
	    off + len - h->node->size > simfs_left(h->sim))
		r = -ENOSPC;
	if (r == 0 && h->sim->cow != SIMFS_IN_PLACE && off < h->node->size)
		r = charge_copy(h, len, &st.written);
	if (r == 0)
		r = simfs_node_write(h->node, buf, len, off);
	else if (st.written > 0 && !h->sim->dead)
		(void)simfs_node_write(
			h->node, buf, st.written < len ? st.written : len, off);
	return simfs_step_end(&st, r);
}

void simfs_before_sync(struct simfs *sim, void (*fn)(void *arg), void *arg)
{
	sim->before_sync = fn;
	sim->before_sync_arg = arg;
}

static int sim_sync(struct file *f)
{
	struct handle *h = handle_of(f);
	void (*before)(void *arg) = h->sim->before_sync;
	struct simfs_running st;
	int r;

	h->sim->before_sync = NULL;
	if (before != NULL)
		before(h->sim->before_sync_arg);
	r = file_step_begin(&st, h, SIMFS_SYNC, 0, 0);
	if (r == 0 && h->node->overdrawn)
		r = -ENOSPC;
	h->node->overdrawn = false;
	if (r == 0) {
		simfs_node_sync(h->node);
	} else if (!h->sim->dead) {
		simfs_node_sync_failed(h->node);
		h->node->failures++;
		h->node->error = r;
	}
	if (r == 0 && h->failures != h->node->failures)
		r = h->node->error;
	h->failures = h->node->failures;
	return simfs_step_end(&st, r);
}

static int sim_size(struct file *f, uint64_t *size)
{
	struct handle *h = handle_of(f);
	struct simfs_running st;
	int r = file_step_begin(&st, h, SIMFS_SIZE, 0, 0);

	if (r == 0)
		*size = h->node->size;
	return simfs_step_end(&st, r);
}

static int sim_truncate(struct file *f, uint64_t size)
{
	struct handle *h = handle_of(f);
	struct simfs_running st;
	int r = file_step_begin(&st, h, SIMFS_TRUNCATE, 0, size);

	if (r == 0)
		r = simfs_node_truncate(h->node, size);
	return simfs_step_end(&st, r);
}

static int sim_allocate(struct file *f, uint64_t off, uint64_t len)
{
	struct handle *h = handle_of(f);
	struct simfs_running st;
	int r = file_step_begin(&st, h, SIMFS_ALLOCATE, off, len);

	if (!h->writable)
		r = -EBADF;
	if (r != 0 || off + len <= h->node->size)
		return simfs_step_end(&st, r);
	r = off + len - h->node->size > simfs_left(h->sim)
		    ? -ENOSPC
		    : simfs_node_extend(h->node, off + len);
	return simfs_step_end(&st, r);
}

static int sim_map(struct file *f, size_t len, const void **out)
{
	struct handle *h = handle_of(f);
	struct simfs_node *node = h->node;
	struct simfs_running st;
	int r = file_step_begin(&st, h, SIMFS_MAP, 0, len);

	if (r == 0 && (len == 0 || len > node->pool->file_max))
		r = -EINVAL;
	if (r != 0)
		return simfs_step_end(&st, r);
	if (st.flip && node->size > 0)
		node->data[st.bit / 8 %
			   (len < node->size ? len : node->size)] ^=
			(char)(1u << st.bit % 8);
	node->refs++;
	node->maps++;
	h->sim->in_use++;
	*out = node->data;
	return simfs_step_end(&st, 0);
}

/* Maps are the file itself, whatever becomes of it. */
static int sim_remap(struct file *f, const void *base, uint64_t off, size_t len)
{
	(void)f;
	(void)base;
	(void)off;
	(void)len;
	return 0;
}

static void sim_unmap(struct file *f, const void *base, size_t len)
{
	struct simfs *sim = handle_of(f)->sim;
	struct simfs_node *node;

	(void)len;
	/* Not h->node: any file may be used to end the map of another. */
	for (node = TAILQ_FIRST(&sim->nodes); node != NULL;
	     node = TAILQ_NEXT(node, link)) {
		if (node->data != base || node->maps == 0)
			continue;
		node->maps--;
		sim->in_use--;
		simfs_unref(sim, node);
		return;
	}
}

static bool sim_is_resident(struct file *f, const void *at, size_t len)
{
	const struct simfs_node *node = handle_of(f)->node;

	return simfs_cache_has(node, (uint64_t)((const char *)at - node->data),
			       len);
}

static void sim_prefetch(struct file *f, const void *at, size_t len)
{
	struct handle *h = handle_of(f);
	uint64_t pages = simfs_cache_load(
		h->node, (uint64_t)((const char *)at - h->node->data), len);

	h->sim->prefetched += pages;
	h->sim->requests += pages > 0;
}

static void sim_close(struct file *f)
{
	struct handle *h = handle_of(f);

	h->sim->in_use--;
	h->node->opens--;
	simfs_unref(h->sim, h->node);
	free(h);
}

static struct file *hold(struct handle *h)
{
	h->failures = h->node->failures;
	h->node->refs++;
	h->node->opens++;
	h->sim->in_use++;
	return &h->file;
}

static int sim_open_again(struct file *f, struct file **out)
{
	struct handle *h = handle_of(f), *copy = NULL;
	size_t size = sizeof(*h) + strlen(h->path) + 1;
	struct simfs_running st;
	int r = file_step_begin(&st, h, SIMFS_OPEN, 0, 0);

	if (r == 0 && (copy = malloc(size)) == NULL)
		r = -ENOMEM;
	if (copy != NULL) {
		memcpy(copy, h, size);
		*out = hold(copy);
	}
	return simfs_step_end(&st, r);
}

static const struct file_ops sim_file_ops = {
	.pread = sim_pread,
	.pwrite = sim_pwrite,
	.sync = sim_sync,
	.size = sim_size,
	.truncate = sim_truncate,
	.allocate = sim_allocate,
	.map = sim_map,
	.remap = sim_remap,
	.unmap = sim_unmap,
	.is_resident = sim_is_resident,
	.prefetch = sim_prefetch,
	.open_again = sim_open_again,
	.close = sim_close,
};

/* ---- names ---- */

static int open_node(struct simfs *sim, const char *path, int flags,
		     struct file **out)
{
	struct simfs_node *node = simfs_names_find(&sim->now, path);
	struct handle *h;
	int r = 0;

	if (flags & FS_CREATE)
		r = node != NULL || path[0] == '\0' ? -EEXIST : 0;
	else if (node == NULL)
		r = path[0] == '\0' ? -EISDIR : -ENOENT;
	else if (node->is_dir)
		r = -EISDIR;
	if (r != 0)
		return r;
	h = malloc(sizeof(*h) + strlen(path) + 1);
	if (h == NULL)
		return -ENOMEM;
	if (flags & FS_CREATE)
		r = simfs_dir_add(sim, path, false, &node);
	if (r != 0) {
		free(h);
		return r;
	}
	h->file.ops = &sim_file_ops;
	h->sim = sim;
	h->node = node;
	h->writable = (flags & FS_WRITE) != 0;
	memcpy(h->path, path, strlen(path) + 1);
	*out = hold(h);
	return 0;
}

static int sim_open(struct fs *fs, const char *name, int flags,
		    struct file **out)
{
	struct simfs *sim = sim_of(fs);
	char *path = simfs_path_normal(name);
	struct simfs_running st;
	int r;

	if (path == NULL)
		return -ENOMEM;
	r = simfs_step_begin(&st, sim,
			     (struct simfs_step){.op = flags & FS_CREATE
							       ? SIMFS_CREATE
							       : SIMFS_OPEN,
						 .path = path});
	if (r == 0)
		r = open_node(sim, path, flags, out);
	r = simfs_step_end(&st, r);
	free(path);
	return r;
}

static int sim_rename(struct fs *fs, const char *from_name, const char *to_name)
{
	struct simfs *sim = sim_of(fs);
	char *from = simfs_path_normal(from_name);
	char *to = simfs_path_normal(to_name);
	struct simfs_running st;
	int r = -ENOMEM;

	if (from != NULL && to != NULL) {
		r = simfs_step_begin(&st, sim,
				     (struct simfs_step){.op = SIMFS_RENAME,
							 .path = from,
							 .to = to});
		if (r == 0)
			r = simfs_dir_rename(sim, from, to);
		r = simfs_step_end(&st, r);
	}
	free(from);
	free(to);
	return r;
}

/* unlink, mkdir and sync_dir differ in what is done between the steps. */
static int sim_on_path(struct fs *fs, const char *name, enum simfs_op op)
{
	struct simfs *sim = sim_of(fs);
	char *path = simfs_path_normal(name);
	struct simfs_running st;
	int r;

	if (path == NULL)
		return -ENOMEM;
	r = simfs_step_begin(&st, sim,
			     (struct simfs_step){.op = op, .path = path});
	if (op == SIMFS_SYNC_DIR && r == 0)
		r = simfs_dir_sync(sim, path);
	else if (op == SIMFS_UNLINK && r == 0)
		r = simfs_dir_unlink(sim, path);
	else if (op == SIMFS_MKDIR && r == 0)
		r = simfs_dir_make(sim, path);
	r = simfs_step_end(&st, r);
	free(path);
	return r;
}

static int sim_unlink(struct fs *fs, const char *path)
{
	return sim_on_path(fs, path, SIMFS_UNLINK);
}

static int sim_mkdir(struct fs *fs, const char *path)
{
	return sim_on_path(fs, path, SIMFS_MKDIR);
}

static int sim_sync_dir(struct fs *fs, const char *path)
{
	return sim_on_path(fs, path, SIMFS_SYNC_DIR);
}

static uint64_t sim_room(struct fs *fs, const char *path)
{
	(void)path;
	return inodes_left(sim_of(fs)) != 0 ? simfs_left(sim_of(fs)) : 0;
}

static uint64_t sim_free_inodes(struct fs *fs, const char *)
{
	return inodes_left(sim_of(fs));
}

static bool sim_copies_on_write(struct fs *fs, const char *dir)
{
	(void)dir;
	return sim_of(fs)->cow != SIMFS_IN_PLACE;
}

static int sim_list(struct fs *fs, const char *name, fs_list_fn *fn, void *arg)
{
	struct simfs *sim = sim_of(fs);
	char *dir = simfs_path_normal(name);
	struct simfs_running st;
	int r;

	if (dir == NULL)
		return -ENOMEM;
	r = simfs_step_begin(
		&st, sim, (struct simfs_step){.op = SIMFS_LIST, .path = dir});
	if (r == 0 && !simfs_is_dir(sim, dir))
		r = -ENOENT;
	if (r == 0)
		simfs_dir_list(sim, dir, fn, arg);
	r = simfs_step_end(&st, r);
	free(dir);
	return r;
}

/* An inode number is free for the next file at once, as on a real disk; what
 * tells them apart is when they were made. */
static int identify(const struct simfs *sim, const char *path,
		    struct fs_identity *out)
{
	const struct simfs_node *node = simfs_names_find(&sim->now, path);

	if (node == NULL && path[0] != '\0')
		return -ENOENT;
	*out = (struct fs_identity){
		.inode = 1,
		.made_ns = node != NULL ? node->number + 2 : 1,
	};
	return 0;
}

static int sim_identify(struct fs *fs, const char *name,
			struct fs_identity *out)
{
	struct simfs *sim = sim_of(fs);
	char *path = simfs_path_normal(name);
	struct simfs_running st;
	int r;

	if (path == NULL)
		return -ENOMEM;
	r = simfs_step_begin(
		&st, sim,
		(struct simfs_step){.op = SIMFS_IDENTIFY, .path = path});
	if (r == 0)
		r = identify(sim, path, out);
	r = simfs_step_end(&st, r);
	free(path);
	return r;
}

/* ---- the whole ---- */

struct simfs *simfs_new_in(struct simfs_pool *pool)
{
	static const struct fs_ops ops = {
		.open = sim_open,
		.rename = sim_rename,
		.unlink = sim_unlink,
		.mkdir = sim_mkdir,
		.sync_dir = sim_sync_dir,
		.list = sim_list,
		.room = sim_room,
		.free_inodes = sim_free_inodes,
		.identify = sim_identify,
		.copies_on_write = sim_copies_on_write,
	};
	struct simfs *sim = calloc(1, sizeof(*sim));

	if (sim == NULL)
		return NULL;
	sim->fs.ops = &ops;
	sim->pool = pool;
	pool->refs++;
	TAILQ_INIT(&sim->nodes);
	buf_init(&sim->trace);
	return sim;
}

struct simfs *simfs_new(size_t file_max)
{
	struct simfs_pool *pool =
		simfs_pool_new(file_max ? file_max : FILE_MAX_DEFAULT);
	struct simfs *sim;

	if (pool == NULL)
		return NULL;
	sim = simfs_new_in(pool);
	simfs_pool_unref(pool);
	return sim;
}

void simfs_free(struct simfs *sim)
{
	if (sim == NULL)
		return;
	simfs_cache_forget(sim);
	for (size_t i = 0; i < sim->nchanges; i++)
		simfs_change_release(sim, &sim->changes[i]);
	free(sim->changes);
	simfs_names_release(&sim->now, simfs_unref, sim);
	simfs_names_release(&sim->disk, simfs_unref, sim);
	buf_release(&sim->trace);
	simfs_pool_unref(sim->pool);
	free(sim);
}

struct fs *simfs_fs(struct simfs *sim)
{
	return &sim->fs;
}

size_t simfs_in_use(const struct simfs *sim)
{
	return sim->in_use;
}
