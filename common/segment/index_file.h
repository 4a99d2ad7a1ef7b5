/*
 * index_file.h - sizes in an index file, for segment_index.c and
 * index_writer.c.
 */
#ifndef SEGMENT_INDEX_FILE_H
#define SEGMENT_INDEX_FILE_H

#include "segment/segment_index.h"

#define INDEX_MAGIC "kvindex"
#define INDEX_FLAGS_AT 7u
#define INDEX_HEADER_MAX 120u
#define BLOCK_HEAD 16u
#define ROW 8u /* of the directory */

/* Its last 8 bytes are the checksum. */
static inline size_t index_header_bytes(unsigned format)
{
	return format >= FORMAT_4 ? INDEX_HEADER_MAX : 104u;
}

#endif
