/*
 * arguments.c - puts a job into its command's arguments, for --arg and -I.
 *
 * The checks go by the shape of an argument: one that could be a script may be
 * given to any interpreter. Only "sh -c ./{}" has the same shape as
 * "gzip -c ./{}", and there the system's list of login shells decides.
 */
#include "cli/program.h"

#include "cli/lock/parts.h"

#include <assert.h>
#include <regex.h>
#include <unistd.h>

/* For all arguments together. Linux allows 128 KiB for one. */
#define ARGUMENTS_MAX (120u << 10)

#define SCRIPT_CHARACTERS " \t\n\r'\"`()"
/* These also occur in URLs, so they count only after -c. */
#define SHELL_OPERATORS ";|&<>$"

/* A path with a space has none of these. */
#define SCRIPT_MARKS "\n'\"`()" SHELL_OPERATORS

#define OUR_PLACEHOLDERS "\\{(\\.|/|/\\.)?\\}"
/* Those of GNU parallel, but not a shell's ${#} or a regular expression's a{1}
 * and -{2}. */
#define OTHER_PLACEHOLDERS                          \
	"(^|[^$])\\{(#|%|//|=.*=)\\}|^\\{[1-9]\\}|" \
	"(^|[-_=/])\\{(1|[1-9][./]+)\\}"
/* From here on, braces are for find or xargs, which names and then uses them.
 */
#define FIND_EXEC "(^| )-(exec|ok)(dir)? "
#define OWN_BRACES                                             \
	FIND_EXEC "|(^| )-[[:alnum:]]*I *['\"]?\\{\\}.*\\{\\}" \
		  "|xargs (-[^ ]* )*(-i|--replace)"
/* As in a script of jq, Python or JavaScript. */
#define EMPTY_OBJECT "(= |: ?|// ?|, |\\) ?)\\{\\}|\\{\\}['\"]\\.format"
#define URL "^[[:alpha:]]+://"
#define SCRIPT_OPTION "^(-[[:alpha:]]*c[eux]*|--command)$"
#define PARAMETER_LOOP "(^|[; ])for [[:alnum:]_]+ *(;|do )"
#define PARAMETER "(^|[^\\\\])\\$\\{?"

/* The length of the placeholder that `text` begins with, or 0. *job becomes the
 * part that it stands for. */
static size_t match(const struct each *each, const char *text,
		    struct slice *job)
{
	const char *whole =
		each->placeholder != NULL ? each->placeholder : "{}";
	const char *slash, *dot;
	struct slice name;
	size_t len;

	if (strncmp(text, whole, strlen(whole)) == 0)
		return strlen(whole);
	len = *text == '{' ? strspn(text + 1, "./") : 0;
	if (each->placeholder != NULL || len == 0 || text[len + 1] != '}' ||
	    (len > 1 && strncmp(text, "{/.}", 4) != 0))
		return 0;
	slash = memrchr(job->data, '/', job->len);
	name = slice_from(*job,
			  slash != NULL ? (size_t)(slash + 1 - job->data) : 0);
	dot = memrchr(name.data, '.', name.len);
	if (text[1] == '/')
		*job = name;
	if (text[len] == '.' && dot != NULL)
		job->len = (size_t)(dot - job->data);
	return len + 2;
}

static bool has_placeholder(const struct each *each, const char *word)
{
	struct slice job = slice_str("");

	while (*word != '\0' && match(each, word, &job) == 0)
		word++;
	return *word != '\0';
}

static bool any_has_placeholder(const struct each *each, char *const *argv)
{
	while (*++argv != NULL)
		if (has_placeholder(each, *argv))
			return true;
	return false;
}

/* Where the regular expression first matches, or NULL. */
static const char *find(const char *pattern, const char *word)
{
	regmatch_t found;
	regex_t compiled;
	int r = regcomp(&compiled, pattern, REG_EXTENDED);

	assert(r == 0); /* the patterns are constant, and small */
	r = regexec(&compiled, word, 1, &found, 0);
	regfree(&compiled);
	return r == 0 ? word + found.rm_so : NULL;
}

static int refuse(const char *word, const char *why)
{
	char text[KEY_TEXT_MAX];

	return err_set(KV_EUSAGE, "'%s': %s", key_text(slice_str(word), text),
		       why);
}

/* `line` has the arguments, with a space after each. */
static int check_braces(const struct each *each, char *const *argv,
			const char *line)
{
	const char *own =
		find(each->as_argument ? FIND_EXEC : OWN_BRACES, line);

	if (each->as_argument)
		return own != NULL && each->placeholder == NULL &&
				       strstr(own, "{}") != NULL
			       ? refuse("{}",
					"after -exec, the braces may be the "
					"job or the command's own: add -I @ "
					"and write @ for the job")
			       : 0;
	for (; *argv != NULL; line += strlen(*argv++) + 1) {
		const char *mark =
			find(OUR_PLACEHOLDERS "|" OTHER_PLACEHOLDERS, *argv);

		if (mark != NULL &&
		    (own == NULL || line + (mark - *argv) < own))
			return refuse(*argv,
				      "the braces would not be replaced: add "
				      "--arg to put the job there, or --stdin "
				      "if they are the command's own");
	}
	return 0;
}

static int check_own_braces(const struct each *each, char *const *argv)
{
	struct buf line = {0};
	int r;

	for (char *const *word = argv; *word != NULL; word++)
		buf_printf(&line, "%s ", *word);
	buf_append_char(&line, '\0');
	r = buf_failed(&line) ? err_no_memory("the arguments")
			      : check_braces(each, argv, line.data);
	buf_release(&line);
	return r;
}

static bool is_shell(const char *word)
{
	const char *shell;

	while ((shell = getusershell()) != NULL &&
	       strcmp(basename(shell), basename(word)) != 0)
		;
	endusershell();
	return shell != NULL;
}

enum word_role { WORD_PLAIN, WORD_AFTER_C, WORD_SHELL_SCRIPT };

static int check_word(const struct each *each, const char *word,
		      enum word_role role, bool has_bare_mark)
{
	struct slice job = slice_str("");
	const char *mark = each->placeholder != NULL ? each->placeholder : "{}";
	const char *rest = word;
	bool has_code = role == WORD_SHELL_SCRIPT && strcmp(word, mark) != 0;
	char why[ERR_TEXT_MAX];

	if (strcmp(mark, "{}") == 0 && find(OTHER_PLACEHOLDERS, word) != NULL)
		return refuse(word,
			      "only {}, {.}, {/} and {/.} are replaced; if the "
			      "braces are the command's own, add -I @ and "
			      "write @ for the job");
	if (mark == each->placeholder && strcmp(mark, "{}") == 0 &&
	    find("\\{(\\.|/|/\\.)\\}", word) != NULL)
		return refuse(word, "-I replaces only {}: write --arg instead");
	if (role == WORD_AFTER_C && find(URL, word) != NULL)
		role = WORD_PLAIN; /* wget -c */
	while (*rest != '\0') {
		size_t len = match(each, rest, &job);

		has_code |=
			len == 0 && (strchr(SCRIPT_CHARACTERS, *rest) != NULL ||
				     (role == WORD_AFTER_C &&
				      strchr(SHELL_OPERATORS, *rest) != NULL));
		rest += len != 0 ? len : 1;
	}
	if (!has_code || each->embeds || !has_placeholder(each, word))
		return 0;
	if (each->placeholder == NULL &&
	    ((has_bare_mark && strstr(word, "{}") != NULL &&
	      strpbrk(word, SCRIPT_MARKS) != NULL) ||
	     find(EMPTY_OBJECT, word) != NULL))
		snprintf(why, sizeof(why),
			 "add -I @ and write @ for the job, if the braces are "
			 "the script's own; "
			 "or pass the job as in sh -c '... \"$1\"' sh {}");
	else if (role == WORD_PLAIN && strpbrk(word, SCRIPT_MARKS) == NULL)
		snprintf(why, sizeof(why),
			 "add --embed, unless this is a script: a job could "
			 "run as code there");
	else
		snprintf(why, sizeof(why),
			 "pass the job as in sh -c '... \"$1\"' sh %.20s, or "
			 "it could run as code; "
			 "add --embed if this is no script",
			 mark);
	return refuse(word, why);
}

/* The word after a script is its $0. */
static int check_script_name(const struct each *each, char *const *script,
			     bool is_appended)
{
	if (!(script[1] != NULL ? has_placeholder(each, script[1])
				: is_appended) ||
	    each->embeds ||
	    find(PARAMETER "[1@*]|" PARAMETER_LOOP, *script) == NULL ||
	    find(PARAMETER "0", *script) != NULL)
		return 0;
	return refuse(*script, "the job would be $0 of this script, not $1: "
			       "write sh after the script, or add --embed if "
			       "this is no script");
}

int arguments_check(const struct each *each, char *const *argv)
{
	bool is_appended = !any_has_placeholder(each, argv), has_shell = false;
	enum word_role role = WORD_PLAIN;
	bool has_bare_mark = false; /* so the braces in a script are its own */
	int r;

	for (char *const *word = argv + 1; *word != NULL; word++)
		has_bare_mark |= strcmp(*word, "{}") == 0;
	if (each->as_argument && each->as_input)
		return err_set(KV_EUSAGE, "--stdin cannot be combined with "
					  "--arg, -I or --embed");
	if (!each->as_argument)
		return each->as_input ? 0 : check_own_braces(each, argv);
	if (each->placeholder != NULL && is_appended)
		return err_set(KV_EUSAGE,
			       "-I: no argument of the command contains '%s'",
			       each->placeholder);
	if (each->placeholder == NULL && has_placeholder(each, *argv))
		return refuse(*argv, "the command's name is not replaced: "
				     "give the arguments as separate words, "
				     "or write env before it");
	r = check_own_braces(each, argv);
	while (r == 0 && *++argv != NULL) {
		r = check_word(each, *argv, role, has_bare_mark);
		if (r == 0 && role != WORD_PLAIN)
			r = check_script_name(each, argv, is_appended);
		has_shell |= is_shell(argv[-1]);
		if (find(SCRIPT_OPTION, *argv) != NULL) {
			role = has_shell ? WORD_SHELL_SCRIPT : WORD_AFTER_C;
		} else if (role != WORD_PLAIN && **argv != '-') {
			role = WORD_PLAIN;
			has_shell = false;
		}
	}
	return r;
}

/* False: the arguments would be too long. */
static bool expand(const struct each *each, const char *word, struct slice job,
		   struct buf *out)
{
	while (*word != '\0') {
		struct slice part = job;
		size_t len = match(each, word, &part);

		if (len != 0 &&
		    out->len + strlen(word) + part.len > ARGUMENTS_MAX)
			return false;
		buf_append_slice(out, len != 0 ? part : slice_of(word, 1));
		word += len != 0 ? len : 1;
	}
	buf_append_char(out, '\0');
	return true;
}

int arguments_fill(const struct each *each, struct slice job,
		   struct buf *memory, char ***argv)
{
	const char *option = each->placeholder != NULL ? "-I" : "--arg";
	char **given = *argv, *text;
	size_t n = 1, table;

	if (memchr(job.data, '\0', job.len) != NULL)
		return err_set(KV_EDATA, "%s: the job contains a NUL byte",
			       option);
	while (given[n] != NULL)
		n++;
	buf_append(memory, (const void *)given, (n + 1) * sizeof(*given));
	if (!any_has_placeholder(each, given))
		buf_append(memory, (const void *)&given[n++], sizeof(*given));
	table = memory->len;
	for (size_t i = 1; i < n; i++)
		if (!expand(each, given[i] != NULL ? given[i] : "{}", job,
			    memory))
			return err_set(KV_ETOOBIG,
				       "%s: the job is too long for the "
				       "arguments; read it from standard input",
				       option);
	if (buf_failed(memory))
		return err_no_memory("the arguments");
	*argv = (char **)(void *)memory->data;
	text = memory->data + table;
	for (size_t i = 1; i < n; i++, text += strlen(text) + 1)
		(*argv)[i] = text;
	return 0;
}
