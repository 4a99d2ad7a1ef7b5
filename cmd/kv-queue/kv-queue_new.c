/*
 * kv-queue_new.c - see kv-queue_new.h.
 *
 * Workers go on meanwhile. A job moves atomically from the queue to the dead
 * letters or the results, so the queue is read before those. It moves back with
 * "retry", so the dead letters are also read before the queue.
 */
#include "kv-queue_new.h"

#include "base/algo/hash_index.h"
#include "base/algo/json_string.h"
#include "base/err.h"
#include "cli/lock/census.h"
#include "client/client.h"
#include "client/open.h"
#include "ops/job_result.h"
#include "txn/lock_name.h"

#include <stdlib.h>

#define LEASE_MS 10000U

/* A result or dead letter. */
struct remain {
	struct slice key;
	size_t job;
	uint64_t queued_as; /* see struct job_fate */
};

struct selection {
	kv *db;
	struct client_lock *lock; /* or NULL */
	struct queue_names queue;
	struct letters letters;
	struct job_survey *survey;
	XXH128_hash_t *digests;	 /* one for each job */
	struct hash_index index; /* of the first with each value */
	struct job_summary result;
	bool notes_letters;
};

/* ---- taking turns ---- */

/* A server has granted the lock, and has made way for this process since. */
static int is_taken(kv *db, struct slice name, bool *taken)
{
	const struct request req = {.op = OP_LOCKS,
				    .range = {.prefix = name, .limit = 1}};
	struct reply reply;
	int r = client_ask(db, &req, &reply);

	*taken = r == 0 && reply.nitems != 0;
	return r;
}

int new_jobs_begin(struct new_jobs_turn *turn, kv **db, struct kv_options where,
		   struct slice prefix)
{
	bool taken = false;
	int r = lock_name_holder(&turn->holder);

	buf_append_slice(&turn->name, prefix);
	buf_append_str(&turn->name, ADD_LOCK_SUFFIX);
	if (r != 0 || buf_failed(&turn->name))
		return err_no_memory("the name of a lock");
	turn->lock = (struct client_lock){.name = buf_slice(&turn->name),
					  .holder = buf_slice(&turn->holder),
					  .ttl_ms = LEASE_MS};
	r = kv_open(db, &where);
	if (r == 0 && client_is_embedded(*db)) {
		r = is_taken(*db, turn->lock.name, &taken);
		if (!taken)
			return r;
		kv_close(*db);
		*db = NULL;
		where.server_only = true;
		r = kv_open(db, &where);
	}
	if (r == 0)
		r = lock_refuse_masterless(*db, "job queues");
	return r != 0 ? r
		      : lock_take(*db, &turn->lock, UINT64_MAX,
				  open_timeout_ms(&where));
}

/* If that fails, the lease expires. */
void new_jobs_end(struct new_jobs_turn *turn, kv *db)
{
	struct err_saved earlier;

	err_save(&earlier);
	if (turn->lock.token != 0)
		(void)lock_leave(db, &turn->lock);
	(void)err_restore(0, &earlier);
	buf_release(&turn->name);
	buf_release(&turn->holder);
}

static int keep_turn(void *arg)
{
	const struct selection *s = arg;

	return s->lock != NULL && s->lock->token != 0 &&
			       lock_clock_ms() - s->lock->from_ms > LEASE_MS / 3
		       ? lock_renew(s->db, s->lock)
		       : 0;
}

/* ---- comparing ---- */

static bool find_place(const struct selection *s, XXH128_hash_t digest,
		       size_t *place)
{
	for (size_t probe = 0;
	     hash_index_next(&s->index, (uint32_t)digest.low64, &probe, place);)
		if (XXH128_isEqual(s->digests[*place], digest))
			return true;
	return false;
}

static struct job_fate *find(const struct selection *s, XXH128_hash_t digest)
{
	size_t place;

	return find_place(s, digest, &place) ? &s->survey->fates[place] : NULL;
}

static bool has_job(const struct selection *s, struct slice key)
{
	return slice_has_prefix(key, s->queue.prefix) &&
	       (s->queue.nested ||
		name_has_job(s->queue.prefix, key, s->queue.issued));
}

static uint64_t hash_after(struct slice prefix, struct slice key)
{
	return XXH3_64bits(key.data + prefix.len, key.len - prefix.len);
}

static int note_remain(const struct selection *s, const struct job_fate *fate,
		       struct slice key, uint64_t queued_as)
{
	struct job_survey *survey = s->survey;
	char *copy = arena_alloc(&survey->keys, 1, key.len);

	if (copy != NULL)
		buf_append(&survey->remains,
			   &(struct remain){
				   {memcpy(copy, key.data, key.len), key.len},
				   (size_t)(fate - survey->fates),
				   queued_as},
			   sizeof(struct remain));
	return copy == NULL || buf_failed(&survey->remains)
		       ? err_no_memory("the results")
		       : 0;
}

static int note_job(void *arg, const struct item *item)
{
	const struct selection *s = arg;
	struct buf *stranger = &s->survey->stranger;
	struct job_fate *fate;

	if (item->part || !has_job(s, item->key))
		return 0;
	fate = find(s, job_digest(item->value));
	if (fate != NULL) {
		fate->is_queued = true;
		fate->queued_as = hash_after(s->queue.prefix, item->key);
	} else if (stranger->len == 0) {
		char key[KEY_TEXT_MAX], value[KEY_TEXT_MAX];

		buf_printf(stranger, "'%s' (%s)", key_text(item->key, key),
			   key_text(item->value, value));
	}
	return buf_failed(stranger) ? err_no_memory("a key") : 0;
}

static int note_letter(void *arg, const struct item *item)
{
	const struct selection *s = arg;
	struct job_fate *fate =
		!item->part && letters_have(&s->letters, item->key)
			? find(s, job_digest(item->value))
			: NULL;

	if (fate == NULL)
		return 0;
	fate->is_dead = true;
	return s->notes_letters
		       ? note_remain(s, fate, item->key,
				     hash_after(s->queue.dead, item->key))
		       : 0;
}

/* Several queues may share a prefix for their results. */
static int note_result(void *arg, const struct item *item)
{
	struct selection *s = arg;
	struct job_summary *result = &s->result;
	struct job_fate *fate;

	if (item->part || !job_result_read(item->value, result))
		return 0;
	if (buf_failed(&result->key_text) || buf_failed(&result->job_text))
		return err_no_memory("a result");
	fate = has_job(s, result->key) ? find(s, result->digest) : NULL;
	if (fate == NULL)
		return 0;
	fate->has_result = true;
	fate->has_succeeded |= result->status == 0;
	fate->worker_died = result->worker_died;
	fate->status = result->status;
	return note_remain(s, fate, item->key,
			   hash_after(s->queue.prefix, result->key));
}

static int read_all(struct selection *s, struct slice prefix,
		    client_item_fn *fn)
{
	const struct range range = {.prefix = prefix, .whole = true};

	return client_scan(
		s->db, &range,
		s->lock != NULL && s->lock->token != 0 ? SCAN_INTERLEAVED : 0,
		fn, keep_turn, s);
}

static int read_letters(struct selection *s, bool notes)
{
	int r = letters_open(&s->letters, s->db, s->queue);

	s->notes_letters = notes;
	if (r == 0)
		r = read_all(s, s->queue.dead, note_letter);
	letters_release(&s->letters);
	return r;
}

static int compare(struct selection *s, struct slice results,
		   const struct change *jobs, size_t n)
{
	struct job_fate *fates = s->survey->fates;
	int r;

	for (size_t i = 0; i < n; i++) {
		s->digests[i] = job_digest(jobs[i].value);
		fates[i].is_repeat = find_place(s, s->digests[i], &(size_t){0});
		if (!fates[i].is_repeat)
			hash_index_add(&s->index, (uint32_t)s->digests[i].low64,
				       i);
	}
	r = read_letters(s, false);
	if (r == 0)
		r = read_all(s, s->queue.prefix, note_job);
	if (r == 0)
		r = read_letters(s, true);
	if (r == 0 && results.len != 0)
		r = read_all(s, results, note_result);
	return r != 0 ? r : keep_turn(s);
}

int job_survey_take(struct job_survey *survey, kv *db,
		    struct new_jobs_turn *turn,
		    const struct client_queue *queue, const struct change *jobs,
		    size_t n)
{
	struct selection s = {.db = db,
			      .lock = turn != NULL ? &turn->lock : NULL,
			      .queue = queue_of_worker(queue),
			      .survey = survey};
	int r;

	if (queue->results.len != 0 && !json_is_text(queue->prefix))
		return err_set(KV_EUSAGE,
			       "comparing results requires a PREFIX in UTF-8");
	survey->fates = calloc(n, sizeof(*survey->fates));
	s.digests = calloc(n, sizeof(*s.digests));
	if (hash_index_reserve(&s.index, n, NULL) != 0 ||
	    survey->fates == NULL || s.digests == NULL) {
		hash_index_release(&s.index);
		free(s.digests);
		return err_no_memory("the new jobs");
	}
	r = compare(&s, queue->results, jobs, n);
	free(s.digests);
	hash_index_release(&s.index);
	buf_release(&s.result.key_text);
	buf_release(&s.result.job_text);
	return r;
}

void job_survey_release(struct job_survey *survey)
{
	free(survey->fates);
	buf_release(&survey->stranger);
	buf_release(&survey->remains);
	arena_release(&survey->keys);
}

/* ---- choosing ---- */

/* What a job has left since it was seen in the queue belongs to this run. */
static void list_replaced(const struct job_survey *survey, const char *runs,
			  struct buf *deleted)
{
	const struct remain *remains = (const void *)survey->remains.data;

	for (size_t i = 0; i < survey->remains.len / sizeof(*remains); i++) {
		const struct remain *x = &remains[i];
		const struct job_fate *fate = &survey->fates[x->job];

		if (runs[x->job] &&
		    !(fate->is_queued && fate->queued_as == x->queued_as))
			buf_append(deleted, &x->key, sizeof(x->key));
	}
}

int job_survey_choose(const struct job_survey *survey,
		      const struct job_choice *choice,
		      const struct change *jobs, size_t n, struct buf *added,
		      struct buf *deleted)
{
	struct buf runs = {0};
	bool failed;

	if (choice->replaces && survey->stranger.len != 0)
		return err_set(KV_EDATA,
			       "the queue holds jobs that are not in the "
			       "input, such as %.*s: add their lines to "
			       "the input, remove them with 'kv-queue cancel', "
			       "or use another prefix",
			       (int)survey->stranger.len,
			       survey->stranger.data);
	for (size_t i = 0; i < n; i++) {
		const struct job_fate *fate = &survey->fates[i];
		const bool is_to_run = !fate->is_repeat &&
				       choice->is_to_run(choice->arg, i, fate);

		buf_append_char(&runs, (char)is_to_run);
		if (is_to_run && !fate->is_queued)
			buf_append(added, &jobs[i], sizeof(*jobs));
	}
	failed = buf_failed(&runs) || runs.data == NULL;
	if (choice->replaces && !failed)
		list_replaced(survey, runs.data, deleted);
	buf_release(&runs);
	return failed || buf_failed(added) || buf_failed(deleted)
		       ? err_no_memory("the new jobs")
		       : 0;
}
