/*
 * kv-ls_print.c - see kv-ls_print.h.
 */
#include "kv-ls_print.h"

#include "base/clock.h"
#include "base/err.h"
#include "cli/human.h"
#include "cli/records.h"
#include "proto/json/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define KEPT_BYTES_MAX ((size_t)256 << 20)

enum column { TYPE, KEYS, BYTES, ELEMENTS, TTL, VERSION, COLUMNS };

static const struct {
	const char *title;
	int width;
} columns[COLUMNS] = {{"TYPE", -7},    {"KEYS", 9}, {"BYTES", 6},
		      {"ELEMENTS", 8}, {"TTL", 7},  {"VERSION", 9}};

static const char *type_of(const struct level_entry *e)
{
	if (e->is_folder)
		return "folder";
	return e->damaged ? "damaged" : type_name(e->summary.type);
}

/* Rounded up, as long as the key is listed. */
static uint64_t seconds_left(const struct level_entry *e)
{
	uint64_t now = clock_wall_ms();

	return e->expires_ms > now ? (e->expires_ms - now + 999) / 1000 : 1;
}

static void print_json(struct buf *out, const struct level_entry *e,
		       struct slice name)
{
	size_t start = out->len;

	buf_append_char(out, '{');
	json_write_bytes(out, e->is_folder ? "prefix" : "key", name);
	record_escape_json(out, start);
	buf_printf(out,
		   ",\"type\":\"%s\",\"keys\":%" PRIu64 ",\"bytes\":%" PRIu64
		   ",\"estimated\":%s",
		   type_of(e), e->keys, e->summary.bytes,
		   e->summary.estimated ? "true" : "false");
	if (e->summary.type != TYPE_STRING)
		buf_printf(out, ",\"elements\":%" PRIu64, e->summary.elements);
	if (e->expires_ms != 0)
		buf_printf(out, ",\"ttl\":%" PRIu64, seconds_left(e));
	if (e->version != 0)
		buf_printf(out, ",\"version\":\"%" PRIu64 "\"", e->version);
	buf_append_str(out, "}\n");
}

static void print_cell(const struct listing *l, enum column c, const char *text)
{
	if (!l->is_long && c != KEYS && c != BYTES)
		return;
	if (l->for_people)
		buf_printf(&l->out->buf, "%*s  ", columns[c].width, text);
	else
		buf_printf(&l->out->buf, "%s\t", text);
}

/* 0 is shown as "-". */
static void print_number(const struct listing *l, enum column c, uint64_t n)
{
	char text[HUMAN_MAX];

	snprintf(text, sizeof(text), "%" PRIu64, n);
	if (c == TTL && l->for_people)
		human_seconds(text, n);
	print_cell(l, c, n != 0 ? text : "-");
}

static void print_line(const struct listing *l, const struct level_entry *e,
		       struct slice name)
{
	char bytes[1 + HUMAN_MAX] = "~";
	struct buf *out = &l->out->buf;

	if (l->for_people && l->printed == 0) {
		for (enum column c = 0; c < COLUMNS; c++)
			print_cell(l, c, columns[c].title);
		buf_append_str(out, "NAME\n");
	}
	snprintf(bytes + 1, HUMAN_MAX, "%" PRIu64, e->summary.bytes);
	if (l->for_people)
		human_bytes(bytes + 1, e->summary.bytes);
	print_cell(l, TYPE, type_of(e));
	print_number(l, KEYS, e->keys);
	print_cell(l, BYTES, bytes + !e->summary.estimated);
	print_number(l, ELEMENTS, e->summary.elements);
	print_number(l, TTL, e->expires_ms != 0 ? seconds_left(e) : 0);
	print_number(l, VERSION, e->version);
	if (l->null)
		buf_append_slice(out, name);
	else
		record_escape(out, name);
	buf_append_char(out, l->null ? '\0' : '\n');
}

static int print(struct listing *l, const struct level_entry *e)
{
	struct slice name = slice_from(e->name, l->hidden);
	char text[KEY_TEXT_MAX];
	int r;

	if (l->null && memchr(name.data, '\0', name.len) != NULL)
		return err_set(KV_EDATA, "'%s' contains a NUL byte: use --json",
			       key_text(name, text));
	if (l->json)
		print_json(&l->out->buf, e, name);
	else
		print_line(l, e, name);
	r = out_step(l->out);
	return ++l->printed == l->limit && r == 0 ? LISTING_FULL : r;
}

/* ---- by size ---- */

static int compare(const void *left, const void *right)
{
	const struct level_entry *a = left, *b = right;

	if (a->summary.bytes != b->summary.bytes)
		return a->summary.bytes > b->summary.bytes ? -1 : 1;
	return slice_cmp(a->name, b->name);
}

static void keep_largest(struct listing *l, size_t n)
{
	if (n != 0 && l->nkept != 0)
		qsort(l->kept, l->nkept, sizeof(*l->kept), compare);
	while (l->nkept > n) {
		struct kept *last = &l->kept[--l->nkept];

		l->kept_bytes -= sizeof(*last) + last->entry.name.len;
		free(last->name);
	}
}

static int keep(struct listing *l, const struct level_entry *e)
{
	char *name;

	if (l->limit != 0 && l->nkept / 2 >= l->limit)
		keep_largest(l, l->limit);
	if (l->kept_bytes > KEPT_BYTES_MAX)
		return err_set(KV_ETOOBIG,
			       "too many names to sort: use a lower --limit");
	if (l->nkept == l->cap) {
		struct kept *more =
			reallocarray(l->kept, 2 * l->cap + 64, sizeof(*more));

		if (more == NULL)
			return err_set(KV_ENOMEM, "out of memory");
		l->kept = more;
		l->cap = 2 * l->cap + 64;
	}
	name = malloc(e->name.len);
	if (name == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	memcpy(name, e->name.data, e->name.len);
	l->kept[l->nkept] = (struct kept){*e, name};
	l->kept[l->nkept++].entry.name.data = name;
	l->kept_bytes += sizeof(*l->kept) + e->name.len;
	return 0;
}

int listing_add(void *listing, const struct level_entry *e)
{
	struct listing *l = listing;

	l->has_damage |= e->damaged;
	return l->by_size ? keep(l, e) : print(l, e);
}

int listing_end(struct listing *l, int result)
{
	int r = result;

	keep_largest(l, l->nkept);
	for (size_t i = 0; r == 0 && i < l->nkept; i++)
		r = print(l, &l->kept[i].entry);
	keep_largest(l, 0);
	free(l->kept);
	return r == LISTING_FULL ? 0 : r;
}
