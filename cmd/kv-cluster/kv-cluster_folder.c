/*
 * kv-cluster_folder.c - see kv-cluster_folder.h.
 */
#include "kv-cluster_folder.h"

#include "base/err.h"
#include "base/input.h"
#include "base/secret.h"
#include "base/text.h"
#include "fs/fs.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_MAX ((size_t)16 << 20)

struct file_path folder_path(const struct folder *f, const char *name)
{
	struct file_path path;

	snprintf(path.text, sizeof(path.text), "%s/%s", f->path, name);
	return path;
}

bool folder_has(const struct folder *f, const char *name)
{
	return lstat(folder_path(f, name).text, &(struct stat){0}) == 0 ||
	       errno != ENOENT;
}

int folder_read(const struct folder *f, const char *name, struct buf *text)
{
	const struct file_path path = folder_path(f, name);
	int fd = open(path.text, O_RDONLY | O_NONBLOCK | O_CLOEXEC), r;
	struct stat st;

	if (fd < 0)
		return err_sys(errno, "cannot read '%s'", path.text);
	if (fstat(fd, &st) == 0 && !S_ISREG(st.st_mode))
		r = err_set(KV_EDATA, "'%s' is not a regular file", path.text);
	else
		r = input_read_all(fd, path.text, FILE_MAX, text);
	close(fd);
	if (r == 0 && text->len > FILE_MAX)
		r = err_set(KV_EDATA, "'%s' is too large", path.text);
	return r;
}

int folder_require(const struct folder *f, const char *name, struct buf *text)
{
	int r = folder_read(f, name, text);

	if (r == 0 && text->len == 0)
		return err_set(KV_EDATA, "'%s' is empty: restore it",
			       folder_path(f, name).text);
	return r;
}

int folder_write(struct folder *f, const char *name, const struct buf *text)
{
	const struct file_path path = folder_path(f, name);
	struct buf old = {0};
	int r = folder_has(f, name) ? folder_read(f, name, &old) : 0;
	bool same = slice_eq(buf_slice(&old), buf_slice(text));

	secret_release(&old);
	if (buf_failed(text))
		return err_set(KV_ENOMEM, "out of memory");
	if (r != 0 || same)
		return r;
	f->changed = true;
	r = fs_replace(fs_posix(), f->path, path.text, text->data, text->len);
	return r == 0 ? 0 : err_sys(-r, "cannot write '%s'", path.text);
}

int folder_ensure(struct folder *f, const char *name,
		  int (*generate)(struct buf *), struct buf *text)
{
	int r;

	if (folder_has(f, name))
		return folder_require(f, name, text);
	r = generate(text);
	return r != 0 ? r : folder_write(f, name, text);
}

int folder_create(struct folder *f, const char *path)
{
	int r = fs_mkdir(fs_posix(), path);

	if (r == 0)
		r = fs_sync_parent(fs_posix(), path);
	if (r != 0 && r != -EEXIST)
		return err_sys(-r, "cannot create '%s'", path);
	if (realpath(path, f->path) == NULL)
		return err_sys(errno, "cannot open '%s'", path);
	return 0;
}

int folder_error(int code, const struct folder *f, const char *name)
{
	return err_set(code, "'%s': %s", folder_path(f, name).text, err_text());
}

int folder_read_words(const struct folder *f, const char *name,
		      int (*take)(void *arg, const char *word), void *arg)
{
	struct buf text = {0};
	int r = folder_has(f, name) ? folder_read(f, name, &text) : 0;
	char *rest = NULL;

	if (r == 0 && text.len != 0)
		r = text_convert(&text, folder_path(f, name).text);
	buf_append_char(&text, '\0');
	if (buf_failed(&text))
		r = err_set(KV_ENOMEM, "out of memory");
	else
		rest = text.data + text.len -
		       text_without_bom(buf_slice(&text)).len;
	while (r == 0 && rest != NULL) {
		const char *word = strsep(&rest, " \t\r\n");

		if (word[0] != '\0' && take(arg, word) != 0)
			r = folder_error(KV_EDATA, f, name);
	}
	buf_release(&text);
	return r;
}
