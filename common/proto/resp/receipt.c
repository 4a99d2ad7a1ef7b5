/*
 * receipt.c - see receipt.h.
 */
#include "proto/resp/receipt.h"

#include "base/bytes.h"
#include "proto/resp/resp_conn.h"

#define USE_HEAD 5u
enum { AT_TICKET = 4, AT_VERSION = 12, FOOTER = 21 };

/* Bytes. More is reported as any key. */
#define READS_MAX ((size_t)64 << 10)
#define WRITES_MAX ((size_t)4 << 20)

static void put_use(struct buf *out, enum receipt_use use, struct slice key)
{
	char head[USE_HEAD] = {(char)use};

	put_le32(head + 1, (uint32_t)key.len);
	buf_append(out, head, sizeof(head));
	buf_append_slice(out, key);
}

void command_each_read_key(const struct command *command,
			   const struct slice *argv, size_t argc, reach_fn *fn,
			   void *arg)
{
	size_t i = command_next_key(command, argv, argc, 0);
	bool hides_keys = false;

	if (!(command->flags & CMD_READ) || command_is_eval(command))
		return;
	for (; i != 0; i = command_next_key(command, argv, argc, i))
		if (key_can_exist(argv[i]))
			fn(arg, argv[i]);
	for (i = 2; command->keys_counted_at == KEYS_OF_SORT && i < argc; i++)
		hides_keys |= memchr(argv[i].data, '*', argv[i].len) != NULL;
	if (hides_keys)
		fn(arg, slice_str(""));
}

static void note_read(void *arg, struct slice key)
{
	struct buf *reads = arg;

	if (reads->len <= READS_MAX)
		put_use(reads, RECEIPT_READ, key);
}

static struct receipt_draft *update_draft(const struct call *c)
{
	struct receipt_draft *d = &c->conn->tracking.receipt;

	if (d->puts != c->txn->writes.puts || d->reads.len == 0)
		d->early_bytes = d->reads.len;
	d->puts = c->txn->writes.puts;
	return d;
}

void receipt_note_reads(const struct call *c)
{
	if (c->conn->tracking.receipt.ticket != 0)
		command_each_read_key(c->command, c->argv, c->argc, note_read,
				      &update_draft(c)->reads);
}

static void put_writes(struct buf *out, const struct txn *t)
{
	const struct write_set *w = &t->writes;
	size_t mark = out->len;

	for (size_t i = 0; i < w->n; i++) {
		struct slice key = w->list[i].key;
		bool flushes = t->clears || slice_eq(key, slice_str(FLUSH_KEY));

		if (flushes || out->len - mark > WRITES_MAX) {
			out->len = mark;
			put_use(out, flushes ? RECEIPT_FLUSH : RECEIPT_WRITE,
				slice_str(""));
			return;
		}
		if (!key_is_system(key))
			put_use(out, RECEIPT_WRITE, key);
	}
}

void receipt_write(const struct call *c)
{
	struct receipt_draft *d = update_draft(c);
	size_t mark = c->out->len;
	char footer[FOOTER] = {0};

	if (d->reads.len > READS_MAX || buf_failed(&d->reads))
		put_use(c->out, RECEIPT_READ, slice_str(""));
	if (buf_failed(&d->reads))
		d->early_bytes = d->reads.len = 0;
	buf_append(c->out, d->reads.data, d->early_bytes);
	put_writes(c->out, c->txn);
	if (d->early_bytes < d->reads.len)
		buf_append_slice(c->out, slice_from(buf_slice(&d->reads),
						    d->early_bytes));
	put_le32(footer, (uint32_t)(c->out->len - mark));
	put_le64(footer + AT_TICKET, d->ticket);
	buf_append(c->out, footer, sizeof(footer));
	buf_release(&d->reads);
}

bool receipt_read(struct slice reply, struct receipt *r)
{
	const char *footer;
	size_t len;

	if (reply.len < FOOTER || reply.data[reply.len - 1] != '\0')
		return false;
	footer = reply.data + reply.len - FOOTER;
	len = get_le32(footer);
	if (len > reply.len - FOOTER)
		return false;
	*r = (struct receipt){slice_of(footer - len, len), len + FOOTER,
			      get_le64(footer + AT_TICKET),
			      get_le64(footer + AT_VERSION)};
	return true;
}

bool receipt_next(struct slice *uses, enum receipt_use *use, struct slice *key)
{
	struct slice head;

	if (!bytes_take(uses, USE_HEAD, &head))
		return false;
	*use = (enum receipt_use)head.data[0];
	return bytes_take(uses, get_le32(head.data + 1), key);
}

void receipt_set_version(struct buf *out, size_t mark, uint64_t version)
{
	if (receipt_read(slice_from(buf_slice(out), mark),
			 &(struct receipt){0}))
		put_le64(out->data + out->len - FOOTER + AT_VERSION, version);
}
