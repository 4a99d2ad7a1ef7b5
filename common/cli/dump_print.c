/*
 * dump_print.c - prints a dump; see print.h and dump.h.
 *
 * The floor is in the first line, but must be read after the scan has taken its
 * snapshot, or it could miss a generated key among the records. So each page is
 * buffered, and the floor is requested after the first. So are the delays of
 * jobs, which are then inserted into that page.
 */
#include "base/err.h"
#include "cli/commands_write.h"
#include "cli/delays.h"
#include "cli/dump.h"
#include "cli/print.h"
#include "client/client.h"
#include "ops/floor.h"
#include "types/part.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <unistd.h>

struct dumped_string {
	size_t end; /* of its line */
	size_t key_len;
};

struct dump {
	struct printer *p;
	struct dump_sum *sum;
	struct dump_header header;
	struct buf page;
	struct delays delays;
	struct buf strings; /* of the first page: struct dumped_string, key */
	bool begun;	    /* the first line is printed */
	bool floor_damaged;
};

static int add_record(void *arg, const struct item *item)
{
	struct dump *d = arg;
	int r = record_write(&d->page, RECORD_DUMP, item, false);
	const struct dumped_string string = {d->page.len, item->key.len};

	if (item_is_last(item))
		print_count_record(d->p);
	if (r != 0 || item->part)
		return r;
	if (d->begun) {
		dump_write_due(&d->page, delays_find(&d->delays, item->key, 0));
	} else {
		buf_append(&d->strings, &string, sizeof(string));
		buf_append_slice(&d->strings, item->key);
	}
	return 0;
}

static int add_delays(struct dump *d)
{
	struct dumped_string string;
	struct buf page = {0};
	size_t done = 0;
	int r = delays_read(&d->delays, d->p->db, &d->header.range);

	d->header.has_delays = d->delays.list.len != 0;
	if (r != 0 || !d->header.has_delays || d->strings.len == 0)
		return r;
	if (buf_failed(&d->strings) || buf_failed(&d->page))
		return err_no_memory("a dump");
	for (size_t at = 0; at < d->strings.len; at += string.key_len) {
		memcpy(&string, d->strings.data + at, sizeof(string));
		at += sizeof(string);
		buf_append(&page, d->page.data + done, string.end - done);
		dump_write_due(&page, delays_find(&d->delays,
						  slice_of(d->strings.data + at,
							   string.key_len),
						  0));
		done = string.end;
	}
	buf_append(&page, d->page.data + done, d->page.len - done);
	buf_release(&d->page);
	d->page = page;
	return 0;
}

static int print_first_line(struct dump *d)
{
	struct request req = {.op = OP_FLOOR};
	struct reply reply;
	int r = client_ask(d->p->db, &req, &reply);

	/* Damage fails the dump only after all readable records. */
	d->floor_damaged = r == KV_EDAMAGED;
	if (r != 0 && !d->floor_damaged)
		return r;
	d->header.floor = r == 0 ? reply.count : FLOOR_DEFAULT;
	r = add_delays(d);
	if (r != 0)
		return r;
	dump_write_header(&d->p->out.buf, d->sum, &d->header);
	d->begun = true;
	return 0;
}

static int print_page(void *arg)
{
	struct dump *d = arg;
	int r = d->begun ? 0 : print_first_line(d);

	if (r == 0 && buf_failed(&d->page))
		r = err_no_memory("a dump");
	if (r != 0 || d->page.len == 0)
		return r;
	dump_sum_add(d->sum, buf_slice(&d->page));
	buf_append_slice(&d->p->out.buf, buf_slice(&d->page));
	buf_clear(&d->page);
	return out_step(&d->p->out);
}

/* Keys that the user may not read must fail the dump. Servers that predate
 * users reject the flag. */
static struct range whole_range(const struct range *range)
{
	struct range whole = *range;

	whole.whole = getenv("KV_TOKEN_FILE") != NULL;
	return whole;
}

int print_dump(struct printer *p, const struct range *range)
{
	struct dump d = {
		.p = p,
		.sum = dump_sum_new(),
		.header.range = {range->prefix, range->from, range->to,
				 (p->scan_flags & SCAN_DATABASE_0) != 0},
	};
	struct range whole = whole_range(range);
	int r;

	r = d.sum != NULL
		    ? client_scan(p->db, &whole, p->scan_flags | SCAN_EXACT,
				  add_record, print_page, &d)
		    : err_no_memory("a dump");
	if (r == 0 && d.floor_damaged)
		r = err_set(KV_EDAMAGED, "cannot dump the token floor: it is "
					 "damaged; run 'kv-serve --check'");
	if (r == 0)
		dump_write_end(&p->out.buf, d.sum);
	/* kv-set accepts empty input, but refuses a truncated dump. */
	if (!d.begun)
		buf_append_str(&p->out.buf, DUMP_FIRST_LINE);
	buf_release(&d.page);
	buf_release(&d.strings);
	delays_release(&d.delays);
	dump_sum_free(d.sum);
	return r;
}

/*
 * Redis commands have no trailer. So until the last one, each write ends with
 * the '*' that begins the next, and the end of input is a protocol error. Up to
 * PIPE_BUF bytes are written atomically.
 */
static size_t cut_within_command(const char *data, size_t len)
{
	if (len <= PIPE_BUF)
		return len;
	for (size_t n = PIPE_BUF; n > 1; n--)
		if (data[n - 1] == '*' && data[n - 2] == '\n')
			return n;
	return PIPE_BUF / 2; /* far from the end of a long command */
}

/* The first '*' cannot be written ahead: an empty store has no commands. */
static void on_interrupt(int sig)
{
	struct pollfd out = {STDOUT_FILENO, POLLOUT, 0};

	(void)signal(sig, SIG_DFL);
	if (poll(&out, 1, 0) != 1 || out.revents != POLLOUT ||
	    write(out.fd, "*", 1) == 1)
		(void)raise(sig);
	_exit(128 + sig); /* PID 1 survives the signal */
}

void print_commands_begin(struct printer *p)
{
	static const int fatal[] = {SIGHUP, SIGINT, SIGTERM};
	const struct sigaction action = {.sa_handler = on_interrupt,
					 .sa_flags = SA_NODEFER};
	struct sigaction old;

	p->out.piece = cut_within_command;
	for (size_t i = 0; i < countof(fatal); i++)
		if (sigaction(fatal[i], NULL, &old) == 0 &&
		    old.sa_handler != SIG_IGN)
			sigaction(fatal[i], &action, NULL);
}

struct commands {
	struct printer *p;
	unsigned db;
	uint64_t vectors;
};

static int print_command(void *arg, const struct item *item)
{
	struct commands *c = arg;
	struct out *out = &c->p->out;
	bool flushed;
	int r;

	buf_append_char(&out->buf, '*');
	r = out_step(out);
	flushed = out->buf.len == 0;
	out->buf.len -= !flushed;
	if (item_is_last(item))
		print_count_record(c->p);
	c->vectors += item->vector.len != 0;
	commands_write(&out->buf, item, &c->db);
	if (flushed && out->buf.len != 0)
		buf_consume(&out->buf, 1); /* its '*' is written */
	return r;
}

int print_commands(struct printer *p, const struct range *range)
{
	struct commands c = {.p = p};
	struct range whole = whole_range(range);
	int r = client_scan(p->db, &whole, p->scan_flags | SCAN_EXACT,
			    print_command, NULL, &c);

	if (r != 0)
		buf_append_char(&p->out.buf, '*');
	if (r != 0 || c.vectors == 0)
		return r;
	return err_set(KV_EDATA,
		       "Redis has no vectors: %" PRIu64
		       " keys were written without theirs",
		       c.vectors);
}
