/*
 * permission.c - see permission.h.
 */
#include "serve/os/permission.h"

#include <acl/libacl.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/acl.h>
#include <sys/stat.h>

constexpr int GROUPS_MAX = 1024;
constexpr size_t PASSWD_BYTES = 4096;
/* The kernel's default, in case /proc is not mounted. */
constexpr uint32_t OVERFLOW_ID = 65534;

/* The sum of the last number on each line of the file; or `otherwise`. */
static uint64_t sum_last_column(const char *path, uint64_t otherwise)
{
	FILE *f = fopen(path, "re");
	uint64_t sum = 0;
	char line[64];

	if (f == nullptr)
		return otherwise;
	while (fgets(line, sizeof(line), f) != nullptr) {
		const char *space = strrchr(line, ' ');

		sum += strtoull(space != nullptr ? space : line, nullptr, 10);
	}
	(void)fclose(f);
	return sum;
}

/* A kernel without user namespaces has /proc/self, but no maps. */
static uint32_t find_unmapped(const char *map, const char *overflow)
{
	struct stat st;
	uint64_t mapped = sum_last_column(
		map, stat("/proc/self", &st) == 0 ? UINT32_MAX : 0);

	return mapped == UINT32_MAX
		       ? NO_ACCOUNT
		       : (uint32_t)sum_last_column(overflow, OVERFLOW_ID);
}

struct unmapped_ids unmapped_ids_read(void)
{
	return (struct unmapped_ids){
		find_unmapped("/proc/self/uid_map",
			      "/proc/sys/kernel/overflowuid"),
		find_unmapped("/proc/self/gid_map",
			      "/proc/sys/kernel/overflowgid"),
	};
}

static bool is_in_group(uid_t uid, gid_t gid)
{
	char text[PASSWD_BYTES];
	struct passwd entry, *found = nullptr;
	gid_t groups[GROUPS_MAX];
	int n = GROUPS_MAX;

	if (getpwuid_r(uid, &entry, text, sizeof(text), &found) != 0 ||
	    found == nullptr ||
	    getgrouplist(entry.pw_name, entry.pw_gid, groups, &n) < 0)
		return false;
	for (int i = 0; i < n; i++)
		if (groups[i] == gid)
			return true;
	return false;
}

struct acl_rule {
	acl_tag_t tag;
	uint32_t id; /* NO_ACCOUNT: it has none, or one that is not mapped */
	bool grants; /* all that is wanted */
};

static struct acl_rule read_rule(acl_entry_t entry, const struct stat *st,
				 mode_t wanted, struct unmapped_ids unmapped)
{
	struct acl_rule rule = {ACL_UNDEFINED_TAG, .id = NO_ACCOUNT};
	acl_permset_t set;
	uint32_t *named;

	if (acl_get_tag_type(entry, &rule.tag) != 0 ||
	    acl_get_permset(entry, &set) != 0)
		return rule;
	rule.grants =
		(!(wanted & S_IROTH) || acl_get_perm(set, ACL_READ) == 1) &&
		(!(wanted & S_IWOTH) || acl_get_perm(set, ACL_WRITE) == 1) &&
		(!(wanted & S_IXOTH) || acl_get_perm(set, ACL_EXECUTE) == 1);
	if (rule.tag == ACL_USER_OBJ && st->st_uid != unmapped.uid)
		rule.id = st->st_uid;
	if (rule.tag == ACL_GROUP_OBJ && st->st_gid != unmapped.gid)
		rule.id = st->st_gid;
	if ((rule.tag == ACL_USER || rule.tag == ACL_GROUP) &&
	    (named = acl_get_qualifier(entry)) != nullptr) {
		rule.id = *named;
		(void)acl_free(named);
	}
	return rule;
}

/* What the entries say about one account. */
struct acl_findings {
	bool is_owner, as_owner;
	bool is_named, as_named;
	bool is_member, as_member;
	bool by_any_group, by_mask, as_other;
	bool denies_some; /* a named user, or a group */
};

static void apply_rule(struct acl_findings *f, struct acl_rule rule, uid_t uid)
{
	const bool has_id = uid != NO_ACCOUNT && rule.id != NO_ACCOUNT;

	if (rule.tag == ACL_USER || rule.tag == ACL_GROUP ||
	    rule.tag == ACL_GROUP_OBJ)
		f->denies_some |= !rule.grants;
	switch (rule.tag) {
	case ACL_USER_OBJ:
		f->is_owner = has_id && rule.id == uid;
		f->as_owner = rule.grants;
		break;
	case ACL_USER:
		f->is_named |= has_id && rule.id == uid;
		f->as_named |= has_id && rule.id == uid && rule.grants;
		break;
	case ACL_GROUP_OBJ:
	case ACL_GROUP:
		f->by_any_group |= rule.grants;
		if (has_id && is_in_group(uid, rule.id)) {
			f->is_member = true;
			f->as_member |= rule.grants;
		}
		break;
	case ACL_MASK:
		f->by_mask = rule.grants;
		break;
	case ACL_OTHER:
		f->as_other = rule.grants;
		break;
	default:
		break;
	}
}

static enum permission decide(const struct acl_findings *f)
{
	if (f->is_owner || f->is_named)
		return (f->is_owner ? f->as_owner : f->as_named && f->by_mask)
			       ? PERMISSION_GRANTED
			       : PERMISSION_DENIED;
	if (f->is_member ? f->as_member && f->by_mask : f->as_other)
		return PERMISSION_GRANTED;
	return f->by_any_group && f->by_mask ? PERMISSION_UNKNOWN
					     : PERMISSION_DENIED;
}

enum permission permission_of(uid_t uid, const char *path, mode_t wanted,
			      struct unmapped_ids unmapped)
{
	struct acl_findings findings = {.by_mask = true};
	acl_entry_t entry;
	struct stat st;
	bool is_extended;
	acl_t acl;

	if (stat(path, &st) != 0)
		return PERMISSION_DENIED;
	is_extended = acl_extended_file(path) == 1;
	/* A look at the user database may have to ask another machine. */
	if (!is_extended && st.st_uid != uid &&
	    (st.st_mode >> 3 & st.st_mode & wanted) == wanted)
		return PERMISSION_GRANTED;
	acl = is_extended ? acl_get_file(path, ACL_TYPE_ACCESS)
			  : acl_from_mode(st.st_mode);
	if (acl == nullptr)
		return PERMISSION_DENIED;
	for (int which = ACL_FIRST_ENTRY;
	     acl_get_entry(acl, which, &entry) == 1; which = ACL_NEXT_ENTRY)
		apply_rule(&findings, read_rule(entry, &st, wanted, unmapped),
			   uid);
	(void)acl_free(acl);
	/* It may be the one account that is shut out. */
	if (uid == NO_ACCOUNT && (findings.denies_some || !findings.by_mask))
		return PERMISSION_DENIED;
	return decide(&findings);
}
