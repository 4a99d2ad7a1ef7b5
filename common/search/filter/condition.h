/*
 * condition.h - whether a value meets a condition; kv-query(7) has the rules.
 *
 * A condition does not change once it is made. Whether it is a mistake can
 * depend on all values of its member, which evidence.h collects.
 */
#ifndef SEARCH_CONDITION_H
#define SEARCH_CONDITION_H

#include "search/filter/operand.h"

/* Ordered so that AND is the minimum, and OR the maximum. */
enum truth { TRUTH_NO, TRUTH_UNKNOWN, TRUTH_YES };

struct condition {
	struct slice written;
	struct where_word name;
	uint64_t path;
	struct slice last_name; /* see member_last_name() */
	bool is_key;		/* it tests the key, and no member */
	struct operand operand;
	/* How many alternatives from this one on test the same member's values.
	 * It is at least 1. */
	size_t siblings;
};

/* Errors as where_parse() and member_resolve(). Release it in any case. */
[[nodiscard]] int condition_init(struct condition *c, const struct scope *s,
				 struct slice written);
void condition_release(struct condition *c);

/* Buffers that are reused between calls, and must be checked for failure. */
struct condition_room {
	struct buf key;	 /* of a value: see text/scalar.h */
	struct buf json; /* a document's own key, as a JSON string */
};

/* The JSON texts that a condition sees in the document in scope.json. */
struct condition_values {
	const struct condition *condition;
	struct json_values *json;
	struct slice text; /* the current one */
};

struct condition_values condition_values(const struct condition *c,
					 const struct scope *s, uint64_t hit,
					 struct condition_room *room);

static inline bool condition_next(struct condition_values *v)
{
	if (v->json == nullptr) { /* the key comes once */
		const bool is_first = v->condition != nullptr;

		v->condition = nullptr;
		return is_first;
	}
	if (!json_values_find(v->json, v->condition->path))
		return false;
	v->text = v->json->text;
	return true;
}

/* With TRUTH_UNKNOWN, *culprit is the JSON text that cannot be compared. */
enum truth condition_test(const struct condition *c, const struct scope *s,
			  uint64_t hit, struct condition_room *room,
			  struct slice *culprit);

/* The same for one value of the member, unless the operator is WHERE_MISSING.
 * It leaves the value's key in `key` if it has needed one, or else nothing. */
enum truth condition_test_value(const struct condition *c, struct slice json,
				struct buf *key);

/* KV_EDATA, for TRUTH_UNKNOWN. */
int condition_refuse(const struct condition *c, struct slice key,
		     struct slice culprit);

#endif
