/*
 * kv-queue_add.c - see kv-queue_add.h.
 *
 * The store is opened after the input has ended, because the program that
 * writes the input may be using the same directory.
 */
#include "kv-queue_add.h"

#include "base/input.h"
#include "cli/lines.h"
#include "cli/program.h"
#include "client/client.h"
#include "ops/floor.h"
#include "ops/ops.h"

/* The longest request that a server accepts by default. */
#define INPUT_MAX_MIB 256u

/* The last `len` bytes of the values are a job. */
static int note_job(struct new_jobs *jobs, size_t len)
{
	const struct change change = {.key = buf_slice(&jobs->prefix),
				      .value.len = len};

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
			r = push_check_count(buf_slice(&jobs->prefix),
					     jobs->n + 1, how->delay_ms != 0);
		if (r != 0)
			break;
		buf_append_slice(&jobs->values, line);
		r = note_job(jobs, line.len);
	}
	lines_release(&in);
	return r;
}

static void point_to_values(const struct new_jobs *jobs)
{
	struct change *changes = new_jobs_list(jobs);
	const char *value = jobs->values.len != 0 ? jobs->values.data : "";

	for (size_t i = 0; i < jobs->n; i++) {
		changes[i].value.data = value;
		value += changes[i].value.len;
	}
}

int new_jobs_read(struct new_jobs *jobs, struct slice prefix, const char *value,
		  const struct add_options *how)
{
	int r = 0;

	*jobs = (struct new_jobs){0};
	buf_append_slice(&jobs->prefix, prefix);
	buf_append_str(&jobs->prefix, how->first ? FIRST_MARK : "");
	if (buf_failed(&jobs->prefix))
		r = err_no_memory("the prefix");
	else if (how->lines)
		r = read_lines(jobs, how);
	else if (strcmp(value, "-") == 0)
		r = input_read_all(STDIN_FILENO, "standard input", KV_VALUE_MAX,
				   &jobs->values);
	else
		buf_append_str(&jobs->values, value);
	if (r == 0 && !how->lines)
		r = note_job(jobs, jobs->values.len);
	if (r == 0)
		point_to_values(jobs);
	return r;
}

static int delete_keys(kv *db, const struct push_options *how)
{
	struct request req = {
		.op = OP_DELETE,
		.changes = calloc(how->ndeleted, sizeof(*req.changes)),
		.nchanges = how->ndeleted};
	struct reply reply;
	int r;

	if (req.changes == NULL)
		return err_no_memory("the old results");
	for (size_t i = 0; i < req.nchanges; i++)
		req.changes[i] = (struct change){.key = how->deleted[i],
						 .kind = CHANGE_DELETE};
	if (how->fence != NULL) {
		req.lock = how->fence->name;
		req.token = how->fence->token;
	}
	r = client_ask(db, &req, &reply);
	free(req.changes);
	return r;
}

static int write_jobs(struct new_jobs *jobs, kv *db, const struct buf *added,
		      const struct add_options *how, struct push_options push)
{
	const struct kv_write write = {.ttl_ms = how->ttl_ms};
	struct slice key = {0};
	int r = 0;

	push.delay_ms = how->delay_ms;
	push.is_first = how->first;
	jobs->added = added->len / sizeof(struct change);
	if (jobs->added != 0)
		r = lock_push_jobs(db, (void *)added->data, jobs->added, &write,
				   &push, &key);
	else if (push.ndeleted != 0)
		r = delete_keys(db, &push);
	buf_clear(&jobs->made);
	buf_append_slice(&jobs->made, key);
	return r == 0 && buf_failed(&jobs->made) ? err_no_memory("the new keys")
						 : r;
}

static int push_chosen(struct new_jobs *jobs, struct kv_options where,
		       const struct client_queue *queue,
		       const struct add_options *how,
		       const struct job_choice *choice)
{
	struct buf added = {0}, deleted = {0};
	struct new_jobs_turn turn = {0};
	struct job_survey survey = {0};
	kv *db = NULL;
	int r = new_jobs_begin(&turn, &db, where, queue->prefix);

	if (r == 0)
		r = job_survey_take(&survey, db, &turn, queue,
				    new_jobs_list(jobs), jobs->n);
	if (r == 0)
		r = job_survey_choose(&survey, choice, new_jobs_list(jobs),
				      jobs->n, &added, &deleted);
	if (r == 0)
		r = write_jobs(
			jobs, db, &added, how,
			(struct push_options){
				.deleted = (void *)deleted.data,
				.ndeleted = deleted.len / sizeof(struct slice),
				.fence = turn.lock.token != 0 ? &turn.lock
							      : NULL});
	new_jobs_end(&turn, db);
	kv_close(db);
	job_survey_release(&survey);
	buf_release(&added);
	buf_release(&deleted);
	return r;
}

int new_jobs_push(struct new_jobs *jobs, struct kv_options where,
		  const struct client_queue *queue,
		  const struct add_options *how,
		  const struct job_choice *choice)
{
	kv *db = NULL;
	int r;

	where.server_only = false;
	where.create = true;
	if (choice != NULL && jobs->n != 0)
		return push_chosen(jobs, where, queue, how, choice);
	r = kv_open(&db, &where);
	if (r == 0)
		r = write_jobs(jobs, db, &jobs->changes, how,
			       (struct push_options){0});
	kv_close(db);
	return r;
}

void new_jobs_release(struct new_jobs *jobs)
{
	buf_release(&jobs->prefix);
	buf_release(&jobs->values);
	buf_release(&jobs->changes);
	buf_release(&jobs->made);
}

static bool is_new(void *arg, size_t i, const struct job_fate *fate)
{
	(void)arg;
	(void)i;
	return !fate->is_dead && !fate->has_succeeded;
}

int add_jobs(struct kv_options where, const struct client_queue *queue,
	     const char *value, const struct add_options *how, struct out *out)
{
	const struct job_choice only_new = {.is_to_run = is_new};
	struct new_jobs jobs;
	int r = new_jobs_read(&jobs, queue->prefix, value, how);

	if (r == 0)
		r = new_jobs_push(&jobs, where, queue, how,
				  how->only_new ? &only_new : NULL);
	for (size_t i = 0; r == 0 && i < jobs.added; i++) {
		char key[KV_KEY_MAX + SERIAL_DIGITS];
		const struct item job = {.key = push_key(buf_slice(&jobs.made),
							 i, jobs.added, key)};

		r = record_write(&out->buf, RECORD_LINES, &job, true);
		if (r == 0)
			r = out_step(out);
	}
	new_jobs_release(&jobs);
	return r;
}
