/*
 * protocol.c - see protocol.h.
 */
#include "proto/protocol.h"

#include "proto/json/json.h"
#include "proto/json/json_text.h"
#include "proto/resp/command.h"
#include "proto/resp/resp.h"

#include <stdlib.h>

struct parser *parser_new(void)
{
	struct parser *parser = calloc(1, sizeof(*parser));

	if (parser == NULL)
		return NULL;
	parser->json = arena_new();
	parser->resp = resp_shared_new();
	if (parser->json == NULL || parser->resp == NULL) {
		parser_free(parser);
		return NULL;
	}
	return parser;
}

void parser_free(struct parser *parser)
{
	if (parser == NULL)
		return;
	arena_free(parser->json);
	resp_shared_free(parser->resp);
	free(parser);
}

struct slice request_kind_name(unsigned kind, const char **protocol)
{
	unsigned command = kind - OP_CLUSTER - 1;

	*protocol = kind > OP_CLUSTER ? "resp" : "json";
	if (kind > OP_CLUSTER && command < command_count(command_table()))
		return slice_str(command_table()[command].name);
	if (kind > OP_CLUSTER || kind == OP_COMMAND)
		return slice_of(NULL, 0);
	if (kind == OP_CLUSTER) /* it has several names */
		return slice_str("cluster");
	return json_op_name(&(struct request){.op = (enum op)kind});
}
