/*
 * kv-edit_members.h - --set and --unset: changes members of JSON text, and
 * keeps all its other bytes. Functions return 0 or KV_E... with err_text().
 */
#ifndef CMD_KV_EDIT_MEMBERS_H
#define CMD_KV_EDIT_MEMBERS_H

#include "base/buf.h"

/* Starts as zeros. */
struct member_edits {
	struct member_edit *list;
	size_t n;
	struct buf room;
};

/* The argument of that option, which must outlive the edits. */
int member_edits_add(struct member_edits *edits, const char *arg, bool sets);
void member_edits_release(struct member_edits *edits);

/* Applies them in their order. KV_EDATA: the value is no JSON object or array,
 * or has something else on the way to a member that is to be set. */
int member_edits_apply(struct member_edits *edits, struct slice value,
		       struct buf *result);

/* After all values. KV_EDATA: none had a name that one had in another case. */
int member_edits_check(const struct member_edits *edits);

#endif
