/*
 * tsv.c - the formats with a key and a value between separators: tsv, raw and
 * nul. A record is decoded where it lies, because unescaping only shortens it.
 */
#include "cli/load/source.h"

#include "cli/lines.h"
#include "proto/json/json.h"

#define LIBBSD_OPENBSD_VIS /* no call here differs; the header insists */
#include <bsd/vis.h>
#include <ctype.h>
#include <stdcountof.h>

/* Only so much of the input is checked for a wrong encoding. */
#define INSPECTED_BYTES (1u << 20)

#define USE_RAW "use --format raw to take backslashes literally"
#define OR_TSV ", or --format tsv to decode them"

struct tsv {
	/* The offset of the next backslash, as far as it is known: one search
	 * serves all the lines that have none. */
	uint64_t plain_until;
	bool may_have_header;
};

/* ---- escapes ---- */

/* The escape at `p` for a message, as it was typed. */
static const char *show_escape(const char *p, const char *end, char room[3])
{
	room[0] = '\\';
	room[1] = end - p >= 2 && isgraph((unsigned char)p[1]) ? p[1] : '\0';
	room[2] = '\0';
	return room;
}

/* unvis(3) lets a letter stand for itself where vis(3) never writes one, which
 * would silently take the backslash out of C:\quota. */
static bool is_escape(char c)
{
	return !isalpha((unsigned char)c) || strchr("abEfMnrstvx", c) != NULL;
}

/* Decodes in place from the first backslash on. On failure, `shown` is the
 * invalid escape. */
static bool unescape(struct slice *s, const char *first, char shown[3])
{
	const char *end = s->data + s->len;
	char *to = text_writable(first);
	int state = 0, r;

	for (const char *p = first; p < end; p++) {
		char c = *p;

		if (c == '\\') {
			show_escape(p, end, shown);
			if (state == 0 && p + 1 < end && !is_escape(p[1]))
				return false;
		}
		do {
			r = unvis(to, c, &state, 0);
			if (r == UNVIS_VALID || r == UNVIS_VALIDPUSH)
				to++;
			else if (r != 0 && r != UNVIS_NOCHAR)
				return false;
		} while (r == UNVIS_VALIDPUSH);
	}
	r = unvis(to, '\0', &state, UNVIS_END);
	s->len = (size_t)(to - s->data) + (r == UNVIS_VALID);
	return r == 0 || r == UNVIS_VALID || r == UNVIS_NOCHAR;
}

static int decode(struct source *s, struct slice *text)
{
	const char *first = memchr(text->data, '\\', text->len), *odd = NULL;
	bool watches = !s->options->has_format;
	char invalid[3] = "", suspect[3] = "";

	if (first == NULL)
		return 0;
	if (watches && (odd = line_find_unescaped(*text)) != NULL)
		show_escape(odd, text->data + text->len, suspect);
	if (slice_eq(*text, slice_str("\\N")))
		return source_fail(s, KV_EDATA,
				   "invalid vis(3) escape '\\N', which is NULL "
				   "in SQL exports: "
				   "export NULL as an empty string, or leave "
				   "such rows out");
	if (!unescape(text, first, invalid))
		return source_fail(s, KV_EDATA,
				   "invalid vis(3) escape '%s': write a "
				   "literal backslash as \\\\, or " USE_RAW,
				   invalid);
	if (odd != NULL)
		return source_fail(
			s, KV_EDATA,
			"the input looks unescaped at '%s': " USE_RAW OR_TSV,
			suspect);
	if (watches && line_is_broken_json(*text))
		return source_fail(s, KV_EDATA,
				   "decoding its escapes makes this value "
				   "invalid JSON: " USE_RAW OR_TSV);
	return 0;
}

/* ---- lines ---- */

static bool is_change(const struct change *c)
{
	static const char *const events[] = {"set\t", "del\t", "expire\t"};
	size_t digits = 0;

	while (digits < c->key.len &&
	       isdigit((unsigned char)c->key.data[digits]))
		digits++;
	if (digits == 0 ||
	    (digits != c->key.len &&
	     !slice_eq(slice_from(c->key, digits), slice_str("+"))))
		return false;
	for (size_t i = 0; i < countof(events); i++)
		if (slice_has_prefix(c->value, slice_str(events[i])))
			return true;
	return false;
}

static bool is_quoted(struct slice s)
{
	return s.len >= 2 && s.data[0] == '"' && s.data[s.len - 1] == '"';
}

#define OR_AS_IT_IS "; --format tsv stores it as it is"

/* Refuses input that is valid, but was meant as another format. */
static int check_format(struct source *s, struct tsv *t, const struct change *c)
{
	if (s->records == 0)
		t->may_have_header = are_column_names(c->key, c->value);
	else if (t->may_have_header)
		return source_fail_at(s, 1, KV_EDATA,
				      "this looks like a header, which needs "
				      "--format csv" OR_AS_IT_IS);
	if (s->records < 4 && is_change(c))
		return source_fail(s, KV_EDATA,
				   "this looks like output of kv-watch, "
				   "which needs --json there" OR_AS_IT_IS);
	if (s->records == 0 &&
	    memchr(c->value.data, '\t', c->value.len) != NULL)
		return source_fail(s, KV_EDATA,
				   "more than two columns need --format "
				   "csv" OR_AS_IT_IS);
	if (s->records == 0 && is_quoted(c->key) && is_quoted(c->value))
		return source_fail(
			s, KV_EDATA,
			"quoted cells need --format csv" OR_AS_IT_IS);
	return 0;
}

static void inspect(struct source *s, struct slice line)
{
	if (source_has_warned(s, WARN_NOT_TEXT))
		return;
	if (!json_is_text(line))
		source_warn(
			s, WARN_NOT_TEXT,
			"not UTF-8 text; the bytes are stored as they are. "
			"Convert other encodings with iconv(1) or --encoding");
	else if (memchr(line.data, '\r', line.len) != NULL)
		source_warn(s, WARN_NOT_TEXT,
			    "a carriage return inside the line is stored as "
			    "it is; the file may have mixed line ends");
}

/* Whether both the tab and the line end have a NUL on the same side. */
static bool is_wide(struct source *s, struct slice line, const char *tab)
{
	const char *end = line.data + line.len;
	struct slice rest = text_unread(&s->in);

	if (tab != line.data && tab[-1] == '\0' &&
	    (end[-1] == '\0' || rest.len == 0))
		return true;
	return tab + 1 != end && tab[1] == '\0' &&
	       (rest.len != 0 ? rest.data[0] == '\0' : end[-1] == '\0');
}

static int next_raw(struct source *s, void *state, struct change *out)
{
	bool is_early = text_offset(&s->in) < INSPECTED_BYTES;
	struct slice line;
	const char *tab;
	int r = source_filled_line(s, &line);

	if (r != 1)
		return r;
	tab = memchr(line.data, '\t', line.len);
	if (tab == NULL)
		return source_fail(s, KV_EDATA,
				   "missing tab between key and value");
	if (s->records == 0 && is_wide(s, line, tab))
		return source_fail(s, KV_EDATA,
				   "this looks like UTF-16 or UTF-32 without a "
				   "byte order mark: "
				   "give --encoding, such as UTF-16LE");
	*out = (struct change){.kind = CHANGE_SET};
	out->key = slice_of(line.data, (size_t)(tab - line.data));
	out->value = slice_from(line, out->key.len + 1);
	if (is_early)
		inspect(s, line);
	r = s->options->has_format || s->records >= 4
		    ? 0
		    : check_format(s, state, out);
	return r != 0 ? r : 1;
}

static int next_tsv(struct source *s, void *state, struct change *out)
{
	struct tsv *t = state;
	int r = next_raw(s, state, out);
	struct slice rest;
	const char *next;

	if (r != 1 || text_offset(&s->in) <= t->plain_until)
		return r;
	rest = text_unread(&s->in);
	next = memchr(rest.data, '\\', rest.len);
	t->plain_until = text_offset(&s->in) +
			 (next != NULL ? (size_t)(next - rest.data) : rest.len);
	r = decode(s, &out->key);
	if (r == 0)
		r = decode(s, &out->value);
	return r != 0 ? r : 1;
}

/* A missing NUL means truncated input: no editor leaves one out. */
static int next_nul(struct source *s, void *state, struct change *out)
{
	size_t key_len, len;
	const char *pair;
	int r = text_find(&s->in, '\0', 0, RECORD_MAX, &key_len);

	(void)state;
	s->line++;
	if (r == 0 && key_len == 0)
		return 0;
	len = key_len;
	if (r == 1)
		r = text_find(&s->in, '\0', key_len + 1, RECORD_MAX, &len);
	if (r < 0)
		return r;
	if (len > RECORD_MAX)
		return source_too_long(s);
	if (r == 0)
		return source_fail(s, KV_EDATA,
				   "missing final NUL: the record is truncated "
				   "or has no value");
	pair = text_unread(&s->in).data;
	*out = (struct change){
		.kind = CHANGE_SET,
		.key = slice_of(pair, key_len),
		.value = slice_of(pair + key_len + 1, len - key_len - 1),
	};
	text_skip(&s->in, len + 1);
	return 1;
}

const struct format format_tsv = {sizeof(struct tsv), .next = next_tsv};
const struct format format_raw = {sizeof(struct tsv), .next = next_raw};
const struct format format_nul = {.next = next_nul};
