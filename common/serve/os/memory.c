/*
 * memory.c - see memory.h, cgroups(7) and proc(5).
 *
 * /proc/self/cgroup gives a path within each hierarchy. In a container only a
 * subtree may be mounted, so /proc/self/mountinfo maps it to a directory.
 */
#include "serve/os/memory.h"

#include "base/memory_budget.h"

#include <limits.h>
#include <malloc.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct search {
	const char *root;
	char v1[PATH_MAX], v2[PATH_MAX]; /* the process's cgroups; "": none */
	size_t lowest;
};

static FILE *open_in(const char *dir, const char *name)
{
	char path[PATH_MAX];
	int n = snprintf(path, sizeof(path), "%s/%s", dir, name);

	return n > 0 && (size_t)n < sizeof(path) ? fopen(path, "re") : NULL;
}

/* Lowers the limit to the number that follows `label` in the file. */
static void read_limit(struct search *s, const char *dir, const char *name,
		       const char *label, size_t unit)
{
	FILE *f = open_in(dir, name);
	size_t len = strlen(label);
	char line[128], *end;

	if (f == NULL)
		return;
	while (fgets(line, sizeof(line), f) != NULL) {
		unsigned long long n;

		if (strncmp(line, label, len) != 0)
			continue;
		n = strtoull(line + len, &end, 10);
		if (end != line + len && n < s->lowest / unit) /* else "max" */
			s->lowest = n * unit;
	}
	(void)fclose(f);
}

/* In a comma-separated list, which is consumed. */
static bool has_memory(char *list)
{
	while (list != NULL)
		if (strcmp(strsep(&list, ","), "memory") == 0)
			return true;
	return false;
}

/* "4:memory:/path" or "0::/path" */
static void take_cgroup(struct search *s, char *line)
{
	char *controllers, *to;

	(void)strsep(&line, ":");
	controllers = strsep(&line, ":");
	if (line == NULL)
		return;
	to = controllers[0] == '\0'    ? s->v2
	     : has_memory(controllers) ? s->v1
				       : NULL;
	if (to != NULL)
		(void)snprintf(to, PATH_MAX, "%s", line);
}

/* A space in mountinfo is \040. */
static char *unescape(char *text)
{
	char *to = text;

	for (const char *p = text; *p != '\0'; p++) {
		if (*p != '\\' || strspn(p + 1, "01234567") < 3) {
			*to++ = *p;
			continue;
		}
		*to++ = (char)((p[1] - '0') * 64 + (p[2] - '0') * 8 + p[3] -
			       '0');
		p += 3;
	}
	*to = '\0';
	return text;
}

/* The rest of `path` below `top`; NULL: it is not below. */
static const char *below(const char *path, const char *top)
{
	size_t len = strcmp(top, "/") == 0 ? 0 : strlen(top);

	if (path[0] != '/' || strncmp(path, top, len) != 0 ||
	    strncmp(path + len, "/..", 3) == 0)
		return NULL;
	return path[len] == '/' || path[len] == '\0' ? path + len : NULL;
}

static void walk_up(struct search *s, const char *mount, const char *path,
		    bool v2)
{
	size_t top = strlen(s->root) + strlen(mount);
	char dir[PATH_MAX], *slash;
	int n = snprintf(dir, sizeof(dir), "%s%s%s", s->root, mount, path);

	if (n < 0 || (size_t)n >= sizeof(dir))
		return;
	/* This one includes ancestors that are not mounted. */
	if (!v2)
		read_limit(s, dir, "memory.stat", "hierarchical_memory_limit ",
			   1);
	do {
		read_limit(s, dir, v2 ? "memory.max" : "memory.limit_in_bytes",
			   "", 1);
		if (v2)
			read_limit(s, dir, "memory.high", "", 1);
		slash = strrchr(dir + top, '/');
		if (slash != NULL)
			*slash = '\0';
	} while (slash != NULL);
}

/* "36 25 0:31 ROOT MOUNT OPTIONS [TAG...] - TYPE SOURCE SUPER_OPTIONS" */
static void take_mount(struct search *s, char *line)
{
	char *tail = strstr(line, " - "), *fields[5], *type;
	const char *path = NULL;
	bool v2;

	if (tail == NULL)
		return;
	*tail = '\0';
	tail += 3;
	for (size_t i = 0; i < 5; i++)
		fields[i] = strsep(&line, " ");
	type = strsep(&tail, " ");
	(void)strsep(&tail, " ");
	v2 = strcmp(type, "cgroup2") == 0;
	if (fields[4] != NULL &&
	    (v2 || (strcmp(type, "cgroup") == 0 && has_memory(tail))))
		path = below(v2 ? s->v2 : s->v1, unescape(fields[3]));
	if (path != NULL)
		walk_up(s, unescape(fields[4]), path, v2);
}

static void each_line(struct search *s, const char *name,
		      void (*take)(struct search *s, char *line))
{
	FILE *f = open_in(s->root, name);
	char *line = NULL;
	size_t cap = 0;

	if (f == NULL)
		return;
	while (getline(&line, &cap, f) > 0) {
		line[strcspn(line, "\n")] = '\0';
		take(s, line);
	}
	free(line);
	(void)fclose(f);
}

size_t memory_available(const char *root)
{
	struct search s = {.root = root, .lowest = SIZE_MAX};
	long pages = sysconf(_SC_PHYS_PAGES);

	read_limit(&s, root, "proc/meminfo", "MemTotal:", 1024);
	if (s.lowest == SIZE_MAX && pages > 0)
		s.lowest = (size_t)pages * (size_t)sysconf(_SC_PAGESIZE);
	each_line(&s, "proc/self/cgroup", take_cgroup);
	each_line(&s, "proc/self/mountinfo", take_mount);
	return s.lowest;
}

#ifdef __GLIBC__

/* Left alone, glibc raises its thresholds as large blocks are freed. That
 * spares large writes their page faults, but each thread's heap may then keep
 * 64 MiB at its top, which malloc_trim() releases only for the main thread.
 * From this limit on, the speed is worth it. */
#define AMPLE ((size_t)2 << 30)

void allocator_tune(size_t limit)
{
	lazy_free_set_limit(limit / 8);
	if (limit >= AMPLE)
		return;
	(void)mallopt(M_MMAP_THRESHOLD, (int)(limit / 128));
	(void)mallopt(M_TRIM_THRESHOLD, (int)(limit / 64));
}

void allocator_trim(void)
{
	(void)malloc_trim(0);
}

#else

void allocator_tune(size_t limit)
{
	(void)limit;
}

void allocator_trim(void)
{
}

#endif
