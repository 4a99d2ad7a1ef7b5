/*
 * channels.h - the publish/subscribe registry of a server: who is subscribed to
 * what, and the messages on their way. It does no I/O.
 *
 * PUBLISH only appends to a batch. If its transaction succeeds, the server
 * delivers the batch once that is durable (serve/loop/outbox.h).
 * Delivery puts a reference into the inbox of each subscriber, whose
 * own event loop writes it out as fast as the client reads.
 *
 * A batch is a series of: length of the channel (4), of the text (4), both.
 * The top bit of the first marks a shard channel.
 *
 * Threads: inside the gate, unless a function says otherwise.
 */
#ifndef PROTO_RESP_CHANNELS_H
#define PROTO_RESP_CHANNELS_H

#include "base/buf.h"
#include "txn/rights.h"

#include <sys/queue.h>

/* Bytes that one transaction may publish. */
#define CHANNELS_BATCH_MAX ((size_t)8 << 20)

/* A subscriber that is this many bytes behind is disconnected. */
#define INBOX_BACKLOG_MAX ((size_t)32 << 20)

/* About the memory of a subscription, without its name. */
#define INBOX_ENTRY_BYTES 256u

/* Shard channels have names of their own, which no pattern matches. */
enum topic_kind { TOPIC_CHANNEL, TOPIC_PATTERN, TOPIC_SHARD, TOPIC_KINDS };

struct channels;
struct subscription_entry;

/* The inboxes of one event loop that have messages, or have overflowed. */
struct inbox_list {
	TAILQ_HEAD(, inbox) ready;
	_Atomic size_t count;	 /* for any thread */
	void (*wake)(void *arg); /* when the first is added; may be NULL */
	void *arg;
};

struct inbox {
	void *owner;	 /* for its consumer */
	bool overflowed; /* messages were dropped: disconnect it */
	bool resp3;
	size_t count[TOPIC_KINDS];
	size_t name_bytes; /* memory of its subscriptions */
	size_t backlog;	   /* bytes of its messages */
	/* The rest is private. */
	struct channels *channels;
	struct inbox_list *list;
	TAILQ_ENTRY(inbox) next;
	bool is_ready;
	void *by_topic; /* tsearch(3) */
	TAILQ_HEAD(, subscription_entry) entries[TOPIC_KINDS];
	struct buf deliveries;
	size_t taken;
};

struct channels *channels_new(void); /* NULL: out of memory */
void channels_free(struct channels *ch);

/* While all inboxes together hold more than this, each may hold little. */
void channels_set_max(struct channels *ch, size_t bytes);

/* ---- subscribers ---- */

/* NULL: out of memory. Free it with free(), after inbox_clear(). */
struct inbox *inbox_new(struct channels *ch, struct inbox_list *list);

/* Drops its messages and subscriptions. */
void inbox_clear(struct inbox *in);

/* False: out of memory. */
bool inbox_subscribe(struct inbox *in, enum topic_kind kind, struct slice name);

/* Messages that are still in the inbox are dropped: write them first. */
void inbox_unsubscribe(struct inbox *in, enum topic_kind kind,
		       struct slice name);

/* The oldest subscription, of a kind that it has. */
struct slice inbox_first(const struct inbox *in, enum topic_kind kind);

static inline size_t inbox_count(const struct inbox *in)
{
	return in != NULL
		       ? in->count[TOPIC_CHANNEL] + in->count[TOPIC_PATTERN] +
				 in->count[TOPIC_SHARD]
		       : 0;
}

/* Moves messages to `out` until that has grown by `max` bytes. Those on
 * channels that the rights (NULL: all) do not let it read are skipped. It goes
 * to the end of its list, or leaves it if it is empty. */
void inbox_write(struct inbox *in, const struct rights *rights, size_t max,
		 struct buf *out);

/* Appends a message as a subscriber of that topic gets it. */
void resp_message(struct buf *out, bool resp3, enum topic_kind kind,
		  struct slice topic, struct slice channel, struct slice text);

/* ---- questions ---- */

size_t channels_count(const struct channels *ch, enum topic_kind kind);

/* Subscribers of that very channel; and those of matching patterns as well. */
size_t channels_subscribers(const struct channels *ch, enum topic_kind kind,
			    struct slice channel);
size_t channels_receivers(const struct channels *ch, enum topic_kind kind,
			  struct slice channel);

/* Returns the work done, as channels_deliver() does. */
typedef void inbox_fn(void *arg, const struct inbox *in);
size_t channels_each_receiver(const struct channels *ch, struct slice channel,
			      inbox_fn *fn, void *arg);

void channels_each(const struct channels *ch, enum topic_kind kind,
		   void (*fn)(void *arg, struct slice channel), void *arg);

/* ---- messages ---- */

void batch_append(struct buf *batch, enum topic_kind kind, struct slice channel,
		  struct slice text);

/* Returns the work done, in subscribers and patterns visited. */
size_t channels_deliver(struct channels *ch, struct slice batch);

/* Delivers a batch of another server, which has a random ID and numbers its
 * batches from 1. A gap causes channels_break(); a repeat is dropped. */
void channels_receive(struct channels *ch, uint64_t sender, uint64_t number,
		      struct slice batch);

/* Delivers a message of the server's own, which needs no right. */
void channels_announce(struct channels *ch, const char *channel,
		       struct slice text);

/* Messages were lost on their way here: every inbox overflows. */
void channels_break(struct channels *ch);

#endif
