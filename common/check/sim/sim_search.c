/*
 * sim_search.c - a client that searches, filters and scans the documents.
 *
 * A reply is an error, or it is complete and right: each document is in it, or
 * missing from it, as some state between the request and the reply demands.
 */
#include "check/sim/sim_documents.h"

#include "check/sim/sim_impl.h"
#include "proto/json/json.h"
#include "txn/query.h"

#include <stdio.h>

#define PAUSE_US 300000u

enum { WORD, EQUAL, ABOVE, COUNT_BY, SCAN, KINDS };

static const char *const names[KINDS] = {"a word search", "an equality filter",
					 "a range filter", "a count by colour",
					 "a scan"};

static void ask(struct sim_run *run, unsigned node)
{
	struct sim_documents *d = run->documents;
	struct sim_searcher *s = &d->searcher;
	struct search_query q = {.prefix = slice_str(SIM_DOCUMENT_PREFIX),
				 .limit = SIM_DOCUMENTS + 1};
	struct request req = {.op = OP_SEARCH_FULL_TEXT, .search = &q};
	char text[SIM_NAME_MAX];
	struct slice where;

	/* sim_tags.c takes a masterless scan for one of all keys. */
	s->kind = (unsigned)sim_run_draw(run, run->masterless ? SCAN : KINDS);
	s->colour = (unsigned)sim_run_draw(run, SIM_COLOURS);
	s->above = SIM_FIRST_NUMBER + (unsigned)sim_run_draw(run, d->sent);
	s->oldest = d->acked;
	if (s->kind == ABOVE)
		snprintf(text, sizeof(text), "n>%u", s->above);
	else
		snprintf(text, sizeof(text), "colour=%s",
			 sim_colours[s->colour]);
	where = slice_str(text);
	q.where = &where;
	q.nwhere = s->kind == EQUAL || s->kind == ABOVE;
	q.text = slice_str(s->kind == WORD ? sim_colours[s->colour] : "");
	if (s->kind == COUNT_BY)
		q.count_by = slice_str("colour");
	else
		q.values = true;
	if (s->kind == SCAN)
		req = (struct request){.op = OP_SCAN, .range.prefix = q.prefix};
	sim_log(run->net, "searcher asks n%u: %s (%s)", node, names[s->kind],
		text);
	s->op = sim_submit(run->net, node, &req);
}

/* Whether the reply may have that for the document; `hash` 0: no hit. */
static bool is_allowed(const struct sim_documents *d, unsigned i, uint64_t hash)
{
	const struct sim_searcher *s = &d->searcher;

	for (size_t state = s->oldest; state <= d->sent; state++) {
		const struct sim_document *m = &d->states[state].documents[i];
		bool matches = m->hash != 0 &&
			       (s->kind == ABOVE ? m->number > s->above
						 : m->colour == s->colour);

		if (matches ? hash == m->hash || hash == SIM_UNREADABLE
			    : hash == 0)
			return true;
	}
	return false;
}

static void check_count(struct sim_run *run, uint64_t count)
{
	const struct sim_documents *d = run->documents;
	unsigned least = 0, most = 0;

	for (unsigned i = 0; i < SIM_DOCUMENTS; i++) {
		least += !is_allowed(d, i, 0);
		most += is_allowed(d, i, SIM_UNREADABLE);
	}
	if (count < least || count > most)
		sim_break(run->net, "%s on n%u counted %llu, not %u to %u",
			  names[d->searcher.kind], d->searcher.op->node,
			  (unsigned long long)count, least, most);
}

static void check_groups(struct sim_run *run, const struct reply *reply)
{
	struct sim_searcher *s = &run->documents->searcher;

	for (s->colour = 0; s->colour < SIM_COLOURS; s->colour++) {
		uint64_t count = 0;

		for (size_t i = 0; i < reply->nhits; i++)
			if (slice_eq(reply->hits[i].key,
				     slice_str(sim_colours[s->colour])))
				count += (uint64_t)reply->hits[i].score;
		check_count(run, count);
	}
}

/* This and check_scan() return whether all values were readable. */
static bool check_hits(struct sim_run *run, const struct reply *reply)
{
	const struct sim_searcher *s = &run->documents->searcher;
	struct sim_copy copy = {0};
	bool readable = true;

	for (size_t i = 0; i < reply->nhits; i++) {
		const struct search_text *text = reply->hits[i].text;

		readable = readable && !text->damaged;
		copy.hashes[sim_document_of(run, reply->hits[i].key)] =
			text->damaged ? SIM_UNREADABLE : sim_hash(text->value);
	}
	for (unsigned i = 0; i < SIM_DOCUMENTS; i++)
		if (!is_allowed(run->documents, i, copy.hashes[i]))
			sim_break(run->net, "%s on n%u %s %s%c", names[s->kind],
				  s->op->node,
				  copy.hashes[i] == 0 ? "missed"
						      : "returned a wrong",
				  SIM_DOCUMENT_PREFIX, 'a' + i);
	check_count(run, reply->nhits);
	check_count(run, reply->count);
	return readable;
}

static bool check_scan(struct sim_run *run, const struct reply *reply)
{
	struct sim_copy copy = {0};
	bool readable = true;

	if (reply->cursor.len != 0)
		return false;
	for (size_t i = 0; i < reply->nitems; i++) {
		const struct item *item = &reply->items[i];

		readable = readable && !item->damaged;
		copy.hashes[sim_document_of(run, item->key)] =
			item->damaged ? SIM_UNREADABLE : sim_hash(item->value);
	}
	sim_documents_match(run, &copy, run->documents->searcher.oldest,
			    names[SCAN]);
	return readable;
}

/* True: a reply has come, and it is complete. */
static bool take_reply(struct sim_run *run)
{
	struct sim_searcher *s = &run->documents->searcher;
	const struct sim_op *op = s->op;
	struct reply reply;
	bool complete;

	if (op == NULL || !op->done)
		return false;
	sim_log(run->net, "searcher: %s %s", err_name(op->code), op->message);
	complete = op->text.len != 0 &&
		   json_reply_parse(run->net->arena,
				    slice_of(op->text.data, op->text.len - 2),
				    op->op, 0, &reply) == 0 &&
		   reply.code == 0;
	if (op->code == KV_EDATA || op->code == KV_EUSAGE)
		sim_break(run->net, "asking n%u: %s", op->node, op->message);
	else if (complete && s->kind == COUNT_BY)
		check_groups(run, &reply);
	else if (complete)
		complete = s->kind == SCAN ? check_scan(run, &reply)
					   : check_hits(run, &reply);
	s->op = NULL;
	s->next_us = sim_now_us(run->net) + sim_run_draw(run, PAUSE_US);
	return complete;
}

void sim_search_step(struct sim_run *run)
{
	const struct sim_searcher *s = &run->documents->searcher;

	take_reply(run);
	if (s->op == NULL && s->next_us <= sim_now_us(run->net))
		ask(run, sim_any_node(run));
}

static bool each_member_answers(struct sim_net *net, void *arg)
{
	struct sim_run *run = arg;
	struct sim_searcher *s = &run->documents->searcher;

	if (take_reply(run)) {
		s->answers += s->kind != SCAN;
		s->next_us = 0;
	}
	if (s->answers == run->members)
		return true;
	if (s->op == NULL && s->next_us <= sim_now_us(net))
		ask(run, s->answers + 1);
	return false;
}

void sim_search_finish(struct sim_run *run)
{
	run->documents->searcher.op = NULL;
	run->documents->searcher.answers = 0;
	sim_await(run, each_member_answers, "a search did not succeed");
}
