/*
 * buf.c - see buf.h. Capacity doubles, so that n appends cost O(n) copies.
 */
#include "base/buf.h"

#include "base/memory_budget.h"

#include <assert.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

#define BUF_MIN_CAP 64

void buf_init_headroom(struct buf *b, uint32_t headroom)
{
	buf_init(b);
	b->data = malloc((size_t)headroom + BUF_MIN_CAP);
	b->failed = b->data == NULL;
	if (b->failed)
		return;
	b->data += headroom;
	b->cap = BUF_MIN_CAP;
	b->headroom = headroom;
}

void buf_release(struct buf *b)
{
	if (b->cap >= LAZY_FREE_MIN)
		lazy_free_large(b->data - b->headroom, b->cap, false);
	else if (b->data != NULL)
		free(b->data - b->headroom);
	buf_init(b);
}

void buf_clear(struct buf *b)
{
	b->len = 0;
	b->failed = false;
}

void buf_trim(struct buf *b, size_t keep)
{
	if (b->len == 0 && b->cap > keep)
		buf_release(b);
}

char *buf_grow(struct buf *b, size_t more)
{
	size_t want, cap;
	char *data;

	if (b->failed)
		return NULL;
	if (ckd_add(&want, b->len, more))
		goto fail;
	cap = b->cap ? b->cap : BUF_MIN_CAP;
	while (cap < want)
		if (ckd_mul(&cap, cap, 2))
			goto fail;
	if (ckd_add(&want, cap, b->headroom))
		goto fail;
	data = realloc(b->data != NULL ? b->data - b->headroom : NULL, want);
	if (data == NULL)
		goto fail;
	b->data = data + b->headroom;
	b->cap = cap;
	return b->data + b->len;
fail:
	b->failed = true;
	return NULL;
}

void buf_append_buf(struct buf *b, struct buf *from)
{
	struct buf head = *b;

	assert(b != from);
	b->failed |= from->failed;
	if (b->failed || head.len > from->headroom) {
		buf_append_slice(b, buf_slice(from));
		return;
	}
	*b = *from;
	if (head.len != 0)
		b->data = memcpy(b->data - head.len, head.data, head.len);
	b->len += head.len;
	b->cap += head.len;
	b->headroom -= (uint32_t)head.len;
	*from = head;
	from->len = 0;
}

void buf_append_str(struct buf *b, const char *s)
{
	buf_append(b, s, strlen(s));
}

struct slice u64_digits(uint64_t v, char room[DIGITS_MAX])
{
	size_t at = DIGITS_MAX;

	do {
		room[--at] = (char)('0' + v % 10);
		v /= 10;
	} while (v != 0);
	return slice_of(room + at, DIGITS_MAX - at);
}

void buf_append_u64(struct buf *b, uint64_t v)
{
	char room[DIGITS_MAX];

	buf_append_slice(b, u64_digits(v, room));
}

void buf_printf(struct buf *b, const char *fmt, ...)
{
	va_list ap;
	char *p;
	int n;

	va_start(ap, fmt);
	n = vsnprintf(NULL, 0, fmt, ap);
	va_end(ap);
	if (n < 0) {
		b->failed = true;
		return;
	}
	p = buf_reserve(b, (size_t)n + 1);
	if (p == NULL)
		return;
	va_start(ap, fmt);
	vsnprintf(p, (size_t)n + 1, fmt, ap);
	va_end(ap);
	b->len += (size_t)n;
}

void buf_consume(struct buf *b, size_t n)
{
	b->len -= n;
	if (n != 0 && b->len != 0)
		memmove(b->data, b->data + n, b->len);
}
