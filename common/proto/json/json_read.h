/*
 * json_read.h - the members of an object or a list in JSON, one after the other
 * (inside proto/ only).
 *
 * Each is checked in full: this accepts exactly what RFC 8259 does, less what
 * the protocol does not carry. A string without escapes is then used where it
 * lies.
 *
 * cJSON could make a tree of all of it. That took 400,000 instructions for a
 * bulk_set of 100 records and 630,000 for a reply with as many, where this
 * takes 160,000 and 300,000; and to keep its nodes out of malloc() it needed
 * hooks, which are the whole program's.
 */
#ifndef PROTO_JSON_READ_H
#define PROTO_JSON_READ_H

#include "proto/json/json.h"

struct json_value {
	struct slice text; /* as it is written; a string without its quotes */
	unsigned n;	   /* of a list or object: its members */
	char type;	   /* how it begins: " [ { t f n, or 0 for a number */
	bool escaped;	   /* a string that is not what it stands for */
};

struct json_member {
	struct json_value name; /* of an object's member: a string */
	struct json_value value;
};

struct json_reader {
	const char *start, *at, *end;
	struct json_strict strict;
	char closes; /* '}' or ']' */
	bool begun;
	int code; /* KV_EDATA, with err_text(), if something was refused */
};

/* The members of the object that is all of the line; those of a list or object
 * among them. */
void json_read_line(struct json_reader *r, struct slice line);
void json_read_value(struct json_reader *r, const struct json_value *value);

/* Checks text that is one value of any type. 0 or KV_EDATA. */
int json_read_single(struct slice text, struct json_value *out);

/* The same without the protocol's limits on escapes and numbers, and with 1024
 * levels of nesting. KV_ETOOBIG: there are more. KV_EDATA. */
int json_check_syntax(struct slice text);

/* The next member, checked in full; false: there is none, or r->code is set. */
bool json_next(struct json_reader *r, struct json_member *member);

int json_unescape(struct arena *a, const struct json_value *string,
		  struct slice *out);

/* What a string stands for; it lives as long as the line and the arena's
 * memory. KV_ENOMEM. */
static inline int json_text(struct arena *a, const struct json_value *string,
			    struct slice *out)
{
	if (string->escaped)
		return json_unescape(a, string, out);
	*out = string->text;
	return 0;
}

int json_number(const struct json_value *number, double *out);

int json_no_memory(void); /* KV_ENOMEM, with its text */

#endif
