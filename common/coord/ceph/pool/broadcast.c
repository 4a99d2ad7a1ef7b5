/*
 * broadcast.c - see broadcast.h. A message is KIND (1), which no hint has, the
 * sender's ID (8), its number (8) and a batch.
 */
#include "coord/ceph/pool/broadcast.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "coord/ceph/pool/layout.h"

#define KIND 'm'
#define HEADER 17u

#define UNSENT_MAX ((size_t)1 << 20)
#define HEARD_MAX ((size_t)32 << 20)

/* A dead front end holds a message up for a second. Longer is an outage. */
#define BUSY_MAX_MS 3000u

void broadcast_init(struct broadcast *b, void (*wake)(void *arg), void *arg)
{
	*b = (struct broadcast){
		.wake = wake, .arg = arg, .id = layout_new_id()};
	pthread_mutex_init(&b->lock, NULL);
}

void broadcast_release(struct broadcast *b)
{
	buf_release(&b->unsent);
	buf_release(&b->heard);
	pthread_mutex_destroy(&b->lock);
}

bool broadcast_add(struct broadcast *b, struct slice batch)
{
	char header[HEADER] = {KIND};

	if (b->unsent.len >= UNSENT_MAX)
		return false;
	if (b->unsent.len == 0) {
		put_le64(header + 1, b->id);
		put_le64(header + 9, ++b->sent);
		buf_append(&b->unsent, header, HEADER);
		b->wake(b->arg);
	}
	buf_append_slice(&b->unsent, batch);
	return true;
}

void broadcast_send(struct broadcast *b, struct ceph *ceph)
{
	if (b->unsent.len == 0 && !buf_failed(&b->unsent))
		return;
	if (!ceph_notify_is_busy(ceph))
		b->busy_ms = 0;
	else if (b->busy_ms == 0)
		b->busy_ms = clock_monotonic_ms();
	if (b->busy_ms != 0 && clock_monotonic_ms() - b->busy_ms < BUSY_MAX_MS)
		return;
	if (b->busy_ms == 0 && !buf_failed(&b->unsent))
		ceph_notify(ceph, LAYOUT_ROOT, buf_slice(&b->unsent));
	if (b->unsent.len >= UNSENT_MAX)
		b->wake(b->arg);
	buf_release(&b->unsent);
}

void broadcast_hear(struct broadcast *b, struct slice message)
{
	char len[4];

	if (message.len < HEADER || message.data[0] != KIND ||
	    get_le64(message.data + 1) == b->id)
		return;
	put_le32(len, (uint32_t)message.len);
	pthread_mutex_lock(&b->lock);
	if (b->heard.len + message.len <= HEARD_MAX) {
		buf_append(&b->heard, len, sizeof(len));
		buf_append_slice(&b->heard, message);
	}
	pthread_mutex_unlock(&b->lock);
	b->wake(b->arg);
}

void broadcast_receive(struct broadcast *b, broadcast_fn *fn, void *arg)
{
	struct buf heard;

	pthread_mutex_lock(&b->lock);
	heard = b->heard;
	buf_init(&b->heard);
	pthread_mutex_unlock(&b->lock);
	for (size_t at = 0, len;
	     fn != NULL && !buf_failed(&heard) && at < heard.len;
	     at += 4 + len) {
		const char *message = heard.data + at + 4;

		len = get_le32(heard.data + at);
		fn(arg, get_le64(message + 1), get_le64(message + 9),
		   slice_of(message + HEADER, len - HEADER));
	}
	buf_release(&heard);
}
