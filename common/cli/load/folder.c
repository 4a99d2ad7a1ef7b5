/*
 * folder.c - see folder.h.
 */
#include "cli/load/folder.h"

#include "base/input.h"
#include "txn/request.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

struct folder_walk {
	FTS *tree;
	char *roots[2];
	size_t root_len; /* with its slash */
	char real_root[PATH_MAX];
	char target[PATH_MAX]; /* of the last link that was followed */
	struct buf value;
	bool only_measures; /* a value has a length, but no bytes */
	char name[KEY_TEXT_MAX + 2];
};

static bool has_file(const FTSENT *dir, const char *name)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", dir->fts_path, name);
	return access(path, F_OK) == 0;
}

/* A store is known by its files, since a server's may be here under any name.
 * The directory of a local cluster also has its secret. */
static bool is_store(const FTSENT *dir)
{
	return has_file(dir, "kv.format") ||
	       (has_file(dir, "secret") && has_file(dir, "n1/kv.format"));
}

/* Kubernetes mounts a ConfigMap as links that lead through "..data" to a
 * directory such as "..2027_01_09". */
static bool is_mount_detail(const FTSENT *e)
{
	char path[PATH_MAX];
	struct stat st;

	if (e->fts_level == FTS_ROOTLEVEL || strncmp(e->fts_name, "..", 2) != 0)
		return false;
	snprintf(path, sizeof(path), "%.*s..data",
		 e->fts_pathlen - e->fts_namelen, e->fts_path);
	return lstat(path, &st) == 0 && S_ISLNK(st.st_mode);
}

static int by_name(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

static int begin(struct source *s, struct folder_walk *w)
{
	const char *path = s->options->folder;
	size_t len = strlen(path);

	while (len > 1 && path[len - 1] == '/')
		len--;
	w->roots[0] = strndup(path, len);
	w->root_len = len + (path[len - 1] != '/');
	if (w->roots[0] != NULL && realpath(path, w->real_root) != NULL)
		w->tree = fts_open(w->roots,
				   FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR,
				   by_name);
	return w->tree != NULL ? 0
			       : err_sys(errno, "cannot read %s", s->in.name);
}

static const char *name_of(struct folder_walk *w, const FTSENT *e)
{
	char text[KEY_TEXT_MAX];
	size_t cut = e->fts_pathlen > KEY_TEXT_SHOWN
			     ? e->fts_pathlen - KEY_TEXT_SHOWN + 3
			     : 0;

	while (cut != 0 && (e->fts_path[cut] & 0xc0) == 0x80)
		cut++;
	snprintf(w->name, sizeof(w->name), "'%s%.*s'", cut != 0 ? "..." : "",
		 KEY_TEXT_MAX - 5,
		 key_text(slice_str(e->fts_path + cut), text));
	return w->name;
}

/* 1, or an error. */
static int read_file(struct source *s, struct folder_walk *w, const FTSENT *e,
		     struct change *out)
{
	int r = 0;

	s->in.name = name_of(w, e);
	buf_clear(&w->value);
	if (e->fts_statp->st_size <= KV_VALUE_MAX && !w->only_measures) {
		int fd = open(e->fts_pointer != NULL ? w->target : e->fts_path,
			      O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

		if (fd < 0)
			return err_sys(errno, "cannot open %s", w->name);
		r = input_read_all(fd, w->name, KV_VALUE_MAX, &w->value);
		close(fd);
	}
	if (e->fts_statp->st_size > KV_VALUE_MAX || w->value.len > KV_VALUE_MAX)
		return err_set(
			KV_EDATA,
			"%s is too large for a value: the limit is %u MiB",
			w->name, KV_VALUE_MAX >> 20);
	*out = (struct change){.key = slice_str(e->fts_path + w->root_len),
			       .value = buf_slice(&w->value)};
	if (w->only_measures)
		out->value = slice_of(NULL, (size_t)e->fts_statp->st_size);
	return r != 0 ? r : 1;
}

/* For a link that cannot be followed. 0 if it is to be skipped. */
static int refuse_link(const struct source *s, struct folder_walk *w,
		       const FTSENT *e, const char *why)
{
	return s->options->links != LINKS_INSIDE
		       ? 0
		       : err_set(KV_EDATA,
				 "the symbolic link %s %s: give --links skip "
				 "to "
				 "leave out all links, or --links follow to "
				 "follow all that lead to a file or folder",
				 name_of(w, e), why);
}

static bool is_inside(const char *path, const char *dir)
{
	size_t len = strlen(dir);

	return strncmp(path, dir, len) == 0 &&
	       (path[len] == '/' || path[len] == '\0' || dir[len - 1] == '/');
}

/* The walk returns the entry again, as what it leads to. */
static int follow_link(const struct source *s, struct folder_walk *w, FTSENT *e)
{
	if (s->options->links == LINKS_SKIP)
		return 0;
	if (realpath(e->fts_path, w->target) == NULL) {
		if (errno != ENOENT && errno != ENOTDIR && errno != ELOOP)
			return err_sys(errno, "cannot follow %s",
				       name_of(w, e));
		return refuse_link(s, w, e,
				   errno == ELOOP ? "is a loop"
						  : "leads nowhere");
	}
	if (s->options->links == LINKS_INSIDE &&
	    !is_inside(w->target, w->real_root))
		return refuse_link(s, w, e, "leads out of the folder");
	e->fts_pointer = w->target;
	(void)fts_set(w->tree, e, FTS_FOLLOW);
	return 0;
}

static int enter_directory(struct folder_walk *w, FTSENT *e)
{
	if (!is_store(e))
		return 0;
	if (e->fts_level == FTS_ROOTLEVEL)
		return err_set(KV_EUSAGE,
			       "%s is a store: copy it with kv-get --dump",
			       name_of(w, e));
	(void)fts_set(w->tree, e, FTS_SKIP);
	return 0;
}

/* 1 with a record, 0 to go on, or an error. */
static int visit(struct source *s, struct folder_walk *w, FTSENT *e,
		 struct change *out)
{
	if (is_mount_detail(e)) {
		(void)fts_set(w->tree, e, FTS_SKIP);
		return 0;
	}
	switch (e->fts_info) {
	case FTS_F:
		return read_file(s, w, e, out);
	case FTS_D:
		return enter_directory(w, e);
	case FTS_SL:
		return follow_link(s, w, e);
	case FTS_SLNONE:
		return refuse_link(s, w, e, "leads nowhere");
	case FTS_DC:
		return refuse_link(s, w, e, "is a loop");
	case FTS_DNR:
	case FTS_ERR:
	case FTS_NS:
		return err_sys(e->fts_errno, "cannot read %s", name_of(w, e));
	default:
		return 0;
	}
}

static int next_file(struct source *s, void *state, struct change *out)
{
	struct folder_walk *w = state;
	int r = w->tree == NULL ? begin(s, w) : 0;
	FTSENT *e;

	if (r != 0)
		return r;
	for (errno = 0; (e = fts_read(w->tree)) != NULL; errno = 0) {
		r = visit(s, w, e, out);
		if (r != 0)
			return r;
	}
	return errno != 0 ? err_sys(errno, "cannot read '%s'", w->roots[0]) : 0;
}

static void release(void *state)
{
	struct folder_walk *w = state;

	if (w->tree != NULL)
		fts_close(w->tree);
	free(w->roots[0]);
	buf_release(&w->value);
}

int folder_measure(const struct reader_options *o, struct write_size *size)
{
	struct folder_walk walk = {.only_measures = true};
	struct source source = {.options = o, .in.name = o->folder};
	struct change c;
	int r = 0;

	while (r == 0 && next_file(&source, &walk, &c) == 1)
		r = write_size_add(size, &c);
	release(&walk);
	return r;
}

const struct format format_folder = {sizeof(struct folder_walk), next_file,
				     release};
