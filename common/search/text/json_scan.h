/*
 * json_scan.h - what the tokenizer needs of JSON: recognising it, and
 * following the paths of its members.
 */
#ifndef SEARCH_JSON_SCAN_H
#define SEARCH_JSON_SCAN_H

#include "base/algo/json_grammar.h"

#include <stdint.h>

/* A member whose path has more names belongs to the member around it. */
#define JSON_PATH_NAMES_MAX 32u

/* The first bytes of the terms that are no words. */
#define MEMBER_MARK '\001'
#define BREAK_MARK '\002' /* alone: at each word that begins a new value */
#define VALUE_MARK '\003' /* see index/values.h */
#define MEMBER_TERM_MAX 64u

/* Whether the value is a JSON string, or one or more objects or arrays. A byte
 * order mark, NaN, Infinity and control characters in strings are accepted. */
bool json_scan_valid(struct slice value);

/* Whether the punctuation between two words of JSON ends a value and begins or
 * ends a string. No phrase continues across it. */
bool json_scan_separates(const char *at, const char *end);

#define FNV_BASIS 0xcbf29ce484222325u

static inline uint64_t fnv_add(uint64_t hash, char byte)
{
	return (hash ^ (unsigned char)byte) * 0x100000001b3u;
}

/* The term of the member with that dotted path, in `room`. */
struct slice member_term(struct slice path, char room[MEMBER_TERM_MAX]);

/* The members that are open at a position in valid JSON. */
struct json_path {
	uint32_t n;
	struct path_member {
		uint64_t hash;	/* of what follows the head of its path */
		size_t len;	/* of its path */
		uint32_t depth; /* the caller's: brackets around it */
		uint32_t start; /* the caller's: words before its value */
	} members[JSON_PATH_NAMES_MAX];
	char head[MEMBER_TERM_MAX];
};

/* Opens a member; `name` still has its escapes. NULL: the path is full. */
struct path_member *json_path_push(struct json_path *p, struct slice name);

/* member_term() of the innermost member. */
struct slice json_path_term(const struct json_path *p,
			    char room[MEMBER_TERM_MAX]);

#endif
