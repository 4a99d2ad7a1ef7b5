/*
 * cmd_group_deliver.c - the commands that deliver, acknowledge and claim the
 * entries of a consumer group.
 */
#include "proto/resp/types/cmd_group.h"

#include "base/number.h"
#include "proto/resp/resp_conn.h"
#include "txn/pace.h"
#include "types/sequence.h"

#include <sys/param.h>

#define DELIVERY_BATCH 256u
#define SEEN_MS 1000 /* the precision of a polling consumer's idle time */
#define AUTOCLAIM_COUNT 100
#define AUTOCLAIM_ATTEMPTS 10 /* for each entry that is asked for */

static bool goes_on(struct call *c)
{
	return c->failed == 0 && c->txn->failed == 0 && !txn_pace(c->txn, 1) &&
	       elements_have_room(c);
}

static bool get_entry(struct group_call *g, struct stream_id id,
		      struct slice *value)
{
	char room[STREAM_NAME_BYTES];

	return collection_get(&g->stream, stream_entry_name(id, room), value);
}

/* A consumer that gets nothing was seen all the same. Noting that is a durable
 * write, so it is rate-limited, and left out where it would be refused. */
static void see_idle(struct group_call *g, struct slice consumer)
{
	struct group_record r =
		group_item(g, KIND_CONSUMER, consumer, STREAM_ID_MIN);
	struct txn_stats stats;

	if (!group_names_fit(&r) ||
	    (group_get(&g->stream, &r) && group_idle_ms(g, &r) < SEEN_MS))
		return;
	txn_stats(g->call->txn, &stats);
	if (stats.full_reason == NULL && stats.read_only_reason == NULL)
		group_see(g, consumer, false);
}

/* ---- XREADGROUP ---- */

static void deliver(struct group_call *g, const struct stream_reading *r,
		    struct stream_id first, struct pair entry)
{
	struct group_record pending = group_item(g, KIND_PENDING, r->consumer,
						 stream_entry_id(entry.name));

	pending.time_ms = txn_now(g->call->txn);
	pending.count = 1;
	group_advance(&g->stream, first, &g->group, pending.id);
	resp_stream_entry(g->call->out, pending.id, entry.value);
	if (!r->no_ack)
		group_put(&g->stream, &pending);
}

static void deliver_new(struct group_call *g, const struct stream_reading *r,
			uint64_t n)
{
	struct stream_id first = stream_first_id(&g->stream);
	struct stream_range room;

	resp_array(g->call->out, n);
	for (uint64_t some; n != 0; n -= some) {
		const struct pair *entries = sequence_read(
			&g->stream, stream_after(&room, g->group.id),
			some = MIN(n, DELIVERY_BATCH));

		for (uint64_t i = 0; i < some; i++) {
			if (entries == NULL || !goes_on(g->call))
				return;
			deliver(g, r, first, entries[i]);
		}
	}
	group_put(&g->stream, &g->group);
}

static void deliver_again(struct group_call *g, const struct stream_reading *r,
			  struct stream_id after)
{
	struct group_record p = group_item(g, KIND_OWNED, r->consumer, after);
	struct call *c = g->call;
	size_t at = c->out->len;
	bool may_have_any = stream_id_next(&p.id);
	struct group_cursor cursor;
	struct slice value;
	uint64_t n = 0;

	group_seek(&cursor, &g->stream, &p);
	for (; may_have_any && n < r->count && goes_on(c) &&
	       group_next(&cursor, &p);
	     n++) {
		if (!get_entry(g, p.id, &value)) {
			resp_array(c->out, 2);
			resp_stream_id(c->out, p.id);
			resp_null_array(c->out, c->resp3);
			continue;
		}
		resp_stream_entry(c->out, p.id, value);
		p.time_ms = txn_now(c->txn);
		p.count += p.count < INT64_MAX;
		group_put(&g->stream, &p);
	}
	call_insert_array(c, at, n);
}

static bool check_source(struct call *c, const struct stream_reading *r,
			 size_t i)
{
	struct slice word = r->wait.keys[r->wait.nkeys + i];
	struct group_call g;
	struct stream_id id;
	bool found;

	if (!group_open(&g, c, r->wait.keys[i], r->group, &found))
		return false;
	if (!found)
		group_refuse_key_or_name(&g,
					 " in XREADGROUP with GROUP option");
	else if (word_is(word, "$"))
		resp_error(
			c->out,
			"ERR The $ ID is meaningless in the context of "
			"XREADGROUP: you want to read the history of this "
			"consumer by specifying a proper ID, or use the > ID "
			"to get new messages. The $ ID would just return an "
			"empty result set.");
	else
		return word_is(word, ">") || call_stream_id(c, word, 0, &id);
	return false;
}

/* False: it has nothing to deliver. */
static bool read_source(struct call *c, const struct stream_reading *r,
			size_t i)
{
	struct stream_range room;
	struct stream_id after;
	struct group_call g;
	bool found, is_new = !stream_id_parse(r->wait.keys[r->wait.nkeys + i],
					      0, &after);
	uint64_t n = 0;

	if (!group_open(&g, c, r->wait.keys[i], r->group, &found))
		return false;
	if (is_new &&
	    stream_id_cmp(g.group.id, stream_state(&g.stream).last) < 0)
		n = collection_count(&g.stream,
				     stream_after(&room, g.group.id));
	if (is_new && n == 0) {
		/* Waiting clients would wake each other. */
		if (!c->conn->attempt.again)
			see_idle(&g, r->consumer);
		(void)group_save(&g); /* the call has the failure */
		return false;
	}
	if (!c->resp3)
		resp_array(c->out, 2);
	resp_key(c->out, g.stream.key);
	group_see(&g, r->consumer, is_new);
	if (is_new)
		deliver_new(&g, r, MIN(n, r->count));
	else
		deliver_again(&g, r, after);
	return group_save(&g);
}

void cmd_xreadgroup(struct call *c)
{
	struct stream_reading r;
	struct buf head = {0};
	size_t ready = 0;

	if (!call_stream_reading(c, &r))
		return;
	if (r.group.data == NULL) {
		resp_error(c->out, "ERR Missing GROUP option for XREADGROUP");
		return;
	}
	for (size_t i = 0; i < r.wait.nkeys; i++)
		if (!check_source(c, &r, i))
			return;
	for (size_t i = 0; i < r.wait.nkeys && goes_on(c); i++)
		ready += read_source(c, &r, i);
	if (ready == 0)
		resp_null_array(&head, c->resp3);
	else if (c->resp3)
		resp_map(&head, ready, true);
	else
		resp_array(&head, ready);
	call_prepend(c, &head);
	if (ready == 0 && r.blocks)
		call_block(c, r.wait);
}

/* ---- XACK ---- */

void cmd_xack(struct call *c)
{
	struct group_record p;
	struct group_call g;
	int64_t n = 0;
	bool found;

	if (!group_open(&g, c, c->argv[1], c->argv[2], &found))
		return;
	for (size_t i = 3; i < c->argc && found; i++)
		if (!call_stream_id(c, c->argv[i], 0, &p.id))
			return;
	for (size_t i = 3; i < c->argc && found && goes_on(c); i++) {
		p = group_item(&g, KIND_PENDING, slice_str(""), STREAM_ID_MIN);
		if (stream_id_parse(c->argv[i], 0, &p.id) &&
		    group_get(&g.stream, &p)) {
			group_delete(&g.stream, &p);
			n++;
		}
	}
	if (group_save(&g))
		resp_integer(c->out, n);
}

/* ---- XCLAIM and XAUTOCLAIM ---- */

struct claim {
	struct group_call g;
	int64_t min_idle_ms;
	int64_t time_ms, deliveries; /* negative: now, and one more */
	bool force, just_id;
	uint64_t claimed;
};

static bool read_number(struct call *c, size_t i, const char *what, int64_t *n)
{
	if (int_from_text(c->argv[i], n))
		return true;
	resp_error(c->out, "ERR Invalid %s argument for %s", what,
		   word_is(c->argv[0], "xclaim") ? "XCLAIM" : "XAUTOCLAIM");
	return false;
}

/* Unlike in Redis, a claim needs the right to read. */
static bool open_for_claim(struct claim *x, struct call *c)
{
	c->txn->tells_nothing = false;
	return group_open_existing(&x->g, c);
}

/* False: the entry has been deleted, and is no longer pending either. */
static bool claim(struct claim *x, struct group_record *p, bool is_pending)
{
	struct call *c = x->g.call;
	uint64_t now = txn_now(c->txn);
	struct slice value;

	if (!get_entry(&x->g, p->id, &value)) {
		if (is_pending)
			group_delete(&x->g.stream, p);
		return false;
	}
	if (is_pending ? group_idle_ms(&x->g, p) < x->min_idle_ms : !x->force)
		return true;
	p->consumer = c->argv[3];
	if (x->claimed++ == 0)
		group_see(&x->g, p->consumer, true);
	p->time_ms = x->time_ms < 0 ? now : MIN((uint64_t)x->time_ms, now);
	if (x->deliveries >= 0)
		p->count = x->deliveries;
	else
		p->count += !x->just_id && p->count < INT64_MAX;
	group_put(&x->g.stream, p);
	if (x->just_id)
		resp_stream_id(c->out, p->id);
	else
		resp_stream_entry(c->out, p->id, value);
	return true;
}

/* Leaves *i at the option's last word. */
static bool read_claim_option(struct claim *x, size_t *i,
			      struct stream_id *last)
{
	struct call *c = x->g.call;
	struct slice word = c->argv[*i];
	bool has_value = *i + 1 < c->argc;
	int64_t idle = 0;

	if (word_is(word, "force"))
		return x->force = true;
	if (word_is(word, "justid"))
		return x->just_id = true;
	if (has_value && word_is(word, "time"))
		return read_number(c, ++*i, "TIME option", &x->time_ms);
	if (has_value && word_is(word, "retrycount"))
		return read_number(c, ++*i, "RETRYCOUNT option",
				   &x->deliveries);
	if (has_value && word_is(word, "lastid"))
		return call_stream_id(c, c->argv[++*i], 0, last);
	if (has_value && word_is(word, "idle")) {
		bool valid = read_number(c, ++*i, "IDLE option", &idle);

		x->time_ms = (int64_t)txn_now(c->txn) - MAX(idle, 0);
		return valid;
	}
	resp_error(c->out, "ERR Unrecognized XCLAIM option '%.*s'",
		   (int)MIN(word.len, GROUP_NAME_MAX), word.data);
	return false;
}

void cmd_xclaim(struct call *c)
{
	struct claim x = {.time_ms = -1, .deliveries = -1};
	struct stream_id id, last = STREAM_ID_MIN;
	size_t end = 5;

	if (!open_for_claim(&x, c) ||
	    !read_number(c, 4, "min-idle-time", &x.min_idle_ms))
		return;
	while (end < c->argc && stream_id_parse(c->argv[end], 0, &id))
		end++;
	for (size_t i = end; i < c->argc; i++)
		if (!read_claim_option(&x, &i, &last))
			return;
	if (stream_id_cmp(last, x.g.group.id) > 0) {
		x.g.group.id = last;
		group_put(&x.g.stream, &x.g.group);
	}
	for (size_t i = 5; i < end && goes_on(c); i++) {
		struct group_record p = group_item(
			&x.g, KIND_PENDING, slice_str(""), STREAM_ID_MIN);

		p.count = 1;
		(void)stream_id_parse(c->argv[i], 0, &p.id);
		(void)claim(&x, &p, group_get(&x.g.stream, &p));
	}
	if (x.claimed == 0)
		see_idle(&x.g, c->argv[3]);
	call_insert_array(c, c->mark, x.claimed);
	(void)group_save(&x.g);
}

static bool read_autoclaim_options(struct call *c, struct claim *x,
				   int64_t *count)
{
	for (size_t i = 6; i < c->argc; i++) {
		if (word_is(c->argv[i], "justid")) {
			x->just_id = true;
		} else if (!word_is(c->argv[i], "count") || ++i == c->argc) {
			call_syntax_error(c);
			return false;
		} else if (!int_from_text(c->argv[i], count) || *count < 1 ||
			   *count > INT64_MAX / STREAM_NAME_BYTES) {
			resp_error(c->out, "ERR COUNT must be > 0");
			return false;
		}
	}
	return true;
}

void cmd_xautoclaim(struct call *c)
{
	struct claim x = {.time_ms = -1, .deliveries = -1};
	struct group_record p = {.kind = KIND_PENDING, .group = c->argv[2]};
	struct buf head = {0}, deleted = {0};
	int64_t count = AUTOCLAIM_COUNT;
	struct group_cursor cursor;
	uint64_t ndeleted = 0;

	if (!read_number(c, 4, "min-idle-time", &x.min_idle_ms) ||
	    !call_stream_bound(c, 5, true, &p.id) ||
	    !read_autoclaim_options(c, &x, &count) || !open_for_claim(&x, c))
		return;
	group_seek(&cursor, &x.g.stream, &p);
	for (int64_t attempts = count * AUTOCLAIM_ATTEMPTS;
	     attempts != 0 && x.claimed + ndeleted < (uint64_t)count &&
	     goes_on(c) && group_next(&cursor, &p);
	     attempts--) {
		if (!claim(&x, &p, true)) {
			resp_stream_id(&deleted, p.id);
			ndeleted++;
		}
	}
	if (x.claimed == 0)
		see_idle(&x.g, c->argv[3]);
	resp_array(&head, 3);
	resp_stream_id(&head, group_next(&cursor, &p) ? p.id : STREAM_ID_MIN);
	resp_array(&head, x.claimed);
	call_prepend(c, &head);
	resp_array(c->out, ndeleted);
	buf_append_slice(c->out, buf_slice(&deleted));
	c->out->failed |= buf_failed(&deleted);
	buf_release(&deleted);
	(void)group_save(&x.g);
}
