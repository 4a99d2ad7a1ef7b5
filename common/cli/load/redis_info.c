/*
 * redis_info.c - see redis_info.h.
 */
#include "cli/load/redis_info.h"

#include "base/number.h"
#include "txn/database.h"

#include <ctype.h>

/* The number that directly follows `name` in the text; 0 if there is none. */
static int64_t number_after(struct slice text, const char *name)
{
	const char *at = memmem(text.data, text.len, name, strlen(name));
	const char *end = text.data + text.len;
	size_t len = 0;
	int64_t n;

	if (at == NULL)
		return 0;
	at += strlen(name);
	while (at + len < end && isdigit((unsigned char)at[len]))
		len++;
	return int_from_text(slice_of(at, len), &n) ? n : 0;
}

/* Such as "db3:keys=5,expires=0,avg_ttl=0,subexpiry=1". */
static void note_database(struct redis_info *info, struct slice line)
{
	int64_t db = number_after(line, "db");

	if (!slice_has_prefix(line, slice_str("db")) ||
	    number_after(line, ":keys=") == 0)
		return;
	if (db >= DATABASES) {
		if (info->beyond++ == 0)
			info->first_beyond = db;
		return;
	}
	info->databases |= 1u << db;
	/* The names of Redis and of Valkey. */
	if (number_after(line, ",subexpiry=") != 0 ||
	    number_after(line, ",keys_with_volatile_items=") != 0)
		info->with_field_ttls |= 1u << db;
}

int redis_info_read(struct redis_link *l, struct redis_info *info)
{
	struct resp_reply reply;
	struct slice text;
	const char *end;
	int code;

	*info = (struct redis_info){0};
	redis_send(l, "INFO", slice_of(NULL, 0), "");
	code = redis_expect(l, "INFO", '$', &reply);
	text = reply.text;
	if (code != 0 || text.len == 0)
		return code;
	info->changes = number_after(text, "\nrdb_changes_since_last_save:");
	info->libraries = number_after(text, "\nnumber_of_libraries:");
	info->is_cluster = number_after(text, "\ncluster_enabled:");
	while ((end = memchr(text.data, '\n', text.len)) != NULL) {
		size_t len = (size_t)(end - text.data);

		note_database(info, slice_of(text.data, len));
		text = slice_of(end + 1, text.len - len - 1);
	}
	return 0;
}
