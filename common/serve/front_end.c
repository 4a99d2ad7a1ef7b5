/*
 * front_end.c - see front_end.h.
 */
#include "serve/front_end.h"

#include "coord/ceph/rados.h"
#include "serve/session/session.h"

#include <stdlib.h>

struct front_end {
	const struct server_options *options;
	struct coord *coord;
	uv_async_t wake;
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

int front_end_open(struct front_end **out, struct hub *hub,
		   const struct server_options *options, struct coord **coord)
{
	struct front_end *f = calloc(1, sizeof(*f));
	struct rados_events events = {has_room, on_wake, on_log, f,
				      hub->memory};
	int r = f != NULL ? uv_async_init(hub->loop, &f->wake, NULL)
			  : UV_ENOMEM;

	if (r != 0) {
		free(f);
		return err_sys(-r,
			       "cannot set up notifications between threads");
	}
	f->options = options;
	f->wake.data = f;
	*out = f;
	r = rados_new(&f->coord, options->rados, &events);
	*coord = f->coord;
	return r;
}

static void on_closed(uv_handle_t *handle)
{
	free(handle->data);
}

void front_end_close(struct front_end *f)
{
	coord_free(f->coord);
	uv_close((uv_handle_t *)&f->wake, on_closed);
}
