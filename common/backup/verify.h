/*
 * verify.h - reads every byte of an archive. 0 or KV_E... with err_text().
 */
#ifndef BACKUP_VERIFY_H
#define BACKUP_VERIFY_H

#include "backup/archive.h"

/* Values that the store had lost are no error here. */
[[nodiscard]] int verify_member(struct archive *a, struct archive_member m);

/* Warns about each missing or damaged file, and is KV_EDAMAGED if there is one.
 * The archive must be listed. */
[[nodiscard]] int verify_archive(struct archive *a);

#endif
