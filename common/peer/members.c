/*
 * members.c - see members.h.
 *
 * An id holds a hash of the name in its upper 24 bits, of which the highest is
 * set so that no id is 0, and below them which bearer of the name it is.
 */
#include "peer/members.h"

#include "base/bytes.h"
#include "base/err.h"
#include "base/parse.h"
#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#define INCARNATION_BITS 40
#define INCARNATION_MASK (((uint64_t)1 << INCARNATION_BITS) - 1)
#define HIGHEST_BIT ((uint64_t)1 << 63)

/* Added to the encoded count if the founding follows it. */
#define HAS_FOUNDING 0x80u
#define FOUNDING_BYTES 16u

/* Of a file of members, comments included. */
#define FILE_MAX ((size_t)64 << 10)

uint64_t member_id(const char *name, uint64_t incarnation)
{
	uint64_t hash = XXH3_64bits(name, strlen(name));

	return (hash & ~INCARNATION_MASK) | HIGHEST_BIT |
	       (incarnation & INCARNATION_MASK);
}

uint64_t member_incarnation(uint64_t id)
{
	return id & INCARNATION_MASK;
}

bool member_id_is_of(uint64_t id, const char *name)
{
	return (id & ~INCARNATION_MASK) == member_id(name, 0);
}

int member_check_name(const char *name)
{
	size_t len = strlen(name);

	if (len == 0 || len > MEMBER_NAME_MAX ||
	    name[strspn(name, "abcdefghijklmnopqrstuvwxyz"
			      "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
			      "0123456789._-")] != '\0')
		return err_set(KV_EUSAGE,
			       "invalid node name '%.80s': use 1 to %u "
			       "letters, digits, dots, dashes or underscores",
			       name, MEMBER_NAME_MAX);
	return 0;
}

static bool is_port(const char *text)
{
	uint64_t port;

	return parse_number("port", text, 1, 65535, &port) == 0;
}

static bool is_address(const char *address)
{
	const char *colon = strrchr(address, ':');
	size_t len = colon != NULL ? (size_t)(colon - address) : 0;

	if (len == 0 || strlen(address) > MEMBER_ADDRESS_MAX ||
	    !is_port(colon + 1))
		return false;
	if (address[0] == '[')
		return len > 2 && address[len - 1] == ']' &&
		       strspn(address + 1, "0123456789abcdefABCDEF:.%") ==
			       len - 2;
	return strcspn(address, " \t,=:[]#") == len;
}

int member_check_address(const char *address)
{
	if (!is_address(address))
		return err_set(KV_EUSAGE,
			       "invalid node address '%.80s': expected "
			       "HOST:PORT or [IPV6]:PORT",
			       address);
	return 0;
}

const struct member *members_find(const struct members *m, uint64_t id)
{
	for (unsigned i = 0; i < m->n; i++)
		if (m->list[i].id == id)
			return &m->list[i];
	return NULL;
}

const struct member *members_find_name(const struct members *m,
				       const char *name)
{
	for (unsigned i = 0; i < m->n; i++)
		if (strcmp(m->list[i].name, name) == 0)
			return &m->list[i];
	return NULL;
}

int members_add(struct members *m, const struct member *member)
{
	int r = member_check_name(member->name);

	if (r == 0)
		r = member_check_address(member->address);
	if (r != 0)
		return r;
	for (unsigned i = 0; i < m->n; i++) {
		const struct member *other = &m->list[i];

		if (strcmp(other->name, member->name) == 0)
			return err_set(KV_EUSAGE, "duplicate node name '%s'",
				       member->name);
		if (strcmp(other->address, member->address) == 0)
			return err_set(KV_EUSAGE,
				       "'%s' and '%s' have the same address %s",
				       other->name, member->name,
				       member->address);
		if (member_id_is_of(other->id, member->name))
			return err_set(KV_EUSAGE,
				       "node names '%s' and '%s' hash to the "
				       "same node ID; rename one",
				       other->name, member->name);
	}
	if (m->n == MEMBERS_MAX)
		return err_set(KV_ETOOBIG, "too many nodes: the limit is %u",
			       MEMBERS_MAX);
	if (m->writers == MEMBERS_WRITERS_MAX && member->writer == 0)
		return err_set(KV_ETOOBIG,
			       "the cluster has reached its lifetime limit of "
			       "%u nodes; copy its data into a new cluster",
			       MEMBERS_WRITERS_MAX);
	m->list[m->n] = *member;
	if (m->writers != 0 && member->writer == 0)
		m->list[m->n].writer = ++m->writers;
	m->n++;
	return 0;
}

void members_drop(struct members *m, uint64_t id)
{
	unsigned kept = 0;

	for (unsigned i = 0; i < m->n; i++)
		if (m->list[i].id != id)
			m->list[kept++] = m->list[i];
	m->n = kept;
}

int members_move(struct members *m, const struct member *to)
{
	struct members moved = {.founding = m->founding, .writers = m->writers};

	for (unsigned i = 0; i < m->n; i++) {
		struct member member = m->list[i];
		int r;

		if (strcmp(member.name, to->name) == 0)
			memcpy(member.address, to->address,
			       sizeof(to->address));
		else if (strcmp(member.address, to->address) == 0)
			return err_set(KV_EUSAGE,
				       "'%s' has the same address %s: update "
				       "it first, to any unused address if the "
				       "two are swapping",
				       member.name, member.address);
		r = members_add(&moved, &member);
		if (r != 0)
			return r;
	}
	*m = moved;
	return 0;
}

/* "n1=127.0.0.1:65431" */
static int add_text(struct members *m, const char *text, size_t len)
{
	const char *equals = memchr(text, '=', len);
	struct member member = {.voter = true};
	size_t name_len, address_len;
	int r;

	if (equals == NULL)
		return err_set(KV_EUSAGE,
			       "invalid member '%.*s': expected NAME=HOST:PORT",
			       (int)(len < 80 ? len : 80), text);
	name_len = (size_t)(equals - text);
	address_len = len - name_len - 1;
	if (name_len > MEMBER_NAME_MAX || address_len > MEMBER_ADDRESS_MAX)
		return err_set(KV_EUSAGE, "'%.80s...' is too long", text);
	memcpy(member.name, text, name_len);
	memcpy(member.address, equals + 1, address_len);
	member.id = member_id(member.name, 0);
	r = members_add(m, &member);
	return r == KV_ETOOBIG ? err_set(KV_EUSAGE, "%s", err_text()) : r;
}

int members_parse(struct members *m, const char *text)
{
	const char *end;
	int r;

	*m = (struct members){0};
	for (;;) {
		end = text + strcspn(text, ",");
		r = add_text(m, text, (size_t)(end - text));
		if (r != 0 || *end == '\0')
			return r;
		text = end + 1;
	}
}

static int parse_lines(struct members *m, const char *text, const char *path)
{
	unsigned number = 1;

	for (; *text != '\0'; number++) {
		const char *end = text + strcspn(text, "\n");
		struct slice line = slice_strip(
			slice_of(text, strcspn(text, "#\n")), WHITE_SPACE);

		if (line.len != 0 && add_text(m, line.data, line.len) != 0)
			return err_set(KV_EUSAGE, "'%s' line %u: %s", path,
				       number, err_text());
		text = *end == '\n' ? end + 1 : end;
	}
	if (m->n == 0)
		return err_set(KV_EUSAGE, "'%s' lists no nodes", path);
	return 0;
}

int members_read(struct members *m, const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct buf text;
	int r;

	*m = (struct members){0};
	if (fd < 0)
		return err_sys(errno, "cannot read '%s'", path);
	buf_init(&text);
	r = text_read_all(fd, path, FILE_MAX, &text);
	close(fd);
	if (r == 0 && (text.len > FILE_MAX ||
		       (text.len != 0 && memchr(text.data, 0, text.len))))
		r = err_set(KV_EUSAGE, "'%s' is not a valid member list", path);
	buf_append_char(&text, '\0');
	if (r == 0 && buf_failed(&text))
		r = err_set(KV_ENOMEM, "cannot read '%s': out of memory", path);
	if (r == 0)
		r = parse_lines(m, text.data, path);
	buf_release(&text);
	return r;
}

static int by_name(const void *a, const void *b)
{
	const struct member *left = a, *right = b;

	return strcmp(left->name, right->name);
}

void members_number_writers(struct members *m)
{
	for (unsigned i = 0; i < m->n; i++) {
		m->list[i].writer = 1;
		for (unsigned j = 0; j < m->n; j++)
			m->list[i].writer +=
				strcmp(m->list[j].name, m->list[i].name) < 0;
	}
	m->writers = m->n;
}

uint64_t members_cluster_id(const struct members *m)
{
	struct members sorted = *m;
	XXH64_hash_t hash = 0;

	qsort(sorted.list, sorted.n, sizeof(sorted.list[0]), by_name);
	for (unsigned i = 0; i < sorted.n; i++) {
		const struct member *member = &sorted.list[i];

		/* The ends of the texts count, so that no two lists read the
		 * same. */
		hash = XXH64(member->name, strlen(member->name) + 1, hash);
		hash = XXH64(member->address, strlen(member->address) + 1,
			     hash);
	}
	return hash != 0 ? hash : 1;
}

void members_encode(const struct members *m, struct buf *out)
{
	char head[17];

	head[0] = (char)(m->n | (m->founding.id != 0 ? HAS_FOUNDING : 0));
	put_le64(head + 1, m->founding.id);
	put_le64(head + 9, m->founding.time_ms);
	buf_append(out, head, m->founding.id != 0 ? 1 + FOUNDING_BYTES : 1);
	for (unsigned i = 0; i < m->n; i++) {
		const struct member *member = &m->list[i];

		put_le64(head, member->id);
		put_le64(head + 8, member->dir_id);
		head[16] = (char)member->voter;
		buf_append(out, head, sizeof(head));
		buf_append_char(out, (char)strlen(member->name));
		buf_append_str(out, member->name);
		buf_append_char(out, (char)strlen(member->address));
		buf_append_str(out, member->address);
	}
	for (unsigned i = 0; i <= m->n && m->writers != 0; i++) {
		put_le16(head,
			 (uint16_t)(i < m->n ? m->list[i].writer : m->writers));
		buf_append(out, head, 2);
	}
}

/* A text of at most `max` bytes behind its length. */
static bool take_text(struct slice *bytes, char *text, size_t max)
{
	size_t len;

	if (bytes->len == 0)
		return false;
	len = (unsigned char)bytes->data[0];
	if (len > max || bytes->len - 1 < len)
		return false;
	memcpy(text, bytes->data + 1, len);
	text[len] = '\0';
	bytes->data += 1 + len;
	bytes->len -= 1 + len;
	return strlen(text) == len;
}

static bool take_member(struct slice *bytes, struct member *member)
{
	*member = (struct member){0};
	if (bytes->len < 17 || (unsigned char)bytes->data[16] > 1)
		return false;
	member->id = get_le64(bytes->data);
	member->dir_id = get_le64(bytes->data + 8);
	member->voter = bytes->data[16] == 1;
	bytes->data += 17;
	bytes->len -= 17;
	return take_text(bytes, member->name, MEMBER_NAME_MAX) &&
	       take_text(bytes, member->address, MEMBER_ADDRESS_MAX) &&
	       member_id_is_of(member->id, member->name);
}

/* They follow the members of a masterless cluster. */
static bool take_writers(struct members *m, struct slice bytes)
{
	if (bytes.len != 2 * ((size_t)m->n + 1))
		return bytes.len == 0;
	m->writers = get_le16(bytes.data + (size_t)2 * m->n);
	for (unsigned i = 0; i < m->n; i++) {
		m->list[i].writer = get_le16(bytes.data + (size_t)2 * i);
		if (m->list[i].writer == 0 || m->list[i].writer > m->writers)
			return false;
	}
	return m->writers <= MEMBERS_WRITERS_MAX;
}

int members_decode(struct members *m, struct slice bytes)
{
	struct member member;
	unsigned n;

	*m = (struct members){0};
	if (bytes.len == 0)
		return err_set(KV_EDATA, "the member list is empty");
	n = (unsigned char)bytes.data[0];
	bytes.data++;
	bytes.len--;
	if (n & HAS_FOUNDING && bytes.len >= FOUNDING_BYTES &&
	    get_le64(bytes.data) != 0) {
		n -= HAS_FOUNDING;
		m->founding.id = get_le64(bytes.data);
		m->founding.time_ms = get_le64(bytes.data + 8);
		bytes = slice_from(bytes, FOUNDING_BYTES);
	}
	for (unsigned i = 0; i < n; i++)
		if (!take_member(&bytes, &member) ||
		    members_add(m, &member) != 0)
			return err_set(KV_EDATA, "the member list is damaged");
	if (!take_writers(m, bytes))
		return err_set(KV_EDATA, "the member list is damaged");
	return 0;
}

void members_text(const struct members *m, struct buf *out)
{
	for (unsigned i = 0; i < m->n; i++)
		buf_printf(out, "%s%s=%s%s", i != 0 ? " " : "", m->list[i].name,
			   m->list[i].address,
			   m->list[i].voter ? "" : "/learner");
}

int members_parse_text(struct members *members, struct slice text)
{
	char *list = strndup(text.data, text.len), *word, *rest = list;
	int r = list != NULL ? 0 : err_set(KV_ENOMEM, "out of memory");

	*members = (struct members){0};
	while (r == 0 && (word = strsep(&rest, " ")) != NULL) {
		char *kind = strchr(word, '/');
		struct members one;

		if (kind != NULL)
			*kind = '\0';
		r = members_parse(&one, word);
		one.list[0].voter = kind == NULL;
		if (r == 0)
			r = members_add(members, &one.list[0]);
	}
	free(list);
	return r;
}

char *members_addresses(const struct members *members)
{
	struct buf text;

	buf_init(&text);
	for (unsigned i = 0; i < members->n; i++)
		buf_printf(&text, "%s%s", i != 0 ? "," : "",
			   members->list[i].address);
	buf_append_char(&text, '\0');
	if (!buf_failed(&text))
		return text.data;
	buf_release(&text);
	err_set(KV_ENOMEM, "out of memory");
	return NULL;
}
