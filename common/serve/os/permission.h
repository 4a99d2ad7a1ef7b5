/*
 * permission.h - whether another account may access a file, by its mode and its
 * access control list. acl(5) has the algorithm.
 */
#ifndef SERVE_PERMISSION_H
#define SERVE_PERMISSION_H

#include <stdint.h>
#include <sys/types.h>

/* An unknown account. It has only the permissions that all accounts have. */
constexpr uid_t NO_ACCOUNT = (uid_t)-1;

/* The kernel reports all IDs that a user namespace does not map as these two.
 * They are NO_ACCOUNT if it maps every ID. */
struct unmapped_ids {
	uid_t uid;
	gid_t gid;
};

struct unmapped_ids unmapped_ids_read(void);

/* In the order of what they allow. */
enum permission : uint8_t {
	PERMISSION_DENIED,
	/* Only through a group that the user database does not give the
	 * account. Its process may have that group all the same. */
	PERMISSION_UNKNOWN,
	PERMISSION_GRANTED,
};

/* `wanted` has the mode bits for others. */
enum permission permission_of(uid_t uid, const char *path, mode_t wanted,
			      struct unmapped_ids unmapped);

#endif
