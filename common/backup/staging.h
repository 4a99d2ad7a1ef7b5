/*
 * staging.h - replaces old files by a new base when the archive's disk has no
 * space for both.
 *
 * The base is written durably in the spool directory, and enters the archive as
 * a symbolic link. Then the old files are removed, and a copy of the base
 * replaces the link. The archive is complete after each of these steps.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_STAGING_H
#define BACKUP_STAGING_H

#include "backup/archive.h"

struct staging {
	struct archive archive; /* write the base there */
	char *dir;
};

/* For a signal handler: the directory of the last staging_open(), or NULL. */
extern const char *_Atomic staging_last_dir;

/* KV_EFULL: the spool directory would not survive a reboot, or `a` is being
 * read. Close *s whatever it returns. */
[[nodiscard]] int staging_open(struct staging *s, const struct archive *a);
void staging_close(struct staging *s);

/* KV_EFULL, with a text that asks for another spool directory. */
int staging_refuse_spool(const struct archive *a);

/* Makes that base the first file of `a`. The files before it have `freed`
 * bytes; if it would not fit in their place, it is KV_EFULL and they stay. */
[[nodiscard]] int staging_commit(struct staging *s, struct archive *a,
				 uint64_t number, uint64_t freed);

/* Completes a commit that was interrupted, if any. It lists the archive. */
[[nodiscard]] int staging_resume(struct archive *a);

#endif
