/*
 * sim_tags.c - what the nodes of a masterless cluster tell each other, and
 * whether it is so.
 *
 * Every message is looked at as it is sent. A tag stands for one write, and so
 * for one value of each key, for ever: also after its node has forgotten that
 * it gave the tag out. What a node says it has on disk is there, also after the
 * next crash.
 */
#include "check/sim/sim_wrap.h"

#include "base/err.h"
#include "coord/quorum/quorum_impl.h"

#include <stdio.h>
#include <stdlib.h>

#define SIM_TAG_TEXT 40u

/* "12.3": the counter and the writer; with "e" if the deadline has passed. */
static const char *sim_tag_text(uint64_t tag, char room[SIM_TAG_TEXT])
{
	snprintf(room, SIM_TAG_TEXT, "%llu.%u%s",
		 (unsigned long long)(tag >> QUORUM_COUNTER_SHIFT),
		 (unsigned)(tag >> 1 & 1023), tag & QUORUM_ENDED ? "e" : "");
	return room;
}

/* ---- tags and what they stand for ---- */

/* A deadline has passed when it has by a majority's clocks. */
static void check_end(struct sim_node *n, const struct change *c)
{
	struct sim_net *net = n->net;
	const struct sim_fact *was =
		sim_model_fact(&net->model, c->tag & ~(uint64_t)QUORUM_ENDED,
			       sim_hash(c->key));
	unsigned past = 0, voters = quorum_count(n->quorum->group.voters);
	char tag[SIM_TAG_TEXT];

	if (was == NULL)
		return;
	for (unsigned i = 1; i <= net->options.nodes; i++)
		past += sim_wall_ms(&net->nodes[i]) >= was->expires_ms ||
			net->nodes[i].wall_ms >= was->expires_ms;
	/* It may have ended before the last voter came, if one has. */
	if (voters != 0 && was->list != n->quorum->group.list &&
	    net->list_behind[voters - 1] > was->list)
		voters--;
	if (past <= voters / 2)
		sim_break(net, "%s expired %.*s with timestamp %s too early",
			  n->name, (int)c->key.len, c->key.data,
			  sim_tag_text(c->tag, tag));
}

static void note_item(struct sim_node *n, const struct change *c)
{
	struct sim_model *m = &n->net->model;
	const struct sim_fact fact = {
		.index = c->tag,
		.key = sim_hash(c->key),
		.value = c->kind == CHANGE_SET ? sim_hash(c->value) : 0,
		.expires_ms = c->expires_ms,
		.list = n->quorum->group.list,
	};
	const struct sim_fact *known;
	char tag[SIM_TAG_TEXT];

	if (key_is_system(c->key))
		return;
	known = sim_model_fact(m, fact.index, fact.key);
	if (known == NULL && c->tag & QUORUM_ENDED)
		check_end(n, c);
	if (known == NULL)
		sim_model_add(m, &fact);
	else if (known->value != fact.value ||
		 known->expires_ms != fact.expires_ms)
		sim_break(n->net,
			  "%s sent %.*s=%.*s with timestamp %s, which belongs "
			  "to another value",
			  n->name, (int)c->key.len, c->key.data,
			  (int)c->value.len, c->value.data,
			  sim_tag_text(c->tag, tag));
}

/* All that was written with it, as if it were the value of no key. */
static void note_write(struct sim_node *n, struct slice pack)
{
	struct sim_model *m = &n->net->model;
	struct sim_fact fact = {.value = sim_hash(pack)};
	const struct sim_fact *known;
	char tag[SIM_TAG_TEXT];
	struct change c;

	if (!quorum_take_change(&pack, &c))
		return;
	fact.index = c.tag;
	known = sim_model_fact(m, c.tag, 0);
	if (known == NULL)
		sim_model_add(m, &fact);
	else if (known->value != fact.value)
		sim_break(n->net, "%s reused timestamp %s", n->name,
			  sim_tag_text(c.tag, tag));
}

/* Nodes may each end a key by themselves, so that no message tells of it. */
static void sim_note_end(struct sim_node *n, struct slice key)
{
	struct register_item item;

	if (n->hub->store != NULL &&
	    store_register_get(n->hub->store, key, &item) == 0 &&
	    item.tag & QUORUM_ENDED)
		note_item(n, &(struct change){.key = key,
					      .tag = item.tag,
					      .kind = CHANGE_DELETE});
}

static void note_pack(struct sim_node *n, struct slice pack)
{
	struct change c;

	while (quorum_take_change(&pack, &c))
		note_item(n, &c);
}

/* A coordinator without links sends no frame for a large write. */
WRAP(void, quorum_note_stored, struct quorum *q, struct slice pack,
     uint64_t previous, uint64_t seq)
{
	if (sim_current->up)
		note_pack(sim_current, pack);
	__real_quorum_note_stored(q, pack, previous, seq);
}

/* ---- what is on disk ---- */

/* What the node has of the key, and up to which tag that counts. False: it
 * cannot be read. */
static bool look(const struct sim_node *n, struct slice key,
		 struct register_item *item, uint64_t *tag)
{
	struct quorum_status status;
	int r = store_register_get(n->hub->store, key, item);

	if (r != 0 && r != KV_ENOTFOUND)
		return false;
	if (r == KV_ENOTFOUND)
		*item = (struct register_item){.deleted = true};
	quorum_status(n->quorum, &status);
	*tag = item->deleted && item->tag < status.purged ? status.purged
							  : item->tag;
	return true;
}

/* What a node said under another id binds it no more: it was emptied since. */
static void follow_id(struct sim_node *n)
{
	if (n->told_as == n->quorum->group.id)
		return;
	n->told_as = n->quorum->group.id;
	for (size_t i = 0; i < n->told.nlive; i++)
		n->told.live[i].hash = 0;
}

/* The node says that it has this on disk, or something newer. */
static void check_told(struct sim_node *n, struct slice key, uint64_t tag)
{
	struct sim_live *told = sim_model_find(&n->told, key);
	struct register_item item;
	char text[SIM_TAG_TEXT];
	uint64_t has;

	follow_id(n);
	if (key_is_system(key) || !look(n, key, &item, &has))
		return;
	/* A damaged item is written again, maybe while its answer waits. */
	if (has < tag ||
	    (item.tag == tag && item.seq > store_durable(n->hub->store) &&
	     store_damage_found(n->hub->store) == 0))
		sim_break(n->net,
			  "%s reported %.*s with timestamp %s as durable, but "
			  "it is not on disk",
			  n->name, (int)key.len, key.data,
			  sim_tag_text(tag, text));
	/* That deletions are forgotten may be forgotten. */
	if (item.tag >= tag && tag > told->hash)
		told->hash = tag;
}

void sim_check_told(struct sim_node *n)
{
	const struct quorum *q = n->quorum;
	/* A learner begins with nothing. */
	bool forgiven =
		n->touched || quorum_is_lost(q) ||
		(q->group.self != MEMBERS_MAX && !quorum_is_voter(&q->group));
	struct register_item item;
	char text[SIM_TAG_TEXT];
	uint64_t has;

	follow_id(n);
	for (size_t i = 0; i < n->told.nlive; i++) {
		struct sim_live *told = &n->told.live[i];

		if (forgiven)
			told->hash = 0;
		else if (look(n, buf_slice(&told->key), &item, &has) &&
			 has < told->hash)
			sim_break(n->net, "%s lost %.*s with timestamp %s",
				  n->name, (int)told->key.len, told->key.data,
				  sim_tag_text(told->hash, text));
	}
}

bool sim_counted_more(const struct sim_net *net, unsigned other, unsigned node)
{
	const struct sim_node *a = &net->nodes[other], *n = &net->nodes[node];
	const struct quorum *q = a->quorum;
	uint64_t dir_id, id = primary_id(n->primary, &dir_id);
	struct peer_hello hello;

	if (q == NULL || a->paused)
		return false;
	replica_hello(a->replica, n->name, &hello);
	if (hello.term == 0)
		return false; /* it keeps silent */
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (q->group.members.list[i].id == id &&
		    q->group.members.list[i].dir_id == dir_id &&
		    q->links.peers[i].durable > n->quorum->disk.on_disk)
			return true;
	return false;
}

/* ---- questions and answers ---- */

static void keep_question(struct sim_node *n, uint64_t id, struct slice payload)
{
	struct sim_net *net = n->net;
	struct sim_question q = {.from = n->number, .id = id};

	buf_append_slice(&q.payload, payload);
	if (buf_failed(&q.payload))
		abort();
	net->questions = sim_grow(net->questions, &net->questions_cap,
				  net->nquestions + 1, sizeof(*net->questions));
	net->questions[net->nquestions++] = q;
}

static bool find_question(const struct sim_node *n, uint64_t id,
			  struct slice *payload)
{
	const struct sim_net *net = n->net;

	for (size_t i = net->nquestions; i-- > 0;) {
		const struct sim_question *q = &net->questions[i];

		if (q->from == n->number && q->id == id) {
			*payload = buf_slice(&q->payload);
			return true;
		}
	}
	return false;
}

void sim_free_questions(struct sim_net *net)
{
	for (size_t i = 0; i < net->nquestions; i++)
		buf_release(&net->questions[i].payload);
	free(net->questions);
}

static void check_stored(struct sim_node *n, struct slice question)
{
	struct change c;
	uint64_t previous;
	unsigned flags;

	(void)quorum_take_store(&question, &flags, &previous);
	while (quorum_take_change(&question, &c))
		check_told(n, c.key, c.tag);
}

static bool take_question(struct slice *from, uint64_t *tag, struct slice *key)
{
	return quorum_take_u64(from, tag) && quorum_take_text(from, key);
}

static void check_answer(struct sim_node *n, struct slice question,
			 struct slice answer)
{
	struct slice key, pack;
	unsigned what;
	uint64_t tag;

	while (take_question(&question, &tag, &key) &&
	       quorum_take_u8(&answer, &what)) {
		if (what == QUORUM_DAMAGED)
			continue;
		if (what != QUORUM_SAME)
			(void)quorum_take_u64(&answer, &tag);
		if (what == QUORUM_NEWER && quorum_take_text(&answer, &pack))
			note_pack(n, pack);
		check_told(n, key, tag);
	}
}

/* What a comparison brings. */
static struct slice pushed(struct slice question)
{
	struct slice text = {0};
	uint64_t number;
	unsigned flags;

	for (unsigned i = 0; i < 3; i++)
		(void)quorum_take_u64(&question, &number);
	(void)quorum_take_u8(&question, &flags);
	for (unsigned i = 0; i < 3; i++)
		(void)quorum_take_text(&question, &text);
	return text;
}

static void check_message(struct sim_node *n, const struct sim_node *to,
			  enum quorum_message kind, uint64_t id,
			  struct slice payload)
{
	uint64_t *behind =
		&n->net->list_behind[quorum_count(n->quorum->group.voters)];
	struct slice question, pack = payload;
	uint64_t previous;
	unsigned flags;

	if (*behind <= n->quorum->group.list)
		*behind = n->quorum->group.list + 1;
	switch (kind) {
	case QUORUM_STORE:
		if (quorum_take_store(&pack, &flags, &previous)) {
			note_pack(n, pack);
			if (flags & QUORUM_FIRST_HAND)
				note_write(n, pack);
		}
		[[fallthrough]];
	case QUORUM_ASK:
		if (!find_question(n, id, &question))
			keep_question(n, id, payload);
		break;
	case QUORUM_ANSWER:
		if (find_question(to, id, &question))
			check_answer(n, question, payload);
		break;
	case QUORUM_STORED:
		if (find_question(to, id, &question))
			check_stored(n, question);
		break;
	case QUORUM_COMPARE:
		note_pack(n, pushed(payload));
		break;
	case QUORUM_COMPARED:
		if (quorum_take_u8(&pack, &flags) && flags == RANGE_LACKS &&
		    quorum_take_text(&pack, &question))
			note_pack(n, pack);
		break;
	default:
		break;
	}
}

/* ---- the trace ---- */

static void describe_items(struct buf *out, struct slice pack)
{
	char tag[SIM_TAG_TEXT];
	struct change c;

	while (quorum_take_change(&pack, &c))
		if (!key_is_system(c.key))
			buf_printf(out, " %.*s=%.*s (%s)", (int)c.key.len,
				   c.key.data,
				   c.value.len < 20 ? (int)c.value.len : 0,
				   c.value.data != NULL ? c.value.data : "",
				   sim_tag_text(c.tag, tag));
}

static void describe_answer(struct buf *out, struct slice answer)
{
	static const char *const words[] = {" the same", " older", "",
					    " damaged"};
	struct slice pack;
	unsigned what;
	uint64_t tag;

	while (quorum_take_u8(&answer, &what) && what <= QUORUM_DAMAGED) {
		buf_append_str(out, words[what]);
		if (what == QUORUM_SAME || what == QUORUM_DAMAGED)
			continue;
		(void)quorum_take_u64(&answer, &tag);
		if (what == QUORUM_NEWER && quorum_take_text(&answer, &pack))
			describe_items(out, pack);
	}
}

static void describe_compared(struct buf *out, struct slice answer)
{
	static const char *const words[] = {" the same", " different",
					    " too long", " lacks"};
	struct slice keys, key;
	unsigned how;

	if (!quorum_take_u8(&answer, &how) || how > RANGE_LACKS)
		return;
	buf_append_str(out, words[how]);
	if (how != RANGE_LACKS || !quorum_take_text(&answer, &keys))
		return;
	while (quorum_take_text(&keys, &key))
		buf_printf(out, " %.*s", (int)key.len, key.data);
	buf_append_str(out, "; has");
	describe_items(out, answer);
}

static void describe(struct buf *out, enum quorum_message kind, uint64_t id,
		     struct slice payload)
{
	static const char *const names[QUORUM_MESSAGES] = {
		[QUORUM_ASK] = "ask",		[QUORUM_ANSWER] = "answer",
		[QUORUM_STORE] = "store",	[QUORUM_STORED] = "stored",
		[QUORUM_REFUSED] = "refuse",	[QUORUM_PAGE] = "page",
		[QUORUM_PAGED] = "paged",	[QUORUM_CLOSE] = "close",
		[QUORUM_CLOSED] = "closed",	[QUORUM_COMPARE] = "compare",
		[QUORUM_COMPARED] = "compared", [QUORUM_CHECK] = "check",
		[QUORUM_CHECKED] = "checked",	[QUORUM_BEHIND] = "behind",
		[QUORUM_SWEPT] = "swept",	[QUORUM_BUSY] = "busy",
		[QUORUM_WRITING] = "writing",
	};
	char tag[SIM_TAG_TEXT];
	unsigned flags;
	uint64_t asked, previous;
	struct slice key;

	buf_printf(out, ", %s #%04x", names[kind], (unsigned)(id & 0xffff));
	if (kind == QUORUM_ASK)
		while (take_question(&payload, &asked, &key))
			buf_printf(out, " %.*s (%s)", (int)key.len, key.data,
				   sim_tag_text(asked, tag));
	if (kind == QUORUM_ANSWER)
		describe_answer(out, payload);
	if (kind == QUORUM_STORE &&
	    quorum_take_store(&payload, &flags, &previous))
		describe_items(out, payload);
	if (kind == QUORUM_COMPARE)
		describe_items(out, pushed(payload));
	if (kind == QUORUM_COMPARED)
		describe_compared(out, payload);
}

/* Messages of a frame; false: there are none. */
static bool open_frame(struct slice bytes, struct slice *messages)
{
	struct quorum_head head;
	struct frame f;

	if (!frame_read(bytes, &f) || f.kind != FRAME_QUORUM)
		return false;
	*messages = f.body;
	return quorum_take_head(messages, &head) && messages->len != 0;
}

static void log_messages(const struct sim_node *from, const struct sim_node *to,
			 struct slice frame)
{
	struct slice messages, payload;
	enum quorum_message kind;
	struct buf line = {0};
	uint64_t id;

	if (to->net->options.log == NULL || !open_frame(frame, &messages))
		return;
	while (quorum_take_message(&messages, &kind, &id, &payload))
		describe(&line, kind, id, payload);
	buf_append_char(&line, '\0');
	if (!buf_failed(&line))
		sim_log(to->net, "%s tells %s%s", from->name, to->name,
			line.data + 1);
	buf_release(&line);
}

void sim_check_tags(struct sim_node *from, const struct sim_node *to,
		    struct slice head, struct slice body)
{
	struct slice messages, payload;
	enum quorum_message kind;
	struct buf frame = {0};
	uint64_t id;

	if (head.data[0] != FRAME_QUORUM)
		return;
	buf_append_slice(&frame, head);
	buf_append_slice(&frame, body);
	if (buf_failed(&frame))
		abort();
	log_messages(from, to, buf_slice(&frame));
	if (open_frame(buf_slice(&frame), &messages))
		while (quorum_take_message(&messages, &kind, &id, &payload))
			check_message(from, to, kind, id, payload);
	buf_release(&frame);
}

/*
 * What clients of a masterless cluster see of its keys, judged by the tags that
 * come with the answers.
 *
 * Tags say which of two writes is newer. So whoever asks after somebody had an
 * answer must find that or something newer, and for all keys of a batch. That
 * is what linearizability comes to here, but for deletions, whose tag no reader
 * is told: of these a history decides (history.h).
 */

/* The newest tag of the key that somebody was told of before that moment. */
static uint64_t known_by(const struct sim_net *net, uint64_t key, uint64_t us)
{
	for (size_t i = net->nseen; i-- > 0;)
		if (net->seen[i].key == key && net->seen[i].value < us)
			return net->seen[i].index;
	return 0;
}

static void learn(struct sim_net *net, uint64_t key, uint64_t tag)
{
	if (tag <= known_by(net, key, net->now_us + 1))
		return;
	net->seen = sim_grow(net->seen, &net->seen_cap, net->nseen + 1,
			     sizeof(*net->seen));
	net->seen[net->nseen++] = (struct sim_fact){
		.index = tag, .key = key, .value = net->now_us};
}

/* All that was written with the tag. */
static void learn_write(struct sim_net *net, uint64_t tag)
{
	const struct sim_model *m = &net->model;

	for (size_t i = m->nfacts; i-- > 0;)
		if (m->facts[i].index == tag && m->facts[i].key != 0)
			learn(net, m->facts[i].key, tag);
}

/* The oldest deletion of the key that is as new as the tag; 0: there is none.
 */
static uint64_t deletion_since(const struct sim_net *net, uint64_t key,
			       uint64_t tag)
{
	const struct sim_model *m = &net->model;
	uint64_t oldest = 0;

	for (size_t i = m->nfacts; i-- > 0;)
		if (m->facts[i].key == key && m->facts[i].value == 0 &&
		    m->facts[i].index >= tag &&
		    (oldest == 0 || m->facts[i].index < oldest))
			oldest = m->facts[i].index;
	return oldest;
}

static void see_missing(struct sim_net *net, const struct sim_op *op,
			struct slice name)
{
	uint64_t key = sim_hash(name);
	uint64_t known = known_by(net, key, op->began_us), deleted;
	char text[SIM_TAG_TEXT];

	if (known == 0)
		return;
	if (deletion_since(net, key, known) == 0)
		sim_note_end(&net->nodes[op->node], name);
	deleted = deletion_since(net, key, known);
	if (deleted == 0)
		sim_break(
			net,
			"n%u did not find %.*s, seen earlier with timestamp %s",
			op->node, (int)name.len, name.data,
			sim_tag_text(known, text));
	learn(net, key, deleted);
}

static void see(struct sim_net *net, const struct sim_op *op, struct slice name,
		const struct item *item)
{
	uint64_t key = sim_hash(name);
	uint64_t known = known_by(net, key, op->began_us);
	const struct sim_fact *fact =
		sim_model_fact(&net->model, item->version, key);
	char text[SIM_TAG_TEXT], text_2[SIM_TAG_TEXT];

	if (fact == NULL || fact->value != sim_hash(item->value))
		sim_break(
			net,
			"n%u returned %.*s=%.*s (%s), which was never written",
			op->node, (int)name.len, name.data,
			(int)item->value.len, item->value.data,
			sim_tag_text(item->version, text));
	if (item->version < known)
		sim_break(net,
			  "n%u returned %.*s with timestamp %s, seen earlier "
			  "with timestamp %s",
			  op->node, (int)name.len, name.data,
			  sim_tag_text(item->version, text),
			  sim_tag_text(known, text_2));
}

/* Of a batch that was written with the newer of two tags both keys are there,
 * or none. */
static void check_halves(struct sim_net *net, const struct sim_op *op,
			 const struct reply *reply)
{
	char text[SIM_TAG_TEXT];

	for (size_t i = 0; i < reply->nitems; i++)
		for (size_t j = 0; j < reply->nitems; j++) {
			const struct item *a = &reply->items[i],
					  *b = &reply->items[j];

			if (a->found && a->version > b->version &&
			    sim_model_fact(&net->model, a->version,
					   sim_hash(b->key)) != NULL &&
			    (b->found || deletion_since(net, sim_hash(b->key),
							a->version) == 0))
				sim_break(net,
					  "n%u returned part of batch %s: %.*s "
					  "but not %.*s",
					  op->node,
					  sim_tag_text(a->version, text),
					  (int)a->key.len, a->key.data,
					  (int)b->key.len, b->key.data);
		}
}

/* Of all keys: what was known is there, if it did not end meanwhile. */
static void check_scan(struct sim_net *net, const struct sim_op *op,
		       const struct reply *reply)
{
	char text[SIM_TAG_TEXT];

	for (size_t i = 0; i < net->nseen; i++) {
		const struct sim_fact *s = &net->seen[i], *fact;
		bool found = false;

		if (s->value >= op->began_us)
			continue;
		fact = sim_model_fact(&net->model, s->index, s->key);
		for (size_t j = 0; j < reply->nitems && !found; j++)
			found = sim_hash(reply->items[j].key) == s->key;
		if (!found && fact != NULL && fact->expires_ms == 0 &&
		    deletion_since(net, s->key, s->index) == 0)
			sim_break(net,
				  "a scan on n%u omitted the key with "
				  "timestamp %s",
				  op->node, sim_tag_text(s->index, text));
	}
}

static void check_written(struct sim_net *net, const struct sim_op *op,
			  uint64_t tag)
{
	const struct sim_model *m = &net->model;
	char text[SIM_TAG_TEXT];

	for (size_t i = m->nfacts; i-- > 0;)
		if (m->facts[i].index == tag && m->facts[i].key != 0 &&
		    known_by(net, m->facts[i].key, op->began_us) >= tag)
			sim_break(net,
				  "n%u wrote with timestamp %s after a newer "
				  "one was seen",
				  op->node, sim_tag_text(tag, text));
	learn_write(net, tag);
}

/* The damage of one node is no client's business. */
static bool are_several_damaged(const struct sim_net *net)
{
	unsigned n = 0;

	for (unsigned i = 1; i <= net->options.nodes; i++)
		n += sim_store(net, i) != NULL &&
		     store_damaged(sim_store(net, i)) != 0;
	return n > 1;
}

void sim_see(struct sim_net *net, const struct sim_op *op, struct slice key,
	     const struct reply *reply)
{
	bool reads = op->op == OP_GET || op->op == OP_MGET || op->op == OP_SCAN;

	if (reply->code != 0 || reply->stale || op_is_about_locks(op->op))
		return;
	if (!reads && reply->version != 0)
		check_written(net, op, reply->version);
	for (size_t i = 0; reads && i < reply->nitems; i++) {
		const struct item *item = &reply->items[i];

		if (op->op != OP_GET)
			key = item->key;
		if (item->damaged && are_several_damaged(net))
			continue;
		if (item->found)
			see(net, op, key, item);
		else
			see_missing(net, op, key);
	}
	if (op->op == OP_MGET)
		check_halves(net, op, reply);
	if (op->op == OP_SCAN)
		check_scan(net, op, reply);
	/* What a scan shows may be on less than a majority. */
	for (size_t i = 0; reads && op->op != OP_SCAN && i < reply->nitems; i++)
		if (reply->items[i].found)
			learn_write(net, reply->items[i].version);
}
