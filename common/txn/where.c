/*
 * where.c - see where.h.
 *
 * What looks like the syntax of SQL or jq is refused, because taken literally
 * it would silently match nothing.
 */
#include "txn/where.h"

#include "txn/request.h"

#include <stdcountof.h>

#define OPERATORS "=!<>~"

/* The offset of the first byte that is in the set, or the length. */
static size_t find_any(struct slice text, const char *set)
{
	size_t n = 0;

	while (n < text.len && !byte_is_among(text.data[n], set))
		n++;
	return n;
}

static struct slice trimmed(struct slice text)
{
	return slice_strip(text, WHITE_SPACE);
}

static bool accept(struct slice *rest, const char *token)
{
	if (!slice_has_prefix(*rest, slice_str(token)))
		return false;
	*rest = trimmed(slice_from(*rest, strlen(token)));
	return true;
}

/* A quoted word, or all up to one of `stops`. False: the quote is not closed.
 */
static bool take_word(struct slice *rest, const char *stops,
		      struct where_word *word)
{
	size_t end = 1;

	if (rest->len == 0 || !byte_is_among(rest->data[0], "\"'")) {
		end = find_any(*rest, stops);
		*word = (struct where_word){
			.text = trimmed(slice_of(rest->data, end))};
		*rest = slice_from(*rest, end);
		return true;
	}
	*word = (struct where_word){.quote = rest->data[0]};
	while (end < rest->len && rest->data[end] != word->quote)
		end += word->quote == '"' && rest->data[end] == '\\' ? 2 : 1;
	if (end >= rest->len)
		return false;
	word->text = slice_of(rest->data + 1, end - 1);
	*rest = trimmed(slice_from(*rest, end + 1));
	return true;
}

/* WHERE_EXISTS: there is none. */
static enum where_op take_operator(struct slice *rest)
{
	static const struct {
		const char *token;
		enum where_op op;
	} table[] = {{"==", WHERE_EQ}, {"=", WHERE_EQ},	  {"!=", WHERE_NE},
		     {"<=", WHERE_LE}, {">=", WHERE_GE},  {"<", WHERE_LT},
		     {">", WHERE_GT},  {"~", WHERE_LIKE}, {"!~", WHERE_UNLIKE}};

	for (size_t i = 0; i < countof(table); i++)
		if (accept(rest, table[i].token))
			return table[i].op;
	return WHERE_EXISTS;
}

/* `stops` includes the dot. Quotes that do not enclose the whole name are part
 * of it. */
static struct where_word take_name(struct slice *rest, const char *stops)
{
	struct slice after = *rest;
	struct where_word name;

	if (!take_word(&after, stops, &name) || name.quote == 0 ||
	    (after.len != 0 && !byte_is_among(after.data[0], stops))) {
		name = (struct where_word){
			.text = slice_of(rest->data, find_any(*rest, stops))};
		after = slice_from(*rest, name.text.len);
	}
	*rest = after;
	return name;
}

struct where_word where_take_name(struct slice *rest)
{
	struct where_word name = take_name(rest, ".");

	*rest = rest->len != 0 ? slice_from(*rest, 1) : slice_of(NULL, 0);
	return name;
}

bool where_quotes_a_name(struct slice path)
{
	while (path.data != NULL)
		if (where_take_name(&path).quote != 0)
			return true;
	return false;
}

/* These return what is wrong, or NULL. */

/* `stops` end a name, and include the dot. */
static const char *take_path(struct slice *rest, const char *stops,
			     struct where_word *path)
{
	struct slice all = *rest;
	bool is_foreign = false;

	if (!take_word(rest, stops, path))
		return "a quote is not closed";
	if (path->quote != 0 && !slice_has_prefix(*rest, slice_str(".")))
		return NULL;
	*path = (struct where_word){0};
	for (*rest = all;; *rest = slice_from(*rest, 1)) {
		struct where_word name = take_name(rest, stops);

		path->has_quoted_names |= name.quote != 0;
		is_foreign |= name.quote == 0 &&
			      find_any(name.text, "[,") != name.text.len;
		if (!slice_has_prefix(*rest, slice_str(".")))
			break;
	}
	path->text =
		trimmed(slice_of(all.data, (size_t)(rest->data - all.data)));
	if (path->text.len == 0)
		return "the path is missing";
	if (is_foreign || byte_is_among(path->text.data[0], ".+") ||
	    slice_has_prefix(path->text, slice_str("$.")))
		return "a path is names joined by dots, such as items.price; "
		       "quote one that has other characters";
	return NULL;
}

/* As in 1<a<9 or "a=1 AND b=2", but not in url=/?q=1. */
static bool has_second_operator(const struct where *w)
{
	struct slice rest = w->operand.text;

	if (w->op <= WHERE_NE)
		rest = slice_from(rest, find_any(rest, WHITE_SPACE));
	return w->operand.quote == 0 && find_any(rest, "=<>") != rest.len;
}

static const char *take_operand(struct slice rest, struct where *w)
{
	if (rest.len == 0 && w->op > WHERE_NE)
		return "the value is missing";
	if (rest.len != 0 && byte_is_among(rest.data[0], "=<>~"))
		return "the operators are =, !=, ~, !~, <, <=, > and >=; quote "
		       "a "
		       "value that begins like one";
	if (!take_word(&rest, "", &w->operand))
		return "a quote is not closed";
	if (where_is_pattern(w->op) && w->operand.text.len > WHERE_PATTERN_MAX)
		return "a pattern has at most 1024 bytes";
	if (has_second_operator(w))
		return "it has two operators; give each comparison as its own "
		       "condition, or quote the value";
	return rest.len != 0 ? "there is text after the quoted value" : NULL;
}

static const char *take_condition(struct slice rest, struct where *w)
{
	bool negated = accept(&rest, "!");
	const char *wrong = take_path(&rest, "." OPERATORS, &w->path);

	if (wrong != NULL)
		return wrong;
	w->op = negated ? WHERE_MISSING : take_operator(&rest);
	if (w->op >= WHERE_EQ)
		return take_operand(rest, w);
	if (rest.len != 0)
		return "expected PATH, !PATH, or PATH and a value with =, !=, "
		       "~, !~, "
		       "<, <=, > or >= between them";
	return NULL;
}

static int report(const char *what, struct slice text, const char *wrong)
{
	char shown[KEY_TEXT_MAX];

	if (text.len > WHERE_BYTES_MAX)
		return err_set(KV_ETOOBIG, "%s too long: the limit is %u bytes",
			       what, WHERE_BYTES_MAX);
	return wrong != NULL ? err_set(KV_EUSAGE, "invalid %s '%s': %s", what,
				       key_text(text, shown), wrong)
			     : 0;
}

int where_parse(struct slice text, struct where *out)
{
	*out = (struct where){0};
	return report("condition", text,
		      text.len <= WHERE_BYTES_MAX
			      ? take_condition(trimmed(text), out)
			      : NULL);
}

int where_parse_assignment(struct slice text, struct where *out)
{
	struct slice rest = trimmed(text);
	const char *wrong = take_path(&rest, ".=", &out->path);

	out->op = WHERE_EQ;
	if (wrong == NULL && !accept(&rest, "="))
		wrong = "expected PATH=VALUE";
	if (wrong == NULL && out->path.quote == 0 && out->path.text.len != 0 &&
	    byte_is_among(out->path.text.data[out->path.text.len - 1], "+-*/"))
		wrong = "there is no arithmetic: use a filter, or quote the "
			"name";
	if (wrong == NULL && !take_word(&rest, "", &out->operand))
		wrong = "a quote is not closed";
	if (wrong == NULL && rest.len != 0)
		wrong = "there is text after the quoted value";
	return report("assignment", text, wrong);
}

int where_parse_path(struct slice text, struct where_word *path)
{
	struct slice rest = text;
	const char *wrong = NULL;

	if (text.len <= WHERE_BYTES_MAX)
		wrong = take_path(&rest, ".", path);
	if (wrong == NULL && rest.len != 0)
		wrong = "there is text after the quoted path";
	return report("path", text, wrong);
}

int where_parse_order(struct slice text, struct where_order *order)
{
	struct slice rest = text;
	const char *wrong = NULL;

	/* The first dash does not count against the limit. */
	text = slice_from(text, slice_has_prefix(text, slice_str("-")));
	for (order->n = 0; text.len <= WHERE_BYTES_MAX && wrong == NULL;) {
		struct where_order_key *key = &order->keys[order->n];

		if (order->n == WHERE_ORDER_MAX)
			return err_set(KV_ETOOBIG,
				       "too many sort keys: the limit is %u",
				       WHERE_ORDER_MAX);
		order->n++;
		key->descending = slice_has_prefix(rest, slice_str("-"));
		rest = slice_from(rest, key->descending);
		key->as_text = accept(&rest, "text(");
		wrong = take_path(&rest, key->as_text ? ".)" : ".,",
				  &key->path);
		if (wrong == NULL && key->as_text && !accept(&rest, ")"))
			wrong = "a parenthesis is not closed";
		if (wrong != NULL || rest.len == 0)
			break;
		if (!accept(&rest, ","))
			wrong = "there is text after the quoted path";
	}
	return report("path", text, wrong);
}

const char *where_function_name(enum where_function function)
{
	static const char *const names[] = {"",	   "year", "month", "day",
					    "sum", "avg",  "min",   "max"};

	return names[function];
}

/* WHERE_PLAIN: it begins with none from `first` to `last`. */
static enum where_function take_function(struct slice *rest,
					 enum where_function first,
					 enum where_function last)
{
	for (enum where_function f = first; f <= last; f++) {
		struct slice after = *rest,
			     name = slice_str(where_function_name(f));

		if (!slice_has_prefix(after, name))
			continue;
		after = slice_from(after, name.len);
		if (accept(&after, "(")) {
			*rest = after;
			return f;
		}
	}
	return WHERE_PLAIN;
}

/* The parenthesis that ends a function's path, whose names may have some too.
 */
static size_t find_closing(struct slice text)
{
	size_t at = 0;

	for (unsigned depth = 1; at < text.len; at++) {
		struct slice rest = slice_from(text, at);
		struct where_word name;

		if ((at == 0 || text.data[at - 1] == '.') &&
		    byte_is_among(*rest.data, "\"'") &&
		    take_word(&rest, "", &name)) {
			at = text.len - rest.len - 1;
			continue;
		}
		depth += text.data[at] == '(';
		if (text.data[at] == ')' && --depth == 0)
			break;
	}
	return at;
}

static const char *take_item(struct slice *rest, struct where_item *item)
{
	struct slice inside;
	const char *wrong;

	if (item->function == WHERE_PLAIN)
		return take_path(rest, ".,", &item->path);
	inside = slice_of(rest->data, find_closing(*rest));
	*rest = slice_from(*rest, inside.len);
	wrong = take_path(&inside, ".", &item->path);
	if (wrong == NULL && inside.len != 0)
		wrong = "there is text after the quoted path";
	return accept(rest, ")") ? wrong : "a parenthesis is not closed";
}

static int parse_list(struct slice text, bool summarises,
		      struct where_list *list)
{
	struct slice rest = text;
	const char *wrong = NULL;

	for (list->n = 0; text.data != NULL && text.len <= WHERE_BYTES_MAX &&
			  wrong == NULL;) {
		struct where_item *item = &list->items[list->n];

		if (list->n++ == WHERE_ORDER_MAX)
			return err_set(KV_ETOOBIG,
				       "too many %s: the limit is %u",
				       summarises ? "summaries"
						  : "members to count by",
				       WHERE_ORDER_MAX);
		item->function =
			summarises
				? take_function(&rest, WHERE_SUM, WHERE_MAX)
				: take_function(&rest, WHERE_YEAR, WHERE_DAY);
		wrong = summarises && item->function == WHERE_PLAIN
				? "expected sum(PATH), avg(PATH), min(PATH) or "
				  "max(PATH)"
				: take_item(&rest, item);
		if (wrong != NULL || rest.len == 0)
			break;
		if (!accept(&rest, ","))
			wrong = "there is text after the path";
	}
	return report("path", text, wrong);
}

int where_parse_groups(struct slice text, struct where_list *list)
{
	return parse_list(text, false, list);
}

int where_parse_summaries(struct slice text, struct where_list *list)
{
	return parse_list(text, true, list);
}

bool where_is_date_part(struct where_word path)
{
	return path.quote == 0 &&
	       take_function(&path.text, WHERE_YEAR, WHERE_DAY) != WHERE_PLAIN;
}

bool where_was_meant(struct slice query)
{
	struct slice rest = trimmed(query);
	bool negative = accept(&rest, "-");
	enum where_op op = negative ? WHERE_EXISTS : take_operator(&rest);
	size_t digits = 0;

	while (digits < rest.len &&
	       byte_is_among(rest.data[digits], "0123456789."))
		digits++;
	if (negative)
		return digits != 0 && digits == rest.len;
	/* Not <div>, =SUM(A1), or a quotation in a mail. */
	return op != WHERE_EXISTS && !where_is_pattern(op) && rest.len != 0 &&
	       ((digits != 0 && find_any(rest, ">") == rest.len) ||
		find_any(rest, WHITE_SPACE ">(") == rest.len);
}
