/*
 * tracking.c - see tracking.h.
 */
#include "serve/session/tracking.h"

#include "proto/resp/resp_write.h"
#include "proto/resp/tracking.h"
#include "serve/loop/threads.h"
#include "serve/loop/tracked_keys.h"
#include "serve/node/key_changes.h"
#include "serve/session/blocked.h"
#include "txn/database.h"
#include "txn/rights.h"

#include <stdlib.h>
#include <sys/param.h>

#define TABLE_MAX ((size_t)64 << 20) /* bytes, of all loops together */
#define EVICTED_KEYS 64u	     /* at a time */
/* A client gets a flush in place of more unsent bytes than this. */
#define UNSENT_MAX ((size_t)64 << 10)
/* Keys that are noted for one request, or freed in one iteration. */
#define KEYS_AT_ONCE 10000u
#define OWN_WRITES_MAX 1024u

/* The coordinator's ticks wake the loop for these. */
#define CHECK_MS 50u
#define BLIND_MS 1000u

#define INVALIDATE ">2\r\n$10\r\ninvalidate\r\n"
#define FLUSH INVALIDATE "_\r\n"

/* Those of one client. */
struct client_cache {
	struct key_holder holder;
	struct tracker *tracker;
	struct session *session; /* NULL: only its keys are left */
	const struct resp_tracking *wants;
	const struct rights *rights; /* as last seen; only compared */
	TAILQ_ENTRY(client_cache) link, due_link;
	bool broadcasts, is_due;
	bool is_filled; /* it has read something since its last flush */
	bool flushes, has_flushed_ahead;
	struct buf unsent; /* invalidations */
	struct buf own; /* for NOLOOP: the versions of its writes, in order */
	size_t noted;	/* keys of the current request */
};

TAILQ_HEAD(cache_list, client_cache);

struct tracker {
	struct key_changes changes;
	struct tracked_keys table;
	struct cache_list clients; /* those that broadcast come first */
	struct cache_list due, ended;
	uint64_t last_id, users_reading;
	uint64_t reached, checked_ms; /* at the last step */
	uint64_t flushed_ms;	      /* when step() last flushed all clients */
};

static const struct rights *rights_of(const struct client_cache *c)
{
	return users_rights(c->session->hub->users, &c->session->login);
}

/* ---- sending ---- */

static void set_due(struct client_cache *c, bool is_due)
{
	if (is_due && !c->is_due)
		TAILQ_INSERT_TAIL(&c->tracker->due, c, due_link);
	else if (!is_due && c->is_due)
		TAILQ_REMOVE(&c->tracker->due, c, due_link);
	c->is_due = is_due;
}

static void flush(struct client_cache *c)
{
	if (!c->is_filled && !c->broadcasts)
		return;
	c->flushes = true;
	set_due(c, true);
}

static void flush_all(struct tracker *t)
{
	struct client_cache *c;

	TAILQ_FOREACH (c, &t->clients, link)
		flush(c);
}

/* A user who may only write a key can still cache whether it exists. */
static void invalidate(struct client_cache *c, struct slice key)
{
	const struct rights *rights;

	if (c->session == NULL || c->flushes)
		return;
	rights = rights_of(c);
	if (key.len == 0 ||
	    (rights != NULL && !rights_allow(rights, RIGHT_READ, key))) {
		if (!c->broadcasts)
			flush(c);
		return;
	}
	(void)key_database(key, &key);
	buf_append_str(&c->unsent, INVALIDATE "*1\r\n");
	resp_bulk(&c->unsent, key);
	set_due(c, true);
	if (c->unsent.len > UNSENT_MAX || buf_failed(&c->unsent)) {
		buf_release(&c->unsent);
		c->is_filled = true;
		flush(c);
	}
}

/* Nothing waits behind a blocked command. A flush goes both before and after
 * the replies that are owed, since a node without a leader holds those up. */
static void deliver(struct client_cache *c)
{
	struct session *s = c->session;
	const struct reply_queue *owed = &s->pipeline.queue;
	bool blocks = s->pipeline.stall == STALL_BLOCK;
	struct buf *out = blocks ? &s->transport.out : &s->hub->buffers.scratch;

	if (transport_unsent(&s->transport) >= UNSENT_MAX)
		return;
	if (c->flushes && owed->count != 0 && !c->has_flushed_ahead) {
		c->has_flushed_ahead = true;
		buf_append_str(&s->transport.out, FLUSH);
		session_enlist(s, SESSIONS_DIRTY);
	}
	if (owed->bytes >= SESSION_HELD_MAX ||
	    owed->count >= SESSION_SLOTS_MAX ||
	    (blocks && (owed->count != 1 || !blocked_is_waiting(s))))
		return;
	buf_append_slice(out, buf_slice(&c->unsent));
	buf_append_str(out, c->flushes ? FLUSH : "");
	c->is_filled &= !c->flushes;
	c->flushes = c->has_flushed_ahead = false;
	buf_release(&c->unsent);
	set_due(c, false);
	session_enlist(s, SESSIONS_DIRTY);
	if (!blocks)
		session_push(s);
}

/* ---- changes ---- */

static bool is_own(struct client_cache *c, const struct reply *change)
{
	const uint64_t *versions = (const void *)c->own.data;
	size_t n = c->own.len / sizeof(*versions), older = 0;
	bool found;

	while (older < n && versions[older] < change->version)
		older++;
	found = older < n && versions[older] == change->version;
	if (older != 0)
		buf_consume(&c->own, older * sizeof(*versions));
	return found && change->change != KV_CHANGE_EXPIRE;
}

/* With NOLOOP the writer caches what it wrote, so its key stays tracked. */
static size_t tell_holders(struct tracker *t, struct slice key,
			   const struct reply *change)
{
	struct client_cache *writer = NULL;
	struct tracked_key *k;
	size_t n = 0;

	for (; (k = tracked_find(&t->table, key)) != NULL; n++) {
		struct client_cache *c = (struct client_cache *)k->holder;

		if (writer == NULL && is_own(c, change))
			writer = c;
		else
			invalidate(c, key);
		tracked_remove(&t->table, k);
	}
	if (writer != NULL && !tracked_add(&t->table, &writer->holder, key))
		invalidate(writer, key);
	return n;
}

static size_t on_change(void *arg, const struct reply *change)
{
	struct slice key = change->items->key, name;
	struct tracker *t = arg;
	size_t work = tell_holders(t, key, change);

	work += tell_holders(t, slice_str(""), change);
	(void)key_database(key, &name);
	for (struct client_cache *c = TAILQ_FIRST(&t->clients);
	     c != NULL && c->broadcasts; c = TAILQ_NEXT(c, link)) {
		if (tracking_has_prefix(c->wants, name) && !is_own(c, change))
			invalidate(c, key);
		work += 1 + c->wants->prefixes.len / 64;
	}
	return work != 0 ? work + sizeof(INVALIDATE) + key.len : 0;
}

static bool needs_step(const struct hub *hub)
{
	const struct tracker *t = hub->tracker;

	return t->changes.is_due || t->reached != hub_reached(hub).after ||
	       t->changes.follow.version < t->changes.goal ||
	       uv_now(hub->loop) >= t->checked_ms + CHECK_MS;
}

/* A BCAST client may fill its cache through other connections at any time. */
static void disconnect_broadcasts(struct tracker *t)
{
	for (struct client_cache *c = TAILQ_FIRST(&t->clients);
	     c != NULL && c->broadcasts; c = TAILQ_NEXT(c, link))
		session_doom(c->session);
}

static int step(struct hub *hub)
{
	struct tracker *t = hub->tracker;
	bool was_current = t->changes.state == CHANGES_CURRENT;
	int r = key_changes_step(&t->changes, UNSENT_MAX / 2);
	bool is_current = t->changes.state == CHANGES_CURRENT;
	uint64_t now = uv_now(hub->loop);

	t->reached = hub_reached(hub).after;
	t->checked_ms = now;
	/* Over Ceph, the stream reports expiry only at garbage collection. */
	if (is_current != was_current ||
	    (t->changes.source != NULL && now >= t->flushed_ms + BLIND_MS)) {
		flush_all(t);
		t->changes.is_due = true; /* it may have to be reopened */
		t->flushed_ms = now;
	} else if (!is_current && now >= t->flushed_ms + BLIND_MS) {
		disconnect_broadcasts(t);
	}
	return r;
}

/* ---- requests ---- */

/* The client with the most keys loses its oldest ones. */
static void evict(struct tracker *t)
{
	struct client_cache *most = TAILQ_FIRST(&t->clients), *c;
	struct tracked_key *k;

	TAILQ_FOREACH (c, &t->clients, link)
		most = c->holder.bytes > most->holder.bytes ? c : most;
	TAILQ_FOREACH (c, &t->ended, link)
		most = c->holder.bytes != 0 ? c : most;
	for (unsigned n = 0;
	     n < EVICTED_KEYS && (k = TAILQ_FIRST(&most->holder.keys)) != NULL;
	     n++) {
		invalidate(most, k->key);
		tracked_remove(&t->table, k);
	}
}

static void note_key(void *arg, struct slice key)
{
	struct client_cache *c = arg;
	struct tracker *t = c->tracker;
	const struct hub *hub = c->session->hub;
	const struct rights *rights = rights_of(c);

	if (rights != NULL && key.len != 0 &&
	    !rights_allow(rights, RIGHT_READ, key) &&
	    !rights_allow(rights, RIGHT_WRITE, key))
		return;
	c->is_filled = true;
	c->noted++;
	if (t->changes.state != CHANGES_CURRENT ||
	    (!c->broadcasts && (c->noted > KEYS_AT_ONCE ||
				!tracked_add(&t->table, &c->holder, key))))
		flush(c);
	while (t->table.bytes >
	       MIN(TABLE_MAX, hub->options.max_reply / 2) / hub->threads->n)
		evict(t);
}

void tracking_note_request(struct session *s, struct request *req)
{
	if (s->cache->wants->noloop && resp_flushes_keys(s->pipeline.own))
		flush(s->cache);
	s->cache->noted = 0;
	resp_each_cached_key(s->pipeline.own, note_key, s->cache);
	req->stale_ok &= s->cache->noted == 0;
}

/* The version is known only of a write that has just run on this node. */
void tracking_note_write(struct session *s, const struct reply *reply)
{
	struct client_cache *c = s->cache;
	const struct hub *hub = s->hub;
	uint64_t version;

	if (!c->wants->noloop || hub->coord->unordered || hub->store == NULL ||
	    reply->after == 0 || reply->after != store_appended(hub->store))
		return;
	if (c->own.len == OWN_WRITES_MAX * sizeof(version))
		buf_consume(&c->own, c->own.len / 2);
	c->is_filled = true;
	version = follow_last_position(hub->store);
	buf_append(&c->own, &version, sizeof(version));
}

void tracking_forget_writes(struct session *s)
{
	buf_release(&s->cache->own);
}

void tracking_catch_up(struct session *s)
{
	if (needs_step(s->hub))
		(void)step(s->hub);
	if (s->cache->is_due)
		deliver(s->cache);
}

/* ---- clients ---- */

int tracking_open(struct hub *hub)
{
	struct tracker *t = hub->tracker;
	char why[ERR_TEXT_MAX];

	if (t == NULL) {
		t = malloc(sizeof(*t));
		if (t == NULL)
			return err_no_memory("client tracking");
		*t = (struct tracker){.changes = {hub, on_change, .arg = t},
				      .flushed_ms = uv_now(hub->loop)};
		TAILQ_INIT(&t->clients);
		TAILQ_INIT(&t->due);
		TAILQ_INIT(&t->ended);
		t->users_reading =
			hub->users != NULL ? users_reading(hub->users) : 0;
		hub->tracker = t;
	}
	if (t->changes.state != CHANGES_CLOSED || step(hub) != KV_EUSAGE)
		return 0;
	snprintf(why, sizeof(why), "%s", err_text());
	return err_set(KV_EUSAGE, "turn off client-side caching: %s", why);
}

static void begin(struct session *s, const struct resp_tracking *wants)
{
	struct client_cache *c = malloc(sizeof(*c));
	struct tracker *t = s->hub->tracker;

	if (c == NULL) {
		session_close(s);
		return;
	}
	*c = (struct client_cache){.holder.id = ++t->last_id,
				   .tracker = t,
				   .session = s,
				   .wants = wants,
				   .broadcasts = wants->mode == TRACKING_BCAST};
	c->rights = rights_of(c);
	TAILQ_INIT(&c->holder.keys);
	if (c->broadcasts)
		TAILQ_INSERT_HEAD(&t->clients, c, link);
	else
		TAILQ_INSERT_TAIL(&t->clients, c, link);
	s->cache = c;
}

void tracking_update(struct session *s)
{
	const struct resp_tracking *wants;

	if (s->pipeline.protocol != &protocol_resp || session_is_closing(s))
		return;
	wants = resp_tracking(s->pipeline.own);
	if (wants->mode == TRACKING_OFF) {
		tracking_end(s);
	} else if (s->cache == NULL) {
		begin(s, wants);
	} else if (s->cache->rights != rights_of(s->cache)) {
		s->cache->rights = rights_of(s->cache);
		flush(s->cache);
	}
}

void tracking_end(struct session *s)
{
	struct client_cache *c = s->cache;

	if (c == NULL)
		return;
	s->cache = NULL;
	c->session = NULL;
	set_due(c, false);
	buf_release(&c->unsent);
	buf_release(&c->own);
	TAILQ_REMOVE(&c->tracker->clients, c, link);
	TAILQ_INSERT_TAIL(&c->tracker->ended, c, link);
}

/* Frees so many keys of clients that have ended; after the last, the tracker.
 */
static void reap(struct hub *hub, size_t keys)
{
	struct tracker *t = hub->tracker;
	struct client_cache *c;

	for (; keys != 0 && (c = TAILQ_FIRST(&t->ended)) != NULL; keys--) {
		if (!TAILQ_EMPTY(&c->holder.keys)) {
			tracked_remove(&t->table, TAILQ_FIRST(&c->holder.keys));
			continue;
		}
		TAILQ_REMOVE(&t->ended, c, link);
		free(c);
	}
	if (!TAILQ_EMPTY(&t->clients) || !TAILQ_EMPTY(&t->ended))
		return;
	key_changes_close(&t->changes);
	hub->tracker = NULL;
	free(t);
}

void tracking_close(struct hub *hub)
{
	if (hub->tracker != NULL)
		reap(hub, SIZE_MAX);
}

void tracking_turn(struct hub *hub)
{
	struct tracker *t = hub->tracker;
	struct client_cache *c, *next;

	hub_enter(hub);
	if (hub->users != NULL &&
	    t->users_reading != users_reading(hub->users)) {
		t->users_reading = users_reading(hub->users);
		flush_all(t);
	}
	if (needs_step(hub))
		(void)step(hub);
	for (c = TAILQ_FIRST(&t->due); c != NULL; c = next) {
		next = TAILQ_NEXT(c, due_link);
		deliver(c);
	}
	hub_leave(hub);
	if (t->changes.is_due || !TAILQ_EMPTY(&t->ended))
		uv_async_send(&hub->mailbox.wake);
	reap(hub, KEYS_AT_ONCE);
}
