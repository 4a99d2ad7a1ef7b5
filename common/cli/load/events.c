/*
 * events.c - see events.h.
 */
#include "cli/load/events.h"

#include "client/client.h"
#include "proto/json/json.h"

#define FIRST_MEMBER "{\"at\":\""
#define CHANGE_MEMBER ",\"change\":\""

int events_recognise(struct source *s)
{
	struct slice line;
	size_t len;
	int r = text_need(&s->in, strlen(FIRST_MEMBER));

	if (r != 0 ||
	    !slice_has_prefix(text_unread(&s->in), slice_str(FIRST_MEMBER)))
		return r;
	r = text_find(&s->in, '\n', 0, RECORD_MAX, &len);
	if (r < 0)
		return r;
	line = slice_of(text_unread(&s->in).data, len);
	/* With a tab, it is a record of the default format. */
	return memchr(line.data, '\t', line.len) == NULL &&
	       memmem(line.data, line.len, CHANGE_MEMBER,
		      strlen(CHANGE_MEMBER)) != NULL;
}

static int take_item(struct source *s, const struct item *item, struct event *e)
{
	struct change *c = &e->change;
	char text[KEY_TEXT_MAX];
	int r;

	if (item->part)
		return err_set(
			KV_EDATA,
			"'%s' is a collection, whose elements a change stream "
			"does not have: follow a prefix without collections, "
			"or copy them with kv-get --dump or kv-backup",
			key_text(item->key, text));
	*c = (struct change){.kind = CHANGE_DELETE, .key = item->key};
	if (e->kind == KV_CHANGE_SET) {
		c->kind = CHANGE_SET;
		c->value = item->value;
		c->vector = item->vector;
		c->expires_ms = item->expires_ms;
	}
	if (c->key.len == 0)
		return err_set(KV_EDATA, "the key is empty");
	r = source_place_key(s, &c->key);
	s->records++;
	if (r == 0)
		r = client_check_key(c->key);
	return r != 0 ? r : client_check_value(c->value);
}

int events_next(struct source *s, struct event *out)
{
	struct slice line;
	struct reply reply;
	bool has_resumed = false;
	int r = source_filled_line(s, &line);

	if (r != 1)
		return r;
	r = json_change_parse(&s->arena, line, 0, &reply, &has_resumed);
	if (r == KV_EDATA && s->lines != s->line)
		return source_fail(s, r, "the input is truncated: %s",
				   err_text());
	*out = (struct event){
		.kind = reply.change,
		.position = reply.version,
		.has_resumed = has_resumed,
		.ends_commit = reply.cursor.len != 0,
	};
	if (r == 0 && out->kind != KV_CHANGE_NONE &&
	    out->kind != KV_CHANGE_RESET)
		r = take_item(s, reply.items, out);
	return r != 0 ? source_fail(s, r, "%s", err_text()) : 1;
}

bool events_need_input(const struct source *s)
{
	struct slice text = text_unread(&s->in);
	const char *object = memchr(text.data, '{', text.len);

	return object == NULL ||
	       memchr(object, '\n', text.len - (size_t)(object - text.data)) ==
		       NULL;
}
