/*
 * sim_salvage.c - salvage after a single damage.
 *
 * A document that has no item in a damaged record must be kept. Any other is
 * kept too, or the report names it, or says that it cannot name all losses.
 */
#include "check/sim/sim_documents.h"

#include "check/sim/sim_impl.h"
#include "exec/exec.h"
#include "salvage/salvage.h"
#include "txn/typed.h"

#define TO_DIR "/salvaged"

struct sim_losses {
	struct sim_run *run;
	bool struck[SIM_DOCUMENTS], named[SIM_DOCUMENTS];
};

static void note_item(void *arg, struct slice key)
{
	struct sim_losses *l = arg;

	if (slice_has_prefix(key, slice_str(SIM_DOCUMENT_PREFIX)))
		l->struck[sim_document_of(l->run, key)] = true;
	for (unsigned i = 0; i < SIM_CHUNKED && key_is_subkey(key); i++)
		l->struck[i] = true;
}

static void note_line(void *arg, const char *line)
{
	const char *key = strstr(line, SIM_DOCUMENT_PREFIX);
	struct sim_losses *l = arg;

	sim_log(l->run->net, "salvage: %s", line);
	if (key != NULL)
		l->named[sim_document_of(
			l->run, slice_of(key, sizeof(SIM_DOCUMENT_PREFIX)))] =
			true;
}

static int read_copy(struct sim_run *run, struct fs *fs, struct sim_copy *copy)
{
	const struct store_options options = {.fs = fs,
					      .role = STORE_INSPECTOR};
	const struct request scan = {
		.op = OP_SCAN, .range.prefix = slice_str(SIM_DOCUMENT_PREFIX)};
	struct reply reply;
	struct store *s;
	int r = store_open(&s, TO_DIR, &options);

	if (r != 0)
		return r;
	store_execute(s, &scan, &reply);
	for (size_t i = 0; i < reply.nitems; i++)
		copy->hashes[sim_document_of(run, reply.items[i].key)] =
			sim_hash(reply.items[i].value);
	r = store_close(s);
	return reply.code != 0 ? reply.code : r;
}

void sim_salvage(struct sim_run *run, unsigned node)
{
	const struct sim_documents *d = run->documents;
	struct simfs *disk = simfs_copy(sim_disk(run->net, node), NULL);
	struct store_salvage_report report = {0};
	struct sim_losses l = {.run = run};
	struct sim_copy copy = {0};

	if (disk == NULL)
		abort();
	simfs_limit(disk, 0);
	sim_log(run->net, "a copy of n%u's disk is damaged and salvaged", node);
	sim_damage_once(run, disk, SIM_LOG_FILE, note_item, &l);
	if (store_salvage(SIM_DIR, TO_DIR, simfs_fs(disk), note_line, &l,
			  &report) != 0 ||
	    read_copy(run, simfs_fs(disk), &copy) != 0)
		sim_break(run->net, "salvage failed: %s", err_text());
	simfs_free(disk);
	for (unsigned i = 0; i < SIM_DOCUMENTS; i++)
		if (copy.hashes[i] != d->states[d->acked].documents[i].hash &&
		    copy.hashes[i] != d->states[d->sent].documents[i].hash &&
		    !(l.struck[i] && (l.named[i] || report.unnamed)))
			sim_break(run->net, "salvage lost a write to %s%c %s",
				  SIM_DOCUMENT_PREFIX, 'a' + i,
				  l.struck[i] ? "without reporting it"
					      : "that was not damaged");
}
