# names.bash - a mock resolver, and addresses that never answer.
#
#	mock_resolver                  from now on names come from "resolves" alone
#	resolves db 127.0.0.2 ::1      its addresses, in this order
#	resolves db AGAIN              a temporary failure
#	resolves db HANG               the resolver does not answer until it changes
#
# Other names do not exist. The file "lookups" has a line for each lookup.
# shellcheck disable=SC2154 # helper.bash sets them

build_resolver() {
	${CC:-gcc} -shared -fPIC -x c -o "$1" - <<-'EOT'
		#define _GNU_SOURCE
		#include <dlfcn.h>
		#include <netdb.h>
		#include <stdio.h>
		#include <stdlib.h>
		#include <string.h>
		#include <unistd.h>

		static void read_answer(const char *name, char *line, int size)
		{
			char path[4096];
			FILE *f;

			snprintf(path, sizeof(path), "%s/names/%s",
				 getenv("BATS_TEST_TMPDIR"), name);
			line[0] = '\0';
			if ((f = fopen(path, "re")) != NULL) {
				fgets(line, size, f);
				fclose(f);
			}
		}

		int getaddrinfo(const char *name, const char *port,
				const struct addrinfo *hints, struct addrinfo **out)
		{
			typeof(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
			struct addrinfo numeric = {.ai_socktype = SOCK_STREAM,
						   .ai_flags = AI_NUMERICHOST};
			char line[4096], *rest = line, *word;
			int e = EAI_NONAME;
			FILE *log;

			if (real(name, port, &numeric, out) == 0)
				return 0;
			snprintf(line, sizeof(line), "%s/lookups",
				 getenv("BATS_TEST_TMPDIR"));
			log = fopen(line, "ae");
			fprintf(log, "%s\n", name);
			fclose(log);
			while (read_answer(name, line, sizeof(line)),
			       strcmp(line, "HANG\n") == 0)
				usleep(20000);
			if (strcmp(line, "AGAIN\n") == 0)
				return EAI_AGAIN;
			while ((word = strsep(&rest, " \n")) != NULL)
				if (real(word, port, &numeric, out) == 0) {
					out = &(*out)->ai_next;
					e = 0;
				}
			return e;
		}
	EOT
}

mock_resolver() {
	local library=$BATS_FILE_TMPDIR/resolver.so

	[ -e "$library" ] || build_resolver "$library"
	mkdir names
	: >lookups
	export LD_PRELOAD=$library
	export ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0
}

resolves() {
	echo "${*:2}" >names/.new
	mv names/.new "names/$1"
}

# looked_up NAME N - true if it was looked up N times at least.
looked_up() {
	[ "$(grep -cx "$1" lookups)" -ge "$2" ]
}

# silent HOST PORT - drops connection attempts there, as a machine that is off
# does: the backlog of a listener is filled.
silent() {
	rm -f silent.ready
	mkfifo silent.ready
	setpriv --pdeathsig KILL /usr/bin/python3 -c '
import select, signal, socket, sys
address = (sys.argv[1], int(sys.argv[2]))
listener = socket.create_server(address, backlog=0)
filler = socket.create_connection(address)
select.select([listener], [], [])
print(flush=True)
signal.pause()' "$1" "$2" >silent.ready 3>&- &
	servers+=("$!")
	read -r -t 60 <silent.ready
}

need_ipv6() {
	grep -qs '^0\{31\}1 ' /proc/net/if_inet6 || skip 'no IPv6 loopback here'
}
