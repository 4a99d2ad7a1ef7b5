/*
 * volume.c - see volume.h.
 *
 * The summary and its extension are skippable frames, so zstd(1) accepts the
 * whole file.
 */
#include "backup/file/volume.h"

#include "base/algo/varint.h"
#include "base/bytes.h"
#include "base/err.h"

#include <xxhash.h>

#define SKIPPABLE_MAGIC 0x184d2a5bu
#define MAGIC "kvbackup"
#define FIELDS 16u
#define TAIL 24u /* format, magic, checksum: the same in every format */
#define SUMMARY_BYTES (8u + 8u * FIELDS + TAIL)
#define EXTENSION_BYTES 64u
#define EXTENSION_HEAD ((uint64_t)(EXTENSION_BYTES - 8) << 32 | 0x184d2a5cu)
#define DIRECTORY_MAX ((uint64_t)4 << 30)

static uint64_t *field(struct summary *s, size_t i)
{
	uint64_t *fields[FIELDS] = {
		&s->kind,	   &s->number,		 &s->id,
		&s->from,	   &s->from_stamp,	 &s->to.version,
		&s->to.stamp,	   &s->to.segment,	 &s->to.offset,
		&s->first,	   &s->until_ms,	 &s->floor,
		&s->entries,	   &s->directory.offset, &s->directory.size,
		&s->directory.sum,
	};

	return fields[i];
}

void volume_release(struct volume *v)
{
	pack_drop(v->pack);
	buf_release(&v->spans);
	buf_release(&v->directory);
	*v = (struct volume){0};
}

const struct span *volume_span(const struct volume *v, uint64_t version)
{
	size_t n, low = 0;
	const struct span *spans = volume_spans(v, &n);

	for (size_t high = n; low < high;) {
		size_t mid = low + (high - low) / 2;

		if (spans[mid].last < version)
			low = mid + 1;
		else
			high = mid;
	}
	return low < n ? &spans[low] : NULL;
}

int volume_add_run(void *volume, struct run *run)
{
	struct volume *v = volume;

	varint_append(&v->directory, run->has_prefixes);
	varint_append(&v->directory, run->index.len);
	buf_append_slice(&v->directory, buf_slice(&run->index));
	run_release(run);
	return buf_failed(&v->directory) ? backup_no_memory() : 0;
}

void volume_add_commit(struct volume *v, uint64_t version, uint64_t time)
{
	struct span *spans = (void *)v->spans.data;
	size_t n = v->spans.len / sizeof(*spans);

	if (n != 0 && spans[n - 1].time == time) {
		spans[n - 1].last = version;
		return;
	}
	buf_append(&v->spans, &(struct span){version, time}, sizeof(*spans));
	if (n == 0 || time < v->summary.first)
		v->summary.first = time;
}

static uint64_t extension_sum(const char *bytes)
{
	return XXH3_64bits(bytes + 8, EXTENSION_BYTES - 16);
}

static int write_extension(struct volume *v)
{
	const struct summary *s = &v->summary;
	char bytes[EXTENSION_BYTES];

	put_le64(bytes, EXTENSION_HEAD);
	put_le64(bytes + 8, s->written.store_ms);
	put_le64(bytes + 16, s->written.host_ms);
	put_le64(bytes + 24, s->boot);
	put_le64(bytes + 32, s->uptime_ms);
	put_le64(bytes + 40, s->lost);
	put_le64(bytes + 48, s->repairs);
	put_le64(bytes + 56, extension_sum(bytes));
	return pack_put_plain(v->pack, slice_of(bytes, sizeof(bytes)));
}

static int read_extension(struct volume *v, uint64_t format)
{
	struct summary *s = &v->summary;
	uint64_t at = s->directory.offset - EXTENSION_BYTES;
	char bytes[EXTENSION_BYTES];
	int r;

	s->written = (struct clocks){s->until_ms, s->until_ms};
	s->lost = 1;
	if (format == 1)
		return 0;
	if (s->directory.offset < EXTENSION_BYTES)
		return pack_damaged(v->pack, 0);
	r = pack_get_plain(v->pack, at, bytes, sizeof(bytes));
	if (r != 0)
		return r;
	if (get_le64(bytes) != EXTENSION_HEAD ||
	    get_le64(bytes + 56) != extension_sum(bytes))
		return pack_damaged(v->pack, at);
	s->written = (struct clocks){get_le64(bytes + 8), get_le64(bytes + 16)};
	s->boot = get_le64(bytes + 24);
	s->uptime_ms = get_le64(bytes + 32);
	s->lost = get_le64(bytes + 40);
	s->repairs = get_le64(bytes + 48);
	return 0;
}

static int write_directory(struct volume *v)
{
	struct buf all = {0};
	size_t n;
	const struct span *spans = volume_spans(v, &n);
	int r;

	varint_append(&all, n);
	for (size_t i = 0; i < n; i++) {
		varint_append(&all, spans[i].last);
		varint_append(&all, spans[i].time);
	}
	buf_append_slice(&all, buf_slice(&v->directory));
	r = buf_failed(&all) || buf_failed(&v->spans)
		    ? backup_no_memory()
		    : pack_put(v->pack, buf_slice(&all), &v->summary.directory);
	buf_release(&all);
	return r;
}

int volume_finish(struct volume *v)
{
	char bytes[SUMMARY_BYTES], *tail = bytes + SUMMARY_BYTES - TAIL;
	int r = write_extension(v);

	if (r == 0)
		r = write_directory(v);
	if (r != 0)
		return r;
	put_le32(bytes, SKIPPABLE_MAGIC);
	put_le32(bytes + 4, SUMMARY_BYTES - 8);
	for (size_t i = 0; i < FIELDS; i++)
		put_le64(bytes + 8 + 8 * i, *field(&v->summary, i));
	put_le64(tail, v->summary.kind == VOLUME_UNDO ? ARCHIVE_FORMAT
						      : HISTORY_FORMAT);
	put_le64(tail + 8, get_le64(MAGIC));
	put_le64(tail + 16, XXH3_64bits(bytes, SUMMARY_BYTES - 8));
	r = pack_put_plain(v->pack, slice_of(bytes, sizeof(bytes)));
	return r != 0 ? r : pack_sync(v->pack);
}

int volume_read_summary(struct volume *v)
{
	char bytes[SUMMARY_BYTES], *tail = bytes + SUMMARY_BYTES - TAIL;
	const struct summary *s = &v->summary;
	struct pack *p = v->pack;
	uint64_t at = p->size - SUMMARY_BYTES;
	int r = p->size >= SUMMARY_BYTES
			? pack_get_plain(p, at, bytes, sizeof(bytes))
			: KV_EDAMAGED;

	if (r == KV_EDAMAGED || (r == 0 && memcmp(tail + 8, MAGIC, 8) != 0))
		return err_set(KV_EDAMAGED, "'%s' is truncated or damaged",
			       p->path);
	if (r != 0)
		return r;
	if (get_le64(tail + 16) != XXH3_64bits(bytes, SUMMARY_BYTES - 8))
		return pack_damaged(p, at);
	if (get_le64(tail) == 0 || get_le64(tail) > ARCHIVE_FORMAT)
		return err_set(KV_EFORMAT,
			       "'%s' was written by a later release of kv",
			       p->path);
	for (size_t i = 0; i < FIELDS; i++)
		*field(&v->summary, i) = get_le64(bytes + 8 + 8 * i);
	return s->directory.offset + s->directory.size == at &&
			       s->kind >= VOLUME_BASE && s->kind <= VOLUME_UNDO
		       ? read_extension(v, get_le64(tail))
		       : pack_damaged(p, at);
}

int volume_read_directory(struct volume *v)
{
	const struct frame_ref *ref = &v->summary.directory;
	int r = pack_get(v->pack, ref, DIRECTORY_MAX, &v->directory);
	uint64_t n;

	if (r != 0)
		return r;
	v->runs = buf_slice(&v->directory);
	if (!varint_take(&v->runs, &n))
		return pack_damaged(v->pack, ref->offset);
	for (; n != 0; n--) {
		struct span span;

		if (!varint_take(&v->runs, &span.last) ||
		    !varint_take(&v->runs, &span.time))
			return pack_damaged(v->pack, ref->offset);
		buf_append(&v->spans, &span, sizeof(span));
	}
	return buf_failed(&v->spans) ? backup_no_memory() : 0;
}

int volume_each_run(struct volume *v, sorter_run_fn *fn, void *arg)
{
	struct slice rest = v->runs, index;
	int r = 0;

	while (r == 0 && rest.len != 0) {
		struct run run = {0};
		uint64_t has_prefixes, len;

		if (!varint_take(&rest, &has_prefixes) ||
		    !varint_take(&rest, &len) ||
		    !bytes_take(&rest, len, &index))
			return pack_damaged(v->pack,
					    v->summary.directory.offset);
		buf_append_slice(&run.index, index);
		if (buf_failed(&run.index))
			return backup_no_memory();
		run.has_prefixes = has_prefixes != 0;
		run.pack = pack_hold(v->pack);
		r = fn(arg, &run);
	}
	return r;
}
