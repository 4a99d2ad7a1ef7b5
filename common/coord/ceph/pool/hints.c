/*
 * hints.c - see hints.h. A message is a kind (1), a number (8) and a rest:
 *
 *	POSITION	the position
 *	NAMES		the sender's ID; names, each after its length (4)
 */
#include "coord/ceph/pool/hints.h"

#include "base/bytes.h"
#include "coord/ceph/pool/layout.h"

enum { POSITION = 'p', NAMES = 'n' };

#define HEADER 9u
#define NAMES_MAX ((size_t)64 << 10) /* bytes that are kept, each way */

void hints_init(struct hints *h, void (*wake)(void *arg), void *arg)
{
	*h = (struct hints){.wake = wake, .arg = arg, .id = layout_new_id()};
	pthread_mutex_init(&h->lock, NULL);
}

void hints_release(struct hints *h)
{
	buf_release(&h->said);
	buf_release(&h->heard);
	pthread_mutex_destroy(&h->lock);
}

static void wake(const struct hints *h)
{
	if (h->wake != NULL)
		h->wake(h->arg);
}

void hints_note_position(struct hints *h, uint64_t position)
{
	uint64_t known = h->position;

	while (known < position)
		if (atomic_compare_exchange_weak(&h->position, &known,
						 position))
			wake(h);
}

/* Whether so many bytes fit. If not, all names after the first `keep` bytes are
 * replaced by an empty one. */
static bool make_room(struct buf *names, size_t keep, size_t more)
{
	if (names->len + more <= NAMES_MAX)
		return true;
	names->len = keep;
	buf_append(names, "\0\0\0", 4);
	return false;
}

static void hear(void *arg, struct slice message)
{
	struct hints *h = arg;

	if (h->broadcast != NULL)
		broadcast_hear(h->broadcast, message);
	if (message.len < HEADER)
		return;
	if (message.data[0] == POSITION)
		hints_note_position(h, get_le64(message.data + 1));
	if (message.data[0] != NAMES || get_le64(message.data + 1) == h->id)
		return;
	pthread_mutex_lock(&h->lock);
	if (make_room(&h->heard, 0, message.len - HEADER))
		buf_append(&h->heard, message.data + HEADER,
			   message.len - HEADER);
	pthread_mutex_unlock(&h->lock);
	wake(h);
}

void hints_listen(struct hints *h, struct ceph *ceph)
{
	h->ceph = ceph;
	ceph_watch(ceph, LAYOUT_ROOT, hear, h);
}

void hints_send_position(struct ceph *ceph, uint64_t position)
{
	char message[HEADER] = {POSITION};

	put_le64(message + 1, position);
	ceph_notify(ceph, LAYOUT_ROOT, slice_of(message, HEADER));
}

void hints_add_name(struct hints *h, struct slice name)
{
	char header[HEADER] = {NAMES}, len[4];

	put_le64(header + 1, h->id);
	put_le32(len, (uint32_t)name.len);
	if (h->said.len == 0)
		buf_append(&h->said, header, HEADER);
	if (buf_failed(&h->said) ||
	    !make_room(&h->said, HEADER, sizeof(len) + name.len))
		return;
	buf_append(&h->said, len, sizeof(len));
	buf_append_slice(&h->said, name);
}

void hints_exchange(struct hints *h, void (*fn)(void *arg, struct slice name),
		    void *arg)
{
	struct buf heard;

	if (h->said.len != 0 && !buf_failed(&h->said))
		ceph_notify(h->ceph, LAYOUT_ROOT, buf_slice(&h->said));
	buf_clear(&h->said);
	pthread_mutex_lock(&h->lock);
	heard = h->heard;
	buf_init(&h->heard);
	pthread_mutex_unlock(&h->lock);
	for (size_t at = 0, len; heard.len - at >= 4; at += 4 + len) {
		len = get_le32(heard.data + at);
		if (len > heard.len - at - 4)
			break;
		fn(arg, slice_of(heard.data + at + 4, len));
	}
	buf_release(&heard);
}
