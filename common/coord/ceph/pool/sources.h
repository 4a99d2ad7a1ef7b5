/*
 * sources.h - where the configuration of a Ceph client comes from.
 *
 * librados reads the configuration options in CEPH_ARGS, but not the arguments
 * that select the user, the cluster and the file. Ceph's own programs do, so
 * they are parsed here.
 */
#ifndef RADOS_SOURCES_H
#define RADOS_SOURCES_H

#include "coord/ceph/pool/ceph.h"

struct ceph_sources {
	const char *user;    /* without "client." */
	const char *cluster; /* empty: derived from the file's name */
	const char *file;    /* must exist; NULL: CEPH_CONF or the defaults */
	bool skips_defaults; /* --no-config-file */
	char *words;	     /* the copy of CEPH_ARGS that they point into */
};

/* The options override CEPH_ARGS. KV_EUSAGE, KV_ENOMEM. Release it in any
 * case. */
int ceph_sources_init(struct ceph_sources *s, const struct ceph_options *o);
void ceph_sources_release(struct ceph_sources *s);

/* Explains a failure to connect with neither a file nor mon_host. `service` is
 * mon_dns_srv_name. Returns 0 if DNS lists monitors, so the cause is another;
 * KV_EUNREACHABLE if DNS fails temporarily; else KV_EUSAGE. It blocks. */
int ceph_sources_check_dns(const char *service);

#endif
