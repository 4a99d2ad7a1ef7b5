/*
 * keys.c - which words of a command are keys, and the keys of the selected
 * database (txn/database.h); see command.h.
 *
 * The node that a client is connected to adds the database's prefix to the keys
 * before anything else sees them. Only commands without keys need call.db.
 */
#include "base/number.h"
#include "proto/resp/command.h"
#include "txn/database.h"

/* The place of SORT's destination; 0: it has none. */
static size_t sort_target(const struct slice *argv, size_t argc)
{
	size_t target = 0;

	for (size_t i = 2; i + 1 < argc; i++) {
		if (word_is(argv[i], "store"))
			target = ++i;
		else if (word_is(argv[i], "by") || word_is(argv[i], "get"))
			i++;
	}
	return target;
}

/* The keys whose places depend on the arguments: *n from word *first on. */
static void movable_keys(const struct command *command,
			 const struct slice *argv, size_t argc, size_t *first,
			 size_t *n)
{
	size_t at = 1;
	int64_t count;

	*first = *n = 0;
	if (command->keys_counted_at == KEYS_OF_SORT) {
		*first = sort_target(argv, argc);
		*n = *first != 0 && command->flags & CMD_WRITE;
		return;
	}
	if (keys_follow_streams(command->keys_counted_at)) {
		while (at < argc && !word_is(argv[at], "streams"))
			at += word_is(argv[at], "group") ? 3 : 1;
		*first = at + 1;
		*n = at < argc ? (argc - at - 1) / 2 : 0;
		return;
	}
	at = (size_t)command->keys_counted_at;
	if (at < argc && int_from_text(argv[at], &count) && count > 0 &&
	    (uint64_t)count < argc - at) {
		*first = at + 1;
		*n = (size_t)count;
	}
}

size_t command_next_key(const struct command *command, const struct slice *argv,
			size_t argc, size_t after)
{
	size_t first, n;

	if (command->first_key != 0) {
		size_t next = after == 0 ? (size_t)command->first_key
					 : after + (size_t)command->key_step;
		size_t end = command->last_key >= 0
				     ? (size_t)command->last_key + 1
				     : argc + 1 - (size_t)-command->last_key;

		if (next < end && next < argc)
			return next;
	}
	if (command->keys_counted_at == 0)
		return 0;
	movable_keys(command, argv, argc, &first, &n);
	after = after < first ? first : after + 1;
	return after < first + n ? after : 0;
}

size_t call_qualified_size(const struct call *c)
{
	size_t size = 0;

	if (c->db == 0)
		return 0;
	for (size_t i = 0; (i = call_next_key(c, i)) != 0;)
		size += DATABASE_PREFIX_BYTES + c->argv[i].len;
	return size != 0 ? size + c->argc * sizeof(*c->argv) : 0;
}

/* An empty key stays empty, and is refused as in database 0. */
static struct slice qualify(char *room, unsigned db, struct slice key)
{
	size_t len;

	if (key.len == 0)
		return key;
	len = database_prefix(room, db).len;
	memcpy(room + len, key.data, key.len);
	return slice_of(room, len + key.len);
}

void call_qualify(struct call *c, void *memory)
{
	struct slice *argv = memcpy(memory, c->argv, c->argc * sizeof(*argv));
	char *room = (char *)(argv + c->argc);

	for (size_t i = 0; (i = call_next_key(c, i)) != 0;) {
		argv[i] = qualify(room, c->db, c->argv[i]);
		room += argv[i].len;
	}
	c->argv = argv;
}

struct slice call_key_in(struct call *c, unsigned db, struct slice key)
{
	char *room = call_alloc(c, DATABASE_PREFIX_BYTES + key.len);

	if (c->db != 0)
		(void)key_database(key, &key);
	return room != NULL ? qualify(room, db, key) : slice_of(NULL, 0);
}

void resp_key(struct buf *out, struct slice key)
{
	(void)key_database(key, &key);
	resp_bulk(out, key);
}
