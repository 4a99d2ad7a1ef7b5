/*
 * stem.h - the stems of words, which "programs" and "programming" have in
 * common, as libstemmer finds them.
 *
 * A stemmer is used by one thread at a time.
 */
#ifndef SEARCH_STEM_H
#define SEARCH_STEM_H

#include "base/slice.h"

#include <stdint.h>

struct stemmer;

/* For a language by its English name or its code in ISO 639; NULL for NULL.
 * KV_EUSAGE (there is no such language), KV_ENOMEM. */
int stemmer_new(struct stemmer **out, const char *language);
void stemmer_free(struct stemmer *s); /* NULL is allowed */

/* Of a word in lower case; until the next call. */
struct slice stemmer_stem(struct stemmer *s, struct slice word);

/* A number that changes when the language's stems may have. Errors as for
 * stemmer_new(). */
int stemmer_fingerprint(const char *language, uint64_t *out);

#endif
