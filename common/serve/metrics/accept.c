/*
 * accept.c - see accept.h.
 */
#include "serve/metrics/accept.h"

#include "serve/metrics/field.h"

#define QUALITY_MAX 1000u

enum { NO_MATCH, ANY_TYPE, ANY_SUBTYPE, SAME_TYPE, SAME_VERSION };

static const struct format {
	const char *content_type;
	const char *wildcard, *type, *version;
	/* A parser of this version also reads what is sent. */
	const char *compatible;
} formats[METRICS_FORMATS] = {
	[METRICS_OPEN] =
		{
			.content_type = "application/openmetrics-text; "
					"version=1.0.0; charset=utf-8",
			.wildcard = "application/*",
			.type = "application/openmetrics-text",
			.version = "1.0.0",
			.compatible = "0.0.1",
		},
	[METRICS_PROMETHEUS] =
		{
			.content_type =
				"text/plain; version=0.0.4; charset=utf-8",
			.wildcard = "text/*",
			.type = "text/plain",
			.version = "0.0.4",
			.compatible = "1.0.0",
		},
};

struct range {
	struct slice type, version;
	unsigned quality;
};

/* Takes the text before the next separator outside a quoted string. */
static struct slice take_until(struct slice *text, char separator)
{
	struct slice part = slice_of(text->data, 0);
	bool quoted = false;
	size_t used;

	for (; part.len < text->len; part.len++) {
		char c = text->data[part.len];

		if (c == separator && !quoted)
			break;
		if (c == '"')
			quoted = !quoted;
		else if (c == '\\' && quoted && part.len + 1 < text->len)
			part.len++;
	}
	used = part.len < text->len ? part.len + 1 : part.len;
	*text = slice_of(text->data + used, text->len - used);
	return field_trim(part);
}

static struct slice unquote(struct slice s)
{
	if (s.len >= 2 && s.data[0] == '"' && s.data[s.len - 1] == '"')
		return slice_of(s.data + 1, s.len - 2);
	return s;
}

/* A number from 0 to 1. Java's HTTP client omits the 0 before the point. */
static bool read_quality(struct slice text, unsigned *quality)
{
	unsigned unit = QUALITY_MAX;
	size_t at = 0;

	*quality = 0;
	if (text.len != 0 && (text.data[0] == '0' || text.data[0] == '1'))
		*quality = text.data[at++] == '1' ? QUALITY_MAX : 0;
	if (at < text.len && text.data[at++] != '.')
		return false;
	for (; at < text.len; at++) {
		if (text.data[at] < '0' || text.data[at] > '9')
			return false;
		unit /= 10;
		*quality += unit * (unsigned)(text.data[at] - '0');
	}
	return text.len != 0 && *quality <= QUALITY_MAX;
}

static bool read_range(struct slice text, struct range *range)
{
	*range = (struct range){.type = take_until(&text, ';'),
				.version = slice_str(""),
				.quality = QUALITY_MAX};
	while (text.len != 0) {
		struct slice rest = take_until(&text, ';');
		struct slice name = take_until(&rest, '=');
		struct slice value = unquote(field_trim(rest));

		if (field_is(name, "version"))
			range->version = value;
		else if (field_is(name, "q") &&
			 !read_quality(value, &range->quality))
			return false;
	}
	return true;
}

static unsigned specificity(const struct range *range, const struct format *f)
{
	if (field_is(range->type, "*/*"))
		return ANY_TYPE;
	if (field_is(range->type, f->wildcard))
		return ANY_SUBTYPE;
	if (!field_is(range->type, f->type))
		return NO_MATCH;
	if (field_is(range->version, f->version))
		return SAME_VERSION;
	if (range->version.len == 0 || field_is(range->version, f->compatible))
		return SAME_TYPE;
	return NO_MATCH;
}

static void match(struct accept_match *best, const struct range *range,
		  const struct format *f)
{
	unsigned n = specificity(range, f);

	if (n == NO_MATCH || n < best->specificity)
		return;
	if (n > best->specificity || range->quality > best->quality)
		*best = (struct accept_match){n, range->quality};
}

void accept_add(struct accept *accept, struct slice value)
{
	struct range range;

	while (value.len != 0) {
		if (!read_range(take_until(&value, ','), &range))
			continue;
		for (unsigned i = 0; i < METRICS_FORMATS; i++)
			match(&accept->formats[i], &range, &formats[i]);
	}
}

/* A format with q=0 ranks below one that is not mentioned. At equal quality, a
 * named type ranks above one that only a wildcard matches. */
static unsigned rank(const struct accept_match *m)
{
	if (m->specificity == NO_MATCH)
		return 1;
	if (m->quality == 0)
		return 0;
	return m->quality * SAME_VERSION +
	       (m->specificity < SAME_TYPE ? m->specificity : SAME_TYPE);
}

enum metrics_format accept_choose(const struct accept *accept)
{
	return rank(&accept->formats[METRICS_PROMETHEUS]) >
			       rank(&accept->formats[METRICS_OPEN])
		       ? METRICS_PROMETHEUS
		       : METRICS_OPEN;
}

const char *metrics_content_type(enum metrics_format format)
{
	return formats[format].content_type;
}
