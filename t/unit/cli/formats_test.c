/*
 * formats_test.c - the input formats, in every encoding and with every line
 * end. Input arrives in pieces of random sizes, so each boundary is crossed.
 */
#include "base/err.h"
#include "base/random.h"
#include "base/text.h"
#include "cli/load/reader.h"
#include "cli/records.h"
#include "proto/json/json.h"
#include "proto/json/json_text.h"
#include "test.h"

#include <pthread.h>
#include <stdcountof.h>
#include <sys/socket.h>
#include <unistd.h>

static uint64_t seed = 1;
static struct buf warnings, result;
static bool whole; /* hints depend on what has arrived */

struct feed {
	int fd;
	struct slice text;
	uint64_t seed;
};

/* A packet socket keeps the pieces apart. */
static void *feed(void *arg)
{
	struct feed *f = arg;
	uint64_t most = f->text.len < 200 ? 3 : f->text.len < 20000 ? 40 : 9000;

	for (size_t at = 0, n; at < f->text.len; at += n) {
		n = whole ? f->text.len : 1 + random_below(&f->seed, most);
		n = n < f->text.len - at ? n : f->text.len - at;
		if (send(f->fd, f->text.data + at, n, MSG_NOSIGNAL) < 0)
			break;
	}
	close(f->fd);
	return NULL;
}

static void note_warning(void)
{
	buf_printf(&warnings, "%s\n", err_text());
}

static void append_record(struct buf *b, struct slice key, struct slice value)
{
	record_escape(b, key);
	buf_append_char(b, '=');
	record_escape(b, value);
	buf_append_char(b, '|');
}

/* "key=value|" for each record, or the error's text. */
static const char *load(struct reader_options options, struct slice text)
{
	struct feed f = {.text = text, .seed = random_next(&seed)};
	struct reader *reader;
	struct change c;
	pthread_t thread;
	int fds[2], r;

	buf_clear(&warnings);
	buf_clear(&result);
	CHECK(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, fds) == 0);
	f.fd = fds[1];
	CHECK(pthread_create(&thread, NULL, feed, &f) == 0);
	options.warn = note_warning;
	r = reader_open(&reader, fds[0], "f", &options);
	while (r >= 0 && (r = reader_next(reader, &c)) == 1)
		append_record(&result, c.key, c.value);
	reader_close(reader);
	close(fds[0]);
	pthread_join(thread, NULL);
	buf_append_char(&warnings, '\0');
	buf_append_char(&result, '\0');
	return r < 0 ? err_text() : result.data;
}

/* Lines are the default, and every other format has to be stated. */
#define AS(name)                                         \
	((struct reader_options){.format = INPUT_##name, \
				 .has_format = INPUT_##name != INPUT_TSV})
#define BY(key, value)                                \
	((struct reader_options){.format = INPUT_CSV, \
				 .key_column = (key), \
				 .value_column = (value)})

#define READS(options, text, records)                               \
	do {                                                        \
		CHECK_STR(load(options, slice_str(text)), records); \
		CHECK_STR(warnings.data, "");                       \
	} while (0)

#define HAS(actual, part)                                                \
	do {                                                             \
		const char *found = (actual);                            \
		if (strstr(found, part) == NULL)                         \
			test_fail(__FILE__, __LINE__, "'%s' lacks '%s'", \
				  found, part);                          \
	} while (0)

#define FAILS(options, text, part) HAS(load(options, slice_str(text)), part)

#define WARNS(options, text, records, part)                         \
	do {                                                        \
		CHECK_STR(load(options, slice_str(text)), records); \
		HAS(warnings.data, part);                           \
		CHECK(strchr(warnings.data, '\n')[1] == '\0');      \
	} while (0)

/* ---- seeded round trips ---- */

static void random_text(struct buf *b, size_t min, bool one_line)
{
	static const char *const pieces[] = {
		"a", "007", " ", ",", ";",  "\"", "'",	"\\",  "#",  "=", "$x",
		"{", "]",   ":", "é", "上", "я",  "😀", "\\n", "\t", "\n"};
	size_t n = countof(pieces) - (one_line ? 2 : 0);

	for (size_t i = min + random_below(&seed, 12); i > 0; i--)
		buf_append_str(b, pieces[random_below(&seed, n)]);
}

static void quote(struct buf *b, struct slice s, char mark, const char *inner)
{
	buf_append_char(b, mark);
	for (size_t i = 0; i < s.len; i++)
		if (s.data[i] == mark)
			buf_append_str(b, inner);
		else
			buf_append_char(b, s.data[i]);
	buf_append_char(b, mark);
}

static void write_entry(struct buf *b, enum input_format format, size_t i,
			struct slice key, struct slice value)
{
	buf_append_str(b, i != 0 ? ",\n\t{\n\t\t\"key\": " : "\t{\"key\": ");
	if (format == INPUT_ETCD) {
		buf_append_char(b, '"');
		base64_write(b, key);
		buf_append_char(b, '"');
	} else {
		json_write_string(b, key);
	}
	buf_append_str(b, ",\n\"value\": ");
	if (format == INPUT_JSON) {
		json_write_string(b, value);
	} else {
		buf_append_char(b, '"');
		base64_write(b, value);
		buf_append_char(b, '"');
	}
	buf_append_char(b, '}');
}

static void write_record(struct buf *b, enum input_format format, size_t i,
			 struct slice key, struct slice value, char delimiter)
{
	struct item item = {.key = key, .value = value};

	switch (format) {
	case INPUT_TSV:
		record_write(b, RECORD_LINES, &item, false);
		return;
	case INPUT_RAW:
		buf_append_slice(b, key);
		buf_append_char(b, '\t');
		buf_append_slice(b, value);
		break;
	case INPUT_CSV:
		quote(b, key, '"', "\"\"");
		buf_append_char(b, delimiter);
		quote(b, value, '"', "\"\"");
		break;
	case INPUT_ENV:
		buf_printf(b, "export %.*s=", (int)key.len, key.data);
		quote(b, value, '\'', "'\\''");
		break;
	case INPUT_OBJECT:
		buf_append_str(b, i != 0 ? "," : "");
		json_write_string(b, key);
		buf_append_str(b, " : ");
		json_write_string(b, value);
		break;
	default:
		write_entry(b, format, i, key, value);
	}
	buf_append_str(b, random_below(&seed, 5) == 0 ? "\n\n" : "\n");
}

static void write_file(struct buf *file, struct buf *records,
		       enum input_format format, size_t n)
{
	static const char *const ends[INPUT_FORMATS][2] = {
		[INPUT_JSON] = {"[\n", "]"},
		[INPUT_OBJECT] = {"{\n", "}\n"},
		[INPUT_CONSUL] = {"[\n", "]\n"},
		[INPUT_ETCD] = {"{\"header\":{\"revision\":7},\"kvs\":[",
				"],\"count\":1}\n"},
	};
	char delimiter = ",;\t"[random_below(&seed, 3)];
	struct buf key = {0}, value = {0};

	if (ends[format][0] != NULL)
		buf_append_str(file, ends[format][0]);
	if (format == INPUT_CSV && random_below(&seed, 2) == 0)
		buf_printf(file, "A title\n\nKey%cVALUE\n", delimiter);
	for (size_t i = 0; i < n; i++) {
		buf_clear(&key);
		buf_clear(&value);
		buf_printf(&key, "k%zu", i);
		if (format != INPUT_ENV)
			random_text(&key, 0, format == INPUT_RAW);
		random_text(&value, 0, format == INPUT_RAW);
		write_record(file, format, i, buf_slice(&key),
			     buf_slice(&value), delimiter);
		append_record(records, buf_slice(&key), buf_slice(&value));
	}
	if (ends[format][1] != NULL)
		buf_append_str(file, ends[format][1]);
	buf_append_char(records, '\0');
	buf_release(&key);
	buf_release(&value);
}

static void save_as(struct buf *out, struct slice clean, const char *encoding,
		    const char *line_end, bool bom)
{
	iconv_t converter = iconv_open(encoding, "UTF-8");
	struct buf text = {0};
	size_t space, left;
	char *to, *from;

	buf_append_str(&text, bom ? TEXT_BOM : "");
	for (size_t i = 0; i < clean.len; i++)
		if (clean.data[i] == '\n')
			buf_append_str(&text, line_end);
		else
			buf_append_char(&text, clean.data[i]);
	from = text.data;
	left = text.len;
	space = 4 * left;
	to = buf_reserve(out, space);
	CHECK(iconv(converter, &from, &left, &to, &space) == 0);
	buf_advance(out, 4 * text.len - space);
	iconv_close(converter);
	buf_release(&text);
}

static void every_format_survives_every_way_of_saving(void)
{
	static const char *const encodings[] = {"UTF-8", "UTF-16LE", "UTF-16BE",
						"UTF-32LE", "UTF-32BE"};
	static const char *const line_ends[] = {"\n", "\r\n", "\r", "\r\r\n"};

	for (unsigned i = 0; i < 8 * 5 * 4 * 4; i++) {
		struct reader_options options = {
			.format = i % 8, .has_format = true, .force = true};
		struct buf clean = {0}, file = {0}, records = {0};
		unsigned encoding = i / 8 % 5, round = i / 160;

		/* Without a byte order mark, the user names it. */
		if (encoding != 0 && round % 2 == 0)
			options.encoding = encodings[encoding];
		write_file(&clean, &records, options.format,
			   round == 3 && encoding < 2 ? 5000 : 1 + 20 * round);
		save_as(&file, buf_slice(&clean), encodings[encoding],
			line_ends[i / 40 % 4], encoding > 2 || round % 2 != 0);
		CHECK_STR(load(options, buf_slice(&file)), records.data);
		buf_release(&clean);
		buf_release(&file);
		buf_release(&records);
	}
}

/* ---- text ---- */

static void line_ends_and_marks(void)
{
	READS(AS(TSV), "a\t1\r\n\r\n  \n\t\nb\t2\r", "a=1|b=2|");
	READS(AS(TSV), TEXT_BOM "a\t1\n" TEXT_BOM "b\t2\n", "a=1|b=2|");
	READS(AS(TSV), " \t \n", " = |");
	READS(AS(TSV), "", "");
	READS(AS(TSV), "BZh91AY&SY\t1\n", "BZh91AY&SY=1|");
	WARNS(AS(TSV), "a\t1\r2\n", "a=1\\r2|", "carriage return");
	WARNS(AS(TSV), "a\tcaf\xe9\nb\t\xe9\n", "a=caf\\351|b=\\351|",
	      "line 1 of f: not UTF-8");
	CHECK_STR(load(AS(NUL), slice_of(TEXT_BOM "a\0\r\n", 8)),
		  TEXT_BOM "a=\\r\\n|");
}

/* Pieces of what some reader treats specially. */
static struct slice awkward_text(struct buf *b, size_t least)
{
	static const char *const pieces[] = {"a",
					     "key",
					     "value",
					     "Name",
					     "7",
					     "1.5",
					     " ",
					     "\t",
					     "\n",
					     "\r",
					     "\\",
					     "\\N",
					     "\"",
					     "#",
					     ",",
					     ";",
					     "=",
					     "sep=",
					     "C:",
					     "Part I:",
					     "temp",
					     "The",
					     "{",
					     "}",
					     "[",
					     "]",
					     "{\"kv_dump\":",
					     "{\"at\":\"",
					     ",\"change\":\"",
					     "set",
					     TEXT_BOM,
					     "\xff\xfe",
					     "\xc3\xa9",
					     "\x01",
					     "\x1f\x8b\x08",
					     "BZh91AY&SY",
					     "\x7f",
					     "\xc2\x85",
					     "\x1a"};

	buf_clear(b);
	for (size_t n = least + random_below(&seed, 4); n != 0; n--) {
		size_t i = random_below(&seed, countof(pieces) + 1);

		if (i == countof(pieces))
			buf_append_char(b, '\0');
		else
			buf_append_str(b, pieces[i]);
	}
	return buf_slice(b);
}

static void a_listing_loads_unchanged_or_is_refused(void)
{
	const struct reader_options stated = {.has_format = true};
	const struct reader_options named = {.named = NAMED_TSV};
	struct buf key = {}, value = {}, listing = {}, wanted = {};

	whole = true;
	for (unsigned round = 0; round < test_rounds(6000); round++) {
		const char *got;

		buf_clear(&listing);
		buf_clear(&wanted);
		for (size_t n = 1 + random_below(&seed, 4); n != 0; n--) {
			const struct item item = {
				awkward_text(&key, 1),
				.value = awkward_text(&value, 0)};

			CHECK_INT(record_write(&listing, RECORD_LINES, &item,
					       false),
				  0);
			append_record(&wanted, item.key, item.value);
		}
		buf_append_char(&wanted, '\0');
		CHECK_STR(load(stated, buf_slice(&listing)), wanted.data);
		/* A file's header "key<tab>value" is none of its records. */
		got = load(round % 2 != 0 ||
					   strstr(wanted.data, "value") != NULL
				   ? AS(TSV)
				   : named,
			   buf_slice(&listing));
		if (got == result.data)
			CHECK_STR(got, wanted.data);
	}
	whole = false;
	buf_release(&key);
	buf_release(&value);
	buf_release(&listing);
	buf_release(&wanted);
}

static void a_tsv_file_of_two_columns_is_never_guessed_to_be_a_sheet(void)
{
	const char *codes = "default\tunknown\n200\tOK\n404\tNot Found\n";
	struct reader_options o = {};

	reader_choose_format(&o, "absent.tsv");
	FAILS(o, codes, "--key @row");
	FAILS(o, "name\ttotal\nada\t1\n", "--format tsv");
	READS(o, "a\t1\nb\t2\n", "a=1|b=2|");
	READS(o, "key\tvalue\na\t1\n", "a=1|");
	HAS(load(o, slice_str("name\tcity\ttotal\nada\tyork\t1\n")), "0001={");
	o.key_column = "@row";
	reader_choose_format(&o, "absent.tsv");
	HAS(load(o, slice_str(codes)), "0002={\"default\":404,");
}

static void a_late_line_feed_is_not_misread(void)
{
	struct buf text = {0};

	buf_printf(&text, "a\t1\rb\t%*s\n", 100000, "");
	HAS(load(AS(RAW), buf_slice(&text)), "a=1\\rb\\t ");
	buf_clear(&text);
	buf_printf(&text, "a\t1\rb\t%*s\n", 2 << 20, "");
	HAS(load(AS(TSV), buf_slice(&text)), "both CR and LF");
	buf_release(&text);
}

static void what_is_not_text_is_named(void)
{
	FAILS(AS(TSV), "\x1f\x8b\x08 and so on", "gzip -dc FILE | kv-set");
	FAILS(AS(CSV), "\x28\xb5\x2f\xfd", "zstd -dc FILE | kv-set");
	FAILS(AS(TSV), "REDIS0011\xfa\x09redis-ver", "is an RDB file");
	FAILS(AS(CSV), "PK\3\4", "spreadsheet");
	FAILS(AS(TSV), "\xff\xfe\x61\x61\x61",
	      "UTF-16LE at byte 5: it is trunc");
	FAILS(AS(TSV), "\xff\xfe\x61\xdc\x61\x61",
	      "not valid UTF-16LE at byte 3");
	FAILS(AS(CSV), "a,1\nb,caf\xe9\n", "line 2 of f: not UTF-8 text");
	FAILS(AS(ENV), "A='1\n\xe9'\n", "line 2 of f: not UTF-8 text");
}

/* ---- formats ---- */

static void unescaped_input_is_refused(void)
{
	FAILS(AS(TSV), "a\tC:\\temp\nb\tD:\\new\n",
	      "line 1 of f: the input looks unescaped at '\\t'");
	FAILS(AS(TSV), "a\t1\nb\tx\\by\n", "--format raw");
	FAILS(AS(TSV), "a\t{\"t\":\"1\\n2\"}\n", "invalid JSON");
	READS(AS(TSV), "a\tQ:\\nwhat\\nPlan A:\\tgo\n",
	      "a=Q:\\nwhat\\nPlan A:\\tgo|");
	READS(AS(TSV), "a\tPart I:\\nThe end\nb\tVitamin D:\\n20 ug\n",
	      "a=Part I:\\nThe end|b=Vitamin D:\\n20 ug|");
	FAILS(AS(TSV), "a\tOpen D:\\notes\n", "unescaped");
	FAILS(AS(TSV), "a\tD:\\n8n\n", "unescaped");
	FAILS(AS(TSV), "a\tRun Z:\\t32 now\n", "unescaped");
	FAILS(AS(TSV), "a\tfiles in Z:\\nVidia too\n", "unescaped");
	FAILS(AS(TSV), "a\tOpen C:\\nVidia\n", "unescaped");
	READS(AS(TSV), "a\tAct V:\\nEnd\n", "a=Act V:\\nEnd|");
	READS(AS(TSV), "a\tC:\\tx\\001\\002\n", "a=C:\\tx\\001\\002|");
	READS(AS(TSV), "a\tC:\\\\temp x:\\n  y: 1\\ny:\\n\\001\n",
	      "a=C:\\\\temp x:\\n  y: 1\\ny:\\n\\001|");
	READS(AS(TSV), "a\t{\\n\"t\": \"\\\\\"\"\\n}\n",
	      "a={\\n\"t\": \"\\\\\"\"\\n}|");
	FAILS(AS(TSV), "a\t1\t2\n", "more than two columns");
	FAILS(AS(TSV), "\"a\"\t\"1\"\n", "quoted cells");
	FAILS(AS(TSV), "Key\tValue\na\t1\n", "header");
	READS(AS(RAW), "a\tC:\\temp\\\n", "a=C:\\\\temp\\\\|");
	FAILS(AS(TSV), "a\t1\nb\t\\N\n",
	      "line 2 of f: invalid vis(3) escape '\\N'");
	FAILS(AS(TSV), "3\tset\ta\t1\n4\tdel\ta\n", "kv-watch");
}

static void another_format_is_named(void)
{
	whole = true;
	FAILS(AS(TSV), "{\"host\":\"a\",\"port\":1}\n", "--format object");
	FAILS(AS(JSON), "{\"host\":\"a\",\"port\":1}\n", "--format object");
	FAILS(AS(TSV), "{\"key\":\"a\",\"value\":\"1\"}\n", "--json");
	FAILS(AS(JSON), "[{\"key\":\"a\",\"flags\":0}]", "--format consul");
	FAILS(AS(TSV), "{\"header\":{\"revision\":1}}", "--format etcd");
	FAILS(AS(TSV), "Title\nkey;value\n", "--format csv");
	FAILS(AS(TSV), "# a, b\nexport A=1,2\n", "--format env");
	FAILS(AS(JSON), "a\t1\n", "--format tsv");
	FAILS(AS(DUMP), "", "f is not a dump: it is empty");
	FAILS(AS(DUMP), "a\t1\n", "f is not a dump");
	CHECK(strstr(load(AS(TSV), slice_str("a\tC:\\\n")), "--null") == NULL);
	whole = false;
}

static void csv_layouts(void)
{
	struct reader_options bar = {.format = INPUT_CSV, .delimiter = '|'};

	READS(AS(CSV), "a,007\n,\n\nb,\"1,\"\"2\"\"\n3\",,\nc,5\" nail",
	      "a=007|b=1,\"2\"\\n3|c=5\" nail|");
	READS(AS(CSV), "A \"big\" title;\n;\n;Value;KEY\n;1,5;a\n", "a=1,5|");
	READS(AS(CSV), "key, value\na, \"1, 2\" \nb , 3\n", "a=1, 2|b=3|");
	READS(AS(CSV), "key,value\na, 1 \n", "a= 1 |");
	READS(AS(CSV), "key,value\ra,\"1\n2\"\rb,3\r", "a=1\\n2|b=3|");
	READS(AS(CSV), "sep=;\na;1,5\n", "a=1,5|");
	READS(AS(CSV), "a;1,5\nb;2\n", "a=1,5|b=2|");
	READS(AS(CSV), "key,value\n", "");
	WARNS(AS(CSV), "a, 1\n b,2\n", "a=1|b=2|",
	      "spaces after the delimiter");
	READS(AS(CSV), "a,\"x;y\"\n", "a=x;y|");
	READS(bar, "a|1,5\n", "a=1,5|");
	WARNS(AS(CSV), "key,value\na,1\n" TEXT_BOM "key,value\nb,2\n",
	      "a=1|b=2|", "line 3 of f: skipping");
	READS(AS(CSV), "name,value\na,1\n",
	      "0000000001={\"name\":\"a\",\"value\":1}|");
	READS(AS(CSV), "a,\"say \\\"hi\\\", 5\\\"\"\n", "a=say \"hi\", 5\"|");
}

static void csv_rows_become_objects(void)
{
	READS(BY("id", NULL), "Report,2024\nname,ID,city\n\"A\"\"da\",007,\n",
	      "007={\"name\":\"A\\\\\"da\",\"ID\":\"007\",\"city\":\"\"}|");
	READS(BY("id", NULL), ",id,x\n0,a,1\n",
	      "a={\"\":0,\"id\":\"a\",\"x\":1}|");
	FAILS(BY("id", "1"), "0,WA\n1,ID\n2,OR\n", "--skip-lines 1");
	READS(BY("id", "x"), ",id,x,y\n0,a,1,2\n", "a=1|");
	FAILS(BY("id", "z"), "id,x\na,1\n",
	      "line 1 of f: the header has no column 'z'");
	FAILS(BY("uid", NULL), "id,x\na,1\n", "no header with a column 'uid'");
	WARNS(BY("id", "x_2"), "id,x,x\na,1,2\n", "a=2|",
	      "column 3, 'x', becomes 'x_2'");
	FAILS(BY("id", NULL), "id,,x\na,1,2\n",
	      "line 2 of f: column 2 has no name");
	FAILS(BY("id", NULL), "id,x\n,1\n", "line 2 of f: the key is empty");
}

static void ambiguous_csv_is_refused(void)
{
	FAILS(AS(CSV), "a;1,5\nb;2,5\n",
	      "may be ',' or ';': choose one with --delimiter");
	FAILS(AS(CSV), "1,a,b\n2,c,d\n",
	      "line 1 of f: this row looks like a record");
	FAILS(AS(CSV), "a,x;y\nb,z;w\nc,1,2;3\n", "--delimiter");
	FAILS(AS(CSV), "a,\"1\"x\nkey,value\n", "line 1 of f: this row may be");
	FAILS(AS(CSV), "key,value\ra,\"x\ny\"\rb,1,5\r",
	      "line 4 of f: 3 columns");
	FAILS(AS(CSV), "\na,1\nkey,value\n",
	      "line 2 of f: this row may be a record, but line 3");
	FAILS(AS(CSV), "key,value\na,\"1\n2\"\nb,1,5\n",
	      "line 4 of f: 3 columns");
	FAILS(AS(CSV), "key,value\na,1\nTotal\n",
	      "line 3 of f: 1 column instead of 2");
	FAILS(AS(CSV), "a,1\nb,\"2\nc,3\n",
	      "line 2 of f: missing closing quote");
	FAILS(AS(CSV), "a,1\nb,\"2\"x\n", "line 2 of f: unexpected text after");
	FAILS(AS(CSV), "a,1\nb, \"2\"\n", "line 2 of f: a space before");
}

static void env_files(void)
{
	READS(AS(ENV),
	      "# c\n  export A = 1 2 # c\nB=\nC=#x\nD=a#b=c\nexport=$(id)\n",
	      "A=1 2|B=|C=#x|D=a#b=c|export=$(id)|");
	READS(AS(ENV), "A=\"1\\n\\\"$X\\q\" # c\nB='\\n\n# \"'\nC=\"1\\\n2\"",
	      "A=1\\n\"$X\\\\q|B=\\\\n\\n# \"|C=12|");
	FAILS(AS(ENV), "A=1\nB=\"2\nC=3\n",
	      "line 2 of f: missing closing quote");
	READS(AS(ENV), "A=\"C:\\temp\\\"\nB=\"C:\\\\t\"",
	      "A=C:\\\\temp\\\\|B=C:\\\\t|");
	FAILS(AS(ENV), "A=1\rB=2\n", "mixed line ends");
	FAILS(AS(ENV), "export A=1 B=2\n", "several assignments");
	FAILS(AS(ENV), "A='1\nB='2'\n", "line 1 of f: missing closing quote");
	FAILS(AS(ENV), "A='1' 2\n", "line 1 of f: unexpected text");
	FAILS(AS(ENV), "A=1\nrm -rf x\n", "line 2 of f: expected NAME=VALUE");
}

static void json_values_keep_their_digits(void)
{
	READS(AS(JSON),
	      "{\"key\":\"a\",\"value\":1.10}{\"key\":\"b\",\"value\":true}\n[]"
	      "\n"
	      "[{\"key\":\"c\",\"value\": {\n\"x y\": "
	      "[12345678901234567890123, "
	      "null, \"\\\\\" ]}}]",
	      "a=1.10|b=true|c={\"x "
	      "y\":[12345678901234567890123,null,\"\\\\\\\\\"]}|");
	READS(AS(OBJECT), "{\"a\\u00e9\":-1E+2,\"b\":[ ],\"c\":\"\"}",
	      "aé=-1E+2|b=[]|c=|");
	READS(AS(OBJECT), "{}", "");
	READS(AS(OBJECT), "{\"a\":1,\n\"b\":null}", "a=1|b=|");
	FAILS(AS(OBJECT), "{\"a\":01}", "not valid JSON");
	FAILS(AS(OBJECT), "{\"a\":1,}", "a ',' stands before '}'");
	FAILS(AS(OBJECT), "{\"a\":1}\n{\"b\":2}",
	      "line 2 of f: unexpected data");
	FAILS(AS(OBJECT), "", "expected a JSON object");
	FAILS(AS(JSON),
	      "{\"key\":\"a\",\"value\":\"\",\"expires_ms\":1900000000}",
	      "is in seconds, but expires_ms is in milli");
}

static void broken_json_is_refused_at_its_line(void)
{
#define GOOD "{\"key\":\"a\",\"value\":\"1\"}"
	FAILS(AS(JSON), GOOD "\n{\"key\":\"a\"\n" GOOD "\n",
	      "line 2 of f: not valid");
	FAILS(AS(JSON), GOOD "\n{\"key\":\"a\n" GOOD "\n",
	      "line 2 of f: not valid");
	FAILS(AS(JSON), "[" GOOD ",\n" GOOD,
	      "line 2 of f: not valid JSON: the input is trunc");
	FAILS(AS(JSON), "[" GOOD "\n" GOOD "]",
	      "line 2 of f: not valid JSON: a ',' or ']'");
	FAILS(AS(JSON), "[" GOOD ",]", "a ',' stands before ']'");
	FAILS(AS(JSON), "[[" GOOD "]]", "a record must be an object");
	FAILS(AS(JSON), "[" GOOD ",[" GOOD "]", "a record must be an object");
}

static void json_rows_have_any_members(void)
{
	struct reader_options rows = {.format = INPUT_JSON, .key_column = "é"};

	READS(rows, "[{\"\\u00e9\": 7, \"x\": [null]}]",
	      "7={\"\\\\u00e9\":7,\"x\":[null]}|");
	FAILS(rows, "[{\"é\":1},{\"x\":1}]",
	      "line 1 of f: record 2: the object has no member 'é'");
	FAILS(rows, "{\"é\":null}", "must be a string or a number");
	FAILS(rows, "{\"é\":\"\xfc\"}", "iconv");
	CHECK_STR(strstr(load(rows, slice_str("{\"é\":\"\\ud800\"}")),
			 "unpaired"),
		  "unpaired surrogate (byte 14)");
	rows.value_column = "x";
	READS(rows, "{\"é\":\"a\",\"x\":1.0}", "a=1.0|");
	FAILS(AS(JSON), "[{\"id\":1}]", "with --key");
}

static void exports_of_consul_and_etcd(void)
{
	READS(AS(CONSUL), "[{\"Key\":\"a/\",\"Flags\":0,\"Value\":null}]",
	      "a/=|");
	WARNS(AS(CONSUL), "[{\"key\":\"a\",\"flags\":7,\"value\":\"AP8=\"}]",
	      "a=\\000\\377|", "flags");
	FAILS(AS(CONSUL), "[{\"key\":\"a\",\"value\":\"1\"}]",
	      "'value' is not base64");
	FAILS(AS(CONSUL), "[{\"key\":\"a\"}]", "'value' is missing");
	FAILS(AS(CONSUL), "", "the input is empty");
	READS(AS(ETCD), "{\"header\":{\"revision\":1}}\n", "");
	FAILS(AS(ETCD),
	      "{\"kvs\":[{\"key\":\"YQ==\",\"value\":\"MQ==\",\"lease\":7587}]"
	      "}",
	      "lease");
	FAILS(AS(ETCD), "{\"kvs\":[{\"key\":\"YQ==\"}]}", "--keys-only");
	FAILS(AS(ETCD), "{\"kvs\":[],\"more\":true}", "--limit");
	FAILS(AS(ETCD), "{\"host\":\"a\"}",
	      "expected the object that 'etcdctl");
}

TEST_MAIN(T(every_format_survives_every_way_of_saving), T(line_ends_and_marks),
	  T(a_listing_loads_unchanged_or_is_refused),
	  T(a_tsv_file_of_two_columns_is_never_guessed_to_be_a_sheet),
	  T(a_late_line_feed_is_not_misread), T(what_is_not_text_is_named),
	  T(unescaped_input_is_refused), T(another_format_is_named),
	  T(csv_layouts), T(csv_rows_become_objects),
	  T(ambiguous_csv_is_refused), T(env_files),
	  T(json_values_keep_their_digits),
	  T(broken_json_is_refused_at_its_line), T(json_rows_have_any_members),
	  T(exports_of_consul_and_etcd))
