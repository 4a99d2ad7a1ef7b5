/*
 * rights.c - see rights.h.
 */
#include "txn/rights.h"

#include "base/bytes.h"
#include "base/err.h"

#include <ctype.h>
#include <stdlib.h>

const struct rights rights_of_nobody = {.name = ""};

/* One block of memory: the struct, the prefixes, the text, the same cut into
 * words, and what the prefixes stand for. */
struct block {
	struct rights rights;
	char *text, *words, *decoded;
	struct slice prefixes[];
};

static struct block *block_new(struct slice text)
{
	size_t nwords = text.len / 2 + 1, len = text.len + 1;
	struct block *b;
	char *copy;

	b = calloc(1, sizeof(*b) + 2 * nwords * sizeof(*b->prefixes) + 3 * len);
	if (b == NULL)
		return NULL;
	b->rights.keys[RIGHT_READ].prefixes = b->prefixes;
	b->rights.keys[RIGHT_WRITE].prefixes = b->prefixes + nwords;
	copy = (char *)(b->prefixes + 2 * nwords);
	b->text = copy;
	b->words = copy + len;
	b->decoded = b->words + len;
	memcpy(copy, text.data, text.len);
	memcpy(b->words, text.data, text.len);
	b->rights.text = slice_of(copy, text.len);
	return b;
}

static bool is_name(const char *text)
{
	size_t len = strlen(text);

	for (size_t i = 0; i < len; i++)
		if (!isalnum((unsigned char)text[i]) &&
		    strchr("._-@", text[i]) == NULL)
			return false;
	return len != 0 && len <= RIGHTS_NAME_MAX;
}

/* Into its place, unless one that is there already says as much; those that it
 * says as well go. */
static void add_prefix(struct rights_keys *keys, struct slice prefix)
{
	size_t n = 0, at = 0;

	for (size_t i = 0; i < keys->n; i++)
		if (slice_has_prefix(prefix, keys->prefixes[i]))
			return;
	for (size_t i = 0; i < keys->n; i++)
		if (!slice_has_prefix(keys->prefixes[i], prefix))
			keys->prefixes[n++] = keys->prefixes[i];
	while (at < n && slice_cmp(keys->prefixes[at], prefix) < 0)
		at++;
	memmove(keys->prefixes + at + 1, keys->prefixes + at,
		(n - at) * sizeof(prefix));
	keys->prefixes[at] = prefix;
	keys->n = n + 1;
}

/* Appends what the text stands for to `to`; its end, or NULL. */
static char *decode(char *to, const char *text)
{
	for (; *text != '\0'; text++) {
		unsigned byte = (unsigned char)*text;

		if (*text == '\\') {
			if (strspn(text + 1, "01234567") < 3 || text[1] > '3')
				return NULL;
			byte = 0;
			for (int i = 0; i < 3; i++)
				byte = byte * 8 + (unsigned)(*++text - '0');
		}
		*to++ = (char)byte;
	}
	return to;
}

static int take_right(struct block *b, const char *word)
{
	const char *colon = strchr(word, ':');
	size_t kinds = colon != NULL ? (size_t)(colon - word) : 0;
	struct slice prefix;
	char *end;

	if (strcmp(word, "admin") == 0) {
		b->rights.admin = true;
		add_prefix(&b->rights.keys[RIGHT_READ], slice_str(""));
		return 0;
	}
	if (strcmp(word, "script") == 0) {
		b->rights.scripts = true;
		memset(b->text + (word - b->words), ' ', strlen(word));
		return 0;
	}
	if (kinds == 0 || kinds > 2 || strspn(word, "rw") != kinds ||
	    (kinds == 2 && word[0] == word[1]))
		return err_set(KV_EDATA,
			       "invalid right '%s': expected r:PREFIX, "
			       "w:PREFIX, rw:PREFIX, script or admin",
			       word);
	end = decode(b->decoded, colon + 1);
	if (end == NULL)
		return err_set(
			KV_EDATA,
			"invalid escape in '%s': a backslash needs three octal "
			"digits; write a literal backslash as \\134",
			word);
	prefix = slice_of(b->decoded, (size_t)(end - b->decoded));
	b->decoded = end;
	for (size_t i = 0; i < kinds; i++)
		add_prefix(&b->rights.keys[word[i] == 'r' ? RIGHT_READ
							  : RIGHT_WRITE],
			   prefix);
	return 0;
}

int rights_new(struct rights **out, struct slice text)
{
	struct block *b;
	char *rest, *word;
	int r = 0;

	if (text.len > RIGHTS_TEXT_MAX || text.len == 0)
		return err_set(KV_EDATA,
			       "a user's rights must have 1 to %u bytes",
			       RIGHTS_TEXT_MAX);
	b = block_new(text);
	if (b == NULL)
		return err_set(KV_ENOMEM, "out of memory for a user's rights");
	rest = b->words;
	b->rights.name = strsep(&rest, " \t");
	if (!is_name(b->rights.name))
		r = err_set(KV_EDATA,
			    "invalid user name '%s': use at most %u letters, "
			    "digits and . _ - @",
			    b->rights.name, RIGHTS_NAME_MAX);
	while (r == 0 && (word = strsep(&rest, " \t")) != NULL)
		if (word[0] != '\0')
			r = take_right(b, word);
	if (r != 0)
		free(b);
	else
		*out = &b->rights;
	return r;
}

void rights_free(struct rights *rights)
{
	free(rights);
}

static bool has_one_of(struct slice key, const struct rights_keys *keys)
{
	for (size_t i = 0; i < keys->n; i++) {
		struct slice prefix = keys->prefixes[i];

		if (prefix.len <= key.len &&
		    bytes_equal(prefix.data, key.data, prefix.len))
			return true;
	}
	return false;
}

bool rights_allow(const struct rights *rights, enum right right,
		  struct slice key)
{
	return has_one_of(key, &rights->keys[right]);
}

/* What all keys of the range begin with, for all that is known. */
static struct slice common_prefix(const struct range *range)
{
	struct slice from = range->from, to = range->to;
	size_t len = 0;

	while (len < from.len && len < to.len && from.data[len] == to.data[len])
		len++;
	return len > range->prefix.len ? slice_of(from.data, len)
				       : range->prefix;
}

bool rights_cover(const struct rights *rights, enum right right,
		  const struct range *range)
{
	return has_one_of(common_prefix(range), &rights->keys[right]);
}

bool rights_part(const struct rights *rights, const struct range *range,
		 size_t i, struct range *part)
{
	const struct rights_keys *keys = &rights->keys[RIGHT_READ];

	*part = *range;
	if (rights_cover(rights, RIGHT_READ, range))
		return i == 0;
	for (size_t j = 0; j < keys->n; j++) {
		struct slice prefix =
			keys->prefixes[range->reverse ? keys->n - 1 - j : j];

		if (!slice_has_prefix(prefix, range->prefix) || i-- != 0)
			continue;
		part->prefix = prefix;
		return true;
	}
	return false;
}

static const char *verb(enum right right)
{
	return right == RIGHT_READ ? "read" : "write";
}

static int refuse_nobody(void)
{
	return err_set(KV_EPERM, "authentication required: set KV_TOKEN_FILE");
}

int rights_refuse(const struct rights *rights, enum right right,
		  struct slice key)
{
	char text[KEY_TEXT_MAX];

	if (rights->text.len == 0)
		return refuse_nobody();
	return err_set(KV_EPERM, "permission denied: '%s' may not %s '%s'",
		       rights->name, verb(right), key_text(key, text));
}

int rights_refuse_range(const struct rights *rights, enum right right,
			const struct range *range)
{
	struct slice prefix = common_prefix(range);
	char text[KEY_TEXT_MAX];

	if (rights->text.len == 0)
		return refuse_nobody();
	if (prefix.len == 0)
		return err_set(KV_EPERM,
			       "permission denied: '%s' may not %s all keys",
			       rights->name, verb(right));
	return err_set(
		KV_EPERM,
		"permission denied: '%s' may not %s all keys with prefix '%s'",
		rights->name, verb(right), key_text(prefix, text));
}

int rights_check_admin(const struct rights *rights)
{
	if (rights == NULL || rights->admin)
		return 0;
	if (rights->text.len == 0)
		return refuse_nobody();
	return err_set(KV_EPERM,
		       "permission denied: '%s' may not run admin commands",
		       rights->name);
}
