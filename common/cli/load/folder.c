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
	struct buf value;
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
	if (w->roots[0] != NULL)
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
	if (e->fts_statp->st_size <= KV_VALUE_MAX) {
		int fd = open(e->fts_path,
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
	return r != 0 ? r : 1;
}

static int next_file(struct source *s, void *state, struct change *out)
{
	struct folder_walk *w = state;
	int r = w->tree == NULL ? begin(s, w) : 0;
	FTSENT *e;

	if (r != 0)
		return r;
	for (errno = 0; (e = fts_read(w->tree)) != NULL; errno = 0) {
		if (e->fts_info == FTS_F)
			return read_file(s, w, e, out);
		if (e->fts_info == FTS_DNR || e->fts_info == FTS_ERR ||
		    e->fts_info == FTS_NS)
			return err_sys(e->fts_errno, "cannot read %s",
				       name_of(w, e));
		if (e->fts_info != FTS_D || !is_store(e))
			continue;
		if (e->fts_level == FTS_ROOTLEVEL)
			return err_set(
				KV_EUSAGE,
				"%s is a store: copy it with kv-get --dump",
				name_of(w, e));
		fts_set(w->tree, e, FTS_SKIP);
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

const struct format format_folder = {sizeof(struct folder_walk), next_file,
				     release};
