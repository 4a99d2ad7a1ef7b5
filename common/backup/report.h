/*
 * report.h - what is printed of an archive, which must be listed.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_REPORT_H
#define BACKUP_REPORT_H

#include "backup/archive.h"
#include "backup/moment.h"
#include "backup/scope.h"
#include "cli/out.h"

/* A dump (cli/dump.h) of the keys in the scope. After a failure it lacks its
 * last line, and may lack its first. */
[[nodiscard]] int report_dump(struct archive *a, struct moment at,
			      struct scope scope, struct out *out);

/* A line for each undo file, and then for each period and each gap. KV_EDAMAGED
 * after all of them. */
[[nodiscard]] int report_periods(struct archive *a, bool json, struct out *out);

/* A line for each change of the key, oldest first. KV_ENOTFOUND: it has none.
 * KV_EDAMAGED after all of them: files are missing. */
[[nodiscard]] int report_key(struct archive *a, struct slice key, bool json,
			     struct out *out);

#endif
