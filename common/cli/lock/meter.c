/*
 * meter.c - kv-queue work --progress, in the supervisor of the workers.
 *
 * On a terminal, their output passes through a pipe, so that it does not mix
 * with the progress line. What a program such as tee prints of it cannot, so
 * then the progress comes as whole lines, ever more rarely.
 */
#include "cli/program.h"

#include "base/clock.h"
#include "cli/human.h"
#include "cli/lock/parts.h"
#include "client/client.h"
#include "txn/name.h"

#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>

/* The queue is counted this often, for at most this part of the time. */
#define COUNT_MS 1000u
#define COUNT_PART 10u

static uint64_t count_ended(const struct tally *tally)
{
	return tally->done + tally->given_up;
}

struct job_count {
	const struct client_queue *queue;
	uint64_t n;
};

static int count_job(void *arg, const struct item *item)
{
	struct job_count *c = arg;

	c->n += c->queue->nested ||
		name_has_job(c->queue->prefix, item->key, c->queue->issued);
	return 0;
}

/* Others may add jobs and run them. Signals wait meanwhile, hence the timeout.
 */
static void count_jobs(struct queue_meter *m, const struct each *each)
{
	struct job_count jobs = {.queue = each->lock->queue};
	const struct range keys = {.prefix = jobs.queue->prefix,
				   .keys_only = true};
	struct kv_options where = *each->where;
	uint64_t began_ms = clock_monotonic_ms(),
		 ended = count_ended(each->tally), took_ms;
	kv *db = NULL;

	where.server_only = where.create = false;
	where.read_only = true;
	where.timeout_ms = 2 * COUNT_MS;
	m->has_total = kv_open(&db, &where) == 0 &&
		       client_scan(db, &keys, SCAN_DAMAGED | SCAN_INTERLEAVED,
				   count_job, NULL, &jobs) == 0;
	if (m->has_total)
		m->total = ended + jobs.n;
	kv_close(db);
	took_ms = clock_monotonic_ms() - began_ms;
	m->count_ms = began_ms + MAX(COUNT_MS, COUNT_PART * took_ms);
}

/* Appends the line, with a NUL. */
static void describe(const struct queue_meter *m, const struct each *each,
		     bool is_last, struct buf *out)
{
	const struct tally *t = each->tally;
	uint64_t elapsed_ms = clock_monotonic_ms() - m->line.started_ms;
	uint64_t ended = count_ended(t), running = 0,
		 left = m->total - MIN(m->total, ended);
	char text[HUMAN_MAX];

	for (unsigned i = 0; i < each->workers; i++)
		running += t->busy[i];
	buf_printf(out, "%" PRIu64 " done, %" PRIu64 " failed",
		   (uint64_t)t->done, (uint64_t)t->failures);
	if (is_last && t->failures != 0)
		buf_append_str(out,
			       t->failures == 1 ? " attempt" : " attempts");
	if (t->given_up != 0)
		buf_printf(out, " (%" PRIu64 " given up)",
			   (uint64_t)t->given_up);
	if (!is_last)
		buf_printf(out, ", %" PRIu64 " running", running);
	if (m->has_total)
		buf_printf(out, ", %" PRIu64 " left",
			   left - MIN(left, running));
	if (is_last)
		buf_printf(out, ", in %s",
			   human_seconds(text, elapsed_ms / 1000));
	else if (m->has_total && ended != 0 && left != 0)
		buf_printf(out, ", %s remaining",
			   human_seconds(text, (elapsed_ms * left / ended +
						999) / 1000));
	buf_append_char(out, '\0');
}

int meter_begin(struct queue_meter *m, const struct each *each)
{
	struct stat st;

	*m = (struct queue_meter){
		.is_piped = fstat(STDOUT_FILENO, &st) == 0 &&
			    (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode))};
	progress_begin(&m->line, each->shows_progress ? STDERR_FILENO : -1, 0);
	if (m->line.fd >= 0 &&
	    (pipe2(m->output, O_CLOEXEC) != 0 ||
	     fcntl(m->output[0], F_SETOWN, getpid()) != 0 ||
	     fcntl(m->output[0], F_SETSIG, SIGCHLD) != 0 ||
	     fcntl(m->output[0], F_SETFL, O_NONBLOCK | O_ASYNC) != 0))
		return err_sys(errno, "cannot start the workers");
	return 0;
}

void meter_redirect(const struct queue_meter *m)
{
	for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++)
		if (m->line.fd >= 0 && isatty(fd))
			dup2(m->output[1], fd);
}

static void copy_output(struct queue_meter *m)
{
	char bytes[65536]; /* all that a pipe holds */
	ssize_t n =
		m->line.fd >= 0 ? read(m->output[0], bytes, sizeof(bytes)) : 0;

	if (n <= 0)
		return;
	progress_erase(&m->line);
	(void)fwrite(bytes, 1, (size_t)n, stderr);
	m->is_in_line = bytes[n - 1] != '\n' && bytes[n - 1] != '\r';
}

void meter_update(struct queue_meter *m, const struct each *each)
{
	uint64_t now = clock_monotonic_ms();
	struct buf text = {0};

	copy_output(m);
	if (m->line.fd < 0 || m->is_in_line ||
	    tcgetpgrp(m->line.fd) != getpgrp())
		return;
	if (now >= m->count_ms)
		count_jobs(m, each);
	describe(m, each, false, &text);
	if (!buf_failed(&text) && !m->is_piped)
		progress_say(&m->line, text.data);
	if (!buf_failed(&text) && m->is_piped && now >= m->print_ms) {
		program_log("", program_invocation_short_name, text.data);
		m->print_ms = now + COUNT_MS +
			      (now - m->line.started_ms) / COUNT_PART;
	}
	buf_release(&text);
}

void meter_end(struct queue_meter *m, const struct each *each)
{
	struct buf text = {0};

	copy_output(m);
	if (m->is_in_line)
		(void)fputc('\n', stderr);
	count_jobs(m, each);
	describe(m, each, true, &text);
	progress_erase(&m->line);
	if (!buf_failed(&text))
		program_log("", program_invocation_short_name, text.data);
	buf_release(&text);
}
