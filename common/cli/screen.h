/*
 * screen.h - a text that is redrawn until q or a signal, as by watch(1). Output
 * that is not a terminal gets one text after the other.
 */
#ifndef CLI_SCREEN_H
#define CLI_SCREEN_H

#include "cli/out.h"

#include <termios.h>

struct screen {
	struct out *out;
	bool terminal; /* what it prints goes to one */
	bool keys;     /* they come from standard input */
	bool changed;  /* its settings are `before` no more */
	bool full;     /* the last line of the screen is written */
	int signals;
	struct termios before;
};

/* 0 or KV_E...; screen_end() is due in any case. */
int screen_begin(struct screen *s, struct out *out);
int screen_show(struct screen *s, const struct buf *text);
/* False: it is to end. */
bool screen_wait(struct screen *s, unsigned ms);
void screen_end(struct screen *s);

/* The start of a line that fits. It may have UTF-8 and colours. *columns is
 * lowered by its width. */
struct slice screen_fit(struct slice line, size_t *columns);

#endif
