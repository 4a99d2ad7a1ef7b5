/*
 * kv-queue_add.c - see kv-queue_add.h.
 *
 * The store is opened after the input has ended, because the program that
 * writes the input may be using the same directory.
 */
#include "kv-queue_add.h"

#include "kv-queue_new.h"

#include "base/input.h"
#include "cli/lines.h"
#include "cli/program.h"
#include "client/lock.h"
#include "ops/floor.h"
#include "ops/ops.h"

/* The longest request that a server accepts by default. */
#define INPUT_MAX_MIB 256u

struct new_jobs {
	struct slice prefix;
	struct buf values;  /* one after the other */
	struct buf changes; /* struct change, with the length of its value */
	size_t n;
};

/* The last `len` bytes of the values are a job. */
static int note_job(struct new_jobs *jobs, size_t len)
{
	const struct change change = {.key = jobs->prefix, .value.len = len};

	buf_append(&jobs->changes, &change, sizeof(change));
	jobs->n++;
	return buf_failed(&jobs->values) || buf_failed(&jobs->changes)
		       ? err_set(KV_ENOMEM, "out of memory")
		       : 0;
}

static int read_lines(struct new_jobs *jobs, const struct add_options *how)
{
	struct lines in;
	struct slice line;
	int r = 0;

	lines_init(&in, STDIN_FILENO, "standard input",
		   LINES_STRICT | (how->nul ? LINES_NUL : 0) |
			   (how->escapes ? 0 : LINES_RAW));
	while (r == 0 && (r = lines_next(&in, &line)) == 1) {
		if (line.len > KV_VALUE_MAX)
			r = lines_fail(&in, KV_ETOOBIG,
				       "it is too long for a value");
		else if (jobs->values.len + line.len > INPUT_MAX_MIB << 20)
			r = err_set(KV_ETOOBIG,
				    "too much input for one write: add less "
				    "than %u MiB at a time",
				    INPUT_MAX_MIB);
		else
			r = push_check_count(jobs->prefix, jobs->n + 1,
					     how->delay_ms != 0);
		if (r != 0)
			break;
		buf_append_slice(&jobs->values, line);
		r = note_job(jobs, line.len);
	}
	lines_release(&in);
	return r;
}

static struct change *point_to_values(const struct new_jobs *jobs)
{
	struct change *changes = (void *)jobs->changes.data;
	const char *value = jobs->values.len != 0 ? jobs->values.data : "";

	for (size_t i = 0; i < jobs->n; i++) {
		changes[i].value.data = value;
		value += changes[i].value.len;
	}
	return changes;
}

/* Leaves in jobs->n how many it has added. */
static int push(const struct kv_options *where,
		const struct client_queue *queue, struct new_jobs *jobs,
		const struct add_options *how, struct buf *made)
{
	const struct kv_write write = {.ttl_ms = how->ttl_ms};
	struct change *changes = point_to_values(jobs);
	bool selects = how->only_new && jobs->n != 0;
	struct new_jobs_turn turn = {0};
	struct slice key = {0};
	kv *db = NULL;
	int r = selects ? new_jobs_begin(&turn, &db, *where, queue->prefix)
			: kv_open(&db, where);

	if (r == 0 && selects)
		r = new_jobs_select(&turn, db, queue, changes, &jobs->n);
	if (r == 0 && jobs->n != 0)
		r = lock_push_jobs(db, turn.lock.token != 0 ? &turn.lock : NULL,
				   changes, jobs->n, &write, how->delay_ms,
				   &key);
	buf_append_slice(made, key);
	new_jobs_end(&turn, db);
	kv_close(db);
	return r == 0 && buf_failed(made) ? err_no_memory("the new keys") : r;
}

int add_jobs(struct kv_options where, const struct client_queue *queue,
	     const char *value, const struct add_options *how, struct out *out)
{
	struct new_jobs jobs = {.prefix = queue->prefix};
	struct buf made = {0};
	int r = 0;

	if (how->lines)
		r = read_lines(&jobs, how);
	else if (strcmp(value, "-") == 0)
		r = input_read_all(STDIN_FILENO, "standard input", KV_VALUE_MAX,
				   &jobs.values);
	else
		buf_append_str(&jobs.values, value);
	if (r == 0 && !how->lines)
		r = note_job(&jobs, jobs.values.len);
	where.server_only = false;
	where.create = true;
	if (r == 0)
		r = push(&where, queue, &jobs, how, &made);
	for (size_t i = 0; r == 0 && i < jobs.n; i++) {
		char key[KV_KEY_MAX + SERIAL_DIGITS];
		const struct item job = {
			.key = push_key(buf_slice(&made), i, jobs.n, key)};

		r = record_write(&out->buf, RECORD_LINES, &job, true);
		if (r == 0)
			r = out_step(out);
	}
	buf_release(&made);
	buf_release(&jobs.values);
	buf_release(&jobs.changes);
	return r;
}
