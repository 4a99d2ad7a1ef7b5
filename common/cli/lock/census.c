/*
 * census.c - see census.h.
 */
#include "cli/lock/census.h"

#include "cli/lock/parts.h"
#include "client/client.h"
#include "txn/range.h"
#include "types/part.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

constexpr uint64_t SCAN_PAGE = 1024;

struct queue_names queue_of_worker(const struct client_queue *q)
{
	return (struct queue_names){q->prefix, q->dead, q->nested, q->issued};
}

struct queue_names queue_with_nested(const struct client_queue *q)
{
	return (struct queue_names){q->prefix, q->dead,
				    q->nested || !name_is_bare(q->prefix),
				    q->issued};
}

/* ---- jobs ---- */

static bool has_job(const struct queue_names *q, struct slice key)
{
	return q->nested || name_has_job(q->prefix, key, q->issued);
}

static bool is_string(const struct item *item)
{
	return item_summary(item).type == TYPE_STRING;
}

static struct request scan_sizes(struct slice prefix, uint64_t limit)
{
	return (struct request){.op = OP_SCAN,
				.range = {prefix, .limit = limit},
				.has_range = true,
				.wants_sizes = true};
}

int queue_find_key(kv *db, const struct queue_names *q, bool is_job,
		   struct buf *key)
{
	struct request req = scan_sizes(q->prefix, 1);
	struct reply reply;
	int r;

	while ((r = client_ask(db, &req, &reply)) == 0) {
		struct slice last = {}, rest;

		buf_clear(key);
		for (size_t i = 0; i < reply.nitems; i++) {
			last = reply.items[i].key;
			if (is_string(&reply.items[i]) &&
			    has_job(q, last) == is_job) {
				buf_append_slice(key, last);
				return buf_failed(key) ? err_no_memory("a key")
						       : 0;
			}
		}
		if (reply.cursor.len == 0 || last.len == 0)
			return KV_ENOTFOUND;
		rest = is_job && !has_job(q, last)
			       ? name_foreign_range(q->prefix, last)
			       : slice_of(nullptr, 0);
		if (!prefix_end(rest, key)) {
			buf_append_slice(key, last);
			buf_append_char(key, '\0');
		}
		if (buf_failed(key))
			return err_no_memory("a key");
		req.range.from = buf_slice(key);
		req.range.limit = MIN(16 * req.range.limit, SCAN_PAGE);
	}
	return r;
}

/* After a colon or slash any string counts, and elsewhere a number: img-17, but
 * not img-2026.txt. */
char queue_find_separator(kv *db, struct slice name)
{
	char prefix[KV_KEY_MAX];
	const struct queue_names q = {.prefix = slice_of(prefix, name.len + 1),
				      .nested = true};
	const char *separator = name.len < KV_KEY_MAX ? ":/.-_" : "";
	struct buf key = {};

	for (; *separator != '\0'; separator++) {
		*(char *)mempcpy(prefix, name.data, name.len) = *separator;
		if (queue_find_key(db, &q, true, &key) == 0 &&
		    (*separator == ':' || *separator == '/' ||
		     name_trailing_digits(buf_slice(&key)) ==
			     key.len - q.prefix.len))
			break;
	}
	buf_release(&key);
	return *separator;
}

bool queue_leaves_others(kv *db, const struct client_queue *q)
{
	const struct queue_names names = queue_of_worker(q);
	char prefix[KEY_TEXT_MAX], text[KEY_TEXT_MAX], separator;
	struct buf key = {};
	bool found;

	if (q->nested)
		return false;
	key_text(q->prefix, prefix);
	if (name_is_bare(q->prefix)) {
		separator = queue_find_separator(db, q->prefix);
		if (separator != '\0')
			err_set(0,
				"'%s' does not include the keys of '%s%c': "
				"write the separator to run them",
				prefix, prefix, separator);
		return separator != '\0';
	}
	/* The second search would pass all its own jobs. */
	found = queue_find_key(db, &names, true, &key) == KV_ENOTFOUND &&
		queue_find_key(db, &names, false, &key) == 0;
	if (found)
		err_set(0,
			"'%s' has only jobs of nested queues, such as '%s': "
			"name that queue, or add --nested to run them all",
			prefix, key_text(buf_slice(&key), text));
	buf_release(&key);
	return found;
}

/* ---- dead letters ---- */

static int note_marked(void *arg, const struct item *jobs, size_t n)
{
	struct letters *l = arg;

	for (const struct item *job = jobs; job != jobs + n; job++) {
		char *key;

		if (!lock_lists_letter(job) ||
		    name_letter(&l->queue, job->key) != LETTER_IF_MARKED)
			continue;
		key = arena_alloc(&l->keys, 1, job->key.len);
		if (key != nullptr)
			buf_append(&l->marked,
				   &(struct slice){memcpy(key, job->key.data,
							  job->key.len),
						   job->key.len},
				   sizeof(struct slice));
		if (key == nullptr || buf_failed(&l->marked))
			return err_no_memory("the dead letters");
	}
	return 0;
}

int letters_open(struct letters *l, kv *db, struct queue_names queue)
{
	*l = (struct letters){.queue = queue};
	return name_is_bare(queue.dead)
		       ? lock_walk_jobs(db, JOB_LIST, queue.dead, note_marked,
					l)
		       : 0;
}

static int by_key(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

bool letters_have(const struct letters *l, struct slice key)
{
	const enum letter letter = name_letter(&l->queue, key);

	return letter == LETTER_YES ||
	       (letter == LETTER_IF_MARKED && l->marked.len != 0 &&
		bsearch(&key, l->marked.data, l->marked.len / sizeof(key),
			sizeof(key), by_key) != nullptr);
}

void letters_release(struct letters *l)
{
	buf_release(&l->marked);
	arena_release(&l->keys);
}

int queue_count_letters(kv *db, const struct queue_names *q, uint64_t *n)
{
	struct request req = scan_sizes(q->dead, 0);
	struct buf cursor = {};
	struct letters letters;
	struct reply reply;
	int r = letters_open(&letters, db, *q);

	*n = 0;
	req.range.whole = true;
	while (r == 0 && (r = client_ask(db, &req, &reply)) == 0) {
		for (size_t i = 0; i < reply.nitems; i++)
			*n += is_string(&reply.items[i]) &&
			      letters_have(&letters, reply.items[i].key);
		if (reply.cursor.len == 0)
			break;
		buf_clear(&cursor);
		buf_append_slice(&cursor, reply.cursor);
		req.cursor = buf_slice(&cursor);
		r = buf_failed(&cursor) ? err_no_memory("a cursor") : 0;
	}
	buf_release(&cursor);
	letters_release(&letters);
	return r;
}

int queue_refuse_letters(const struct queue_names *q, uint64_t n)
{
	const bool is_default = queue_has_default_dead(q);
	char prefix[KEY_TEXT_MAX], dead[KEY_TEXT_MAX];

	assert(n != 0);
	key_text(q->dead, dead);
	return err_set(KV_ECONDITION,
		       "%" PRIu64
		       " %s given up: see 'kv-queue list -v %s', and "
		       "then 'kv-queue retry %s%s%s%s'",
		       n, n == 1 ? "job was" : "jobs were", dead,
		       is_default ? "" : "--dead ", is_default ? "" : dead,
		       is_default ? "" : " ", key_text(q->prefix, prefix));
}

/* ---- both ---- */

static int look_for_job(kv *db, const struct queue_names *q,
			enum queue_state *state)
{
	struct buf key = {};
	const int r = queue_find_key(db, q, true, &key);

	buf_release(&key);
	if (r == 0)
		*state = QUEUE_HAS_JOBS;
	return r != KV_ENOTFOUND ? r : 0;
}

/* A directory does not change while it is open. On a server, the last read
 * finds a job that was retried between the first two. */
static int examine_by_scans(kv *db, const struct queue_names *q,
			    enum queue_state *state)
{
	uint64_t letters = 0;
	int r = look_for_job(db, q, state);

	if (r != 0 || *state == QUEUE_HAS_JOBS || q->dead.len == 0)
		return r;
	r = queue_count_letters(db, q, &letters);
	*state = letters != 0 ? QUEUE_HAS_ONLY_LETTERS : QUEUE_DONE;
	return r != 0 ? r : look_for_job(db, q, state);
}

int queue_examine(kv *db, const struct queue_names *q, enum queue_state *state)
{
	const struct request req = {.op = OP_LOCKS,
				    .range.prefix = q->prefix,
				    .job = {.action = JOB_CENSUS,
					    .dead = q->dead,
					    .nested = q->nested}};
	struct reply reply;
	int r;

	*state = QUEUE_DONE;
	if (client_is_embedded(db) || q->dead.len == 0)
		return examine_by_scans(db, q, state);
	r = client_ask(db, &req, &reply);
	if (r == KV_EDATA) /* a node of 0.9.0, during an upgrade */
		return examine_by_scans(db, q, state);
	if (r == 0 && reply.nitems != 0)
		*state = slice_eq(reply.items->value, slice_str("dead"))
				 ? QUEUE_HAS_ONLY_LETTERS
				 : QUEUE_HAS_JOBS;
	return r;
}
