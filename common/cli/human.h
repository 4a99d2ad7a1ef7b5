/*
 * human.h - short figures for people. Each function returns `text`.
 */
#ifndef CLI_HUMAN_H
#define CLI_HUMAN_H

#include <stdint.h>

#define HUMAN_MAX 24u

char *human_bytes(char text[HUMAN_MAX], uint64_t bytes);     /* 12B, 1.5M */
char *human_count(char text[HUMAN_MAX], uint64_t n);	     /* 12, 1.5k */
char *human_seconds(char text[HUMAN_MAX], uint64_t seconds); /* 12s, 1h05m */
char *human_us(char text[HUMAN_MAX], uint64_t us);	     /* 50us, 2.5ms */

#endif
