/*
 * full.c - see full.h.
 */
#include "backup/full.h"

#include "base/clock.h"
#include "base/err.h"
#include "client/client.h"
#include "ops/floor.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#define FIELD_MAX 256u

struct mode {
	const char *name, *reason, *guarantee;
};

struct scan {
	struct volume volume;
	struct sorter sorter;
	struct progress_line *progress;
};

/* Empty if the store does not report it. */
static const char *info_field(kv *db, const char *name, char value[FIELD_MAX])
{
	char *info = NULL, label[32];
	const char *at;

	snprintf(label, sizeof(label), "\n%s: ", name);
	at = kv_info(db, &info) == 0 ? strstr(info, label) : NULL;
	at = at != NULL ? at + strlen(label) : "";
	snprintf(value, FIELD_MAX, "%.*s", (int)strcspn(at, "\n"), at);
	kv_free(info);
	return value;
}

static const struct mode *mode_of(kv *db)
{
	static const struct mode modes[] = {
		{"masterless", "a masterless cluster has no single log",
		 "it has all writes acknowledged before it began, but may have "
		 "part of a concurrent bulk"},
		{"rados", "a store in Ceph has no single log",
		 "it has all writes acknowledged before it began, but is no "
		 "snapshot across hash tags"},
		{NULL, NULL, "it is a consistent snapshot"},
	};
	const struct mode *m = modes;
	char name[FIELD_MAX];

	info_field(db, "mode", name);
	while (m->name != NULL && strcmp(m->name, name) != 0)
		m++;
	return m;
}

const char *full_reason(kv *db, const char *otherwise)
{
	const struct mode *m = mode_of(db);

	return m->reason != NULL ? m->reason : otherwise;
}

static uint64_t store_id(kv *db)
{
	char value[FIELD_MAX];

	if (*info_field(db, "pool", value) != '\0')
		return XXH3_64bits(value, strlen(value));
	return strtoull(info_field(db, "cluster_id", value), NULL, 16);
}

static int add_item(void *arg, const struct item *item)
{
	struct scan *s = arg;
	struct entry e = {
		.key = item->key,
		.value = item->value,
		.vector = item->vector,
		.expires_ms = item->expires_ms,
		.flags = (item->expires_ms != 0 ? ENTRY_TTL : 0u) |
			 (item->vector.len != 0 ? ENTRY_VECTOR : 0u),
	};

	if (++s->volume.summary.entries % 4096 == 0)
		progress_on_keys(s->progress, s->volume.summary.entries);
	return sorter_add(&s->sorter, &e);
}

/* After the scan, so that it covers every generated key; see dump_print.c. */
static int read_floor(kv *db, uint64_t *floor)
{
	struct request req = {.op = OP_FLOOR};
	struct reply reply = {0};
	int r = client_ask(db, &req, &reply);

	*floor = r == 0 ? reply.count : FLOOR_DEFAULT;
	return reply.code == KV_EDATA || reply.code == KV_EUSAGE ? 0 : r;
}

static int copy_all(struct archive *a, kv *db, struct scan *s)
{
	struct range all = {.whole = getenv("KV_TOKEN_FILE") != NULL};
	int r;

	s->sorter = (struct sorter){
		.pack = s->volume.pack,
		.max = a->sort_bytes,
		.fn = volume_add_run,
		.arg = &s->volume,
	};
	r = client_scan(db, &all, true, add_item, NULL, s);
	if (r == 0)
		r = sorter_flush(&s->sorter);
	sorter_release(&s->sorter);
	return r != 0 ? r : read_floor(db, &s->volume.summary.floor);
}

int full_backup(struct recorder *r, kv *db, const char *why,
		struct progress_line *progress)
{
	const struct mode *mode = mode_of(db);
	struct archive *a = r->archive;
	struct scan s = {.progress = progress};
	struct summary summary = {
		.kind = VOLUME_FULL,
		.number = r->last.number + 1,
		.id = store_id(db),
		.until_ms = clock_wall_ms(),
	};
	int code = recorder_check_store(r, summary.id);

	if (summary.id == 0)
		summary.id = r->last.id;
	summary.first = summary.until_ms / 1000;
	if (code == 0)
		code = archive_begin(a, &summary, &s.volume);
	if (code == 0)
		code = copy_all(a, db, &s);
	if (code == 0)
		code = archive_commit(a, &s.volume);
	archive_abort(a, &s.volume);
	if (code != 0)
		return code;
	progress_erase(progress);
	err_set(0, "took a full backup (%s): %s",
		mode->reason != NULL ? mode->reason : why, mode->guarantee);
	a->warn();
	return 0;
}
