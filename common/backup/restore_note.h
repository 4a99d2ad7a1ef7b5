/*
 * restore_note.h - the notes in an archive; kv-backup(5) describes the files.
 *
 * After a complete restore into a new store, a note lets that store continue
 * the archive, unless another backup comes first.
 *
 * Release 0.9.0 backed a store up before it restored it, and noted the last
 * ordinary backup. That stays the archive's latest state until the next backup.
 *
 * Functions need archive_list(), and return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_RESTORE_NOTE_H
#define BACKUP_RESTORE_NOTE_H

#include "backup/archive.h"
#include "backup/moment.h"

[[nodiscard]] int restore_note_add_heir(const struct archive *a,
					uint64_t store);
bool restore_note_is_heir(const struct archive *a, uint64_t store);

/* For the writer. Whether some store may continue the archive; the notes of
 * those that no longer may are removed. */
bool restore_notes_have_heir(const struct archive *a);

/* `at`, or for MOMENT_LATEST the last ordinary backup, if a note names one. */
struct moment restore_note_resolve(const struct archive *a, struct moment at);

/* For the writer. The first makes that note lapse with the next file, and the
 * second removes it. */
[[nodiscard]] int restore_note_limit_latest(const struct archive *a);
[[nodiscard]] int restore_note_remove_latest(const struct archive *a);

#endif
