/*
 * clone_test.c - a cloned request shares no memory with the original.
 */
#include "test.h"

#include "txn/txn.h"

static void a_clone_survives_its_source(void)
{
	char raw[] = "key=value", other[] = "elsewhere";
	struct slice key = slice_of(other, 4);
	struct change change = {.key = slice_of(raw, 3),
				.value = slice_of(raw + 4, 5)};
	struct request req =
			       {
				       .op = OP_BULK_SET,
				       .source.raw = slice_str(raw),
				       .keys = &key,
				       .nkeys = 1,
				       .changes = &change,
				       .nchanges = 1,
				       .range.prefix = slice_of(other + 4, 5),
				       .lock = slice_str(other),
			       },
		       *clone;
	struct rights *rights;
	size_t size;

	CHECK_INT(rights_new(&rights, slice_str("ada rw:k")), 0);
	req.rights = rights;
	clone = request_clone(&req, &size);
	memset(raw, 0, sizeof(raw));
	memset(other, 0, sizeof(other));
	change = (struct change){0};
	rights_free(rights);
	CHECK(clone != NULL);
	CHECK_SLICE(clone->source.raw, "key=value");
	CHECK_SLICE(clone->changes[0].key, "key");
	CHECK_SLICE(clone->changes[0].value, "value");
	CHECK(clone->changes[0].key.data == clone->source.raw.data);
	CHECK_SLICE(clone->keys[0], "else");
	CHECK_SLICE(clone->range.prefix, "where");
	CHECK_SLICE(clone->lock, "elsewhere");
	CHECK(clone->range.from.data == NULL);
	CHECK(rights_allow(clone->rights, RIGHT_WRITE, slice_str("key")));
	CHECK(!rights_allow(clone->rights, RIGHT_WRITE, slice_str("x")));
	request_free(clone);
}

static void a_search_takes_its_query_along(void)
{
	char text[] = "words";
	struct search_query query = {.text = slice_str(text), .limit = 7};
	struct request req = {.op = OP_SEARCH_FULL_TEXT, .search = &query};
	size_t size;
	struct request *clone = request_clone(&req, &size);

	text[0] = '\0';
	query.limit = 0;
	CHECK(clone != NULL);
	CHECK_SLICE(clone->search->text, "words");
	CHECK_INT(clone->search->limit, 7);
	request_free(clone);
}

static int freed;

static void note_free(struct request_owner *owner)
{
	(void)owner;
	freed++;
}

static void owned_memory_is_shared_until_the_last_user_ends(void)
{
	struct request_owner owner = {1, note_free, .request_size = 1234};
	struct change change = {.key = slice_str("k")};
	struct request req = {.op = OP_SET,
			      .source.owner = &owner,
			      .changes = &change,
			      .nchanges = 1};
	size_t size;
	struct request *clone = request_clone(&req, &size);

	CHECK(clone != NULL && clone->changes == &change);
	CHECK_INT(size, 1234);
	request_owner_drop(&owner);
	CHECK_INT(freed, 0);
	request_free(clone);
	CHECK_INT(freed, 1);
}

TEST_MAIN(T(a_clone_survives_its_source), T(a_search_takes_its_query_along),
	  T(owned_memory_is_shared_until_the_last_user_ends))
