/*
 * json_scan.c - see json_scan.h.
 *
 * A value is validated before it is tokenized, so that "[INFO] C:\new" keeps
 * its backslash. That takes one pass and no allocation.
 *
 * A member's term is MEMBER_MARK and its path. A path of more than HEAD bytes
 * is cut there, and followed by the FNV-1a hash of the rest.
 */
#include "search/text/json_scan.h"

#include "base/algo/byte_scan.h"
#include "base/bytes.h"

#include <utf8proc.h>

#define HEAD (MEMBER_TERM_MAX - 1 - sizeof(uint64_t))
#define REPLACEMENT 0xfffd

/* ---- escapes ---- */

/* The UTF-16 code unit of a \uXXXX, or -1. */
static int32_t code_unit(const char *at, const char *end)
{
	int32_t unit = 0;

	if (end - at < 6 || at[0] != '\\' || at[1] != 'u')
		return -1;
	for (int i = 2; i < 6; i++) {
		int lower = at[i] | 0x20;

		if (at[i] >= '0' && at[i] <= '9')
			unit = unit << 4 | (at[i] - '0');
		else if (lower >= 'a' && lower <= 'f')
			unit = unit << 4 | (lower - 'a' + 10);
		else
			return -1;
	}
	return unit;
}

/* The character of a two-byte escape, or 0. */
static int32_t short_escape(const char *at, const char *end)
{
	static const unsigned char meanings[256] = {
		['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
		['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t',
	};

	return end - at >= 2 ? meanings[(unsigned char)at[1]] : 0;
}

const char *json_scan_escape(const char *at, const char *end, int32_t *c)
{
	int32_t low;

	*c = short_escape(at, end);
	if (*c != 0)
		return at + 2;
	*c = code_unit(at, end);
	if (*c < 0) {
		*c = REPLACEMENT;
		return at + 1;
	}
	if (*c < 0xd800 || *c > 0xdfff)
		return at + 6;
	low = code_unit(at + 6, end);
	if (*c > 0xdbff || low < 0xdc00 || low > 0xdfff) {
		*c = REPLACEMENT;
		return at + 6;
	}
	*c = 0x10000 + ((*c - 0xd800) << 10) + (low - 0xdc00);
	return at + 12;
}

struct slice json_scan_unescape(const char **at, const char *end, char room[4])
{
	int32_t c;

	*at = json_scan_escape(*at, end, &c);
	return slice_of(room, (size_t)utf8proc_encode_char(c, (void *)room));
}

bool json_scan_separates(const char *at, const char *end)
{
	bool quote = false, closes = false;

	for (; at < end; at += *at == '\\' && end - at > 1 ? 2 : 1) {
		quote |= *at == '"';
		closes |= *at == ',' || *at == '}' || *at == ']';
	}
	return quote && closes;
}

/* ---- validation: each skip_ function returns NULL for invalid text ---- */

static inline const char *skip_space(const char *at, const char *end)
{
	while (at < end && *at <= ' ' &&
	       (*at == ' ' || *at == '\n' || *at == '\r' || *at == '\t'))
		at++;
	return at;
}

static inline bytes16 is_quote_or_backslash(bytes16 v)
{
	return (v == '"') | (v == '\\');
}

static inline const char *skip_string(const char *at, const char *end)
{
	for (at++; (at = byte_scan(at, end, is_quote_or_backslash)) < end;) {
		if (*at == '"')
			return at + 1;
		if (short_escape(at, end) != 0)
			at += 2;
		else if (code_unit(at, end) >= 0)
			at += 6;
		else
			break;
	}
	return NULL;
}

static const char *skip_digits(const char *at, const char *end)
{
	const char *from = at;

	while (at < end && *at >= '0' && *at <= '9')
		at++;
	return at != from ? at : NULL;
}

static const char *skip_number(const char *at, const char *end)
{
	at = skip_digits(at + (*at == '-'), end);
	if (at != NULL && at < end && *at == '.')
		at = skip_digits(at + 1, end);
	if (at == NULL || end - at < 2 || (*at | 0x20) != 'e')
		return at;
	return skip_digits(at + 1 + (at[1] == '+' || at[1] == '-'), end);
}

static const char *skip_literal(const char *at, const char *end)
{
	static const char *const names[] = {"true", "false",	"null",
					    "NaN",  "Infinity", "-Infinity"};
	const char *after = skip_number(at, end);

	for (size_t i = 0; after == NULL && i < sizeof(names) / sizeof(*names);
	     i++)
		if (*at == *names[i] &&
		    slice_has_prefix(slice_of(at, (size_t)(end - at)),
				     slice_str(names[i])))
			after = at + strlen(names[i]);
	return after;
}

/* A member's name and its colon. */
static const char *skip_name(const char *at, const char *end)
{
	at = at < end && *at == '"' ? skip_string(at, end) : NULL;
	if (at == NULL)
		return NULL;
	at = skip_space(at, end);
	return at < end && *at == ':' ? skip_space(at + 1, end) : NULL;
}

static const char *skip_container(const char *at, const char *end)
{
	char closers[JSON_SCAN_DEPTH_MAX];
	uint32_t depth = 0;

	for (;;) {
		if (depth != 0 && closers[depth - 1] == '}')
			at = skip_name(at, end);
		if (at == NULL || at == end)
			return NULL;
		if (*at != '{' && *at != '[') {
			at = *at == '"' ? skip_string(at, end)
					: skip_literal(at, end);
		} else {
			if (depth == JSON_SCAN_DEPTH_MAX)
				return NULL;
			closers[depth++] = *at == '{' ? '}' : ']';
			at = skip_space(at + 1, end);
			if (at == end || *at != closers[depth - 1])
				continue;
		}
		if (at == NULL || depth == 0)
			return NULL;
		while ((at = skip_space(at, end)) < end &&
		       *at == closers[depth - 1]) {
			at++;
			if (--depth == 0)
				return at;
		}
		if (at == end || *at != ',')
			return NULL;
		at = skip_space(at + 1, end);
	}
}

const char *json_scan_skip(const char *at, const char *end)
{
	if (*at == '{' || *at == '[')
		return skip_container(at, end);
	return *at == '"' ? skip_string(at, end) : skip_literal(at, end);
}

size_t json_scan_flat(struct slice value, struct json_flat_member *members)
{
	const char *at = value.data, *end = at + value.len;
	char before = '{';
	size_t n = 0;

	for (; end - at > 2 && at[0] == before && at[1] == '"' &&
	       n < JSON_FLAT_MAX;
	     before = ',') {
		uint64_t hash = FNV_BASIS;
		const char *from;

		for (at += 2; at < end && *at != '"' && *at != '\\'; at++)
			hash = fnv_add(hash, *at);
		if (end - at < 4 || at[0] != '"' || at[1] != ':')
			return 0;
		from = at + 2;
		at = *from == '"' ? skip_string(from, end)
				  : skip_literal(from, end);
		if (at == NULL)
			return 0;
		members[n++] = (struct json_flat_member){
			hash, slice_of(from, (size_t)(at - from))};
	}
	return end - at == 1 && *at == '}' ? n : 0;
}

bool json_scan_valid(struct slice value)
{
	const char *at = value.data, *end = value.data + value.len;

	if (slice_has_prefix(value, slice_str("\xef\xbb\xbf")))
		at += 3;
	at = skip_space(at, end);
	if (at < end && *at == '"') {
		at = skip_string(at, end);
		return at != NULL && skip_space(at, end) == end;
	}
	while (at < end && (*at == '{' || *at == '[')) {
		at = skip_container(at, end);
		if (at == NULL)
			return false;
		at = skip_space(at, end);
		if (at == end)
			return true;
	}
	return false;
}

/* ---- paths ---- */

static inline void extend(struct path_member *m, char *head, char byte)
{
	if (m->len < HEAD)
		head[m->len] = byte;
	else
		m->hash = fnv_add(m->hash, byte);
	m->len++;
}

static struct slice term_of(const struct path_member *m, const char *head,
			    char room[MEMBER_TERM_MAX])
{
	room[0] = MEMBER_MARK;
	memcpy(room + 1, head, HEAD);
	if (m->len <= HEAD)
		return slice_of(room, 1 + m->len);
	put_le64(room + 1 + HEAD, m->hash);
	return slice_of(room, MEMBER_TERM_MAX);
}

struct slice member_term(struct slice path, char room[MEMBER_TERM_MAX])
{
	struct path_member m = {.hash = FNV_BASIS};
	char head[HEAD] = {0};

	for (size_t i = 0; i < path.len; i++)
		extend(&m, head, path.data[i]);
	return term_of(&m, head, room);
}

struct path_member *json_path_push(struct json_path *p, struct slice name)
{
	const char *at = name.data, *end = name.data + name.len;
	struct path_member m = {.hash = FNV_BASIS};

	if (p->n == JSON_PATH_NAMES_MAX)
		return NULL;
	if (p->n != 0) {
		m = p->members[p->n - 1];
		extend(&m, p->head, '.');
	}
	while (at < end) {
		struct slice bytes;
		char room[4];

		if (*at != '\\') {
			extend(&m, p->head, *at++);
			continue;
		}
		bytes = json_scan_unescape(&at, end, room);
		for (size_t i = 0; i < bytes.len; i++)
			extend(&m, p->head, bytes.data[i]);
	}
	p->members[p->n] = m;
	return &p->members[p->n++];
}

struct slice json_path_term(const struct json_path *p,
			    char room[MEMBER_TERM_MAX])
{
	return term_of(&p->members[p->n - 1], p->head, room);
}
