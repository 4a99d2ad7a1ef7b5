/*
 * kv-serve_options.h - what kv-serve was told to do.
 */
#ifndef CMD_KV_SERVE_OPTIONS_H
#define CMD_KV_SERVE_OPTIONS_H

#include "coord/ceph/rados.h"
#include "search/search.h"
#include "serve/node/node.h"
#include "serve/os/hosts.h"
#include "serve/server.h"

#define SEARCH_PREFIXES_MAX 64u

/* The options that make it a node of a cluster. */
struct node_choice {
	const char *mode;    /* NULL: not given */
	const char *members; /* text */
	const char *cluster; /* file */
	bool join;
	bool given;    /* any option that only nodes have */
	bool own_host; /* it listens on the host of its own address */
	struct node_options options;
	struct members list;
	char host[MEMBER_ADDRESS_MAX + 1];
	char address[MEMBER_ADDRESS_MAX + 1];
};

struct serve_options {
	struct server_options server;
	struct search_options search;
	const char *search_prefixes[SEARCH_PREFIXES_MAX];
	bool search_given;
	struct node_choice node;
	struct rados_options rados;
	struct hosts hosts;
	int port; /* -1: not given */
	bool has_scrub_rate;
	bool hash_token;
	const char *check_users; /* NULL: not given */
	const char *pid_file;	 /* NULL: not given */
	int ready_fd;		 /* -1: none */
	const char *salvage_to;
	bool has_ceph_option;
	bool on_demand;
	bool background, stop, check, salvage, moved, last_write, survivor;
	bool force;
	bool check_config;
};

/* What holds unless options say otherwise. */
void serve_options_init(struct serve_options *o);

/* Reads and checks the command line, as far as that can be done before going to
 * the background. Warnings go to o->server.log. KV_EUSAGE, KV_EIO. */
int serve_options_read(struct serve_options *o, int argc, char **argv);

#endif
