/*
 * reading.h - what an import would store for text that a user has typed. The
 * operands of conditions and the words of queries are read this way.
 */
#ifndef SEARCH_READING_H
#define SEARCH_READING_H

#include "search/text/rules.h"

constexpr size_t READING_MAX = 80;

struct readings {
	size_t n; /* 0: it is no number or date, or it is an ISO 8601 date */
	/* JSON numbers or ISO 8601 dates. The likelier is first. */
	char texts[2][READING_MAX];
	fact_set doubt;	  /* with two: which of the ASKS_ facts it is */
	const char *unit; /* see struct cell_number */
	bool is_date;
	bool is_guess; /* the date may lack its century, or be a code */
};

struct readings readings_of(struct slice text);

/* Reading i in a form that has no other. Returns `room`. */
const char *reading_certain(const struct readings *r, size_t i,
			    char room[static READING_MAX + 1]);

#endif
