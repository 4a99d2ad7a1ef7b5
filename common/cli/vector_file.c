/*
 * vector_file.c - see vector_file.h.
 */
#include "cli/vector_file.h"

#include "base/err.h"
#include "base/text.h"
#include "kv.h"
#include "proto/json/json_vector.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* 256 bytes for each of the most numbers. */
#define TEXT_MAX ((size_t)1 << 20)

static int parse(const char *name, struct slice text, struct buf *vector)
{
	int r = text.len <= TEXT_MAX
			? json_vector_parse(text, vector)
			: err_set(KV_ETOOBIG,
				  "a vector may take at most 1 MiB");

	if (r == 0)
		return 0;
	return err_set(r, "%s: %s", name, err_text());
}

int vector_file_read(const char *path, struct buf *vector)
{
	bool is_input = strcmp(path, "-") == 0;
	const char *name = is_input ? "standard input" : path;
	int fd = is_input ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	struct buf text = {0};
	int r;

	if (fd < 0)
		return err_sys(errno, "cannot open '%s'", path);
	r = text_read_all(fd, name, TEXT_MAX, &text);
	if (!is_input)
		close(fd);
	if (r == 0)
		r = parse(name, buf_slice(&text), vector);
	buf_release(&text);
	return r;
}
