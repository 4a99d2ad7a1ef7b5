/*
 * kv-backup_advice.c - commands for a refusal, ready to be pasted into a shell.
 */
#include "kv-backup_parts.h"

#include "base/err.h"

#include <ctype.h>
#include <inttypes.h>

static bool needs_quotes(struct slice word)
{
	for (size_t i = 0; i < word.len; i++)
		if (!isalnum((unsigned char)word.data[i]) &&
		    strchr("%+,-./:=@_", word.data[i]) == nullptr)
			return true;
	return word.len == 0;
}

static void add_word(struct buf *command, const char *option, struct slice word)
{
	const char *quote = needs_quotes(word) ? "'" : "";

	if (word.data == nullptr)
		return;
	buf_printf(command, "%s%s", option, quote);
	for (size_t i = 0; i < word.len; i++)
		if (word.data[i] == '\'')
			buf_append_str(command, "'\\''");
		else
			buf_append_char(command, word.data[i]);
	buf_append_str(command, quote);
}

static void add_store(struct buf *command, const struct kv_options *where)
{
	if (where->address != nullptr)
		add_word(command, " -a ", slice_str(where->address));
	if (where->dir != nullptr)
		add_word(command, " -d ", slice_str(where->dir));
}

static int advise(const struct job *job, struct buf *command, int code)
{
	add_store(command, &job->where);
	add_word(command, job->archive[0] == '-' ? " -- " : " ",
		 slice_str(job->archive));
	if (!buf_failed(command))
		err_set(code, "%s: %.*s", err_text(), (int)command->len,
			command->data);
	buf_release(command);
	return code;
}

int advise_backup(const struct job *job, int code)
{
	struct buf command = {};

	buf_append_str(&command, "kv-backup");
	return advise(job, &command, code);
}

int advise_restore(const struct job *job, struct moment at, unsigned choice,
		   int code)
{
	struct buf command = {};

	buf_printf(&command, "kv-backup --restore --at %s%" PRIu64,
		   at.kind == MOMENT_FILE ? MOMENT_FILE_MARK : "", at.value);
	if (choice != 0)
		buf_printf(&command, " --choice %u", choice);
	if (job->database.chosen)
		buf_printf(&command, " --db %u", job->database.number);
	add_word(&command, job->scope.is_key ? " --key " : " -p ", job->name);
	if (job->scope.any_suffix)
		buf_append_str(&command, " --any-suffix");
	if (job->force)
		buf_append_str(&command, " --force");
	return advise(job, &command, code);
}
