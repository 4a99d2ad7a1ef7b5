/*
 * folder.h - the regular files below a directory, as records.
 */
#ifndef LOAD_FOLDER_H
#define LOAD_FOLDER_H

#include "cli/load/source.h"

/* It reads reader_options.folder. While it has a record, source.in.name is that
 * of its file. */
extern const struct format format_folder;

#endif
