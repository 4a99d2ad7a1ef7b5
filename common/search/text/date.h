/*
 * date.h - converts dates and times as people write them to ISO 8601. Names are
 * English, whatever the locale.
 */
#ifndef SEARCH_DATE_H
#define SEARCH_DATE_H

#include "base/slice.h"

#define DATE_TEXT_MAX 40u

/* Starts as zeros. The cells of a column usually have one format. */
struct date_reader {
	unsigned char date; /* the format that fitted last */
};

enum date_reading {
	DATE_NONE,
	DATE_CERTAIN,
	DATE_ORDERED,  /* another order of day and month would fit its format */
	DATE_DOUBTFUL, /* it may be a version or a code, or lacks its century */
};

/* The cell is trimmed. `day_first` applies to formats like 01/02/2026. */
enum date_reading date_parse(struct date_reader *r, struct slice cell,
			     bool day_first, char iso[DATE_TEXT_MAX]);

/* The readings with the month first, and with the day first. */
void date_parse_both(struct date_reader *r, struct slice cell,
		     enum date_reading as[2], char iso[2][DATE_TEXT_MAX]);

#endif
