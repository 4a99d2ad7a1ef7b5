/*
 * large.c - see large.h. The first of the hub's list is being read, or was and
 * waits until it can be carried out.
 */
#include "serve/session/large.h"

#include "base/arena.h"
#include "serve/loop/threads.h"
#include "serve/session/session.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* A request of this size is parsed however short memory is. */
#define UNBUDGETED_MAX ((size_t)4 << 20)

struct large {
	struct request_owner owner; /* the session, and any clone */
	uv_work_t work;
	struct hub *hub;
	struct session *session; /* NULL: it is done with it */
	const struct protocol *protocol;
	struct buf input;
	struct arena arena;
	struct feed feed;
	enum feed_result result;
	char why[ERR_TEXT_MAX]; /* of an error; the text is a thread's own */
	enum { WAITING, READING, READ } state;
	TAILQ_ENTRY(large) next;
};

static void on_work(uv_work_t *work)
{
	struct large *l = work->data;

	l->result = l->protocol->read_large(&l->arena, &l->feed);
	if (l->result == FEED_ERROR)
		snprintf(l->why, sizeof(l->why), "%s", err_text());
	else if (l->result == FEED_REQUEST) /* 30 ms for a million changes */
		l->owner.request_size = request_size(&l->feed.request);
}

static void on_read(uv_work_t *work, int status)
{
	struct large *l = work->data;
	struct session *s = l->session;

	(void)status; /* nobody cancels it */
	l->state = READ;
	l->hub->is_parsing = false;
	if (s == NULL) {
		large_end(l);
		return;
	}
	s->pipeline.stall = STALL_NONE;
	session_pump(s);
	session_show(s);
}

static void read_next(struct hub *hub)
{
	struct large *l = TAILQ_FIRST(&hub->larges);

	if (l == NULL || l->state != WAITING)
		return;
	l->state = READING;
	hub->is_parsing = true;
	l->work.data = l;
	uv_queue_work(hub->loop, &l->work, on_work, on_read);
}

static void on_free(uv_work_t *work)
{
	struct large *l = work->data;

	arena_release(&l->arena);
	buf_release(&l->input);
}

static void on_freed(uv_work_t *work, int status)
{
	(void)status;
	free(work->data);
}

/* Unmapping 256 MB takes tens of milliseconds. With several loops, the last
 * reference may be dropped on another one. */
static void free_large(struct request_owner *owner)
{
	struct large *l = (struct large *)owner;

	l->work.data = l;
	if (l->hub->threads->n == 1 && !l->hub->draining) {
		uv_queue_work(l->hub->loop, &l->work, on_free, on_freed);
		return;
	}
	on_free(&l->work);
	free(l);
}

/* Takes the session's input buffer, and leaves it what follows the request. */
static bool take_input(struct session *s, const struct feed *feed,
		       struct slice *input, struct buf *taken)
{
	struct buf rest = {0};

	assert(input->data + input->len ==
	       s->transport.in.data + s->transport.in.len);
	buf_append(&rest, input->data + feed->used, input->len - feed->used);
	if (buf_failed(&rest)) {
		buf_release(&rest);
		return false;
	}
	*taken = s->transport.in;
	s->transport.in = rest;
	*input = buf_slice(&s->transport.in);
	return true;
}

bool large_hand_over(struct session *s, const struct feed *feed,
		     struct slice *input)
{
	struct request_owner *owner;
	struct buf memory;

	if (!take_input(s, feed, input, &memory))
		return false;
	owner = request_owner_new(&memory);
	s->pipeline.protocol->keep(s->pipeline.own, feed->input, owner);
	if (owner != NULL)
		request_owner_drop(owner);
	buf_release(&memory);
	return true;
}

bool large_begin(struct session *s, const struct feed *feed,
		 struct slice *input)
{
	struct large *l = calloc(1, sizeof(*l));

	if (l == NULL || !take_input(s, feed, input, &l->input)) {
		free(l);
		return false;
	}
	l->owner = (struct request_owner){.refs = 1, .free = free_large};
	l->hub = s->hub;
	if (feed->used > UNBUDGETED_MAX)
		l->arena.budget = s->hub->memory;
	l->session = s;
	l->protocol = s->pipeline.protocol;
	l->feed = *feed;
	l->feed.input.len = feed->used;
	s->pipeline.large = l;
	s->pipeline.stall = STALL_PARSE;
	TAILQ_INSERT_TAIL(&s->hub->larges, l, next);
	read_next(s->hub);
	return true;
}

struct feed *large_feed(struct large *l, enum feed_result *result)
{
	struct session *s = l->session;

	/* A reload of the users file frees the rights that it arrived with. */
	if (!pipeline_is_peer(&s->pipeline))
		l->feed.rights = users_rights(s->hub->users, &s->login);
	if (l->result == FEED_ERROR)
		err_set(l->feed.code, "%s", l->why);
	*result = l->result;
	l->feed.request.source.owner = &l->owner;
	return &l->feed;
}

size_t large_size(const struct large *l)
{
	return l->input.len;
}

void large_end(struct large *l)
{
	l->session = NULL;
	if (l->state == READING) /* ends it */
		return;
	TAILQ_REMOVE(&l->hub->larges, l, next);
	read_next(l->hub);
	request_owner_drop(&l->owner);
}
