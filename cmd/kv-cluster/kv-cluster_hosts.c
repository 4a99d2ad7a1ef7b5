/*
 * kv-cluster_hosts.c - see kv-cluster_hosts.h.
 */
#include "kv-cluster_hosts.h"

#include "base/err.h"
#include "base/inet.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>

bool host_is_address(const char *host)
{
	return inet_parse(&(union inet_address){0}, host);
}

static bool has_valid_labels(const char *host)
{
	do {
		size_t len = strcspn(host, ".");

		if (len == 0 || len > 63 || host[0] == '-')
			return false;
		host += len + (host[len] == '.');
	} while (*host != '\0');
	return true;
}

/* Hosts go unquoted into files that a shell and systemd read. */
static int check_host(const char *host)
{
	size_t len = strspn(host, "abcdefghijklmnopqrstuvwxyz"
				  "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
	union inet_address a;

	if (inet_parse(&a, host) ? !inet_is_wildcard(&a)
				 : len <= 253 && host[len] == '\0' &&
					   has_valid_labels(host) &&
					   strspn(host, "0123456789.") != len)
		return 0;
	return err_set(KV_EUSAGE,
		       "invalid host '%s': expected a DNS name or the IP "
		       "address of one machine",
		       host);
}

void host_of(const struct member *m, char host[MEMBER_ADDRESS_MAX + 1])
{
	int bracket = m->address[0] == '[';
	int len = (int)(strrchr(m->address, ':') - m->address) - 2 * bracket;

	snprintf(host, MEMBER_ADDRESS_MAX + 1, "%.*s", len,
		 m->address + bracket);
}

static int check_member(const struct member *m)
{
	char host[MEMBER_ADDRESS_MAX + 1];

	if (fnmatch("@(.|..|env|members|mode|names|users|cluster|secret|"
		    "secret.new|secret.old|ca.key|ca.pem|*.token|*.tmp)",
		    m->name, FNM_EXTMATCH) == 0)
		return err_set(
			KV_EUSAGE,
			"a node's directory cannot be called '%s': choose "
			"another name",
			m->name);
	host_of(m, host);
	return check_host(m->address[0] == '[' && strchr(host, ':') == NULL
				  ? m->address
				  : host);
}

/* One spelling for each host, apart from case. Returns the port. */
static long normalise(const struct member *m, char host[MEMBER_ADDRESS_MAX + 1])
{
	struct in6_addr ip;

	host_of(m, host);
	if (inet_pton(AF_INET6, host, &ip) == 1)
		inet_ntop(AF_INET6, &ip, host, MEMBER_ADDRESS_MAX + 1);
	else if (host[strlen(host) - 1] == '.')
		host[strlen(host) - 1] = '\0';
	return strtol(strrchr(m->address, ':') + 1, NULL, 10);
}

static int add_member(struct members *all, const struct member *m)
{
	char a[MEMBER_ADDRESS_MAX + 1], b[MEMBER_ADDRESS_MAX + 1];
	int r = check_member(m);

	if (r == 0)
		r = members_add(all, m);
	for (unsigned i = 0; r == 0 && i + 1 < all->n; i++)
		if (normalise(&all->list[i], a) == normalise(m, b) &&
		    strcasecmp(a, b) == 0)
			r = err_set(KV_EUSAGE,
				    "'%s' and '%s' have the same address %s",
				    all->list[i].name, m->name, m->address);
	return r;
}

int hosts_parse_members(struct members *given, char **words)
{
	struct members some;
	int r = 0;

	for (; r == 0 && *words != NULL; words++) {
		r = members_parse(&some, *words);
		for (unsigned i = 0; r == 0 && i < some.n; i++)
			if (add_member(given, &some.list[i]) != 0)
				r = KV_EUSAGE;
	}
	return r;
}

int host_check_san(const char *name)
{
	if (strlen(name) <= 253 && strncmp(name, "*.", 2) == 0 &&
	    !host_is_address(name + 2))
		name += 2;
	return check_host(name);
}

int hosts_add_san(void *arg, const char *name)
{
	struct buf *names = arg;
	int r = host_check_san(name);
	char line[MEMBER_ADDRESS_MAX + 2];

	snprintf(line, sizeof(line), "%s\n", name);
	for (size_t at = 0; at < names->len; at++)
		if ((at == 0 || names->data[at - 1] == '\n') &&
		    slice_has_prefix(slice_from(buf_slice(names), at),
				     slice_str(line)))
			return r;
	buf_append_str(names, line);
	return r;
}

int hosts_merge_members(struct members *all, const struct folder *top,
			const struct members *given)
{
	struct members known = {0};
	struct buf text = {0};
	int r = folder_has(top, "members") ? folder_read(top, "members", &text)
					   : 0;

	buf_release(&text); /* members_read() would wait on a FIFO */
	if (r == 0 && folder_has(top, "members"))
		r = members_read(&known, folder_path(top, "members").text);
	for (unsigned i = 0; r == 0 && i < known.n; i++) {
		const struct member *was = &known.list[i];
		const struct member *m = members_find_name(given, was->name);

		r = add_member(all, m != NULL ? m : was);
	}
	for (unsigned i = 0; r == 0 && i < given->n; i++)
		if (members_find_name(&known, given->list[i].name) == NULL)
			r = add_member(all, &given->list[i]);
	return r;
}
