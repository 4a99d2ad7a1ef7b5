/*
 * events.h - how commands report keyspace events; see proto/resp/notify.h.
 */
#ifndef PROTO_RESP_EVENTS_H
#define PROTO_RESP_EVENTS_H

#include "proto/resp/command.h"
#include "proto/resp/notify.h"

/* Reports a change that has succeeded. The name and the key must last until the
 * transaction ends. */
static inline void call_event(struct call *c, enum event_class class,
			      const char *name, struct slice key)
{
	if (c->events != NULL)
		call_done(c, events_add(c->events, c->txn, class, name, key));
}

static inline void call_deleted(struct call *c, struct slice key)
{
	call_event(c, EVENT_GENERIC, "del", key);
}

/* Before a write: whether it replaces the key, if events are recorded. */
static inline bool call_key_existed(struct call *c, struct slice key)
{
	return c->events != NULL && events_key_exists(c->txn, key);
}

/* Before a write: whether call_created() is due after it. */
static inline bool call_creates(struct call *c, struct slice key)
{
	return c->events != NULL && c->events->classes & CLASS_BIT(EVENT_NEW) &&
	       !events_key_exists(c->txn, key);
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

static inline bool call_set_string(struct call *c, struct slice key,
				   struct slice value, uint64_t expires_ms)
{
	bool creates = call_creates(c, key);

	if (!call_set(c, key, value, expires_ms))
		return false;
	if (creates)
		call_created(c, key);
	call_string_written(c, key);
	return true;
}

/* Reports a change to a part of the value of the first key. */
static inline void call_string_edited(struct call *c, bool created,
				      const char *event)
{
	if (created)
		call_created(c, c->argv[1]);
	call_event(c, EVENT_STRING, event, c->argv[1]);
	call_string_written(c, c->argv[1]);
}

#endif
