/*
 * library.h - shared libraries that are loaded when they are first needed.
 *
 * Threads: any.
 */
#ifndef BASE_LIBRARY_H
#define BASE_LIBRARY_H

#include <stdatomic.h>
#include <stddef.h>

struct library_symbol {
	const char *name; /* NULL ends a list */
	size_t offset;	  /* of its pointer in the table */
};

struct library {
	const char *file;
	const struct library_symbol *symbols;
	void *table;
	atomic_bool is_loaded;
};

/* Fills the table, once; the library stays for good. Returns NULL, or why it
 * failed: a text that lives until this thread's next call. */
const char *library_load(struct library *l);

#endif
