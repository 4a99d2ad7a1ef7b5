/*
 * kv-cluster_init.c - see kv-cluster_init.h.
 *
 * The files at the top of the directory are the source, and are created only if
 * they are missing. A node's folder, apart from its key, and "env" are derived
 * from them on every run. Each file is replaced atomically, after those that it
 * depends on, so running an interrupted command again completes it.
 */
#include "kv-cluster_init.h"

#include "base/parse.h"
#include "base/secret.h"
#include "base/text.h"
#include "cli/program.h"
#include "fs/fs.h"
#include "kv-cluster_ca.h"
#include "kv-cluster_folder.h"
#include "kv-cluster_hosts.h"
#include "serve/loop/users.h"
#include "tls/expiry.h"

#include <openssl/sha.h>
#include <signal.h>
#include <stdcountof.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>

#define ETC "/etc/kv/" /* as in kv-serve.service */

struct deployment {
	const struct init_options *options;
	struct members members;
	enum local_mode mode;
	uint64_t days; /* that a node's certificate lasts */
	struct buf names, users, secret, alternate;
	struct key_pair ca;
	/* Flushed line by line: the next run would not repeat a lost one. A
	 * failure to print is reported at the end. */
	struct out report;
};

/* ---- what to deploy ---- */

static int take_mode(void *mode, const char *word)
{
	if (local_mode_parse(word, mode) &&
	    *(enum local_mode *)mode != LOCAL_SOLO)
		return 0;
	return err_set(KV_EDATA, "expected raft or masterless");
}

static const char *mode_name(const struct deployment *d)
{
	return d->mode == LOCAL_MASTERLESS ? "masterless" : "raft";
}

static void note_entry(void *found, const char *name)
{
	if (!fs_is_volume_entry(name) && strcmp(name, "members.tmp") != 0)
		*(bool *)found = true;
}

/* Refuses a directory that has other contents, or has lost credentials that its
 * nodes may be using. A CA, with or without other credentials, is adopted. */
static int check_directory(const struct deployment *d, const struct folder *top)
{
	const char *shared = folder_has(top, "secret") ? "users" : "secret";
	bool has_entries = false;
	int r = fs_list(fs_posix(), top->path, note_entry, &has_entries);

	if (r != 0)
		return err_sys(-r, "cannot list '%s'", top->path);
	if (has_entries && !folder_has(top, "members") &&
	    (!folder_has(top, "ca.pem") || folder_has(top, "env") ||
	     folder_has(top, "cluster")))
		return err_set(KV_EUSAGE,
			       "'%s' is not empty, and has no file 'members' "
			       "from an earlier init: specify another with -d",
			       top->path);
	for (unsigned i = 0; i < d->members.n; i++) {
		if (!folder_has(top, d->members.list[i].name))
			continue;
		if (!folder_has(top, shared))
			return err_set(KV_EDATA,
				       "'%s' is missing: copy it back from a "
				       "node's directory",
				       folder_path(top, shared).text);
		if (!folder_has(top, "ca.pem") && !d->options->renew)
			return err_set(KV_EDATA,
				       "'%s' is missing: restore it, or create "
				       "a new CA with --renew",
				       folder_path(top, "ca.pem").text);
	}
	return 0;
}

/* Without its file, the default must not change the mode of existing nodes. */
static int choose_mode(struct deployment *d, const struct folder *top,
		       const struct cluster_job *job)
{
	int r;

	d->mode = LOCAL_SOLO;
	r = folder_read_words(top, "mode", take_mode, &d->mode);
	if (r != 0)
		return r;
	if (d->mode == LOCAL_SOLO && !job->has_mode &&
	    folder_has(top, "secret") && folder_has(top, "members"))
		return err_set(KV_EDATA,
			       "'%s' is missing or empty: give the cluster's "
			       "mode with --mode",
			       folder_path(top, "mode").text);
	if (d->mode == LOCAL_SOLO)
		d->mode = job->mode;
	if (job->has_mode && job->mode != d->mode)
		return err_set(
			KV_EUSAGE,
			"'%s' is for a %s cluster, whose mode cannot change",
			top->path, mode_name(d));
	return 0;
}

static int take_days(void *days, const char *word)
{
	return parse_number("number of days", word, 1, CA_DAYS, days);
}

/* Renewals keep the number. */
static int choose_days(struct deployment *d, struct folder *top)
{
	struct buf text = {0};
	int r;

	d->days = CA_SERVER_DAYS;
	if (d->options->days == 0)
		return folder_read_words(top, "days", take_days, &d->days);
	d->days = d->options->days;
	buf_printf(&text, "%u\n", d->options->days);
	r = folder_write(top, "days", &text);
	buf_release(&text);
	return r;
}

static void warn_of_user(void *arg, const char *line)
{
	(void)arg;
	err_set(0, "%s", line);
	program_complain();
}

/* A node would not start with an invalid file. */
static int read_users(struct deployment *d, const struct folder *top)
{
	struct users *users = NULL;
	int r = folder_require(top, "users", &d->users);

	if (r == 0)
		r = users_open(&users, folder_path(top, "users").text,
			       warn_of_user, NULL);
	users_close(users);
	return r;
}

/* Checks the arguments against the directory, and then records them. */
static int plan(struct deployment *d, struct folder *top,
		const struct cluster_job *job, const struct members *given)
{
	struct buf members = {0}, mode = {0};
	int r = hosts_merge_members(&d->members, top, given);

	if (r == 0)
		r = check_directory(d, top);
	if (r == 0)
		r = choose_mode(d, top, job);
	if (r == 0)
		r = rotation_check(top, d->options->rotation, &d->members);
	if (r == 0 && folder_has(top, "users"))
		r = read_users(d, top);
	if (r == 0)
		r = folder_read_words(top, "names", hosts_add_san, &d->names);
	for (unsigned i = 0; r == 0 && i < d->options->nnames; i++)
		r = hosts_add_san(&d->names, d->options->names[i]);
	for (unsigned i = 0; i < d->members.n; i++)
		buf_printf(&members, "%s=%s\n", d->members.list[i].name,
			   d->members.list[i].address);
	buf_printf(&mode, "%s\n", mode_name(d));
	if (r == 0)
		r = folder_write(top, "members", &members);
	if (r == 0)
		r = folder_write(top, "mode", &mode);
	if (r == 0)
		r = folder_write(top, "names", &d->names);
	if (r == 0)
		r = choose_days(d, top);
	buf_release(&members);
	buf_release(&mode);
	return r;
}

/* ---- credentials ---- */

static int prepare_users(struct deployment *d, struct folder *top)
{
	static const char *const users[][2] = {
		{"admin", " rw: script admin"},
		{"app", " rw: script"},
		{"backup", " r:"},
		{"monitor", ""},
	};
	int r = 0;

	if (d->users.len != 0)
		return 0;
	for (size_t i = 0; r == 0 && i < countof(users); i++) {
		unsigned char hash[SHA256_DIGEST_LENGTH] = {0};
		struct buf text = {0};
		struct slice token;
		char file[32];

		snprintf(file, sizeof(file), "%s.token", users[i][0]);
		r = folder_ensure(top, file, generate_token, &text);
		buf_clear(&text);
		if (r == 0) /* as a client reads it */
			r = secret_read_text(&text, "the token",
					     folder_path(top, file).text, 16,
					     4096);
		token = text_without_bom(buf_slice(&text));
		if (r == 0 && SHA256((const unsigned char *)token.data,
				     token.len, hash) == NULL)
			r = err_set(KV_EIO, "cannot compute SHA-256");
		buf_printf(&d->users, "%-7s sha256:", users[i][0]);
		append_hex(&d->users, hash, sizeof(hash));
		buf_printf(&d->users, "%s\n", users[i][1]);
		secret_release(&text);
	}
	return r != 0 ? r : folder_write(top, "users", &d->users);
}

/* An existing CA's key is read only to sign, so it can be kept offline. */
static int prepare_ca(struct deployment *d, struct folder *top)
{
	struct key_pair *ca = &d->ca;
	bool found = folder_has(top, "ca.pem");
	struct buf renewed = {0};
	int r = found ? folder_require(top, "ca.pem", &ca->certificate)
		      : folder_ensure(top, "ca.key", ca_generate_key, &ca->key);

	if (r == 0 && found && ca_check_certificate(&ca->certificate) != 0)
		r = folder_error(KV_EDATA, top, "ca.pem");
	if (r == 0 && found && d->options->renew)
		r = folder_require(top, "ca.key", &ca->key);
	/* It outlasts the next certificates by a year, in which clients can get
	 * the new one. */
	if (r != 0 ||
	    (found &&
	     (ca_days_left(&ca->certificate) >
		      CA_SERVER_DAYS + (int)MAX(d->days, CA_SERVER_DAYS) ||
	      !ca_has_issued(ca, ca, ""))))
		return r;
	r = ca_self_sign(ca, &renewed);
	buf_release(&ca->certificate);
	ca->certificate = renewed;
	r = r != 0 ? folder_error(r, top, "ca.key")
		   : folder_write(top, "ca.pem", &renewed);
	if (r != 0)
		return r;
	buf_printf(&d->report.buf, "ca.pem: %s; give it to the clients\n",
		   found ? "renewed" : "created");
	out_flush(&d->report);
	return 0;
}

static void warn_of_expiry(const struct folder *f, const char *name,
			   const struct buf *certificate, const char *advice)
{
	int days = ca_days_left(certificate);

	if (days >= TLS_WARNING_DAYS)
		return;
	err_set(0, "warning: '%s' %s: run init with --renew%s",
		folder_path(f, name).text,
		days < 0 ? "has expired" : "expires within a month", advice);
	program_complain();
}

/* ---- derived files ---- */

static int write_certificate(struct deployment *d, const struct folder *top,
			     struct folder *f, const struct member *m)
{
	char host[MEMBER_ADDRESS_MAX + 1];
	struct key_pair own = {0};
	struct buf names = {0};
	int r = folder_ensure(f, "server.key", ca_generate_key, &own.key);

	host_of(m, host);
	buf_printf(&names, "%s\n", host);
	buf_append_slice(&names, buf_slice(&d->names));
	buf_append_char(&names, '\0');
	if (buf_failed(&names))
		r = err_set(KV_ENOMEM, "out of memory");
	if (r == 0 && !d->options->renew && folder_has(f, "server.pem"))
		r = folder_read(f, "server.pem", &own.certificate);
	if (r == 0 && !ca_has_issued(&d->ca, &own, names.data)) {
		buf_clear(&own.certificate);
		if (d->ca.key.len == 0)
			r = folder_require(top, "ca.key", &d->ca.key);
		if (r == 0 && ca_check_key(&d->ca) != 0)
			r = folder_error(KV_EDATA, top, "ca.key");
		if (r == 0 &&
		    ca_issue(&d->ca, &own.key, m->name, names.data,
			     (unsigned)d->days, &own.certificate) != 0)
			r = folder_error(KV_EDATA, f, "server.key");
	}
	if (r == 0)
		r = ca_add_chain(&d->ca, &own.certificate);
	if (r == 0)
		r = folder_write(f, "server.pem", &own.certificate);
	if (r == 0)
		warn_of_expiry(f, "server.pem", &own.certificate,
			       d->days <= TLS_WARNING_DAYS ? " and more --days"
							   : "");
	secret_release(&own.key);
	buf_release(&own.certificate);
	buf_release(&names);
	return r;
}

/* Every node lists all current members. So the first node of a cluster that has
 * grown does not found another after losing its disk. */
static int write_options(const struct deployment *d, struct folder *f,
			 const struct member *m)
{
	char host[MEMBER_ADDRESS_MAX + 1];
	struct buf text = {0};
	int r;

	buf_printf(&text,
		   "# Generated by kv-cluster init. Put further options in "
		   "/etc/default/kv-serve.\n"
		   "KV_NODE_OPTIONS=\"--node %s --mode %s --members",
		   m->name, mode_name(d));
	for (unsigned i = 0; i < d->members.n; i++)
		buf_printf(&text, "%c%s=%s", i == 0 ? ' ' : ',',
			   d->members.list[i].name, d->members.list[i].address);
	host_of(m, host);
	/* On the machine itself, its name may resolve to 127.0.1.1. */
	if (!host_is_address(host) && strcmp(host, "localhost") != 0) {
		buf_printf(&text, " --host %s --host 0.0.0.0 --host ::", host);
		if (d->mode == LOCAL_MASTERLESS)
			buf_printf(&text, " --announce %s", host);
	}
	buf_append_str(&text, " --secret-file " ETC "secret"
			      " --users " ETC "users"
			      " --tls-cert " ETC "server.pem"
			      " --tls-key " ETC "server.key\"\n");
	r = folder_write(f, "options", &text);
	buf_release(&text);
	return r;
}

static int write_node(struct deployment *d, const struct folder *top,
		      const struct member *m)
{
	bool found = folder_has(top, m->name);
	struct folder f = {0};
	int r = folder_create(&f, folder_path(top, m->name).text);

	if (r == 0)
		r = write_certificate(d, top, &f, m);
	if (r == 0)
		r = folder_write(&f, "ca.pem", &d->ca.certificate);
	if (r == 0)
		r = folder_write(&f, "users", &d->users);
	if (r == 0)
		r = folder_write(&f, "secret", &d->secret);
	if (r == 0)
		r = folder_write(&f, "secret.alt", &d->alternate);
	if (r == 0)
		r = write_options(d, &f, m);
	if (r != 0)
		return r;
	if (f.changed)
		buf_printf(&d->report.buf,
			   "%s: %s; copy its files to " ETC " for %s\n",
			   m->name, found ? "updated" : "created", m->address);
	else
		buf_printf(&d->report.buf, "%s: unchanged\n", m->name);
	out_flush(&d->report);
	return 0;
}

static void export_path(struct buf *text, const char *name, const char *path)
{
	buf_printf(text, "export %s='", name);
	for (; *path != '\0'; path++) {
		if (*path == '\'')
			buf_append_str(text, "'\\'");
		buf_append_char(text, *path);
	}
	buf_append_str(text, "'\n");
}

static int write_env(const struct deployment *d, struct folder *top)
{
	struct buf text = {0};
	int r;

	buf_append_str(&text, "# Generated by kv-cluster init.\n"
			      "unset KV_DIR KV_CLUSTER\nexport KV_ADDR=");
	for (unsigned i = 0; i < d->members.n; i++)
		buf_printf(&text, "%ctls:%s", i == 0 ? '\'' : ',',
			   d->members.list[i].address);
	buf_append_str(&text, "'\n");
	export_path(&text, "KV_CA", folder_path(top, "ca.pem").text);
	export_path(&text, "KV_TOKEN_FILE",
		    folder_path(top, "admin.token").text);
	r = folder_write(top, "env", &text);
	buf_release(&text);
	return r;
}

/* ---- the command ---- */

static int deploy(struct deployment *d, const struct cluster_job *job,
		  char **nodes)
{
	struct members given = {0};
	struct folder top = {0};
	int r = hosts_parse_members(&given, nodes), lock;

	if (r != 0)
		return r;
	if (job->dir == NULL || job->dir[0] == '\0' || job->address != NULL)
		return err_set(KV_EUSAGE, "'init' requires -d DIR, and no -a");
	if (job->mode == LOCAL_SOLO)
		return err_set(KV_EUSAGE,
			       "'init' requires --mode raft or masterless");
	snprintf(top.path, sizeof(top.path), "%s", job->dir);
	if (given.n == 0 && !folder_has(&top, "members"))
		return err_set(KV_EUSAGE,
			       "'%s' has no file 'members': give each node as "
			       "NAME=HOST:PORT",
			       job->dir);
	umask(077);
	r = folder_create(&top, job->dir);
	if (r != 0)
		return r;
	lock = open(top.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (lock < 0)
		return err_sys(errno, "cannot open '%s'", job->dir);
	r = flock(lock, LOCK_EX) == 0
		    ? plan(d, &top, job, &given)
		    : err_sys(errno, "cannot lock '%s'", job->dir);
	if (r == 0)
		r = rotation_apply(&top, d->options->rotation, &d->secret,
				   &d->alternate);
	if (r == 0)
		r = prepare_users(d, &top);
	if (r == 0)
		r = prepare_ca(d, &top);
	if (r == 0 && d->options->renew && ca_days_left(&d->ca.certificate) < 0)
		r = err_set(KV_EDATA,
			    "'%s' has expired: get a new one from its issuer",
			    folder_path(&top, "ca.pem").text);
	for (unsigned i = 0; r == 0 && i < d->members.n; i++)
		r = write_node(d, &top, &d->members.list[i]);
	if (r == 0)
		r = write_env(d, &top);
	if (r == 0)
		warn_of_expiry(
			&top, "ca.pem", &d->ca.certificate,
			", after replacing it if it is an intermediate CA");
	close(lock);
	return r;
}

int cluster_init(const struct cluster_job *job,
		 const struct init_options *options, char **nodes)
{
	struct deployment d = {.options = options};
	int r, status;

	signal(SIGPIPE, SIG_IGN);
	out_init(&d.report, STDOUT_FILENO, "standard output");
	r = deploy(&d, job, nodes);
	if (r == 0 && d.report.failed != 0)
		r = err_set(d.report.failed,
			    "the files are written, but the report could not "
			    "be printed: copy all directories");
	if (r != 0) {
		status = program_fail(r);
		buf_release(&d.report.buf);
	} else {
		status = program_end(&d.report, 0);
	}
	secret_release(&d.secret);
	secret_release(&d.alternate);
	secret_release(&d.ca.key);
	buf_release(&d.ca.certificate);
	buf_release(&d.names);
	buf_release(&d.users);
	return status;
}

static int take_name(void *arg, const char *name)
{
	struct init_options *init = arg;

	if (init->nnames == INIT_NAMES_MAX)
		return err_set(KV_EUSAGE, "--san may be given at most %u times",
			       INIT_NAMES_MAX);
	init->names[init->nnames++] = name;
	return host_check_san(name);
}

static int take_step(void *init, const char *name)
{
	return rotation_parse(&((struct init_options *)init)->rotation, name);
}

void init_add_options(struct options *o, struct init_options *init)
{
	const struct option_row rows[] = {
		{"san", 0, "NAME",
		 "init: add a host name or address to all certificates; may be "
		 "repeated",
		 .take = take_name, .commands = "init", .repeats = true},
		{"renew", 0, NULL, "init: renew the certificates",
		 .given = &init->renew, .commands = "init"},
		{"days", 0, "N", "init: how long new certificates last (365)",
		 .small = &init->days, .min = 1, .max = CA_DAYS,
		 .commands = "init"},
		{"rotate-secret", 0, "STEP", "init: prepare, switch or finish",
		 .take = take_step, .commands = "init"},
		{0},
	};

	options_add(o, rows, init);
}
