/*
 * fence.c - see fence.h.
 */
#include "coord/forward/fence.h"

#include "base/bytes.h"

#define FENCE_BYTES 17u

void fence_wrap(struct frame *f, const struct request_fence *fence,
		struct buf *body)
{
	char bytes[FENCE_BYTES] = {(char)f->forward.protocol};

	put_le64(bytes + 1, fence->sender);
	put_le32(bytes + 9, fence->term);
	put_le32(bytes + 13, fence->epoch);
	buf_append(body, bytes, sizeof(bytes));
	f->forward.protocol = FORWARD_FENCED;
}

struct request_fence fence_unwrap(struct frame *f)
{
	const char *bytes = f->body.data;

	if (f->forward.protocol != FORWARD_FENCED || f->body.len < FENCE_BYTES)
		return (struct request_fence){0};
	f->forward.protocol = (unsigned char)bytes[0];
	f->body = slice_of(bytes + FENCE_BYTES, f->body.len - FENCE_BYTES);
	return (struct request_fence){.sender = get_le64(bytes + 1),
				      .term = get_le32(bytes + 9),
				      .epoch = get_le32(bytes + 13)};
}

/* A new sender replaces the least recently used one. */
static struct fence_sender *find_sender(struct fences *fences, uint64_t id)
{
	struct fence_sender *oldest = fences->senders;

	for (size_t i = 0; i < FENCE_SENDERS; i++) {
		struct fence_sender *sender = &fences->senders[i];

		if (sender->id == id)
			return sender;
		if (sender->used < oldest->used)
			oldest = sender;
	}
	*oldest = (struct fence_sender){.id = id};
	return oldest;
}

bool fences_admit(struct fences *fences, const struct request_fence *fence,
		  uint64_t term)
{
	struct fence_sender *sender;

	if (fence->sender == 0)
		return true;
	if (fence->term != (uint32_t)term)
		return false;
	sender = find_sender(fences, fence->sender);
	if (fence->epoch < sender->epoch)
		return false;
	sender->epoch = fence->epoch;
	sender->used = ++fences->clock;
	return true;
}
