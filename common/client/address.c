/*
 * address.c - see address.h.
 */
#include "client/address.h"

#include "base/err.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define UNIX_LEN (sizeof(ADDRESS_UNIX) - 1)
#define TLS_LEN (sizeof(ADDRESS_TLS) - 1)

static int bad_address(const char *text, size_t len, const char *why)
{
	return err_set(KV_EUSAGE,
		       "invalid address '%.*s': %s; expected HOST:PORT, "
		       "[V6]:PORT, tls:HOST:PORT or unix:PATH",
		       (int)len, text, why);
}

static void address_release(struct address *a)
{
	free(a->text);
	free(a->host);
	free(a->port);
	free(a->path);
	free(a->dir);
}

void address_list_release(struct address_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		address_release(&list->items[i]);
	free(list->items);
	*list = (struct address_list){0};
}

/* Splits host and port at the last colon; brackets guard those of IPv6. */
static int split_host(struct address *a, const char *s, size_t len)
{
	const char *colon = memrchr(s, ':', len);
	const char *host = s;
	size_t host_len, port_len;

	if (memmem(s, len, "//", 2) != NULL)
		return bad_address(s, len, "URLs are not accepted");
	if (colon == NULL)
		return bad_address(s, len, "missing port");
	host_len = (size_t)(colon - s);
	port_len = len - host_len - 1;
	if (port_len == 0 || port_len > 5 ||
	    strspn(colon + 1, "0123456789") < port_len)
		return bad_address(s, len, "the port is not a number");
	if (host_len > 1 && host[0] == '[' && host[host_len - 1] == ']') {
		host++;
		host_len -= 2;
	} else if (memchr(host, ':', host_len) != NULL) {
		return bad_address(s, len, "an IPv6 address requires brackets");
	}
	if (host_len == 0)
		return bad_address(s, len, "missing host");
	a->host = strndup(host, host_len);
	a->port = strndup(colon + 1, port_len);
	if (a->host == NULL || a->port == NULL)
		return err_sys(ENOMEM, "cannot store the address");
	if (strtoul(a->port, NULL, 10) - 1 > 65534)
		return bad_address(s, len, "the port must be from 1 to 65535");
	return 0;
}

static int parse_one(struct address *a, const char *s, size_t len)
{
	*a = (struct address){.text = strndup(s, len)};
	if (a->text == NULL)
		return err_sys(ENOMEM, "cannot store the address");
	a->encrypted = strncmp(a->text, ADDRESS_TLS, TLS_LEN) == 0;
	if (a->encrypted)
		return split_host(a, s + TLS_LEN, len - TLS_LEN);
	if (strncmp(a->text, ADDRESS_UNIX, UNIX_LEN) != 0)
		return split_host(a, s, len);
	if (len == UNIX_LEN)
		return bad_address(s, len, "missing path");
	a->path = strdup(a->text + UNIX_LEN);
	return a->path != NULL ? 0
			       : err_sys(ENOMEM, "cannot store the address");
}

/* One that was forgotten would send in plain text what is meant to be secret.
 */
static int check_encrypted(const struct address_list *list)
{
	for (size_t i = 1; i < list->count; i++)
		if (list->items[i].encrypted != list->items[0].encrypted)
			return err_set(KV_EUSAGE,
				       "cannot mix '%s' and '%s': put 'tls:' "
				       "before every address or none",
				       list->items[0].text,
				       list->items[i].text);
	return 0;
}

int address_list_parse(struct address_list *list, const char *text)
{
	size_t room = 1;
	int r = 0;

	*list = (struct address_list){0};
	for (const char *p = text; *p != '\0'; p++)
		room += *p == ',';
	list->items = calloc(room, sizeof(*list->items));
	if (list->items == NULL)
		return err_sys(ENOMEM, "cannot store the addresses");
	for (const char *p = text; r == 0; p++) {
		size_t len = strcspn(p, ",");

		if (strncmp(p, ADDRESS_UNIX, UNIX_LEN) == 0)
			len = strlen(p);
		r = parse_one(&list->items[list->count++], p, len);
		p += len;
		if (*p == '\0')
			break;
	}
	if (r == 0)
		r = check_encrypted(list);
	if (r != 0)
		address_list_release(list);
	return r;
}

/* The program may call chdir(2) before it reconnects. The path stays relative
 * only if the working directory is not accessible by its name. */
static char *absolute_path(const char *path)
{
	bool relative = path[0] != '/' && path[0] != '\0';
	char *here = relative ? getcwd(NULL, 0) : NULL, *whole;

	if (here == NULL || access(here, X_OK) != 0)
		whole = strdup(path);
	else if (asprintf(&whole, "%s/%s", here, path) < 0)
		whole = NULL;
	free(here);
	return whole;
}

int address_bind(struct address *a, const char *dir)
{
	a->dir = absolute_path(dir);
	return a->dir != NULL ? 0 : err_sys(ENOMEM, "cannot open '%s'", dir);
}
