/*
 * events.h - the events of single commands, for keyspace notifications, and the
 * setting notify-keyspace-events.
 *
 * Notifications are read from the log, whose items tell only that a key was set
 * or deleted. While the setting asks for more, a transaction also writes its
 * events, as the first items of its record. They are thus atomic, durable,
 * ordered and replicated with the changes. A subscriber reports them in place
 * of the record's other items; see resp_notify() in resp.h.
 *
 * The setting and the events are system keys; kv-store(5) has their format.
 */
#ifndef PROTO_RESP_EVENTS_H
#define PROTO_RESP_EVENTS_H

#include "proto/resp/command.h"

#define NOTIFY_PREFIX KEY_SYSTEM_PREFIX "notify:"
#define NOTIFY_SETTING_KEY NOTIFY_PREFIX "classes"

/* In the order of Redis's letters, "g$lshzxetdnKE". The numbers are stored. */
enum event_class {
	EVENT_GENERIC,
	EVENT_STRING,
	EVENT_LIST,
	EVENT_SET,
	EVENT_HASH,
	EVENT_ZSET,
	EVENT_EXPIRED,
	EVENT_EVICTED,
	EVENT_STREAM,
	EVENT_MODULE,
	EVENT_NEW,
	EVENT_KEYSPACE, /* these two select channels */
	EVENT_KEYEVENT,
	EVENT_CLASSES
};

/* A setting has a bit for each class. */
#define CLASS_BIT(class) (1u << (class))
#define CLASSES_ALL (CLASS_BIT(EVENT_NEW) - 1) /* "A" */
#define CLASSES_CHANNELS (CLASS_BIT(EVENT_KEYSPACE) | CLASS_BIT(EVENT_KEYEVENT))
#define CLASSES_DEFAULT (CLASSES_ALL | CLASSES_CHANNELS)
#define CLASSES_COLLECTIONS                              \
	(CLASS_BIT(EVENT_LIST) | CLASS_BIT(EVENT_SET) |  \
	 CLASS_BIT(EVENT_HASH) | CLASS_BIT(EVENT_ZSET) | \
	 CLASS_BIT(EVENT_STREAM))

/* False if a letter is unknown; *classes has the others. */
bool classes_parse(struct slice letters, unsigned *classes);
const char *classes_text(unsigned classes, char text[EVENT_CLASSES + 1]);

/* False: none is stored or it is damaged, and *classes is the default; or
 * txn.failed. */
bool notify_setting_get(struct txn *t, unsigned *classes);

/* NULL removes it. It applies from the next transaction on. */
bool notify_setting_set(struct call *c, const unsigned *classes);

/* ---- recording ---- */

/* Before a transaction that may write: sets call.events if the setting asks for
 * them. False: the call has failed or paused. */
bool events_begin(struct call *c);

/* After it: adds the events to its changes. */
void events_end(struct call *c);

/* For the functions below. */
void events_add(struct call *c, enum event_class class, const char *name,
		struct slice key);
bool events_key_exists(struct call *c, struct slice key);
bool events_want_new(const struct events *events);

/* Reports a change that has succeeded. The name and the key must last until the
 * transaction ends. */
static inline void call_event(struct call *c, enum event_class class,
			      const char *name, struct slice key)
{
	if (c->events != NULL)
		events_add(c, class, name, key);
}

static inline void call_deleted(struct call *c, struct slice key)
{
	call_event(c, EVENT_GENERIC, "del", key);
}

/* Before a write: whether it replaces the key, if events are recorded. */
static inline bool call_key_existed(struct call *c, struct slice key)
{
	return c->events != NULL && events_key_exists(c, key);
}

/* Before a write: whether call_created() is due after it. */
static inline bool call_creates(struct call *c, struct slice key)
{
	return c->events != NULL && events_want_new(c->events) &&
	       !events_key_exists(c, key);
}

static inline void call_created(struct call *c, struct slice key)
{
	call_event(c, EVENT_NEW, "new", key);
}

/* Every write to a string is reported as `set`, even where Redis has only
 * another event: programs written against earlier releases rely on that. */
static inline void call_string_written(struct call *c, struct slice key)
{
	call_event(c, EVENT_STRING, "set", key);
}

/* The transaction is to be reported by its changed keys alone. */
void call_drop_events(struct call *c);

/* ---- reading ---- */

struct event {
	enum event_class class;
	struct slice name, key;
};

/* Takes the first event off an item's value; false: there is none. */
bool event_next(struct slice *value, struct event *e);

#endif
