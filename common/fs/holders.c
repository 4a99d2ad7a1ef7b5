/*
 * holders.c - see holders.h. The flag's name and the note are both a mark and
 * some hexadecimal numbers:
 *
 *	+life=FLAG,BOOT,DEVICE,INODE,
 *	renewed=BOOT,UPTIME,TIME,	in milliseconds
 */
#include "fs/holders.h"

#include "base/clock.h"
#include "fs/flags.h"
#include "fs/fs_impl.h"
#include "fs/sharing.h"

#include <bsd/stdlib.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#define LIFE_MARK "+life="
#define NOTE_MARK "renewed="
#define TEXT_MAX 96u

/* The note may be from another machine, whose clock differs by this much. */
#define SKEW_MS 60000u

enum { LIFE_FLAG, LIFE_BOOT, LIFE_DEVICE, LIFE_INODE, LIFE_NUMBERS };
enum { NOTE_BOOT, NOTE_UPTIME, NOTE_TIME, NOTE_NUMBERS };

static void print_numbers(char text[TEXT_MAX], const char *mark,
			  const uint64_t *numbers, size_t n)
{
	size_t len = (size_t)snprintf(text, TEXT_MAX, "%s", mark);

	for (size_t i = 0; i < n; i++)
		len += (size_t)snprintf(text + len, TEXT_MAX - len,
					"%" PRIx64 ",", numbers[i]);
}

static bool find_numbers(struct slice in, const char *mark, uint64_t *numbers,
			 size_t n)
{
	const char *found =
		in.len != 0 ? memmem(in.data, in.len, mark, strlen(mark))
			    : NULL;
	char text[TEXT_MAX], *at = text + strlen(mark);

	if (found == NULL)
		return false;
	snprintf(text, sizeof(text), "%.*s", (int)(in.data + in.len - found),
		 found);
	for (size_t i = 0; i < n; i++) {
		numbers[i] = strtoull(at, &at, 16);
		if (*at++ != ',')
			return false;
	}
	return true;
}

/* What is not known stays 0. */
static void identify(struct holders *h, int dir)
{
	char id[40];
	ssize_t n = fs_read(fs_posix(), "/proc/sys/kernel/random/boot_id", id,
			    sizeof(id));
	struct stat st;

	*h = (struct holders){.dir = -1,
			      .boot = n > 0 ? XXH3_64bits(id, (size_t)n) : 0};
	if (dir < 0 || !fs_volume_is_local(dir) || fstat(dir, &st) != 0)
		return;
	h->dir = dir;
	h->device = st.st_dev;
	h->inode = st.st_ino;
}

int holders_announce(const char *dir, struct buf *holder)
{
	int fd = dir_flags_open(dir);
	char text[TEXT_MAX];
	struct holders h;
	uint64_t flag;

	if (fd < 0)
		return -1;
	identify(&h, fd);
	arc4random_buf(&flag, sizeof(flag));
	flag = DIR_HOLDERS + flag % DIR_HOLDERS;
	if (!dir_flag_raise(h.dir, (off_t)flag)) {
		close(fd);
		return -1;
	}
	print_numbers(text, LIFE_MARK,
		      (uint64_t[]){flag, h.boot, h.device, h.inode},
		      LIFE_NUMBERS);
	buf_append_str(holder, text);
	return fd;
}

/* A copy of the directory does not show the flags of the original. Its numbers
 * may change with a reboot, which no holder survives. But a container can have
 * a boot ID of its own, so even then the flag decides. */
off_t holders_flag(const struct holders *h, struct slice holder)
{
	uint64_t life[LIFE_NUMBERS];

	if (h->dir < 0 ||
	    !find_numbers(holder, LIFE_MARK, life, LIFE_NUMBERS) ||
	    life[LIFE_FLAG] / DIR_HOLDERS != 1)
		return 0;
	if ((life[LIFE_DEVICE] == h->device && life[LIFE_INODE] == h->inode) ||
	    (life[LIFE_BOOT] != h->boot && life[LIFE_BOOT] != 0 &&
	     h->boot != 0))
		return (off_t)life[LIFE_FLAG];
	return 0;
}

bool holders_is_dead(const struct holders *h, off_t flag)
{
	return flag != 0 && dir_flags_find(h->dir, flag, 1) == 0;
}

bool holders_has_died(const char *dir, struct slice holder)
{
	int fd = dir_flags_open(dir);
	struct holders h;
	bool is_dead;

	if (fd < 0)
		return false;
	identify(&h, fd);
	is_dead = holders_is_dead(&h, holders_flag(&h, holder));
	close(fd);
	return is_dead;
}

/* An outdated note must not stay. Truncating it needs no disk space. */
void holders_note_renewal(struct holders *h)
{
	char text[TEXT_MAX] = "";

	print_numbers(
		text, NOTE_MARK,
		(uint64_t[]){h->boot, clock_monotonic_ms(), clock_wall_ms()},
		NOTE_NUMBERS);
	h->unrenewed_ms = 0;
	if (h->note != NULL &&
	    file_pwrite(h->note, text, sizeof(text), FS_NOTE_AT) != 0 &&
	    file_truncate(h->note, FS_NOTE_AT) == 0)
		holders_close(h);
}

static uint64_t elapsed(uint64_t from, uint64_t to)
{
	return to > from ? to - from : 0;
}

static uint64_t age_of(const struct holders *h, const uint64_t *note)
{
	uint64_t by_uptime = elapsed(note[NOTE_UPTIME], clock_monotonic_ms());
	uint64_t by_clock = elapsed(note[NOTE_TIME], clock_wall_ms());

	return note[NOTE_BOOT] == h->boot && h->boot != 0
		       ? MIN(by_uptime, by_clock)
		       : elapsed(SKEW_MS, by_clock);
}

void holders_open(struct holders *h, struct fs *fs, const char *dir)
{
	char text[TEXT_MAX] = "", path[PATH_MAX];
	uint64_t note[NOTE_NUMBERS];

	identify(h, fs_flags(fs));
	snprintf(path, sizeof(path), "%s/lock", dir);
	if (fs_open(fs, path, FS_WRITE, &h->note) != 0)
		return;
	if (file_pread(h->note, text, sizeof(text) - 1, FS_NOTE_AT) > 0 &&
	    find_numbers(slice_str(text), NOTE_MARK, note, NOTE_NUMBERS))
		h->unrenewed_ms = age_of(h, note);
	else
		holders_note_renewal(h);
}

void holders_close(struct holders *h)
{
	file_close(h->note);
	h->note = NULL;
}
