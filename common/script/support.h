/*
 * support.h - whether this build can run scripts; see LUA in the Makefile.
 */
#ifndef SCRIPT_SUPPORT_H
#define SCRIPT_SUPPORT_H

extern const bool built_with_lua;

#endif
