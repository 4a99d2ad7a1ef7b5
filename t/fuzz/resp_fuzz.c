/*
 * resp_fuzz.c - feeds any bytes to a connection that speaks RESP, whole and in
 * pieces: both must come to the same commands and replies. The commands run on
 * a small store in memory, so that they are tried as well.
 *
 *	make fuzz
 */
#include "base/err.h"
#include "proto/resp/resp.h"
#include "txn/query.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void demand(bool condition)
{
	if (!condition)
		abort();
}

/* A store that forgets: the keys of one input, in lists as they come. */
#define PAIRS 64

struct pair {
	char *key, *value;
	size_t key_len, value_len;
	uint64_t expires_ms;
};

struct fuzz_txn {
	struct txn txn;
	struct pair pairs[PAIRS];
	size_t n;
	struct arena memory;
	struct slice prefix; /* of the cursor */
	uint64_t changes;
};

static struct fuzz_txn *of(struct txn *t)
{
	return (struct fuzz_txn *)t;
}

static struct pair *find(struct fuzz_txn *x, struct slice key)
{
	for (size_t i = 0; i < x->n; i++)
		if (slice_eq(slice_of(x->pairs[i].key, x->pairs[i].key_len),
			     key))
			return &x->pairs[i];
	return NULL;
}

static char *copy(struct txn *t, struct slice s)
{
	char *p = txn_alloc(t, s.len);

	if (p != NULL && s.len != 0)
		memcpy(p, s.data, s.len);
	return p;
}

static bool do_get(struct txn *t, struct slice key, struct item *item)
{
	const struct pair *p = find(of(t), key);

	if (p == NULL)
		return false;
	*item = (struct item){
		.key = slice_of(p->key, p->key_len),
		.value = slice_of(p->value, p->value_len),
		.version = 1,
		.expires_ms = p->expires_ms,
		.found = true,
	};
	return true;
}

/* Each change is one of every key: more than WATCH needs to be told. */
static uint64_t do_mark(struct txn *t, struct slice key)
{
	(void)key;
	return of(t)->changes;
}

static int change_one(struct txn *t, const struct change *change)
{
	struct fuzz_txn *x = of(t);
	struct pair *p = find(x, change->key);

	x->changes++;
	if (change->kind == CHANGE_DELETE) {
		if (p != NULL)
			*p = x->pairs[--x->n];
		return 0;
	}
	if (txn_check(change->key, change->value) != 0)
		return KV_EUSAGE;
	if (p == NULL) {
		if (x->n == PAIRS)
			return err_set(KV_ENOMEM, "full");
		p = &x->pairs[x->n];
		p->key = copy(t, change->key);
		p->key_len = change->key.len;
	}
	p->value = copy(t, change->value);
	p->value_len = change->value.len;
	p->expires_ms = change->expires_ms;
	if (p->key == NULL || p->value == NULL)
		return err_set(KV_ENOMEM, "full");
	if (p == &x->pairs[x->n])
		x->n++;
	return 0;
}

/* Everything is a hit. */
static int do_search(struct txn *t, const struct search_query *query,
		     struct search_result *result)
{
	struct fuzz_txn *x = of(t);
	struct search_hit *hits = txn_alloc(t, (x->n + 1) * sizeof(*hits));
	struct search_text *texts = txn_alloc(t, (x->n + 1) * sizeof(*texts));

	*result = (struct search_result){.hits = hits, .total = x->n};
	if (hits == NULL || texts == NULL)
		return err_set(KV_ENOMEM, "full");
	for (size_t i = 0; i < x->n && i < query->limit; i++) {
		const struct pair *p = &x->pairs[i];

		texts[i] = (struct search_text){
			.value = slice_of(p->value, p->value_len),
			.snippet = slice_of(p->value, p->value_len),
		};
		hits[result->nhits++] = (struct search_hit){
			.key = slice_of(p->key, p->key_len),
			.score = 1 / (double)(i + 1),
			.text = &texts[i],
		};
	}
	return 0;
}

static void do_next(struct txn *t)
{
	struct fuzz_txn *x = of(t);
	struct slice next = {0};

	for (size_t i = 0; i < x->n; i++) {
		struct slice key =
			slice_of(x->pairs[i].key, x->pairs[i].key_len);

		if (slice_cmp(key, t->cursor.key) > 0 &&
		    slice_has_prefix(key, x->prefix) &&
		    (next.len == 0 || slice_cmp(key, next) < 0))
			next = key;
	}
	t->cursor.key = next;
	t->cursor.valid = next.len != 0;
}

static void do_item(struct txn *t, struct item *item)
{
	demand(do_get(t, t->cursor.key, item));
}

/* Commands give a prefix at most. */
static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	static const struct txn_cursor_ops cursor = {do_next, do_item, NULL,
						     NULL};

	t->cursor = (struct txn_cursor){.ops = &cursor, .key = after};
	of(t)->prefix = range->prefix;
	do_next(t);
}

static bool do_pick(struct txn *t, struct slice *key)
{
	struct fuzz_txn *x = of(t);

	*key = x->n != 0 ? slice_of(x->pairs[0].key, x->pairs[0].key_len)
			 : slice_of(NULL, 0);
	return true;
}

static void do_stats(struct txn *t, struct txn_stats *stats)
{
	*stats = (struct txn_stats){.keys = of(t)->n};
}

static uint64_t do_now(struct txn *t)
{
	(void)t;
	return 1000000;
}

/* types_fuzz.c has the collections. */
static const struct capabilities capabilities = {{
	[CAN_TYPES] = "no collections",
	[CAN_NOTIFY] = "no events",
}};

static const struct txn_ops ops = {
	.capabilities = &capabilities,
	.get = do_get,
	.mark = do_mark,
	.seek = do_seek,
	.count = txn_count_by_scan,
	.pick = do_pick,
	.stats = do_stats,
	.now_ms = do_now,
	.search = do_search,
};

/* Long replies and those of several parts tell of time and memory, not of the
 * input alone. */
static bool is_steady(const struct buf *said, size_t mark)
{
	return said->len - mark < 100 &&
	       (said->len == mark || strchr("+-:_$", said->data[mark]) != NULL);
}

/* ---- the server around it ---- */

static void tell_clients(void *host, resp_client_fn *fn, void *arg)
{
	const struct resp_client clients[] = {
		{.id = 1,
		 .address = "127.0.0.1:4711",
		 .conn = host,
		 .user = "default"},
		{.id = 2,
		 .address = "/s:0",
		 .is_unix = true,
		 .user = "default"},
	};

	fn(arg, &clients[0]);
	fn(arg, &clients[1]);
}

static void do_kill(void *host, uint64_t id)
{
	(void)host;
	demand(id != 1); /* that is who asks */
}

static void tell_facts(void *host, struct resp_server_facts *facts)
{
	(void)host;
	*facts = (struct resp_server_facts){
		.cluster = {.clustered = true,
			    .leads = true,
			    .majority = 2,
			    .nothers = 1,
			    .others = {{.address = "127.0.0.1:1",
					.offset = 7,
					.online = true,
					.linked = true}}},
		.socket = "/s",
	};
}

static enum login_result do_login(void *host, struct login *login,
				  struct slice name, struct slice token,
				  const struct rights **rights)
{
	(void)host;
	(void)login;
	*rights = NULL;
	return name.len == 0 && token.len != 0 ? LOGIN_DONE : LOGIN_WRONG;
}

static bool do_unblock(void *host, uint64_t id, bool with_error)
{
	(void)host;
	(void)with_error;
	return id == 2;
}

static void tell_address(void *host, uint64_t id, char *text, size_t size)
{
	(void)host;
	(void)id;
	snprintf(text, size, "127.0.0.1:6379");
}

static void note_sentinel(void *host)
{
	demand(host != NULL);
}

static const struct resp_host_ops host_ops = {.note_sentinel = note_sentinel,
					      .clients = tell_clients,
					      .kill = do_kill,
					      .unblock = do_unblock,
					      .facts = tell_facts,
					      .local_address = tell_address,
					      .login = do_login};

/* ---- a conversation ---- */

struct talk {
	struct resp_conn *conn;
	struct slice input;
	size_t at, have; /* used; come so far */
	bool runs;	 /* reads behind each other are one call */
	char *piece;	 /* what of it the connection sees */
	size_t piece_at;
};

/* A copy that ends where the input does; with `runs` it is one for all, so that
 * commands may be read ahead. */
static struct slice take_piece(struct talk *t)
{
	size_t len = t->have - t->at;

	if (t->piece == NULL || !t->runs) {
		protocol_resp.pause(t->conn);
		free(t->piece);
		t->piece = malloc(len + 1);
		demand(t->piece != NULL);
		memcpy(t->piece, t->input.data + t->at, len);
		t->piece_at = t->at;
	}
	return slice_of(t->piece + (t->at - t->piece_at), len);
}

static void run_call(struct feed *f, struct fuzz_txn *x, struct buf *said)
{
	size_t mark = said->len;
	int r;

	txn_begin(&x->txn, &ops, &x->memory, 0, 1);
	r = f->request.call->run(f->request.call, &x->txn, said);
	txn_end(&x->txn);
	for (size_t i = 0; i < x->txn.writes.n && r == 0; i++)
		r = change_one(&x->txn, &x->txn.writes.list[i]);
	if (r != 0) {
		said->len = mark;
		protocol_resp.write_error(said, r, err_text(), f->tag);
	}
}

static enum feed_result feed(struct talk *t, struct fuzz_txn *x,
			     struct buf *said)
{
	struct feed f = {.max = 1 << 20, .at_once = t->runs};
	size_t mark = said->len;
	enum feed_result next;

	f.input = take_piece(t);
	next = f.input.len != 0 ? protocol_resp.feed(t->conn, &f) : FEED_MORE;
	demand(f.used <= f.input.len);
	demand(next == FEED_MORE || f.used != 0 || next >= FEED_LAST);
	if (next == FEED_REQUEST) {
		run_call(&f, x, said);
		if (protocol_resp.settle(t->conn, &f))
			next = FEED_LAST;
		demand(f.used != 0);
	} else if (next == FEED_REPLY || next == FEED_LAST) {
		buf_append_slice(said, f.reply);
	}
	if (!is_steady(said, mark))
		said->len = mark;
	t->at += f.used;
	return next;
}

/* All that is said in answer to the input; `step` bytes come at a time. */
static void talk(struct slice input, size_t step, bool runs, struct buf *said)
{
	static struct fuzz_txn
		all; /* to zero it each time would take longest */
	struct fuzz_txn *x = &all;
	struct parser parser = {.resp = resp_shared_new()};
	struct talk t = {.conn = protocol_resp.open(&parser, 1),
			 .input = input,
			 .have = runs ? input.len : 0,
			 .runs = runs};
	enum feed_result next = FEED_NOTHING;

	demand(t.conn != NULL);
	resp_shared_set_host(parser.resp, &host_ops, t.conn);
	resp_shared_set_clustered(parser.resp, input.data[0] & 1);
	x->n = x->changes = 0;
	while (next != FEED_LAST && next != FEED_CLOSE && next != FEED_HTTP) {
		next = feed(&t, x, said);
		if (next != FEED_MORE)
			continue;
		if (t.have == input.len)
			break;
		t.have = input.len - t.have > step ? t.have + step : input.len;
	}
	free(t.piece);
	arena_release(&x->memory);
	protocol_resp.close(t.conn);
	resp_shared_free(parser.resp);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct slice input = slice_of(data, size);
	struct buf whole = {0}, pieces = {0}, joined = {0};

	if (size == 0 || size > 4096)
		return 0;
	(void)protocol_resp.sniff(input);
	talk(input, size, false, &whole);
	talk(input, 1 + data[0] % 7, false, &pieces);
	demand(slice_eq(buf_slice(&whole), buf_slice(&pieces)));
	/* What is steady is told by the call, and these are other calls. */
	talk(input, size, true, &joined);
	buf_release(&whole);
	buf_release(&pieces);
	buf_release(&joined);
	return 0;
}
