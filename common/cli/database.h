/*
 * database.h - the option --db: keys of a numbered database (txn/database.h) by
 * the names that Redis clients know. Functions return 0 or KV_E... with
 * err_text().
 */
#ifndef CLI_DATABASE_H
#define CLI_DATABASE_H

#include "base/arena.h"
#include "txn/database.h"

/* Starts with zeros. */
struct database {
	unsigned number;
	bool chosen;
	struct arena memory; /* of the results; the caller releases it */
};

struct options;
void options_add_database(struct options *o, struct database *db);

/* Replaces a name by the key that is stored. An empty name stays empty. */
int database_key(struct database *db, char **name);

/* The same, but the result is always a copy. */
int database_copy_key(struct database *db, struct slice *name);

/* The same for a prefix, which still ends with a NUL. Database 0 has no prefix
 * of its own, so an empty one is refused there: it would include the others. */
int database_prefix_of(struct database *db, struct slice *prefix);

/* The same for a range. That of database 0 may include keys of the others,
 * which the caller leaves out. */
int database_range(struct database *db, struct range *range);

/* For a prefix whose keys are about to be removed. KV_EUSAGE if it is a start
 * of DATABASE_PREFIX, as "\377" is, and the other databases have keys. */
int database_check_prefix(kv *db, struct slice prefix);

/* Rewrites err_text() to name the database's keys as the user does. Returns
 * `code`. */
int database_reword(const struct database *db, int code);

static inline bool database_is_0(const struct database *db)
{
	return db->chosen && db->number == 0;
}

#endif
