/*
 * group_key.c - see group_key.h.
 *
 * In a tuple, each 0 of a key is written as 0 1, and each key ends with 0 0.
 */
#include "search/filter/group_key.h"

#include "search/text/rules.h"

#include <assert.h>

/* Groups of one document, by several members that are arrays. */
#define COMBINATIONS_MAX 100000U

static const struct slice key_end = {"\0\0", 2};

void group_keys_release(struct group_keys *k)
{
	for (size_t i = 0; i < WHERE_ORDER_MAX; i++)
		buf_release(&k->values[i]);
	buf_release(&k->tuple);
	buf_release(&k->room);
}

struct slice whole_number(struct slice key)
{
	struct slice text = scalar_spelling(key);

	while (text.len != 0 && text.data[text.len - 1] == '0')
		text.len--;
	return text.len != 0 && text.data[text.len - 1] == '.' &&
			       scalar_is_number(key)
		       ? scalar_value(key)
		       : key;
}

#define DATE_KEY_MAX sizeof("?2026-03-01")

/* A time belongs to the day that it is written with. */
static int cut_date(const struct group_keys *k, struct slice *key,
		    char room[DATE_KEY_MAX])
{
	static const size_t lengths[] = {
		[WHERE_YEAR] = 4, [WHERE_MONTH] = 7, [WHERE_DAY] = 10};
	const struct where_item *item = &k->by->items[k->member];
	struct slice text = scalar_spelling(*key);
	size_t len = lengths[item->function];
	char shown[3][KEY_TEXT_MAX];

	if (text.len < len ||
	    (*key->data != SCALAR_TIME &&
	     rule_find(USE_DATE_PART, traits_kind(*key))->treatment ==
		     TREAT_AS_MISTAKE))
		return err_set(KV_EDATA,
			       "cannot take the %s of '%s': '%s' has %s there, "
			       "which is not an ISO 8601 date; " MEMBER_REMEDY,
			       where_function_name(item->function),
			       key_text(item->path.text, shown[0]),
			       key_text(hit_key(k->scope, k->hit), shown[1]),
			       key_text(k->scope->json->text, shown[2]));
	room[0] = SCALAR_STRING;
	for (size_t i = 0; i < len; i++)
		room[1 + i] = (char)(text.data[i] == '/' ? '-' : text.data[i]);
	*key = slice_of(room, 1 + len);
	return 0;
}

struct slice group_blank_key(void)
{
	static const char empty = SCALAR_BLANK;

	return slice_of(&empty, 1);
}

bool group_is_blank(const struct group_keys *k, struct slice key)
{
	return k->by->n == 1 ? slice_eq(key, group_blank_key())
			     : key.len == k->by->n * key_end.len;
}

bool group_lacks_value(struct slice key, enum where_function function)
{
	return (*key.data == SCALAR_NULL || *key.data == SCALAR_BLANK) &&
	       rule_find(function == WHERE_PLAIN ? USE_GROUP : USE_DATE_PART,
			 traits_kind(key))
			       ->treatment == TREAT_AS_MISSING;
}

struct key_visit {
	struct group_keys *keys;
	member_key_fn *fn;
	void *arg;
	bool has_value;
};

static int take_blank(const struct key_visit *v)
{
	return v->fn(v->arg,
		     v->keys->by->n == 1 ? group_blank_key() : slice_str(""));
}

static int take_value(void *arg, struct slice key)
{
	struct key_visit *v = arg;
	struct group_keys *k = v->keys;
	const enum where_function function = k->by->items[k->member].function;
	char room[DATE_KEY_MAX];
	int r = 0;

	k->seen |= 1U << k->member;
	v->has_value = true;
	if (group_lacks_value(key, function))
		return take_blank(v);
	if (function != WHERE_PLAIN)
		r = cut_date(k, &key, room);
	else if (k->joins >> k->member & 1)
		key = whole_number(key);
	return r != 0 ? r : v->fn(v->arg, key);
}

static int visit_member(struct group_keys *k, size_t i, member_key_fn *fn,
			void *arg)
{
	struct key_visit v = {k, fn, .arg = arg};
	int r;

	k->member = i;
	r = member_visit(k->scope->json, k->paths[i], &k->room, take_value, &v);
	return r == 0 && !v.has_value && json_values_are_object(k->scope->json)
		       ? take_blank(&v)
		       : r;
}

struct value_list {
	struct buf *out;
	uint64_t n;
};

static int append_value(void *arg, struct slice key)
{
	struct value_list *list = arg;
	char *begin = buf_reserve(list->out, 2 * key.len + key_end.len),
	     *to = begin;

	if (to == NULL)
		return no_memory();
	for (size_t i = 0; i < key.len; i++)
		if ((*to++ = key.data[i]) == '\0')
			*to++ = 1;
	buf_advance(list->out, (size_t)(to - begin));
	buf_append_slice(list->out, key_end);
	list->n++;
	return 0;
}

/* The first key of a tuple, as it is written there. */
static struct slice first_of(struct slice tuple)
{
	size_t n = 0;

	while (tuple.data[n] != '\0' || tuple.data[n + 1] != '\0')
		n++;
	assert(n + key_end.len <= tuple.len);
	return slice_of(tuple.data, n + key_end.len);
}

/* Counts through the values as an odometer does. */
static int visit_tuples(struct group_keys *k, member_key_fn *fn, void *arg)
{
	size_t at[WHERE_ORDER_MAX], n = k->by->n;
	bool carries = false;
	int r = 0;

	memset(at, 0, n * sizeof(*at));
	while (r == 0 && !carries) {
		k->tuple.len = 0;
		carries = true;
		for (size_t i = 0; i < n; i++) {
			struct slice value = first_of(
				slice_from(buf_slice(&k->values[i]), at[i]));

			buf_append_slice(&k->tuple, value);
			at[i] += carries ? value.len : 0;
			carries = at[i] == k->values[i].len;
			at[i] = carries ? 0 : at[i];
		}
		r = buf_failed(&k->tuple) ? no_memory()
					  : fn(arg, buf_slice(&k->tuple));
	}
	return r;
}

int group_keys_visit(struct group_keys *k, uint64_t hit, member_key_fn *fn,
		     void *arg)
{
	uint64_t combinations = 1, values = 0;
	char shown[KEY_TEXT_MAX];
	int r = 0;

	k->hit = hit;
	if (k->by->n == 1)
		return visit_member(k, 0, fn, arg);
	for (size_t i = 0; r == 0 && i < k->by->n; i++) {
		struct value_list list = {.out = &k->values[i]};

		list.out->len = 0;
		r = visit_member(k, i, append_value, &list);
		values += list.n;
		if (r == 0 && list.n == 0)
			r = append_value(&list, slice_str(""));
		combinations *= list.n;
		if (combinations > COMBINATIONS_MAX)
			return err_set(KV_ETOOBIG,
				       "cannot count '%s': its arrays make "
				       "more than %u groups",
				       key_text(hit_key(k->scope, hit), shown),
				       COMBINATIONS_MAX);
	}
	return r != 0 || values == 0 ? r : visit_tuples(k, fn, arg);
}

struct slice group_keys_take(struct group_keys *k, struct slice *key)
{
	struct slice first;

	if (k->by->n == 1)
		return *key;
	first = first_of(*key);
	*key = slice_from(*key, first.len);
	k->room.len = 0;
	for (size_t i = 0; i < first.len - key_end.len;
	     i += first.data[i] == '\0' ? 2 : 1)
		buf_append_char(&k->room, first.data[i]);
	return buf_slice(&k->room);
}
