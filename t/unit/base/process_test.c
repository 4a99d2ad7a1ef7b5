/*
 * process_test.c - the neighbours in a pipeline that a shell is starting.
 */
#include "base/process.h"
#include "test.h"

#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define PENDING 2

/* Like bash, it lets its first stage sleep while it goes on working. */
static void be_a_busy_shell(_Atomic int *found)
{
	pid_t first;

	setpgid(0, 0);
	first = fork();
	if (first == 0)
		_exit(pause());
	if (fork() == 0) {
		*found = process_find_neighbour("!(cat)");
		_exit(0);
	}
	while (*found == PENDING)
		continue;
	_exit(first > 0 ? kill(first, SIGKILL) : 1);
}

static void a_stage_has_no_name_yet_while_its_shell_is_busy(void)
{
	_Atomic int *found = mmap(NULL, sizeof(*found), PROT_READ | PROT_WRITE,
				  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t shell;
	int status;

	CHECK(found != MAP_FAILED);
	*found = PENDING;
	shell = fork();
	if (shell == 0)
		be_a_busy_shell(found);
	CHECK_INT(waitpid(shell, &status, 0), shell);
	CHECK_INT(status, 0);
	CHECK_INT(*found, -1);
	munmap(found, sizeof(*found));
}

TEST_MAIN(T(a_stage_has_no_name_yet_while_its_shell_is_busy))
