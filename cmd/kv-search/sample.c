/*
 * sample.c - see sample.h.
 */
#include "sample.h"

#include "cli/sheet/cell.h"
#include "search/text/json_values.h"

#include <bsd/string.h>
#include <ctype.h>
#include <stdio.h>

#define DIGITS "0123456789"
#define UNITS_MAX 2u /* as in "1h 30m"; a hash or a sentence has more */

/* Runs of letters in the first `len` bytes. */
static size_t count_words(const char *text, size_t len)
{
	size_t n = 0;

	for (size_t i = 0; i < len; i++)
		n += isalpha((unsigned char)text[i]) &&
		     !isalpha((unsigned char)text[i + 1]);
	return n;
}

static bool has_month(const char *text)
{
	size_t len = strcspn(text, " -/.'" DIGITS);
	char date[KEY_TEXT_MAX + 8], iso[CELL_DATE_MAX];

	snprintf(date, sizeof(date), "%.*s 2026", (int)len, text);
	return cell_date_parse(slice_str(date), false, iso);
}

/* Letters before the digits are a month, or the same label in all. */
static bool is_numeral(const struct member_sample *m, const char *text)
{
	size_t lead = strcspn(text, DIGITS);
	size_t units = count_words(text + lead, strlen(text + lead));

	if (text[lead] == '\0' || units > UNITS_MAX)
		return false;
	return count_words(text, lead) == 0 || has_month(text) ||
	       (units == 0 &&
		(m->numerals == 0 || strncmp(text, m->shape, lead) == 0));
}

/* Each digit becomes 0. Decimals are left out: 1.5 sorts between 1 and 2. */
static void shape_of(const char *text, char *shape)
{
	const char *point = strchr(text, '.');

	if (point != strrchr(text, '.'))
		point = NULL;
	while (*text != '\0') {
		if (text == point) {
			text += 1 + strspn(text + 1, DIGITS);
			continue;
		}
		*shape++ = (char)(isdigit((unsigned char)*text) ? '0' : *text);
		text++;
	}
	*shape = '\0';
}

/* As in "Q1 2026" or "12/31/26". */
static bool has_year_last(const char *text, bool is_date)
{
	const char *first = text + strcspn(text, DIGITS);
	size_t digits = strspn(first, DIGITS);
	const char *year = first + digits + strspn(first + digits, " /-");

	return digits <= 2 && (is_date || (strlen(year) == 4 &&
					   (strncmp(year, "19", 2) == 0 ||
					    strncmp(year, "20", 2) == 0)));
}

static void add_numeral(struct member_sample *m, const char *text)
{
	struct slice cell = cell_trim(slice_str(text));
	char shape[KEY_TEXT_MAX] = "0000-00-00", iso[CELL_DATE_MAX];
	struct cell_number n;
	bool is_number = cell_number_parse(cell, '.', &n) ||
			 cell_number_parse(cell, ',', &n);
	bool is_iso = cell_is_iso_date(cell), is_date = false, is_odd;

	for (size_t i = 0; i < 2 && !is_number; i++)
		if (is_iso || cell_date_parse(cell, i, iso)) {
			m->dates[i]++;
			is_date = true;
		}
	if (!is_iso)
		shape_of(text, shape);
	if (m->numerals++ == 0)
		strlcpy(m->shape, shape, sizeof(m->shape));
	is_odd = strcmp(shape, m->shape) != 0 || *text == '-' ||
		 has_month(text) || has_year_last(text, is_date);
	if (m->numerals == 1 || (!is_iso && m->iso_dates + 1 == m->numerals))
		strlcpy(m->numeral, text, sizeof(m->numeral));
	m->is_misordered |= is_odd;
	m->has_leading_zero |=
		is_number && n.digits > 1 && *n.integer.data == '0';
	m->numbers += is_number;
	m->iso_dates += is_iso;
}

void sample_string(struct member_sample *m, struct slice string)
{
	char text[KEY_TEXT_MAX];

	m->has_empty |= string.len == 0;
	if (string.len == 0)
		return;
	key_text(string, text);
	if (m->text[0] == '\0')
		strlcpy(m->text, text, sizeof(m->text));
	if (m->word[0] == '\0' && strpbrk(text, DIGITS) == NULL)
		strlcpy(m->word, text, sizeof(m->word));
	if (is_numeral(m, text))
		add_numeral(m, text);
	else
		m->others += !cell_is_placeholder(string);
}

int sample_hit(void *sample, const struct kv_hit *hit)
{
	struct slice value = slice_of(hit->value, hit->value_len);
	struct member_sample *m = sample;
	struct json_values v;

	for (json_values_open(&v, value); json_values_next(&v);) {
		if (v.path != m->path || json_is_container(v.text))
			continue;
		m->has_scalar = true;
		m->has_number |=
			isdigit((unsigned char)v.text.data[v.text.len - 1]) !=
			0;
		if (*v.text.data == '"')
			sample_string(
				m, slice_of(v.text.data + 1, v.text.len - 2));
	}
	return 0;
}

int sample_group(void *sample, const struct kv_group *group)
{
	struct slice value = slice_of(group->value, group->value_len);
	struct member_sample *m = sample;

	if (group->is_string)
		sample_string(m, value);
	else if (value.len != 0 &&
		 isdigit((unsigned char)value.data[value.len - 1]))
		m->has_number = true;
	return 0;
}

const char *sample_type(const struct member_sample *m)
{
	if (m->numbers == m->numerals)
		return "number";
	if (m->dates[1] == m->numerals)
		return "dmy";
	return m->dates[0] == m->numerals ? "mdy" : NULL;
}
