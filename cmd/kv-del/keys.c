/*
 * keys.c - see keys.h.
 */
#include "keys.h"

#include "base/err.h"
#include "cli/database.h"
#include "cli/lines.h"
#include "client/client.h"
#include "client/open.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int keys_read(struct batch *keys, const char *file, bool is_nul,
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
	lines_init(&in, fd, name,
		   LINES_STRICT | (is_nul ? LINES_NUL : LINES_FIRST_COLUMN));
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

void keys_hint_at_spaces(const struct request *req)
{
	for (size_t i = 0; i < req->nchanges; i++) {
		struct slice key = req->changes[i].key;
		char shown[KEY_TEXT_MAX];

		if (key.data[0] != ' ' && key.data[key.len - 1] != ' ')
			continue;
		fprintf(stderr,
			"kv-del: warning: fewer keys were found than listed; "
			"spaces are part of a key, as in '%s'\n",
			key_text(key, shown));
		return;
	}
}

static int by_key(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

static int check_version(kv *db, struct slice key, uint64_t version)
{
	struct request req = {.op = OP_GET, .keys = &key, .nkeys = 1};
	struct reply reply;
	int r = client_ask_any_type(db, &req, &reply);

	if (r != 0)
		return r;
	return reply.nitems == 1 && reply.items->version == version
		       ? 0
		       : KV_ECONDITION;
}

int keys_preview(struct printer *p, const struct request *req)
{
	/* Keys that the user may not read must not be left out silently. */
	const struct range range = {
		.prefix = req->range.prefix, .keys_only = true, .whole = true};
	struct slice *keys;
	size_t n = 0;
	int r = 0;

	p->keys_only = true;
	p->scan_flags |= SCAN_DAMAGED;
	if (client_blocks_writers(p->db))
		out_hold(&p->out);
	if (req->has_range)
		return print_range(p, &range);
	keys = calloc(req->nchanges + 1, sizeof(*keys));
	if (keys == NULL)
		return err_sys(ENOMEM, "cannot sort the keys");
	for (size_t i = 0; i < req->nchanges; i++)
		keys[i] = req->changes[i].key;
	qsort(keys, req->nchanges, sizeof(*keys), by_key);
	for (size_t i = 0; i < req->nchanges; i++)
		if (n == 0 || !slice_eq(keys[n - 1], keys[i]))
			keys[n++] = keys[i];
	if (n == 1 && req->changes->condition == KV_IF_VERSION)
		r = check_version(p->db, keys[0], req->changes->if_version);
	if (r == 0)
		r = print_existing(p, keys, n);
	free(keys);
	return r;
}
