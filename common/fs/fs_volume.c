/*
 * fs_volume.c - what depends on the kind of volume: the entries that it has
 * when it is empty, free space, and copy-on-write.
 */
#include "fs/fs.h"
#include "fs/fs_impl.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

/* Debian 12's <linux/magic.h> lacks these. */
#define BCACHEFS_MAGIC 0xca451a4eU
#define OCFS2_MAGIC 0x7461636fU
#define ZFS_MAGIC 0x2fc12fc1U

/* The inode number of the initial user namespace. */
#define USER_NS_INITIAL 0xeffffffdU

/* Enough to recover, and little enough that the disk still counts as low. */
#define ROOT_ROOM_MAX ((uint64_t)64 << 20)

#define BTRFS_EXTENT ((uint64_t)128 << 10)

bool fs_is_volume_entry(const char *name)
{
	static const char *const patterns[] = {
		/* fsck, journals and quotas */
		"lost+found", ".journal", ".sujournal", "aquota.user",
		"aquota.group", "aquota.project", "quota.user", "quota.group",
		/* snapshots: ZFS, snapper and GPFS, CephFS and UFS, NAS */
		".zfs", ".snapshots", ".snap", ".snapshot", "~snapshot",
		"#snapshot", ".ckpt*",
		/* metadata and trash: GlusterFS, NAS, desktops */
		".trashcan", ".etc", "@eaDir", "#recycle", "@Recycle", ".Trash",
		".Trash-[0-9]*",
		/* a volume or share that macOS or Windows has mounted */
		".DS_Store", ".fseventsd", ".Spotlight-V100", ".Trashes",
		".TemporaryItems", "System Volume Information", "$RECYCLE.BIN"};

	for (size_t i = 0; i < countof(patterns); i++)
		if (fnmatch(patterns[i], name, 0) == 0)
			return true;
	return false;
}

/* Some file systems do not count inodes. */
uint64_t fs_volume_inodes(const struct statfs *st)
{
	return st->f_files != 0 ? st->f_ffree : UINT64_MAX;
}

/* ext4's reserved blocks are left to the system while others are available.
 * Once they are in use, whatever a store frees goes to them, so root has to
 * count them or could never write again. */
uint64_t fs_volume_room(const struct statfs *st)
{
	/* Not even root gets these; see reserved_clusters in ext4's sysfs. */
	uint64_t internal = MIN(st->f_blocks / 50, 4096);
	uint64_t unit = (uint64_t)st->f_frsize;
	struct stat ns;

	if (fs_volume_inodes(st) == 0)
		return 0;
	if (st->f_blocks == 0) /* they are not counted */
		return UINT64_MAX;
	if (st->f_bavail == 0 && st->f_bfree > internal &&
	    st->f_type == EXT4_SUPER_MAGIC && geteuid() == 0 &&
	    stat("/proc/self/ns/user", &ns) == 0 &&
	    ns.st_ino == USER_NS_INITIAL)
		return MIN((st->f_bfree - internal) * unit, ROOT_ROOM_MAX);
	return st->f_bavail * unit;
}

static uint32_t type_of(int fd)
{
	struct statfs st;

	return fstatfs(fd, &st) == 0 ? (uint32_t)st.f_type : 0;
}

bool fs_volume_is_local(int dir)
{
	switch (type_of(dir)) {
	case BCACHEFS_MAGIC:
	case BTRFS_SUPER_MAGIC:
	case EXT4_SUPER_MAGIC:
	case F2FS_SUPER_MAGIC:
	case OVERLAYFS_SUPER_MAGIC:
	case TMPFS_MAGIC:
	case XFS_SUPER_MAGIC:
	case ZFS_MAGIC:
		return true;
	default:
		return false;
	}
}

void fs_volume_disable_cow(int dir)
{
	/* The requests are declared with a long; the kernel uses an int. */
	uint32_t flags[2] = {0};

	if (type_of(dir) != BTRFS_SUPER_MAGIC ||
	    ioctl(dir, FS_IOC_GETFLAGS, flags) != 0)
		return;
	/* The kernel refuses it together with compression. */
	flags[0] = (flags[0] | FS_NOCOW_FL) &
		   ~(uint32_t)(FS_COMPR_FL | FS_NOCOMP_FL);
	(void)ioctl(dir, FS_IOC_SETFLAGS, flags);
}

/* ZFS copies on write too, but its fallocate(2) reserves nothing. */
bool fs_volume_copies_on_write(int dir)
{
	uint32_t type = type_of(dir);

	return type == BTRFS_SUPER_MAGIC || type == XFS_SUPER_MAGIC ||
	       type == BCACHEFS_MAGIC || type == OCFS2_MAGIC;
}

/* btrfs frees an extent only as a whole, so truncating a file that has one
 * large extent frees nothing. Each call makes an extent of its own. */
int fs_volume_allocate(int fd, uint64_t off, uint64_t len)
{
	uint64_t step = type_of(fd) == BTRFS_SUPER_MAGIC ? BTRFS_EXTENT : len;

	for (uint64_t end = off + len; off < end;) {
		uint64_t n = MIN(step, end - off);

		if (fallocate(fd, 0, (off_t)off, (off_t)n) == 0)
			off += n;
		else if (errno != EINTR)
			return -errno;
	}
	return 0;
}

/* See fsync(2). Releases 4.13 to 4.16 could still lose an error. */
static bool reports_errors_to_all(void)
{
	struct utsname kernel;

	return uname(&kernel) == 0 && strverscmp(kernel.release, "4.17") >= 0;
}

/* dup() would share the open file description, and with it the error state. */
int fs_volume_open_again(int fd)
{
	uint32_t type = type_of(fd);
	char path[32];

	if ((type != EXT4_SUPER_MAGIC && type != XFS_SUPER_MAGIC &&
	     type != BTRFS_SUPER_MAGIC) ||
	    !reports_errors_to_all())
		return -EOPNOTSUPP;
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	fd = open(path, O_RDWR | O_CLOEXEC);
	return fd < 0 ? -errno : fd;
}
