/*
 * rados_capabilities.c - what a front end supports. Built without Ceph, too.
 */
#include "coord/ceph/rados.h"

/* NOLINTBEGIN(bugprone-suspicious-missing-comma): long messages */
const struct capabilities rados_capabilities = {{
	[CAN_SHARE] = "shared locks are not supported in Ceph mode; use an "
		      "exclusive lock, or a Raft cluster",
	[CAN_SEARCH] = "this front end has no search index; start one with "
		       "--dir DIR and --search all, or --search PREFIX",
	[CAN_VECTOR] = "vectors are not supported in Ceph mode; use a solo "
		       "server or a Raft cluster (--mode raft)",
	[CAN_TYPES] =
		"Ceph mode supports only string values; use a solo server "
		"or a Raft cluster (--mode raft)",
	[CAN_NOTIFY] = REFUSE_NOTIFY,
	[CAN_PICK] = "random keys are not supported in Ceph mode; use a scan",
	[CAN_ADMINISTER] = REFUSE_ADMINISTER,
	[CAN_TRANSFER] = REFUSE_ADMINISTER,
	[CAN_INJECT] = REFUSE_INJECT,
	[CAN_USE_THREADS] = "--threads is not supported in Ceph mode; start "
			    "several front ends instead",
}};
/* NOLINTEND(bugprone-suspicious-missing-comma) */
