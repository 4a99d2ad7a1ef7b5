/*
 * subkeys.c - see subkeys.h.
 */
#include "txn/subkeys.h"

bool txn_subkey_get(struct txn *t, struct slice key, struct slice *value)
{
	struct txn_access before = txn_unrestrict(t, true);
	struct item item;
	bool found = t->failed == 0 && txn_get(t, key, &item);

	txn_restrict(t, before);
	if (found)
		*value = item.value;
	return found;
}

bool txn_subkey_exists(struct txn *t, struct slice key)
{
	struct slice value;

	return txn_subkey_get(t, key, &value);
}

static void change(struct txn *t, const struct change *c)
{
	if (t->failed == 0)
		t->failed = write_set_put(&t->writes, c);
}

void txn_subkey_set(struct txn *t, struct slice key, struct slice value)
{
	change(t, &(struct change){
			  .key = key, .value = value, .kind = CHANGE_SET});
}

void txn_subkey_delete(struct txn *t, struct slice key)
{
	change(t, &(struct change){.key = key, .kind = CHANGE_DELETE});
}

void txn_subkey_scan(struct txn *t, const struct range *range,
		     struct slice after, txn_scan_fn *fn, void *arg)
{
	struct txn_access before = txn_unrestrict(t, true);
	int r = t->failed == 0 ? txn_scan(t, range, after, fn, arg) : 0;

	txn_restrict(t, before);
	if (t->failed == 0)
		t->failed = r;
}

uint64_t txn_subkey_count(struct txn *t, const struct range *range)
{
	struct txn_access before = txn_unrestrict(t, true);
	uint64_t n = t->failed == 0 ? txn_count(t, range) : 0;

	txn_restrict(t, before);
	return n;
}

struct nth {
	struct txn *t;
	uint64_t left;
	struct slice key;
};

static bool take_nth(void *arg, struct slice key)
{
	struct nth *nth = arg;

	if (nth->left-- != 0)
		return true;
	nth->key = txn_copy(nth->t, key);
	return false;
}

bool txn_subkey_nth(struct txn *t, const struct range *range, uint64_t n,
		    struct slice *key)
{
	struct range forwards = *range;
	struct nth nth = {.t = t, .left = n};

	forwards.reverse = false;
	txn_subkey_scan(t, &forwards, slice_of(NULL, 0), take_nth, &nth);
	*key = nth.key;
	return key->len != 0;
}
