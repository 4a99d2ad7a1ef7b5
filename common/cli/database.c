/*
 * database.c - see database.h.
 */
#include "cli/database.h"

#include "base/cause.h"
#include "base/err.h"
#include "cli/options.h"
#include "client/client.h"

#include <errno.h>

void options_add_database(struct options *o, struct database *db)
{
	const struct option_row rows[] = {
		{"db", 0, "N", "use database N of Redis's SELECT (0 to 15)",
		 .given = &db->chosen, .small = &db->number,
		 .max = DATABASES - 1, .selects = true},
		{0},
	};

	options_add(o, rows, db);
}

/* With a NUL after it. NULL: out of memory. */
static char *join(struct database *db, struct slice name)
{
	char *key = arena_alloc(&db->memory, 1,
				DATABASE_PREFIX_BYTES + name.len + 1);
	size_t len;

	if (key == NULL)
		return NULL;
	len = database_prefix(key, db->number).len;
	if (name.len != 0)
		memcpy(key + len, name.data, name.len);
	key[len + name.len] = '\0';
	return key;
}

int database_key(struct database *db, char **name)
{
	if (db->number != 0 && **name != '\0')
		*name = join(db, slice_str(*name));
	return *name != NULL ? 0 : err_no_memory("a database prefix");
}

int database_copy_key(struct database *db, struct slice *name)
{
	char room[DATABASE_PREFIX_BYTES];
	const char *key = join(db, *name);

	*name = slice_of(key,
			 database_prefix(room, db->number).len + name->len);
	return key != NULL ? 0 : err_no_memory("a database prefix");
}

static int place(struct database *db, struct slice *name)
{
	const char *key = db->number != 0 ? join(db, *name) : "";

	if (key == NULL)
		return err_no_memory("a database prefix");
	if (db->number != 0)
		*name = slice_str(key);
	return 0;
}

int database_prefix_of(struct database *db, struct slice *prefix)
{
	if (database_is_0(db) && prefix->len == 0)
		return err_set(KV_EUSAGE,
			       "--db 0 requires a non-empty prefix; without "
			       "--db, an empty one covers all databases");
	return place(db, prefix);
}

int database_range(struct database *db, struct range *range)
{
	int r = range->from.len != 0 ? place(db, &range->from) : 0;

	if (r == 0 && range->to.len != 0)
		r = place(db, &range->to);
	return r != 0 ? r : place(db, &range->prefix);
}

int database_check_prefix(kv *db, struct slice prefix)
{
	const struct slice others = slice_str(DATABASE_PREFIX);
	const struct request any = {
		.op = OP_SCAN,
		.has_range = true,
		.range = {.prefix = others, .limit = 1, .keys_only = true}};
	char text[KEY_TEXT_MAX];
	struct reply reply;
	int r;

	if (prefix.len == 0 || prefix.len >= others.len ||
	    !slice_has_prefix(others, prefix))
		return 0;
	r = client_ask(db, &any, &reply);
	if (r != 0 || (reply.nitems == 0 && reply.cursor.len == 0))
		return r;
	return err_set(KV_EUSAGE,
		       "the prefix '%s' also covers the keys of databases 1 to "
		       "15: give a longer one, or delete it from database 0 "
		       "with 'kv-del --db 0 --chunk N'",
		       key_text(prefix, text));
}

int database_reword(const struct database *db, int code)
{
	char room[DATABASE_PREFIX_BYTES], prefix[KEY_TEXT_MAX];
	struct slice stored = database_prefix(room, db->number);
	size_t len = strlen(key_text(stored, prefix));
	enum cause cause = err_cause();
	const char *at;

	if (len == 0 || strstr(err_text(), prefix) == NULL)
		return code;
	while ((at = strstr(err_text(), prefix)) != NULL)
		err_set(code, "%.*s%s", (int)(at - err_text()), err_text(),
			at + len);
	/* The user may have the right to that name in database 0. */
	if (code == KV_EPERM)
		err_set(code, "%s in database %u", err_text(), db->number);
	return err_because(cause, code);
}
