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

#include "base/bytes.h"

#define HEAD (MEMBER_TERM_MAX - 1 - sizeof(uint64_t))

bool json_scan_separates(const char *at, const char *end)
{
	bool quote = false, closes = false;

	for (; at < end; at += *at == '\\' && end - at > 1 ? 2 : 1) {
		quote |= *at == '"';
		closes |= *at == ',' || *at == '}' || *at == ']';
	}
	return quote && closes;
}

bool json_scan_valid(struct slice value)
{
	const char *at = value.data, *end = value.data + value.len;

	if (slice_has_prefix(value, slice_str("\xef\xbb\xbf")))
		at += 3;
	at = json_skip_space(at, end);
	if (at < end && *at == '"') {
		at = json_skip_string(at, end, NULL);
		return at != NULL && json_skip_space(at, end) == end;
	}
	while (at < end && (*at == '{' || *at == '[')) {
		at = json_skip_value(at, end, NULL);
		if (at == NULL)
			return false;
		at = json_skip_space(at, end);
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
