/*
 * sim_documents.c - see sim_documents.h: the writer and the model.
 *
 * In a cluster, a write with an unknown outcome may take effect after its
 * retry. That is harmless because it is idempotent, and its document is never
 * written again.
 */
#include "check/sim/sim_documents.h"

#include "check/sim/sim_impl.h"
#include "txn/strings.h"

#include <stdio.h>

#define PAUSE_US 40000u
#define HEAD "{\"n\":%u,\"text\":\""
#define TAIL "\",\"colour\":\"%s\",\"m\":%u}"

const char sim_colours[SIM_COLOURS][5] = {"blue", "grey", "pink", "teal"};

/* ---- the model ---- */

unsigned sim_document_of(struct sim_run *run, struct slice key)
{
	const struct slice prefix = slice_str(SIM_DOCUMENT_PREFIX);

	if (key.len == prefix.len + 1 && slice_has_prefix(key, prefix) &&
	    (unsigned)(key.data[prefix.len] - 'a') < SIM_DOCUMENTS)
		return (unsigned)(key.data[prefix.len] - 'a');
	sim_break(run->net, "a reader of documents received the key '%.*s'",
		  (int)key.len, key.data);
	return 0;
}

size_t sim_documents_match(struct sim_run *run, const struct sim_copy *copy,
			   size_t oldest, const char *reader)
{
	const struct sim_documents *d = run->documents;
	unsigned furthest = 0;

	for (size_t state = oldest; state <= d->sent; state++) {
		const struct sim_document *model = d->states[state].documents;
		unsigned i = 0;

		while (i < SIM_DOCUMENTS &&
		       (copy->hashes[i] == model[i].hash ||
			(copy->hashes[i] == SIM_UNREADABLE &&
			 run->faults.has_damaged_data)))
			i++;
		if (i == SIM_DOCUMENTS)
			return state;
		furthest = MAX(furthest, i);
	}
	sim_break(run->net,
		  "%s matches none of the states %zu to %zu: %s%c is %s",
		  reader, oldest, d->sent, SIM_DOCUMENT_PREFIX, 'a' + furthest,
		  copy->hashes[furthest] == 0		     ? "missing"
		  : copy->hashes[furthest] == SIM_UNREADABLE ? "damaged"
							     : "wrong");
	return oldest;
}

/* ---- the writer ---- */

/* The arguments follow the key, and may be NULL. */
static void send_write(struct sim_run *run, const char *command, const char *a,
		       const char *b)
{
	struct sim_writer *w = &run->documents->writer;
	unsigned node = sim_any_node(run);
	char key[SIM_NAME_MAX];

	snprintf(key, sizeof(key), SIM_DOCUMENT_PREFIX "%c", 'a' + w->document);
	sim_log(run->net, "writer asks n%u: %s %s (state %zu)", node, command,
		key, run->documents->sent);
	w->op = sim_command(run->net, node, 0,
			    (const char *[]){command, key, a, b, NULL});
}

static void send_whole(struct sim_run *run)
{
	struct sim_writer *w = &run->documents->writer;
	struct buf *value = &w->values[w->document];

	buf_append_char(value, '\0');
	if (buf_failed(value))
		abort();
	if (--value->len == 0)
		send_write(run, "DEL", NULL, NULL);
	else
		send_write(run, "SET", value->data, NULL);
}

/* Short values compress only with a dictionary. Long ones are padded, to be
 * quick to index. */
static void compose(struct sim_run *run, const struct sim_document *document,
		    size_t len, struct buf *value)
{
	static const char *const phrases[] = {
		"acknowledgement_of_a_quorum ", "write_ahead_logging ",
		"checksummed_segment_files ",	"linearizability ",
		"background_compaction_job ",	"monotonic_fencing_token ",
	};

	buf_clear(value);
	buf_printf(value, HEAD, document->number);
	while (value->len < len && !buf_failed(value))
		buf_printf(value, "%*s", (int)len / 32,
			   phrases[sim_run_draw(run, 6)]);
	buf_printf(value, TAIL, sim_colours[document->colour],
		   document->number);
}

/* Changes the first chunk or the last, or appends white space. */
static void edit(struct sim_run *run, struct sim_document *document,
		 const struct sim_document *fresh, struct buf *value)
{
	uint64_t place = sim_run_draw(run, 3);
	char text[512], offset[SIM_NAME_MAX];
	size_t at = 0;

	if (place == 0) {
		document->number = fresh->number;
		snprintf(text, sizeof(text), HEAD, fresh->number);
	} else if (place == 1) {
		const char *end = memrchr(value->data, '}', value->len);

		document->colour = fresh->colour;
		snprintf(text, sizeof(text), TAIL, sim_colours[fresh->colour],
			 fresh->number);
		at = (size_t)(end + 1 - value->data) - strlen(text);
	} else {
		snprintf(text, sizeof(text), "%*c",
			 (int)sim_run_draw(run, sizeof(text)), ' ');
		at = value->len;
		buf_append_str(value, text);
	}
	if (place != 2)
		memcpy(value->data + at, text, strlen(text));
	snprintf(offset, sizeof(offset), "%zu", at);
	if (place == 2 && run->solo)
		send_write(run, "APPEND", text, NULL);
	else
		send_write(run, "SETRANGE", offset, text);
}

static void write_next(struct sim_run *run)
{
	struct sim_documents *d = run->documents;
	struct sim_writer *w = &d->writer;
	unsigned among =
		sim_run_draw(run, 4) == 0 ? SIM_CHUNKED : SIM_DOCUMENTS;
	unsigned i = (unsigned)sim_run_draw(run, among);
	const struct sim_document fresh = {
		.number = SIM_FIRST_NUMBER + (unsigned)d->sent,
		.colour = (unsigned)sim_run_draw(run, SIM_COLOURS),
	};
	bool is_large = i < SIM_CHUNKED && !run->masterless;
	/* The last write must stay visible, or a state could recur. */
	bool may_delete = w->document != i && w->values[w->document].len != 0;
	struct buf *value = &w->values[i];
	struct sim_document *document;

	if (w->frozen[i])
		return;
	w->document = i;
	d->states = sim_grow(d->states, &d->states_cap, ++d->sent + 1,
			     sizeof(*d->states));
	d->states[d->sent] = d->states[d->acked];
	document = &d->states[d->sent].documents[i];
	if (value->len != 0 && may_delete && sim_run_draw(run, 12) == 0) {
		buf_clear(value);
		send_whole(run);
	} else if (value->len != 0 && is_large && sim_run_draw(run, 32) != 0) {
		edit(run, document, &fresh, value);
	} else {
		*document = fresh;
		compose(run, document,
			is_large ? CHUNKED_MIN : sim_run_draw(run, 600), value);
		send_whole(run);
	}
	document->hash = value->len != 0 ? sim_hash(buf_slice(value)) : 0;
}

/* Takes the reply, and retries. True: the next write may follow. */
static bool complete_write(struct sim_net *net, void *arg)
{
	struct sim_run *run = arg;
	struct sim_documents *d = run->documents;
	struct sim_writer *w = &d->writer;
	const struct sim_op *op = w->op;

	if (op != NULL && op->done) {
		sim_log(net, "writer: %s %s", err_name(op->code), op->message);
		if (op->code == 0)
			d->acked = d->sent;
		else if (op->code == KV_EDATA)
			sim_break(net, "asking n%u: %s", op->node, op->message);
		else if (!run->solo && op->ended_us != op->began_us &&
			 (op->code == KV_EUNKNOWN ||
			  op->code == KV_EUNREACHABLE))
			w->frozen[w->document] = true;
		w->op = NULL;
		w->next_us = sim_now_us(net) + sim_draw(net, PAUSE_US);
	}
	if (w->op != NULL || w->next_us > sim_now_us(net))
		return false;
	if (d->acked != d->sent)
		send_whole(run);
	return d->acked == d->sent;
}

/* ---- a run ---- */

void sim_documents_begin(struct sim_run *run)
{
	struct sim_documents *d = sim_new(sizeof(*d));

	d->states = sim_new(sizeof(*d->states));
	d->states_cap = 1;
	run->documents = d;
	sim_archive_begin(run);
}

void sim_documents_step(struct sim_run *run)
{
	if (run->documents == NULL)
		return;
	if (complete_write(run->net, run))
		write_next(run);
	sim_search_step(run);
	if (run->masterless)
		return;
	sim_subscriber_step(run);
	sim_archive_step(run);
}

void sim_documents_finish(struct sim_run *run)
{
	if (run->documents == NULL)
		return;
	sim_await(run, complete_write, "a document was not written");
	sim_search_finish(run);
	if (run->masterless)
		return;
	sim_subscriber_finish(run);
	sim_archive_finish(run);
}

void sim_documents_end(struct sim_run *run)
{
	struct sim_documents *d = run->documents;

	if (d == NULL)
		return;
	sim_archive_end(run);
	for (unsigned i = 0; i < SIM_DOCUMENTS; i++)
		buf_release(&d->writer.values[i]);
	free(d->states);
	free(d);
}
