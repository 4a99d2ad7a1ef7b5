/*
 * restore_note.c - see restore_note.h.
 */
#include "backup/restore_note.h"

#include "base/bytes.h"
#include "base/err.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#define NAME "restore."
#define ID_DIGITS 16U
#define NUMBERS 5U
#define SUM_AT (8 * NUMBERS + TIME_TEXT_MAX)
#define NOTE_BYTES (SUM_AT + 8)

/* The ID of the note on the last ordinary backup. A copy of the archive may
 * keep that note, so it lapses with the first file after `heir_of`, unless that
 * is 0.
 */
#define LATEST UINT64_MAX

struct restore_note {
	uint64_t store;	  /* its ID */
	uint64_t command; /* 0, unless a restore of 0.9.0 was interrupted */
	struct moment at; /* of LATEST */
	uint64_t heir_of; /* the archive's last file */
};

static void path_of(const struct archive *a, uint64_t store,
		    char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/" NAME "%016" PRIx64, a->dir, store);
}

static uint64_t *number(struct restore_note *note, size_t i)
{
	uint64_t *const all[NUMBERS] = {&note->command, &note->at.value,
					&note->at.version, &note->at.time_ms,
					&note->heir_of};

	return all[i];
}

static bool read_note(const struct archive *a, uint64_t store,
		      struct restore_note *note)
{
	char path[PATH_MAX], bytes[NOTE_BYTES];
	struct file *f;
	ssize_t n;

	path_of(a, store, path);
	if (fs_open(a->fs, path, FS_READ, &f) != 0)
		return false;
	n = file_pread(f, bytes, sizeof(bytes), 0);
	file_close(f);
	if (n != NOTE_BYTES ||
	    get_le64(bytes + SUM_AT) != XXH3_64bits(bytes, SUM_AT))
		return false;
	*note = (struct restore_note){.store = store, .at.kind = MOMENT_FILE};
	for (size_t i = 0; i < NUMBERS; i++)
		*number(note, i) = get_le64(bytes + 8 * i);
	return true;
}

static uint64_t last_number(const struct archive *a)
{
	return a->count != 0 ? a->members[a->count - 1].number : 0;
}

struct moment restore_note_resolve(const struct archive *a, struct moment at)
{
	struct restore_note note;

	return at.kind == MOMENT_LATEST && read_note(a, LATEST, &note) &&
			       (note.heir_of == 0 ||
				note.heir_of >= last_number(a))
		       ? note.at
		       : at;
}

static int write_note(const struct archive *a, const struct restore_note *note)
{
	char path[PATH_MAX], bytes[NOTE_BYTES] = {0};
	struct restore_note copy = *note;
	int r;

	for (size_t i = 0; i < NUMBERS; i++)
		put_le64(bytes + 8 * i, *number(&copy, i));
	put_le64(bytes + SUM_AT, XXH3_64bits(bytes, SUM_AT));
	path_of(a, note->store, path);
	r = fs_replace(a->fs, a->dir, path, bytes, sizeof(bytes));
	if (r != 0)
		return err_sys(-r, "cannot write '%s'", path);
	if (a->owner != 0)
		fs_give(path, a->owner);
	return 0;
}

static int remove_note(const struct archive *a, uint64_t store)
{
	char path[PATH_MAX];
	int r;

	path_of(a, store, path);
	r = fs_unlink(a->fs, path);
	if (r == 0)
		r = fs_sync_dir(a->fs, a->dir);
	return r == 0 || r == -ENOENT ? 0
				      : err_sys(-r, "cannot remove '%s'", path);
}

int restore_note_add_heir(const struct archive *a, uint64_t store)
{
	return write_note(
		a, &(struct restore_note){store, .heir_of = last_number(a)});
}

int restore_note_remove_latest(const struct archive *a)
{
	return remove_note(a, LATEST);
}

int restore_note_limit_latest(const struct archive *a)
{
	struct restore_note note;

	if (!read_note(a, LATEST, &note) || note.heir_of != 0)
		return 0;
	note.heir_of = last_number(a);
	return a->count != 0 ? write_note(a, &note) : remove_note(a, LATEST);
}

static bool is_heir(const struct archive *a, const struct restore_note *note)
{
	return note->command == 0 && a->count != 0 &&
	       note->heir_of == last_number(a);
}

bool restore_note_is_heir(const struct archive *a, uint64_t store)
{
	struct restore_note note;

	return read_note(a, store, &note) && is_heir(a, &note);
}

struct heir_search {
	const struct archive *archive;
	bool found;
};

static void examine(void *arg, const char *name)
{
	struct heir_search *s = arg;
	struct restore_note note;

	if (strncmp(name, NAME, strlen(NAME)) != 0 ||
	    strlen(name) != strlen(NAME) + ID_DIGITS ||
	    !read_note(s->archive, strtoull(name + strlen(NAME), NULL, 16),
		       &note) ||
	    note.store == LATEST)
		return;
	if (is_heir(s->archive, &note))
		s->found = true;
	else if (remove_note(s->archive, note.store) != 0)
		s->archive->warn();
}

bool restore_notes_have_heir(const struct archive *a)
{
	struct heir_search s = {.archive = a};

	return fs_list(a->fs, a->dir, examine, &s) == 0 && s.found;
}
