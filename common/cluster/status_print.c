/*
 * status_print.c - a cluster's state as a table and as JSON; see status.h.
 */
#include "cluster/status.h"

#include "base/clock.h"

#include "cli/human.h"
#include "cli/records.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define COLUMNS_MAX 10
#define CELL_MAX STATUS_REACHES_MAX

static const char *state_name(const struct node_status *node)
{
	switch (node->state) {
	case NODE_DOWN:
		return "down";
	case NODE_SILENT:
		return node->refuses ? "unknown" : "silent";
	case NODE_OTHER:
		return "other";
	case NODE_UP:
		break;
	}
	return node->role[0] != '\0' ? node->role : "equal";
}

static bool is_raft(const struct cluster_status *status)
{
	return !status->masterless && !status->solo;
}

static const char *mode_name(const struct cluster_status *status)
{
	if (status->solo)
		return "solo";
	return status->masterless ? "masterless" : "primary";
}

static void write_number(char *cell, uint64_t n)
{
	snprintf(cell, CELL_MAX, "%" PRIu64, n);
}

/* ---- the table ---- */

enum column {
	ADDRESS,
	APPLIED,
	DELETED,
	KEYS,
	LAG,
	LAST,
	NODE,
	PID,
	REACHES,
	REPAIR,
	ROLE,
	SIZE,
	TERM,
	UP,
};

static const struct {
	const char *head;
	bool to_the_right;
} columns[] = {
	[ADDRESS] = {"ADDRESS", false}, [APPLIED] = {"APPLIED", true},
	[DELETED] = {"DELETED", true},	[KEYS] = {"KEYS", true},
	[LAG] = {"LAG", true},		[LAST] = {"LAST", true},
	[NODE] = {"NODE", false},	[PID] = {"PID", true},
	[REACHES] = {"REACHES", false}, [REPAIR] = {"REPAIR", true},
	[ROLE] = {"ROLE", false},	[SIZE] = {"SIZE", true},
	[TERM] = {"TERM", true},	[UP] = {"UP", true},
};

struct layout {
	unsigned n;
	enum column columns[COLUMNS_MAX];
};

static const struct layout primary = {
	10, {NODE, ADDRESS, PID, ROLE, TERM, LAST, APPLIED, LAG, UP, SIZE}};
static const struct layout masterless = {
	10,
	{NODE, ADDRESS, PID, ROLE, REACHES, KEYS, REPAIR, DELETED, UP, SIZE}};

static const struct layout solo = {7,
				   {NODE, ADDRESS, PID, ROLE, KEYS, UP, SIZE}};

/* What only the node itself can say. */
static void write_said(char *cell, enum column column,
		       const struct cluster_status *status,
		       const struct node_status *node)
{
	switch (column) {
	case PID:
		write_number(cell, node->pid);
		break;
	case TERM:
		write_number(cell, node->term);
		break;
	case LAST:
		write_number(cell, node->last);
		break;
	case APPLIED:
		write_number(cell, node->applied);
		break;
	case LAG:
	case REPAIR:
		write_number(cell, status_lag(status, node));
		break;
	case KEYS:
		write_number(cell, node->keys);
		break;
	case DELETED:
		write_number(cell, node->deleted);
		break;
	case UP:
		human_seconds(cell, node->uptime_seconds);
		break;
	case SIZE:
		human_bytes(cell, node->disk_bytes);
		break;
	default:
		snprintf(cell, CELL_MAX, "%s",
			 node->reaches[0] != '\0' ? node->reaches : "none");
	}
}

/* `node` is NULL for the head. */
static void write_cell(char *cell, enum column column,
		       const struct cluster_status *status,
		       const struct node_status *node)
{
	if (node == NULL)
		snprintf(cell, CELL_MAX, "%s", columns[column].head);
	else if (column == NODE)
		snprintf(cell, CELL_MAX, "%s", node->name);
	else if (column == ADDRESS)
		message_escape(cell, CELL_MAX, node->address);
	else if (column == ROLE)
		snprintf(cell, CELL_MAX, "%s", state_name(node));
	else if (!status_has_figures(node))
		snprintf(cell, CELL_MAX, "-");
	else
		write_said(cell, column, status, node);
}

static void write_rows(const struct cluster_status *status, struct buf *out)
{
	const struct layout *l = status->solo	      ? &solo
				 : status->masterless ? &masterless
						      : &primary;
	char cells[MEMBERS_MAX + 1][COLUMNS_MAX][CELL_MAX];
	int widths[COLUMNS_MAX] = {0};

	for (unsigned i = 0; i <= status->n; i++)
		for (unsigned j = 0; j < l->n; j++) {
			write_cell(cells[i][j], l->columns[j], status,
				   i != 0 ? &status->nodes[i - 1] : NULL);
			if ((int)strlen(cells[i][j]) > widths[j])
				widths[j] = (int)strlen(cells[i][j]);
		}
	for (unsigned i = 0; i <= status->n; i++)
		for (unsigned j = 0; j < l->n; j++)
			buf_printf(out, "%s%*s%s", j != 0 ? "  " : "",
				   columns[l->columns[j]].to_the_right
					   ? widths[j]
					   : -widths[j],
				   cells[i][j], j + 1 == l->n ? "\n" : "");
}

static bool is_troubled(const struct node_status *node)
{
	return node->state == NODE_UP && node->condition[0] != '\0' &&
	       node->health != HEALTH_OK;
}

static void write_clock(const struct node_status *node, struct buf *out)
{
	int64_t ahead = node->clock_ahead_ms;

	if (node->state == NODE_UP && node->has_clock &&
	    (ahead > CLOCK_TOLERANCE_MS || ahead < -CLOCK_TOLERANCE_MS))
		buf_printf(out, "%s: its clock is %.1f s %s the leader's\n",
			   node->name,
			   (double)(ahead < 0 ? -ahead : ahead) / 1000,
			   ahead < 0 ? "behind" : "ahead of");
}

static void write_expiry(const struct node_status *node, struct buf *out)
{
	char text[TLS_EXPIRY_TEXT_MAX];

	if (tls_check_expiry(node->expiry, text) != TLS_VALID)
		buf_printf(out, "%s: %s\n", node->name, text);
}

/* Until all nodes have the newest, they write what the oldest reads. */
static void write_releases(const struct cluster_status *status, struct buf *out)
{
	const char *newest = "";

	for (unsigned i = 0; i < status->n; i++)
		if (strverscmp(status->nodes[i].release, newest) > 0)
			newest = status->nodes[i].release;
	for (unsigned i = 0; i < status->n; i++) {
		const struct node_status *node = &status->nodes[i];

		if (status_has_figures(node) &&
		    strcmp(node->release, newest) != 0)
			buf_printf(out,
				   "%s: runs release %s, others run %s: "
				   "upgrade and restart the node\n",
				   node->name, node->release, newest);
	}
}

void status_others(const struct cluster_status *status, struct buf *out)
{
	for (unsigned i = 0; i < status->n; i++) {
		const struct node_status *node = &status->nodes[i];

		if (node->state == NODE_OTHER && !status->is_local)
			buf_printf(out,
				   "%s: another server answers at %s: check "
				   "the node's address and its --node\n",
				   node->name, node->address);
		else if (node->state == NODE_OTHER)
			buf_printf(
				out,
				"%s: process %" PRIu64
				" is listening on %s. It is another server, or "
				"the node's directory was emptied while it "
				"ran: in that case stop it with 'kill %" PRIu64
				"'\n",
				node->name, node->pid, node->address,
				node->pid);
	}
}

bool status_print_copy(const struct cluster_status *status,
		       const struct node_status *node, struct buf *out)
{
	char part[HUMAN_MAX], whole[HUMAN_MAX];
	uint64_t done, total;

	if (!status_copy(status, node, &done, &total))
		return false;
	buf_printf(out, "%s: %s of %s copied", node->name,
		   human_bytes(part, done),
		   human_bytes(whole, MAX(done, total)));
	return true;
}

static void write_unasked(const struct cluster_status *status, struct buf *out)
{
	char why[ERR_TEXT_MAX];
	unsigned reported = 0;

	for (unsigned i = 0; i < status->n; i++)
		if (status->nodes[i].reported)
			buf_printf(out, "%s%s", reported++ != 0 ? ", " : "",
				   status->nodes[i].name);
	if (reported != 0)
		buf_printf(out, ": as reported by %s\n", status->witness);
	message_escape(why, sizeof(why), status->refusal);
	if (reported + status->unknown != 0)
		buf_printf(out, "cannot ask every node: %s\n", why);
}

static void write_summary(const struct cluster_status *status, struct buf *out)
{
	const struct node_status *leader = status->leader;
	const char *advice = status_advice(status);

	buf_append_char(out, '\n');
	if (status->quorum && status->n > 1 && status->tolerated == 0 &&
	    status->unknown == 0)
		buf_append_str(out,
			       "the cluster cannot survive another failure\n");
	if (!is_raft(status))
		buf_printf(out, "%s; ", mode_name(status));
	else if (leader == NULL)
		buf_append_str(out, status->unknown != 0 ? "leader unknown; "
							 : "no leader; ");
	else
		buf_printf(out, "leader %s in term %" PRIu64 "; ", leader->name,
			   leader->term);
	buf_printf(out, "%s; %u of %u nodes up\n",
		   status->quorum	  ? "quorum"
		   : status->unknown != 0 ? "quorum unknown"
					  : "no quorum",
		   status->up - status->strangers,
		   status->n - status->strangers);
	for (unsigned i = 0; i < status->n; i++) {
		if (is_troubled(&status->nodes[i]))
			buf_printf(out, "%s: %s\n", status->nodes[i].name,
				   status->nodes[i].condition);
		if (status_print_copy(status, &status->nodes[i], out))
			buf_append_char(out, '\n');
	}
	if (leader != NULL && leader->obstacle[0] != '\0')
		buf_printf(out, "%s\n", leader->obstacle);
	status_others(status, out);
	write_unasked(status, out);
	if (status->split[0] != NULL)
		buf_printf(out,
			   "split brain: %s and %s serve different clusters\n",
			   status->split[0]->name, status->split[1]->name);
	if (advice != NULL)
		buf_printf(out, "%s\n", advice);
	for (unsigned i = 0; i < status->n; i++) {
		write_clock(&status->nodes[i], out);
		write_expiry(&status->nodes[i], out);
	}
	write_releases(status, out);
}

void status_table(const struct cluster_status *status, struct buf *out)
{
	write_rows(status, out);
	write_summary(status, out);
}

/* An unknown text is null, like any other unknown value. */
static void json_text(struct buf *out, const char *name, const char *text)
{
	buf_printf(out, ",\"%s\":", name);
	if (text != NULL && text[0] != '\0')
		record_json_string(out, text);
	else
		buf_append_str(out, "null");
}

static void json_number(struct buf *out, const char *name, bool known,
			uint64_t value)
{
	if (known)
		buf_printf(out, ",\"%s\":%" PRIu64, name, value);
	else
		buf_printf(out, ",\"%s\":null", name);
}

/* What only nodes with a leader have. */
static void json_follower(const struct cluster_status *status,
			  const struct node_status *node, struct buf *out)
{
	bool up = status_has_figures(node);

	json_number(out, "term", up, node->term);
	json_text(out, "leader", up ? node->leader : NULL);
	json_number(out, "last_index", up, node->last);
	json_number(out, "applied_index", up, node->applied);
	json_number(out, "lag", up, up ? status_lag(status, node) : 0);
}

static void json_clock(const struct node_status *node, struct buf *out)
{
	if (node->state == NODE_UP && node->has_clock)
		buf_printf(out, ",\"clock_ahead_ms\":%" PRId64,
			   node->clock_ahead_ms);
	else
		buf_append_str(out, ",\"clock_ahead_ms\":null");
}

static void json_node(const struct cluster_status *status,
		      const struct node_status *node, struct buf *out)
{
	bool up = status_has_figures(node);
	char text[TLS_EXPIRY_TEXT_MAX];
	uint64_t done, total;

	buf_printf(out, "{\"node\":\"%s\"", node->name);
	json_text(out, "address", node->address);
	buf_printf(out, ",\"up\":%s", up || node->reported ? "true" : "false");
	json_text(out, "role", state_name(node));
	json_text(out, "state", up || node->reported ? node->condition : NULL);
	json_text(out, "state_code",
		  up || node->reported ? health_name(node->health) : NULL);
	json_text(out, "release", up ? node->release : NULL);
	json_number(out, "pid", up, node->pid);
	if (is_raft(status))
		json_follower(status, node, out);
	json_number(out, "uptime_seconds", up, node->uptime_seconds);
	json_number(out, "disk_bytes", up, node->disk_bytes);
	json_number(out, "keys", up, node->keys);
	if (status->masterless) {
		json_text(out, "reaches", up ? node->reaches : NULL);
		json_number(out, "keys_to_repair", up, node->to_repair);
		json_number(out, "deleted_keys", up, node->deleted);
	} else if (is_raft(status)) {
		json_clock(node, out);
	}
	if (status_copy(status, node, &done, &total)) {
		json_number(out, "copied_bytes", true, done);
		json_number(out, "total_bytes", true, MAX(done, total));
	}
	if (tls_check_expiry(node->expiry, text) != TLS_VALID)
		json_text(out, "certificate", text);
	buf_append_char(out, '}');
}

void status_json(const struct cluster_status *status, struct buf *out)
{
	const struct node_status *leader = status->leader;

	buf_printf(out, "{\"mode\":\"%s\",\"quorum\":%s,\"up\":%u",
		   mode_name(status), status->quorum ? "true" : "false",
		   status->up);
	if (is_raft(status)) {
		json_text(out, "leader", leader != NULL ? leader->name : NULL);
		json_number(out, "term", leader != NULL,
			    leader != NULL ? leader->term : 0);
	}
	buf_append_str(out, ",\"nodes\":[");
	for (unsigned i = 0; i < status->n; i++) {
		if (i != 0)
			buf_append_char(out, ',');
		json_node(status, &status->nodes[i], out);
	}
	buf_append_str(out, "]}\n");
}
