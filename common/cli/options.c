/*
 * options.c - see options.h. getopt_long(3) does the parsing.
 */
#include "cli/options.h"

#include "base/parse.h"
#include "cli/dump.h"
#include "cli/program.h"

#include <assert.h>
#include <ctype.h>
#include <getopt.h>
#include <inttypes.h>

/* Plus the exit status: what --help and --version return. */
#define FINISHED 1

#define HELP_COLUMN 25u
#define HELP_WIDTH 79u

/* getopt_long() returns this plus the index for a long option. */
#define FIRST_LONG 256
#define IN_ORDER 1 /* and this for an operand */

#define NAME_MAX_LEN 24u

void options_add(struct options *o, const struct option_row *rows,
		 void *context)
{
	for (; rows->name != NULL || rows->help != NULL; rows++) {
		assert(o->n < OPTIONS_MAX);
		o->entries[o->n++] =
			(struct option_entry){.row = *rows, .context = context};
	}
}

static bool has_word(const char *list, const char *word)
{
	while (*list != '\0') {
		size_t len = strcspn(list, " ");

		if (slice_eq(slice_of(list, len), slice_str(word)))
			return true;
		list += len + (list[len] != '\0');
	}
	return false;
}

/* ---- the options of all clients ---- */

static int check_store(const struct kv_options *where, char letter,
		       const char *arg)
{
	if (where->address != NULL && where->dir != NULL)
		return err_set(KV_EUSAGE, "-a and -d are mutually exclusive");
	return arg[0] != '\0'
		       ? 0
		       : err_set(KV_EUSAGE, "-%c requires a non-empty argument",
				 letter);
}

static int take_address(void *where, const char *arg)
{
	return check_store(where, 'a', arg);
}

static int take_dir(void *where, const char *arg)
{
	return check_store(where, 'd', arg);
}

void options_add_client(struct options *o, struct kv_options *where,
			const char *dir_help)
{
	const struct option_row rows[] = {
		{"addr", 'a', "ADDR",
		 "server: HOST:PORT[,HOST:PORT...], tls:HOST:PORT or unix:PATH "
		 "(see also $KV_TOKEN_FILE, $KV_CA)",
		 .text = &where->address, .take = take_address,
		 .selects = true},
		{"dir", 'd', "DIR",
		 dir_help != NULL
			 ? dir_help
			 : "store directory: use its server if one is running, "
			   "otherwise open it directly",
		 .text = &where->dir, .take = take_dir, .selects = true},
		{.help = "                         (neither: $KV_ADDR or "
			 "$KV_DIR, then 127.0.0.1:65432)"},
		{"timeout", 't', "SECONDS", "wait this long for each reply (5)",
		 .small = &where->timeout_ms, .unit = OPTION_SECONDS, .min = 1,
		 .repeats = true},
		{0},
	};

	options_add(o, rows, where);
}

/* ---- help ---- */

static void write_row(struct buf *out, const struct option_row *row)
{
	size_t line = out->len;

	if (row->letter != 0)
		buf_printf(out, "  -%c, --%s", row->letter, row->name);
	else
		buf_printf(out, "      --%s", row->name);
	if (row->arg != NULL)
		buf_printf(out, " %s", row->arg);
	for (const char *word = row->help; *word != '\0';) {
		size_t len = strcspn(word, " "), at = out->len - line;

		if (word == row->help ? at >= HELP_COLUMN
				      : at + 1 + len > HELP_WIDTH) {
			buf_append_char(out, '\n');
			line = out->len;
			at = 0;
		}
		buf_printf(out, "%*s%.*s",
			   at < HELP_COLUMN ? (int)(HELP_COLUMN - at) : 1, "",
			   (int)len, word);
		word += len + (word[len] != '\0');
	}
}

static int take_help(void *context, const char *arg)
{
	const struct options *o = context;
	const char *examples = strstr(o->usage, "\nExample");
	struct out out;

	(void)arg;
	assert(examples != NULL);
	out_init(&out, STDOUT_FILENO, "standard output");
	buf_printf(&out.buf, "%.*s\n", (int)(examples - o->usage), o->usage);
	for (size_t i = 0; i < o->n; i++) {
		const struct option_row *row = &o->entries[i].row;

		if (row->help == NULL)
			continue;
		if (row->name != NULL)
			write_row(&out.buf, row);
		else
			buf_append_str(&out.buf, row->help);
		buf_append_char(&out.buf, '\n');
	}
	buf_append_str(&out.buf, examples);
	return FINISHED + program_end(&out, 0);
}

static int take_version(void *context, const char *arg)
{
	char line[128];

	(void)context;
	(void)arg;
	snprintf(line, sizeof(line), "%s %s\n", program_invocation_short_name,
		 KV_VERSION);
	return FINISHED + program_print(line);
}

/* ---- one option ---- */

char *options_next_word(struct options *o)
{
	return optind < o->argc ? o->argv[optind++] : NULL;
}

static int parse_in_range(const struct option_row *row, const char *what,
			  const char *arg, uint64_t *n)
{
	int64_t max = row->max != 0 ? row->max : INT64_MAX;
	int r;

	if (row->unit == OPTION_COUNT)
		return parse_number(what, arg, row->min, max, n);
	if (row->unit == OPTION_SIZE)
		r = parse_size(what, arg, (uint64_t)row->min, n);
	else
		r = parse_duration(what, arg, row->unit == OPTION_MS ? 1 : 1000,
				   (uint64_t)row->min, n);
	if (r == 0 && *n > (uint64_t)max)
		r = err_set(KV_EUSAGE,
			    "%s '%s' is too large; the limit is %" PRId64 " %s",
			    what, arg, max,
			    row->unit == OPTION_SIZE ? "bytes" : "ms");
	return r;
}

static int store_number(const struct option_row *row, const char *arg)
{
	char what[2 + NAME_MAX_LEN];
	uint64_t n = 0;
	int r;

	snprintf(what, sizeof(what), "--%s", row->name);
	r = parse_in_range(row, what, arg, &n);
	if (row->number != NULL)
		*row->number = n;
	if (row->bytes != NULL)
		*row->bytes = n < SIZE_MAX ? (size_t)n : SIZE_MAX;
	if (row->small != NULL)
		*row->small = n < UINT_MAX ? (unsigned)n : UINT_MAX;
	return r;
}

/* The words after the argument are hidden from getopt_long(), which would move
 * operands between them. Their list is kept until the program exits. */
static int store_rest(struct options *o, char *arg, char ***rest)
{
	static char **words;

	if (strcmp(arg, "--") == 0 && optind < o->argc)
		arg = options_next_word(o);
	words = calloc((size_t)(o->argc - optind) + 2, sizeof(*words));
	if (words == NULL)
		return err_set(KV_ENOMEM, "out of memory for the command");
	words[0] = arg;
	for (int i = optind; i < o->argc; i++)
		words[1 + i - optind] = o->argv[i];
	o->argc = optind;
	o->argv[optind] = NULL;
	*rest = words;
	return 0;
}

static int check_repetition(struct option_entry *e, const char *arg,
			    const char *second)
{
	const char *was = e->last[0], *was_second = e->last[1];

	e->last[0] = arg;
	e->last[1] = second;
	if (was == NULL ||
	    (strcmp(was, arg) == 0 && strcmp(was_second, second) == 0))
		return 0;
	return err_set(KV_EUSAGE,
		       "--%s was given twice, with different values: give it "
		       "once",
		       e->row.name);
}

static bool is_long_option(const struct options *o, const char *word)
{
	for (const struct option_entry *e = o->entries; e < o->entries + o->n;
	     e++)
		if (e->row.name != NULL && strncmp(word, "--", 2) == 0 &&
		    strcmp(word + 2, e->row.name) == 0)
			return true;
	return false;
}

/* An unquoted variable that is empty makes the next option an argument. */
static int check_argument(const struct options *o, const struct option_row *row,
			  const char *arg)
{
	if (arg == o->argv[optind - 1] && !row->repeats &&
	    is_long_option(o, arg))
		return err_set(KV_EUSAGE,
			       "--%s requires an argument before %s; if that "
			       "is the argument, write --%s=%s",
			       row->name, arg, row->name, arg);
	if (strcmp(arg, "-") == 0 && !row->reads_input &&
	    (strcmp(row->arg, "FILE") == 0 || strcmp(row->arg, "DIR") == 0))
		return err_set(KV_EUSAGE,
			       "--%s cannot be standard input or output; write "
			       "./- for that name",
			       row->name);
	return 0;
}

static bool next_is_duration(const struct options *o)
{
	const char *word = optind < o->argc ? o->argv[optind] : "";
	uint64_t ms;

	return word[0] != '\0' && (word[strspn(word, "0123456789.")] == '\0' ||
				   parse_duration("", word, 1, 0, &ms) == 0);
}

static bool is_numeric(const struct option_row *row)
{
	return row->number != NULL || row->bytes != NULL || row->small != NULL;
}

/* A wrapper gives settings such as --timeout, and its caller overrides them. */
static bool may_override(const struct options *o, const struct option_row *row)
{
	return !row->selects && (o->overrides || is_numeric(row));
}

static int apply(struct options *o, struct option_entry *e, char *arg)
{
	const struct option_row *row = &e->row;
	const char *second = row->second != NULL ? options_next_word(o) : "";
	int r = 0;

	if (second == NULL)
		return err_set(KV_EUSAGE, "--%s requires two arguments: %s",
			       row->name, row->arg);
	if (row->optional && arg == NULL && next_is_duration(o))
		arg = options_next_word(o);
	if (row->given != NULL)
		*row->given = true;
	if (arg == NULL)
		return row->take != NULL ? row->take(e->context, NULL) : 0;
	r = check_argument(o, row, arg);
	if (r == 0 && !row->repeats && !may_override(o, row))
		r = check_repetition(e, arg, second);
	if (r != 0)
		return r;
	if (row->text != NULL)
		*row->text = arg;
	if (row->slice != NULL)
		*row->slice = slice_str(arg);
	if (row->second != NULL)
		*row->second = slice_str(second);
	if (row->rest != NULL)
		r = store_rest(o, arg, row->rest);
	if (is_numeric(row))
		r = store_number(row, arg);
	return r == 0 && row->take != NULL ? row->take(e->context, arg) : r;
}

/* ---- all of them ---- */

static bool is_allowed(const struct options *o, const struct option_row *row)
{
	return row->commands == NULL || o->command == NULL ||
	       has_word(row->commands, o->command);
}

/* Subcommands may use one letter for different options. */
static struct option_entry *find_letter(struct options *o, int letter)
{
	struct option_entry *found = NULL;

	for (struct option_entry *e = o->entries; e < o->entries + o->n; e++)
		if (e->row.letter == letter &&
		    (found == NULL || is_allowed(o, &e->row)))
			found = e;
	return found;
}

static bool abbreviates(const char *word, const struct option_row *row)
{
	size_t len = strcspn(word, "=");

	return row->name != NULL && row->help != NULL && len > 2 &&
	       strncmp(word, "--", 2) == 0 &&
	       strncmp(word + 2, row->name, len - 2) == 0;
}

int options_check_operand(const struct options *o, const char *word,
			  const char *first)
{
	for (size_t i = 0; !o->has_dashes && i < o->n; i++) {
		const struct option_row *row = &o->entries[i].row;

		if (abbreviates(word, row) ||
		    (isalpha((unsigned char)row->letter) && word[0] == '-' &&
		     word[1] == row->letter && word[2] == '\0'))
			return err_set(
				KV_EUSAGE,
				"'%s' is an option: move it before %s, or "
				"write -- before %s to use it as a value",
				word, first, first);
	}
	return 0;
}

int options_check_dash(const struct options *o, const char *word)
{
	if (o->has_dashes || strcmp(word, "-") != 0)
		return 0;
	return err_set(KV_EUSAGE, "'-' cannot be standard input here; write "
				  "'-- -' to use it as a name");
}

static int refuse_long_option(const struct options *o, const char *word)
{
	bool means_dir = slice_has_prefix(slice_str(word), slice_str("--data"));
	struct buf names = {0};

	for (size_t i = 0; i < o->n; i++)
		if (abbreviates(word, &o->entries[i].row))
			buf_printf(&names, " '--%s'", o->entries[i].row.name);
	if (names.len != 0)
		err_set(0, "option '%s' is ambiguous; possibilities:%.*s", word,
			(int)names.len, names.data);
	else
		err_set(0, "unrecognized option '%s'%s", word,
			means_dir ? ": a store is a directory; use -d DIR"
				  : "");
	buf_release(&names);
	return KV_EUSAGE;
}

/* Replaces the messages of getopt_long(), which does not escape controls. */
static int refuse_option(struct options *o)
{
	const struct option_row *row;

	if (optopt == 0)
		return refuse_long_option(o, o->argv[optind - 1]);
	if (optopt < FIRST_LONG)
		return err_set(KV_EUSAGE, "%s -- '%c'",
			       find_letter(o, optopt) != NULL
				       ? "option requires an argument"
				       : "invalid option",
			       optopt);
	row = &o->entries[optopt - FIRST_LONG].row;
	return err_set(KV_EUSAGE, "option '--%s' %s an argument", row->name,
		       row->arg != NULL ? "requires" : "doesn't allow");
}

static int take(struct options *o, int code)
{
	struct option_entry *e;

	if (code == '?')
		return refuse_option(o);
	if (code == IN_ORDER)
		return o->operand(o->entries[0].context, optarg);
	e = code >= FIRST_LONG ? &o->entries[code - FIRST_LONG]
			       : find_letter(o, code);
	assert(e != NULL);
	if (is_allowed(o, &e->row))
		return apply(o, e, e->row.arg != NULL ? optarg : NULL);
	if (!o->has_command)
		return err_set(KV_EUSAGE, "--%s needs a command first: %s",
			       e->row.name, e->row.commands);
	if (code >= FIRST_LONG)
		return err_set(KV_EUSAGE, "'%s' has no such option: --%s",
			       o->command, e->row.name);
	return err_set(KV_EUSAGE, "'%s' has no such option: -%c, --%s",
		       o->command, code, e->row.name);
}

/* The arguments of getopt_long(). */
struct syntax {
	char shorts[2 + 3 * OPTIONS_MAX];
	struct option longs[OPTIONS_MAX + 1];
	size_t nlongs;
};

static void describe(struct syntax *s, const struct options *o)
{
	char *at = s->shorts;

	if (o->stops || o->operand != NULL)
		*at++ = o->stops ? '+' : '-';
	for (size_t i = 0; i < o->n; i++) {
		const struct option_row *row = &o->entries[i].row;
		int has_arg = row->arg == NULL ? no_argument
			      : row->optional  ? optional_argument
					       : required_argument;

		if (row->letter != 0) {
			*at++ = row->letter;
			at = mempcpy(at, "::", (size_t)has_arg);
		}
		if (row->name == NULL || row->help == NULL)
			continue;
		s->longs[s->nlongs++] = (struct option){
			row->name, has_arg, NULL, FIRST_LONG + (int)i};
	}
}

/* Parsing may have stopped before the option, or taken it for an argument. */
static bool asks_for_dump(const struct options *o)
{
	const char *start = "--dum";

	for (const struct option_entry *e = o->entries; e < o->entries + o->n;
	     e++)
		if (e->row.name != NULL && strcmp(e->row.name, "dump") == 0)
			start = "--du"; /* elsewhere that is --duration */
	for (int i = 1; i < o->argc && strcmp(o->argv[i], "--") != 0; i++)
		if (slice_has_prefix(slice_str(o->argv[i]), slice_str(start)))
			return true;
	return false;
}

int options_fail(const struct options *o, int code)
{
	int status = program_fail(code);

	if (asks_for_dump(o) && !isatty(STDOUT_FILENO))
		(void)program_print(DUMP_FIRST_LINE);
	return status;
}

int options_apply(struct options *o, int argc, char **argv)
{
	const struct option_row rows[] = {
		{"help", 'h', NULL, "print this text", .take = take_help},
		{"version", 'V', NULL, "print the version",
		 .take = take_version},
		{0},
	};
	struct syntax s = {0};
	int code, r = 0;

	options_add(o, rows, o);
	describe(&s, o);
	o->argc = argc;
	o->argv = argv;
	opterr = 0;
	optind = o->has_command ? 2 : 1;
	while (r == 0 && (code = getopt_long(o->argc, argv, s.shorts, s.longs,
					     NULL)) != -1)
		r = take(o, code);
	o->has_dashes = optind > 1 && strcmp(argv[optind - 1], "--") == 0;
	while (r == 0 && o->operand != NULL && optind < o->argc)
		r = o->operand(o->entries[0].context, options_next_word(o));
	for (int i = optind; r == 0 && !o->reads_input && i < o->argc &&
			     (i == optind || !o->stops);
	     i++)
		r = options_check_dash(o, argv[i]);
	if (r != 0)
		return r >= FINISHED ? r - FINISHED : options_fail(o, r);
	o->operands = argv + optind;
	o->noperands = (size_t)(o->argc - optind);
	return -1;
}
