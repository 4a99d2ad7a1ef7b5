/*
 * env.h - the start of an assignment in the format env.
 */
#ifndef LOAD_ENV_H
#define LOAD_ENV_H

#include "cli/load/source.h"

/* Splits "[export] NAME = rest" at its '='. False: it is no assignment. */
bool env_split(struct slice line, struct slice *name, struct slice *rest);

#endif
