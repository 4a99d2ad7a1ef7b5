/*
 * role.c - see role.h.
 */
#include "store/role.h"

#include <assert.h>
#include <stdcountof.h>

#define NO UPKEEP_NONE
#define PLACE UPKEEP_IN_PLACE
#define BACK UPKEEP_BACKGROUND

/* clang-format off */
static const struct duties table[] = {
/*	 writes program lazy expiry history index spares compacts */
[STORE_SERVER] =
	{1,     0,      0,   BACK,  1,      1,    1,     BACK},
[STORE_DEMAND_SERVER] =
	{1,     0,      1,   BACK,  1,      1,    1,     BACK},
[STORE_WRITER] =
	{1,     1,      1,   PLACE, 0,      1,    1,     PLACE},
[STORE_READER] =
	{0,     1,      1,   NO,    0,      1,    0,     NO},
[STORE_INSPECTOR] =
	{0,     0,      0,   NO,    0,      0,    0,     NO},
};
/* clang-format on */

const struct duties *role_duties(enum store_role role)
{
	assert(role < countof(table));
	return &table[role];
}
