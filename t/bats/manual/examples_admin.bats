# examples_admin.bats - the examples of the README and the operator's pages run
# as shown.
# shellcheck disable=SC2154 # helper.bash and bats set variables
# cpu_budget=20

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# Ends the background servers that a test leaves behind.
clean_up() {
	local file

	touch "$BATS_TEST_TMPDIR/enough"
	while read -r file; do
		kill_own "$(cat "$file")" || true
	done < <(find "$BATS_TEST_TMPDIR" -name kv-serve.pid)
}

unescape() {
	sed "s/\\\\(aq/'/g; s/\\\\&//g; s/\\\\e/\\\\/g"
}

# run_script - runs standard input, which must not be empty and must succeed.
run_script() {
	cat >"$BATS_TEST_TMPDIR/script"
	[ -s "$BATS_TEST_TMPDIR/script" ]
	run bash -euo pipefail "$BATS_TEST_TMPDIR/script" 3>&-
	assert_success
}

# await_exit DIR - the server is not our child; its lock shows when it is gone.
await_exit() {
	flock -w 60 "$1/lock" true
}

# readme FROM TO - the displayed lines between two headings of the README.
readme() {
	sed -n "/^$1/,/^$2/s/^    //p" "$source_dir/README"
}

# What follows a prompt, with its continuation lines.
typed() {
	sed -n 's/^\$ //p; t; /^ /p'
}

# enter_tree - a stand-in for the source tree, in which git ignores build/.
enter_tree() {
	mkdir -p tree/build
	cd tree || exit
}

assert_tree_is_clean() {
	assert_equal "$(ls -A)" build
}

@test "the examples of the README print what it says" {
	{ readme '    \$ export PATH' 'The same'; readme Keys Clusters; } >tour
	typed <tour >commands
	[ "$(wc -l <commands)" -gt 10 ]
	grep -v -e '^[$ ]' -e '^kv-serve: ' tour >promised
	enter_tree
	# On a terminal, where a value is followed by a newline.
	run -0 script -qec 'stty -opost; bash -uo pipefail ../commands' /dev/null 3>&-
	# A slow step draws a progress line, and erases it.
	sed 's/\r[^\r]*\x1b\[K//g; /^kv-serve: /d; s/left, in [0-9]*s$/left, in 0s/' <<<"$output" |
		diff ../promised -
	await_exit build/things
	assert_tree_is_clean
}

@test "the clusters of the README survive the loss of a node" {
	read -r port _ <<<"$("$tests/socket" free 3)"
	enter_tree
	run_script < <(readme Clusters 'Test it' | typed |
		sed "s/^kv-cluster start/& --port $port/")
	assert_line $'key1\tvalue1'
	assert_line $'key2\tvalue2'
	assert_line --partial value3
	assert_tree_is_clean
}

@test "the crash test and the benchmark of the README run" {
	enter_tree
	run_script < <(readme 'Test it' Limits | typed)
	assert_line --partial 'Result: PASS'
	assert_line --regexp '^run 1: .* 0 errors$'
	assert_tree_is_clean
}

# In the tests of kv-admin(7), machine N is the address $net.N and the directory
# of that name, which stands for its root.
net=${KV_TEST_NET:-127.0.0}

# example NAME - the block after the comment "example: NAME".
example() {
	awk -v name="$1" '/^\.\\" example: / { here = $3 == name }
		/^\.Ed/ { on = here = 0 } on { print }
		here && /^\.Bd -literal/ { on = 1 }' "$source_dir"/man/kv-{admin,troubleshooting,upgrade}.7 |
		unescape | sed "s/10\.0\.0\./$net./g; s/65432/$port/g"
}

# on N COMMANDS - runs them on machine N.
on() {
	[ -n "$2" ] || return
	# shellcheck disable=SC2029 # the commands are the argument
	ssh "root@$net.$1" "$2" 3>&-
}

# as_admin NAME - runs an example on the administration machine.
as_admin() {
	[ -n "$(example "$1")" ]
	run_script < <(example push && example "$1")
}

# Stand-ins for the commands that need root or another machine. systemctl takes
# its files and command line from the unit.
fake_system() {
	mkdir -p bin "$net".{1,2,3,4}/{etc/default,var/lib}
	sed 's|@PREFIX@/bin/||; s|@NAME@|kv-serve|; s|%S|/var/lib|' \
		"$source_dir/cmd/install/kv-serve.service.in" >bin/unit
	cat >bin/systemctl <<-'END'
		#!/bin/sh -ef
		rooted() { sed -E "s,/(etc|var)/,$ROOT&,g"; }
		setting() { sed -n "s/^$1=-\?//p" "${0%/*}/unit" | rooted; }
		for file in $(setting EnvironmentFile); do
			[ ! -e "$file" ] || eval "$(rooted <"$file")"
		done
		dir=$ROOT/var/lib/kv-serve
		[ "$1" != enable ] || exit 0
		[ "$1" != restart ] || [ ! -e "$dir" ] || kv-serve --stop -d "$dir"
		eval "export $(setting Environment)"
		[ "$1" = reload ] || eval "exec $(setting ExecStart) -b"
		reloads() { grep -cE '(ed|:) the cluster secret( is|$)' "$dir/kv-serve.log" || :; }
		before=$(reloads)
		kill -HUP "$(cat "$dir/kv-serve.pid")"
		until [ "$(reloads)" != "$before" ]; do sleep 0.01; done
	END
	cat >bin/ssh <<-'END'
		#!/bin/sh
		[ "$1" != -n ] || shift
		export ROOT="$PWD/${1#root@}"
		shift
		exec timeout 60 sh -ec "$(echo "$*" | sed -E "s,/(etc|var)/,$ROOT&,g")"
	END
	cat >bin/scp <<-'END'
		#!/bin/sh
		exec cp "$1" "$2" "$(echo "$3" | sed -E 's/^root@(\[(.*)\]|([^:[]*)):/\2\3/')"
	END
	chmod +x bin/*
	PATH=$PWD/bin:$PATH
}

# deploy MODE [SED-SCRIPT] - afterwards, the test is the administrator.
deploy() {
	port=$("$tests/socket" free 1)
	fake_system
	run_script < <(example deploy | sed "s/ init / init --mode $1 /; ${2-}")
	eval "$(cat prod/env)"
	eventually has_healthy "$(wc -l <prod/members)"
	as_admin connect
	assert_line blue
}

has_healthy() {
	kv-cluster status --json | jq -en --argjson n "$1" \
		'input | .quorum and ([.nodes[].state] == [range($n) | "ok"])' >/dev/null
}

store_of() { echo "$net.$1/var/lib/kv-serve"; }

# crash N - kills the node of machine N.
crash() {
	kill -KILL "$(cat "$(store_of "$1")/kv-serve.pid")"
	await_exit "$(store_of "$1")"
	rm "$(store_of "$1")/kv-serve.pid"
}

# destroy N... - these machines lose their disks.
destroy() {
	local n

	for n; do
		crash "$n"
		rm -r "$(store_of "$n")"
	done
}

@test "kv-admin(7): the deployment has metrics, runs scripts and reloads its users" {
	deploy raft
	as_admin metrics
	assert_line 'kv_quorum 1'
	KV_TOKEN_FILE=prod/monitor.token kv-cluster status
	KV_TOKEN_FILE=prod/monitor.token run -77 kv-get app:colour
	KV_TOKEN_FILE=prod/backup.token run -77 kv-del app:colour
	KV_TOKEN_FILE=prod/app.token run -77 kv-cluster repair n2
	run -0 redis-cli --cacert prod/ca.pem \
		-u "rediss://app:$(<prod/app.token)@$net.2:$port" \
		eval 'return redis.call("incrby", KEYS[1], 7)' 1 bull:jobs
	assert_line 7

	sed -i '/^app /d' prod/users
	as_admin users
	KV_TOKEN_FILE=prod/app.token run -77 kv-get app:colour
}

# bats test_tags=full
@test "kv-admin(7): push reaches the nodes after one that is down, and fails" {
	deploy raft
	crash 1
	eventually kv-set app:size 7
	sed -i '/^app /d' prod/users
	run -1 sh -c "$(example push && example users)"
	assert_line 'push failed on n1'
	KV_TOKEN_FILE=prod/app.token run -77 kv-get -a "tls:$net.3:$port" app:colour
	run -0 on 2 "unset KV_ADDR KV_CA KV_TOKEN_FILE; $(example status)"
	assert_line --partial '; quorum; 2 of 3 nodes up'
	run -1 on 2 'unset KV_ADDR; kv-cluster status'
	assert_output --partial 'its directory with -d'

	cp prod/secret first
	run -1 sh -c "$(example push && example secret)"
	cmp first prod/secret
}

@test "kv-admin(7): push takes IPv6 addresses and host names" {
	port=65432
	fake_system
	# shellcheck disable=SC2016 # for the stand-in
	printf '#!/bin/sh\necho "$2"\n' >bin/ssh
	mkdir -p {fd00::1,db.example}/etc
	kv-cluster init -d prod "n1=[fd00::1]:$port" "n2=db.example:$port"
	run_script < <(example push && echo push)
	assert_output $'root@fd00::1\nroot@db.example'
	diff -r prod/n1 fd00::1/etc/kv
	diff -r prod/n2 db.example/etc/kv
}

# bats test_tags=full
@test "kv-admin(7): a running node leaves the files only once it is removed" {
	deploy raft
	kv-cluster transfer n3
	run -1 sh -c "$(example push && example remove)"
	assert_line --partial 'transfer leadership first'
	grep ^n3= prod/members
	kv-cluster transfer n1
	as_admin remove
	eventually has_healthy 2
	run -1 grep -F "$net.3" prod/env "$net".{1,2}/etc/kv/options
}

# start_writer - writes numbered keys, each on a new connection, until one fails.
start_writer() {
	cp prod/ca.pem trusted.pem
	: >written
	# shellcheck disable=SC2016 # for the inner shell
	KV_CA=trusted.pem sh -ec 'until [ -e enough ]; do
		kv-set "load:$((i += 1))" x; echo "load:$i" >>written; done' 3>&- &
	writer=$!
	await_writes
}

has_written() { [ "$(wc -l <written)" -ge "$1" ]; }
await_writes() { eventually has_written $(($(wc -l <written) + 3)); }

# finish_writer - no write has failed or is lost.
finish_writer() {
	await_writes
	touch enough
	reap "$writer"
	kv-get --prefix load: | cut -f 1 | sort | diff - <(sort written)
}

trust() {
	cp "$1" trusted.new
	mv trusted.new trusted.pem
	await_writes
}

assert_certificates_are_served() {
	for n in 1 2 3; do
		openssl s_client -connect "$net.$n:$port" </dev/null 2>/dev/null |
			openssl x509 | cmp - prod/n$n/server.pem
	done
}

@test "kv-admin(7): certificates and the CA are replaced while a client writes" {
	deploy raft
	start_writer
	cp prod/n1/server.pem first.pem
	as_admin renew
	run -1 cmp first.pem prod/n1/server.pem
	assert_certificates_are_served
	as_admin authority
	trust both.pem
	run_script < <(example push && echo push)
	assert_certificates_are_served
	trust prod/ca.pem
	finish_writer
	KV_CA=old/ca.pem run -69 kv-get app:colour
}

# rotate MODE - n3 restarts after each reload, so that nodes at different steps
# have to connect.
rotate() {
	deploy "$1"
	[ "$1" = masterless ] || kv-cluster transfer n1
	cp prod/secret first
	KV_ADDR=tls:$net.1:$port start_writer
	cat >bin/bounce <<-END
		#!/bin/sh -e
		ssh root@$net.3 systemctl restart kv-serve
		until kv-get -a tls:$net.3:$port app:colour; do sleep 0.01; done
	END
	chmod +x bin/bounce
	run_script < <(example push | sed 's/||$/\&\& timeout 60 bounce ||/' &&
		example secret)
	finish_writer
	run -1 grep 'secrets differ' ./*/var/lib/kv-serve/kv-serve.log
	run -1 grep -rFf first prod ./*/etc

	tee "$net".3/etc/kv/secret{,.alt} <first >/dev/null
	on 3 'systemctl restart kv-serve'
	eventually grep -q 'secrets differ' "$(store_of 3)/kv-serve.log"
	run ! kv-get -t 1 -a "tls:$net.3:$port" app:colour
}

@test "kv-admin(7): a Raft cluster's secret is rotated while a client writes" {
	rotate raft
}

# bats test_tags=full
@test "kv-admin(7): a masterless cluster's secret is rotated while a client writes" {
	rotate masterless
}

# Links between loopback addresses are not encrypted.
# bats test_tags=full
@test "kv-admin(7): the secret of encrypted links changes too" {
	need_own_network
	# shellcheck disable=SC2016 # for the inner shell
	run -0 env -i PATH="${PATH//"$BATS_LIBEXEC:"/}" BUILD="$BUILD" TMPDIR="$PWD" \
		KV_TEST_NET=10.0.0 unshare "$own_network" sh -ec '
		ip link set lo up
		for n in 1 2 3; do ip address add 10.0.0.$n dev lo; done
		bats --tap -f "secret is rotated" "$0"' "$BATS_TEST_FILENAME" 3>&-
	assert_line 1..2
}

# bats test_tags=full
@test "kv-admin(7): a node keeps its secret if the new one is invalid" {
	deploy raft
	head -c 30 /dev/urandom | base32 >"$net.1/etc/kv/secret"
	echo short >"$net.1/etc/kv/secret.alt"
	kill -HUP "$(cat "$(store_of 1)/kv-serve.pid")"
	eventually grep -q 'cannot reload the cluster secret.*alt' "$(store_of 1)/kv-serve.log"
	crash 2
	on 3 'systemctl restart kv-serve'
	eventually kv-set app:size 7
}

@test "kv-admin(7): a backup is restored into a new cluster" {
	deploy raft
	as_admin backup
	destroy 1 2 3
	for n in 1 2 3; do on $n 'systemctl start kv-serve'; done
	eventually has_healthy 3
	for name in restore one-key; do
		run -1 kv-get app:colour
		as_admin $name
		assert_equal "$(dump)" $'app:colour\tblue'
		kv-del --force --prefix ''
	done
}

# replace_nodes MODE - a lost disk, and then a lost machine.
replace_nodes() {
	deploy "$1"
	destroy 2
	on 2 'systemctl start kv-serve'
	eventually has_healthy 3
	as_admin repair
	eventually has_healthy 3

	destroy 3
	eventually kv-set app:size 7
	as_admin remove
	# Clients may get the new address before its node is a member.
	run_script < <(example push && example add |
		sed "s/^push/. prod\/env; KV_ADDR=tls:$net.4:$port,\$KV_ADDR kv-set app:size 8\n&/")
	eventually has_healthy 3
	crash 1
	eventually kv-get -a "tls:127.0.0.4:$port" app:colour app:size
}

@test "kv-admin(7): nodes of a Raft cluster are repaired and replaced" {
	replace_nodes raft
}

# bats test_tags=full
@test "kv-admin(7): nodes of a masterless cluster are repaired and replaced" {
	replace_nodes masterless
}

# move MODE
move() {
	deploy "$1"
	crash 2
	mv "$net.2" "$net.5"
	eventually kv-set app:size 7
	as_admin move
	eventually has_healthy 3
	crash 1
	eventually kv-get -a "tls:$net.5:$port" app:colour app:size
}

@test "kv-admin(7): a Raft node moves to another address" {
	move raft
}

# bats test_tags=full
@test "kv-admin(7): a masterless node moves to another address" {
	move masterless
}

# bats test_tags=full
@test "kv-admin(7): the first node of a grown cluster does not found another" {
	deploy raft 's/n[23]=[^ ]*//; s/1 2 3/1/'
	for n in 2 3; do
		run_script < <(example push && example add | sed "s/n4/n$n/; s/\.4/.$n/")
	done
	on 1 'systemctl restart kv-serve'
	eventually has_healthy 3
	destroy 1
	crash 2
	crash 3
	on 1 'systemctl start kv-serve'
	run ! kv-set -t 2 app:colour red
	for n in 2 3; do on $n 'systemctl start kv-serve'; done
	eventually has_healthy 3
	[ "$(kv-get app:colour)" = blue ]
}

@test "kv-troubleshooting(7): a cluster is rebuilt from one survivor" {
	deploy raft
	eventually kv-get -a "tls:127.0.0.1:$port" --stale-ok app:colour
	destroy 2 3
	crash 1
	run -0 on 1 "$(example last-write)"
	assert_output --regexp '[0-9]+[^0-9]+[0-9]+'
	on 1 "$(example survivor)"
	for n in 2 3; do
		on $n 'systemctl start kv-serve'
		kv-cluster add "n$n=127.0.0.$n:$port"
	done
	eventually has_healthy 3
	[ "$(kv-get app:colour)" = blue ]
}

@test "kv-troubleshooting(7): a store is salvaged" {
	port=0
	fake_system
	kv-set -d "$(store_of 1)" colour blue
	on 1 "$(example salvage)"
	[ "$(kv-get -d 127.0.0.1/var/lib/kv-salvaged colour)" = blue ]
}
