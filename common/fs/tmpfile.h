/*
 * tmpfile.h - temporary files that have no name.
 */
#ifndef FS_TMPFILE_H
#define FS_TMPFILE_H

/*
 * Creates an empty file in the directory `path`, which is relative to `dir` as
 * in openat(2), and opens it with O_RDWR, O_CLOEXEC and `flags`. Returns the
 * descriptor or -errno. The file goes away when it is closed.
 *
 * Without O_TMPFILE (NFS; overlayfs before Linux 6.10), the file is created and
 * then unlinked. A crash between the two leaves an empty ".kv-tmp.*" behind.
 */
int tmpfile_open(int dir, const char *path, int flags);

#endif
