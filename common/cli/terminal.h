/*
 * terminal.h - the controlling terminal of a program that runs commands.
 */
#ifndef CLI_TERMINAL_H
#define CLI_TERMINAL_H

#include <signal.h>

/* Whether the process has one. Only the first call asks the kernel. */
bool terminal_exists(void);

/* Makes our process group the foreground group if that one has no members left,
 * as after an interactive shell was killed. */
void terminal_reclaim(void);

/* Whether it is a ^C or ^\ that we were started to ignore, as after "&". */
bool terminal_is_ignored(const siginfo_t *info);

/* Dies of `sig` if it may have come from the keyboard. Only then does a shell
 * end its script. */
void terminal_die_of(int sig);

#endif
