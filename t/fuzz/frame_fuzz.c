/*
 * frame_fuzz.c - frames of the core as another node may send them: a message,
 * the entries behind it, and in those the lists of members.
 *
 * What is taken for a message must hold together: as many entries as it says,
 * each within the frame, no more changes of members than there is room for.
 */
#include "coord/primary/primary_messages.h"
#include "items.h"
#include "raft/raft_wire.h"

#include <stdint.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void demand(bool condition)
{
	if (!condition)
		abort();
}

static void check_entry(const struct store_log_entry *entry, struct slice frame)
{
	struct slice value;

	demand(entry->items.data >= frame.data &&
	       entry->items.len <=
		       (size_t)(frame.data + frame.len - entry->items.data));
	if (store_log_entry_get(entry, slice_str(PRIMARY_MEMBERS_KEY), &value))
		demand(value.len <= entry->items.len);
}

static void check_members(const struct members *list)
{
	struct members again;
	struct buf bytes = {0};

	demand(list->n <= MEMBERS_MAX);
	members_encode(list, &bytes);
	demand(members_decode(&again, buf_slice(&bytes)) == 0 &&
	       again.n == list->n);
	buf_release(&bytes);
}

/* The items of the entries behind the message get their checksums. */
static void sum_entries(char *frame, size_t size)
{
	struct slice bytes = slice_of(frame + 1, size - 1);
	struct raft_message m;

	if (raft_wire_get(&bytes, &m) != 0)
		return;
	while (bytes.len > 16) {
		char *entry = frame + (bytes.data - frame);
		size_t len = get_le32(entry + 8);

		if (len > bytes.len - 16)
			break;
		(void)items_sum(entry + 16, len);
		bytes = slice_of(entry + 16 + len, bytes.len - 16 - len);
	}
}

static void try_frame(struct slice frame)
{
	static const struct store_log_stage nothing_staged;
	static struct messages m;

	if (!messages_parse(&m, frame, &nothing_staged))
		return;
	demand(m.nchanges <= RAFT_CHANGES_MAX);
	if (m.incoming.kind != RAFT_APPEND) {
		demand(m.nentries == 0);
		return;
	}
	demand(m.incoming.count == m.nentries &&
	       m.incoming.nchanges == m.nchanges);
	for (size_t i = 0; i < m.nentries; i++)
		check_entry(&m.entries[i], frame);
	for (unsigned i = 0; i < m.nchanges; i++)
		check_members(&m.changes[i].list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *frame = malloc(size);

	if (size == 0 || frame == NULL) {
		free(frame);
		return 0;
	}
	memcpy(frame, data, size);
	sum_entries(frame, size);
	try_frame(slice_of(frame, size));
	free(frame);
	return 0;
}
