/*
 * kv-serve_stack.h - makes the server independent of "ulimit -s".
 */
#ifndef CMD_KV_SERVE_STACK_H
#define CMD_KV_SERVE_STACK_H

/* Calls `run` with a stack of at least THREAD_STACK_BYTES, and exits with its
 * result. It also sets the stack size of threads that libraries start. */
[[noreturn]] void run_with_stack(int (*run)(int argc, char **argv), int argc,
				 char **argv);

#endif
