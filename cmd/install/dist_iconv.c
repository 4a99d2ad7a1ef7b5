/*
 * dist_iconv.c - makes the programs of "make dist" use the iconv(3) modules
 * beside their own C library.
 *
 * glibc reads GCONV_PATH once, at the first conversion. It is set only for that
 * call, so that the commands which kv runs do not inherit it.
 */
#include <dlfcn.h>
#include <iconv.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VARIABLE "GCONV_PATH"

iconv_t real_open(const char *to,
		  const char *from) __asm__("__real_iconv_open");
iconv_t dist_open(const char *to,
		  const char *from) __asm__("__wrap_iconv_open");

static void load_modules(void)
{
	char path[PATH_MAX];
	Dl_info libc;

	if (getenv(VARIABLE) != NULL || dladdr(stdin, &libc) == 0)
		return;
	(void)snprintf(path, sizeof(path), "%.*s/gconv",
		       (int)(strrchr(libc.dli_fname, '/') - libc.dli_fname),
		       libc.dli_fname);
	(void)setenv(VARIABLE, path, 1);
	(void)real_open("UTF-8", "none"); /* fails, having read the list */
	(void)unsetenv(VARIABLE);
}

iconv_t dist_open(const char *to, const char *from)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, load_modules);
	return real_open(to, from);
}
