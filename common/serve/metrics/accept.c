/*
 * accept.c - see accept.h.
 */
#include "serve/metrics/accept.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

static const struct {
	const char *family, *type, *version;
} offers[] = {
	[METRICS_OPEN] = {"application/*", "application/openmetrics-text",
			  "1.0.0"},
	[METRICS_PROMETHEUS] = {"text/*", "text/plain", "0.0.4"},
};

/* How specific a media range is. */
enum : uint8_t { NOT_COVERED, BY_WILDCARD, BY_FAMILY, BY_TYPE, BY_VERSION };

struct media_range {
	struct slice type, version;
	double weight;
};

/* Takes the text up to a separator that is not in a quoted string. */
static struct slice take_part(struct slice *list, char separator)
{
	const struct slice all = *list;
	bool is_quoted = false;
	size_t n = 0;

	for (; n < all.len && (is_quoted || all.data[n] != separator); n++) {
		is_quoted ^= all.data[n] == '"';
		n += is_quoted && all.data[n] == '\\' && n + 1 < all.len;
	}
	*list = slice_from(all, n + (n < all.len));
	return slice_trim(slice_of(all.data, n));
}

static struct media_range read_range(struct slice text)
{
	struct media_range range = {take_part(&text, ';'), .weight = 1};

	while (text.len != 0) {
		struct slice value = take_part(&text, ';');
		const struct slice name = take_part(&value, '=');
		char number[sizeof("0.001")];

		value = slice_strip(slice_trim(value), "\"");
		if (field_is(name, "version"))
			range.version = value;
		if (field_is(name, "q")) {
			(void)snprintf(number, sizeof(number), "%.*s",
				       (int)value.len, value.data);
			range.weight = strtod(number, nullptr);
		}
	}
	return range;
}

static unsigned find_specificity(struct media_range range, size_t format)
{
	if (field_is(range.type, "*/*"))
		return BY_WILDCARD;
	if (field_is(range.type, offers[format].family))
		return BY_FAMILY;
	if (!field_is(range.type, offers[format].type))
		return NOT_COVERED;
	if (range.version.len == 0)
		return BY_TYPE;
	return field_is(range.version, offers[format].version) ? BY_VERSION
							       : NOT_COVERED;
}

void accepted_add(struct accepted *a, struct slice value)
{
	a->has_line = true;
	while (value.len != 0) {
		const struct media_range range =
			read_range(take_part(&value, ','));

		for (size_t i = 0; i < countof(offers); i++) {
			const unsigned specificity = find_specificity(range, i);

			if (specificity > a->formats[i].specificity)
				a->formats[i] = (struct accepted_format){
					specificity, range.weight};
		}
	}
}

enum metrics_format accepted_choose(const struct accepted *a)
{
	const struct accepted_format open = a->formats[METRICS_OPEN];
	const struct accepted_format text = a->formats[METRICS_PROMETHEUS];
	bool prefers_text;

	if (open.weight <= 0 && text.weight <= 0)
		/* Text is the last resort, unless it alone was refused. */
		prefers_text =
			a->has_line && (text.specificity == NOT_COVERED ||
					open.specificity != NOT_COVERED);
	else if (open.weight != text.weight)
		prefers_text = text.weight > open.weight;
	else /* A format that is named comes before a wildcard's. */
		prefers_text = text.specificity > open.specificity &&
			       open.specificity < BY_TYPE;
	return prefers_text ? METRICS_PROMETHEUS : METRICS_OPEN;
}
