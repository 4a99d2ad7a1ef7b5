/*
 * cmd_wait.c - WAIT and WAITAOF. Both end with a number of replicas and a
 * timeout.
 *
 * A write's reply has already waited for the disks of a majority. To wait for
 * more, the command becomes a blocking one that runs on the Raft leader. Its
 * first attempt replaces the timeout by the log position to be reached.
 */
#include "base/number.h"
#include "proto/resp/resp_conn.h"

#include <sys/param.h>

static bool is_aof(const struct call *c)
{
	return c->argc == 4;
}

static bool read_arguments(struct call *c, int64_t *replicas, int64_t *timeout)
{
	int64_t local = 0;

	if ((is_aof(c) && !call_int(c, 1, &local)) ||
	    !call_int(c, c->argc - 2, replicas))
		return false;
	if (local != 0 && local != 1)
		resp_error(c->out, "ERR value is out of range, value must "
				   "between 0 and 1");
	else if (is_aof(c) && *replicas < 0)
		resp_error(c->out,
			   "ERR value is out of range, must be positive");
	else if (!int_from_text(c->argv[c->argc - 1], timeout))
		resp_error(c->out,
			   "ERR timeout is not an integer or out of range");
	else if (*timeout < 0)
		resp_error(c->out, "ERR timeout is negative");
	else
		return true;
	return false;
}

/* The replicas that have every acknowledged write, as far as they are there. */
static unsigned assured(const struct resp_cluster_facts *f)
{
	return f->clustered ? MIN(f->majority - 1, f->connected) : 0;
}

static unsigned write_count(struct call *c, const struct resp_cluster_facts *f,
			    uint64_t position)
{
	unsigned n = 0;

	for (unsigned i = 0; f->leads && i < f->nothers; i++)
		n += f->others[i].online && f->others[i].offset >= position;
	n = MAX(n, assured(f));
	if (is_aof(c)) {
		resp_array(c->out, 2);
		resp_integer(c->out, 1);
	}
	resp_integer(c->out, n);
	return n;
}

void cmd_wait(struct call *c)
{
	struct resp_cluster_facts f;
	int64_t replicas, timeout;

	call_cluster(c, &f);
	if (read_arguments(c, &replicas, &timeout))
		write_count(c, &f, f.appended);
}

static struct slice number_word(struct call *c, uint64_t n)
{
	char digits[DIGITS_MAX];

	return txn_copy(c->txn, u64_digits(n, digits));
}

static void wait_on_leader(struct call *c)
{
	struct slice *argv = call_alloc(c, c->argc * sizeof(*argv));
	struct resp_cluster_facts f;
	int64_t replicas, last;
	uint64_t position;

	if (argv == NULL || !read_arguments(c, &replicas, &last))
		return;
	call_cluster(c, &f);
	position = f.appended;
	if (c->conn->attempt.again) /* a new leader's log may be shorter */
		position = MIN(position, (uint64_t)last);
	else if (last == 0) /* or it would never return */
		replicas = MIN(replicas, f.nothers);
	if (write_count(c, &f, position) >= replicas)
		return;
	memcpy(argv, c->argv, c->argc * sizeof(*argv));
	argv[c->argc - 2] = number_word(c, (uint64_t)replicas);
	argv[c->argc - 1] = number_word(c, position);
	call_block(c, (struct call_wait){.polls = true,
					 .timeout_ms = (uint64_t)last,
					 .argv = argv});
}

const struct command blocking_wait = {
	.name = "wait",
	.run = wait_on_leader,
	.arity = -3,
	.flags = CMD_READ | CMD_BLOCKING,
	.group = GROUP_GENERIC,
};

bool wait_prepare(struct call *c)
{
	struct resp_cluster_facts f;
	int64_t replicas;

	call_cluster(c, &f);
	if (f.clustered && capability_has(c->conn->shared->can, CAN_TYPES) &&
	    !c->conn->multi && int_from_text(c->argv[c->argc - 2], &replicas) &&
	    replicas > assured(&f))
		c->command = &blocking_wait;
	return true;
}
