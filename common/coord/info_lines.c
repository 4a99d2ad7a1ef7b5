/*
 * info_lines.c - see info_lines.h. A line has the length of its text only,
 * until all are there: the text may still move.
 */
#include "coord/info_lines.h"

#include "base/err.h"
#include "peer/members.h"

#include <stdarg.h>
#include <stdio.h>

#define TEXT_MAX (MEMBER_ADDRESS_MAX + 1u)

void info_add_since(struct info_lines *l, const char *name, size_t before)
{
	l->list[l->n++] = (struct info_line){
		.name = name,
		.text = slice_of(NULL, l->text.len - before),
	};
}

void info_add_text(struct info_lines *l, const char *name, const char *fmt, ...)
{
	size_t before = l->text.len;
	char text[TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	buf_append_str(&l->text, text);
	info_add_since(l, name, before);
}

void info_add_state(struct info_lines *l, enum health_state state)
{
	info_add_text(l, "state", "%s", health_text(state));
	info_add_text(l, "state_code", "%s", health_name(state));
}

void info_add_signed(struct info_lines *l, const char *name, int64_t value)
{
	info_add_text(l, name, "%lld", (long long)value);
	l->list[l->n - 1].is_number = true;
}

void info_add_number(struct info_lines *l, const char *name, uint64_t value)
{
	info_add_text(l, name, "%llu", (unsigned long long)value);
	l->list[l->n - 1].is_number = true;
}

void info_add_counter(struct info_lines *l, const char *name, uint64_t value)
{
	info_add_number(l, name, value);
	l->list[l->n - 1].counts = true;
}

void info_reply(struct info_lines *l, const struct request *req,
		const struct reply *reply, coord_reply_fn *fn, void *arg)
{
	struct reply longer = *reply;
	size_t at = 0;

	for (size_t i = 0; i < l->n; i++) {
		l->list[i].text.data = l->text.data + at;
		at += l->list[i].text.len;
	}
	for (size_t i = 0; i < reply->ninfo && l->n < INFO_LINES_MAX; i++)
		l->list[l->n++] = reply->info[i];
	longer.info = l->list;
	longer.ninfo = l->n;
	if (buf_failed(&l->text)) {
		longer.code = KV_ENOMEM;
		longer.message = "out of memory for the reply";
	}
	fn(arg, req, &longer);
	buf_release(&l->text);
}
