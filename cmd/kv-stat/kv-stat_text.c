/*
 * kv-stat_text.c - the digest for people, in 80 columns.
 */
#include "kv-stat_parts.h"

#include "cli/human.h"
#include "cli/screen.h"

#include <stdio.h>
#include <sys/param.h>

#define OPERATIONS_SHOWN 6u
#define SLOW_SHOWN 5u
#define COLUMNS 80u
#define NEARLY_FULL 90u /* percent */

#define BOLD "1"
#define RED "1;31"
#define GREEN "32"
#define YELLOW "33"
#define CYAN "36"

struct page {
	struct buf *out;
	const struct digest *d;
	const struct style *style;
};

/* NULL: no colour. */
static void put(const struct page *p, const char *colour, struct slice text)
{
	bool coloured = colour != NULL && p->style->colour;

	if (coloured)
		buf_printf(p->out, "\033[%sm", colour);
	buf_append_slice(p->out, text);
	if (coloured)
		buf_append_str(p->out, "\033[m");
}

static void put_left(const struct page *p, size_t width, const char *text)
{
	buf_append_slice(p->out, screen_fit(slice_str(text), &width));
	buf_printf(p->out, "%*s ", (int)width, "");
}

static void put_right(const struct page *p, size_t width, const char *colour,
		      const char *text)
{
	buf_printf(p->out, "%*s", (int)(width - MIN(width, strlen(text))), "");
	put(p, colour, slice_str(text));
	buf_append_char(p->out, ' ');
}

static void end_line(const struct page *p)
{
	while (p->out->len != 0 && p->out->data[p->out->len - 1] == ' ')
		p->out->len--;
	buf_append_char(p->out, '\n');
}

static void put_title(const struct page *p, const char *title)
{
	buf_append_char(p->out, '\n');
	put(p, BOLD, slice_str(title));
	end_line(p);
}

static const char *quantile(const struct page *p, const struct latency *l,
			    double q, char text[HUMAN_MAX])
{
	uint64_t us = digest_quantile_us(p->d, l, q);

	if (us == 0)
		return "-";
	return us == UINT64_MAX ? "longer" : human_us(text, us);
}

static const char *rate(const struct latency *l, char text[HUMAN_MAX])
{
	if (l->per_second >= 9.95 || l->count == 0)
		return human_count(text, (uint64_t)(l->per_second + 0.5));
	snprintf(text, HUMAN_MAX, "%.1f", l->per_second);
	return text;
}

/* ---- the head ---- */

static void put_wrapped(const struct page *p, const char *colour,
			struct slice rest)
{
	while (rest.len != 0) {
		const char *end = memchr(rest.data, '\n', rest.len);
		size_t len = end != NULL ? (size_t)(end - rest.data) : rest.len;
		size_t width = COLUMNS;
		struct slice line =
			screen_fit(slice_of(rest.data, len), &width);
		const char *blank = memrchr(line.data, ' ', line.len);

		if (line.len < len && blank != NULL)
			line.len = (size_t)(blank - line.data);
		put(p, colour, line);
		end_line(p);
		rest = slice_from(rest, line.len);
		if (rest.len != 0 && strchr(" \n", *rest.data) != NULL)
			rest = slice_from(rest, 1);
	}
}

static void put_head(const struct page *p)
{
	const struct digest *d = p->d;
	const struct node_digest *up = NULL;
	char text[HUMAN_MAX];

	for (size_t i = d->nnodes; i-- > 0;)
		up = d->nodes[i].info != NULL ? &d->nodes[i] : up;
	put(p, d->problems.len != 0 ? RED : GREEN,
	    slice_str(d->problems.len != 0 ? "unhealthy" : "healthy"));
	if (up != NULL && d->mode[0] == '\0')
		buf_append_str(p->out, ": no server is running; kv-serve "
				       "--check looks for damage");
	else if (up != NULL)
		buf_printf(p->out, ": kv %s, %s, up %s", up->release, d->mode,
			   human_seconds(text, line_number(up->info,
							   "uptime_seconds")));
	end_line(p);
	put_wrapped(p, RED, buf_slice(&d->problems));
	put_wrapped(p, YELLOW, buf_slice(&d->warnings));
	if (d->has_tolerated && d->tolerated == 0)
		put_wrapped(p, YELLOW,
			    slice_str("the cluster cannot survive another "
				      "failure"));
	if (d->unasked[0] != '\0') {
		put_wrapped(p, NULL, slice_str("cannot ask every node:"));
		put_wrapped(p, NULL, slice_str(d->unasked));
	}
}

/* ---- nodes ---- */

static void put_count(const struct page *p, size_t width,
		      const struct reply *info, const char *name)
{
	char text[HUMAN_MAX];

	put_right(p, width, NULL,
		  line_text(info, name).len != 0
			  ? human_count(text, line_number(info, name))
			  : "-");
}

/* `limit` is 0 if it is unknown. */
static void put_use(const struct page *p, const struct reply *info,
		    const char *name, uint64_t bytes, uint64_t limit)
{
	char used[HUMAN_MAX], most[HUMAN_MAX], text[2 * HUMAN_MAX] = "-";

	if (line_text(info, name).len != 0)
		snprintf(text, sizeof(text), "%s%s%s", human_bytes(used, bytes),
			 limit != 0 ? "/" : "",
			 limit != 0 ? human_bytes(most, limit) : "");
	put_right(p, 11,
		  limit != 0 && bytes >= limit / 100 * NEARLY_FULL ? YELLOW
								   : NULL,
		  text);
}

static void put_node(const struct page *p, const struct node_digest *node)
{
	const struct reply *info = node->info;
	size_t len = strlen(node->name);
	char text[HUMAN_MAX];

	/* Paths and addresses differ at their ends. */
	while (len > 15 ||
	       (node->name[strlen(node->name) - len] & 0xc0) == 0x80)
		len--;
	put_left(p, 15, node->name + strlen(node->name) - len);
	if (info == NULL && node->reported_by == NULL) {
		put(p, RED, slice_str(node->refuses ? "unknown" : "down"));
		end_line(p);
		return;
	}
	put_left(p, 9, node->role[0] != '\0' ? node->role : "-");
	if (info == NULL) {
		buf_printf(p->out, "as reported by %s\n", node->reported_by);
		return;
	}
	put_count(p, 5, info, "keys");
	put_use(p, info, "disk_bytes", node->disk_bytes,
		line_text(info, "disk_free_bytes").len == 0
			? 0
			: node->disk_bytes +
				  line_number(info, "disk_free_bytes"));
	put_use(p, info, "memory_bytes", line_number(info, "memory_bytes"),
		line_number(info, "memory_max"));
	put_count(p, 5, info, "connections");
	put_right(p, 5, NULL, rate(&node->requests, text));
	put_right(p, 6, NULL, quantile(p, &node->syncs, 0.99, text));
	put_right(p, 5, NULL,
		  node->has_lag ? human_count(text, node->lag) : "-");
	end_line(p);
}

static void put_compression(const struct page *p,
			    const struct node_digest *node)
{
	const struct reply *info = node->info;
	char plain[HUMAN_MAX], stored[HUMAN_MAX];
	uint64_t live, n;

	if (info == NULL)
		return;
	live = line_number(info, "live_bytes");
	n = line_number(info, "compress_dictionaries");
	if (line_number(info, "compress") == 0 && n == 0)
		return;
	buf_printf(
		p->out, "  compression %s: %s of data stored in %s, %u %s",
		line_number(info, "compress") != 0 ? "on" : "off",
		human_bytes(plain,
			    live + line_number(info, "compress_saved_bytes")),
		human_bytes(stored, live), (unsigned)n,
		n == 1 ? "dictionary" : "dictionaries");
	end_line(p);
}

/* ---- requests ---- */

void style_note(struct style *s, const struct digest *d)
{
	if (!d->is_recent)
		return;
	if (s->n == HISTORY) {
		s->n--;
		memmove(s->rates, s->rates + 1, s->n * sizeof(*s->rates));
		memmove(s->p99s, s->p99s + 1, s->n * sizeof(*s->p99s));
	}
	s->rates[s->n] = d->requests.per_second;
	s->p99s[s->n++] = (double)MIN(digest_quantile_us(d, &d->requests, 0.99),
				      UINT32_MAX);
}

static void put_sparkline(const struct page *p, const char *name,
			  const char *now, const double *values)
{
	char line[3 * HISTORY], *to = line;
	double top = 1;

	for (size_t i = 0; i < p->style->n; i++)
		top = MAX(top, values[i]);
	for (size_t i = 0; i < p->style->n; i++) {
		int level = (int)(values[i] / top * 7 + 0.5);

		if (p->style->unicode) { /* U+2581 to U+2588 */
			to = mempcpy(to, "\xe2\x96", 2);
			*to++ = (char)(0x81 + level);
		} else {
			*to++ = "_.-:=+*#"[level];
		}
	}
	put_left(p, 15, name);
	put_right(p, 6, NULL, now);
	put(p, CYAN, slice_of(line, (size_t)(to - line)));
	end_line(p);
}

static void put_operation(const struct page *p, const struct operation *o)
{
	char text[HUMAN_MAX];

	put_left(p, 25, o->name);
	put_right(p, 7, NULL, human_count(text, o->latency.count));
	put_right(p, 7, NULL, rate(&o->latency, text));
	put_right(p, 7, NULL, quantile(p, &o->latency, 0.5, text));
	put_right(p, 7, NULL, quantile(p, &o->latency, 0.99, text));
	put_right(p, 7, NULL, quantile(p, &o->latency, 0.999, text));
	end_line(p);
}

static void put_slow(const struct page *p, const struct slow *s)
{
	const char *op = strchr(s->op, ' ');
	char text[HUMAN_MAX];

	put_right(p, 7, YELLOW, human_us(text, s->took_us));
	put_right(p, 5, NULL, human_seconds(text, s->age_ms / 1000));
	put_left(p, 4, p->d->nnodes > 1 ? s->node->name : "-");
	put_left(p, 12, op != NULL ? op + 1 : s->op);
	put_left(p, 21, s->client[0] != '\0' ? s->client : "-");
	put_left(p, 26, s->key[0] != '\0' ? s->key : "-");
	end_line(p);
}

void print_text(struct buf *out, const struct digest *d, const struct style *s)
{
	const struct page p = {out, d, s};
	char text[HUMAN_MAX];

	put_head(&p);
	put_title(&p, "NODE            ROLE       KEYS        DISK      MEMORY "
		      "CONNS REQ/S   SYNC   LAG");
	for (size_t i = 0; i < d->nnodes; i++) {
		put_node(&p, &d->nodes[i]);
		put_compression(&p, &d->nodes[i]);
	}
	if (s->n != 0) {
		end_line(&p);
		put_sparkline(&p, "requests/s", rate(&d->requests, text),
			      s->rates);
		put_sparkline(&p, "p99", quantile(&p, &d->requests, 0.99, text),
			      s->p99s);
	}
	if (d->noperations != 0)
		put_title(&p, d->is_recent
				      ? "REQUESTS                    COUNT   "
					"REQ/S     P50     P99   P99.9"
				      : "REQUESTS SINCE THE START    COUNT   "
					"REQ/S     P50     P99   P99.9");
	for (size_t i = 0; i < MIN(d->noperations, OPERATIONS_SHOWN); i++)
		put_operation(&p, &d->operations[i]);
	if (d->nslow != 0)
		put_title(&p, "SLOWEST   AGO NODE REQUEST      CLIENT          "
			      "      KEY");
	for (size_t i = 0; i < MIN(d->nslow, SLOW_SHOWN); i++)
		put_slow(&p, &d->slow[i]);
}
