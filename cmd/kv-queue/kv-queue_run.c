/*
 * kv-queue_run.c - see kv-queue_run.h.
 *
 * It adds the lines, runs workers until the queue is empty, and then reads what
 * has become of each line. A line that was in the queue already may be held by
 * a worker that has died. It is given up when that is noticed, although this
 * run has not tried it, so it is added again for another round.
 */
#include "kv-queue_run.h"

#include "cli/program.h"
#include "cli/records.h"

#include <stdlib.h>

constexpr unsigned ROUNDS_MAX = 100;

struct batch_run {
	struct holder *holder;
	const struct add_options *how;
	struct new_jobs lines;
	bool resumes;
	unsigned round;
	bool *is_inherited; /* by line: it was in the queue before this round */
	size_t inherited;
};

static bool has_succeeded(const struct job_fate *f)
{
	return f->has_succeeded && !f->is_queued;
}

static bool was_killed_earlier(const struct batch_run *b, size_t line,
			       const struct job_fate *f)
{
	return b->is_inherited[line] && !f->is_queued && !f->has_succeeded &&
	       (f->worker_died || (f->is_dead && !f->has_result));
}

static bool is_to_run(void *arg, size_t line, const struct job_fate *f)
{
	struct batch_run *b = arg;
	const bool runs = b->round == 0 ? !(b->resumes && has_succeeded(f))
					: was_killed_earlier(b, line, f);

	b->is_inherited[line] = f->is_queued;
	b->inherited += f->is_queued;
	return runs;
}

/* Returns the workers' exit status. */
static int run_round(struct batch_run *b)
{
	struct holder *h = b->holder;
	const struct job_choice choice = {is_to_run, b, .replaces = true};
	int r;

	b->inherited = 0;
	r = new_jobs_push(&b->lines, h->where, &h->queue, b->how, &choice);
	if (r != 0)
		return program_fail(r);
	h->each.expects_deaths = b->inherited != 0;
	return b->lines.added + b->inherited != 0 ? holder_run(h) : 0;
}

static int read_fates(const struct batch_run *b, struct job_survey *survey)
{
	struct kv_options where = b->holder->where;
	kv *db = nullptr;
	int r;

	where.server_only = false;
	where.read_only = true;
	r = kv_open(&db, &where);
	if (r == 0)
		r = job_survey_take(survey, db, nullptr, &b->holder->queue,
				    new_jobs_list(&b->lines), b->lines.n);
	kv_close(db);
	return r;
}

/* Another command that shares the work may have added a line again. */
static bool needs_round(const struct batch_run *b, const struct job_fate *fates)
{
	const struct holder *h = b->holder;

	for (size_t i = 0; i < b->lines.n && b->round < ROUNDS_MAX; i++)
		if (was_killed_earlier(b, i, &fates[i]) ||
		    (fates[i].is_queued && h->wait_ms == UINT64_MAX))
			return h->each.tally == nullptr ||
			       !h->each.tally->draining;
	return false;
}

static void describe_failure(struct buf *out, const struct job_fate *f)
{
	if (f->is_queued)
		buf_append_str(out, "not finished");
	else if (f->has_result)
		buf_printf(out, "failed with status %u", f->status);
	else
		buf_append_str(out, f->is_dead ? "given up"
					       : "expired or cancelled");
}

/* Returns the exit status. */
static int report(const struct batch_run *b, const struct job_fate *fates)
{
	size_t distinct = 0, failed = 0;
	struct out out;

	out_init(&out, STDERR_FILENO, "standard error");
	for (size_t i = 0; i < b->lines.n; i++) {
		const struct job_fate *f = &fates[i];

		distinct += !f->is_repeat;
		if (f->is_repeat || has_succeeded(f))
			continue;
		failed++;
		buf_printf(&out.buf, "%s: ", program_invocation_short_name);
		describe_failure(&out.buf, f);
		buf_append_str(&out.buf, ": ");
		record_escape(&out.buf, new_jobs_list(&b->lines)[i].value);
		buf_append_char(&out.buf, '\n');
		(void)out_step(&out);
	}
	if (failed != 0)
		buf_printf(
			&out.buf,
			"%s: %zu of %zu lines did not succeed: add --resume to "
			"run only those\n",
			program_invocation_short_name, failed, distinct);
	(void)out_flush(&out);
	buf_release(&out.buf);
	return failed != 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

static int run_rounds(struct batch_run *b)
{
	int status = 0;

	for (bool again = true; again && (status = run_round(b)) == 0;) {
		struct job_survey survey = {};
		const int r = read_fates(b, &survey);

		b->round++;
		again = r == 0 && needs_round(b, survey.fates);
		if (!again)
			status = r != 0 ? program_fail(r)
					: report(b, survey.fates);
		job_survey_release(&survey);
	}
	return status;
}

int run_batch(struct holder *h, const struct add_options *how, bool resumes)
{
	struct batch_run b = {h, how, .resumes = resumes};
	int r = new_jobs_read(&b.lines, h->queue.prefix, "-", how), status = 0;

	b.is_inherited = calloc(b.lines.n + 1, sizeof(*b.is_inherited));
	if (r == 0 && b.is_inherited == nullptr)
		r = err_no_memory("the lines");
	if (r != 0)
		status = program_fail(r);
	else if (b.is_inherited != nullptr && b.lines.n != 0)
		status = run_rounds(&b);
	free(b.is_inherited);
	new_jobs_release(&b.lines);
	return status;
}
