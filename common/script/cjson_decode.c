/*
 * cjson_decode.c - JSON to Lua values; see cjson.h. It relies on the NUL that
 * follows every Lua string.
 */
#include "script/cjson.h"

#include <ctype.h>
#include <strings.h>
#include <utf8proc.h>

struct decoder {
	lua_State *lua;
	const struct cjson_settings *settings;
	const char *text, *at;
	/* The last token: a punctuation mark, NUL at the end, or one of the
	 * letters below for a value that has been pushed. */
	char token;
	const char *start;
	const char *error; /* of TOKEN_ERROR */
};

#define TOKEN_STRING 's'
#define TOKEN_NUMBER 'n'
#define TOKEN_BOOLEAN 'b'
#define TOKEN_NULL '0'
#define TOKEN_ERROR 'e'

static void refuse(struct decoder *d, const char *expected)
{
	static const char tokens[] = "{}[]:,snb0";
	static const char *const names[] = {
		"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
		"T_COLON",     "T_COMMA",   "T_STRING",	   "T_NUMBER",
		"T_BOOLEAN",   "T_NULL",    "T_END",
	};

	luaL_error(d->lua, "Expected %s but found %s at character %d", expected,
		   d->token == TOKEN_ERROR
			   ? d->error
			   : names[strchr(tokens, d->token) - tokens],
		   (int)(d->start - d->text) + 1);
}

static char bad_token(struct decoder *d, const char *error)
{
	d->error = error;
	d->start = d->at;
	return TOKEN_ERROR;
}

/* The code unit of "\uXXXX", or -1. */
static int32_t code_unit(const char *text)
{
	char digits[5] = "";

	if (text[0] != '\\' || text[1] != 'u')
		return -1;
	for (int i = 0; i < 4; i++) {
		if (!isxdigit((unsigned char)text[2 + i]))
			return -1;
		digits[i] = text[2 + i];
	}
	return (int32_t)strtol(digits, NULL, 16);
}

static bool take_unicode(struct decoder *d, struct scratch *out)
{
	int32_t c = code_unit(d->at);
	utf8proc_uint8_t bytes[4];

	if (c < 0 || (c >= 0xdc00 && c < 0xe000))
		return false;
	if (c >= 0xd800 && c < 0xdc00) {
		int32_t low = code_unit(d->at + 6);

		if (low < 0xdc00 || low >= 0xe000)
			return false;
		c = 0x10000 + (c - 0xd800) * 0x400 + (low - 0xdc00);
		d->at += 6;
	}
	d->at += 6;
	scratch_add(out, bytes, (size_t)utf8proc_encode_char(c, bytes));
	return true;
}

static char take_string(struct decoder *d)
{
	static const char letters[] = "\"\\/bfnrt";
	static const char special[] = "\"\\/\b\f\n\r\t";
	struct scratch *out = scratch_begin(d->lua);

	for (d->at++;;) {
		size_t plain = strcspn(d->at, "\"\\");
		const char *letter;

		scratch_add(out, d->at, plain);
		d->at += plain;
		if (*d->at == '"')
			break;
		if (*d->at == '\0')
			return bad_token(d, "unexpected end of string");
		if (d->at[1] == 'u') {
			if (take_unicode(d, out))
				continue;
			return bad_token(d, "invalid unicode escape code");
		}
		letter = d->at[1] != '\0' ? strchr(letters, d->at[1]) : NULL;
		if (letter == NULL)
			return bad_token(d, "invalid escape code");
		scratch_add(out, &special[letter - letters], 1);
		d->at += 2;
	}
	d->at++;
	scratch_push(d->lua, out);
	return TOKEN_STRING;
}

static bool is_infinite_or_nan(const char *text)
{
	return strncasecmp(text, "inf", 3) == 0 ||
	       strncasecmp(text, "nan", 3) == 0;
}

/* What strtod() accepts and JSON does not. */
static bool is_invalid_number(const char *text)
{
	text += *text == '-';
	if (*text == '0')
		return text[1] == 'x' || text[1] == 'X' ||
		       isdigit((unsigned char)text[1]);
	return *text == '+' || is_infinite_or_nan(text);
}

static char take_number(struct decoder *d)
{
	char *end;
	double n = strtod(d->at, &end);

	if (end == d->at || (d->settings->decode_invalid == CJSON_REFUSE &&
			     is_invalid_number(d->at)))
		return bad_token(d, "invalid number");
	d->at = end;
	lua_pushnumber(d->lua, n);
	return TOKEN_NUMBER;
}

static bool take_word(struct decoder *d, const char *word)
{
	size_t len = strlen(word);

	if (strncmp(d->at, word, len) != 0)
		return false;
	d->at += len;
	return true;
}

static char take_scalar(struct decoder *d)
{
	char c = *d->at;

	if (c == '"')
		return take_string(d);
	if (c == '-' || isdigit((unsigned char)c))
		return take_number(d);
	if (take_word(d, "true") || take_word(d, "false")) {
		lua_pushboolean(d->lua, c == 't');
		return TOKEN_BOOLEAN;
	}
	if (take_word(d, "null")) {
		lua_pushlightuserdata(d->lua, NULL);
		return TOKEN_NULL;
	}
	if (d->settings->decode_invalid == CJSON_ALLOW &&
	    is_invalid_number(d->at))
		return take_number(d);
	return bad_token(d, "invalid token");
}

static char next_token(struct decoder *d)
{
	d->at += strspn(d->at, " \t\r\n");
	d->start = d->at;
	d->token = *d->at;
	if (strchr("{}[]:,", d->token) == NULL)
		d->token = take_scalar(d);
	else if (d->token != '\0')
		d->at++;
	return d->token;
}

static void take_value(struct decoder *d, int depth);

static void take_object(struct decoder *d, int depth)
{
	if (next_token(d) == '}')
		return;
	for (;; next_token(d)) {
		if (d->token != TOKEN_STRING)
			refuse(d, "object key string");
		if (next_token(d) != ':')
			refuse(d, "colon");
		next_token(d);
		take_value(d, depth);
		lua_rawset(d->lua, -3);
		if (next_token(d) == '}')
			return;
		if (d->token != ',')
			refuse(d, "comma or object end");
	}
}

static void take_array(struct decoder *d, int depth)
{
	if (next_token(d) == ']')
		return;
	for (int i = 1;; i++, next_token(d)) {
		take_value(d, depth);
		lua_rawseti(d->lua, -2, i);
		if (next_token(d) == ']')
			return;
		if (d->token != ',')
			refuse(d, "comma or array end");
	}
}

/* Completes the value that begins with the last token. */
static void take_value(struct decoder *d, int depth)
{
	if (d->token == TOKEN_STRING || d->token == TOKEN_NUMBER ||
	    d->token == TOKEN_BOOLEAN || d->token == TOKEN_NULL)
		return;
	if (d->token != '{' && d->token != '[')
		refuse(d, "value");
	if (++depth > d->settings->decode_depth || !lua_checkstack(d->lua, 6))
		luaL_error(d->lua,
			   "Found too many nested data structures (%d) at "
			   "character %d",
			   depth, (int)(d->at - d->text));
	lua_newtable(d->lua);
	if (d->token == '{')
		take_object(d, depth);
	else
		take_array(d, depth);
}

void cjson_decode(lua_State *lua, const struct cjson_settings *settings)
{
	size_t len;
	const char *text = luaL_checklstring(lua, lua_gettop(lua), &len);
	struct decoder d = {lua, settings, .text = text, .at = text};

	if (len >= 2 && (text[0] == '\0' || text[1] == '\0'))
		luaL_error(lua,
			   "JSON parser does not support UTF-16 or UTF-32");
	next_token(&d);
	take_value(&d, 0);
	if (next_token(&d) != '\0')
		refuse(&d, "the end");
}
