/*
 * stream.c - see stream.h.
 *
 * Commit times come from the clocks of several front ends, and the time until
 * which an archive is current from ours. So each commit time is clamped between
 * the archive's latest time and the present: times then rise with positions,
 * and one wrong clock cannot move all later commits into the future.
 */
#include "backup/stream.h"

#include "base/clock.h"
#include "base/err.h"
#include "cli/delays.h"
#include "client/client.h"
#include "store/follow.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define ORIGIN_DIGITS 16u

struct reading {
	struct stream *stream;
	stream_step_fn *fn;
	void *arg;
};

static int invalid(void)
{
	return err_set(KV_EPROTO, "the store's change stream is invalid");
}

static bool read_origin(struct slice cursor, uint64_t *origin)
{
	char text[FOLLOW_CURSOR_MAX];
	const char *dot;

	snprintf(text, sizeof(text), "%.*s", (int)cursor.len, cursor.data);
	dot = strchr(text, '.');
	if (dot == NULL || strspn(dot + 1, "0123456789abcdef") != ORIGIN_DIGITS)
		return false;
	*origin = strtoull(dot + 1, NULL, 16);
	return true;
}

/* 1 ends the stream. */
static int note_origin(void *origin, const struct reply *change, bool last)
{
	(void)last;
	if (change == NULL || change->cursor.len == 0)
		return 0;
	return read_origin(change->cursor, origin) ? 1 : invalid();
}

int stream_check_rights(kv *db)
{
	const struct request req = {
		.op = OP_SCAN,
		.range = {.limit = 1, .keys_only = true, .whole = true},
		.has_range = true,
	};
	struct reply reply;

	return getenv("KV_TOKEN_FILE") != NULL ? client_ask(db, &req, &reply)
					       : 0;
}

int stream_open(struct stream *s, kv *db, uint64_t id, const struct recorder *r)
{
	const struct kv_follow from_now = {.after = "now"};
	int code;

	*s = (struct stream){.recorder = r, .id = id};
	code = client_follow_all(db, &from_now, note_origin, &s->at.stamp);
	if (code < 0)
		return code;
	code = recorder_check_store(r, id);
	/* A store that was deleted and created again has the same name. */
	if (code == 0 && r->last.to.stamp != 0 &&
	    r->last.to.stamp != s->at.stamp)
		code = recorder_refuse_store(r);
	return code != 0 ? code : stream_check_rights(db);
}

static struct entry entry_of(const struct reply *change, uint64_t version)
{
	const struct item *item = change->items;
	struct entry e;

	if (change->change == KV_CHANGE_SET)
		e = entry_from_item(item);
	else if (change->change == KV_CHANGE_DAMAGED)
		e = (struct entry){.key = item->key, .flags = ENTRY_DAMAGED};
	else
		e = (struct entry){.key = item->key, .flags = ENTRY_DELETED};
	if (change->change == KV_CHANGE_EXPIRE)
		e.flags |= ENTRY_EXPIRED;
	e.version = version;
	return e;
}

static void note_time(struct stream *s, uint64_t committed_ms, uint64_t now_ms)
{
	uint64_t earliest = MAX(s->time_ms, s->recorder->last.until_ms);

	s->time_ms = MIN(MAX(committed_ms, earliest), now_ms);
}

/* The change has a cursor. A listing is the state at its end. */
static int end_commit(struct stream *s, const struct reply *change,
		      struct recorder_step *step)
{
	uint64_t origin;

	if (!read_origin(change->cursor, &origin) ||
	    change->version != s->at.version)
		return invalid();
	if (origin != s->at.stamp)
		return recorder_refuse_store(s->recorder);
	if (s->in_base) {
		step->header.flags |= FEED_BASE_ENDS;
		s->time_ms = step->header.now_ms;
	}
	if (s->in_base || s->in_commit)
		step->commit_ms = s->time_ms;
	s->in_base = s->in_commit = false;
	return 0;
}

static int take_change(struct stream *s, const struct reply *change,
		       struct recorder_step *step)
{
	if (change->change == KV_CHANGE_RESET) {
		step->header.flags = FEED_BASE_BEGINS;
		s->in_base = true;
		s->at.version = 0;
	}
	/* Within a listing, a later change must not have a lower version. */
	s->at.version = MAX(s->at.version, change->version);
	s->has_position = change->cursor.len != 0;
	if (change->change != KV_CHANGE_RESET &&
	    change->change != KV_CHANGE_NONE) {
		if (change->nitems == 0)
			return invalid();
		s->entry = entry_of(change, s->at.version);
		step->entry = &s->entry;
		s->in_commit = true;
		note_time(s, change->committed_ms, step->header.now_ms);
	}
	return s->has_position ? end_commit(s, change, step) : 0;
}

int stream_take(struct stream *s, const struct reply *change, uint64_t now_ms,
		struct recorder_step *step)
{
	int code = 0;

	*step = (struct recorder_step){
		.header = {.id = s->id, .now_ms = now_ms}};
	if (change != NULL)
		code = take_change(s, change, step);
	if (s->has_position)
		step->header.flags |= FEED_POSITION;
	step->header.at = s->at;
	return code;
}

static int on_change(void *arg, const struct reply *change, bool last)
{
	const struct reading *r = arg;
	struct recorder_step step;
	int code;

	(void)last;
	if (change == NULL && !r->stream->has_position)
		return r->fn(r->arg, NULL);
	code = stream_take(r->stream, change, clock_wall_ms(), &step);
	return code != 0 ? code : r->fn(r->arg, &step);
}

int stream_read(struct stream *s, kv *db, const struct feed_position *after,
		uint64_t goal, stream_step_fn *fn, void *arg)
{
	struct reading r = {s, fn, arg};
	char cursor[FOLLOW_CURSOR_MAX] = "";

	if (after != NULL)
		snprintf(cursor, sizeof(cursor), "%" PRIu64 ".%016" PRIx64,
			 after->version, after->stamp);
	return client_follow_exact(db, cursor, goal, on_change, &r);
}

/* Followed by the key. */
struct noted_job {
	uint64_t version;
	size_t key_len;
};

void stream_note_job(struct buf *jobs, const struct entry *e)
{
	const struct noted_job job = {e->version, e->key.len};

	if (e->flags & ENTRY_DELETED ||
	    name_trailing_digits(e->key) < SERIAL_DIGITS)
		return;
	buf_append(jobs, &job, sizeof(job));
	buf_append_slice(jobs, e->key);
}

static struct delay take_noted(struct slice *jobs)
{
	struct noted_job job;
	struct slice key;

	memcpy(&job, jobs->data, sizeof(job));
	key = slice_of(jobs->data + sizeof(job), job.key_len);
	*jobs = slice_from(*jobs, sizeof(job) + job.key_len);
	return (struct delay){.key = key, .version = job.version};
}

/* The keys that the jobs lie among. */
static struct key_range range_of(struct slice jobs)
{
	struct slice first = take_noted(&jobs).key;
	struct key_range range = {.prefix = first, .from = first};

	while (jobs.len != 0) {
		struct slice key = take_noted(&jobs).key;

		range.prefix.len = keys_shared(range.prefix, key);
		if (slice_cmp(key, range.from) < 0)
			range.from = key;
	}
	return range;
}

int stream_add_delays(struct buf *jobs, kv *db, struct recorder *r)
{
	struct slice rest = buf_slice(jobs);
	struct delays delays = {0};
	struct buf key = {0};
	int code = buf_failed(jobs) ? backup_no_memory() : 0;

	if (code == 0 && rest.len != 0) {
		const struct key_range range = range_of(rest);

		code = delays_read(&delays, db, &range);
	}
	while (code == 0 && rest.len != 0) {
		struct delay delay = take_noted(&rest);
		struct entry e;

		delay.due_ms = delays_find(&delays, delay.key, 0);
		if (delay.due_ms == 0)
			continue;
		e = records_delay_entry(&delay, &key);
		code = buf_failed(&key) ? backup_no_memory()
					: recorder_add(r, &e);
	}
	buf_release(&key);
	buf_release(jobs);
	delays_release(&delays);
	return code;
}
