/*
 * report_key.c - see report.h.
 *
 * Runs have a key's newest entry first, so the entries of one file are gathered
 * and sorted. Their values wait in a temporary file if they are many.
 */
#include "backup/report.h"

#include "backup/collections.h"
#include "base/err.h"
#include "base/number.h"
#include "cli/records.h"
#include "proto/json/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define VALUES_HELD (32u << 20)

struct change_ref {
	uint64_t version, expires_ms;
	size_t order; /* of equal versions, the last counts */
	unsigned flags;
	size_t at, len;		/* of its value in history.values, */
	struct frame_ref frame; /* or in the spool if size is not 0 */
};

struct history {
	struct archive *archive;
	struct slice key;
	bool json;
	struct out *out;
	struct buf changes, values, payload; /* of one file */
	struct pack *spool;
	struct point point; /* of the change that is printed */
	struct buf string;
	bool exists, printed;
	bool seeks_repairs; /* of the changes so far, in later files */
	uint64_t version;   /* of the last line */
};

static int keep_change(struct history *h, const struct entry *e)
{
	struct archive *a = h->archive;
	struct change_ref c = {
		.version = e->version,
		.expires_ms = e->expires_ms,
		.order = h->changes.len,
		.flags = e->flags,
		.at = h->values.len,
		.len = e->value.len,
	};
	int r = 0;

	if (h->values.len + c.len <= VALUES_HELD) {
		buf_append_slice(&h->values, e->value);
	} else {
		if (h->spool == NULL)
			r = pack_create_temporary(&h->spool, &a->packer, a->fs,
						  a->spool_dir);
		if (r == 0)
			r = pack_put(h->spool, e->value, &c.frame);
	}
	buf_append(&h->changes, &c, sizeof(c));
	return buf_failed(&h->changes) || buf_failed(&h->values)
		       ? backup_no_memory()
		       : r;
}

/* Whether a change of that version is damaged; 0 stands for any. */
static bool has_damaged(const struct history *h, uint64_t version)
{
	const struct change_ref *changes = (const void *)h->changes.data;

	for (size_t i = 0; i < h->changes.len / sizeof(*changes); i++)
		if ((changes[i].flags & ENTRY_DAMAGED) &&
		    (version == 0 || changes[i].version == version))
			return true;
	return false;
}

static int search_run(void *arg, struct run *run)
{
	struct history *h = arg;
	struct run_reader reader;
	struct entry *e = &reader.entry;
	int r;

	run_reader_init(&reader, run, h->key);
	while ((r = run_reader_next(&reader)) == 1 &&
	       slice_cmp(e->key, h->key) <= 0) {
		if (e->flags & ENTRY_PREFIX ? !slice_has_prefix(h->key, e->key)
					    : !slice_eq(h->key, e->key))
			continue;
		if (h->seeks_repairs && !has_damaged(h, e->version))
			continue;
		r = run_load(run, e, &h->payload);
		if (r == 0)
			r = keep_change(h, e);
		if (r != 0)
			break;
	}
	run_reader_release(&reader);
	run_release(run);
	return r < 0 ? r : 0;
}

/* A prefix is deleted before the other changes of its commit. */
static int compare_changes(const void *a, const void *b)
{
	const struct change_ref *x = a, *y = b;

	if (x->version != y->version)
		return x->version < y->version ? -1 : 1;
	if ((x->flags ^ y->flags) & ENTRY_PREFIX)
		return x->flags & ENTRY_PREFIX ? -1 : 1;
	return (x->order > y->order) - (x->order < y->order);
}

/* Replaces the head of a chunked string by its value at h->point. */
static int read_string(struct history *h, struct slice *value, bool *intact)
{
	char room[SUBKEY_HEAD];
	struct subkeys s = {
		.archive = h->archive,
		.point = &h->point,
		.prefix = subkey_prefix(room, head_generation(*value)),
	};
	int r = collections_read_string(&s, *value, &h->string, intact);

	subkeys_release(&s);
	*value = buf_slice(&h->string);
	return r;
}

/* `c` is NULL if the line has no value, and `position` 0 if it has none. */
static int print_line(struct history *h, uint64_t time, uint64_t position,
		      const char *kind, const struct change_ref *c)
{
	struct buf *out = &h->out->buf;
	struct slice value = {0};
	size_t from = out->len;
	char text[TIME_TEXT_MAX], at[INT_TEXT_MAX] = "-";
	struct part part;
	bool is_collection = false;

	if (c != NULL && c->frame.size != 0) {
		int r = pack_get(h->spool, &c->frame, c->len, &h->payload);

		if (r != 0)
			return r;
		value = buf_slice(&h->payload);
	} else if (c != NULL && c->len != 0) {
		value = slice_of(h->values.data + c->at, c->len);
	}
	if (c != NULL && collections_is_chunked(c->flags, value)) {
		bool intact = false;
		int r = read_string(h, &value, &intact);

		if (r != 0 || !intact)
			return r != 0 ? r
				      : print_line(h, time, position, "damaged",
						   NULL);
	} else if (c != NULL) {
		is_collection = collections_describe(c->flags, value, &part);
	}
	if (is_collection)
		kind = "collection";
	if (position != 0)
		snprintf(at, sizeof(at), "%" PRIu64, position);
	buf_printf(out, h->json ? "{\"time\":\"%s\"" : "%s",
		   time_text(time, text));
	if (!h->json || position != 0)
		buf_printf(out, h->json ? ",\"at\":\"%s\"" : "\t%s", at);
	buf_printf(out, h->json ? ",\"change\":\"%s\"" : "\t%s", kind);
	if (is_collection) {
		buf_printf(out,
			   h->json ? ",\"type\":\"%s\",\"count\":%" PRIu64
				   : "\t%s\t%" PRIu64,
			   type_name(part.type), part.count);
	} else if (c != NULL && h->json) {
		buf_append_char(out, ',');
		json_write_bytes(out, "value", value);
		record_escape_json(out, from);
	} else if (c != NULL) {
		buf_append_char(out, '\t');
		record_escape(out, value);
	}
	if (c != NULL && h->json && c->expires_ms != 0)
		json_write_deadline(out, c->expires_ms);
	buf_append_str(out, h->json ? "}\n" : "\n");
	h->printed = true;
	return out_step(h->out);
}

static int print_change(struct history *h, const struct volume *v,
			const struct change_ref *c)
{
	const struct summary *s = &v->summary;
	const struct span *span = volume_span(v, c->version);
	bool deletes = (c->flags & ENTRY_DELETED) != 0, existed = h->exists;
	bool in_base = s->kind != VOLUME_CHANGES;
	const char *kind = c->flags & ENTRY_EXPIRED   ? "expire"
			   : deletes		      ? "del"
			   : c->flags & ENTRY_DAMAGED ? "damaged"
			   : in_base		      ? "base"
						      : "set";

	h->exists = !deletes;
	if (deletes && !existed)
		return 0;
	if (s->kind == VOLUME_BASE && existed && c->version == h->version)
		return 0;
	h->version = c->version;
	h->point.version = in_base ? s->to.version : c->version;
	return print_line(h, span != NULL ? span->time : s->first,
			  in_base ? s->to.version : c->version, kind,
			  deletes || (c->flags & ENTRY_DAMAGED) ? NULL : c);
}

static int search_repairs(struct history *h, const struct timeline *t,
			  size_t from, size_t end)
{
	int r = 0;

	h->seeks_repairs = true;
	for (size_t i = from; r == 0 && i < end; i++) {
		struct volume v;

		if (!timeline_member(t, i)->has_repairs)
			continue;
		r = archive_read(h->archive, h->archive->members[i], &v);
		if (r == 0)
			r = volume_each_run(&v, search_run, h);
		volume_release(&v);
	}
	h->seeks_repairs = false;
	return r;
}

static int print_member(struct history *h, const struct timeline *t,
			const struct period *p, size_t index)
{
	struct archive_member m = h->archive->members[index];
	struct change_ref *changes;
	struct volume v;
	size_t n;
	int r = archive_read(h->archive, m, &v);

	h->point = (struct point){.timeline = t, .period = p, .last = index};
	buf_clear(&h->changes);
	buf_clear(&h->values);
	if (r == 0)
		r = volume_each_run(&v, search_run, h);
	if (r == 0 && has_damaged(h, 0))
		r = search_repairs(h, t, index + 1, p->end);
	changes = (void *)h->changes.data;
	n = h->changes.len / sizeof(*changes);
	if (n != 0)
		qsort(changes, n, sizeof(*changes), compare_changes);
	for (size_t i = 0; r == 0 && i < n; i++)
		if (changes[i].version <= v.summary.to.version &&
		    (i + 1 == n ||
		     changes[i + 1].version != changes[i].version))
			r = print_change(h, &v, &changes[i]);
	if (r == 0 && n == 0 && m.kind == MEMBER_BASE && h->exists) {
		h->exists = false;
		r = print_line(h, v.summary.first, v.summary.to.version,
			       "absent", NULL);
	}
	pack_drop(h->spool);
	h->spool = NULL;
	volume_release(&v);
	return r;
}

int report_key(struct archive *a, struct slice key, bool json, struct out *out)
{
	struct history h = {.archive = a, .key = key, .json = json, .out = out};
	struct timeline t;
	int r = timeline_read(&t, a);
	const char *broken = t.broken;

	for (size_t i = 0; r == 0 && i < t.count; i++) {
		const struct period *p = &t.periods[i];

		if (p->broken[0] != '\0')
			broken = p->broken;
		if (i != 0 && !p->adjoins && !p->is_full && h.printed)
			r = print_line(&h, t.periods[i - 1].until_ms / 1000,
				       t.periods[i - 1].to, "gap", NULL);
		for (size_t m = p->base; r == 0 && m < p->end; m++)
			if (!timeline_member(&t, m)->has_repairs)
				r = print_member(&h, &t, p, m);
	}
	if (r == 0 && broken[0] != '\0')
		r = err_set(KV_EDAMAGED, "the history is incomplete: %s",
			    broken);
	timeline_release(&t);
	buf_release(&h.changes);
	buf_release(&h.values);
	buf_release(&h.payload);
	buf_release(&h.string);
	return r != 0 || h.printed ? r : KV_ENOTFOUND;
}
