/*
 * frame.c - see frame.h.
 */
#include "peer/frame.h"

#include "base/bytes.h"

#include <stdcountof.h>

/* Bytes of each number, and whether there is a body. */
static const struct form {
	unsigned char widths[FRAME_NUMBERS + 1]; /* ended by 0 */
	bool known, body;
} forms[] = {
	[FRAME_RAFT] = {{0}, true, true},
	[FRAME_FETCH] = {{8, 8, 4}, true, false},
	[FRAME_CHUNK] = {{8, 4, 1, 8, 8}, true, true},
	[FRAME_FORWARD] = {{8, 1}, true, true},
	[FRAME_FORWARDED] = {{8, 4}, true, true},
	[FRAME_FORGOT] = {{8, 8, 8}, true, false},
	[FRAME_CLOCK] = {{8, 8}, true, false},
	[FRAME_TIME] = {{8, 8}, true, false},
	[FRAME_LACK] = {{8, 8, 8}, true, true},
	[FRAME_WHOLE] = {{8, 8}, true, true},
	[FRAME_REPAIR] = {{8, 8}, true, false},
	[FRAME_QUORUM] = {{8, 8, 8}, true, true},
	[FRAME_PIECE] = {{8, 8, 4, 4}, true, true},
	[FRAME_PIECE_ACK] = {{8, 4, 4}, true, false},
	[FRAME_READERS] = {{0}, true, false},
	[FRAME_TICKET] = {{8}, true, false},
	[FRAME_PUBLISH] = {{8, 8}, true, true},
	[FRAME_SENTINEL] = {{0}, true, false},
	[FRAME_PROTOCOL] = {{2}, true, false},
	[FRAME_HEALTH] = {{8}, true, true},
	[FRAME_PROBE] = {{1, 8}, true, false},
	[FRAME_ECHO] = {{1, 8, 1}, true, false},
	[FRAME_SENTINEL_PORT] = {{8, 2}, true, false},
	[FRAME_SURVIVOR] = {{8, 8, 8}, true, false},
	[FRAME_CRAMPED] = {{8, 8, 8}, true, false},
	[FRAME_HELLO] = {{0}, true, true},
	[FRAME_PROOF] = {{0}, true, true},
	[FRAME_REFUSAL] = {{4}, true, true},
};

struct slice frame_head(const struct frame *f, char room[FRAME_HEAD_MAX])
{
	const unsigned char *width = forms[f->kind].widths;
	size_t len = 1;
	char number[8];

	room[0] = (char)f->kind;
	for (unsigned i = 0; width[i] != 0; i++) {
		put_le64(number, f->numbers[i]);
		memcpy(room + len, number, width[i]);
		len += width[i];
	}
	return slice_of(room, len);
}

bool frame_read(struct slice bytes, struct frame *f)
{
	size_t kind = bytes.len != 0 ? (unsigned char)bytes.data[0] : 0, at = 1;
	const struct form *form;

	if (kind >= countof(forms) || !forms[kind].known)
		return false;
	form = &forms[kind];
	f->kind = (enum frame_kind)kind;
	for (unsigned i = 0; form->widths[i] != 0; i++) {
		char number[8] = {0};

		if (bytes.len - at < form->widths[i])
			return false;
		memcpy(number, bytes.data + at, form->widths[i]);
		f->numbers[i] = get_le64(number);
		at += form->widths[i];
	}
	f->body = slice_of(bytes.data + at, bytes.len - at);
	return form->body || f->body.len == 0;
}

#define RIGHTS_HEAD 3u

void frame_put_rights(struct buf *out, unsigned protocol, struct slice text)
{
	char head[RIGHTS_HEAD] = {(char)protocol};

	put_le16(head + 1, (uint16_t)text.len);
	buf_append(out, head, sizeof(head));
	buf_append_slice(out, text);
}

bool frame_take_rights(struct slice *bytes, uint64_t *protocol,
		       struct slice *text)
{
	size_t len = bytes->len >= RIGHTS_HEAD ? get_le16(bytes->data + 1) : 0;

	if (bytes->len < RIGHTS_HEAD + len)
		return false;
	*protocol = (unsigned char)bytes->data[0];
	*text = slice_of(bytes->data + RIGHTS_HEAD, len);
	bytes->data += RIGHTS_HEAD + len;
	bytes->len -= RIGHTS_HEAD + len;
	return true;
}
