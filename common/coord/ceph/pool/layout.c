/*
 * layout.c - see layout.h.
 *
 * An entry: checksum (4), kind (1), version (8), deadline (8), from ENTRY_LARGE
 * on three words (8 each), and the value. Numbers are little-endian.
 */
#include "coord/ceph/pool/layout.h"

#include "base/bytes.h"
#include "base/err.h"
#include "base/number.h"

#include <bsd/stdlib.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#define WORDS_AT 21u
#define LARGE_PREFIX LAYOUT_ROOT ".value."
#define DEPTH_MAX 63u

/* ---- entries ---- */

static uint32_t sum_of(struct slice name, struct slice bytes)
{
	return (uint32_t)XXH3_64bits_withSeed(bytes.data + 4, bytes.len - 4,
					      XXH3_64bits(name.data, name.len));
}

static size_t value_at(enum entry_kind kind)
{
	return kind >= ENTRY_LARGE ? ENTRY_OVERHEAD : WORDS_AT;
}

/* A logged change has a key and a header beside its value. */
static uint64_t large_max(struct slice name)
{
	return KV_VALUE_MAX +
	       (name.data[0] == NAME_CHANGES ? 2 * KV_KEY_MAX : 0);
}

struct slice entry_encode(const struct entry *e, struct slice name, char *room)
{
	size_t at = value_at(e->kind);
	struct slice bytes = slice_of(room, at + e->value.len);

	room[4] = (char)e->kind;
	put_le64(room + 5, e->version);
	put_le64(room + 13, e->expires_ms);
	for (size_t i = 0; WORDS_AT + 8 * i < at; i++)
		put_le64(room + WORDS_AT + 8 * i, e->words[i]);
	if (e->value.len != 0)
		memcpy(room + at, e->value.data, e->value.len);
	put_le32(room, sum_of(name, bytes));
	return bytes;
}

struct entry entry_decode(struct slice name, struct slice bytes)
{
	const struct entry damaged = {.kind = ENTRY_DAMAGED};
	struct entry e = {.kind = ENTRY_NONE};
	size_t at;

	if (bytes.data == NULL)
		return e;
	if (bytes.len < WORDS_AT || get_le32(bytes.data) != sum_of(name, bytes))
		return damaged;
	e.kind = (unsigned char)bytes.data[4];
	at = value_at(e.kind);
	if (e.kind == ENTRY_NONE || e.kind >= ENTRY_DAMAGED || bytes.len < at)
		return damaged;
	e.version = get_le64(bytes.data + 5);
	e.expires_ms = get_le64(bytes.data + 13);
	for (size_t i = 0; WORDS_AT + 8 * i < at; i++)
		e.words[i] = get_le64(bytes.data + WORDS_AT + 8 * i);
	e.value = slice_of(bytes.data + at, bytes.len - at);
	return e.kind == ENTRY_LARGE && e.large.len > large_max(name) ? damaged
								      : e;
}

struct slice system_key_subject(struct slice key)
{
	const char *from = key.data + strlen(KEY_SYSTEM_PREFIX);
	const char *end = key.data + key.len;
	const char *colon = memchr(from, ':', (size_t)(end - from));

	return colon != NULL ? slice_of(colon + 1, (size_t)(end - colon - 1))
			     : slice_of(end, 0);
}

uint64_t layout_new_id(void)
{
	uint64_t id = 0;

	while (id == 0)
		arc4random_buf(&id, sizeof(id));
	return id;
}

void large_name(uint64_t id, char object[CEPH_OBJECT_MAX])
{
	snprintf(object, CEPH_OBJECT_MAX, LARGE_PREFIX "%016" PRIx64, id);
}

uint64_t large_id(const char *object)
{
	char again[CEPH_OBJECT_MAX];
	uint64_t id;

	if (sscanf(object, LARGE_PREFIX "%16" SCNx64, &id) != 1)
		return 0;
	large_name(id, again);
	return strcmp(object, again) == 0 ? id : 0;
}

uint64_t large_sum(struct slice value)
{
	return XXH3_64bits(value.data, value.len);
}

/* ---- buckets ---- */

static struct bucket bucket_of(uint64_t family, size_t n, unsigned depth)
{
	struct bucket b = {.depth = depth};

	snprintf(b.object, sizeof(b.object), LAYOUT_ROOT ".%" PRIx64 ".%zu",
		 family, n);
	return b;
}

struct bucket bucket_half(const struct bucket *b, uint64_t family,
			  unsigned side)
{
	return bucket_of(family, side, b->depth + 1);
}

struct ceph_call bucket_call(const struct bucket *b, enum ceph_verb verb)
{
	struct ceph_call call = {.verb = verb};

	memcpy(call.object, b->object, sizeof(call.object));
	if (verb == CEPH_READ)
		pairs_add_name(&call.get, HEAD_NAME);
	return call;
}

static int refuse_damaged(const char *object, const char *how)
{
	return err_set(KV_EDAMAGED,
		       "Ceph object '%s' is %s; load a dump into a new pool or "
		       "namespace",
		       object, how);
}

int bucket_result(struct bucket *b, const struct ceph_call *call,
		  struct entry *head)
{
	int r = ceph_result(call);

	if (r != 0)
		return r == KV_ENOTFOUND ? refuse_damaged(b->object, "missing")
					 : r;
	*head = entry_decode(HEAD_NAME, pairs_find(&call->found, HEAD_NAME));
	if (head->kind != ENTRY_HEAD || b->depth > DEPTH_MAX ||
	    (head_logs(head) && !slice_eq(head->value, HEAD_LOGS)))
		return refuse_damaged(b->object, "damaged");
	head->value = head_logs(head) ? HEAD_LOGS : slice_of(NULL, 0);
	if (head->head.state != BUCKET_SPLIT || b->halves != NULL)
		return 0;
	b->halves = calloc(2, sizeof(*b->halves));
	if (b->halves == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	for (unsigned side = 0; side < 2; side++)
		b->halves[side] = bucket_half(b, head->head.family, side);
	return 0;
}

uint64_t bucket_count(const struct ceph_call *call)
{
	int64_t n;

	return int_from_text(pairs_find(&call->found, COUNT_NAME), &n) && n > 0
		       ? (uint64_t)n
		       : 0;
}

void call_add_entry(struct ceph_call *call, struct pairs *to, struct slice name,
		    const struct entry *e)
{
	char *room = arena_alloc(&call->memory, 1,
				 name.len + ENTRY_OVERHEAD + e->value.len);

	if (room == NULL) {
		to->buf.failed = true;
		return;
	}
	name.data = memcpy(room, name.data, name.len);
	pairs_add(to, name, entry_encode(e, name, room + name.len));
}

static void add_head(struct ceph_call *call, struct pairs *to,
		     const struct entry *head)
{
	call_add_entry(call, to, HEAD_NAME, head);
}

void bucket_guard(struct ceph_call *call, const struct entry *head,
		  struct entry *next)
{
	add_head(call, &call->expect, head);
	if (next == NULL)
		return;
	next->head.epoch++;
	add_head(call, &call->set, next);
}

/* That somebody else has made the object is as good. */
static int put_head(struct ceph *ceph, const struct bucket *b,
		    enum ceph_verb verb, const struct entry *head)
{
	struct ceph_call call = bucket_call(b, verb);
	int r;

	add_head(&call, &call.set, head);
	r = ceph_write(ceph, &call);
	return r == KV_ECONDITION ? 0 : r;
}

int bucket_create(struct ceph *ceph, const struct bucket *b,
		  const struct entry *like)
{
	return put_head(ceph, b, CEPH_CREATE,
			&(struct entry){.kind = ENTRY_HEAD,
					.version = like->version,
					.value = like->value});
}

int bucket_each_page(struct ceph *ceph, struct bucket *b, struct slice prefix,
		     int (*fn)(void *arg, const struct pairs *page), void *arg)
{
	struct ceph_call before = {.more = true};
	struct slice last = {0};
	struct entry head;
	int r = 0;

	while (r == 0 && before.more) {
		struct ceph_call call = bucket_call(b, CEPH_READ);

		call.list.prefix = prefix;
		call.list.from = last;
		call.list.behind = true;
		call.list.max = CEPH_PAGE_MAX;
		(void)ceph_run(ceph, &call);
		r = bucket_result(b, &call, &head);
		if (r == 0 && b->halves != NULL)
			r = err_set(KV_ECONDITION, "bucket '%s' has been split",
				    b->object);
		if (r == 0 && pairs_count(&call.listed) != 0) {
			last = pairs_at(&call.listed,
					pairs_count(&call.listed) - 1)
				       .name;
			r = fn(arg, &call.listed);
		}
		ceph_call_release(&before);
		before = call;
	}
	ceph_call_release(&before);
	return r;
}

/* ---- the root ---- */

static const struct bucket root_object = {.object = LAYOUT_ROOT};

static int get_head(struct ceph *ceph, const struct bucket *b,
		    struct entry *head)
{
	struct ceph_call call = bucket_call(b, CEPH_READ);
	int r = ceph_run(ceph, &call);

	*head = entry_decode(HEAD_NAME, pairs_find(&call.found, HEAD_NAME));
	head->value = slice_of(NULL, 0);
	ceph_call_release(&call);
	return r;
}

/* Stores *root if there is no store yet; then reads it. The root is made before
 * the buckets, so a bucket without it is not a new store but damage. */
static int find_root(struct ceph *ceph, struct entry *root)
{
	struct bucket first = bucket_of(0, 0, 0);
	struct entry found;
	int r = get_head(ceph, &root_object, &found);

	if (r == KV_ENOTFOUND)
		r = get_head(ceph, &first, &found);
	if (r == KV_ENOTFOUND)
		r = put_head(ceph, &root_object, CEPH_CREATE, root);
	if (r == 0)
		r = get_head(ceph, &root_object, root);
	if (r != 0)
		return r == KV_ENOTFOUND
			       ? refuse_damaged(LAYOUT_ROOT, "missing")
			       : r;
	if (root->kind != ENTRY_ROOT ||
	    root->root.buckets - 1 >= LAYOUT_BUCKETS_MAX)
		return refuse_damaged(LAYOUT_ROOT,
				      "corrupt or belongs to another program");
	if (root->version > LAYOUT_FORMAT)
		return err_set(KV_EFORMAT,
			       "the store in this pool has format %" PRIu64
			       ", which needs a newer release",
			       root->version);
	return 0;
}

/* Several may do this at once, or one may finish what another began. */
static int make_buckets(struct layout *l, struct entry *root)
{
	int r = 0;

	for (size_t i = 0; i < l->nbuckets && r == 0; i++)
		r = bucket_create(l->ceph, &l->buckets[i], &(struct entry){0});
	root->version = LAYOUT_FORMAT_NO_LOG;
	return r != 0 ? r : put_head(l->ceph, &root_object, CEPH_UPDATE, root);
}

int layout_open(struct layout *l, struct ceph *ceph, uint64_t buckets,
		uint64_t keys_max)
{
	struct entry root = {
		.kind = ENTRY_ROOT,
		.root.seed = layout_new_id(),
		.root.buckets = buckets != 0 ? buckets : LAYOUT_BUCKETS,
		.root.keys_max = keys_max != 0 ? keys_max : LAYOUT_KEYS_MAX,
	};
	int r = find_root(ceph, &root);

	*l = (struct layout){.ceph = ceph,
			     .seed = root.root.seed,
			     .keys_max = root.root.keys_max};
	if (r != 0)
		return r;
	if ((buckets != 0 && buckets != root.root.buckets) ||
	    (keys_max != 0 && keys_max != l->keys_max))
		return err_set(KV_EUSAGE,
			       "the store in this pool was created with "
			       "--buckets %" PRIu64 " --bucket-keys %" PRIu64
			       ", which cannot be changed",
			       root.root.buckets, l->keys_max);
	l->buckets = calloc(root.root.buckets, sizeof(*l->buckets));
	if (l->buckets == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	l->nbuckets = root.root.buckets;
	for (size_t i = 0; i < l->nbuckets; i++)
		l->buckets[i] = bucket_of(0, i, 0);
	l->is_new = root.version == 0;
	return l->is_new ? make_buckets(l, &root) : 0;
}

int layout_upgrade(struct layout *l, uint64_t format)
{
	struct entry root;
	int r = get_head(l->ceph, &root_object, &root);

	if (r != 0 || root.version >= format)
		return r;
	root.version = format;
	return put_head(l->ceph, &root_object, CEPH_UPDATE, &root);
}

static void free_buckets(struct bucket *list, size_t n)
{
	for (size_t i = 0; list != NULL && i < n; i++) {
		free_buckets(list[i].halves, 2);
		free(list[i].user);
	}
	free(list);
}

void layout_close(struct layout *l)
{
	free_buckets(l->buckets, l->nbuckets);
}

uint64_t layout_hash(const struct layout *l, struct slice tag)
{
	return XXH3_64bits_withSeed(tag.data, tag.len, l->seed);
}

struct bucket *layout_find(const struct layout *l, uint64_t hash)
{
	struct bucket *b = &l->buckets[hash % l->nbuckets];

	while (b->halves != NULL)
		b = &b->halves[bucket_side(b, hash)];
	return b;
}

bool layout_leads_to(const struct layout *l, uint64_t hash,
		     const struct bucket *b)
{
	const struct bucket *at = &l->buckets[hash % l->nbuckets];

	while (at != b && at->halves != NULL)
		at = &at->halves[bucket_side(at, hash)];
	return at == b;
}

bool layout_is_stray(const struct layout *l, const struct bucket *b,
		     struct slice name)
{
	return name_is_system(name) && name_tag(name).len != 0 &&
	       !layout_leads_to(l, layout_hash(l, name_tag(name)), b);
}
