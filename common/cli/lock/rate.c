/*
 * rate.c - kv-queue work --rate; see parts.h.
 *
 * The workers take turns to wait and take a job. If each had a time of its own,
 * those that have waited for jobs would all start at once when some arrive.
 */
#include "cli/lock/parts.h"

#include "base/clock.h"
#include "base/parse.h"
#include "cli/lock/census.h"

#include <ctype.h>
#include <stdlib.h>
#include <sys/param.h>

constexpr uint64_t SECOND_NS = 1'000'000'000;
/* During a wait, the queue is examined this often. */
constexpr uint64_t LOOK_NS = SECOND_NS / 4;
constexpr uint64_t PERIOD_MAX_MS = UINT64_C(365) * 86'400'000;

int rate_parse(const char *text, uint64_t *interval_ns)
{
	const size_t len = strcspn(text, "/");
	const char *period = text + len + (text[len] == '/');
	char count[24], duration[64];
	uint64_t n = 1, ms = 0;
	int r;

	if (*period == '\0' || len >= sizeof(count) ||
	    strlen(period) + 1 >= sizeof(duration))
		return err_set(
			KV_EUSAGE,
			"--rate '%.40s' is not N/DURATION, as in 5/s or 100/1h",
			text);
	(void)snprintf(count, sizeof(count), "%.*s", (int)len, text);
	(void)snprintf(duration, sizeof(duration), "%s%s",
		       isalpha((unsigned char)*period) ? "1" : "", period);
	r = parse_number("--rate", count, 1, SECOND_NS, &n);
	if (r == 0)
		r = parse_duration("--rate", duration, 1000, 1, &ms);
	if (r == 0 && ms > PERIOD_MAX_MS)
		return err_set(KV_EUSAGE,
			       "--rate: the duration must be at most 365 days");
	*interval_ns = (ms * 1'000'000 + n - 1) / n;
	return r;
}

/* A worker that waits for jobs does so only as long as it was told to. */
static bool has_run_out(const struct each *each, kv *db, uint64_t waited_ms)
{
	struct queue_names jobs = queue_of_worker(each->lock->queue);
	enum queue_state state;

	jobs.dead.len = 0;
	return (!each->lock->queue->endless || waited_ms >= each->wait_ms) &&
	       queue_examine(db, &jobs, &state) == 0 && state == QUEUE_DONE;
}

int rate_await(const struct each *each, kv *db)
{
	const struct tally *tally = each->tally;
	const uint64_t began = clock_monotonic_ns();

	for (uint64_t now;
	     (now = clock_monotonic_ns()) < tally->next_start_ns;) {
		const uint64_t left = tally->next_start_ns - now;

		if (left > LOOK_NS &&
		    has_run_out(each, db, (now - began) / 1'000'000))
			return err_set(KV_ENOTFOUND, "no job is available");
		nanosleep(
			&(struct timespec){.tv_nsec = (long)MIN(left, LOOK_NS)},
			nullptr);
	}
	return 0;
}
