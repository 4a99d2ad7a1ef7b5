/*
 * csv_layout.c - see csv_layout.h. The sample is parsed with each delimiter. A
 * header decides; without one, the delimiter must give two columns in each row.
 */
#include "cli/load/csv_layout.h"
#include "cli/load/csv_header.h"
#include "cli/sheet/row_key.h"
#include "search/text/cell.h"
#include "search/text/date.h"

#include <ctype.h>
#include <inttypes.h>
#include <sys/param.h>
#include <xxhash.h>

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
	if (padded == 0 ||
	    (2 * padded <= split && !is_padded(sample, t, t->shapes[0].at)))
		return PAD_NONE;
	source_warn(s, WARN_SPACES, "spaces after the delimiter are dropped");
	return PAD_CELLS;
}

enum { KIND_TEXT = 1, KIND_NUMBER = 2, KIND_DATE = 4 };

/* 0 for a missing value. */
static unsigned char kind_of(struct slice cell)
{
	struct date_reader dates = {0};
	char iso[DATE_TEXT_MAX];
	struct cell_number n;

	cell = cell_trim(cell);
	if (cell.len == 0 || cell_is_placeholder(cell))
		return 0;
	if (cell_number_parse(cell, '.', &n) ||
	    cell_number_parse(cell, ',', &n))
		return KIND_NUMBER;
	if (date_parse(&dates, cell, true, iso) != DATE_NONE ||
	    date_parse(&dates, cell, false, iso) != DATE_NONE)
		return KIND_DATE;
	return KIND_TEXT;
}

enum {
	STYLE_DIGIT = 1,
	STYLE_AT = 2,
	STYLE_CAPITAL = 4,
	STYLE_UNDERSCORE = 8,
	STYLE_YEAR = 16,
};

static unsigned char style_of(struct slice cell)
{
	unsigned style = 0;
	size_t digits = 0;

	for (size_t i = 0; i < cell.len; i++) {
		digits += cell_is_digit(cell.data[i]);
		style |= cell.data[i] == '@'   ? STYLE_AT
			 : cell.data[i] == '_' ? STYLE_UNDERSCORE
			 : isupper((unsigned char)cell.data[i]) ? STYLE_CAPITAL
								: 0;
	}
	if (cell.len == 4 && digits == 4 && *cell.data <= '2')
		style |= STYLE_YEAR;
	return (unsigned char)(style | (digits != 0 ? STYLE_DIGIT : 0));
}

/* The styles that some filled cell of a column has, and that some lacks. */
struct column_style {
	unsigned char has, lacks;
	bool has_name; /* a usual one; known for the first two columns */
};

/* Whether a cell is a usual name, or is written unlike all cells below it. */
static bool stands_out(const struct csv_row *row,
		       const struct column_style *below)
{
	unsigned lacking = 0, own = 0, all = 0;

	for (size_t i = 0; i < row->n; i++) {
		unsigned style = style_of(csv_cell(row, i));

		if (is_column_name(csv_cell(row, i)))
			return true;
		lacking |= below[i].has & ~below[i].lacks & ~style;
		own |= style & below[i].lacks & ~(unsigned)below[i].has;
		all |= style;
	}
	return (lacking & ~(all & STYLE_CAPITAL) &
		~(unsigned)STYLE_UNDERSCORE) != 0 ||
	       (own & (STYLE_UNDERSCORE | STYLE_YEAR)) != 0;
}

static bool is_words(struct slice cell)
{
	for (size_t i = 0; i < cell.len; i++) {
		unsigned char c = (unsigned char)cell.data[i];

		if (c < 0x80 && !isalpha(c) && c != ' ' && c != '_' && c != '-')
			return false;
	}
	return kind_of(cell) == KIND_TEXT;
}

/* Whether two words are set apart from the keys and values below them. */
static bool may_head_pairs(const struct csv_row *row,
			   const struct column_style *below, unsigned rows)
{
	unsigned own = STYLE_CAPITAL | STYLE_UNDERSCORE;
	bool differs = false;

	if (rows == 0 || csv_width(row) != 2)
		return false;
	for (size_t i = 0; i < 2; i++) {
		struct slice cell = csv_cell(row, i);
		unsigned style = style_of(cell),
			 all = below[i].has & ~below[i].lacks;

		if (!is_words(cell))
			return false;
		differs |= is_column_name(cell) && !below[i].has_name;
		differs |= rows >= 3 &&
			   (all & ~style & ~(unsigned)STYLE_UNDERSCORE) != 0;
		own &= rows >= 2 ? style & ~(unsigned)below[i].has : 0;
	}
	return differs || own != 0;
}

/* What the row at trial.header is, to judge by the rows below it. */
struct first_row {
	size_t end;
	int votes;
	bool has_data, stands_out;
	bool heads_pairs; /* it is a header, although it has only two cells */
	bool tops_values; /* it has text above many numbers or dates */
	bool has_names;	  /* those of --header */
	bool may_head_pairs;
};

static bool is_typed(unsigned kinds)
{
	return kinds != 0 && (kinds & KIND_TEXT) == 0;
}

/* Settings like "host,localhost" and "port,80" also have text above a number.
 */
static bool heads_pairs(const struct csv_row *row, const unsigned char *below,
			unsigned rows)
{
	struct slice a = csv_cell(row, 0), b = csv_cell(row, 1);

	if (kind_of(a) != KIND_TEXT || kind_of(b) != KIND_TEXT)
		return false;
	return are_column_names(a, b) ||
	       (is_typed(below[0]) && (rows >= 2 || is_column_name(a))) ||
	       (is_typed(below[1]) && is_column_name(b));
}

/* Each cell votes: for a header if it is a name, or text above numbers or
 * dates, which counts double; for a record if it is a number or date like those
 * below.
 */
static void vote(const struct csv_row *row, const unsigned char *below,
		 const struct csv_row *names, struct first_row *out)
{
	bool has_placeholder = false;

	out->has_names = row->n == names->n;
	for (size_t i = 0; i < row->n; i++) {
		struct slice cell = csv_cell(row, i);
		unsigned kind = kind_of(cell);

		has_placeholder |=
			kind == 0 && cell.len != 0 && is_typed(below[i]);
		out->has_names &= csv_column(names, cell) == i;
		out->has_data |= (kind & below[i]) == KIND_DATE ||
				 (memchr(cell.data, '@', cell.len) != NULL &&
				  memchr(cell.data, '.', cell.len) != NULL);
		if (kind != KIND_TEXT)
			out->votes -= (kind & below[i]) != 0;
		else if (is_typed(below[i]))
			out->votes += 2;
		else
			out->votes += is_column_name(cell) ||
				      csv_column(names, cell) != names->n;
	}
	out->has_data |= has_placeholder && out->votes < 2;
}

/* Whether there are enough cells in that column below a row, and each is there
 * at least twice. `at` is the end of the row. */
static bool has_only_repeats(const struct sample *sample,
			     struct csv_dialect dialect, size_t at,
			     size_t column)
{
	constexpr size_t CELLS_MIN = 8;
	uint64_t hashes[SAMPLE_LINES];
	struct csv_rows rows;
	size_t n = 0, repeated = 0;
	const bool is_open = csv_rows_open(&rows, dialect) == 0;

	while (is_open && n < SAMPLE_LINES &&
	       sample_row(&rows, sample, &at) == 1) {
		const struct slice cell = csv_cell(&rows.row, column);

		if (cell.len != 0)
			hashes[n++] = XXH3_64bits(cell.data, cell.len);
	}
	csv_rows_close(&rows);
	for (size_t i = 0; i < n; i++) {
		size_t same = 0;

		for (size_t k = 0; k < n; k++)
			same += hashes[k] == hashes[i];
		repeated += same > 1;
	}
	return n >= CELLS_MIN && repeated == n;
}

/* For a row of which no cell recurs: whether it has words above two columns of
 * categories. A record would have a category there too. */
static bool heads_categories(const struct csv_row *row,
			     const struct sample *sample,
			     struct csv_dialect dialect, size_t end)
{
	constexpr size_t COLUMNS_MAX =
		64; /* each takes a pass over the sample */
	unsigned found = 0;

	for (size_t i = 0; i < row->n; i++)
		if (csv_cell(row, i).len != 0 &&
		    kind_of(csv_cell(row, i)) != KIND_TEXT)
			return false;
	for (size_t i = 0; i < MIN(row->n, COLUMNS_MAX) && found < 2; i++)
		found += csv_cell(row, i).len != 0 &&
			 has_only_repeats(sample, dialect, end, i);
	return found == 2;
}

static int classify_first_row(const struct sample *sample,
			      const struct trial *t,
			      const struct csv_row *names,
			      struct first_row *out)
{
	const struct csv_dialect dialect = {t->delimiter, PAD_CELLS,
					    sample->unquoted};
	unsigned char below[CSV_COLUMNS_MAX + 1] = {0};
	struct column_style styles[CSV_COLUMNS_MAX + 1] = {0};
	struct csv_rows first = {0}, rows = {0};
	bool recurs = false;
	unsigned n = 0;
	int r = csv_rows_open(&first, dialect);

	*out = (struct first_row){.end = t->header};
	if (r == 0)
		r = csv_rows_open(&rows, dialect);
	if (r == 0 && t->header != NOWHERE &&
	    sample_row(&first, sample, &out->end) == 1) {
		for (size_t at = out->end;
		     sample_row(&rows, sample, &at) == 1;) {
			size_t same = 0;

			for (size_t i = 0; i < rows.row.n; i++) {
				struct slice cell = csv_cell(&rows.row, i);

				below[i] |= kind_of(cell);
				if (kind_of(cell) != 0) {
					styles[i].has |= style_of(cell);
					styles[i].lacks |= ~style_of(cell);
				}
				styles[i].has_name |=
					i < 2 && is_column_name(cell);
				same += cell.len != 0 &&
					slice_eq(cell, csv_cell(&first.row, i));
			}
			recurs |= same != 0 && same != count_filled(&first.row);
			n += count_filled(&rows.row) != 0;
		}
		vote(&first.row, below, names, out);
		out->has_data |= recurs && out->votes < 2;
		out->stands_out =
			stands_out(&first.row, styles) ||
			(!recurs && heads_categories(&first.row, sample,
						     dialect, out->end));
		out->heads_pairs = heads_pairs(&first.row, below, n);
		out->may_head_pairs =
			!recurs && may_head_pairs(&first.row, styles, n);
		out->tops_values =
			n >= 3 && is_typed(below[1]) &&
			kind_of(csv_cell(&first.row, 1)) == KIND_TEXT;
	}
	csv_rows_close(&first);
	csv_rows_close(&rows);
	return r;
}

/* No column name has confirmed the delimiter. */
static int guess_layout(struct source *s, struct sample *sample,
			const char *delimiters, size_t cells,
			struct trial *best)
{
	struct trial pipes = {.delimiter = '|'};
	int r = choose_by_shape(s, sample, delimiters, cells, best);

	if (r != 0 || delimiters[1] == '\0' || cells == 1)
		return r;
	r = try_delimiter(&pipes, sample, "");
	if (r == 0 && pipes.split == pipes.rows && pipes.split > best->split)
		return choose_by_shape(s, sample, "|", cells, best);
	if (r == 0 && s->options->ragged && best->columns > 1 &&
	    best->split == 0)
		return source_fail(s, KV_EDATA,
				   "the first rows have only one column: set "
				   "the delimiter with --delimiter");
	return r;
}

/* Whether the header that was guessed makes it more than keys and values. */
static bool is_sheet(const struct source *s, const struct trial *t,
		     const struct first_row *first)
{
	size_t width = 0;

	for (unsigned i = 0; i < t->nshapes; i++)
		if (t->shapes[i].at == t->header)
			width = t->shapes[i].width;
	if (width == 1)
		return s->options->named == NAMED_FORMAT && t->split == 0;
	/* Most files named .csv have a header. */
	if (first->tops_values && s->options->named == NAMED_FORMAT)
		return true;
	return width > 2 || first->heads_pairs || s->options->types.n != 0;
}

/* For input that is not a sheet. Most files named .csv have a header. */
static int check_pairs(struct source *s, const struct trial *t,
		       const struct first_row *first)
{
	if (s->options->force || s->options->named != NAMED_FORMAT ||
	    !first->may_head_pairs)
		return 0;
	source_skip(s, t->header);
	s->line = s->lines + 1;
	return source_fail(s, KV_EDATA,
			   "this row may be a header or a record: add --key "
			   "@row if it is the header, or else --format csv");
}

int csv_layout_is_sheet(struct source *s)
{
	struct sample sample = {0};
	struct first_row first;
	struct trial t = {0};
	int r = take_sample(s, &sample);

	if (r == 0)
		r = choose_by_shape(s, &sample, "\t", 0, &t);
	if (r == 0)
		r = classify_first_row(&sample, &t, &(struct csv_row){0},
				       &first);
	if (r != 0)
		return r;
	s->has_rows = first.tops_values;
	return is_sheet(s, &t, &first);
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
	return source_fail(s, KV_EDATA,
			   "this row may be a record, but line %" PRIu64
			   " looks "
			   "like the header: to skip all above it, use "
			   "--skip-lines %" PRIu64,
			   s->lines + 1, s->lines);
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

static void warn_of_title(struct source *s, struct slice text)
{
	char shown[EXCERPT_MAX];

	while (text.len != 0 && isspace((unsigned char)text.data[0]))
		text = slice_from(text, 1);
	if (text.len == 0)
		return;
	text.len = next_line(text, 0) - 1;
	source_warn(s, WARN_DROPPED,
		    "skipping the title '%s' above the header on line %" PRIu64
		    "; confirm with --skip-lines %" PRIu64,
		    excerpt(text, shown), s->lines + 1, s->lines);
}

/* With --header, the input should have no header or title of its own. */
static int follow_names(struct source *s, struct sample *sample,
			const char *delimiters, const struct csv_row *names,
			struct csv_layout *out)
{
	struct first_row first = {0};
	struct trial best = {0};
	int r = guess_layout(s, sample, delimiters, names->n, &best);

	if (r != 0)
		return r;
	out->dialect.delimiter = best.delimiter;
	out->dialect.padding = find_padding(s, sample, &best);
	out->width = best.width;
	if (s->options->has_skip_lines || s->options->skip_rows.n != 0)
		return 0;
	r = classify_first_row(sample, &best, names, &first);
	if (r == 0 && first.votes < 2 && best.header != best.shapes[0].at) {
		best.header = best.shapes[0].at;
		r = classify_first_row(sample, &best, names, &first);
	}
	if (r != 0 || first.votes < 2 ||
	    (first.has_names && best.header == best.shapes[0].at))
		return r;
	source_skip(s, best.header);
	s->line = s->lines + 1;
	return source_fail(
		s, KV_EDATA,
		"this looks like a header or title: leave it out with "
		"--skip-lines %" PRIu64 ", or keep it with --skip-lines 0",
		s->line);
}

/* No name identifies a header, so its shape has to. */
static int guess_sheet(struct source *s, struct sample *sample,
		       const char *delimiters, struct trial *best,
		       struct csv_layout *out)
{
	const char pairs[] = {best->delimiter, '\0'};
	bool has_key = s->options->key_column != NULL;
	struct first_row first;
	struct trial t = {0};
	int r = guess_layout(
		s, sample,
		!has_key && has_only_pairs(best) ? pairs : delimiters, 0, &t);

	if (r == 0)
		r = classify_first_row(sample, &t, &(struct csv_row){0},
				       &first);
	if (r != 0)
		return r;
	s->has_rows = first.tops_values;
	if (!has_key && !is_sheet(s, &t, &first))
		return check_pairs(s, &t, &first);
	*best = t;
	out->is_guess = true;
	out->header_has_data = first.has_data;
	out->header_is_plain = !has_key && s->options->types.n == 0 &&
			       s->options->value_column == NULL &&
			       first.votes <= 0 && !first.stands_out;
	return 0;
}

int csv_layout_find(struct source *s, const struct csv_row *names,
		    struct csv_layout *out)
{
	const char *key = s->options->key_column, *delimiters;
	struct trial best = {.header = NOWHERE};
	struct sample sample = {0};
	char given[2] = "";
	int r = take_sample(s, &sample);

	s->line = s->lines + 1;
	if (r != 0)
		return r;
	*out = (struct csv_layout){.dialect.unquoted = sample.unquoted};
	given[0] = take_declaration(s, &sample);
	if (s->options->named == NAMED_TSV)
		given[0] = '\t';
	if (s->options->delimiter != '\0')
		given[0] = s->options->delimiter;
	delimiters = given[0] != '\0' ? given : DELIMITERS;
	if (names->n != 0)
		return follow_names(s, &sample, delimiters, names, out);
	r = choose_by_names(s, &sample, delimiters, &best);
	if (r == 0 && best.header == NOWHERE &&
	    (key == NULL || strcmp(key, ROW_KEY_NUMBER) == 0))
		r = guess_sheet(s, &sample, delimiters, &best, out);
	if (r != 0)
		return r;
	out->dialect.delimiter = best.delimiter;
	out->width = best.width;
	out->has_header = best.header != NOWHERE;
	out->numbers_rows = key == NULL && (out->is_guess || best.columns > 2);
	if (!out->has_header && key != NULL && best.rows != 0)
		return refuse_key(s, &sample, &best);
	if (!out->has_header) {
		best.columns = 2;
		out->dialect.padding = find_padding(s, &sample, &best);
		return 0;
	}
	if (!out->is_guess && best.record != NOWHERE &&
	    (key == NULL || best.widest >= best.columns))
		return refuse_record(s, &best);
	if (is_padded(&sample, &best, best.header))
		out->dialect.padding = PAD_CELLS;
	source_skip(s, best.header);
	if (out->is_guess)
		warn_of_title(s, slice_of(sample.text.data, best.header));
	s->line = s->lines + 1;
	return 0;
}
