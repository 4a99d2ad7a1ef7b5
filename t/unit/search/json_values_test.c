/*
 * json_values_test.c - layouts, windows and glimpses change no result.
 */
#include "base/buf.h"
#include "base/random.h"
#include "search/text/json_values.h"
#include "test.h"

#include <stdcountof.h>
#include <stdlib.h>

static uint64_t seed = 1;
static struct json_values reused, fresh;

static size_t draw(size_t n)
{
	return (size_t)random_below(&seed, n);
}

/* Mostly a small change of the last value, in memory of its exact size. */
static struct slice next_value(void)
{
	static const char *const samples[] = {
		"{\"id\":\"a1\",\"city\":\"York\",\"n\":12,\"ok\":true}",
		"{ \"a\": {\"city\": [1, 2.5, \"x\"], \"e\": {}}, \"city\": "
		"-3e2 }",
		"[{\"city\":\"a\\\"b\",\"the_long_name_of_a_city\":1},{\"n\":[]"
		"},7]",
		"{\"n\":1234567890123456789}\n{\"city\":null,\"cit\\u0079\":5}",
		"{\"city\":1}"};
	static const char bytes[] = "\"\\{}[],: 019.e-ny";
	static const char *sample;
	static char *text;
	size_t len;

	if (sample == NULL || draw(8) == 0)
		sample = samples[draw(countof(samples))];
	len = strlen(sample) - (draw(16) == 0 ? draw(8) : 0);
	free(text);
	text = malloc(len);
	CHECK(text != NULL);
	memcpy(text, sample, len);
	for (size_t n = draw(3); n > 0; n--)
		text[draw(len)] = bytes[draw(strlen(bytes))];
	return slice_of(text, len);
}

static void a_reused_reader_finds_what_a_new_one_does(void)
{
	unsigned valid = 0;

	for (unsigned round = 0; round < 100000; round++) {
		struct slice value = next_value();

		json_values_init(&fresh);
		json_values_open(&fresh, value);
		json_values_open(&reused, value);
		CHECK_INT(fresh.end != fresh.start,
			  json_scan_valid(value) &&
				  *json_skip_space(value.data,
						   value.data + value.len) !=
					  '"');
		valid += fresh.end != fresh.start;
		while (json_values_next(&fresh)) {
			CHECK(json_values_next(&reused));
			CHECK(reused.path == fresh.path);
			CHECK(reused.text.data == fresh.text.data);
			CHECK_INT(reused.text.len, fresh.text.len);
		}
		CHECK(!json_values_next(&reused));
	}
	CHECK(valid > 30000);
}

static bool note(void *list, struct slice json)
{
	buf_append(list, &json, sizeof(json));
	return true;
}

static void a_glimpse_that_dismisses_has_seen_every_scalar(void)
{
	static const char *const names[] = {"city", "n",
					    "the_long_name_of_a_city"};
	unsigned dismissed = 0;
	struct buf seen = {0};

	for (unsigned round = 0; round < 100000; round++) {
		struct slice value = next_value(),
			     name = slice_str(names[draw(3)]);
		uint64_t path = path_extend(PATH_ROOT, name, false);
		bool dismisses;

		seen.len = 0;
		dismisses = json_glimpse(value, name, note, &seen);
		json_values_open(&reused, value);
		for (; dismisses && json_values_find(&reused, path);
		     dismissed++)
			CHECK(seen.len != 0 &&
			      memmem(seen.data, seen.len, &reused.text,
				     sizeof(reused.text)) != NULL);
	}
	CHECK(dismissed > 5000);
	buf_release(&seen);
}

static size_t count(struct json_values *v, const char *path)
{
	size_t n = 0;

	for (json_values_rewind(v); json_values_find(
		     v, path_extend(PATH_ROOT, slice_str(path), false));)
		n++;
	return n;
}

static void a_value_may_have_more_tokens_than_a_window(void)
{
	for (size_t n = (JSON_TOKENS_MAX / 2) - 4;
	     n < (size_t)3 * JSON_TOKENS_MAX;
	     n += n < (JSON_TOKENS_MAX / 2) + 4 ? 1 : 1000) {
		struct buf b = {0};

		buf_append_str(&b, "{\"a\":[");
		for (size_t i = 0; i < n; i++)
			buf_append_str(&b, "{\"b\":1},");
		buf_append_str(&b, "2],\"z\":3}");
		json_values_open(&reused, buf_slice(&b));
		CHECK_INT(count(&reused, "a.b"), n);
		CHECK_INT(count(&reused, "z"), 1);
		json_values_rewind(&reused);
		CHECK(json_values_next(&reused));
		CHECK_INT(json_values_take(&reused).len,
			  b.len - strlen("{\"a\":,\"z\":3}"));
		CHECK(json_values_next(&reused) && *reused.text.data == '3');
		b.len--;
		json_values_open(&reused, buf_slice(&b));
		CHECK_INT(count(&reused, "a.b"), 0);
		buf_release(&b);
	}
}

static void short_text_is_scanned_to_its_first_stop(void)
{
	for (size_t len = 0; len < 40; len++)
		for (size_t stop = 0; stop <= len; stop++) {
			char text[48];

			memset(text, '"', sizeof(text));
			memset(text, 'a', stop);
			CHECK(json_skip_plain(text, text + len) == text + stop);
		}
}

TEST_MAIN(T(a_reused_reader_finds_what_a_new_one_does),
	  T(a_glimpse_that_dismisses_has_seen_every_scalar),
	  T(a_value_may_have_more_tokens_than_a_window),
	  T(short_text_is_scanned_to_its_first_stop))
