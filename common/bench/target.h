/*
 * target.h - the server that is measured: where it is, and what it says about
 * itself.
 *
 * It is asked in RESP whatever the load speaks, because both kv-serve and
 * Redis understand that.
 */
#ifndef BENCH_TARGET_H
#define BENCH_TARGET_H

#include "base/inet.h"
#include "bench/machine.h"
#include "client/address.h"
#include "client/socket.h"
#include "kv.h"

#include <stdint.h>

struct target {
	struct address_list servers;
	size_t at; /* the one that answered */
	/* Its address over TCP, so that all connections go to one server. */
	union inet_address peer;
	bool has_peer;
	uint64_t timeout_ms;
	bool is_kv;   /* kv-serve: it speaks JSON, too */
	bool in_ceph; /* no batches across tags; counting takes long */
	char name[MACHINE_TEXT_MAX]; /* "kv-serve 0.1.0", "Redis 7.0.15" */
	char durability[MACHINE_TEXT_MAX];
	char dir[1024]; /* its data; "" if it does not say */
	char file_system[MACHINE_TEXT_MAX];
};

/*
 * Finds the server that the options name and asks it. 0, KV_EUSAGE, or
 * KV_EUNREACHABLE, KV_EPROTO, KV_ETIMEOUT with err_text(). Release it in
 * either case.
 */
int target_open(struct target *t, const struct kv_options *options);
void target_release(struct target *t);

/* 0 keys in Ceph. A large masterless cluster takes long to count. */
int target_count_keys(const struct target *t, uint64_t *keys);

/* A new connection to it, which will speak that protocol. */
struct wire;
int target_connect(const struct target *t, const struct wire *wire,
		   struct socket *s);

const char *target_address(const struct target *t);

#endif
