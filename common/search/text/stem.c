/*
 * stem.c - see stem.h.
 */
#include "search/text/stem.h"

#include "base/buf.h"
#include "base/err.h"

#include <libstemmer.h>

/* What libstemmer gives out. */
static struct sb_stemmer *of(struct stemmer *s)
{
	return (struct sb_stemmer *)s;
}

static int refuse(const char *language)
{
	struct buf names = {0};
	int r;

	for (const char **name = sb_stemmer_list(); *name != NULL; name++)
		buf_printf(&names, " %s", *name);
	buf_append_char(&names, '\0');
	r = err_set(KV_EUSAGE, "unknown stemming language '%s'; available:%s",
		    language, buf_failed(&names) ? "" : names.data);
	buf_release(&names);
	return r;
}

int stemmer_new(struct stemmer **out, const char *language)
{
	*out = NULL;
	if (language == NULL)
		return 0;
	*out = (struct stemmer *)sb_stemmer_new(language, NULL);
	return *out != NULL ? 0 : refuse(language);
}

void stemmer_free(struct stemmer *s)
{
	sb_stemmer_delete(of(s));
}

struct slice stemmer_stem(struct stemmer *s, struct slice word)
{
	const sb_symbol *stem = sb_stemmer_stem(
		of(s), (const sb_symbol *)word.data, (int)word.len);

	/* Without memory the word stays what it is. */
	return stem != NULL ? slice_of(stem, (size_t)sb_stemmer_length(of(s)))
			    : word;
}
