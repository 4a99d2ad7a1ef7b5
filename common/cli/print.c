/*
 * print.c - see print.h.
 */
#include "cli/print.h"

#include "base/arena.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/text.h"
#include "cli/database.h"
#include "cli/lines.h"
#include "client/client.h"
#include "client/open.h"
#include "proto/json/json_part.h"
#include "txn/database.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

/* Keys asked for in one request; how many hardly matters beyond a few. */
#define KEYS_AT_ONCE 1000
/* Records between two looks at the clock. */
#define SHOWN_EACH 64u

int print_open(struct printer *p, const struct kv_options *where)
{
	int r = p->opens_lazily && p->format < RECORD_CSV
			? client_open_lazily(&p->db, where)
			: kv_open(&p->db, where);

	if (r == 0 && client_blocks_writers(p->db))
		out_hold(&p->out);
	if (r == 0 && p->has_bom)
		buf_append_str(&p->out.buf, TEXT_BOM);
	if (r == 0 && p->format >= RECORD_CSV)
		buf_append_str(&p->out.buf,
			       p->keys_only ? "key\n" : "key,value\n");
	return r;
}

void print_count_record(struct printer *p)
{
	if (++p->printed % SHOWN_EACH == 0)
		progress_update(&p->progress, p->printed, 0);
}

static void end_record(struct printer *p, bool is_quoted)
{
	buf_append(&p->out.buf, "\"", is_quoted);
	buf_append_char(&p->out.buf, p->format == RECORD_NUL ? '\0' : '\n');
}

/* Not escaped, so that jq can read JSON values. */
static int write_value(struct printer *p, const struct item *item)
{
	char key[KEY_TEXT_MAX];
	struct part part;

	if (item_part(item, &part))
		json_elements_write(&p->out.buf, &part);
	else if (p->format != RECORD_NUL || item->value.len == 0 ||
		 memchr(item->value.data, '\0', item->value.len) == NULL)
		buf_append_slice(&p->out.buf, item->value);
	else
		return err_set(
			KV_EDATA,
			"the value of '%s' contains a NUL byte, which -0 "
			"cannot represent: use --json",
			key_text(item->key, key));
	if (item_is_last(item))
		end_record(p, false);
	return 0;
}

static int print_item(void *arg, const struct item *item)
{
	struct printer *p = arg;
	struct item shown = *item;
	struct part part;
	int r = 0;

	/* The rest of the previous collection was damaged. */
	if (p->in_record && !(item_part(item, &part) && part.continued))
		end_record(p, p->format >= RECORD_CSV);
	p->in_record = !p->keys_only && !item_is_last(item);
	if (p->hides_database && p->format != RECORD_JSON)
		(void)key_database(item->key, &shown.key);
	if (p->values_only)
		r = write_value(p, &shown);
	else if (!p->counts_only)
		r = record_write(&p->out.buf, p->format, &shown, p->keys_only);
	if (!p->in_record)
		print_count_record(p);
	return r != 0 ? r : out_step(&p->out);
}

/* Only a scan reads a large collection from a snapshot. */
static int scan_key(struct printer *p, struct slice key, client_item_fn *fn)
{
	uint64_t before = p->printed;
	int r = client_scan_key(p->db, key, fn, p);

	return r == 0 && p->printed == before ? KV_ENOTFOUND : r;
}

int print_range(struct printer *p, const struct range *range)
{
	int r = client_scan(p->db, range, p->scan_flags, print_item, NULL, p);

	return r == 0 && p->printed == 0 ? KV_ENOTFOUND : r;
}

/* Adds the keys of the range that lie from `from` up to `to`; an empty one is
 * no bound. */
static int count_between(struct printer *p, const struct range *range,
			 const char *from, const char *to, uint64_t *count)
{
	struct request req = {
		.op = OP_COUNT, .range = *range, .has_range = true};
	struct reply reply;
	int r;

	if (slice_cmp(range->from, slice_str(from)) < 0)
		req.range.from = slice_str(from);
	if (*to != '\0' &&
	    (range->to.len == 0 || slice_cmp(slice_str(to), range->to) < 0))
		req.range.to = slice_str(to);
	r = client_ask(p->db, &req, &reply);
	if (r == 0)
		*count += reply.count;
	return r;
}

int print_count(struct printer *p, const struct range *range)
{
	bool has_gap = (p->scan_flags & SCAN_DATABASE_0) != 0;
	uint64_t count = 0;
	int r;

	client_on_progress(p->db, progress_on_keys, &p->progress);
	r = count_between(p, range, "", has_gap ? DATABASE_PREFIX : "", &count);
	if (r == 0 && has_gap)
		r = count_between(p, range, DATABASES_END, "", &count);
	if (r != 0)
		return r;
	if (range->limit != 0 && count > range->limit)
		count = range->limit;
	buf_append_u64(&p->out.buf, count);
	buf_append_char(&p->out.buf, '\n');
	return 0;
}

static int ask_one(struct printer *p, struct slice key, struct reply *reply)
{
	struct request req = {.op = OP_GET, .keys = &key, .nkeys = 1};
	int r = client_ask_any_type(p->db, &req, reply);

	if (r != 0)
		return r;
	return reply->nitems == 1 && reply->items[0].found ? 0 : KV_ENOTFOUND;
}

static int print_bare(void *arg, const struct item *item)
{
	struct printer *p = arg;
	struct buf *out = &p->out.buf;
	size_t from = out->len;
	struct part part;
	int r;

	p->printed++;
	if (!item_part(item, &part)) {
		r = out_put(&p->out, item->value.data, item->value.len);
		if (isatty(p->out.fd))
			buf_append_char(out, '\n');
		return r;
	}
	json_elements_write(out, &part);
	record_escape_json(out, from);
	if (!part.more)
		buf_append_char(out, '\n');
	return out_step(&p->out);
}

int print_value(struct printer *p, struct slice key)
{
	struct reply reply;
	int r = ask_one(p, key, &reply);

	if (r != 0)
		return r;
	return item_is_last(reply.items) ? print_bare(p, reply.items)
					 : scan_key(p, key, print_bare);
}

int print_version(struct printer *p, struct slice key)
{
	struct reply reply;
	int r = ask_one(p, key, &reply);

	if (r != 0)
		return r;
	buf_append_u64(&p->out.buf, reply.items[0].version);
	buf_append_char(&p->out.buf, '\n');
	return 0;
}

static uint64_t seconds_until(uint64_t when_ms)
{
	uint64_t now_ms = clock_wall_ms();

	return when_ms > now_ms ? (when_ms - now_ms + 999) / 1000 : 1;
}

int print_ttl(struct printer *p, struct slice key)
{
	struct reply reply;
	int r = ask_one(p, key, &reply);

	if (r != 0)
		return r;
	if (reply.items[0].expires_ms == 0)
		buf_append_str(&p->out.buf, "-1\n");
	else
		buf_printf(&p->out.buf, "%" PRIu64 "\n",
			   seconds_until(reply.items[0].expires_ms));
	return 0;
}

/* What of those that are not printed is KV_ENOTFOUND, or worse, goes to
 * *missed. */
static int print_found(struct printer *p, const struct item *item, int *missed)
{
	int r = 0;

	if (item->damaged && !(p->scan_flags & SCAN_DAMAGED))
		*missed = client_damaged(item);
	else if (!item->found && !item->damaged)
		r = KV_ENOTFOUND;
	else if (item_is_last(item) || p->keys_only)
		r = print_item(p, item);
	else
		r = scan_key(p, item->key, print_item);
	if (r == KV_ENOTFOUND && *missed == 0)
		*missed = r;
	return r == KV_ENOTFOUND ? 0 : r;
}

static bool has_expired(const struct item *item, uint64_t now)
{
	return item->found && item->expires_ms != 0 && item->expires_ms <= now;
}

/* The key in p->later. If that fails, as for lack of memory, it stays `old`. */
static struct item ask_later(struct printer *p, const struct item *old)
{
	struct slice key = old->key;
	struct request req = {.op = OP_MGET, .keys = &key, .nkeys = 1};
	struct reply reply;

	if (p->later != NULL &&
	    client_ask_any_type(p->later, &req, &reply) == 0) {
		reply.items[0].key = key;
		return reply.items[0];
	}
	kv_close(p->later);
	p->later = NULL;
	return *old;
}

/* A key has passed its expiry time since the snapshot was taken. Only a later
 * one shows whether a writer has renewed it. */
static int print_expired(struct printer *p, const struct item *old,
			 uint64_t now, int *missed)
{
	struct item item = ask_later(p, old);
	kv *first = p->db;
	int r;

	if (has_expired(&item, now)) {
		kv_close(p->later);
		p->later = client_snapshot(first);
		item = ask_later(p, old);
	}
	p->db = p->later != NULL ? p->later : first;
	r = print_found(p, &item, missed);
	p->db = first;
	return r;
}

static bool has_collection(const struct reply *reply)
{
	for (size_t i = 0; i < reply->nitems; i++)
		if (reply->items[i].part)
			return true;
	return false;
}

/* Asks for all at once; in halves if their values do not fit one reply. */
static int print_some(struct printer *p, struct slice *keys, size_t count,
		      int *missed)
{
	struct request req = {.op = OP_MGET,
			      .keys = keys,
			      .nkeys = count,
			      .keys_expected = p->keys_expected};
	struct arena kept = {0};
	struct reply reply, first;
	size_t half = count / 2;
	/* Once, or it could chase keys that expire as fast as it asks. */
	uint64_t now = clock_wall_ms();
	int r = client_ask_any_type(p->db, &req, &first);

	if (r == KV_ETOOBIG && half > 0) {
		r = print_some(p, keys, half, missed);
		return r != 0 ? r
			      : print_some(p, keys + half, count - half,
					   missed);
	}
	reply = first;
	if (r == 0 && reply.nitems != count)
		r = err_set(KV_EPROTO,
			    "invalid reply: requested %zu keys, received %zu",
			    count, reply.nitems);
	/* A large collection takes further requests. */
	if (r == 0 && has_collection(&first) &&
	    !reply_clone(&reply, &first, &kept))
		r = err_sys(ENOMEM, "cannot read a collection");
	for (size_t i = 0; r == 0 && i < count; i++) {
		reply.items[i].key = keys[i];
		if (p->reads_pipe && client_transport(p->db)->is_snapshot &&
		    has_expired(&reply.items[i], now))
			r = print_expired(p, &reply.items[i], now, missed);
		else
			r = print_found(p, &reply.items[i], missed);
	}
	arena_release(&kept);
	return r;
}

int print_keys(struct printer *p, char *const *keys, size_t count)
{
	struct slice slices[KEYS_AT_ONCE];
	int r = 0, missed = 0;

	while (r == 0 && count > 0) {
		size_t n = count < KEYS_AT_ONCE ? count : KEYS_AT_ONCE;

		for (size_t i = 0; i < n; i++)
			slices[i] = slice_str(keys[i]);
		r = print_some(p, slices, n, &missed);
		keys += n;
		count -= n;
	}
	return r == 0 ? missed : r;
}

int print_existing(struct printer *p, struct slice *keys, size_t count)
{
	int r = 0, missed = 0;

	for (size_t at = 0; r == 0 && at < count; at += KEYS_AT_ONCE)
		r = print_some(p, keys + at, MIN(count - at, KEYS_AT_ONCE),
			       &missed);
	return r != 0 || missed == KV_ENOTFOUND ? r : missed;
}

/* ---- keys from standard input ---- */

/* 1: more may follow. */
static int read_keys(struct lines *in, struct database *db, struct slice *keys,
		     size_t *n)
{
	int r = 1;

	for (*n = 0;
	     *n < KEYS_AT_ONCE && (r = lines_next(in, &keys[*n])) == 1;) {
		r = database_copy_key(db, &keys[*n]);
		if (r == 0)
			r = client_check_key(keys[(*n)++]);
		if (r != 0)
			return r;
		r = 1;
	}
	return r;
}

/* From the lines that were read; 0 unless it is a file. */
static uint64_t estimate_lines(const struct lines *in)
{
	uint64_t used = in->in.dropped + in->in.at;
	struct stat st;

	return used != 0 && fstat(in->in.fd, &st) == 0 && S_ISREG(st.st_mode)
		       ? (uint64_t)((double)st.st_size / (double)used *
				    (double)in->number)
		       : 0;
}

int print_listed(struct printer *p, const struct kv_options *where,
		 unsigned database)
{
	struct database db = {.number = database};
	struct slice keys[KEYS_AT_ONCE];
	struct lines in;
	int more = 1, r = 0, missed = 0;
	size_t n;

	/* Under a lock, a pipe's producer may write a key and then ask for it.
	 */
	p->reads_pipe = lseek(STDIN_FILENO, 0, SEEK_CUR) < 0;
	if (p->reads_pipe)
		open_prefer_servers();
	lines_init(&in, STDIN_FILENO, "standard input",
		   p->format == RECORD_NUL ? LINES_NUL : LINES_FIRST_COLUMN);
	while (r == 0 && more == 1) {
		arena_empty(&db.memory);
		more = read_keys(&in, &db, keys, &n);
		r = more < 0 ? more : 0;
		if (more == 1 && p->keys_expected == 0 && !p->reads_pipe)
			p->keys_expected = estimate_lines(&in);
		if (r == 0 && p->db == NULL)
			r = print_open(p, where);
		if (r == 0 && n != 0)
			r = print_some(p, keys, n, &missed);
	}
	kv_close(p->later);
	p->later = NULL;
	arena_release(&db.memory);
	lines_release(&in);
	if (r == 0 && missed == 0 && p->printed == 0)
		return KV_ENOTFOUND;
	return r != 0 ? r : missed;
}
