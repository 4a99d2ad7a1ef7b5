/*
 * blocking.c - one attempt of a blocking command; see resp_wait.h.
 */
#include "base/bytes.h"
#include "proto/resp/resp_conn.h"
#include "types/collection.h"

#include <xxhash.h>

/* Neither begins a RESP reply. */
#define MARK_LOCAL '?'
#define MARK_REMOTE '@'

#define FLAG_ABSENT 1
#define REPORT_HEAD 18u

static bool skip_list(struct slice *bytes, size_t n, struct slice *list)
{
	*list = *bytes;
	for (; n != 0; n--) {
		if (bytes->len < 4 || bytes->len - 4 < get_le32(bytes->data))
			return false;
		(void)wait_report_next(bytes);
	}
	return true;
}

struct slice wait_report_next(struct slice *list)
{
	struct slice item = slice_of(list->data + 4, get_le32(list->data));

	*list = slice_of(item.data + item.len, list->len - 4 - item.len);
	return item;
}

bool wait_report_read(struct slice bytes, struct wait_report *report)
{
	if (bytes.len < REPORT_HEAD ||
	    (bytes.data[0] != MARK_LOCAL && bytes.data[0] != MARK_REMOTE))
		return false;
	*report = (struct wait_report){
		.remote = bytes.data[0] == MARK_REMOTE,
		.absent = bytes.data[1] & FLAG_ABSENT,
		.timeout_ms = get_le64(bytes.data + 2),
		.nkeys = get_le32(bytes.data + 10),
		.nwords = get_le32(bytes.data + 14),
		.timeout_reply = slice_of(bytes.data + REPORT_HEAD,
					  bytes.len - REPORT_HEAD),
	};
	return skip_list(&report->timeout_reply, report->nkeys,
			 &report->keys) &&
	       skip_list(&report->timeout_reply, report->nwords,
			 &report->words);
}

uint64_t resp_call_group(const struct txn_call *call)
{
	const struct call *c = &((const struct resp_request *)call)->call;
	uint64_t group = 0;

	if (c->command->keys_counted_at != KEYS_AFTER_GROUP)
		return 0;
	for (size_t i = 1; i + 2 < c->argc && !word_is(c->argv[i], "streams");
	     i++) {
		if (!word_is(c->argv[i], "group"))
			continue;
		group = XXH64(c->argv[i + 1].data, c->argv[i + 1].len, 0) | 1;
		i += 2;
	}
	return group;
}

/* The next key that the command waits for. One whose keys differ in their use
 * has a source and a destination. */
static size_t next_source(const struct call *c, size_t after)
{
	return after != 0 && command_keys_differ(c->command)
		       ? 0
		       : call_next_key(c, after);
}

static void put_item(struct buf *out, struct slice item)
{
	char len[4];

	put_le32(len, (uint32_t)item.len);
	buf_append(out, len, sizeof(len));
	buf_append_slice(out, item);
}

/* Replaces the reply that begins at `mark` by a report that ends with it. */
static void write_report(struct call *c, size_t mark, bool absent)
{
	const struct wait_attempt *attempt = &c->conn->attempt;
	size_t nwords = !attempt->again && c->wait.argv != NULL ? c->argc : 0;
	char head[REPORT_HEAD] = {attempt->remote ? MARK_REMOTE : MARK_LOCAL,
				  absent ? FLAG_ABSENT : 0};
	struct slice reply = slice_of("", 0);
	uint32_t nkeys = 0;

	if (c->out->len != mark && !c->conn->request.silent)
		reply = txn_copy(c->txn, slice_of(c->out->data + mark,
						  c->out->len - mark));
	for (size_t i = 0; (i = next_source(c, i)) != 0;)
		nkeys++;
	put_le64(head + 2, c->wait.timeout_ms);
	put_le32(head + 10, nkeys);
	put_le32(head + 14, (uint32_t)nwords);
	c->out->len = mark;
	buf_append(c->out, head, sizeof(head));
	for (size_t i = 0; (i = next_source(c, i)) != 0;)
		put_item(c->out, c->argv[i]);
	for (size_t i = 0; i < nwords; i++)
		put_item(c->out, c->wait.argv[i]);
	buf_append_slice(c->out, reply);
}

static bool has_wanted_type(const struct call *c, const struct item *item)
{
	enum command_group group = c->command->group;

	if (group == GROUP_LIST)
		return item_type(item) == TYPE_LIST;
	return item_type(item) ==
	       (group == GROUP_STREAM ? TYPE_STREAM : TYPE_ZSET);
}

/* What has become of the keys since the command blocked. */
struct survey {
	size_t nkeys, nwrong;
	bool *wrong;  /* by word: the key has another type */
	size_t ready; /* a word whose key has the right one; 0: none */
};

static bool survey_keys(struct call *c, struct survey *s)
{
	struct item item;

	*s = (struct survey){.wrong = call_alloc(c, c->argc)};
	if (s->wrong == NULL)
		return false;
	memset(s->wrong, 0, c->argc);
	for (size_t i = 0; (i = next_source(c, i)) != 0; s->nkeys++) {
		if (!txn_get_any(c->txn, c->argv[i], &item))
			continue;
		s->wrong[i] = !has_wanted_type(c, &item);
		s->nwrong += s->wrong[i];
		if (!s->wrong[i] && s->ready == 0)
			s->ready = i;
	}
	return call_done(c, c->txn->failed);
}

/* Leaves out the keys of another type. A pop names another key twice instead;
 * XREAD also loses their IDs. */
static bool hide_wrong_keys(struct call *c, struct survey *s)
{
	bool has_ids = c->command->keys_counted_at == KEYS_AFTER_STREAMS;
	struct slice *argv = call_alloc(c, c->argc * sizeof(*argv));
	size_t n = 0;

	if (argv == NULL)
		return false;
	for (size_t i = 0; i < c->argc; i++) {
		bool of_wrong = s->wrong[i] ||
				(i >= s->nkeys && s->wrong[i - s->nkeys]);

		if (!has_ids)
			argv[n++] = c->argv[s->wrong[i] ? s->ready : i];
		else if (!of_wrong)
			argv[n++] = c->argv[i];
	}
	c->argv = argv;
	c->argc = n;
	return true;
}

/* A key of another type is no error for a command that is already blocked,
 * except for XREADGROUP. */
static bool run_again(struct call *c, bool *absent)
{
	const struct slice *argv = c->argv;
	size_t argc = c->argc;
	struct survey s;

	if (!survey_keys(c, &s))
		return false;
	*absent = s.ready == 0 && s.nwrong == 0;
	if (s.ready == 0)
		return true;
	if (s.nwrong != 0 && !hide_wrong_keys(c, &s))
		return false;
	resp_run(c);
	c->argv = argv;
	c->argc = argc;
	return c->wait.nkeys != 0;
}

bool resp_run_attempt(struct call *c)
{
	size_t mark = c->out->len;
	bool waits, absent = false;

	if (c->conn->attempt.again && next_source(c, 0) != 0 &&
	    c->command->keys_counted_at != KEYS_AFTER_GROUP) {
		waits = run_again(c, &absent);
	} else {
		resp_run(c);
		waits = c->wait.nkeys != 0 || c->wait.polls;
	}
	if (!waits || c->failed != 0)
		return false;
	c->txn->must_be_current = true; /* or a wakeup would be lost */
	write_report(c, mark, absent);
	return true;
}
