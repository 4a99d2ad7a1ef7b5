/*
 * environment.c - see environment.h.
 *
 * The limits of execve(2) also apply to printed variables: a shell that has
 * exported more cannot start any program.
 */
#include "cli/env/environment.h"

#include "base/err.h"
#include "base/text.h"
#include "cli/env/env_names.h"
#include "cli/program.h"
#include "cli/records.h"
#include "client/client.h"
#include "txn/name.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <unistd.h>

/* Linux's MAX_ARG_STRLEN: for NAME=VALUE and its NUL. */
#define STRING_PAGES 32u
/* Linux allows no more, however large the stack may grow. */
#define TOTAL_MAX ((size_t)6 << 20)

#define FIRST_CAP 64u
/* A wrong prefix may select millions of keys. */
#define REFUSALS_MAX 100u

struct variable {
	struct slice name, value, key; /* in `text`; the key has no prefix */
	size_t layer;
	char text[]; /* NAME=VALUE, a NUL, the key */
};

struct reading {
	struct environment *environment;
	struct slice prefix;
	size_t layer;
	struct buf name, upper;
	size_t size, size_max; /* as execve(2) counts */
	struct buf previous;   /* key: a collection may come in several parts */
	unsigned refusals;
};

static void forget_variables(struct environment *e)
{
	while (e->count != 0)
		free(e->variables[--e->count]);
	free(e->merged);
	e->merged = NULL;
}

void environment_release(struct environment *e)
{
	forget_variables(e);
	free(e->variables);
	buf_release(&e->allowed);
	buf_release(&e->messages);
	buf_release(&e->reported);
}

int environment_allow(struct environment *e, const char *name)
{
	if (!env_pattern_is_valid(name))
		return err_set(
			KV_EUSAGE,
			"--allow requires one variable name or pattern in "
			"upper case, such as PATH or 'GIT_AUTHOR_*', not '%s'",
			name);
	buf_append(&e->allowed, name, strlen(name) + 1);
	return buf_failed(&e->allowed) ? err_no_memory("the environment") : 0;
}

int environment_check_prefix(struct slice prefix)
{
	char text[KEY_TEXT_MAX];

	if (!name_is_bare(prefix))
		return 0;
	key_text(prefix, text);
	return err_set(KV_EUSAGE,
		       "the prefix '%s' would also match other names: end it "
		       "with its separator, as in '%s:', or add --any-suffix",
		       text, text);
}

/* ---- messages ---- */

/* Moves err_text() to the next report. */
static int keep_message(struct environment *e)
{
	if (err_text()[0] != '\0')
		buf_append(&e->messages, err_text(), strlen(err_text()) + 1);
	return buf_failed(&e->messages) ? err_no_memory("the environment")
					: err_set(0, "%s", "");
}

/* Records err_text() as the reason for refusing a key. 0: read on. */
static int refuse(struct reading *r)
{
	if (++r->refusals > REFUSALS_MAX)
		return err_set(
			KV_EDATA,
			"more than %u keys were refused: check the prefix",
			REFUSALS_MAX);
	return keep_message(r->environment);
}

void environment_report(struct environment *e, int code)
{
	const struct buf *m = &e->messages;

	if (code != 0 && keep_message(e) != 0)
		program_complain();
	if (!slice_eq(buf_slice(m), buf_slice(&e->reported)))
		for (size_t at = 0; at < m->len; at += strlen(m->data + at) + 1)
			program_log("", program_invocation_short_name,
				    m->data + at);
	buf_release(&e->reported);
	e->reported = e->messages;
	e->messages = (struct buf){0};
}

/* ---- reading ---- */

static bool is_allowed(const struct environment *e, const char *name)
{
	const struct buf *names = &e->allowed;

	for (size_t at = 0; at < names->len; at += strlen(names->data + at) + 1)
		if (fnmatch(names->data + at, name, 0) == 0)
			return true;
	return !env_name_is_protected(name);
}

static int count_string(struct reading *r, size_t len)
{
	r->size += len + 1 + sizeof(char *);
	if (r->size <= r->size_max)
		return 0;
	return err_set(KV_ETOOBIG,
		       "the environment would exceed the system's limit of %zu "
		       "bytes: use a longer prefix",
		       r->size_max);
}

static int check_item(const struct reading *r, const struct item *item)
{
	const size_t max = STRING_PAGES * (size_t)sysconf(_SC_PAGESIZE) - 2;
	const char *name = r->upper.data;
	char key[KEY_TEXT_MAX];

	if (!is_allowed(r->environment, name))
		return err_set(KV_EDATA,
			       "key '%s' would set the protected variable "
			       "%.60s: rename the key, or use --allow %.60s",
			       key_text(item->key, key), name, name);
	if (item->part)
		return err_set(
			KV_EDATA,
			"'%s' holds a collection, which cannot be a variable",
			key_text(item->key, key));
	if (item->value.len != 0 &&
	    memchr(item->value.data, '\0', item->value.len) != NULL)
		return err_set(KV_EDATA,
			       "the value of '%s' contains a NUL byte, which a "
			       "variable cannot hold",
			       key_text(item->key, key));
	if (strlen(name) + item->value.len > max)
		return err_set(KV_ETOOBIG,
			       "the value of '%s' is too long for a variable: "
			       "the limit is %zu bytes with the name",
			       key_text(item->key, key), max);
	return 0;
}

/* Copies *s and makes it refer to the copy. Returns the end. */
static char *move_to(char *to, struct slice *s)
{
	if (s->len != 0)
		memcpy(to, s->data, s->len);
	s->data = to;
	return to + s->len;
}

static int add(const struct reading *r, struct slice value, struct slice key)
{
	struct environment *e = r->environment;
	struct slice name = slice_str(r->name.data);
	struct variable *v;
	char *at;

	if (e->count == e->cap) {
		size_t cap = e->cap != 0 ? 2 * e->cap : FIRST_CAP;
		void *grown = reallocarray(e->variables, cap, sizeof(void *));

		if (grown == NULL)
			return err_no_memory("the environment");
		e->variables = grown;
		e->cap = cap;
	}
	v = malloc(sizeof(*v) + name.len + value.len + key.len + 2);
	if (v == NULL)
		return err_no_memory("the environment");
	*v = (struct variable){
		.name = name, .value = value, .key = key, .layer = r->layer};
	at = move_to(v->text, &v->name);
	*at++ = '=';
	at = move_to(at, &v->value);
	*at++ = '\0';
	move_to(at, &v->key);
	e->variables[e->count++] = v;
	return 0;
}

/* As Consul stores one. */
static bool is_folder(const struct item *item)
{
	return item->value.len == 0 && item->key.data[item->key.len - 1] == '/';
}

static int take_item(void *arg, const struct item *item)
{
	struct reading *r = arg;
	struct slice rest = item->key;
	char key[KEY_TEXT_MAX];
	const char *why;
	int code;

	if (!slice_has_prefix(rest, r->prefix))
		return err_set(KV_EPROTO, "invalid reply: unexpected key '%s'",
			       key_text(item->key, key));
	rest = slice_of(rest.data + r->prefix.len, rest.len - r->prefix.len);
	if (is_folder(item))
		return 0;
	if (item->part && slice_eq(item->key, buf_slice(&r->previous)))
		return 0;
	buf_clear(&r->previous);
	buf_append_slice(&r->previous, item->key);
	buf_clear(&r->name);
	buf_clear(&r->upper);
	(void)env_name_append(&r->upper, rest, false);
	why = env_name_append(&r->name, rest, r->environment->keeps_case);
	if (why != NULL) {
		err_set(KV_EDATA, "key '%s' cannot become a variable: %s",
			key_text(item->key, key), why);
		return refuse(r);
	}
	buf_append_char(&r->name, '\0');
	buf_append_char(&r->upper, '\0');
	if (buf_failed(&r->name) || buf_failed(&r->upper))
		return err_no_memory("the environment");
	if (check_item(r, item) != 0)
		return refuse(r);
	code = count_string(r, rest.len + 1 + item->value.len);
	return code != 0 ? code : add(r, item->value, rest);
}

static int compare_to_name(const void *name, const void *variable)
{
	const struct variable *const *v = variable;

	return slice_cmp(*(const struct slice *)name, (*v)->name);
}

static int compare_variables(const void *a, const void *b)
{
	const struct variable *const *x = a, *const *y = b;
	int order = compare_to_name(&(*x)->name, y);

	if (order == 0 && (*x)->layer != (*y)->layer)
		return (*x)->layer < (*y)->layer ? -1 : 1;
	return order != 0 ? order : slice_cmp((*x)->key, (*y)->key);
}

static int check_collisions(struct reading *r, const struct slice *prefixes)
{
	const struct environment *e = r->environment;
	char start[KEY_TEXT_MAX], one[KEY_TEXT_MAX], other[KEY_TEXT_MAX],
		name[KEY_TEXT_MAX];
	int code = 0;

	for (size_t i = 1; code == 0 && i < e->count; i++) {
		const struct variable *a = e->variables[i - 1];
		const struct variable *b = e->variables[i];

		if (!slice_eq(a->name, b->name) || a->layer != b->layer)
			continue;
		key_text(prefixes[a->layer], start);
		err_set(KV_EDATA,
			"keys '%s%s' and '%s%s' both become %s: rename "
			"or delete one",
			start, key_text(a->key, one), start,
			key_text(b->key, other), key_text(a->name, name));
		code = refuse(r);
	}
	return code;
}

/* Of variables with one name, the last stays. */
static void drop_overridden(struct environment *e)
{
	size_t n = 0;

	for (size_t i = 0; i < e->count; i++) {
		if (n != 0 &&
		    slice_eq(e->variables[n - 1]->name, e->variables[i]->name))
			free(e->variables[--n]);
		e->variables[n++] = e->variables[i];
	}
	e->count = n;
}

/* setenv(3) would take quadratic time, and keep duplicates of a name. */
static int merge(struct reading *r)
{
	struct environment *e = r->environment;
	size_t inherited = 0, n = 0;
	int code = 0;

	while (environ[inherited] != NULL)
		inherited++;
	e->merged = calloc(inherited + e->count + 1, sizeof(char *));
	if (e->merged == NULL)
		return err_no_memory("the environment");
	for (size_t i = 0; code == 0 && i < inherited; i++) {
		struct slice name =
			slice_of(environ[i], strcspn(environ[i], "="));

		if (bsearch(&name, e->variables, e->count, sizeof(void *),
			    compare_to_name) != NULL)
			continue;
		e->merged[n++] = environ[i];
		code = count_string(r, strlen(environ[i]));
	}
	for (size_t i = 0; i < e->count; i++)
		e->merged[n++] = e->variables[i]->text;
	return code;
}

int environment_read(struct environment *e, kv *db,
		     const struct slice *prefixes, size_t n)
{
	/* A key that the user may not read is an error, not an omission.
	 * Servers that predate users reject the flag. */
	struct range range = {.whole = getenv("KV_TOKEN_FILE") != NULL};
	const size_t limit = (size_t)sysconf(_SC_ARG_MAX);
	struct reading r = {
		.environment = e,
		.size_max = limit < TOTAL_MAX ? limit : TOTAL_MAX,
	};
	char text[KEY_TEXT_MAX];
	int code = 0;

	forget_variables(e);
	for (; code == 0 && r.layer < n; r.layer++) {
		r.prefix = range.prefix = prefixes[r.layer];
		code = client_scan(db, &range, 0, take_item, NULL, &r);
	}
	buf_release(&r.name);
	buf_release(&r.upper);
	buf_release(&r.previous);
	if (code != 0)
		return code;
	if (e->count == 0 && r.refusals == 0)
		return err_set(KV_ENOTFOUND, "no key begins with '%s'%s",
			       key_text(prefixes[0], text),
			       n > 1 ? " or another of the prefixes" : "");
	if (e->count != 0)
		qsort(e->variables, e->count, sizeof(void *),
		      compare_variables);
	code = check_collisions(&r, prefixes);
	if (code == 0 && r.refusals != 0)
		code = err_set(KV_EDATA, "%s", "");
	drop_overridden(e);
	return code != 0 ? code : merge(&r);
}

/* ---- writing ---- */

/* Text input drops a CR before a newline and a byte order mark after one. */
static bool needs_separator(struct slice text, size_t at)
{
	struct slice rest = slice_of(text.data + at + 1, text.len - at - 1);

	if (text.data[at] == '\r')
		return slice_has_prefix(rest, slice_str("\n"));
	return text.data[at] == '\n' &&
	       slice_has_prefix(rest, slice_str(TEXT_BOM));
}

static void write_quoted(struct buf *out, struct slice text, bool is_format)
{
	buf_append_char(out, '\'');
	for (size_t i = 0; i < text.len; i++) {
		char c = text.data[i];

		buf_append_char(out, c);
		if (c == '\'')
			buf_append_str(out, "\\''");
		else if (c == '%' && is_format)
			buf_append_char(out, c);
		else if (needs_separator(text, i))
			buf_append_str(out, "''");
	}
	buf_append_char(out, '\'');
}

/* Whether record_escape() found more than backslashes, tabs and newlines. */
static bool has_controls(struct slice escaped)
{
	for (size_t i = 0; i + 1 < escaped.len; i++)
		if (escaped.data[i] == '\\' &&
		    strchr("\\tn", escaped.data[++i]) == NULL)
			return true;
	return false;
}

/* Command substitution drops trailing newlines, so they stay outside. */
static void write_for_terminal(struct buf *out, struct slice value)
{
	struct buf escaped = {0};
	size_t len = value.len;

	while (len != 0 && value.data[len - 1] == '\n')
		len--;
	record_escape(&escaped, slice_of(value.data, len));
	out->failed |= buf_failed(&escaped);
	if (has_controls(buf_slice(&escaped))) {
		buf_append_str(out, "\"$(printf -- ");
		write_quoted(out, buf_slice(&escaped), true);
		buf_append_str(out, ")\"");
		if (len < value.len)
			write_quoted(
				out,
				slice_of(value.data + len, value.len - len),
				false);
	} else {
		write_quoted(out, value, false);
	}
	buf_release(&escaped);
}

int environment_write(const struct environment *e, bool for_terminal,
		      struct buf *out)
{
	for (size_t i = 0; i < e->count; i++) {
		const struct variable *v = e->variables[i];

		buf_append_str(out, "export ");
		buf_append_slice(out, v->name);
		buf_append_char(out, '=');
		if (for_terminal)
			write_for_terminal(out, v->value);
		else
			write_quoted(out, v->value, false);
		buf_append_char(out, '\n');
	}
	if (!buf_failed(out))
		return 0;
	buf_clear(out);
	return err_no_memory("the environment");
}

int environment_become(const struct environment *e, char *const *command,
		       const sigset_t *mask)
{
	char **inherited = environ;
	int status;

	environ = e->merged;
	status = program_become(command, -1, mask);
	environ = inherited;
	return status;
}

int environment_use(struct environment *e, int code, char *const *command,
		    struct out *out)
{
	sigset_t mask;

	environment_report(e, code);
	if (code == 0 && command == NULL)
		code = environment_write(e, isatty(out->fd), &out->buf);
	if (code != 0 || command == NULL)
		return program_end(out, code);
	sigprocmask(SIG_SETMASK, NULL, &mask);
	return environment_become(e, command, &mask);
}
