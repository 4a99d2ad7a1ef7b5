/*
 * json_round_test.c - whatever one side of the JSON lines protocol writes, the
 * other one reads, for any bytes.
 */
#include "base/err.h"
#include "ops/ops.h"
#include "proto/json/json.h"
#include "test.h"
#include "txn/query.h"

#include <stdcountof.h>
#include <stdlib.h>

#define NOW 1000000ull

static uint64_t random_state;

static uint64_t random_u64(void)
{
	random_state ^= random_state << 13;
	random_state ^= random_state >> 7;
	random_state ^= random_state << 17;
	return random_state;
}

/* Bytes of one of several kinds: any, ASCII, text that needs escapes. */
static struct slice random_bytes(size_t min, size_t max)
{
	static const char *const chars[] = {
		"a",
		"\"",
		"\\",
		"\n",
		"\x01",
		"\x1f",
		"/",
		"u0000",
		"\xc3\xa9",
		"\xe2\x82\xac",
		"\xf0\x9f\x98\x80",
		"\x7f",
		"12345678",
	};
	static char pool[1 << 16];
	static size_t used;
	size_t want = min + random_u64() % (max - min + 1), len = 0;
	uint64_t kind = random_u64() % 3;
	char *s;

	if (used + want + 8 > sizeof(pool))
		used = 0;
	s = pool + used;
	while (len < want) {
		const char *c = chars[random_u64() % 13];

		if (kind == 0) {
			s[len++] = (char)random_u64();
		} else if (kind == 1) {
			s[len++] = (char)(' ' + random_u64() % 95);
		} else if (strlen(c) <= want - len) {
			memcpy(s + len, c, strlen(c));
			len += strlen(c);
		}
	}
	used += len;
	return slice_of(s, len);
}

static void random_change(struct change *c, enum op op, bool conditional)
{
	*c = (struct change){.key = random_bytes(1, 40)};
	if (conditional && op != OP_PUSH)
		c->condition = (enum kv_condition)(random_u64() % 4);
	if (c->condition == KV_IF_VERSION)
		c->if_version = random_u64();
	if (op == OP_DELETE || (op == OP_BULK_SET && random_u64() % 4 == 0)) {
		c->kind = CHANGE_DELETE;
		return;
	}
	if (op == OP_BULK_SET && c->condition != KV_ALWAYS &&
	    random_u64() % 2) {
		c->kind = CHANGE_NOTHING;
		return;
	}
	if (op != OP_ADD && op != OP_TOUCH)
		c->value = random_bytes(0, 90);
	if (random_u64() % 3 == 0)
		c->expires_ms = NOW + 1 + random_u64() % (1ull << 40);
}

static void random_request(struct request *r, struct change *changes,
			   struct slice *keys)
{
	*r = (struct request){.op = (enum op)(random_u64() % (OP_INFO + 1))};
	if (r->op == OP_GET || r->op == OP_MGET || r->op == OP_SCAN ||
	    r->op == OP_COUNT)
		r->stale_ok = random_u64() % 2;
	switch (r->op) {
	case OP_GET:
	case OP_MGET:
		r->keys = keys;
		r->nkeys = r->op == OP_GET ? 1 : random_u64() % 9;
		for (size_t i = 0; i < r->nkeys; i++)
			keys[i] = random_bytes(1, 40);
		break;
	case OP_ADD:
		r->by = (int64_t)random_u64();
		[[fallthrough]];
	case OP_SET:
	case OP_APPEND:
	case OP_PUSH:
	case OP_TOUCH:
	case OP_DELETE:
	case OP_BULK_SET:
		r->debug_unreliable = random_u64() % 2;
		if (random_u64() % 2) {
			r->once.client = random_bytes(16, 16);
			r->once.number = 1 + random_u64() % (1ull << 53);
			r->once.again = random_u64() % 2;
		}
		if (random_u64() % 4 == 0) {
			r->lock = random_bytes(1, 40);
			r->token = random_u64();
		}
		r->changes = changes;
		r->nchanges = r->op == OP_DELETE || r->op == OP_BULK_SET
				      ? random_u64() % 9
				      : 1;
		for (size_t i = 0; i < r->nchanges; i++)
			random_change(&changes[i], r->op,
				      r->op == OP_BULK_SET || r->nchanges == 1);
		if (r->op != OP_BULK_SET &&
		    (r->op != OP_DELETE || r->nchanges != 0))
			break;
		r->has_range = random_u64() % 2;
		if (r->has_range)
			r->range.prefix = random_bytes(0, 30);
		break;
	case OP_SCAN:
		r->range.limit = random_u64() % (1ull << 53);
		r->range.reverse = random_u64() % 2;
		r->range.keys_only = random_u64() % 2;
		r->cursor = slice_str(random_u64() % 2 ? "k6162" : "");
		[[fallthrough]];
	case OP_COUNT:
		r->range.prefix = random_bytes(0, 30);
		r->range.from = random_bytes(0, 30);
		r->range.to = random_bytes(0, 30);
		break;
	case OP_FOLLOW:
		r->range.prefix = random_bytes(0, 30);
		r->cursor = slice_str(random_u64() % 2 ? "12.00ab" : "");
		r->wants_times = random_u64() % 2;
		break;
	case OP_AUTH:
	case OP_PING:
	case OP_INFO:
	case OP_LOCK: /* see locks_survive_writing_and_reading() */
	case OP_UNLOCK:
	case OP_LOCKS:
	case OP_TAKE:
	case OP_FLOOR:
	case OP_RAISE_FLOOR:
	case OP_SEARCH_FULL_TEXT: /* see searches_survive_...() */
	case OP_SEARCH_EMBEDDING:
	case OP_COMMAND:
	case OP_RENAME:
	case OP_CLUSTER: /* see orders_survive_writing_and_reading() */
		break;
	}
}

static void check_same_request(const struct request *a, const struct request *b)
{
	CHECK_INT(a->op, b->op);
	CHECK(a->op != OP_FOLLOW || a->wants_times == b->wants_times);
	CHECK_INT(a->nkeys, b->nkeys);
	for (size_t i = 0; i < a->nkeys; i++)
		CHECK(slice_eq(a->keys[i], b->keys[i]));
	CHECK_INT(a->nchanges, b->nchanges);
	for (size_t i = 0; i < a->nchanges; i++) {
		CHECK(slice_eq(a->changes[i].key, b->changes[i].key));
		CHECK(slice_eq(a->changes[i].value, b->changes[i].value));
		CHECK(a->changes[i].expires_ms == b->changes[i].expires_ms);
		CHECK_INT(a->changes[i].kind, b->changes[i].kind);
		CHECK_INT(a->changes[i].condition, b->changes[i].condition);
		CHECK(a->changes[i].if_version == b->changes[i].if_version);
	}
	CHECK(slice_eq(a->range.prefix, b->range.prefix));
	CHECK(slice_eq(a->range.from, b->range.from));
	CHECK(slice_eq(a->range.to, b->range.to));
	CHECK(a->range.limit == b->range.limit);
	CHECK(a->range.reverse == b->range.reverse);
	CHECK(a->range.keys_only == b->range.keys_only);
	CHECK(a->has_range == b->has_range);
	CHECK(slice_eq(a->cursor, b->cursor));
	CHECK(a->by == b->by);
	CHECK(a->debug_unreliable == b->debug_unreliable);
	CHECK(a->stale_ok == b->stale_ok);
	CHECK(slice_eq(a->once.client, b->once.client));
	CHECK(a->once.number == b->once.number);
	CHECK(a->once.again == b->once.again);
	CHECK(slice_eq(a->lock, b->lock));
	CHECK(a->token == b->token);
	CHECK(a->ttl_ms == b->ttl_ms);
	CHECK(a->wait_ms == b->wait_ms);
}

static void any_request_survives_writing_and_reading(void)
{
	struct arena *arena = arena_new();
	struct buf b;

	buf_init(&b);
	random_state = 20240229;
	for (int i = 0; i < 20000; i++) {
		struct request a, c;
		struct change changes[8];
		struct slice keys[8], id;
		int code;

		random_request(&a, changes, keys);
		buf_clear(&b);
		json_request_write(&b, &a, NOW);
		CHECK(memchr(b.data, '\n', b.len) == b.data + b.len - 1);
		code = json_request_parse(arena, slice_of(b.data, b.len - 1),
					  NOW, &c, &id);
		if (code != 0)
			test_fail(__FILE__, __LINE__, "%s for %.*s", err_text(),
				  (int)b.len, b.data);
		check_same_request(&a, &c);
	}
	buf_release(&b);
	arena_free(arena);
}

static void locks_survive_writing_and_reading(void)
{
	const struct slice name = slice_str("a\xff lock");
	struct change change = {
		.value = slice_str("host\t7\tx"),
		.kind = CHANGE_NOTHING,
	};
	const struct request all[] = {
		{.op = OP_LOCK, .ttl_ms = 10000, .wait_ms = 3333},
		{.op = OP_LOCK, .ttl_ms = 1500, .token = UINT64_MAX},
		{.op = OP_UNLOCK},
		{.op = OP_UNLOCK, .ttl_ms = 4000, .token = 7},
		{.op = OP_UNLOCK, .range.prefix = slice_str("jobs:")},
		{.op = OP_UNLOCK, .job = {.end = JOB_EXITED, .status = 255}},
		{.op = OP_UNLOCK, .job.end = JOB_DIED},
		{.op = OP_TAKE,
		 .job = {.tries = JOB_TRIES_MAX, .dead = slice_str("dead\xff")},
		 .range.prefix = slice_str("jobs:\xff"),
		 .ttl_ms = 10000,
		 .wait_ms = 1},
	};
	struct arena *arena = arena_new();
	struct buf b = {0};

	for (size_t i = 0; i < countof(all); i++) {
		struct request a = all[i], c;
		struct slice id;

		change.key = a.range.prefix.len != 0 ? slice_of(NULL, 0) : name;
		a.changes = &change;
		a.nchanges = 1;
		buf_clear(&b);
		json_request_write(&b, &a, NOW);
		CHECK_INT(json_request_parse(arena, slice_of(b.data, b.len - 1),
					     NOW, &c, &id),
			  0);
		check_same_request(&a, &c);
		CHECK(slice_eq(a.job.dead, c.job.dead));
		CHECK(a.job.tries == c.job.tries && a.job.end == c.job.end &&
		      a.job.status == c.job.status);
	}
	buf_release(&b);
	arena_free(arena);
}

static void orders_survive_writing_and_reading(void)
{
	static const struct cluster_order orders[] = {
		{CLUSTER_ADD, {"n4", 2}, {"127.0.0.1:7004", 14}, {NULL, 0}},
		{CLUSTER_REMOVE, {"n1", 2}, {NULL, 0}, {NULL, 0}},
		{CLUSTER_TRANSFER, {"n2", 2}, {NULL, 0}, {NULL, 0}},
		{CLUSTER_REPAIR, {"n3", 2}, {NULL, 0}, {NULL, 0}},
		{CLUSTER_CUT, {NULL, 0}, {NULL, 0}, {"n1,n2", 5}},
		{CLUSTER_CUT, {NULL, 0}, {NULL, 0}, {NULL, 0}},
	};
	struct arena *arena = arena_new();
	struct buf b = {0};

	for (size_t i = 0; i < countof(orders); i++) {
		struct request a = {.op = OP_CLUSTER, .order = orders[i]}, c;
		struct slice id, line;

		buf_clear(&b);
		json_request_write(&b, &a, NOW);
		line = slice_of(b.data, b.len - 1);
		CHECK_INT(json_request_parse(arena, line, NOW, &c, &id), 0);
		CHECK_INT(c.op, OP_CLUSTER);
		CHECK_INT(c.order.kind, orders[i].kind);
		CHECK(slice_eq(c.order.node, orders[i].node));
		CHECK(slice_eq(c.order.address, orders[i].address));
		CHECK(slice_eq(c.order.nodes, orders[i].nodes));
		CHECK(slice_eq(c.source.raw, line));
	}
	buf_release(&b);
	arena_free(arena);
}

static void changes_survive_writing_and_reading(void)
{
	struct arena *arena = arena_new();
	struct buf b = {0};

	random_state = 20261221;
	for (int i = 0; i < 5000; i++) {
		struct item item = {.key = random_bytes(1, 40)}, back;
		struct reply a = {.op = OP_FOLLOW, .items = &item}, c;

		a.change = (enum kv_change_kind)(i % (KV_CHANGE_EXPIRE + 1));
		a.nitems = a.change >= KV_CHANGE_SET;
		a.version = random_u64();
		a.committed_ms = random_u64() % 2 ? NOW - 7 : 0;
		a.cursor = slice_str(random_u64() % 2 ? "12.00ab" : "");
		if (a.change == KV_CHANGE_SET) {
			item.value = random_bytes(0, 90);
			item.version = random_u64();
			item.expires_ms = random_u64() % 2 ? NOW + 5 : 0;
		}
		buf_clear(&b);
		json_reply_write(&b, &a, slice_of(NULL, 0), NOW);
		CHECK_INT(json_reply_parse(arena, slice_of(b.data, b.len - 1),
					   OP_FOLLOW, NOW, &c),
			  0);
		CHECK_INT(c.change, a.change);
		CHECK(c.committed_ms == a.committed_ms);
		CHECK(c.version == a.version);
		CHECK(slice_eq(c.cursor, a.cursor));
		CHECK_INT(c.nitems, a.nitems);
		if (a.nitems == 0)
			continue;
		back = c.items[0];
		CHECK(slice_eq(back.key, item.key));
		CHECK(slice_eq(back.value, item.value));
		CHECK(back.version == item.version);
		CHECK(back.expires_ms == item.expires_ms);
	}
	buf_release(&b);
	arena_free(arena);
}

static struct search_query random_search(enum op op)
{
	static struct slice where[] = {{"a=\"\\\"\"", 6}, {"!b", 2}};
	struct search_query q = {
		.text = random_bytes(0, 90),
		.prefix = random_bytes(0, 30),
		.limit = random_u64() % (1ull << 53),
		.values = random_u64() % 2,
		.mark = slice_str(SEARCH_MARK),
		.unmark = slice_str(SEARCH_UNMARK),
	};

	q.offset = random_u64() % (1ull << 53);
	q.where = where;
	q.nwhere = random_u64() % 3;
	if (op == OP_SEARCH_EMBEDDING) {
		q.kind = random_u64() % 2 ? SEARCH_BOTH : SEARCH_SIMILAR;
		if (q.kind == SEARCH_BOTH || random_u64() % 2)
			return q;
		q.text = slice_of(NULL, 0);
		q.like = random_bytes(1, 40);
		return q;
	}
	if (random_u64() % 2)
		q.sort = slice_str("-a.b");
	q.any = random_u64() % 2;
	q.fuzzy = random_u64() % 2;
	q.snippets = random_u64() % 2;
	if (!q.snippets)
		return q;
	q.mark = random_bytes(0, SEARCH_MARK_MAX);
	q.unmark = random_bytes(0, SEARCH_MARK_MAX);
	return q;
}

static void check_same_search(const struct search_query *a,
			      const struct search_query *b)
{
	CHECK_INT(a->kind, b->kind);
	CHECK(slice_eq(a->text, b->text));
	CHECK(slice_eq(a->like, b->like));
	CHECK(slice_eq(a->sort, b->sort));
	CHECK_INT(a->nwhere, b->nwhere);
	for (size_t i = 0; i < a->nwhere; i++)
		CHECK(slice_eq(a->where[i], b->where[i]));
	CHECK(slice_eq(a->prefix, b->prefix));
	CHECK(a->limit == b->limit && a->offset == b->offset);
	CHECK(a->any == b->any && a->fuzzy == b->fuzzy);
	CHECK(a->values == b->values && a->snippets == b->snippets);
	CHECK(slice_eq(a->mark, b->mark));
	CHECK(slice_eq(a->unmark, b->unmark));
}

static void searches_survive_writing_and_reading(void)
{
	struct arena *arena = arena_new();
	struct buf b = {0};

	random_state = 20261217;
	for (int i = 0; i < 20000; i++) {
		enum op op = i % 2 ? OP_SEARCH_FULL_TEXT : OP_SEARCH_EMBEDDING;
		struct search_query q = random_search(op);
		struct request a = {.op = op, .search = &q}, c;
		struct slice id;

		buf_clear(&b);
		json_request_write(&b, &a, NOW);
		CHECK_INT(json_request_parse(arena, slice_of(b.data, b.len - 1),
					     NOW, &c, &id),
			  0);
		CHECK_INT(c.op, op);
		check_same_search(&q, c.search);
	}
	buf_release(&b);
	arena_free(arena);
}

static void hits_survive_writing_and_reading(void)
{
	struct arena *arena = arena_new();
	struct search_text texts[8];
	struct search_hit hits[8];
	struct buf b = {0};

	random_state = 20261218;
	for (int i = 0; i < 5000; i++) {
		struct reply a = {.op = OP_SEARCH_FULL_TEXT, .hits = hits}, c;

		a.count = random_u64() % (1ull << 53);
		for (; a.nhits < random_u64() % 9; a.nhits++) {
			texts[a.nhits] = (struct search_text){
				.value = random_bytes(0, 90),
				.damaged = random_u64() % 2,
			};
			hits[a.nhits] = (struct search_hit){
				.key = random_bytes(1, 40),
				.score = (double)(random_u64() % 999999) / 1024,
				.text = i % 2 ? &texts[a.nhits] : NULL,
			};
		}
		buf_clear(&b);
		json_reply_write(&b, &a, slice_of(NULL, 0), NOW);
		CHECK_INT(json_reply_parse(arena, slice_of(b.data, b.len - 1),
					   a.op, NOW, &c),
			  0);
		CHECK(c.count == a.count);
		CHECK_INT(c.nhits, a.nhits);
		for (size_t j = 0; j < a.nhits; j++) {
			double off = c.hits[j].score - hits[j].score;

			CHECK(slice_eq(c.hits[j].key, hits[j].key));
			if (i % 2 == 0) {
				CHECK(c.hits[j].text == NULL);
			} else {
				CHECK(slice_eq(c.hits[j].text->value,
					       texts[j].value));
				CHECK_INT(c.hits[j].text->damaged,
					  texts[j].damaged);
			}
			CHECK(off > -0.001 && off < 0.001);
		}
	}
	buf_release(&b);
	arena_free(arena);
}

static void random_reply(struct reply *r, struct item *items)
{
	*r = (struct reply){.op = (enum op)(random_u64() % OP_INFO)};
	if (random_u64() % 8 == 0) {
		r->code = -1 - (int)(random_u64() % 18);
		r->message = "so it is";
		return;
	}
	if (!request_traits(&(struct request){.op = r->op})->reads_only)
		r->version = 1 + random_u64() % UINT64_MAX;
	if (r->op == OP_ADD)
		r->sum = (int64_t)random_u64();
	if (r->op == OP_PUSH)
		r->made = random_bytes(1, 40);
	if (r->op == OP_TOUCH)
		r->count = random_u64() % 2;
	if (r->op == OP_DELETE || r->op == OP_BULK_SET || r->op == OP_COUNT ||
	    r->op == OP_APPEND)
		r->count = random_u64() % (1ull << 53);
	if (r->op != OP_GET && r->op != OP_MGET && r->op != OP_SCAN)
		return;
	r->items = items;
	r->nitems = r->op == OP_GET ? 1 : random_u64() % 9;
	r->keys_only = r->op == OP_SCAN && r->nitems && random_u64() % 2;
	if (r->op == OP_SCAN && random_u64() % 2)
		r->cursor = slice_str("k00ff");
	for (size_t i = 0; i < r->nitems; i++) {
		items[i] = (struct item){.found = r->op == OP_SCAN ||
						  random_u64() % 2};
		if (r->op != OP_GET)
			items[i].key = random_bytes(1, 40);
		if (!items[i].found)
			continue;
		if (!r->keys_only)
			items[i].value = random_bytes(0, 90);
		items[i].version = random_u64();
		if (random_u64() % 3 == 0)
			items[i].expires_ms =
				NOW + 1 + random_u64() % (1ull << 40);
	}
}

static void check_same_reply(const struct reply *a, const struct reply *b)
{
	CHECK_INT(a->op, b->op);
	CHECK_INT(a->code, b->code);
	if (a->code != 0)
		CHECK_STR(a->message, b->message);
	CHECK(a->version == b->version);
	CHECK(a->count == b->count);
	CHECK(slice_eq(a->made, b->made));
	CHECK(slice_eq(a->cursor, b->cursor));
	CHECK(a->keys_only == b->keys_only);
	CHECK_INT(a->nitems, b->nitems);
	for (size_t i = 0; i < a->nitems; i++) {
		CHECK(slice_eq(a->items[i].key, b->items[i].key));
		CHECK(slice_eq(a->items[i].value, b->items[i].value));
		CHECK(a->items[i].version == b->items[i].version);
		CHECK(a->items[i].expires_ms == b->items[i].expires_ms);
		CHECK(a->items[i].found == b->items[i].found);
	}
}

static void any_reply_survives_writing_and_reading(void)
{
	struct arena *arena = arena_new();
	struct buf b;

	buf_init(&b);
	random_state = 19700101;
	for (int i = 0; i < 20000; i++) {
		struct reply a, c;
		struct item items[8];
		int code;

		random_reply(&a, items);
		buf_clear(&b);
		json_reply_write(&b, &a, slice_str("\"i\""), NOW);
		CHECK(memchr(b.data, '\n', b.len) == b.data + b.len - 1);
		code = json_reply_parse(arena, slice_of(b.data, b.len - 1),
					a.op, NOW, &c);
		if (code != 0)
			test_fail(__FILE__, __LINE__, "%s for %.*s", err_text(),
				  (int)b.len, b.data);
		check_same_reply(&a, &c);
	}
	buf_release(&b);
	arena_free(arena);
}

TEST_MAIN(T(any_request_survives_writing_and_reading),
	  T(locks_survive_writing_and_reading),
	  T(orders_survive_writing_and_reading),
	  T(changes_survive_writing_and_reading),
	  T(searches_survive_writing_and_reading),
	  T(hits_survive_writing_and_reading),
	  T(any_reply_survives_writing_and_reading))
