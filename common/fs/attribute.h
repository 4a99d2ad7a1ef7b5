/*
 * attribute.h - decimal numbers in a directory's extended attributes. Not every
 * file system stores those, so each has to be optional.
 */
#ifndef FS_ATTRIBUTE_H
#define FS_ATTRIBUTE_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#define ATTRIBUTE_MAX 24

static inline bool attribute_get(int dir, const char *name, uint64_t *value)
{
	char text[ATTRIBUTE_MAX] = "";

	if (fgetxattr(dir, name, text, sizeof(text) - 1) <= 0)
		return false;
	*value = strtoull(text, NULL, 10);
	return true;
}

static inline void attribute_set(int dir, const char *name, uint64_t value)
{
	char text[ATTRIBUTE_MAX];

	(void)snprintf(text, sizeof(text), "%" PRIu64, value);
	fsetxattr(dir, name, text, strlen(text), 0);
}

#endif
