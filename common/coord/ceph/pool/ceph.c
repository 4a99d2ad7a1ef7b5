/*
 * ceph.c - the connection, and calls; see ceph.h.
 *
 * librados takes the bounds of a listing as C strings, and never lists the
 * lower bound itself. So names are stored without NUL and with a mark at their
 * end: the bytes 0, 1 and 2 become ESCAPE and 1, 2 or 3. That keeps their
 * order, and a name without its mark sorts just before it.
 */
#include "coord/ceph/pool/ceph.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/library.h"
#include "base/number.h"
#include "base/thread.h"
#include "coord/ceph/pool/sources.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <rados/librados.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/time.h>

/* clang-format off */
#define FUNCTIONS(F)                                                           \
	F(aio_create_completion2) F(aio_get_return_value)                      \
	F(aio_read_op_operate) F(aio_release) F(aio_write_op_operate)          \
	F(conf_get) F(conf_parse_env) F(conf_read_file) F(conf_set) F(connect) \
	F(create2) F(create_read_op) F(create_write_op)                        \
	F(ioctx_create) F(ioctx_destroy) F(ioctx_set_namespace)                \
	F(lock_exclusive) F(nobjects_list_close) F(nobjects_list_next)         \
	F(nobjects_list_open) F(omap_get_end) F(omap_get_next2)                \
	F(read_op_omap_get_vals2) F(read_op_omap_get_vals_by_keys2)            \
	F(read_op_read) F(release_read_op) F(release_write_op)                 \
	F(set_pool_full_try) F(shutdown) F(unlock) F(write_op_append)          \
	F(write_op_assert_exists) F(write_op_create) F(write_op_exec)          \
	F(write_op_omap_clear) F(write_op_omap_cmp2) F(write_op_omap_rm_keys2) \
	F(write_op_omap_set2) F(write_op_remove) F(aio_get_version)            \
	F(aio_notify) F(aio_unwatch) F(aio_watch2) F(notify_ack)               \
	F(watch_flush)
/* clang-format on */

/* librados.connect(...) is rados_connect(...). */
#define MEMBER(name) typeof(rados_##name) *name;
static struct librados {
	FUNCTIONS(MEMBER)
} librados;

STAILQ_HEAD(calls, ceph_call);

enum watch_state { WATCH_NONE, WATCH_PENDING, WATCH_ACTIVE, WATCH_BROKEN };

struct watch {
	_Atomic(enum watch_state) state;
	uint64_t cookie, retry_ms;
	const char *object; /* NULL: there has never been one */
	ceph_hear_fn *fn;
	void *arg;
};

struct ceph {
	rados_t cluster;    /* NULL: the connection is another's */
	struct ceph *owner; /* of the connection */
	struct watch watch;
	/* For the owner: watch and notify operations under way, the weight of
	 * their messages, and whether somebody waits for that to fall. */
	atomic_uint notifying;
	atomic_size_t notify_weight;
	atomic_bool notify_awaited;
	rados_ioctx_t io;
	uint64_t timeout_ms;
	struct omap_size omap_limit;
	size_t under_way;
	void (*wake)(void *arg);
	void *arg;
	pthread_mutex_t lock; /* of `ended` */
	pthread_cond_t has_ended;
	struct calls ended;
};

#define END '\1'
#define ESCAPE '\2'

/* librados sends a write again when a connection breaks, and an OSD recognises
 * the last 3,000 of a placement group. An older one would be refused for what
 * it has changed itself. So a refusal that took this long proves nothing. */
#define LATE_MS 3000u

/* Left to itself librados waits for ever, or for five minutes. */
#define TIMEOUT_S 10

/* ---- the connection ---- */

#define SYMBOL(name) {"rados_" #name, offsetof(struct librados, name)},
static const struct library_symbol symbols[] = {FUNCTIONS(SYMBOL){0}};
static struct library library = {
	.file = "librados.so.2", .symbols = symbols, .table = &librados};

static struct ceph *ceph_new(void)
{
	struct ceph *c = calloc(1, sizeof(*c));

	if (c == NULL)
		return NULL;
	pthread_mutex_init(&c->lock, NULL);
	pthread_cond_init(&c->has_ended, NULL);
	STAILQ_INIT(&c->ended);
	c->owner = c;
	return c;
}

/* The effective value of a numeric option; `absent` if there is none. */
static double get_number(struct ceph *c, const char *option, double absent)
{
	char text[32];

	return librados.conf_get(c->cluster, option, text, sizeof(text)) == 0
		       ? strtod(text, NULL)
		       : absent;
}

static bool is_set(struct ceph *c, const char *option)
{
	char text[2] = "";

	return librados.conf_get(c->cluster, option, text, sizeof(text)) ==
		       -ENAMETOOLONG ||
	       *text != '\0';
}

static void set_number(struct ceph *c, const char *option, double value)
{
	char text[32];

	snprintf(text, sizeof(text), "%.10g", value);
	librados.conf_set(c->cluster, option, text);
}

/* Replaces librados's default, `unset`, and returns the seconds in effect. What
 * is set here overrides all other sources from then on. */
static double default_timeout(struct ceph *c, const char *option, double unset)
{
	double seconds = get_number(c, option, unset);

	if (seconds > 0 && seconds != unset)
		return seconds;
	set_number(c, option, TIMEOUT_S);
	return TIMEOUT_S;
}

/* OSDs that come back have other addresses. If none is left to tell of that,
 * librados asks the monitors only when a call seems slow. That has to be before
 * the call is given up, or it never learns. */
static void notice_slow_calls(struct ceph *c, double timeout)
{
	double slow = get_number(c, "objecter_timeout", timeout);

	if (slow + get_number(c, "objecter_tick_interval", timeout) < timeout)
		return;
	set_number(c, "objecter_timeout", timeout / 10);
	set_number(c, "objecter_tick_interval", timeout / 10);
}

void ceph_update_timeouts(struct ceph *c)
{
	double seconds = default_timeout(c, "rados_osd_op_timeout", 0);

	default_timeout(c, "rados_mon_op_timeout", 0);
	notice_slow_calls(c, seconds);
	c->timeout_ms = (uint64_t)(MIN(seconds, UINT32_MAX) * 1000);
}

/* Buckets are never merged, so a tiny threshold must not shatter the store. */
static void read_omap_limit(struct ceph *c)
{
	double entries = get_number(
		c, "osd_deep_scrub_large_omap_object_key_threshold", 200000);
	double bytes = get_number(
		c, "osd_deep_scrub_large_omap_object_value_sum_threshold",
		1 << 30);

	c->omap_limit.entries = (uint64_t)MIN(MAX(entries, 1000), 0x1p62);
	c->omap_limit.bytes = (uint64_t)MIN(MAX(bytes, 1 << 20), 0x1p62);
}

/* As for Ceph's programs, only a file that an argument names must exist. */
static int configure(struct ceph *c, const struct ceph_sources *s,
		     bool *has_file)
{
	const char *file = s->file != NULL ? s->file : getenv("CEPH_CONF");
	int e = file != NULL || !s->skips_defaults
			? librados.conf_read_file(c->cluster, s->file)
			: -ENOENT;

	if (e != 0 && (e != -ENOENT || s->file != NULL))
		return err_set(KV_EUSAGE,
			       "cannot read Ceph configuration '%s': %s; "
			       "specify the file with --ceph-conf",
			       file != NULL ? file : "/etc/ceph/ceph.conf",
			       strerror(-e));
	*has_file = e == 0;
	librados.conf_parse_env(c->cluster, NULL);
	/* It limits the wait for the monitors, so it cannot come from them. */
	default_timeout(c, "client_mount_timeout", 300);
	/* At these limits it would stop the thread that starts a call. */
	librados.conf_set(c->cluster, "objecter_inflight_ops", "0");
	librados.conf_set(c->cluster, "objecter_inflight_op_bytes", "0");
	return 0;
}

static int open_pool(struct ceph *c, const char *name)
{
	const char *slash = strchrnul(name, '/');
	char *pool = strndup(name, (size_t)(slash - name));
	int e = pool != NULL ? librados.ioctx_create(c->cluster, pool, &c->io)
			     : -ENOMEM;

	free(pool);
	if (e != 0)
		return err_set(KV_EUNREACHABLE,
			       "cannot open Ceph pool '%.*s': %s",
			       (int)(slash - name), name,
			       e == -ENOENT ? "no such pool; create it with "
					      "'ceph osd pool create'"
					    : strerror(-e));
	if (*slash == '/')
		librados.ioctx_set_namespace(c->io, slash + 1);
	/* Else all writes to a full pool wait, deletions too. */
	librados.set_pool_full_try(c->io);
	return 0;
}

static int create(struct ceph *c, const struct ceph_sources *s)
{
	char *name;
	int e;

	if (asprintf(&name, "client.%s", s->user) < 0)
		return err_set(KV_ENOMEM, "out of memory");
	e = librados.create2(&c->cluster, s->cluster, name, 0);
	free(name);
	return e == 0 ? 0 : err_sys(-e, "cannot initialise librados");
}

/* librados returns ENOENT both without monitors and without a keyring. */
static int check_monitors(struct ceph *c)
{
	char service[256] = "";

	if (is_set(c, "mon_host") || is_set(c, "mon_host_override") ||
	    is_set(c, "monmap"))
		return 0;
	librados.conf_get(c->cluster, "mon_dns_srv_name", service,
			  sizeof(service));
	return ceph_sources_check_dns(service);
}

static int connect_to(struct ceph *c, const struct ceph_sources *s)
{
	bool has_file = false;
	int e, r = create(c, s);

	if (r == 0)
		r = configure(c, s, &has_file);
	if (r != 0)
		return r;
	e = librados.connect(c->cluster);
	if (e != 0 && !has_file && (r = check_monitors(c)) != 0)
		return r;
	if (e == -EPERM || e == -EACCES || e == -ENOENT)
		return err_set(KV_EPERM,
			       "cannot authenticate to Ceph as client.%s: %s; "
			       "check --ceph-user and its keyring",
			       s->user, strerror(-e));
	if (e != 0)
		return err_set(
			KV_EUNREACHABLE,
			"cannot reach the Ceph monitors: %s; try 'ceph status'",
			strerror(-e));
	/* Only now is the monitors' configuration known. */
	ceph_update_timeouts(c);
	read_omap_limit(c);
	return 0;
}

int ceph_open(struct ceph **out, const struct ceph_options *options,
	      void (*wake)(void *arg), void *arg)
{
	const char *failure = library_load(&library);
	struct ceph_sources sources;
	struct ceph *c;
	int r;

	if (failure != NULL)
		return err_set(
			KV_EUNREACHABLE,
			"cannot load the Ceph library: %s; install librados2",
			failure);
	c = ceph_new();
	if (c == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	c->wake = wake;
	c->arg = arg;
	r = ceph_sources_init(&sources, options);
	if (r == 0)
		r = connect_to(c, &sources);
	ceph_sources_release(&sources);
	if (r == 0)
		r = open_pool(c, options->pool);
	if (r != 0)
		ceph_close(c);
	else
		*out = c;
	return r;
}

struct ceph *ceph_share(struct ceph *c)
{
	struct ceph *other = ceph_new();

	if (other == NULL)
		return NULL;
	other->owner = c->owner;
	other->io = c->io;
	other->timeout_ms = c->timeout_ms;
	other->omap_limit = c->omap_limit;
	return other;
}

static bool end_hints(struct ceph *c);

void ceph_close(struct ceph *c)
{
	if (c == NULL)
		return;
	/* Hints that are left may use the context until the shutdown. */
	if (c->cluster != NULL && c->io != NULL && end_hints(c))
		librados.ioctx_destroy(c->io);
	if (c->cluster != NULL)
		librados.shutdown(c->cluster);
	pthread_cond_destroy(&c->has_ended);
	pthread_mutex_destroy(&c->lock);
	free(c);
}

uint64_t ceph_timeout_ms(const struct ceph *c)
{
	return c->timeout_ms;
}

struct omap_size ceph_omap_limit(const struct ceph *c)
{
	return c->omap_limit;
}

/* ---- names ---- */

/* NULL: the call fails. */
static void *allocate(struct ceph_call *call, size_t n, size_t size)
{
	void *p = arena_alloc(&call->memory, n, size);

	if (p == NULL)
		call->error = ENOMEM;
	return p;
}

size_t ceph_name_size(struct slice name)
{
	size_t size = name.len + 1;

	for (size_t i = 0; i < name.len; i++)
		size += (unsigned char)name.data[i] <= ESCAPE;
	return size;
}

/* A NUL follows it. */
static struct slice escape(struct ceph_call *call, struct slice name, bool ends)
{
	char *text = allocate(call, name.len + 1, 2), *to = text;

	if (text == NULL)
		return slice_str("");
	for (size_t i = 0; i < name.len; i++) {
		bool is_low = (unsigned char)name.data[i] <= ESCAPE;

		if (is_low)
			*to++ = ESCAPE;
		*to++ = (char)(name.data[i] + is_low);
	}
	if (ends)
		*to++ = END;
	*to = '\0';
	return slice_of(text, (size_t)(to - text));
}

/* Empty: escape() has not made it. */
static struct slice unescape(struct ceph_call *call, const char *text,
			     size_t len)
{
	char *name =
		len > 1 && text[len - 1] == END ? allocate(call, len, 1) : NULL;
	size_t n = 0;

	for (size_t i = 0; name != NULL && i < len - 1; i++) {
		bool is_low = text[i] == ESCAPE;
		unsigned char byte =
			(unsigned char)(text[i += is_low] - is_low);

		if (is_low != (byte <= ESCAPE) || i == len - 1)
			return slice_of(NULL, 0);
		name[n++] = (char)byte;
	}
	return slice_of(name, n);
}

static int by_name(const void *name, const void *pair)
{
	return slice_cmp(*(const struct slice *)name,
			 ((const struct pair *)pair)->name);
}

struct slice pairs_find(const struct pairs *p, struct slice name)
{
	const struct pair *found = NULL;

	if (pairs_count(p) != 0)
		found = bsearch(&name, p->buf.data, pairs_count(p),
				sizeof(*found), by_name);
	return found != NULL ? found->value : slice_of(NULL, 0);
}

/* Pairs as librados wants them. */
struct columns {
	const char **names, **values;
	size_t *name_lens, *value_lens;
	size_t n;
};

static struct columns columns_of(struct ceph_call *call, const struct pairs *p)
{
	size_t n = pairs_count(p);
	struct columns c = {0};

	if (buf_failed(&p->buf))
		call->error = ENOMEM;
	if (n == 0)
		return c;
	c.names = allocate(call, n, sizeof(*c.names));
	c.values = allocate(call, n, sizeof(*c.values));
	c.name_lens = allocate(call, n, sizeof(*c.name_lens));
	c.value_lens = allocate(call, n, sizeof(*c.value_lens));
	for (; c.n < n && call->error == 0; c.n++) {
		struct pair pair = pairs_at(p, c.n);
		struct slice name = escape(call, pair.name, true);

		c.names[c.n] = name.data;
		c.name_lens[c.n] = name.len;
		c.values[c.n] = pair.value.data;
		c.value_lens[c.n] = pair.value.len;
	}
	return c;
}

/* ---- calls begin ---- */

static bool is_read(const struct ceph_call *call)
{
	return call->verb == CEPH_READ || call->verb == CEPH_LOAD;
}

static void start_read(struct ceph_call *call)
{
	rados_read_op_t op = librados.create_read_op();
	struct columns get = columns_of(call, &call->get);

	if (call->verb == CEPH_LOAD)
		librados.read_op_read(op, 0, call->size, call->into,
				      &call->size, NULL);
	if (get.n != 0)
		librados.read_op_omap_get_vals_by_keys2(
			op, get.names, get.n, get.name_lens,
			&call->found_iterator, NULL);
	if (call->list.max != 0)
		librados.read_op_omap_get_vals2(
			op,
			escape(call, call->list.from, call->list.behind).data,
			escape(call, call->list.prefix, false).data,
			call->list.max, &call->listed_iterator, &call->has_more,
			NULL);
	if (call->error == 0)
		call->error = -librados.aio_read_op_operate(
			op, call->ceph->io, call->completion, call->object, 0);
	librados.release_read_op(op);
}

/* The OSD adds, so that writers do not get in each other's way. Its class
 * "numops" takes two strings, each behind its length. */
static void add_to_counter(struct ceph_call *call, rados_write_op_t op)
{
	struct slice name = escape(call, call->counter.name, true);
	char *in = allocate(call, 8 + name.len + INT_TEXT_MAX, 1);
	size_t digits;

	if (in == NULL)
		return;
	digits = int_to_text(in + 8 + name.len, call->counter.by);
	put_le32(in, (uint32_t)name.len);
	memcpy(in + 4, name.data, name.len);
	put_le32(in + 4 + name.len, (uint32_t)digits);
	librados.write_op_exec(op, "numops", "add", in, 8 + name.len + digits,
			       NULL);
}

static void start_write(struct ceph_call *call)
{
	rados_write_op_t op = librados.create_write_op();
	struct columns expect = columns_of(call, &call->expect);
	struct columns unset = columns_of(call, &call->unset);
	struct columns set = columns_of(call, &call->set);

	if (call->verb == CEPH_CREATE)
		librados.write_op_create(op, LIBRADOS_CREATE_EXCLUSIVE, NULL);
	else if (call->verb == CEPH_APPEND)
		librados.write_op_append(op, call->bytes.data, call->bytes.len);
	else if (call->verb == CEPH_REMOVE)
		librados.write_op_remove(op);
	else
		librados.write_op_assert_exists(op);
	for (size_t i = 0; i < expect.n; i++)
		librados.write_op_omap_cmp2(
			op, expect.names[i], LIBRADOS_CMPXATTR_OP_EQ,
			expect.values[i], expect.name_lens[i],
			expect.value_lens[i], NULL);
	if (call->clear)
		librados.write_op_omap_clear(op);
	if (unset.n != 0)
		librados.write_op_omap_rm_keys2(op, unset.names,
						unset.name_lens, unset.n);
	if (set.n != 0)
		librados.write_op_omap_set2(op, set.names, set.values,
					    set.name_lens, set.value_lens,
					    set.n);
	if (call->counter.by != 0)
		add_to_counter(call, op);
	call->started_ms = clock_monotonic_ms();
	if (call->error == 0)
		call->error = -librados.aio_write_op_operate(
			op, call->ceph->io, call->completion, call->object,
			NULL, 0);
	librados.release_write_op(op);
}

/* On a thread of librados. Once the lock is free, all may be gone. */
static void on_ended(rados_completion_t completion, void *arg)
{
	struct ceph_call *call = arg;
	struct ceph *c = call->ceph;

	(void)completion;
	pthread_mutex_lock(&c->lock);
	if (STAILQ_EMPTY(&c->ended) && c->wake != NULL)
		c->wake(c->arg);
	STAILQ_INSERT_TAIL(&c->ended, call, next);
	pthread_cond_signal(&c->has_ended);
	pthread_mutex_unlock(&c->lock);
}

static void *submit(void *arg)
{
	struct ceph_call *call = arg;

	if (is_read(call))
		start_read(call);
	else
		start_write(call);
	if (call->error != 0)
		on_ended(NULL, call);
	return NULL;
}

/* librados takes several microseconds for each name of a write, so one with
 * more is submitted by a thread of its own. */
#define NAMES_IN_PLACE 2048u

void ceph_start(struct ceph *c, struct ceph_call *call)
{
	call->ceph = c;
	c->under_way++;
	call->error = -librados.aio_create_completion2(call, on_ended,
						       &call->completion);
	call->has_thread = pairs_count(&call->set) + pairs_count(&call->unset) >
				   NAMES_IN_PLACE &&
			   thread_start(&call->thread, submit, call) == 0;
	if (!call->has_thread)
		(void)submit(call);
}

/* ---- and end ---- */

/* Names that others have put there are left out. */
static void take_pairs(struct ceph_call *call, void *iterator, struct pairs *p)
{
	size_t text_len, len;
	char *text, *value;

	while (iterator != NULL && call->error == 0 &&
	       librados.omap_get_next2(iterator, &text, &value, &text_len,
				       &len) == 0 &&
	       text != NULL) {
		struct slice name = unescape(call, text, text_len);

		if (name.len != 0)
			pairs_add(p, name,
				  slice_of(len != 0 ? value : "", len));
	}
	if (buf_failed(&p->buf))
		call->error = ENOMEM;
}

static void end(struct ceph_call *call)
{
	int e = 0;

	if (call->has_thread)
		pthread_join(call->thread, NULL);
	if (call->error == 0)
		e = librados.aio_get_return_value(call->completion);
	if (e == -ECANCELED &&
	    clock_monotonic_ms() - call->started_ms > LATE_MS)
		e = -ETIMEDOUT;
	if (e < 0)
		call->error = -e;
	else if (call->error == 0)
		call->object_version =
			librados.aio_get_version(call->completion);
	take_pairs(call, call->found_iterator, &call->found);
	take_pairs(call, call->listed_iterator, &call->listed);
	call->more = call->has_more != 0;
	/* Nobody could tell where to go on. */
	if (call->error == 0 && call->more && pairs_count(&call->listed) == 0)
		call->error = EILSEQ;
	assert(call->ceph->under_way != 0);
	call->ceph->under_way--;
	if (call->done != NULL)
		call->done(call);
}

static void tell_ended(struct ceph *c, bool waits)
{
	struct calls calls = STAILQ_HEAD_INITIALIZER(calls);
	struct ceph_call *call;

	pthread_mutex_lock(&c->lock);
	while (waits && STAILQ_EMPTY(&c->ended))
		pthread_cond_wait(&c->has_ended, &c->lock);
	STAILQ_CONCAT(&calls, &c->ended);
	pthread_mutex_unlock(&c->lock);
	while ((call = STAILQ_FIRST(&calls)) != NULL) {
		STAILQ_REMOVE_HEAD(&calls, next);
		end(call);
	}
}

void ceph_poll(struct ceph *c)
{
	tell_ended(c, false);
}

void ceph_drain(struct ceph *c)
{
	while (c->under_way != 0)
		tell_ended(c, true);
}

static int explain(int error, const char *object, bool reads)
{
	static const struct {
		int error, code;
		const char *why;
	} known[] = {
		{ECANCELED, KV_ECONDITION, "modified by another client"},
		{EEXIST, KV_ECONDITION, "object already exists"},
		{ENOENT, KV_ENOTFOUND, "no such object"},
		{EBUSY, KV_ELOCKED, "locked by another client"},
		{ENOSPC, KV_EFULL, "the cluster is full; see 'ceph df'"},
		{EDQUOT, KV_EFULL, "the pool has reached its quota"},
		{EPERM, KV_EPERM, "the user needs 'allow rwx' on the pool"},
		{EMSGSIZE, KV_ETOOBIG, "the write exceeds osd_max_write_size"},
		{EOPNOTSUPP, KV_EIO,
		 "the pool must be replicated, and its OSDs must allow the "
		 "classes lock and numops"},
		{ESHUTDOWN, KV_EUNKNOWN,
		 "this client is on the blocklist; restart the server"},
		{ETIMEDOUT, KV_EUNKNOWN, "timed out; see 'ceph status'"},
		{ENOMEM, KV_ENOMEM, "out of memory"},
	};
	int code = reads ? KV_EIO : KV_EUNKNOWN;
	const char *why = strerror(error);

	for (size_t i = 0; i < countof(known); i++) {
		if (known[i].error == error) {
			code = known[i].code;
			why = known[i].why;
		}
	}
	return err_set(reads && code == KV_EUNKNOWN ? KV_EUNAVAILABLE : code,
		       "cannot %s Ceph object '%s': %s",
		       reads ? "read" : "write", object, why);
}

int ceph_result(const struct ceph_call *call)
{
	return call->error == 0
		       ? 0
		       : explain(call->error, call->object, is_read(call));
}

void ceph_call_release(struct ceph_call *call)
{
	struct pairs *lists[] = {&call->get, &call->expect, &call->unset,
				 &call->set, &call->found,  &call->listed};

	for (size_t i = 0; i < countof(lists); i++)
		buf_release(&lists[i]->buf);
	if (call->found_iterator != NULL)
		librados.omap_get_end(call->found_iterator);
	if (call->listed_iterator != NULL)
		librados.omap_get_end(call->listed_iterator);
	if (call->completion != NULL)
		librados.aio_release(call->completion);
	arena_release(&call->memory);
}

/* ---- hints ---- */

/* The OSD forgets a silent watcher after this long. Until then, each message
 * stays under way for NOTIFY_MS; the other watchers get it at once. */
#define WATCH_S 15u
#define WATCH_RETRY_MS 1000u
#define NOTIFY_MS 1000u
#define NOTIFYING_MAX 1024u

/* These operations have no timeout: while Ceph is away, they never end. */
#define CLOSE_WAIT_S 2

/* A message weighs its bytes and a fixed amount: half of NOTIFYING_MAX small
 * messages make the connection busy. */
#define NOTIFY_BUSY_WEIGHT ((size_t)16 << 20)
#define NOTIFY_WEIGHT (NOTIFY_BUSY_WEIGHT / (NOTIFYING_MAX / 2))

static void on_message(void *arg, uint64_t id, uint64_t cookie, uint64_t from,
		       void *data, size_t len)
{
	struct ceph *c = arg;

	(void)from;
	c->watch.fn(c->watch.arg, slice_of(data, len));
	librados.notify_ack(c->io, c->watch.object, id, cookie, NULL, 0);
}

static void on_watch_error(void *arg, uint64_t cookie, int error)
{
	(void)cookie;
	(void)error;
	((struct ceph *)arg)->watch.state = WATCH_BROKEN;
}

static void count_ended(struct ceph *owner)
{
	pthread_mutex_lock(&owner->lock);
	if (--owner->notifying == 0)
		pthread_cond_broadcast(&owner->has_ended);
	pthread_mutex_unlock(&owner->lock);
}

static void on_watching(rados_completion_t completion, void *arg)
{
	struct ceph *c = arg;
	enum watch_state pending = WATCH_PENDING;

	if (librados.aio_get_return_value(completion) < 0)
		c->watch.state = WATCH_NONE;
	else
		atomic_compare_exchange_strong(&c->watch.state, &pending,
					       WATCH_ACTIVE);
	count_ended(c);
}

static void on_unwatched(rados_completion_t completion, void *owner)
{
	(void)completion;
	count_ended(owner);
}

static void unwatch(struct ceph *c)
{
	rados_completion_t done;

	if (librados.aio_create_completion2(c, on_unwatched, &done) != 0)
		return;
	c->notifying++;
	if (librados.aio_unwatch(c->io, c->watch.cookie, done) != 0)
		c->notifying--;
	c->watch.state = WATCH_NONE;
	librados.aio_release(done);
}

void ceph_watch(struct ceph *c, const char *object, ceph_hear_fn *fn, void *arg)
{
	struct watch *w = &c->watch;
	enum watch_state state = w->state;
	uint64_t now = clock_monotonic_ms();
	rados_completion_t done;

	if (state == WATCH_PENDING || state == WATCH_ACTIVE ||
	    now < w->retry_ms)
		return;
	if (state == WATCH_BROKEN) {
		unwatch(c);
		return;
	}
	if (w->object == NULL)
		*w = (struct watch){.object = object, .fn = fn, .arg = arg};
	if (librados.aio_create_completion2(c, on_watching, &done) != 0)
		return;
	w->state = WATCH_PENDING;
	w->retry_ms = now + WATCH_RETRY_MS;
	c->notifying++;
	if (librados.aio_watch2(c->io, object, done, &w->cookie, on_message,
				on_watch_error, WATCH_S, c) != 0) {
		w->state = WATCH_NONE;
		c->notifying--;
	}
	librados.aio_release(done);
}

static bool await_hints(struct ceph *c)
{
	struct timespec until;

	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec += CLOSE_WAIT_S;
	pthread_mutex_lock(&c->lock);
	while (c->notifying != 0 &&
	       pthread_cond_clockwait(&c->has_ended, &c->lock, CLOCK_MONOTONIC,
				      &until) == 0)
		continue;
	pthread_mutex_unlock(&c->lock);
	return c->notifying == 0;
}

/* librados crashes if a message arrives, or a watch or notify operation ends,
 * during its shutdown. False: some have not ended. */
static bool end_hints(struct ceph *c)
{
	bool have_ended = await_hints(c);

	if (c->watch.state == WATCH_ACTIVE || c->watch.state == WATCH_BROKEN) {
		unwatch(c);
		have_ended = await_hints(c);
	}
	librados.watch_flush(c->cluster);
	return have_ended;
}

struct notification {
	struct ceph *owner;
	size_t weight;
};

static void on_notified(rados_completion_t completion, void *arg)
{
	struct notification n = *(struct notification *)arg;

	(void)completion;
	free(arg);
	n.owner->notify_weight -= n.weight;
	if (atomic_exchange(&n.owner->notify_awaited, false))
		n.owner->wake(n.owner->arg);
	count_ended(n.owner);
}

void ceph_notify(struct ceph *c, const char *object, struct slice message)
{
	struct ceph *owner = c->owner;
	struct notification *n = malloc(sizeof(*n));
	rados_completion_t done;

	if (n == NULL || owner->notifying >= NOTIFYING_MAX ||
	    librados.aio_create_completion2(n, on_notified, &done) != 0) {
		free(n);
		return;
	}
	*n = (struct notification){owner, NOTIFY_WEIGHT + message.len};
	owner->notifying++;
	owner->notify_weight += n->weight;
	if (librados.aio_notify(c->io, object, done, message.data,
				(int)message.len, NOTIFY_MS, NULL, NULL) != 0)
		on_notified(done, n);
	librados.aio_release(done);
}

bool ceph_notify_is_busy(struct ceph *c)
{
	if (c->owner->notify_weight < NOTIFY_BUSY_WEIGHT)
		return false;
	c->owner->notify_awaited = true;
	return c->owner->notify_weight >= NOTIFY_BUSY_WEIGHT;
}

/* ---- calls that wait ---- */

int ceph_run(struct ceph *c, struct ceph_call *call)
{
	ceph_start(c, call);
	ceph_drain(c);
	return ceph_result(call);
}

int ceph_write(struct ceph *c, struct ceph_call *call)
{
	int r = ceph_run(c, call);

	ceph_call_release(call);
	return r;
}

int ceph_lock(struct ceph *c, const char *object, const char *name, uint64_t ms)
{
	struct timeval time = {(time_t)(ms / 1000), (long)(ms % 1000 * 1000)};
	int e = librados.lock_exclusive(c->io, object, name, "", "", &time,
					LIBRADOS_LOCK_FLAG_MAY_RENEW);

	return e == 0 ? 0 : explain(-e, object, false);
}

void ceph_unlock(struct ceph *c, const char *object, const char *name)
{
	librados.unlock(c->io, object, name, "");
}

int ceph_each_object(struct ceph *c, int (*fn)(void *arg, const char *name),
		     void *arg)
{
	rados_list_ctx_t list;
	const char *name;
	int e = librados.nobjects_list_open(c->io, &list), r = 0;

	if (e != 0)
		return explain(-e, "*", true);
	while (r == 0 &&
	       (e = librados.nobjects_list_next(list, &name, NULL, NULL)) == 0)
		r = fn(arg, name);
	librados.nobjects_list_close(list);
	return r != 0 || e == -ENOENT ? r : explain(-e, "*", true);
}
