# faulty_disk.bash - servers whose disks fail on demand.
#
#	build_faulty_disk                 once in each test
#	on_disk NAME start_server ...     or start_node; its disk is NAME
#
# The disk fails while one of these files is in the test's directory:
#
#	NAME.hang     syncs block
#	NAME.freeze   writes block as well
#	NAME.slow     a sync takes a millisecond for each byte of the file
#	NAME.broken   a sync fails with EIO
#	NAME.full     a sync fails with ENOSPC
#	NAME.once     the next sync of a log segment does, and removes this file
#	NAME.lost     the same with EIO
#
# A sync that fails zeroes the last write to its file, as a kernel may. The file
# NAME.overlap appears when two slow syncs of one log segment run at once.

build_faulty_disk() {
	! sanitized || skip 'a sanitizer has to be loaded first'
	faulty_disk=$BATS_FILE_TMPDIR/disk.so
	[ ! -e "$faulty_disk" ] || return 0
	${CC:-gcc} -shared -fPIC -x c -o "$faulty_disk" - <<-'END'
		#include <errno.h>
		#include <stdio.h>
		#include <stdlib.h>
		#include <string.h>
		#include <sys/stat.h>
		#include <sys/syscall.h>
		#include <unistd.h>

		static __thread struct { int fd; size_t len; off_t at; } last;

		/* Applies `test` to the file of that fault. */
		static int fault(int (*test)(const char *), const char *name)
		{
			char path[4096];

			snprintf(path, sizeof(path), "%s.%s", getenv("FAULTY_DISK"), name);
			return test(path) == 0;
		}

		static int exists(const char *path)
		{
			return access(path, F_OK);
		}

		static int delay(const char *path)
		{
			struct stat st;

			return stat(path, &st) == 0 ? usleep(st.st_size * 1000) : -1;
		}

		/* The low byte of its number, plus 1; or 0 for other files. */
		static int segment(int fd)
		{
			char link[32], path[4096];
			ssize_t n;

			snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
			n = readlink(link, path, sizeof(path));
			if (n < 6 || memcmp(path + n - 4, ".log", 4) != 0)
				return 0;
			return (unsigned char)strtol(path + n - 6, NULL, 16) + 1;
		}

		static int create(const char *path)
		{
			return mknod(path, S_IFREG | 0600, 0);
		}

		static void slow_down(int fd)
		{
			static _Atomic int running[257];
			int i = fault(exists, "slow") ? segment(fd) : 0;

			if (running[i]++ != 0 && i != 0)
				fault(create, "overlap");
			fault(delay, "slow");
			running[i]--;
		}

		ssize_t pwrite(int fd, const void *bytes, size_t len, off_t at)
		{
			while (fault(exists, "freeze"))
				usleep(10000);
			last.fd = fd;
			last.len = len;
			last.at = at;
			return syscall(SYS_pwrite64, fd, bytes, len, at);
		}

		ssize_t pwrite64(int fd, const void *bytes, size_t len, off_t at)
		{
			return pwrite(fd, bytes, len, at);
		}

		static int faulty_sync(long call, int fd)
		{
			size_t len = last.fd == fd ? last.len : 0;
			void *zeros;
			int lost;

			last.len = 0;
			while (fault(exists, "hang") || fault(exists, "freeze"))
				usleep(10000);
			slow_down(fd);
			if (fault(exists, "broken")) {
				errno = EIO;
				return -1;
			}
			lost = segment(fd) && fault(unlink, "lost");
			if (!lost && !fault(exists, "full") &&
			    !(segment(fd) && fault(unlink, "once")))
				return (int)syscall(call, fd);
			zeros = calloc(1, len);
			syscall(SYS_pwrite64, fd, zeros, len, last.at);
			free(zeros);
			errno = lost ? EIO : ENOSPC;
			return -1;
		}

		int fsync(int fd) { return faulty_sync(SYS_fsync, fd); }
		int fdatasync(int fd) { return faulty_sync(SYS_fdatasync, fd); }
	END
}

# on_disk NAME COMMAND... - the servers that the command starts use that disk.
on_disk() {
	LD_PRELOAD=$faulty_disk FAULTY_DISK=$PWD/$1 "${@:2}"
}

# start_faulty_cluster [OPTION...] - n1 to n3, each with a disk of its name.
start_faulty_cluster() {
	local name

	plan_cluster 3
	for name in n1 n2 n3; do
		on_disk $name start_node $name "$@"
	done
	await_cluster
}
