/*
 * err.c - see err.h and cause.h. The table in kv.h is the only list of codes;
 * names, exit statuses and texts are expanded from it.
 */
#include "base/cause.h"

#include <errno.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

static thread_local char err_kept[ERR_TEXT_MAX];
static thread_local enum cause cause_kept;

static const struct {
	int code;
	const char *name;
	int status;
	const char *text;
} results[] = {{KV_OK, "OK", 0, "done"},
#define ERR_ROW(symbol, number, name, status, text) \
	{symbol, name, status, text},
	       KV_RESULTS(ERR_ROW)
#undef ERR_ROW
};

#define NRESULTS countof(results)

/* The rows stand in the order of their codes, 0, -1, -2, ... */
static size_t result_row(int code)
{
	size_t i = code <= 0 ? (size_t)-code : NRESULTS;

	return i < NRESULTS ? i : (size_t)-KV_EPROTO;
}

int err_set(int code, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	memcpy(err_kept, text, strlen(text) + 1);
	return err_because(CAUSE_NONE, code);
}

int err_because(enum cause cause, int code)
{
	cause_kept = cause;
	return code;
}

enum cause err_cause(void)
{
	return cause_kept;
}

static const char *const cause_names[] = {
	[CAUSE_NEEDS_TLS] = "needs_tls",
	[CAUSE_NOT_ADMITTED] = "not_admitted",
	[CAUSE_WRONG_TYPE] = "wrong_type",
	[CAUSE_NOT_INTEGER] = "not_integer",
	[CAUSE_LOCK_LOST] = "lock_lost",
	[CAUSE_REPLY_LIMIT] = "reply_limit",
	[CAUSE_NODES_DOWN] = "nodes_down",
	[CAUSE_BAD_CURSOR] = "bad_cursor",
	[CAUSE_MAKING_ROOM] = "making_room",
	[CAUSE_NEEDS_SCAN] = "needs_scan",
};

#define NCAUSES countof(cause_names)

const char *cause_name(enum cause cause)
{
	return (size_t)cause < NCAUSES ? cause_names[cause] : NULL;
}

enum cause cause_from_name(const char *name)
{
	for (size_t i = 1; i < NCAUSES; i++)
		if (strcmp(name, cause_names[i]) == 0)
			return (enum cause)i;
	return CAUSE_NONE;
}

void err_save(struct err_saved *e)
{
	e->cause = cause_kept;
	memcpy(e->text, err_kept, sizeof(e->text));
}

int err_restore(int code, const struct err_saved *e)
{
	return err_because(e->cause, err_set(code, "%s", e->text));
}

int err_no_memory(const char *what)
{
	return err_set(KV_ENOMEM, "out of memory for %s", what);
}

void log_printf(void (*log)(void *arg, const char *line), void *arg,
		const char *fmt, ...)
{
	char line[4096];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(line, sizeof(line), fmt, ap);
	va_end(ap);
	log(arg, line);
}

static int code_from_errno(int errno_value)
{
	switch (errno_value) {
	case ENOSPC:
	case EDQUOT:
	case EFBIG:
	case EMFILE:
	case ENFILE:
		return KV_EFULL;
	case EACCES:
	case EPERM:
	case EROFS:
		return KV_EPERM;
	case ENOMEM:
		return KV_ENOMEM;
	default:
		return KV_EIO;
	}
}

/* Some are for what fs.h refuses to open, where the system's text would send
 * the reader elsewhere. */
static const char *reason(int errno_value)
{
	switch (errno_value) {
	case ELOOP:
		return "refusing to follow a symbolic link";
	case EMLINK:
		return "refusing to use a hard-linked file whose owner differs "
		       "from its directory's";
	case ENXIO:
		return "not a regular file";
	default:
		return strerror(errno_value);
	}
}

int err_sys(int errno_value, const char *fmt, ...)
{
	va_list ap;
	int n;

	va_start(ap, fmt);
	n = vsnprintf(err_kept, sizeof(err_kept), fmt, ap);
	va_end(ap);
	if (n >= 0 && (size_t)n < sizeof(err_kept))
		snprintf(err_kept + n, sizeof(err_kept) - (size_t)n, ": %s",
			 reason(errno_value));
	cause_kept = errno_value == EROFS ? CAUSE_READ_ONLY_FS : CAUSE_NONE;
	return code_from_errno(errno_value);
}

const char *err_text(void)
{
	return err_kept;
}

const char *err_name(int code)
{
	return results[result_row(code)].name;
}

int err_from_name(const char *name)
{
	for (size_t i = 0; i < NRESULTS; i++)
		if (strcmp(results[i].name, name) == 0)
			return results[i].code;
	return KV_EPROTO;
}

int err_exit_status(int code)
{
	return results[result_row(code)].status;
}

const char *kv_strerror(int code)
{
	return results[result_row(code)].text;
}

const char *kv_error_detail(void)
{
	return err_kept;
}
