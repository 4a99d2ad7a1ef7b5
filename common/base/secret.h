/*
 * secret.h - files with something in them that others must not know.
 */
#ifndef BASE_SECRET_H
#define BASE_SECRET_H

#include "base/buf.h"

#include <sys/types.h>

/* Only the owner has access, except that the group may read a file of root. */
bool secret_is_private(uid_t owner, mode_t mode);

/*
 * Appends the text of the file, blanks at its end aside, which must have from
 * `min` to `max` bytes; `what` is its name for messages, as in "the secret".
 * Symbolic links are followed. KV_EPERM: the file is not private; KV_EUSAGE, or
 * as err_sys().
 */
int secret_read(struct buf *out, const char *what, const char *path, size_t min,
		size_t max);

/* The same for a secret that must be text: UTF-16 and UTF-32 are converted. A
 * UTF-8 byte order mark stays, because it may be part of the secret. */
int secret_read_text(struct buf *out, const char *what, const char *path,
		     size_t min, size_t max);

/* Lets go of the memory, with zeros in it. */
void secret_release(struct buf *secret);

#endif
