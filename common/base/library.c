/*
 * library.c - see library.h.
 */
#include "base/library.h"

#include <dlfcn.h>
#include <pthread.h>
#include <string.h>

static const char *fill(struct library *l)
{
	void *handle = dlopen(l->file, RTLD_NOW | RTLD_LOCAL);

	if (handle == NULL)
		return dlerror();
	for (const struct library_symbol *s = l->symbols; s->name != NULL;
	     s++) {
		void *function = dlsym(handle, s->name);

		if (function == NULL)
			return dlerror();
		memcpy((char *)l->table + s->offset, &function,
		       sizeof(function));
	}
	l->is_loaded = true;
	return NULL;
}

const char *library_load(struct library *l)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	const char *failure;

	if (l->is_loaded)
		return NULL;
	pthread_mutex_lock(&lock);
	failure = l->is_loaded ? NULL : fill(l);
	pthread_mutex_unlock(&lock);
	return failure;
}
