/*
 * folder.h - the regular files below a directory, as records.
 */
#ifndef LOAD_FOLDER_H
#define LOAD_FOLDER_H

#include "cli/load/source.h"
#include "cli/write_size.h"

/* It reads reader_options.folder. While it has a record, source.in.name is that
 * of its file. */
extern const struct format format_folder;

/* Adds the files to *size without reading them, and returns its refusal. Any
 * other fault only ends the walk, and is left for the reader to report. */
[[nodiscard]] int folder_measure(const struct reader_options *o,
				 struct write_size *size);

#endif
