/*
 * kv-edit_format.c - see kv-edit_format.h.
 */
#include "kv-edit_format.h"

#include "base/err.h"
#include "proto/json/json_read.h"
#include "search/text/json_scan.h"

#include <stdcountof.h>
#include <stdio.h>

const char *format_extension(struct slice key, struct slice value)
{
	/* Only these: given .gz or .gpg, an editor would convert the file. */
	static const char *const known[] = {
		".conf", ".css",  ".csv", ".env",  ".html", ".ini",
		".js",	 ".json", ".lua", ".md",   ".py",   ".sh",
		".sql",	 ".toml", ".xml", ".yaml", ".yml",
	};

	if (value.len != 0 && memchr(value.data, '\0', value.len) != NULL)
		return ".bin";
	if (json_scan_valid(value))
		return ".json";
	for (size_t i = 0; i < countof(known); i++) {
		struct slice end = slice_str(known[i]);

		if (key.len >= end.len &&
		    slice_eq(slice_from(key, key.len - end.len), end))
			return known[i];
	}
	/* Editors recognise a script by its first line. */
	return slice_has_prefix(value, slice_str("#!")) ? "" : ".txt";
}

/* Search accepts more than RFC 8259, such as JSON Lines. The result has to meet
 * the same standard as the value did. */
bool format_breaks_json(struct slice before, struct slice after)
{
	char why[ERR_TEXT_MAX];
	int r = json_scan_valid(before)
			? json_check_syntax(slice_strip(after, WHITE_SPACE))
			: 0;

	if (r == 0)
		return false;
	if (r == KV_ETOOBIG)
		snprintf(why, sizeof(why), "cannot be checked as JSON: %s",
			 err_text());
	else
		snprintf(why, sizeof(why), "is no longer JSON (%s)",
			 err_text());
	if (json_check_syntax(slice_strip(before, WHITE_SPACE)) != 0) {
		if (json_scan_valid(after))
			return false;
		snprintf(why, sizeof(why), "is no longer JSON");
	}
	err_set(0, "the value %s", why);
	return true;
}
