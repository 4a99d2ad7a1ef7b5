/*
 * tailer.c - see tailer.h.
 */
#include "coord/mirror/tailer.h"

#include "base/clock.h"
#include "store/follow.h"

#include <stdio.h>

/* Bytes of one step, which becomes one record. */
#define STEP_BYTES ((size_t)128 << 10)

/* Backpressure: it waits for the local disk beyond this. */
#define UNSYNCED_MAX ((size_t)4 << 20)

#define RETRY_MS 1000u

/* A cursor that has moved without a change of these keys is saved this often.
 */
#define SAVE_MS 1000u

static void log_line(const struct tailer *t, const char *line)
{
	t->options->events.log(t->options->events.arg, line);
}

static void make_due(void *arg)
{
	struct tailer *t = arg;

	t->is_due = true;
	t->options->events.wake(t->options->events.arg, 0);
}

static void note_behind(struct tailer *t)
{
	if (t->missed.at_ms == 0)
		t->missed = (struct tailer_mark){t->target.position,
						 clock_monotonic_ms()};
}

/* With err_text(). It is tried again later. */
static void fail(struct tailer *t, int code)
{
	char line[ERR_TEXT_MAX + 64];

	snprintf(t->why, sizeof(t->why), "%s", err_text());
	snprintf(line, sizeof(line), "the search index cannot be updated: %s",
		 t->why);
	if (code != t->code)
		log_line(t, line);
	t->code = code;
	t->is_due = false;
	t->retry_ms = clock_monotonic_ms() + RETRY_MS;
	note_behind(t);
}

/* ---- the subscription ---- */

static void unsubscribe(struct tailer *t)
{
	if (t->stream != NULL)
		t->stream->close(t->stream);
	t->stream = NULL;
}

/* The goal makes a stream report its position even if nothing has changed. */
static int subscribe(struct tailer *t)
{
	struct subscriber who = {.wake = make_due, .arg = t};
	struct request req = {
		.op = OP_FOLLOW,
		.range.prefix = copy_common_prefix(&t->copy),
		.has_range = true,
		.cursor = copy_rewind(&t->copy),
		.past_damage = true,
		.has_goal = true,
	};
	int r;

	if (t->rebuilds)
		req.cursor.len = 0;
	t->read = (struct tailer_place){0};
	t->retry_ms = 0;
	r = t->upstream->ops->subscribe(t->upstream, &req, &who, &t->stream);
	if (r == 0)
		make_due(t);
	return r;
}

static void subscribe_again(struct tailer *t)
{
	int r;

	unsubscribe(t);
	r = subscribe(t);
	if (r != 0)
		fail(t, r);
}

/* The copy may lack changes before its last position. */
static void forget_place(struct tailer *t)
{
	t->written = (struct tailer_place){0};
	t->generation++;
	note_behind(t);
}

void tailer_rebuild(struct tailer *t)
{
	if (t->is_stopped || t->rebuilds)
		return;
	log_line(t, "discarding the search index: a value in it is damaged");
	t->rebuilds = true;
	forget_place(t);
	subscribe_again(t);
}

/* Only a confirmed subscription fails at once if there is no change log. */
static int check_log(struct tailer *t)
{
	const struct subscriber who = {make_due, t, .is_confirmed = true};
	const struct request req = {.op = OP_FOLLOW,
				    .cursor = slice_str("now")};
	int r = t->upstream->ops->subscribe(t->upstream, &req, &who,
					    &t->stream);

	unsubscribe(t);
	return r;
}

int tailer_init(struct tailer *t, struct coord *upstream,
		const struct mirror_options *options)
{
	int r;

	*t = (struct tailer){.upstream = upstream, .options = options};
	note_behind(t);
	r = copy_init(&t->copy, options);
	if (r == 0)
		r = check_log(t);
	return r != 0 ? r : subscribe(t);
}

void tailer_stop(struct tailer *t)
{
	unsubscribe(t);
	t->is_stopped = true;
}

void tailer_release(struct tailer *t)
{
	unsubscribe(t);
	copy_release(&t->copy);
}

/* ---- steps ---- */

static size_t on_event(void *arg, const struct reply *event)
{
	struct tailer *t = arg;
	size_t bytes = copy_add(&t->copy, event);

	if (event->change == KV_CHANGE_RESET) {
		log_line(t, "building the search index");
		t->resets++;
		t->read.is_whole = false;
		forget_place(t);
	}
	if (event->cursor.len != 0)
		t->read = (struct tailer_place){true, event->version};
	t->bytes += bytes;
	return bytes;
}

/* False: the batch has to wait. */
static bool write_batch(struct tailer *t)
{
	bool clears = t->copy.clears;
	int r = copy_write(&t->copy);

	if (r == COPY_PAUSED)
		make_due(t);
	else if (r != 0)
		fail(t, r);
	if (r != 0)
		return false;
	t->saved_ms = clock_monotonic_ms();
	t->rebuilds &= !clears;
	return true;
}

/* All that has been read is in the store. */
static void note_written(struct tailer *t)
{
	if (t->code != 0)
		log_line(t, "the search index is being updated again");
	t->code = 0;
	if (t->read.is_whole)
		t->written = t->read;
	if (tailer_has_reached(t, t->target.position))
		t->missed = (struct tailer_mark){0};
	else if (tailer_has_reached(t, t->missed.position))
		t->missed = t->target;
}

static void read_on(struct tailer *t)
{
	struct follow_step step = {.max = STEP_BYTES,
				   .value_max = SIZE_MAX,
				   .mark = true,
				   .fn = on_event,
				   .arg = t};
	int r = t->stream->step(t->stream, &step);

	if (r == 0 && copy_has_failed(&t->copy))
		r = err_set(KV_ENOMEM, "out of memory");
	if (r != 0) {
		fail(t, r);
		unsubscribe(t);
		return;
	}
	if (step.more)
		make_due(t);
	if (copy_has_changes(&t->copy) && !write_batch(t))
		return;
	/* A new subscription to an upstream that is down is silent at first. */
	if (step.told != 0 || t->code == 0)
		note_written(t);
}

void tailer_resume(struct tailer *t)
{
	if (!t->is_due || t->stream == NULL || t->retry_ms != 0 ||
	    store_waiting(t->options->store) >= UNSYNCED_MAX)
		return;
	t->is_due = false;
	if (!copy_has_changes(&t->copy)) {
		read_on(t);
	} else if (write_batch(t)) {
		note_written(t);
		make_due(t);
	}
}

void tailer_tick(struct tailer *t, uint64_t now_ms)
{
	uint64_t damage_found = store_damage_found(t->options->store);

	if (t->is_stopped)
		return;
	if (damage_found != t->damage_found)
		tailer_rebuild(t);
	t->damage_found = damage_found;
	if (t->retry_ms != 0 && now_ms >= t->retry_ms) {
		t->retry_ms = 0;
		if (t->stream == NULL)
			subscribe_again(t);
		else
			make_due(t);
	}
	/* If this fails, a later cursor takes its place. */
	if (t->stream != NULL && t->copy.moved && !copy_has_changes(&t->copy) &&
	    now_ms >= t->saved_ms + SAVE_MS) {
		t->saved_ms = now_ms;
		(void)copy_write(&t->copy);
	}
}

void tailer_flushed(struct tailer *t)
{
	if (t->is_stopped)
		return;
	if (copy_was_rolled_back(&t->copy)) {
		const char *why;
		int code = store_failed(t->options->store, &why);

		fail(t, err_set(code != 0 ? code : KV_EFULL, "%s",
				code != 0 ? why : "the disk is full"));
		forget_place(t);
		unsubscribe(t);
		(void)copy_rewind(&t->copy);
	} else if (t->is_due) {
		make_due(t);
	}
}

/* ---- lag ---- */

void tailer_set_target(struct tailer *t, uint64_t position)
{
	if (position > t->target.position)
		t->target =
			(struct tailer_mark){position, clock_monotonic_ms()};
	if (!tailer_has_reached(t, position))
		note_behind(t);
}

uint64_t tailer_lag(const struct tailer *t)
{
	return tailer_has_reached(t, t->target.position)
		       ? 0
		       : t->target.position - t->written.position;
}

uint64_t tailer_lag_ms(const struct tailer *t)
{
	return t->missed.at_ms != 0 ? clock_monotonic_ms() - t->missed.at_ms
				    : 0;
}
