/*
 * front_end.c - see front_end.h.
 */
#include "serve/front_end.h"

#include "coord/ceph/rados.h"
#include "coord/mirror/mirror.h"
#include "proto/resp/channels.h"
#include "proto/resp/resp.h"
#include "search/search.h"
#include "serve/session/session.h"

#include <stdlib.h>

struct front_end {
	const struct server_options *options;
	struct coord *coord;
	struct hub *hub;
	uv_async_t wake;
	uv_timer_t delay; /* of the mirror */
	unsigned nhandles;
};

/* A session stops taking requests when its replies pile up. But by then it may
 * have hundreds under way. */
static bool has_room(const void *slot, bool is_next)
{
	const struct session *s = reply_slot_owner(slot);

	if (s == NULL)
		return true;
	return transport_unsent(&s->transport) < SESSION_UNSENT_MAX &&
	       (reply_slot_is_first(slot) ||
		(!is_next && s->pipeline.queue.bytes < SESSION_HELD_MAX));
}

static void on_wake(void *arg)
{
	struct front_end *f = arg;

	uv_async_send(&f->wake);
}

static void on_log(void *arg, const char *line)
{
	struct front_end *f = arg;

	f->options->log(f->options->log_arg, line);
}

static void on_published(void *arg, uint64_t sender, uint64_t number,
			 struct slice batch)
{
	struct front_end *f = arg;

	channels_receive(resp_channels(f->hub->parser->resp), sender, number,
			 batch);
}

static void on_delay(uv_timer_t *timer)
{
	struct front_end *f = timer->data;

	uv_async_send(&f->hub->mailbox.wake);
}

/* A hub that is woken calls coord_resume(), and then starts searches. */
static void on_mirror_wake(void *arg, uint64_t delay_ms)
{
	struct front_end *f = arg;

	if (delay_ms == 0)
		uv_async_send(&f->hub->mailbox.wake);
	else
		uv_timer_start(&f->delay, on_delay, delay_ms, 0);
}

static int open_mirror(struct front_end *f, struct store *copy)
{
	const struct search_options *search = f->options->search;
	struct mirror_options options = {
		.store = copy,
		.prefixes = search->prefixes,
		.nprefixes = search->nprefixes,
		.events = {on_mirror_wake, on_log, f},
	};

	return mirror_new(&f->coord, f->coord, &options);
}

int front_end_open(struct front_end **out, struct hub *hub,
		   const struct server_options *options, struct store *copy,
		   struct coord **coord)
{
	struct front_end *f = calloc(1, sizeof(*f));
	struct rados_events events = {has_room, on_wake,     on_log,
				      f,	hub->memory, on_published};
	int r = f != NULL ? uv_async_init(hub->loop, &f->wake, NULL)
			  : UV_ENOMEM;

	if (r != 0) {
		free(f);
		return err_sys(-r,
			       "cannot set up notifications between threads");
	}
	f->options = options;
	f->hub = hub;
	uv_timer_init(hub->loop, &f->delay);
	f->wake.data = f->delay.data = f;
	f->nhandles = 2;
	*out = f;
	r = rados_new(&f->coord, options->rados, &events);
	if (r == 0 && copy != NULL)
		r = open_mirror(f, copy);
	*coord = f->coord;
	return r;
}

static void on_closed(uv_handle_t *handle)
{
	struct front_end *f = handle->data;

	if (--f->nhandles == 0)
		free(f);
}

void front_end_close(struct front_end *f)
{
	coord_free(f->coord);
	uv_close((uv_handle_t *)&f->delay, on_closed);
	uv_close((uv_handle_t *)&f->wake, on_closed);
}
