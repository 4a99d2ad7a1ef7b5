/*
 * sources.c - see sources.h. As in Ceph, CEPH_ARGS is split at spaces, has no
 * quoting, and the last of repeated arguments wins.
 */
#include "coord/ceph/pool/sources.h"

#include "base/err.h"

#include <netdb.h>
#include <resolv.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#define CLIENT "client."

enum argument { ARG_OTHER, ARG_ID, ARG_NAME, ARG_CLUSTER, ARG_CONF };

static enum argument argument_of(const char *word)
{
	static const struct {
		const char *name;
		enum argument argument;
	} known[] = {
		{"--id", ARG_ID},	    {"--user", ARG_ID},
		{"--name", ARG_NAME},	    {"-n", ARG_NAME},
		{"--conf", ARG_CONF},	    {"-c", ARG_CONF},
		{"--cluster", ARG_CLUSTER},
	};
	struct slice name = slice_of(word, strcspn(word, "="));

	for (size_t i = 0; i < countof(known); i++)
		if (slice_eq(name, slice_str(known[i].name)))
			return known[i].argument;
	return ARG_OTHER;
}

/* Takes the value from `rest` unless the word has one. */
static int parse_word(struct ceph_sources *s, const char *word, char **rest)
{
	enum argument argument = argument_of(word);
	const char *value = strchr(word, '=');

	s->skips_defaults |= strcmp(word, "--no-config-file") == 0 ||
			     strcmp(word, "--no_config_file") == 0;
	if (argument == ARG_OTHER)
		return 0;
	value = value != NULL ? value + 1 : strtok_r(NULL, " ", rest);
	if (value == NULL)
		return err_set(KV_EUSAGE, "CEPH_ARGS: %s needs a value", word);
	if (argument == ARG_CLUSTER)
		s->cluster = value;
	else if (argument == ARG_CONF)
		s->file = *value != '\0' ? value : NULL;
	else if (argument == ARG_ID)
		s->user = value;
	else if (strncmp(value, CLIENT, strlen(CLIENT)) == 0)
		s->user = value + strlen(CLIENT);
	else
		return err_set(KV_EUSAGE,
			       "CEPH_ARGS: the name '%s' is not client.ID",
			       value);
	return 0;
}

int ceph_sources_init(struct ceph_sources *s, const struct ceph_options *o)
{
	const char *args = getenv("CEPH_ARGS");
	char *rest;

	*s = (struct ceph_sources){.user = "admin",
				   .cluster = "",
				   .words = strdup(args != NULL ? args : "")};
	if (s->words == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	for (const char *word = strtok_r(s->words, " ", &rest);
	     word != NULL && strcmp(word, "--") != 0;
	     word = strtok_r(NULL, " ", &rest)) {
		int r = parse_word(s, word, &rest);

		if (r != 0)
			return r;
	}
	if (o->user != NULL)
		s->user = o->user;
	if (o->conf != NULL)
		s->file = o->conf;
	return 0;
}

void ceph_sources_release(struct ceph_sources *s)
{
	free(s->words);
}

/* `service` is NAME or NAME_DOMAIN. A file that CEPH_CONF names in vain is a
 * more likely cause than DNS. */
int ceph_sources_check_dns(const char *service)
{
	const char *domain = strchrnul(service, '_');
	const char *file = getenv("CEPH_CONF");
	unsigned char answer[NS_PACKETSZ];
	char name[NS_MAXDNAME];
	bool is_temporary;

	snprintf(name, sizeof(name), "_%.*s._tcp%s%s", (int)(domain - service),
		 service, *domain != '\0' ? "." : "",
		 *domain != '\0' ? domain + 1 : "");
	if (res_search(name, ns_c_in, ns_t_srv, answer, sizeof(answer)) > 0)
		return 0;
	is_temporary = h_errno == TRY_AGAIN;
	return err_set(is_temporary && file == NULL ? KV_EUNREACHABLE
						    : KV_EUSAGE,
		       "cannot find the Ceph monitors: no configuration file "
		       "'%s', and %s '%s'; use --ceph-conf, or put --mon-host "
		       "in CEPH_ARGS",
		       file != NULL ? file : "/etc/ceph/ceph.conf",
		       is_temporary ? "DNS did not answer for"
				    : "DNS has no SRV record",
		       name);
}
