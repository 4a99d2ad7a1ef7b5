/*
 * large.h - requests that take long to read: that is done on another thread, so
 * that the other sessions of the loop do not wait for it.
 *
 * Such a request leaves the input of its session, which takes no other before
 * this one is over. It has memory of its own, which a write that is carried out
 * in steps needs to the end. A loop has one read at a time, and the next one
 * when that was submitted: what is made of a line may be many times as long.
 *
 * Threads: that of the loop.
 */
#ifndef SERVE_LARGE_H
#define SERVE_LARGE_H

#include "proto/protocol.h"

struct hub;
struct large;
struct session;

/* Takes the first feed->used bytes out of the input, which is the end of
 * s->transport.in, and has them read. Then the session is pumped. False: out of
 * memory. */
bool large_begin(struct session *s, const struct feed *feed,
		 struct slice *input);

/* The same for FEED_KEEP: they go to protocol->keep() at once. */
bool large_hand_over(struct session *s, const struct feed *feed,
		     struct slice *input);

/* What protocol->feed() would have said, and err_text(), when it is read. */
struct feed *large_feed(struct large *l, enum feed_result *result);

size_t large_size(const struct large *l);

/* The session is done with it; a clone of the request keeps the memory. */
void large_end(struct large *l);

#endif
