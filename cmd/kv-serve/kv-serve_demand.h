/*
 * kv-serve_demand.h - kv-serve --on-demand, and taking a store over from it.
 */
#ifndef CMD_KV_SERVE_DEMAND_H
#define CMD_KV_SERVE_DEMAND_H

#include "serve/server.h"

/* Serves in the background. Returns the exit status, in both processes. */
int demand_serve(struct server_options *o, char *log_file);

/* server_open() for an explicit server. */
int demand_take_over(struct server **out, struct server_options *o);

#endif
