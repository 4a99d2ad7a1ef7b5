/*
 * history_size.c - see history_size.h.
 */
#include "store/history_size.h"

#include "fs/attribute.h"
#include "fs/flags.h"

static const char attribute[] = "user.kv.history";

void history_size_remember(const char *dir, uint64_t bytes)
{
	const int fd = bytes != 0 ? dir_flags_open(dir) : -1;

	if (fd < 0)
		return;
	attribute_set(fd, attribute, bytes);
	close(fd);
}

bool history_size_recall(const char *dir, uint64_t *bytes)
{
	const int fd = dir_flags_open(dir);
	uint64_t stored = 0;

	if (fd < 0)
		return false;
	if (attribute_get(fd, attribute, &stored) && stored != 0)
		*bytes = stored;
	close(fd);
	return stored != 0;
}
