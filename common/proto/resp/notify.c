/*
 * notify.c - see notify.h.
 */
#include "proto/resp/notify.h"

#include "base/bytes.h"

#include <stdio.h>

/* A subscriber turns a whole item into messages at once, so an item has few
 * events. The last items that were written stay in the store. */
#define ITEM_EVENTS 64u
#define ITEM_BYTES 4096u /* its last event may exceed this */
#define ITEM_KEY_MAX (sizeof(NOTIFY_PREFIX) + 10)

/* Of one transaction. */
#define EVENTS_MAX 65536u
#define EVENT_BYTES_MAX ((size_t)4 << 20)

/* Class (1), length of the name (1) and of the key (4). */
#define EVENT_HEAD 6u

/* ---- the setting ---- */

static const char class_letters[EVENT_CLASSES + 1] = "g$lshzxetdnKE";

bool classes_parse(struct slice letters, unsigned *classes)
{
	bool valid = true;

	*classes = 0;
	for (size_t i = 0; i < letters.len; i++) {
		const char *at =
			memchr(class_letters, letters.data[i], EVENT_CLASSES);

		if (at != NULL)
			*classes |= CLASS_BIT(at - class_letters);
		else if (letters.data[i] == 'A')
			*classes |= CLASSES_ALL;
		else
			valid = false;
	}
	return valid;
}

const char *classes_text(unsigned classes, char text[EVENT_CLASSES + 1])
{
	char *to = text;

	if ((classes & CLASSES_ALL) == CLASSES_ALL) {
		*to++ = 'A';
		classes &= ~CLASSES_ALL;
	}
	for (unsigned i = 0; i < EVENT_CLASSES; i++)
		if (classes & CLASS_BIT(i))
			*to++ = class_letters[i];
	*to = '\0';
	return text;
}

/* A lookup for notifications needs no right, and damage must not fail the write
 * that it is made for. */
static bool look_up(struct txn *t, struct slice key, struct item *item)
{
	struct txn_access before;
	bool found;

	*item = (struct item){0};
	if (t->failed != 0)
		return false;
	before = txn_unrestrict(t, key_is_system(key));
	found = txn_get_any(t, key, item);
	txn_restrict(t, before);
	if (t->failed != KV_EDAMAGED)
		return found;
	t->failed = 0;
	item->damaged = true;
	return true;
}

bool notify_setting_get(struct txn *t, unsigned *classes)
{
	struct item item;

	*classes = CLASSES_DEFAULT;
	if (!look_up(t, slice_str(NOTIFY_SETTING_KEY), &item) || item.damaged)
		return false;
	(void)classes_parse(item.value, classes);
	return true;
}

int notify_setting_set(struct txn *t, const unsigned *classes)
{
	struct change change = {.key = slice_str(NOTIFY_SETTING_KEY),
				.kind = CHANGE_DELETE};
	char text[EVENT_CLASSES + 1];
	struct txn_access before;
	int r;

	if (classes != NULL) {
		change.kind = CHANGE_SET;
		change.value =
			txn_copy(t, slice_str(classes_text(*classes, text)));
	}
	before = txn_unrestrict(t, true);
	r = txn_change(t, &change, 1);
	txn_restrict(t, before);
	return r;
}

/* ---- recording ---- */

int notify_flush(struct txn *t)
{
	const struct change mark = {.key = slice_str(FLUSH_KEY),
				    .kind = CHANGE_DELETE};
	const struct range no_client_keys = {.prefix = mark.key};

	for (size_t i = 0; i < t->writes.n; i++)
		if (slice_eq(t->writes.list[i].key, mark.key))
			return 0;
	if (t->clears) /* prefix tombstones must come first */
		return write_set_put(&t->writes, &mark);
	return write_set_replace_range(&t->writes, &no_client_keys, &mark, 1);
}

struct recorded {
	struct recorded *next;
	struct event event;
};

/* Expiry is no command, and shows in the log by itself. */
static bool needs_commands(unsigned classes)
{
	const unsigned others = CLASS_BIT(EVENT_EXPIRED) |
				CLASS_BIT(EVENT_EVICTED) |
				CLASS_BIT(EVENT_MODULE) | CLASSES_CHANNELS;

	return classes & CLASSES_CHANNELS && classes & ~others;
}

int events_begin(struct events **events, struct txn *t, unsigned classes)
{
	if (!needs_commands(classes))
		return 0;
	*events = txn_alloc(t, sizeof(**events));
	if (*events == NULL)
		return txn_no_memory();
	**events =
		(struct events){.classes = classes, .end = &(*events)->first};
	return 0;
}

static size_t event_size(const struct event *e)
{
	return EVENT_HEAD + e->name.len + e->key.len;
}

int events_add(struct events *events, struct txn *t, enum event_class class,
	       const char *name, struct slice key)
{
	const struct event e = {class, slice_str(name), key};
	struct recorded *r;

	/* One event is enough to stand in for the record's other items. */
	if (!(events->classes & CLASS_BIT(class)) &&
	    (class == EVENT_NEW || events->count != 0))
		return 0;
	events->bytes += event_size(&e);
	if (++events->count > EVENTS_MAX || events->bytes > EVENT_BYTES_MAX)
		events->dropped = true;
	r = events->dropped ? NULL : txn_alloc(t, sizeof(*r));
	if (r == NULL)
		return events->dropped ? 0 : txn_no_memory();
	*r = (struct recorded){.event = e};
	*events->end = r;
	events->end = &r->next;
	return 0;
}

bool events_key_exists(struct txn *t, struct slice key)
{
	struct item item;

	return !key_is_system(key) && look_up(t, key, &item);
}

/* Encodes as many events from *next on as one item takes. */
static struct slice encode(char *room, const struct recorded **next)
{
	char *at = room;

	for (unsigned n = 0;
	     *next != NULL && n < ITEM_EVENTS && at - room < ITEM_BYTES; n++) {
		const struct event *e = &(*next)->event;

		at[0] = (char)e->class;
		at[1] = (char)e->name.len;
		put_le32(at + 2, (uint32_t)e->key.len);
		at = mempcpy(at + EVENT_HEAD, e->name.data, e->name.len);
		at = mempcpy(at, e->key.data, e->key.len);
		*next = (*next)->next;
	}
	return slice_of(room, (size_t)(at - room));
}

int events_end(const struct events *events, struct txn *t)
{
	const struct range no_client_keys = {.prefix =
						     slice_str(NOTIFY_PREFIX)};
	const struct recorded *next = events->first;
	size_t max =
		events->count / ITEM_EVENTS + events->bytes / ITEM_BYTES + 1;
	struct change *items;
	unsigned n = 0;
	char *room;

	if (next == NULL || events->dropped)
		return 0;
	items = txn_alloc(t, max * sizeof(*items));
	room = txn_alloc(t, max * ITEM_KEY_MAX + events->bytes);
	if (items == NULL || room == NULL)
		return txn_no_memory();
	for (; next != NULL; n++) {
		int len = snprintf(room, ITEM_KEY_MAX, NOTIFY_PREFIX "%u", n);

		items[n] = (struct change){
			.key = slice_of(room, (size_t)len),
			.value = encode(room + len, &next),
			.kind = CHANGE_SET,
		};
		room += change_bytes(&items[n]);
	}
	return write_set_replace_range(&t->writes, &no_client_keys, items, n);
}

/* ---- reading ---- */

bool event_next(struct slice *value, struct event *e)
{
	const unsigned char *head = (const unsigned char *)value->data;

	if (value->len < EVENT_HEAD || head[0] >= EVENT_CLASSES)
		return false;
	e->class = (enum event_class)head[0];
	e->name = slice_of(value->data + EVENT_HEAD, head[1]);
	e->key.len = get_le32(value->data + 2);
	if (event_size(e) > value->len)
		return false;
	e->key.data = e->name.data + e->name.len;
	*value = slice_of(value->data + event_size(e),
			  value->len - event_size(e));
	return true;
}
