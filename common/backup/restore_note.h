/*
 * restore_note.h - what an archive remembers of a restore into one store.
 *
 * While the restore runs, the note says which state was chosen, because "the
 * latest" and "10 minutes ago" mean others by the time that it is repeated.
 * After a restore into a new store, it lets that store continue the archive,
 * unless another backup comes first. kv-backup(5) describes the file.
 */
#ifndef BACKUP_RESTORE_NOTE_H
#define BACKUP_RESTORE_NOTE_H

#include "backup/archive.h"
#include "backup/moment.h"

/* A note for this ID has in `at` the state of the last ordinary backup, from
 * when a restore first adds a backup of its own. A copy of the archive may keep
 * the note, so it lapses with the first file after `heir_of`, unless that is 0.
 */
#define RESTORE_NOTE_LATEST UINT64_MAX

struct restore_note {
	uint64_t store;	  /* its ID */
	uint64_t command; /* a hash of the options; 0: it is complete */
	struct moment at; /* from timeline_pin() */
	uint64_t heir_of; /* the archive's last file; 0: it may not continue */
	char undo[TIME_TEXT_MAX]; /* see timeline_name_latest(); or empty */
};

/* False: there is none that can be read. */
bool restore_note_read(const struct archive *a, uint64_t store,
		       struct restore_note *note);
/* These two need a listed archive. False: there is none, or it has lapsed. */
bool restore_note_read_latest(const struct archive *a,
			      struct restore_note *note);
/* `at`, or for MOMENT_LATEST the state of the last ordinary backup. */
struct moment restore_note_resolve(const struct archive *a, struct moment at);
/* 0 or KV_E... with err_text(). */
[[nodiscard]] int restore_note_write(const struct archive *a,
				     const struct restore_note *note);
[[nodiscard]] int restore_note_remove(const struct archive *a, uint64_t store);

/* For the writer of a listed archive. Whether some store may continue it; the
 * notes of those that no longer may are removed. */
bool restore_notes_have_heir(const struct archive *a);
bool restore_note_is_heir(const struct archive *a, uint64_t store);

#endif
