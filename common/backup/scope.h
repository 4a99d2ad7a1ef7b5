/*
 * scope.h - the keys that a restore, a dump or an undo file covers.
 */
#ifndef BACKUP_SCOPE_H
#define BACKUP_SCOPE_H

#include "proto/json/json_range.h"

/* Zeros cover all keys. */
struct scope {
	struct slice prefix;
	bool is_key;	 /* only the key that equals the prefix */
	bool any_suffix; /* see cli/prefix.h */
	bool database_0; /* no keys of the numbered databases */
};

/* Whether `outer` has every key of `inner`, whatever their databases. */
static inline bool scope_includes(struct scope outer, struct scope inner)
{
	return outer.is_key
		       ? inner.is_key && slice_eq(inner.prefix, outer.prefix)
		       : slice_has_prefix(inner.prefix, outer.prefix);
}

/* The range borrows the prefix and `room`. */
static inline struct key_range scope_range(struct scope s,
					   char room[static KV_KEY_MAX])
{
	struct key_range range = {.prefix = s.prefix,
				  .database_0 = s.database_0};

	if (s.is_key && s.prefix.len < KV_KEY_MAX) {
		memcpy(room, s.prefix.data, s.prefix.len);
		room[s.prefix.len] = '\0';
		range.to = slice_of(room, s.prefix.len + 1);
	}
	return range;
}

#endif
