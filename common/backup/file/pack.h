/*
 * pack.h - an archive file or a temporary one: a sequence of zstd frames, each
 * found and verified through a frame_ref.
 *
 * Functions return 0 or KV_E... with err_text(), which names the file.
 */
#ifndef BACKUP_PACK_H
#define BACKUP_PACK_H

#include "backup/file/entry.h"
#include "fs/fs.h"

/* The zstd contexts that the packs of one thread share. Start with zeros. */
struct packer {
	void *compressor, *decompressor;
	struct buf frame;
};

void packer_release(struct packer *z);

/* Higher levels take several times as long for a few per cent. */
enum pack_level { PACK_FAST = 1, PACK_SMALL = 3 };

struct pack {
	struct packer *packer;
	struct file *file;
	char *path;
	uint64_t size;
	enum pack_level level;
	unsigned refs;
};

[[nodiscard]] int pack_open(struct pack **out, struct packer *z, struct fs *fs,
			    const char *path);
[[nodiscard]] int pack_create(struct pack **out, struct packer *z,
			      struct fs *fs, const char *path,
			      enum pack_level level);
/* A file in `dir` that has no name. */
[[nodiscard]] int pack_create_temporary(struct pack **out, struct packer *z,
					struct fs *fs, const char *dir);

static inline struct pack *pack_hold(struct pack *p)
{
	p->refs++;
	return p;
}

void pack_drop(struct pack *p); /* the last one closes it; NULL is allowed */

/* Appends the bytes as a frame, or as they are. */
[[nodiscard]] int pack_put(struct pack *p, struct slice bytes,
			   struct frame_ref *ref);
[[nodiscard]] int pack_put_plain(struct pack *p, struct slice bytes);

/* Appends all bytes of another pack. */
[[nodiscard]] int pack_copy(struct pack *p, struct pack *from);
[[nodiscard]] int pack_sync(struct pack *p);

/* Replaces the contents of `out` by those of a frame, at most `max` bytes. */
[[nodiscard]] int pack_get(struct pack *p, const struct frame_ref *ref,
			   uint64_t max, struct buf *out);
[[nodiscard]] int pack_get_plain(struct pack *p, uint64_t offset, char *to,
				 size_t len);

/* KV_EDAMAGED and KV_ENOMEM, with their texts. */
int pack_damaged(const struct pack *p, uint64_t offset);
int backup_no_memory(void);

#endif
