/*
 * key_list.c - see key_list.h.
 */
#include "cli/key_list.h"

#include "base/err.h"
#include "cli/database.h"
#include "cli/lines.h"
#include "client/client.h"
#include "client/open.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

int keys_read(struct batch *keys, const char *file, unsigned flags,
	      unsigned database, const struct kv_options *atomic_in)
{
	struct database db = {.number = database};
	struct change c = {.kind = CHANGE_DELETE};
	char name[256] = "standard input";
	struct lines in;
	int fd = STDIN_FILENO, r = 0;

	if (strcmp(file, "-") != 0) {
		snprintf(name, sizeof(name), "'%s'", file);
		fd = open(file, O_RDONLY | O_CLOEXEC);
	}
	if (fd < 0)
		return err_sys(errno, "cannot open %s", name);
	lines_init(&in, fd, name, LINES_STRICT | flags);
	while (r == 0 && (r = lines_next(&in, &c.key)) == 1) {
		arena_empty(&db.memory);
		r = database_copy_key(&db, &c.key);
		if (r == 0)
			r = client_check_key(c.key);
		if (r == 0 && atomic_in != NULL)
			r = open_admit_item(atomic_in, keys->count);
		if (r == 0 && batch_add(keys, &c) != 0)
			r = err_sys(ENOMEM, "cannot hold the list of keys");
		if (r != 0)
			r = lines_fail(&in, r, err_text());
	}
	arena_release(&db.memory);
	lines_release(&in);
	if (fd != STDIN_FILENO)
		close(fd);
	return r;
}
