/*
 * notify.h - the stored events of single commands, for keyspace notifications,
 * and the setting notify-keyspace-events.
 *
 * Notifications are read from the log, whose items tell only that a key was set
 * or deleted. While the setting asks for more, a transaction also writes its
 * events, as the first items of its record. They are thus atomic, durable,
 * ordered and replicated with the changes. A subscriber reports them in place
 * of the record's other items; see resp_notify() in proto/resp/resp.h.
 *
 * The setting and the events are system keys; kv-store(5) has their format.
 */
#ifndef PROTO_NOTIFY_H
#define PROTO_NOTIFY_H

#include "txn/txn.h"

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
int notify_setting_set(struct txn *t, const unsigned *classes);

/* Adds FLUSH_KEY to the changes, if possible as the first. */
int notify_flush(struct txn *t);

/* The name of one that only keeps the default event from being reported. */
#define EVENT_SILENT ""

struct event {
	enum event_class class;
	struct slice name, key;
};

/* The events of a transaction, in its memory. */
struct events {
	unsigned classes;
	bool dropped; /* it is reported by its changed keys alone */
	size_t count, bytes;
	struct recorded *first, **end;
};

/* Sets *events if the setting `classes` needs recorded events. */
int events_begin(struct events **events, struct txn *t, unsigned classes);
int events_add(struct events *events, struct txn *t, enum event_class class,
	       const char *name, struct slice key);
/* Adds the events to the transaction's changes. */
int events_end(const struct events *events, struct txn *t);

bool events_key_exists(struct txn *t, struct slice key);

/* Takes the first event off an item's value; false: there is none. */
bool event_next(struct slice *value, struct event *e);

#endif
