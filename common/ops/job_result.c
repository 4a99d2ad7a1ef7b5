/*
 * job_result.c - see job_result.h.
 */
#include "ops/job_result.h"

#include "base/algo/json_grammar.h"
#include "base/algo/json_string.h"
#include "base/number.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#define HALF_DIGITS ((size_t)16) /* of a digest */

static void write_text(struct buf *out, const char *name, struct slice text)
{
	buf_printf(out, ",\"%s\":", name);
	json_write_lossy(out, text);
}

/* The digest stands for a job that the text does not have exactly. */
static void write_job(struct buf *out, struct slice job)
{
	XXH128_hash_t digest;

	write_text(out, "job",
		   slice_of(job.data, MIN(job.len, JOB_RESULT_TEXT_MAX)));
	if (job.len == 0 ||
	    (job.len <= JOB_RESULT_TEXT_MAX && json_is_text(job)))
		return;
	digest = job_digest(job);
	buf_printf(out, ",\"job_xxh128\":\"%016" PRIx64 "%016" PRIx64 "\"",
		   digest.high64, digest.low64);
}

static void write_attempt(struct buf *out, const struct job_result *result)
{
	time_t seconds = (time_t)(result->started_ms / 1000);
	struct slice host = result->holder;
	const char *tab =
		host.len != 0 ? memchr(host.data, '\t', host.len) : NULL;
	char text[64];
	struct tm tm;

	if (result->started_ms == 0 || gmtime_r(&seconds, &tm) == NULL ||
	    strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &tm) == 0) {
		buf_append_str(
			out,
			",\"started\":null,\"seconds\":null,\"host\":null");
		return;
	}
	buf_printf(out,
		   ",\"started\":\"%s\",\"seconds\":%" PRIu64 ".%03" PRIu64,
		   text, result->elapsed_ms / 1000, result->elapsed_ms % 1000);
	if (tab != NULL)
		host.len = (size_t)(tab - host.data);
	write_text(out, "host", host);
}

/* The output comes last, so that job_result_read() need not read it. */
void job_result_write(struct buf *out, const struct job_result *result)
{
	buf_append_str(out, "{\"key\":");
	json_write_lossy(out, result->key);
	write_job(out, result->job);
	buf_printf(out, ",\"status\":%u,\"attempts\":%" PRIu64, result->status,
		   result->attempts);
	write_attempt(out, result);
	if (result->worker_died)
		buf_append_str(out, ",\"worker_died\":true");
	if (result->truncated)
		buf_append_str(out, ",\"truncated\":true");
	write_text(out, "stdout", result->output[0]);
	write_text(out, "stderr", result->output[1]);
	buf_append_char(out, '}');
}

/* The text of a string with its quotes; in `room` if it has escapes. */
static struct slice decode(struct slice string, struct buf *room)
{
	const char *at = string.data + 1, *end = string.data + string.len - 1;
	const char *escape;

	buf_clear(room);
	while ((escape = memchr(at, '\\', (size_t)(end - at))) != NULL) {
		char utf8[4];

		buf_append(room, at, (size_t)(escape - at));
		at = escape;
		buf_append_slice(room, json_scan_unescape(&at, end, utf8));
	}
	if (room->len == 0)
		return slice_of(at, (size_t)(end - at));
	buf_append(room, at, (size_t)(end - at));
	return buf_slice(room);
}

static uint64_t read_hex(const char *digits)
{
	char text[HALF_DIGITS + 1] = "";

	memcpy(text, digits, HALF_DIGITS);
	return strtoull(text, NULL, 16);
}

enum member { KEY, JOB, DIGEST, STATUS, DIED, MEMBERS };

/* Finds the values of these members, as they are written. */
static void find_members(struct slice record, struct slice found[MEMBERS])
{
	static const char *const names[MEMBERS] = {
		"\"key\"", "\"job\"", "\"job_xxh128\"", "\"status\"",
		"\"worker_died\""};
	const char *end = record.data + record.len;
	const char *at = json_skip_space(record.data, end);

	for (char before = '{'; at != end && *at == before; before = ',') {
		const char *name = json_skip_space(at + 1, end);
		const char *value = json_skip_name(name, end, NULL);

		at = value != NULL ? json_skip_value(value, end, NULL) : NULL;
		if (at == NULL)
			return;
		for (size_t i = 0; i < MEMBERS; i++)
			if (slice_has_prefix(
				    slice_of(name, (size_t)(value - name)),
				    slice_str(names[i])))
				found[i] =
					slice_of(value, (size_t)(at - value));
		if (found[KEY].len != 0 && found[JOB].len != 0 &&
		    found[STATUS].len != 0 &&
		    (*found[STATUS].data == '0' || found[DIED].len != 0))
			return;
		at = json_skip_space(at, end);
	}
}

static bool is_string(struct slice value)
{
	return value.len != 0 && value.data[0] == '"';
}

bool job_results_share_key(struct slice a, struct slice b)
{
	struct slice of_a[MEMBERS] = {0}, of_b[MEMBERS] = {0};

	if (a.len == 0 || b.len == 0)
		return false;
	find_members(a, of_a);
	find_members(b, of_b);
	return is_string(of_a[KEY]) && slice_eq(of_a[KEY], of_b[KEY]);
}

bool job_result_read(struct slice value, struct job_summary *summary)
{
	struct slice found[MEMBERS] = {0};
	int64_t status;

	if (value.len != 0)
		find_members(value, found);
	if (!is_string(found[KEY]) || !is_string(found[JOB]) ||
	    found[STATUS].len == 0 || !int_from_text(found[STATUS], &status) ||
	    status < 0 || status > UINT8_MAX)
		return false;
	summary->status = (unsigned)status;
	summary->worker_died = slice_eq(found[DIED], slice_str("true"));
	summary->key = decode(found[KEY], &summary->key_text);
	if (found[DIGEST].len == 2 * HALF_DIGITS + 2) {
		summary->digest.high64 = read_hex(found[DIGEST].data + 1);
		summary->digest.low64 =
			read_hex(found[DIGEST].data + 1 + HALF_DIGITS);
	} else {
		summary->digest =
			job_digest(decode(found[JOB], &summary->job_text));
	}
	return true;
}
