/*
 * cache.c - see cache.h.
 */
#include "proto/resp/script/cache.h"

#include <ctype.h>
#include <strings.h>

/* Unlike EVP_Digest(), these functions neither allocate nor lock, so the
 * sandbox may interrupt them. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

struct cached_script {
	LIST_ENTRY(cached_script) chain;
	TAILQ_ENTRY(cached_script) age;
	struct script_lru *lru;
	struct script_sha sha;
	size_t len;
	char text[];
};

struct script_sha script_sha_of(struct slice text)
{
	static const char digits[] = "0123456789abcdef";
	unsigned char digest[SHA_DIGEST_LENGTH];
	struct script_sha sha = {""};
	SHA_CTX context;

	SHA1_Init(&context);
	SHA1_Update(&context, text.data, text.len);
	SHA1_Final(digest, &context);
	for (size_t i = 0; i < sizeof(digest); i++) {
		sha.hex[2 * i] = digits[digest[i] >> 4];
		sha.hex[2 * i + 1] = digits[digest[i] & 15];
	}
	return sha;
}

void script_cache_init(struct script_cache *cache)
{
	memset(cache, 0, sizeof(*cache));
	for (size_t i = 0; i < SCRIPT_ORIGINS; i++)
		TAILQ_INIT(&cache->lru[i].oldest_first);
}

static void drop(struct script_cache *cache, struct cached_script *s)
{
	LIST_REMOVE(s, chain);
	TAILQ_REMOVE(&s->lru->oldest_first, s, age);
	s->lru->bytes -= sizeof(*s) + s->len;
	cache->count--;
	free(s);
}

static void shrink(struct script_cache *cache, struct script_lru *lru,
		   size_t max)
{
	struct cached_script *s = TAILQ_FIRST(&lru->oldest_first);

	while (s != NULL && lru->bytes > max) {
		struct cached_script *next = TAILQ_NEXT(s, age);

		drop(cache, s);
		s = next;
	}
}

void script_cache_clear(struct script_cache *cache)
{
	for (size_t i = 0; i < SCRIPT_ORIGINS; i++)
		shrink(cache, &cache->lru[i], 0);
}

static struct script_bucket *bucket(struct script_cache *cache, const char *sha)
{
	size_t hash = 0;

	for (size_t i = 0; i < 8; i++)
		hash = hash * 31 + (size_t)tolower((unsigned char)sha[i]);
	return &cache->buckets[hash % SCRIPT_CACHE_BUCKETS];
}

static struct cached_script *find(struct script_cache *cache, const char *sha)
{
	struct cached_script *s = LIST_FIRST(bucket(cache, sha));

	while (s != NULL && strncasecmp(s->sha.hex, sha, SCRIPT_SHA_LEN) != 0)
		s = LIST_NEXT(s, chain);
	return s;
}

bool script_cache_find(struct script_cache *cache, struct slice sha,
		       struct slice *text)
{
	struct cached_script *s =
		sha.len == SCRIPT_SHA_LEN ? find(cache, sha.data) : NULL;

	if (s == NULL)
		return false;
	TAILQ_REMOVE(&s->lru->oldest_first, s, age);
	TAILQ_INSERT_TAIL(&s->lru->oldest_first, s, age);
	*text = slice_of(s->text, s->len);
	return true;
}

bool script_cache_add(struct script_cache *cache, const struct script_sha *sha,
		      struct slice text, enum script_origin origin, size_t max)
{
	struct cached_script *old = find(cache, sha->hex);
	size_t size = sizeof(*old) + text.len;
	struct cached_script *s = malloc(size);

	if (s == NULL)
		return false;
	*s = (struct cached_script){
		.lru = &cache->lru[origin], .sha = *sha, .len = text.len};
	if (text.len != 0)
		memcpy(s->text, text.data, text.len);
	if (old != NULL)
		drop(cache, old);
	shrink(cache, s->lru, size < max ? max - size : 0);
	LIST_INSERT_HEAD(bucket(cache, sha->hex), s, chain);
	TAILQ_INSERT_TAIL(&s->lru->oldest_first, s, age);
	s->lru->bytes += size;
	cache->count++;
	return true;
}
