/*
 * replace.c - see replace.h.
 */
#include "cli/load/replace.h"

#include "base/err.h"
#include "client/client.h"
#include "txn/name.h"

int replace_check_key(const char *prefix, struct slice key)
{
	const struct slice name = slice_str(prefix);
	char text[KEY_TEXT_MAX];

	if (!slice_has_prefix(key, name))
		return err_set(
			KV_EDATA,
			"the key does not begin with the --replace prefix");
	if (name_covers(name, key, ISSUED_UNKNOWN))
		return 0;
	return err_set(KV_EUSAGE,
		       "a --replace name without a separator covers only "
		       "numbered keys, not '%s': end it with its separator, "
		       "such as ':'",
		       key_text(key, text));
}

static int check_item(void *prefix, const struct item *item)
{
	return replace_check_key(*(const char **)prefix, item->key);
}

int replace_check_store(const char *prefix, kv *db)
{
	const struct range keys = {.prefix = slice_str(prefix), .whole = true};

	return name_is_bare(keys.prefix)
		       ? client_scan_keys(db, &keys, check_item,
					  (void *)&prefix)
		       : 0;
}
