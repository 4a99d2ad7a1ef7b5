/*
 * arguments.c - puts a job into its command's arguments, for --arg and -I.
 */
#include "cli/program.h"

#include "cli/lock/parts.h"

#include <fnmatch.h>

/* For all arguments together. Linux allows 128 KiB for one. */
#define ARGUMENTS_MAX (120u << 10)

#define SHELLS " sh ash bash csh dash fish ksh mksh tcsh zsh "
#define SHELL_ADVICE                                                        \
	"in a shell's script, a job's text would run as code; write sh -c " \
	"'... \"$1\"' sh"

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

/* `names` has a space before and after each. */
static bool is_one_of(const char *word, const char *names)
{
	char name[16];

	return snprintf(name, sizeof(name), " %s ", basename(word)) <
		       (int)sizeof(name) &&
	       strstr(names, name) != NULL;
}

/* As in "flock FILE -c SCRIPT", which takes no further argument. In
 * "flock FILE gzip -c {}" it is one word. */
static bool locks_around_script(const struct each *each, char *const *argv)
{
	if (!is_one_of(*argv, " kv-lock flock "))
		return false;
	while (*argv != NULL && strcmp(*argv, "-c") != 0 &&
	       strcmp(*argv, "--command") != 0)
		argv++;
	return *argv != NULL && argv[1] != NULL && argv[2] == NULL &&
	       strpbrk(argv[1], " \t\n") != NULL &&
	       has_placeholder(each, argv[1]);
}

/* Where the script is, if the command has a shell with -c; else NULL. The shell
 * may come after a wrapper, such as env or timeout. */
static char *const *find_script(char *const *argv)
{
	for (; *argv != NULL; argv++) {
		char *const *word = argv + 1;
		bool has_script = false;

		if (!is_one_of(*argv, SHELLS))
			continue;
		for (; *word != NULL && (**word == '-' || **word == '+');
		     word++) {
			if ((*word)[1] == '-')
				continue;
			has_script |= strchr(*word, 'c') != NULL;
			word += strpbrk(*word, "oO") != NULL && word[1] != NULL;
		}
		if (has_script)
			return word;
	}
	return NULL;
}

static bool runs_job_as_code(const struct each *each, char *const *argv)
{
	for (char *const *word = argv; *word != NULL; word++)
		if (locks_around_script(each, word))
			return true;
	while ((argv = find_script(argv)) != NULL)
		if (*argv == NULL || has_placeholder(each, *argv))
			return true;
	return false;
}

/* ssh joins all words after its destination into a script. */
static bool passes_job_to_shell(const struct each *each, char *const *argv)
{
	bool is_appended = !any_has_placeholder(each, argv), takes_c = false;

	for (; *argv != NULL && !is_one_of(*argv, " ssh "); argv++) {
		if (!takes_c &&
		    (is_one_of(*argv, SHELLS) || is_one_of(*argv, " rsync ")))
			return false;
		takes_c = strcmp(*argv, "--") != 0 &&
			  (takes_c || is_one_of(*argv, " su runuser script "));
		if (takes_c && fnmatch("--command=*", *argv, 0) == 0)
			return has_placeholder(each, *argv);
		if (takes_c && (fnmatch("-*c", *argv, 0) == 0 ||
				strcmp(*argv, "--command") == 0))
			return argv[1] == NULL ? is_appended
					       : has_placeholder(each, argv[1]);
	}
	while (*argv != NULL && *++argv != NULL && **argv == '-')
		argv += fnmatch("*[BbcDEeFIiJLlmOoPpQRSWw]", *argv, 0) == 0 &&
			argv[1] != NULL;
	return *argv != NULL &&
	       (is_appended || any_has_placeholder(each, argv));
}

/* The word after a script is its $0. */
static bool job_is_script_name(const struct each *each, char *const *argv)
{
	char *const *script = find_script(argv);

	if (script == NULL || *script == NULL ||
	    (fnmatch("*$[1@*]*", *script, 0) != 0 &&
	     fnmatch("*${[1@*]*", *script, 0) != 0) ||
	    fnmatch("*$?({)0*", *script, FNM_EXTMATCH) == 0)
		return false;
	return script[1] == NULL
		       ? !any_has_placeholder(each, argv)
		       : script[2] == NULL && has_placeholder(each, script[1]);
}

/* Not the ${#} of a shell, or the a{1} of a regular expression. */
static bool has_unknown_placeholder(char *const *argv)
{
	while (*++argv != NULL)
		if (fnmatch("?(*[!$]){@(#|%|//|=*=)}*", *argv, FNM_EXTMATCH) ==
			    0 ||
		    fnmatch("?(*[-_=/]){[1-9]*([./])}*", *argv, FNM_EXTMATCH) ==
			    0)
			return true;
	return false;
}

static void warn(const char *text)
{
	err_set(0, "warning: %s", text);
	program_complain();
}

static void warn_of_braces(char *const *argv)
{
	/* After these options, they are for xargs or find. */
	while (*++argv != NULL && strncmp(*argv, "-I", 2) != 0 &&
	       strncmp(*argv, "-exec", 5) != 0)
		if (strstr(*argv, "{}") != NULL &&
		    strpbrk(*argv, " \n\"") == NULL) {
			warn("{} is passed on as it is, and the job is on "
			     "standard input; add --arg to replace it, or use "
			     "-I {}");
			return;
		}
}

int arguments_check(const struct each *each, char *const *argv)
{
	const char *mark = each->placeholder;

	if (!each->as_argument && mark == NULL) {
		warn_of_braces(argv);
		return 0;
	}
	/* A command that never sees its jobs would still consume them. */
	if (mark != NULL && !any_has_placeholder(each, argv))
		return err_set(KV_EUSAGE,
			       "-I: no argument of the command contains '%s'",
			       mark);
	if (runs_job_as_code(each, argv)) {
		err_set(0, "%s" SHELL_ADVICE " %s%s",
			each->as_argument ? "" : "warning: ",
			mark != NULL ? mark : "{}",
			mark != NULL ? ""
				     : "; if {} is the script's own, add -I @ "
				       "and write @ for the job");
		if (each->as_argument)
			return KV_EUSAGE;
		program_complain();
	} else if (passes_job_to_shell(each, argv)) {
		warn("su, runuser, script and ssh pass their command to a "
		     "shell, where a job's text runs as code");
	} else if (job_is_script_name(each, argv)) {
		warn("the job will be $0 of the script, not $1: write sh after "
		     "the script");
	}
	if (mark == NULL && has_unknown_placeholder(argv))
		warn("only {}, {.}, {/} and {/.} are replaced; other "
		     "placeholders are passed on as text");
	return 0;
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
	const char *option = each->as_argument ? "--arg" : "-I";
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
