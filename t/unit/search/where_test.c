/*
 * where_test.c - conditions on JSON members, sorting and counting by them.
 * where_sqlite_test.c has random cases.
 */
#include "search_store.h"

#include "search/text/scalar.h"
#include "txn/rights.h"

#include <stdcountof.h>

/* `second` may be NULL. */
static const char *where(const char *first, const char *second)
{
	struct slice list[] = {slice_str(first),
			       slice_str(second ? second : "")};
	struct search_query q = {
		.where = list, .nwhere = second ? 2 : 1, .limit = 99};

	return found_by(&q);
}

static void numbers_compare_exactly(void)
{
	static const char *const ascending[] = {"-1e400",
						"-9223372036854775809",
						"-9223372036854775808",
						"-100",
						"-10.5",
						"-10",
						"-1.01",
						"-1",
						"-0.001",
						"-1e-400",
						"0",
						"1e-400",
						"2.5e-30",
						"0.000001",
						"0.1",
						"0.10000000000000001",
						"1",
						"1.001",
						"9.99",
						"10",
						"9007199254740992",
						"9007199254740993",
						"18446744073709551615",
						"1e30",
						"1.5e126",
						"1e400"};
	struct buf last = {0};

	for (size_t i = 0; i < countof(ascending); i++) {
		struct buf key = {0}, text = {0};

		CHECK(scalar_of_number(&key, slice_str(ascending[i])));
		CHECK(slice_cmp(buf_slice(&last), buf_slice(&key)) < 0);
		CHECK(scalar_write(&text, buf_slice(&key)));
		CHECK(slice_eq(buf_slice(&text), slice_str(ascending[i])));
		buf_release(&text);
		buf_release(&last);
		last = key;
	}
	buf_release(&last);
}

static void types_and_missing_members(void)
{
	static const struct {
		const char *condition, *found;
	} cases[] = {
		{"a=100", "array e text"},
		{"a == 100.0", "array e text"},
		{"a=\"100\"", "array e text"},
		{"a='100.0'", "error"},
		{"a>99", "array e text"},
		{"a<=-0", "error"},
		{"a>=.5", "array e text"},
		{"a>\"0\"", "array e text"},
		{"a=", "empty1"},
		{"a=true", "true"},
		{"a=null", "null"},
		{"a=\"x\\u0041\"", "array"},
		{"a=xa", ""},
		{"a=0100", "error"},
		{"a=/?q=1", ""},
		{"a!=100", "array empty0 empty1 null true zero"},
		{"a", "array e empty0 list null object text true zero"},
		{"!a", "empty1 other plain"},
		{"a.b=1", "object"},
		{"\"x=y\".z", "other"},
		{"'x=y'.\"\\u007a\" = 2", "other"},
		{"a.'b'>0", "object"},
		{"a.'b", "error"},
		{"a.'b c[0],'", ""},
		{"a.'b' is null", "error"},
		{"'a'.b[0]", "error"},
		{"\"x=y.z\"=2", "other"},
		{"first name=Ann", "other"},
	};

	begin();
	set("array", "{\"a\":[7,[100],\"xA\"]}");
	set("e", "\xef\xbb\xbf {\"\\u0061\" : 1E2}");
	set("empty0", "{\"a\":\"?\"}");
	set("empty1", "{\"a\":\"\"}");
	set("list", "{\"a\":[]}");
	set("null", "{\"a\":null}");
	set("object", "[{\"a\":{\"b\":1}}]");
	set("other", "{\"x=y\":[{\"z\":2}],\"first name\":\"Ann\",\"A\":100}");
	set("plain", "a 100");
	set("text", "{\"a\":\"100\"}");
	set("true", "{\"a\":true}");
	set("zero", "{\"a\":0}");
	for (size_t i = 0; i < countof(cases); i++) {
		const char *found = where(cases[i].condition, NULL);

		CHECK_STR(strncmp(found, "error", 5) == 0 ? "error" : found,
			  cases[i].found);
	}
	CHECK_STR(where("a>50", "a<50"), "array"); /* each by another element */
	end();
}

static void mistakes_are_refused(void)
{
	static const char *const wrong[] = {
		"",	  "=1",	   "!",		  "!a=1",  "a!1",
		"a=>1",	  "a<>1",  "a=~x",	  "a~",	   "a>",
		".a=1",	  "$.a=1", "a[0]=1",	  "a=\"x", "a=\"x\\\"",
		"a='x'y", "1<a<9", "a=1 AND b>2", "a,b",   "+a"};

	begin();
	for (size_t i = 0; i < countof(wrong); i++)
		CHECK(strstr(where(wrong[i], NULL), "invalid condition") !=
		      NULL);
	set("k", "{\"b\":1}");
	CHECK(strstr(where("a is null", NULL), "a condition is PATH") != NULL);
	end();
}

static void only_a_filtered_store_pays_for_values(void)
{
	struct search_stats before, after;
	char key[16], value[64];

	begin();
	for (int i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "%d", i);
		snprintf(value, sizeof(value), "{\"n\":%d,\"w\":\"x%d\"}", i,
			 i);
		set(key, value);
	}
	CHECK_STR(find("x7"), "7");
	search_stats(engine, &before);
	CHECK_STR(where("n=7", NULL), "7");
	search_stats(engine, &after);
	CHECK_INT(after.words, before.words);
	CHECK_STR(where("n=7", NULL), "7");
	search_stats(engine, &after);
	CHECK(after.words > before.words + 2000 &&
	      after.words < before.words + 4000);

	/* The next process adds only what is new to each index. */
	CHECK_INT(store_close(s), 0);
	search_free(engine);
	CHECK_INT(search_new(&engine, &(struct search_options){0}), 0);
	open_store();
	set("new", "{\"n\":7,\"w\":\"y\"}");
	CHECK_STR(find("y"), "new");
	search_stats(engine, &before);
	CHECK_STR(where("n=7", NULL), "7 new");
	search_stats(engine, &after);
	CHECK(after.read == 2 * before.read && after.read < 1000);
	end();
}

static void words_after_a_filter_share_their_index_with_the_members(void)
{
	struct search_stats before, after;

	begin();
	set("a", "{\"n\":7,\"w\":\"x\"}");
	CHECK_STR(where("n=7", NULL), "a");
	CHECK_STR(find("x"), "a");
	search_stats(engine, &before);
	for (int i = 0; i < 2; i++)
		CHECK_STR(where("w=x", NULL), "a");
	search_stats(engine, &after);
	CHECK_INT(after.read, before.read);
	end();
}

static void a_repeated_filter_indexes_only_its_member(void)
{
	struct search_stats stats;
	char key[16], value[64];

	begin();
	for (int i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "%d", i);
		snprintf(value, sizeof(value), "{\"n\":%d,\"w\":\"x%d\"}",
			 i % 10, i);
		set(key, value);
	}
	for (int i = 0; i < 2; i++) {
		CHECK_STR(where("n=70", NULL), "");
		search_stats(engine, &stats);
		CHECK_INT(stats.words, 13 * i);
	}
	for (int i = 0; i < 2; i++)
		CHECK_STR(where("w=x7", "n=7"), "7");
	search_stats(engine, &stats);
	CHECK_INT(stats.words, 13 + 2002);
	CHECK_STR(find("x7"), "7");
	CHECK_STR(where("w=x7", NULL), "7");
	end();
}

static void expired_and_overwritten_values_do_not_count(void)
{
	struct search_query q = {.count_by = slice_str("n"), .limit = 9};
	struct change c = {.key = slice_str("brief"),
			   .value = slice_str("{\"n\":3}")};

	begin();
	c.expires_ms = now + 1;
	CHECK_INT(execute(&(struct request){
				  .op = OP_SET, .changes = &c, .nchanges = 1})
			  .code,
		  0);
	set("k", "{\"n\":1}");
	CHECK_STR(found_by(&q), "1 3");
	set("k", "{\"n\":[2,2.0]}");
	now += 2;
	CHECK_STR(found_by(&q), "2");
	CHECK_STR(where("n>0", NULL), "k");
	end();
}

/* The best of all are never among those that pass. */
static void every_ranking_finds_the_best_that_pass(void)
{
	struct slice condition = slice_str("n>=2");
	struct search_query q = {.text = slice_str("apple"),
				 .where = &condition,
				 .nwhere = 1,
				 .limit = 1};

	for (unsigned dims = 0; dims <= 64; dims += 64) {
		begin_with(&(struct search_options){.dims = dims});
		for (int i = 0; i < 300; i++) {
			char key[16];

			snprintf(key, sizeof(key), "k%d", i);
			set(key, i < 20 ? "{\"n\":1,\"t\":\"apple apple\"}"
					: "{\"n\":1,\"t\":\"pear and plum\"}");
		}
		set("best", "{\"n\":2,\"t\":\"apple apple pear\"}");
		set("worse",
		    "{\"n\":3,\"t\":\"apple apple and pear and plum\"}");
		for (q.kind = SEARCH_WORDS; q.kind <= SEARCH_BOTH; q.kind++) {
			q.offset = 0;
			CHECK_STR(found_by(&q), "best");
			q.offset = 1;
			CHECK_STR(found_by(&q), "worse");
		}
		end();
	}
}

static void quotes_belong_to_a_name_that_has_them(void)
{
	struct search_query q = {.count_by = slice_str("a.'b.c'"), .limit = 9};
	struct search_query words = {
		.text = slice_str("1 OR 2"), .field = q.count_by, .limit = 9};

	begin();
	set("plain", "{\"a\":{\"b.c\":1}}");
	set("quotes", "{\"a\":{\"'b.c'\":2}}");
	CHECK_STR(where("a.'b.c'", NULL), "quotes");
	CHECK_STR(found_by(&q), "2 "); /* the other value has no such member */
	q.prefix = slice_str("p");
	CHECK_STR(found_by(&q), "1");
	CHECK_STR(found_by(&words), "quotes");
	set("quotes", "{}");
	CHECK_STR(found_by(&words), "plain");
	CHECK_STR(where("a.'b.c'", NULL), "plain");
	end();
}

static void sums_are_exact(void)
{
	static const char *const cases[][2] = {
		{"", "0 0 0"},
		{"0.1,0.2", "0.3 2 0"},
		{"5,5,[5]", "15 3 0"},
		{"-0,1.50,-15e-1", "0 3 0"},
		{"999999.999999,1e-6", "1000000 2 0"},
		{"-1e12,0.01", "-999999999999.99 2 0"},
		{"18446744073709551615,1", "18446744073709551616 2 0"},
		{"9e1199,1e-1200,-9e1199", "1e-1200 3 0"},
		{"-9e1199,-9e1199", "-1.8e1200 2 0"},
		{"1,\"2.50\",null,\"\",NaN,\"n/a\"", "3.5 2 4"},
		{"1e1200", NULL},
		{"1.1e-1200", NULL},
		{"1e99999999999999999999", NULL},
	};
	struct search_query q = {.sum = slice_str("n"), .limit = 1};
	struct search_result r;
	char text[80];

	begin();
	set("plain", "n 1");
	for (size_t i = 0; i < countof(cases); i++) {
		struct kv_sum sum;

		snprintf(text, sizeof(text), "{\"n\":[%s]}", cases[i][0]);
		set("k", text);
		CHECK_INT(ask(&q, &r).code, cases[i][1] ? 0 : KV_ETOOBIG);
		if (cases[i][1] == NULL)
			continue;
		CHECK(r.hits != NULL);
		sum = search_hit_sum(r.hits);
		snprintf(text, sizeof(text), "%.*s %d %d", (int)sum.sum_len,
			 sum.sum, (int)sum.summed, (int)sum.skipped);
		CHECK_STR(text, cases[i][1]);
	}
	end();
}

static void a_sum_has_only_readable_values(void)
{
	struct search_query q = {.sum = slice_str("a.'n'"), .limit = 1};
	struct request req = {.op = OP_SEARCH_FULL_TEXT, .search = &q};
	struct rights *rights;
	struct reply reply;

	begin();
	set("open", "{\"a\":{\"n\":1}}");
	set("secret", "{\"a\":{\"n\":2,\"'n'\":4}}");
	CHECK_INT(rights_new(&rights, slice_str("ann r:open")), 0);
	req.rights = rights;
	reply = execute(&req);
	CHECK_INT(reply.code, 0);
	CHECK_INT(reply.count, 1);
	CHECK(slice_eq(reply.hits->text->value, slice_str("1")));
	rights_free(rights);
	end();
}

TEST_MAIN(T(a_sum_has_only_readable_values),
	  T(quotes_belong_to_a_name_that_has_them), T(sums_are_exact),
	  T(numbers_compare_exactly), T(types_and_missing_members),
	  T(mistakes_are_refused), T(only_a_filtered_store_pays_for_values),
	  T(words_after_a_filter_share_their_index_with_the_members),
	  T(a_repeated_filter_indexes_only_its_member),
	  T(expired_and_overwritten_values_do_not_count),
	  T(every_ranking_finds_the_best_that_pass))
