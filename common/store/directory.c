/*
 * directory.c - the directory itself: made, recognised, or refused.
 *
 * kv.format names the format version and the store's id, the newest manifest
 * that was there when it was written (manifest.h), and of a replicated log
 * where it begins, or that its keys are registers. It is made with the store,
 * written once more when the first segment is there, and checked ever after. A
 * directory without one becomes a store only if nothing is in it that is not
 * ours or the volume's, or if it was a node's.
 */
#include "store/secondary.h"
#include "store/store_internal.h"

#include <bsd/stdlib.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#define FORMAT_TEXT "kv-store %u\nid %016llx\nmanifest %llu\n"
#define FORMAT_LOG "log %llu %llu\n"
#define FORMAT_REGISTERS "registers\n"
#define FRONT_END_MARK "kv.rados"

char *directory_path(const char *dir, const char *name)
{
	char *path;

	return asprintf(&path, "%s/%s", dir, name) < 0 ? NULL : path;
}

int directory_open(struct fs *fs, const char *dir, const char *name, int flags,
		   struct file **out)
{
	char *path = directory_path(dir, name);
	int r = path != NULL ? fs_open(fs, path, flags, out) : -ENOMEM;

	free(path);
	return r;
}

int directory_read(struct fs *fs, const char *dir, const char *name, void *to,
		   size_t size)
{
	char *path = directory_path(dir, name);
	ssize_t n = path != NULL ? fs_read(fs, path, to, size) : -ENOMEM;

	free(path);
	return n < 0 ? (int)n : 0;
}

int directory_stat(struct fs *fs, const char *dir, const char *name,
		   struct fs_identity *id)
{
	char *path = directory_path(dir, name);
	int r = path != NULL ? fs_identify(fs, path, id) : -ENOMEM;

	free(path);
	return r;
}

static void add_name(void *names, const char *name)
{
	buf_append(names, name, strlen(name) + 1);
}

int directory_list(struct fs *fs, const char *dir, struct buf *names)
{
	int r = fs_list(fs, dir, add_name, names);

	return buf_failed(names) ? -ENOMEM : r;
}

int directory_replace(struct fs *fs, const char *dir, const char *name,
		      const char *bytes, size_t size)
{
	char *path = directory_path(dir, name);
	int r = path != NULL ? fs_replace(fs, dir, path, bytes, size) : -ENOMEM;

	free(path);
	return r;
}

int directory_unlink(struct fs *fs, const char *dir, const char *name)
{
	char *path = directory_path(dir, name);
	int r = path != NULL ? fs_unlink(fs, path) : -ENOMEM;

	free(path);
	return r;
}

int directory_move(struct fs *fs, const char *dir, const char *to,
		   const char *name)
{
	char *old = directory_path(dir, name), *new = directory_path(to, name);
	int r = old != NULL && new != NULL ? fs_rename(fs, old, new) : -ENOMEM;

	free(old);
	free(new);
	return r == -ENOENT ? 0 : r;
}

bool numbered_name_parse(const char *name, const char *prefix, uint64_t *n)
{
	if (strncmp(name, prefix, strlen(prefix)) != 0)
		return false;
	name += strlen(prefix);
	*n = strtoull(name, NULL, 16);
	return strspn(name, "0123456789abcdef") == FLOOR_DIGITS &&
	       name[FLOOR_DIGITS] == '\0';
}

bool expiry_floor_parse(const char *name, uint64_t *ms)
{
	return numbered_name_parse(name, FLOOR_PREFIX, ms);
}

bool store_owns_file(const char *name)
{
	static const char *const own[] = {"kv.format",	   STORE_MARK,
					  IMPORT_MARKER,   STORE_SEARCH_FILE,
					  STORE_LIVE_FILE, STORE_SCRUB_FILE,
					  SALVAGE_MARKER};
	char whole[SEGMENT_NAME_MAX];
	enum segment_file kind;
	size_t len = strlen(name);
	uint64_t n;

	if (len > 4 && strcmp(name + len - 4, ".tmp") == 0)
		len -= 4;
	if (len >= sizeof(whole))
		return false;
	memcpy(whole, name, len);
	whole[len] = '\0';
	for (size_t i = 0; i < countof(own); i++)
		if (strcmp(whole, own[i]) == 0)
			return true;
	for (unsigned i = 0; i < COPY_KINDS; i++)
		if (strcmp(whole, copy_names[i]) == 0)
			return true;
	return segment_name_parse(whole, &n, &kind) ||
	       ballast_owns_file(whole) || spare_name_parse(whole, &n) ||
	       expiry_floor_parse(whole, &n) ||
	       numbered_name_parse(whole, BACKUP_PREFIX, &n) ||
	       numbered_name_parse(whole, READERS_PREFIX, &n) ||
	       numbered_name_parse(whole, COMPACTED_PREFIX, &n) ||
	       numbered_name_parse(whole, COMMITTED_PREFIX, &n) ||
	       numbered_name_parse(whole, REMOVED_PREFIX, &n) ||
	       numbered_name_parse(whole, SURVEY_PREFIX, &n) ||
	       numbered_name_parse(whole, STORE_SEARCH_PREFIX, &n);
}

struct contents {
	char other[NAME_MAX + 1]; /* the first foreign name, in byte order */
	bool is_front_end;
	bool was_node; /* its store was moved away: it may have others */
	bool has_members, has_quarantine; /* both: a masterless node's */
};

/* What opening a store, and serving one, may leave behind before kv.format; and
 * what a node has besides its store, which may be there before it. Segments
 * without kv.format are damage, not somebody else's. */
static void look_at(void *arg, const char *name)
{
	static const char *const beside[] = {
		"lock",		  STORE_SOCKET,
		"kv-serve.pid",	  "kv-serve.log",
		"secret",	  "kv.raft.tmp",
		IMPORT_DIR,	  "members",
		"kv.raft.stamp",  "kv.raft.stamp.tmp",
		"kv.pulse.stamp", "kv.pulse.stamp.tmp",
		"secret.alt"};
	struct contents *c = arg;

	c->has_members = c->has_members || strcmp(name, "members") == 0;
	c->has_quarantine =
		c->has_quarantine || fnmatch("damaged-[1-9]*", name, 0) == 0;
	c->was_node = c->was_node || (c->has_members && c->has_quarantine) ||
		      strcmp(name, "kv.raft") == 0 ||
		      strcmp(name, "kv.pulse") == 0;
	c->is_front_end = c->is_front_end || strcmp(name, FRONT_END_MARK) == 0;
	for (size_t i = 0; i < countof(beside); i++)
		if (strcmp(name, beside[i]) == 0)
			return;
	if (store_owns_file(name) || strncmp(name, "damaged-", 8) == 0 ||
	    fs_is_volume_entry(name))
		return;
	if (c->other[0] == '\0' || strcmp(name, c->other) < 0)
		snprintf(c->other, sizeof(c->other), "%s", name);
}

int directory_prepare(struct fs *fs, const char *dir,
		      const struct store_options *options)
{
	struct contents c = {0};
	struct fs_identity format;
	char shown[KEY_TEXT_MAX];
	int r = directory_stat(fs, dir, "kv.format", &format);

	if (r == -ENOMEM)
		return err_sys(-r, "cannot open '%s'", dir);
	if (r == 0 && options->front_end)
		return err_set(KV_EUSAGE,
			       "'%s' contains a store; a Ceph front end needs "
			       "its own directory",
			       dir);
	if (r == 0) /* as nearly always */
		return 0;
	r = options->create && role_duties(options->role)->writes
		    ? fs_mkdir(fs, dir)
		    : 0;
	if (r == -ENOENT)
		return err_set(
			KV_EIO,
			"cannot create '%s': %s" STORE_HOW_TO_CREATE_PARENTS,
			dir, strerror(-r));
	if (r != 0 && r != -EEXIST)
		return err_sys(-r, "cannot create '%s'", dir);
	r = fs_list(fs, dir, look_at, &c);
	if (r == -ENOENT || r == -ENOTDIR)
		return err_set(KV_EUNREACHABLE,
			       "'%s' is not a store: no such "
			       "directory%s",
			       dir, r == -ENOENT ? STORE_HOW_TO_CREATE : "");
	if (r != 0)
		return err_sys(-r, "cannot read '%s'", dir);
	if (c.is_front_end && options->front_end)
		return 0;
	if (c.is_front_end)
		return err_set(KV_EUNREACHABLE,
			       "the keys of '%s' are in Ceph: serve it with "
			       "'kv-serve --rados POOL'",
			       dir);
	if (!c.was_node && c.other[0] != '\0')
		return err_set(KV_EUNREACHABLE,
			       "'%s' is not a store and contains other files, "
			       "such as '%s'; use an empty directory",
			       dir, key_text(slice_str(c.other), shown));
	if (options->front_end)
		r = directory_replace(fs, dir, FRONT_END_MARK, "", 0);
	return r == 0 ? 0 : err_sys(-r, "cannot write in '%s'", dir);
}

size_t directory_format(const struct identity *id, uint64_t manifest,
			char text[FORMAT_TEXT_MAX])
{
	size_t size = FORMAT_TEXT_MAX;
	unsigned format =
		id->noted_format != 0 ? id->noted_format : FORMAT_DEFAULT;
	uint64_t sum = segment_seed(segment_seed(id->id, format), manifest);
	int n = snprintf(text, size, FORMAT_TEXT, format,
			 (unsigned long long)id->id,
			 (unsigned long long)manifest);

	if (id->replicated) {
		sum = segment_seed(segment_seed(sum, id->base_index),
				   id->base_term);
		n += snprintf(text + n, size - (size_t)n, FORMAT_LOG,
			      (unsigned long long)id->base_index,
			      (unsigned long long)id->base_term);
	}
	if (id->registers) {
		sum = segment_seed(sum, 1);
		n += snprintf(text + n, size - (size_t)n, FORMAT_REGISTERS);
	}
	n += snprintf(text + n, size - (size_t)n, "sum %016llx\n",
		      (unsigned long long)sum);
	return (size_t)n;
}

static int format_create(struct store *s, const char *path)
{
	char text[FORMAT_TEXT_MAX];
	size_t n;
	int r;

	arc4random_buf(&s->ident.id, sizeof(s->ident.id));
	s->ident.replicated = s->options.replicated;
	s->ident.registers = s->options.registers;
	/* Its cluster may have nodes of the release before. */
	if (s->ident.replicated || s->ident.registers)
		s->ident.format = s->ident.noted_format = FORMAT_2;
	n = directory_format(&s->ident, 0, text);
	fs_disable_cow(s->fs, s->dir);
	/* The directory's own name must last as well; synced first, so that a
	 * kv.format vouches for it even if what follows fails. */
	r = fs_sync_parent(s->fs, s->dir);
	if (r == 0)
		r = fs_replace(s->fs, s->dir, path, text, n);
	return r == 0 ? 0
		      : err_sys(-r, "cannot create a store in '%s'", s->dir);
}

int directory_note_manifest(struct store *s, uint64_t manifest, unsigned format)
{
	struct identity id = s->ident;
	char text[FORMAT_TEXT_MAX];
	int r;

	id.noted_format = format;
	r = directory_replace(s->fs, s->dir, "kv.format", text,
			      directory_format(&id, manifest, text));
	if (r == 0) {
		s->ident.least_manifest = manifest;
		s->ident.noted_format = format;
	}
	return r;
}

/* Whether the log is replicated, or the keys are registers, is no matter of
 * taste: a coordinator that does not know what others have agreed on would undo
 * it, or break its own promises. Only who just looks may take any kind. */
static int format_kind(const struct store *s)
{
	bool replicated = s->ident.replicated, registers = s->ident.registers;
	bool fits = replicated == s->options.replicated &&
		    registers == s->options.registers;

	if (fits || s->either_kind)
		return 0;
	if (registers || replicated)
		return err_set(KV_EFORMAT,
			       "'%s' belongs to a cluster node: serve it with "
			       "--mode %s and that node's options, or use -a "
			       "to reach another node",
			       s->dir, registers ? "masterless" : "raft");
	return err_set(KV_EFORMAT,
		       "'%s' is a solo store and cannot become a cluster node: "
		       "use another directory, and copy the data with 'kv-get "
		       "--dump' and 'kv-set --bulk'",
		       s->dir);
}

static int format_parse_old(struct store *s, const char *text, const char *path)
{
	struct format1_store old;

	if (!format1_store_decode(text, &old))
		return err_set(KV_EDAMAGED, "'%s' is damaged", path);
	s->ident.id = old.id;
	s->ident.base_index = old.base_index;
	s->ident.base_term = old.base_term;
	s->ident.replicated = old.replicated;
	return format_kind(s);
}

static int format_parse(struct store *s, const char *text, const char *path)
{
	char expected[FORMAT_TEXT_MAX];
	unsigned version;
	unsigned long long id = 0, manifest = 0, index = 0, term = 0;

	if (sscanf(text, "kv-store %u", &version) != 1)
		version = FORMAT_DEFAULT;
	s->ident.format = s->ident.noted_format = version;
	if (codec_is_old(version))
		return format_parse_old(s, text, path);
	if (version < FORMAT_2 || version > FORMAT_VERSION)
		return err_set(KV_EFORMAT,
			       "'%s' has format version %u; this program "
			       "reads versions 1 to %u: use a newer release",
			       s->dir, version, FORMAT_VERSION);
	s->ident.replicated = sscanf(text, FORMAT_TEXT FORMAT_LOG, &version,
				     &id, &manifest, &index, &term) == 5;
	s->ident.registers = strstr(text, "\n" FORMAT_REGISTERS) != NULL;
	s->ident.id = id;
	s->ident.least_manifest = manifest;
	s->ident.base_index = index;
	s->ident.base_term = term;
	directory_format(&s->ident, manifest, expected);
	if (strcmp(text, expected) != 0)
		return err_set(KV_EDAMAGED, "'%s' is damaged", path);
	return format_kind(s);
}

int directory_identify(struct store *s, bool has_segments)
{
	char *path = directory_path(s->dir, "kv.format");
	char text[FORMAT_TEXT_MAX] = "";
	int r;

	if (path == NULL)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       s->dir);
	r = (int)fs_read(s->fs, path, text, sizeof(text) - 1);
	if (r >= 0) {
		r = format_parse(s, text, path);
	} else if (r != -ENOENT) {
		r = err_sys(-r, "cannot read '%s'", path);
	} else if (has_segments) {
		r = err_set(KV_EDAMAGED,
			    "'%s' contains segments but no kv.format", s->dir);
	} else if (!s->options.create || !s->duties.writes) {
		r = err_set(KV_EUNREACHABLE,
			    "'%s' is not a store" STORE_HOW_TO_CREATE, s->dir);
	} else {
		r = format_create(s, path);
	}
	free(path);
	return r;
}

int directory_remove(struct store *s, const struct buf *names)
{
	NAMES_FOREACH (name, names) {
		int r = directory_unlink(s->fs, s->dir, name);

		/* In a sticky directory, it is left to the user who made it. */
		if (r != 0 && r != -ENOENT && r != -EPERM)
			return err_sys(-r, "cannot remove '%s/%s'", s->dir,
				       name);
	}
	return 0;
}

bool store_needs_upgrade(const char *dir)
{
	char text[FORMAT_TEXT_MAX] = "";
	struct format1_store old;

	return directory_read(fs_posix(), dir, "kv.format", text,
			      sizeof(text) - 1) >= 0 &&
	       format1_store_decode(text, &old);
}

/*
 * ---- how far the log was synced: DIR/kv.mark ----
 *
 * A record says of those in front of it that they were on disk. Nothing says so
 * of the last group, and a damaged one would pass for a write that a power cut
 * has torn, of which nobody was told; nor can a segment say that it is an older
 * copy of itself. So after each sync a file of its own says which segment was
 * written to, and up to where. That file is synced only when a segment begins:
 * until the one before is sealed, nothing else would reveal the new one's loss.
 *
 * It looks like a seal that names its own segment as the next, with the store's
 * id as the seed.
 */

void store_mark(struct store *s, const struct segment *seg, uint64_t end)
{
	const struct segment_seal mark = {
		.open = true,
		.end = end,
		.next = seg->header.number,
		.next_manifest = seg->manifest,
	};
	struct file **f = &s->commit.mark_file;
	char block[SEGMENT_BLOCK];

	if (*f == NULL &&
	    directory_open(s->fs, s->dir, STORE_MARK, FS_WRITE, f) != 0 &&
	    directory_open(s->fs, s->dir, STORE_MARK, FS_WRITE | FS_CREATE,
			   f) != 0)
		return;
	segment_seal_encode(block, &mark, s->ident.id);
	(void)file_pwrite(*f, block, sizeof(block), 0);
}

/* No write depends on it, so a failure only leaves an older mark. */
void store_sync_mark(struct store *s)
{
	struct file **f = &s->commit.mark_file;

	if (*f == NULL || file_sync(*f) == 0)
		return;
	file_close(*f);
	*f = NULL;
}

void store_read_mark(const struct store *s, struct segment_seal *mark)
{
	char block[SEGMENT_BLOCK] = "";

	if (directory_read(s->fs, s->dir, STORE_MARK, block, sizeof(block)) <
		    0 ||
	    !segment_seal_decode(block, mark, s->ident.id))
		*mark = (struct segment_seal){0};
}

int store_forget_mark(const char *dir, struct fs *fs)
{
	int r = directory_unlink(fs, dir, STORE_MARK);

	return r == 0 || r == -ENOENT
		       ? 0
		       : err_sys(-r, "cannot remove '%s/" STORE_MARK "'", dir);
}
