/*
 * records_fuzz.c - the input formats of kv-set --bulk.
 *
 * The first byte chooses the format and its options; the rest is the file.
 * Reading must end, errors must have a text, and every record must be within
 * the limits. A row that became an object must be valid JSON, and a collection
 * must survive being written and read again.
 */
#include "base/err.h"
#include "cli/load/reader.h"
#include "proto/json/json_import.h"
#include "proto/json/json_part.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void demand(bool condition)
{
	if (!condition)
		abort();
}

static void check_warning(void)
{
	demand(strncmp(err_text(), "warning: ", 9) == 0);
}

static void check_part(struct slice bytes)
{
	struct arena arena = {0};
	struct buf line = {0};
	struct change again;
	struct part part;

	demand(part_open(&part, bytes));
	buf_append_str(&line, "{\"key\":\"k\"");
	json_part_write(&line, &part);
	buf_append_char(&line, '}');
	demand(json_record_parse(&arena, buf_slice(&line), 0, &again) == 0);
	demand(again.part && slice_eq(again.value, bytes));
	buf_release(&line);
	arena_release(&arena);
}

static void check_record(const struct reader_options *o, const struct change *c,
			 bool is_dump)
{
	struct arena arena = {0};
	struct slice same;

	demand(c->key.len != 0 && c->key.len <= KV_KEY_MAX);
	demand(c->value.len <= KV_VALUE_MAX);
	if (c->part)
		check_part(c->value);
	if (o->key_column == NULL || is_dump)
		return;
	demand(json_import_value(&arena, c->value, &same) == 0);
	demand(slice_eq(same, c->value));
	arena_release(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct reader_options options = {.warn = check_warning};
	struct reader *reader;
	struct change change;
	size_t records = 0;
	int fd, r;

	if (size == 0)
		return 0;
	options.format = (data[0] & 15u) % INPUT_REDIS;
	options.prefix = (data[0] & 16) != 0 ? "p:" : NULL;
	if ((data[0] & 64) != 0 &&
	    (options.format == INPUT_CSV || options.format == INPUT_JSON))
		options.key_column = "id";
	options.force = (data[0] & 128) != 0;
	fd = memfd_create("records", 0);
	demand(pwrite(fd, data + 1, size - 1, 0) == (ssize_t)size - 1);
	err_set(0, "%s", "");
	r = reader_open(&reader, fd, "f", &options);
	while (r >= 0 && reader_changes(reader) == NULL &&
	       (r = reader_next(reader, &change)) == 1) {
		check_record(&options, &change, reader_is_dump(reader));
		demand(++records < size);
	}
	demand(r == 0 ||
	       ((r == KV_EDATA || r == KV_ETOOBIG) && *err_text() != '\0'));
	reader_close(reader);
	close(fd);
	return 0;
}
