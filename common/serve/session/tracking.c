/*
 * tracking.c - see tracking.h.
 */
#include "serve/session/tracking.h"

#include "base/bytes.h"
#include "ops/ops.h"
#include "proto/resp/resp.h"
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
#include <xxhash.h>

#define TABLE_MAX ((size_t)64 << 20) /* bytes, of all loops together */
#define EVICTED_KEYS 64u	     /* at a time */
/* A client gets a flush in place of more unsent bytes than this. */
#define UNSENT_MAX ((size_t)64 << 10)
/* Keys that are noted for one request, or freed in one iteration. */
#define KEYS_AT_ONCE 10000u
#define OWN_WRITES_MAX 1024u
#define STAMPS 4096u

/* The coordinator's ticks wake the loop for these. */
#define CHECK_MS 50u
#define BLIND_MS 1000u

#define INVALIDATE ">2\r\n$10\r\ninvalidate\r\n"
#define FLUSH INVALIDATE "_\r\n"

struct invalidation {
	uint64_t version; /* of the change; or 0 */
	uint64_t awaited; /* that of its client, when it came */
	uint64_t read_at; /* of its tracked key */
	size_t key_len;
};

/* The last change to any key with that hash. */
struct change_stamp {
	uint64_t number, version;
};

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
	struct buf unsent;     /* invalidations, each followed by its key */
	struct buf with_reply; /* messages that the current reply takes along */
	struct buf own;	       /* the versions of its writes, in order */
	uint64_t awaited; /* reply_queue.answered once all receipts have come */
	size_t noted;	  /* keys of the current request */
};

TAILQ_HEAD(cache_list, client_cache);

struct tracker {
	struct key_changes changes;
	struct tracked_keys *table;
	struct cache_list clients; /* those that broadcast come first */
	struct cache_list due, ended;
	uint64_t last_id, users_reading;
	uint64_t reached, checked_ms; /* at the last step */
	uint64_t flushed_ms;	      /* when step() last flushed all clients */
	uint64_t clock;		      /* counts changes and tickets */
	uint64_t flush_version;	      /* of the last FLUSHALL or FLUSHDB */
	struct change_stamp stamps[STAMPS];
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
static bool may_name(const struct client_cache *c, struct slice key)
{
	const struct rights *rights = rights_of(c);

	return key.len != 0 &&
	       (rights == NULL || rights_allow(rights, RIGHT_READ, key));
}

static void write_invalidation(struct buf *out, struct slice key)
{
	if (key.len == 0) {
		buf_append_str(out, FLUSH);
		return;
	}
	(void)key_database(key, &key);
	buf_append_str(out, INVALIDATE "*1\r\n");
	resp_bulk(out, key);
}

static void enqueue(struct client_cache *c, struct invalidation v,
		    struct slice key)
{
	v.key_len = key.len;
	buf_append(&c->unsent, &v, sizeof(v));
	buf_append_slice(&c->unsent, key);
	set_due(c, true);
	if (c->unsent.len > UNSENT_MAX || buf_failed(&c->unsent)) {
		buf_release(&c->unsent);
		c->is_filled = true;
		flush(c);
	}
}

static bool next_unsent(struct slice *list, struct invalidation *v,
			struct slice *key)
{
	if (!bytes_take(list, sizeof(*v), key))
		return false;
	memcpy(v, key->data, sizeof(*v));
	return bytes_take(list, v->key_len, key);
}

static void invalidate(struct client_cache *c, struct slice key,
		       struct invalidation v)
{
	v.awaited = c->awaited;
	if (c->session == NULL || c->flushes)
		return;
	if (may_name(c, key))
		enqueue(c, v, key);
	else if (!c->broadcasts)
		flush(c);
}

/* Those that wait for no more than so many replies. */
static void write_unsent(struct client_cache *c, uint64_t answered,
			 struct buf *out)
{
	struct slice list = buf_slice(&c->unsent), key;
	struct invalidation v;
	size_t done = 0;

	while (next_unsent(&list, &v, &key) && v.awaited <= answered) {
		write_invalidation(out, key);
		done = c->unsent.len - list.len;
	}
	if (done == c->unsent.len)
		buf_release(&c->unsent);
	else if (done != 0)
		buf_consume(&c->unsent, done);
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
	write_unsent(c,
		     blocks || c->flushes || owed->count == 0 ? UINT64_MAX
							      : owed->answered,
		     out);
	buf_append_str(out, c->flushes ? FLUSH : "");
	c->is_filled &= !c->flushes;
	c->flushes = c->has_flushed_ahead = false;
	set_due(c, c->unsent.len != 0);
	if (out->len == 0 && !buf_failed(out))
		return;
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

static struct change_stamp *stamp_of(struct tracker *t, struct slice key)
{
	return &t->stamps[key.len != 0 ? XXH3_64bits(key.data, key.len) % STAMPS
				       : 0];
}

static bool is_broadcast(const struct client_cache *c, struct slice key)
{
	(void)key_database(key, &key);
	return tracking_has_prefix(c->wants, key);
}

/* The writer has read the key since, or caches what it wrote under NOLOOP. So
 * its key stays tracked. */
static size_t tell_holders(struct tracker *t, struct slice key,
			   const struct reply *change)
{
	struct client_cache *writer = NULL;
	struct tracked_key *k;
	uint64_t read_at = 0;
	size_t n = 0;

	*stamp_of(t, key) = (struct change_stamp){t->clock, change->version};
	for (; (k = tracked_find(t->table, key)) != NULL; n++) {
		struct client_cache *c = (struct client_cache *)k->holder;

		if (writer == NULL && is_own(c, change)) {
			writer = c;
			read_at = k->read_at;
		} else {
			invalidate(
				c, key,
				(struct invalidation){change->version,
						      .read_at = k->read_at});
		}
		tracked_remove(t->table, k);
	}
	if (writer != NULL &&
	    !tracked_add(t->table, &writer->holder, key, read_at))
		invalidate(writer, key, (struct invalidation){0});
	return n;
}

/* At most n. Returns what is left of n. */
static size_t forget_keys(struct client_cache *c, size_t n)
{
	for (; n != 0 && !TAILQ_EMPTY(&c->holder.keys); n--)
		tracked_remove(c->tracker->table, TAILQ_FIRST(&c->holder.keys));
	return n;
}

static size_t tell_flush(struct tracker *t, const struct reply *change)
{
	struct invalidation all = {.version = change->version};
	size_t left = KEYS_AT_ONCE;
	struct client_cache *c;

	t->flush_version = change->version;
	TAILQ_FOREACH (c, &t->clients, link) {
		if (is_own(c, change))
			continue;
		all.awaited = c->awaited;
		enqueue(c, all, slice_str(""));
		if (c->session->pipeline.queue.count == 0)
			left = forget_keys(c, left);
	}
	return sizeof(FLUSH) + KEYS_AT_ONCE - left;
}

static size_t on_change(void *arg, const struct reply *change)
{
	struct slice key = change->items->key;
	struct tracker *t = arg;
	size_t work;

	if (key_is_system(key))
		return tell_flush(t, change);
	/* Its null has covered every earlier read. */
	if (t->flush_version != 0 && change->version == t->flush_version)
		return 0;
	t->clock++;
	work = tell_holders(t, key, change);
	work += tell_holders(t, slice_str(""), change);
	for (struct client_cache *c = TAILQ_FIRST(&t->clients);
	     c != NULL && c->broadcasts; c = TAILQ_NEXT(c, link)) {
		if (is_broadcast(c, key) && !is_own(c, change))
			invalidate(c, key,
				   (struct invalidation){
					   .version = change->version});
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
		invalidate(most, k->key, (struct invalidation){0});
		tracked_remove(t->table, k);
	}
}

static void note_read(struct client_cache *c, struct slice key,
		      uint64_t read_at)
{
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
	    (!c->broadcasts &&
	     (c->noted > KEYS_AT_ONCE ||
	      !tracked_add(t->table, &c->holder, key, read_at))))
		flush(c);
	while (t->table->bytes >
	       MIN(TABLE_MAX, hub->options.max_reply / 2) / hub->threads->n)
		evict(t);
}

static void note_key(void *arg, struct slice key)
{
	struct client_cache *c = arg;

	note_read(c, key, c->tracker->clock);
}

/* A ticket is tracker.clock, and below it one bit: a script is tracked. */
void tracking_note_request(struct session *s, struct request *req)
{
	const struct reply_queue *owed = &s->pipeline.queue;
	struct client_cache *c = s->cache;
	bool has_script, writes;

	c->noted = 0;
	has_script = resp_each_cached_key(s->pipeline.own, note_key, c);
	req->stale_ok &= c->noted == 0 && !has_script;
	writes = !request_traits(req)->reads_only;
	c->is_filled |= has_script || (writes && c->wants->noloop);
	writes &= c->is_filled || c->broadcasts || c->holder.bytes != 0;
	resp_tracking(s->pipeline.own)->receipt.ticket =
		writes || has_script ? c->tracker->clock++ << 1 | has_script
				     : 0;
	if (writes)
		c->awaited = owed->answered + owed->count + 1;
}

/* ---- receipts ---- */

/* The stream may have passed a later change while the request was under way. */
static void note_late(struct client_cache *c, struct slice key,
		      uint64_t read_at, const struct receipt *r)
{
	const struct change_stamp *last = stamp_of(c->tracker, key);

	if (c->broadcasts || last->number <= r->ticket >> 1 ||
	    (r->version != 0 && last->version <= r->version))
		note_read(c, key, read_at);
	else
		invalidate(c, key, (struct invalidation){0});
}

/* Moves the unsent invalidations of that version to `taken`. */
static void take_unsent(struct client_cache *c, uint64_t version,
			struct buf *taken)
{
	struct slice list = buf_slice(&c->unsent), key;
	size_t from = 0, to = 0;
	struct invalidation v;

	while (next_unsent(&list, &v, &key) &&
	       (v.version == version || (v.version < version && from == to))) {
		to = c->unsent.len - list.len;
		from = v.version == version ? from : to;
	}
	if (from == to || buf_reserve(taken, to - from) == NULL)
		return;
	buf_append(taken, c->unsent.data + from, to - from);
	memmove(c->unsent.data + from, c->unsent.data + to, c->unsent.len - to);
	c->unsent.len -= to - from;
}

/* If the stream has passed the write already, its keys are tracked again. */
static void claim_write(struct client_cache *c, const struct receipt *r)
{
	struct buf taken = {0};
	struct invalidation v;
	struct slice key;

	if (c->own.len == OWN_WRITES_MAX * sizeof(r->version))
		buf_consume(&c->own, c->own.len / 2);
	buf_append(&c->own, &r->version, sizeof(r->version));
	take_unsent(c, r->version, &taken);
	for (struct slice list = buf_slice(&taken);
	     next_unsent(&list, &v, &key);) {
		if (key.len == 0)
			continue;
		if (c->wants->noloop || v.read_at > r->ticket >> 1)
			note_late(c, key, v.read_at, r);
		else /* for invalidate_own() */
			note_read(c, key, v.read_at);
	}
	buf_release(&taken);
}

/* A key stays tracked if a later request has read it. */
static void invalidate_own(struct client_cache *c, struct slice key,
			   const struct receipt *r, bool is_last)
{
	struct tracked_keys *table = c->tracker->table;
	struct tracked_key *k = tracked_find_of(table, &c->holder, key);
	struct tracked_key *any =
		tracked_find_of(table, &c->holder, slice_str(""));

	/* The key of an unsent invalidation is cached, but no longer tracked.
	 */
	if (key.len != 0 &&
	    (c->broadcasts ? !is_broadcast(c, key) || !may_name(c, key)
			   : k == NULL && any == NULL && c->unsent.len == 0 &&
				     !c->flushes))
		return;
	if (any != NULL || !may_name(c, key))
		key.len = 0;
	write_invalidation(&c->with_reply, key);
	if (is_last && key.len == 0)
		(void)forget_keys(c, KEYS_AT_ONCE);
	else if (k != NULL && k->read_at <= r->ticket >> 1)
		tracked_remove(table, k);
}

static void apply_receipt(struct client_cache *c, const struct receipt *r,
			  bool is_last)
{
	struct slice uses = r->uses, key;
	enum receipt_use use;

	c->noted = 0;
	if (is_last)
		c->awaited = 0;
	if (r->version != 0)
		claim_write(c, r);
	while (receipt_next(&uses, &use, &key))
		if (use == RECEIPT_READ && r->ticket & 1)
			note_late(c, key, r->ticket >> 1, r);
		else if (use == RECEIPT_FLUSH ||
			 (use == RECEIPT_WRITE && !c->wants->noloop))
			invalidate_own(c, key, r, is_last);
	if (c->with_reply.len > UNSENT_MAX) {
		buf_release(&c->with_reply);
		buf_append_str(&c->with_reply, FLUSH);
	}
}

const struct reply *tracking_take_receipt(struct session *s,
					  const struct request *req,
					  const struct reply *reply,
					  struct reply *bare)
{
	bool is_in_place = req != NULL && req->op == OP_COMMAND;
	struct slice *text = is_in_place || reply->encoded.data == NULL
				     ? &bare->raw
				     : &bare->encoded;
	struct receipt r;

	*bare = *reply;
	if (!receipt_read(*text, &r))
		return reply;
	if (reply->wrote && !s->hub->coord->unordered && r.version == 0)
		r.version = reply->version;
	if (s->cache != NULL)
		apply_receipt(s->cache, &r,
			      s->pipeline.queue.count == 1 ||
				      (s->pipeline.submitted != NULL &&
				       req == &s->pipeline.feed->request));
	text->len -= r.size;
	if (is_in_place)
		req->out->len -= r.size;
	return bare;
}

void tracking_follow_reply(struct session *s, struct buf *out)
{
	struct buf *messages = &s->cache->with_reply;

	buf_append_slice(out, buf_slice(messages));
	out->failed |= buf_failed(messages);
	buf_release(messages);
}

/* Their replies become errors, without the invalidations. */
void tracking_forget_writes(struct session *s)
{
	if (s->cache->own.len != 0)
		flush(s->cache);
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

	if (t == NULL) {
		t = malloc(sizeof(*t));
		if (t == NULL)
			return err_no_memory("client tracking");
		*t = (struct tracker){.changes = {hub, on_change, .arg = t},
				      .table = &hub->tracked,
				      .clock = 1,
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
	return err_set(KV_EUSAGE, "turn off client-side caching: %s",
		       err_text());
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
	s->has_tracked = true;
}

void tracking_update(struct session *s)
{
	const struct resp_tracking *wants;

	if (s->pipeline.protocol != &protocol_resp || session_is_closing(s))
		return;
	wants = resp_tracking(s->pipeline.own);
	if (wants->mode == TRACKING_OFF || resp_is_sentinel(s->pipeline.own)) {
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
	buf_release(&c->with_reply);
	TAILQ_REMOVE(&c->tracker->clients, c, link);
	TAILQ_INSERT_TAIL(&c->tracker->ended, c, link);
}

/* Frees so many keys of clients that have ended; after the last, the tracker.
 */
static void reap(struct hub *hub, size_t keys)
{
	struct tracker *t = hub->tracker;
	struct client_cache *c, *next;

	for (c = TAILQ_FIRST(&t->ended);
	     c != NULL && (keys = forget_keys(c, keys)) != 0; c = next) {
		next = TAILQ_NEXT(c, link);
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
