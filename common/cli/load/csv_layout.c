/*
 * csv_layout.c - see csv_layout.h. The sample is parsed with each delimiter. A
 * header decides; without one, the delimiter must give two columns in each row.
 */
#include "cli/load/csv_layout.h"
#include "cli/load/csv_header.h"
#include "cli/sheet/cell.h"
#include "cli/sheet/row_key.h"

#include <ctype.h>
#include <inttypes.h>
#include <sys/param.h>

#define SAMPLE_LINES 32u
#define SAMPLE_BYTES (1u << 20)

#define DELIMITERS ",;\t"
#define NOWHERE SIZE_MAX

struct sample {
	struct slice text;
	bool is_whole;	    /* the input ends with it */
	bool unquoted;	    /* see struct csv_dialect */
	bool splits_key;    /* --key is a list of names */
	size_t min_columns; /* of a header with the --key column */
};

/* What one delimiter makes of the sample, up to a header. */
struct trial {
	char delimiter;
	size_t header; /* its offset; or NOWHERE */
	size_t record; /* the first row with several filled cells; or NOWHERE */
	size_t widest, columns; /* filled cells of a row; of the header */
	unsigned flaws; /* of the quoting: the lower, the better it fits */
	unsigned rows, pairs, split; /* all; with two columns; with several */
	/* The first rows, for a header that no name identifies. */
	struct row_shape {
		size_t at, cells, width;
	} shapes[SAMPLE_LINES];
	unsigned nshapes;
	size_t width; /* see struct csv_layout */
};

static int take_sample(struct source *s, struct sample *out)
{
	size_t len = 0;
	int r = 1;

	while (r == 1 && s->lines < s->options->skip_lines)
		r = source_line(s, &out->text);
	for (unsigned n = 0; n < SAMPLE_LINES && r == 1; n++) {
		r = text_find(&s->in, '\n', len, SAMPLE_BYTES, &len);
		len += r == 1;
	}
	out->text = slice_of(text_unread(&s->in).data, MIN(len, SAMPLE_BYTES));
	out->unquoted = s->options->unquoted;
	out->is_whole = r == 0 && len <= SAMPLE_BYTES;
	return r < 0 ? r : 0;
}

/* Parses the row at *at, and moves past it. As csv_rows_feed(). */
static int sample_row(struct csv_rows *rows, const struct sample *sample,
		      size_t *at)
{
	int r = 0;

	while (r == 0 && *at < sample->text.len) {
		size_t used;

		r = csv_rows_feed(rows, slice_from(sample->text, *at), &used);
		*at += used;
	}
	return r == 0 && sample->is_whole ? csv_rows_end(rows) : r;
}

static size_t count_filled(const struct csv_row *row)
{
	size_t n = 0;

	for (size_t i = 0; i < row->n; i++)
		n += csv_cell(row, i).len != 0;
	return n;
}

/* Whether it has all columns of that list, which names at least one. */
static bool has_columns(const struct csv_row *row, struct slice list)
{
	bool any = false;

	while (list.data != NULL) {
		struct slice name = row_key_next_name(&list);

		if (csv_column(row, name) != row->n)
			any = true;
		else if (!slice_eq(name, slice_str(ROW_KEY_NUMBER)))
			return false;
	}
	return any;
}

static bool is_header(const struct csv_row *row, const char *key_column,
		      const struct sample *sample)
{
	if (key_column == NULL)
		return has_columns(row, slice_str("key,value"));
	return count_filled(row) >= sample->min_columns &&
	       (sample->splits_key
			? has_columns(row, slice_str(key_column))
			: csv_column(row, slice_str(key_column)) != row->n);
}

static void count_row(struct trial *t, const struct csv_row *row, size_t at)
{
	size_t filled = count_filled(row);

	if (filled == 0)
		return;
	if (t->nshapes >= 2)
		t->width = MIN(csv_width(row), t->shapes[t->nshapes - 1].width);
	if (t->nshapes < SAMPLE_LINES)
		t->shapes[t->nshapes++] =
			(struct row_shape){at, row->n, csv_width(row)};
	t->rows++;
	t->split += row->n >= 2;
	t->pairs += row->n >= 2 && csv_width(row) <= 2;
	if (filled >= 2 && t->record == NOWHERE)
		t->record = at;
	if (filled > t->widest)
		t->widest = filled;
}

static size_t next_line(struct slice text, size_t at)
{
	const char *end = memchr(text.data + at, '\n', text.len - at);

	return end != NULL ? (size_t)(end + 1 - text.data) : text.len;
}

static int try_delimiter(struct trial *t, const struct sample *sample,
			 const char *key_column)
{
	struct csv_dialect dialect = {t->delimiter, PAD_CELLS,
				      sample->unquoted};
	struct csv_rows rows;
	int r = csv_rows_open(&rows, dialect);

	t->header = t->record = NOWHERE;
	for (size_t at = 0; r == 0 && at < sample->text.len;) {
		size_t start = at;
		int found = sample_row(&rows, sample, &at);

		if (found == 1 && is_header(&rows.row, key_column, sample)) {
			t->header = start;
			t->columns = count_filled(&rows.row);
			break;
		}
		if (found == 1) {
			count_row(t, &rows.row, start);
			t->flaws |= rows.flaws;
		} else if (found < 0) { /* a title need not be valid CSV */
			t->rows++;
			if (rows.row.n != 0 && t->record == NOWHERE)
				t->record = start;
			at = next_line(sample->text, start);
			csv_rows_close(&rows);
			r = csv_rows_open(&rows, dialect);
		} else if (rows.row.n != 0) { /* longer than the sample */
			t->rows++;
			t->split++;
			t->pairs += rows.row.n == 1;
		}
	}
	csv_rows_close(&rows);
	return r;
}

static bool has_only_pairs(const struct trial *t)
{
	return t->rows != 0 && t->pairs == t->rows;
}

static bool is_better(const struct trial *a, const struct trial *b)
{
	if (a->header != b->header)
		return a->header < b->header;
	if (has_only_pairs(a) != has_only_pairs(b))
		return has_only_pairs(a);
	if (has_only_pairs(a) && a->flaws != b->flaws)
		return a->flaws < b->flaws;
	return a->split > b->split;
}

/* Whether it would fit as well, perhaps but for a few bad rows. */
static bool rivals(const struct trial *t, const struct trial *best)
{
	return t != best && best->header == NOWHERE && has_only_pairs(best) &&
	       t->split == t->rows && 2 * t->pairs > t->rows &&
	       t->flaws <= best->flaws;
}

static const char *delimiter_name(char c)
{
	return c == '\t' ? "tab" : c == ',' ? "','" : "';'";
}

static int refuse_delimiters(struct source *s, char a, char b)
{
	return source_fail(s, KV_EDATA,
			   "the delimiter may be %s or %s: choose one with "
			   "--delimiter",
			   delimiter_name(a), delimiter_name(b));
}

static int choose(struct source *s, const struct sample *sample,
		  const char *delimiters, struct trial *out)
{
	struct trial trials[sizeof(DELIMITERS)] = {0};
	const struct trial *best = trials;
	size_t n = strlen(delimiters);

	for (size_t i = 0; i < n; i++) {
		int r;

		trials[i].delimiter = delimiters[i];
		r = try_delimiter(&trials[i], sample, s->options->key_column);
		if (r != 0)
			return r;
		if (is_better(&trials[i], best))
			best = &trials[i];
	}
	*out = *best;
	for (size_t i = 0; i < n && s->options->key_column == NULL; i++)
		if (rivals(&trials[i], best))
			return refuse_delimiters(s, best->delimiter,
						 trials[i].delimiter);
	return 0;
}

/* Tries the meanings of --key, from the most specific on. A lone cell is a
 * title if a wider header follows. */
static int choose_by_names(struct source *s, struct sample *sample,
			   const char *delimiters, struct trial *out)
{
	unsigned meanings = s->options->key_column != NULL ? 4 : 1;
	int r = 0;

	for (unsigned i = 0; i < meanings && r == 0 && out->header == NOWHERE;
	     i++) {
		sample->splits_key = i % 2 != 0;
		sample->min_columns = 2 - i / 2;
		r = choose(s, sample, delimiters, out);
	}
	return r;
}

/* Takes the first row that is more than half as wide as most for the header.
 * Returns a score for the rows that fit it, or fit `cells` unless that is 0.
 * Whether they also fill it only breaks a tie. */
static unsigned guess_header(struct trial *t, size_t cells)
{
	const struct row_shape *header = t->shapes, *end = header + t->nshapes;
	unsigned fitting = 0, wider;

	for (; header < end; header++) {
		wider = 0;
		for (const struct row_shape *row = header; row < end; row++)
			wider += row->width >= 2 * header->width;
		if (2 * wider <= end - header - 1 || wider < 2)
			break;
	}
	if (header == end)
		return 0;
	t->header = header->at;
	t->columns = cells != 0 ? cells : header->cells;
	t->widest = 0;
	for (const struct row_shape *row = header; row < end; row++)
		fitting += row->cells > 1 && row->width <= t->columns
				   ? SAMPLE_LINES + (row->cells >= t->columns)
				   : 0;
	return fitting;
}

static int choose_by_shape(struct source *s, struct sample *sample,
			   const char *delimiters, size_t cells,
			   struct trial *out)
{
	unsigned most = 0;
	char rival = '\0';
	int r = 0;

	sample->min_columns = SIZE_MAX; /* no row is recognised by its names */
	for (size_t i = 0; r == 0 && delimiters[i] != '\0'; i++) {
		struct trial t = {.delimiter = delimiters[i]};
		unsigned fitting;
		bool ties;

		r = try_delimiter(&t, sample, "");
		fitting = guess_header(&t, cells);
		ties = most != 0 && fitting == most &&
		       t.columns == out->columns;
		if (ties && t.flaws == out->flaws) {
			rival = t.delimiter;
		} else if (i == 0 || fitting > most ||
			   (ties && t.flaws < out->flaws) ||
			   (fitting == most && t.columns > out->columns &&
			    (out->flaws != CSV_TAB_AFTER || t.flaws == 0))) {
			most = fitting;
			*out = t;
			rival = '\0';
		}
	}
	if (r == 0 && rival != '\0')
		return refuse_delimiters(s, out->delimiter, rival);
	return r;
}

/* A space after each delimiter, or outside quotes, shows padding. */
static bool is_padded(const struct sample *sample, const struct trial *t,
		      size_t at)
{
	struct csv_dialect dialect = {t->delimiter, PAD_NONE, sample->unquoted};
	struct csv_rows rows;
	bool padded = t->columns > 1;

	if (csv_rows_open(&rows, dialect) == 0 &&
	    sample_row(&rows, sample, &at) == 1 &&
	    !(rows.flaws & CSV_SPACE_AFTER))
		for (size_t i = 1; i < csv_width(&rows.row); i++)
			padded &= slice_has_prefix(csv_cell(&rows.row, i),
						   slice_str(" "));
	csv_rows_close(&rows);
	return padded;
}

/* One record is weaker evidence than a header, so the majority decides. Between
 * tabs, spaces are indentation. */
static enum csv_padding find_padding(struct source *s,
				     const struct sample *sample,
				     const struct trial *t)
{
	unsigned split = 0, padded = 0;

	for (unsigned i = 0; i < t->nshapes; i++)
		if (t->shapes[i].width > 1) {
			split++;
			padded += is_padded(sample, t, t->shapes[i].at);
		}
	if (t->delimiter == '\t')
		return 2 * padded > split ? PAD_QUOTES : PAD_NONE;
	if (2 * padded > split || (padded && is_padded(sample, t, t->header)))
		source_warn(s, WARN_SPACES, "spaces after the delimiter are %s",
			    2 * padded > split ? "dropped" : "stored");
	return 2 * padded > split ? PAD_CELLS : PAD_NONE;
}

enum { KIND_TEXT = 1, KIND_NUMBER = 2, KIND_DATE = 4 };

/* 0 for a missing value. */
static unsigned char kind_of(struct slice cell)
{
	char iso[CELL_DATE_MAX];
	struct cell_number n;

	cell = cell_trim(cell);
	if (cell.len == 0 || cell_is_placeholder(cell))
		return 0;
	if (cell_number_parse(cell, '.', &n) ||
	    cell_number_parse(cell, ',', &n))
		return KIND_NUMBER;
	if (cell_is_iso_date(cell) || cell_date_parse(cell, true, iso) ||
	    cell_date_parse(cell, false, iso))
		return KIND_DATE;
	return KIND_TEXT;
}

/* Each cell of the first row votes: for a header if it is a name, or text above
 * numbers or dates, which counts double; for a record if it is a number or date
 * like those below. */
static int classify_first_row(const struct source *s,
			      const struct sample *sample,
			      const struct trial *t,
			      const struct csv_row *names,
			      struct csv_layout *out)
{
	unsigned char below[CSV_COLUMNS_MAX] = {0};
	struct csv_rows rows;
	size_t at = 0;
	int votes = 0;
	int r = csv_rows_open(&rows,
			      (struct csv_dialect){t->delimiter, PAD_CELLS,
						   sample->unquoted});

	/* Backwards, so that it ends with the first row parsed. */
	for (unsigned n = t->nshapes; r == 0 && n-- > 0;) {
		at = t->shapes[n].at;
		if (sample_row(&rows, sample, &at) != 1 ||
		    t->shapes[n].at == t->header)
			break;
		for (size_t i = 0; i < rows.row.n; i++)
			below[i] |= kind_of(csv_cell(&rows.row, i));
	}
	for (size_t i = 0; i < rows.row.n; i++) {
		struct slice cell = csv_cell(&rows.row, i);
		unsigned kind = kind_of(cell);

		out->header_has_data |= (kind & below[i]) == KIND_DATE;
		if (kind != KIND_TEXT)
			votes -= (kind & below[i]) != 0;
		else if (below[i] != 0 && (below[i] & KIND_TEXT) == 0)
			votes += 2;
		else
			votes += is_column_name(cell) ||
				 csv_column(names, cell) != names->n;
	}
	if (votes >= 2)
		out->own_header_end = text_offset(&s->in) + at;
	csv_rows_close(&rows);
	return r;
}

/* No column name has confirmed the delimiter. */
static int check_delimiter(struct source *s, const struct sample *sample,
			   const struct trial *best)
{
	struct trial pipes = {.delimiter = '|'};
	int r = try_delimiter(&pipes, sample, "");

	if (r == 0 && pipes.split == pipes.rows && pipes.split > best->split)
		source_warn(s, WARN_DELIMITER,
			    "every row contains '|'; if it separates the "
			    "columns, add --delimiter '|'");
	else if (s->options->ragged && best->columns > 1 && best->split == 0)
		source_warn(s, WARN_DELIMITER,
			    "the first rows have only one column; set the "
			    "delimiter with --delimiter");
	return r;
}

/* Excel's first line "sep=;". */
static char take_declaration(struct source *s, struct sample *sample)
{
	struct slice text = sample->text;

	if (text.len < 6 || !slice_has_prefix(text, slice_str("sep=")) ||
	    text.data[5] != '\n' || strchr("\"\r\n ", text.data[4]) != NULL)
		return '\0';
	source_skip(s, 6);
	sample->text = slice_from(text, 6);
	return text.data[4];
}

static int refuse_record(struct source *s, const struct trial *t)
{
	source_skip(s, t->record);
	s->line = s->lines + 1;
	source_skip(s, t->header - t->record);
	return source_fail(
		s, KV_EDATA,
		"this row may be a record, but line %" PRIu64 " looks "
		"like the header: to skip all above it, use --key key "
		"--value value",
		s->lines + 1);
}

static int refuse_key(struct source *s, const struct sample *sample,
		      const struct trial *t)
{
	size_t at = t->record != NOWHERE ? t->record : 0;
	struct slice line = slice_of(sample->text.data + at,
				     next_line(sample->text, at) - at);
	char shown[EXCERPT_MAX];

	line.len -= line.len != 0 && line.data[line.len - 1] == '\n';
	return source_fail(
		s, KV_EDATA,
		"no header with a column '%s' in the "
		"first %u lines; check the name against '%s', or set "
		"--delimiter; name the columns of a sheet without a header "
		"with --header%s",
		s->options->key_column, SAMPLE_LINES, excerpt(line, shown),
		sample->is_whole || t->widest > 2
			? ""
			: ", or reach a later header with --skip-lines");
}

static void warn_of_title(struct source *s, struct slice text, bool is_guess)
{
	char shown[EXCERPT_MAX];

	while (text.len != 0 && isspace((unsigned char)text.data[0]))
		text = slice_from(text, 1);
	if (text.len == 0)
		return;
	text.len = next_line(text, 0) - 1;
	source_warn(s, WARN_DROPPED,
		    "skipping the title '%s' above the header on line %" PRIu64
		    "; confirm with --skip-lines %" PRIu64 "%s",
		    excerpt(text, shown), s->lines + 1, s->lines,
		    is_guess ? ", and add --header if that line is a record"
			     : "");
}

int csv_layout_find(struct source *s, const struct csv_row *names,
		    struct csv_layout *out)
{
	size_t named = names->n;
	const char *key_column = s->options->key_column;
	struct trial best = {.header = NOWHERE};
	struct sample sample = {0};
	char given[2] = "";
	const char *delimiters;
	bool guesses;
	int r = take_sample(s, &sample);

	s->line = s->lines + 1;
	if (r != 0)
		return r;
	given[0] = take_declaration(s, &sample);
	if (s->options->delimiter != '\0')
		given[0] = s->options->delimiter;
	delimiters = given[0] != '\0' ? given : DELIMITERS;
	if (named == 0)
		r = choose_by_names(s, &sample, delimiters, &best);
	guesses = best.header == NOWHERE && key_column != NULL &&
		  (named != 0 || strcmp(key_column, ROW_KEY_NUMBER) == 0);
	if (r == 0 && guesses)
		r = choose_by_shape(s, &sample, delimiters, named, &best);
	if (r == 0 && guesses && given[0] == '\0' && named != 1)
		r = check_delimiter(s, &sample, &best);
	if (r != 0)
		return r;
	*out = (struct csv_layout){.dialect.delimiter = best.delimiter,
				   .dialect.unquoted = sample.unquoted,
				   .has_header =
					   named == 0 && best.header != NOWHERE,
				   .is_guess = guesses,
				   .width = best.width};
	if (guesses)
		r = classify_first_row(s, &sample, &best, names, out);
	if (named != 0)
		out->dialect.padding = find_padding(s, &sample, &best);
	/* Titles are not skipped under --header. */
	if (r == 0 && named != 0 && out->own_header_end == 0 &&
	    best.header != best.shapes[0].at) {
		best.header = best.shapes[0].at;
		r = classify_first_row(s, &sample, &best, names, out);
	}
	if (r != 0 || named != 0)
		return r;
	if (!out->has_header && key_column != NULL && best.rows != 0)
		return refuse_key(s, &sample, &best);
	if (!out->has_header)
		return 0;
	if (key_column == NULL && best.record != NOWHERE)
		return refuse_record(s, &best);
	if (is_padded(&sample, &best, best.header))
		out->dialect.padding = PAD_CELLS;
	source_skip(s, best.header);
	if (guesses || (s->options->numbers && best.rows != 0 &&
			best.widest < best.columns))
		warn_of_title(s, slice_of(sample.text.data, best.header),
			      guesses);
	s->line = s->lines + 1;
	if (best.widest >= best.columns)
		source_warn(s, WARN_DROPPED,
			    "taking this row as the header, and skipping rows "
			    "above it that may be records; confirm with "
			    "--skip-lines %" PRIu64,
			    s->lines);
	return 0;
}
