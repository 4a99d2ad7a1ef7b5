/*
 * database.h - the numbered databases of Redis's SELECT.
 *
 * A key of database 0 is stored as it is. A key of another is stored behind
 * DATABASE_PREFIX, two digits and a colon. That is a client's key like any
 * other, so scans, dumps, backups and change streams include it. The prefix is
 * among the reserved ones, so no earlier release has stored such a key.
 */
#ifndef TXN_DATABASE_H
#define TXN_DATABASE_H

#include "txn/request.h"

#define DATABASES 16u
#define DATABASE_PREFIX_BYTES (sizeof(DATABASE_PREFIX) - 1 + 3)

/* The first key after those of all these databases. */
#define DATABASES_END KEY_SYSTEM_PREFIX "dc"

/* Empty for database 0; else it lies in `room`. */
static inline struct slice database_prefix(char room[DATABASE_PREFIX_BYTES],
					   unsigned db)
{
	char *at = mempcpy(room, DATABASE_PREFIX, sizeof(DATABASE_PREFIX) - 1);

	at[0] = (char)('0' + db / 10);
	at[1] = (char)('0' + db % 10);
	at[2] = ':';
	return slice_of(room, db != 0 ? DATABASE_PREFIX_BYTES : 0);
}

/* The database of a stored key, and in *name the key as its clients know it. */
static inline unsigned key_database(struct slice key, struct slice *name)
{
	const char *at;
	unsigned db;

	*name = key;
	if (key.len <= DATABASE_PREFIX_BYTES || !key_has_database(key))
		return 0;
	at = key.data + sizeof(DATABASE_PREFIX) - 1;
	if (at[0] < '0' || at[0] > '9' || at[1] < '0' || at[1] > '9' ||
	    at[2] != ':')
		return 0;
	db = (unsigned)((at[0] - '0') * 10 + at[1] - '0');
	if (db == 0 || db >= DATABASES)
		return 0;
	*name = slice_of(at + 3, key.len - DATABASE_PREFIX_BYTES);
	return db;
}

#endif
