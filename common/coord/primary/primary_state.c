/*
 * primary_state.c - see primary_state.h.
 *
 *	kv-raft 9
 *	cluster 5f1c3b6ae0d94e27
 *	founding 93b07c1d5a62e8f1 1798720000000
 *	node 8a0c8e0000000000
 *	birth 2e9d0a7c44b1f655
 *	term 7
 *	vote 8a0c8e0000000000 2e9d0a7c44b1f655
 *	flags began stored
 *	directory 4d2 18b0c7d5e61f2a40
 *	file 4d9 18b0c7d6030a9b11
 *	member n1=127.0.0.1:65431 2e9d0a7c44b1f655
 *	sum 04c9e1b22f6d1a90
 *
 * The first number is the protocol that the node writes, in this file as well:
 * an older release, which does not know it, leaves the directory alone. "birth"
 * is the directory id.
 *
 * Reading parses the text, writes what it understood anew and compares: what is
 * not exactly as we write it is damaged. It stands there twice, and not in one
 * sector, for nobody else has it.
 *
 * The directory and the file are named by what no copy of them has: inode
 * number and time of making. The file is a new one each time, so that an older
 * text of it, put back in whatever way, names a file that is gone. Where a copy
 * can have both, stamp.h detects it.
 */
#include "coord/primary/primary_state.h"

#include "base/buf.h"
#include "base/err.h"
#include "fs/stamp.h"
#include "store/directory.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

/* What stands there for protocols 2 and 3. */
#define VERSION_OF_2 1u
#define VERSION_OF_3 2u
/* More than the text of the longest list takes. */
#define STATE_MAX 8192u
/* No disk loses less than a sector; zeros fill them. */
#define SECTOR 4096u
#define LINE_MAX_CHARS 512

static const char *const loss_flags[] = {
	[PRIMARY_SOUND] = "",		[PRIMARY_LOST] = " lost",
	[PRIMARY_COPIED] = " copied",	[PRIMARY_FORGOT] = " forgot",
	[PRIMARY_DAMAGED] = " damaged",
};

static void write_identity(const char *what, const struct fs_identity *id,
			   struct buf *out)
{
	buf_printf(out, "%s %llx %llx\n", what, (unsigned long long)id->inode,
		   (unsigned long long)id->made_ns);
}

static void write_text(const struct primary_state *state, struct buf *out)
{
	buf_printf(out, "kv-raft %u\n",
		   state->protocol > 3 ? state->protocol : VERSION_OF_3);
	buf_printf(out, "cluster %016llx\n",
		   (unsigned long long)state->cluster_id);
	if (state->founding.id != 0)
		buf_printf(out, "founding %016llx %llu\n",
			   (unsigned long long)state->founding.id,
			   (unsigned long long)state->founding.time_ms);
	buf_printf(out, "node %016llx\n", (unsigned long long)state->id);
	buf_printf(out, "birth %016llx\n", (unsigned long long)state->dir_id);
	buf_printf(out, "term %llu\n", (unsigned long long)state->term);
	buf_printf(out, "vote %016llx", (unsigned long long)state->vote);
	if (state->vote_dir_id != 0)
		buf_printf(out, " %016llx",
			   (unsigned long long)state->vote_dir_id);
	buf_append_char(out, '\n');
	buf_printf(out, "flags%s%s%s%s%s%s\n", state->began ? " began" : "",
		   state->stored ? " stored" : "",
		   state->stopped ? " stopped" : "",
		   state->emptying ? " emptying" : "",
		   state->alone ? " alone" : "", loss_flags[state->loss]);
	write_identity("directory", &state->dir, out);
	write_identity("file", &state->file, out);
	for (unsigned i = 0; i < state->first.n; i++) {
		const struct member *m = &state->first.list[i];

		buf_printf(out, "member %s=%s %016llx\n", m->name, m->address,
			   (unsigned long long)m->dir_id);
	}
	buf_printf(out, "sum %016llx\n",
		   (unsigned long long)XXH64(out->data, out->len, 0));
}

static bool parse_member(struct primary_state *state, const char *line)
{
	struct member member = {.voter = true};
	unsigned long long dir_id;

	if (sscanf(line, "member %63[^=]=%255s %16llx", member.name,
		   member.address, &dir_id) != 3)
		return false;
	member.id = member_id(member.name, 0);
	member.dir_id = dir_id;
	return members_add(&state->first, &member) == 0;
}

static void parse_flags(struct primary_state *state, const char *line)
{
	state->began = strstr(line, " began") != NULL;
	state->stored = strstr(line, " stored") != NULL;
	state->stopped = strstr(line, " stopped") != NULL;
	state->emptying = strstr(line, " emptying") != NULL;
	state->alone = strstr(line, " alone") != NULL;
	for (unsigned i = PRIMARY_LOST; i <= PRIMARY_DAMAGED; i++)
		if (strstr(line, loss_flags[i]) != NULL)
			state->loss = (enum primary_loss)i;
}

static void parse_line(struct primary_state *state, const char *line)
{
	unsigned long long value, time_ms, dir_id = 0;

	if (sscanf(line, "kv-raft %4llu", &value) == 1)
		state->protocol = value != VERSION_OF_3 ? (unsigned)value : 3;
	else if (sscanf(line, "cluster %16llx", &value) == 1)
		state->cluster_id = value;
	else if (sscanf(line, "founding %16llx %20llu", &value, &time_ms) == 2)
		state->founding = (struct founding){value, time_ms};
	else if (sscanf(line, "node %16llx", &value) == 1)
		state->id = value;
	else if (sscanf(line, "birth %16llx", &value) == 1)
		state->dir_id = value;
	else if (sscanf(line, "term %20llu", &value) == 1)
		state->term = value;
	else if (sscanf(line, "vote %16llx %16llx", &value, &dir_id) >= 1) {
		state->vote = value;
		state->vote_dir_id = dir_id;
	} else if (sscanf(line, "directory %16llx %16llx", &value, &dir_id) ==
		   2)
		state->dir = (struct fs_identity){value, dir_id};
	else if (sscanf(line, "file %16llx %16llx", &value, &dir_id) == 2)
		state->file = (struct fs_identity){value, dir_id};
	else if (strncmp(line, "flags", 5) == 0)
		parse_flags(state, line);
	else
		(void)parse_member(state, line); /* or something not ours */
}

static bool parse_lines(struct primary_state *state, struct slice text)
{
	char line[LINE_MAX_CHARS];
	size_t at = 0;

	*state = (struct primary_state){0};
	while (at < text.len) {
		const char *end = memchr(text.data + at, '\n', text.len - at);
		size_t len = end != NULL ? (size_t)(end - text.data) - at
					 : text.len - at;

		if (len >= sizeof(line))
			return false;
		memcpy(line, text.data + at, len);
		line[len] = '\0';
		parse_line(state, line);
		at += len + 1;
	}
	return true;
}

/* Protocol 2 wrote the same lines, but once, and without those that name the
 * directory and the file. So a copy cannot be detected until the next save. */
static bool parse_protocol_2(struct primary_state *state, const char *text)
{
	const char *last = strstr(text, "\nsum ");
	char sum[32];

	if (last == NULL)
		return false;
	snprintf(sum, sizeof(sum), "\nsum %016llx\n",
		 (unsigned long long)XXH64(text, (size_t)(last - text) + 1, 0));
	if (strcmp(last, sum) != 0 || !parse_lines(state, slice_str(text)) ||
	    state->protocol != VERSION_OF_2)
		return false;
	state->protocol = 3;
	return true;
}

static bool parse_text(struct primary_state *state, struct slice text)
{
	struct buf again;
	bool same;

	if (!parse_lines(state, text))
		return false;
	buf_init(&again);
	write_text(state, &again);
	same = !buf_failed(&again) && slice_eq(buf_slice(&again), text);
	buf_release(&again);
	return same;
}

static void write_twice(const struct primary_state *state, struct buf *out)
{
	static const char zeros[SECTOR];
	struct buf text;

	buf_init(&text);
	write_text(state, &text);
	buf_append(&text, zeros, SECTOR - text.len % SECTOR);
	buf_append_slice(out, buf_slice(&text));
	buf_append_slice(out, buf_slice(&text));
	out->failed = out->failed || buf_failed(&text);
	buf_release(&text);
}

static bool parse_either(struct primary_state *state, const char *text,
			 size_t len)
{
	size_t half = len / 2;

	return parse_text(state, slice_of(text, strnlen(text, half))) ||
	       parse_text(state,
			  slice_of(text + half, strnlen(text + half, half)));
}

/* `state` is from the one that is whole. */
static void note_damage(struct primary_state *state, const char *text,
			size_t len)
{
	struct primary_state again;
	size_t half = len / 2, at = 0;
	bool first = parse_text(&again, slice_of(text, strnlen(text, half)));

	if (first && parse_text(&again, slice_of(text + half,
						 strnlen(text + half, half))))
		return;
	while (at < half && text[at] == text[half + at])
		at++;
	state->half_damaged = true;
	state->damaged_at = first ? half + at : at;
}

/* Both of them say so. */
static int check_protocol(const char *text, size_t len, const char *path)
{
	unsigned first, second;

	if (sscanf(text, "kv-raft %4u", &first) != 1 ||
	    sscanf(text + len / 2, "kv-raft %4u", &second) != 1 ||
	    first != second ||
	    (first >= VERSION_OF_3 && first <= PROTOCOL_HIGHEST))
		return 0;
	return err_set(KV_EFORMAT,
		       "'%s' was written by %s release: it uses protocol %u, "
		       "but this program supports 3 to %u; start the node "
		       "with the release that it ran before",
		       path, first < VERSION_OF_3 ? "an older" : "a newer",
		       first, PROTOCOL_HIGHEST);
}

static int read_text(struct fs *fs, const char *path, char *text, size_t *len)
{
	ssize_t n = fs_read(fs, path, text, 2 * STATE_MAX);

	if (n == -ENOENT)
		return KV_ENOTFOUND;
	if (n < 0)
		return err_sys((int)-n, "cannot read '%s'", path);
	*len = (size_t)n;
	text[n] = '\0';
	return 0;
}

/* ---- whether it is where it was written ---- */

/* The file itself; the holdings and their sum. */
#define PULSE_TEXT "kv-pulse 2 %llx %llx\nhad %llx %llx %llx %llx\n"
#define PULSE_MAX 128

static uint64_t sum_of(const struct primary_holdings *held)
{
	return held->node + held->origin + held->version;
}

/* Whether only its generation distinguishes a file from an earlier one. */
static bool needs_generation(struct fs *fs, const char *dir,
			     const struct fs_identity *file)
{
	return file->made_ns == 0 && fs_inode(fs, dir).generation != 0;
}

/* The versions of the two files, for their stamps. */
static uint64_t pulse_version(const char *text)
{
	return XXH64(text, strlen(text), 0);
}

static uint64_t state_version(const struct primary_state *state)
{
	uint64_t fields[] = {
		htole64(state->dir_id),	      htole64(state->term),
		htole64(state->dir.inode),    htole64(state->file.inode),
		htole64(state->file.made_ns),
	};

	return XXH64(fields, sizeof(fields), 0);
}

/* The stamp comes first, for an old one may be a copy and match the text. */
static bool stamp_pulse(struct fs *fs, const char *path, const char *text)
{
	if (stamp_prepare(fs, path, pulse_version(text), false) != 0)
		return false;
	stamp_commit(fs, path);
	return true;
}

void primary_state_pulse(struct fs *fs, const char *dir,
			 const struct primary_holdings *held)
{
	struct fs_identity id;
	char text[PULSE_MAX], *path;
	struct file *f;
	int r;

	if (asprintf(&path, "%s/kv.pulse", dir) < 0)
		return;
	r = fs_unlink(fs, path);
	if ((r == 0 || r == -ENOENT) &&
	    fs_open(fs, path, FS_WRITE | FS_CREATE, &f) == 0) {
		if (fs_identify(fs, path, &id) == 0) {
			snprintf(text, sizeof(text), PULSE_TEXT,
				 (unsigned long long)id.inode,
				 (unsigned long long)id.made_ns,
				 (unsigned long long)held->node,
				 (unsigned long long)held->origin,
				 (unsigned long long)held->version,
				 (unsigned long long)sum_of(held));
			if (!needs_generation(fs, dir, &id) ||
			    stamp_pulse(fs, path, text))
				(void)file_pwrite(f, text, strlen(text), 0);
		}
		file_close(f);
	}
	free(path);
}

bool primary_state_has_pulse(struct fs *fs, const char *dir)
{
	struct fs_identity id;

	return directory_stat(fs, dir, "kv.pulse", &id) == 0;
}

/* False only if it is there and names another file. */
static bool check_pulse(struct fs *fs, const char *dir,
			struct primary_holdings *held)
{
	struct fs_identity itself, named;
	unsigned long long inode, made, node = 0, origin = 0, version = 0,
					sum = 0;
	char text[PULSE_MAX] = "", *path;
	bool told, copied;

	if (asprintf(&path, "%s/kv.pulse", dir) < 0)
		return true;
	told = fs_read(fs, path, text, sizeof(text) - 1) > 0 &&
	       sscanf(text, PULSE_TEXT, &inode, &made, &node, &origin, &version,
		      &sum) >= 2 &&
	       fs_identify(fs, path, &itself) == 0;
	copied = told && stamp_is_copy(fs, path, pulse_version(text));
	free(path);
	*held = (struct primary_holdings){node, origin, version};
	if (sum != sum_of(held))
		*held = (struct primary_holdings){0};
	if (told)
		named = (struct fs_identity){inode, made};
	return !told || (!copied && fs_same(&named, &itself));
}

static int check_place(struct primary_state *state, struct fs *fs,
		       const char *dir, const char *path)
{
	struct fs_identity there, itself;
	int r = fs_identify(fs, dir, &there);

	if (r == 0)
		r = fs_identify(fs, path, &itself);
	if (r != 0)
		return err_sys(-r, "cannot stat '%s'", path);
	state->on_disk = state_version(state);
	if (!(check_pulse(fs, dir, &state->held) &&
	      fs_same(&there, &state->dir) && fs_same(&itself, &state->file) &&
	      !stamp_is_copy(fs, path, state->on_disk)) &&
	    state->loss == PRIMARY_SOUND)
		state->loss = PRIMARY_COPIED;
	return 0;
}

int primary_state_load(struct primary_state *state, struct fs *fs,
		       const char *dir)
{
	char text[2 * STATE_MAX + 1];
	char *path;
	size_t len = 0;
	int r;

	if (asprintf(&path, "%s/kv.raft", dir) < 0)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       dir);
	r = read_text(fs, path, text, &len);
	if (r == 0 && parse_protocol_2(state, text)) {
		free(path);
		return 0;
	}
	if (r == 0)
		r = check_protocol(text, len, path);
	if (r == 0 && !parse_either(state, text, len))
		r = err_set(KV_EDAMAGED,
			    "'%s' is damaged: the node cannot vote safely "
			    "without its Raft state",
			    path);
	if (r == 0) {
		note_damage(state, text, len);
		r = check_place(state, fs, dir, path);
	}
	free(path);
	return r;
}

bool primary_state_stands(const struct primary_state *state, struct fs *fs,
			  const char *dir)
{
	struct fs_identity there;
	int r = directory_stat(fs, dir, "kv.raft", &there);

	if (r == -ENOMEM)
		return true; /* to be asked again */
	return r == 0 && fs_same(&there, &state->file);
}

static int replace(struct primary_state *state, struct fs *fs, const char *dir,
		   const char *path)
{
	struct buf text;
	struct file *f;
	bool stamped;
	int r = fs_replace_begin(fs, path, &f, &state->file);

	if (r != 0)
		return r;
	/* Not before: where layers are put over each other, a directory becomes
	 * another one when something is made in it. */
	r = fs_identify(fs, dir, &state->dir);
	stamped = needs_generation(fs, dir, &state->file) ||
		  fs_inode(fs, dir).subvolume != 0;
	if (r == 0 && stamped) {
		stamp_recover(fs, path, state->on_disk);
		r = stamp_prepare(fs, path, state_version(state), true);
	}
	buf_init(&text);
	write_twice(state, &text);
	if (buf_failed(&text))
		r = -ENOMEM;
	if (r == 0)
		r = fs_replace_end(fs, dir, path, f, text.data, text.len);
	else
		file_close(f);
	if (r == 0)
		state->on_disk = state_version(state);
	if (r == 0 && stamped)
		stamp_commit(fs, path);
	buf_release(&text);
	return r;
}

int primary_state_save(struct primary_state *state, struct fs *fs,
		       const char *dir)
{
	char *path;
	int r;

	if (asprintf(&path, "%s/kv.raft", dir) < 0)
		return err_set(KV_ENOMEM, "cannot write in '%s': out of memory",
			       dir);
	r = replace(state, fs, dir, path);
	if (r != 0)
		r = err_sys(-r, "cannot write '%s'", path);
	free(path);
	return r;
}
