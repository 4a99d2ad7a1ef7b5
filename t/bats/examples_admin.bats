# examples_admin.bats - the examples of the README and the operator's pages run
# as shown.
# shellcheck disable=SC2154 # helper.bash and bats set variables

setup() {
	load helper
	source_dir=$(realpath "$BATS_TEST_DIRNAME/../..")
	cd "$BATS_TEST_TMPDIR" || exit
}

# Ends the background servers that a test leaves behind.
clean_up() {
	local file

	while read -r file; do
		kill -KILL "$(cat "$file")" 2>/dev/null || true
	done < <(find "$BATS_TEST_TMPDIR" -name kv-serve.pid)
}

unescape() {
	sed "s/\\\\(aq/'/g; s/\\\\&//g; s/\\\\e/\\\\/g"
}

# run_script - runs standard input, which must not be empty and must succeed.
run_script() {
	cat >"$BATS_TEST_TMPDIR/script"
	[ -s "$BATS_TEST_TMPDIR/script" ]
	run -0 bash -euo pipefail "$BATS_TEST_TMPDIR/script" 3>&-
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
	{ readme 'On Debian' Programs; readme Import Clusters; } >tour
	typed <tour >commands
	[ "$(wc -l <commands)" -gt 10 ]
	grep -v -e '^[$ ]' -e '^kv-serve: ' tour >promised
	enter_tree
	# On a terminal, where a value is followed by a newline.
	run -0 script -qec 'stty -opost; bash -uo pipefail ../commands' /dev/null 3>&-
	# A slow step draws a progress line, and erases it.
	sed 's/\r[^\r]*\x1b\[K//g; /^kv-serve: /d' <<<"$output" | diff ../promised -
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

# In the tests of kv-admin(7), machine N is the address 127.0.0.N and the
# directory of that name, which stands for its root.

# example NAME - the block after the comment "example: NAME".
example() {
	awk -v name="$1" '/^\.\\" example: / { here = $3 == name }
		/^\.Ed/ { on = here = 0 } on { print }
		here && /^\.Bd -literal/ { on = 1 }' "$source_dir"/man/kv-{admin,upgrade}.7 |
		unescape | sed "s/10\.0\.0\./127.0.0./g; s/65432/$port/g"
}

# on N - runs standard input on machine N.
on() {
	local root=$PWD/127.0.0.$1 script

	script=$(sed -E "s,/(etc|var)/,$root&,g")
	ROOT=$root run_script < <(printf %s "$script")
}

# as_admin NAME - runs an example on the administration machine.
as_admin() {
	[ -n "$(example "$1")" ]
	run_script < <(example environment && example "$1")
}

# Stand-ins for the commands that need root or another machine.
fake_system() {
	mkdir -p bin 127.0.0.{1,2,3,4}/{etc/default,var/lib}
	cat >bin/systemctl <<-'END'
		#!/bin/sh
		. "$ROOT/etc/default/kv-serve"
		dir=$ROOT/var/lib/kv-serve
		case $1 in
		enable | start) exec kv-serve -b -d "$dir" $KV_OPTIONS $MODE ;;
		reload) kill -HUP "$(cat "$dir/kv-serve.pid")" ;;
		*) exit 1 ;;
		esac
	END
	cat >bin/scp <<-'END'
		#!/bin/sh
		exec cp "$1" "$2" "$(echo "$3" | sed 's/^root@//; s/://')"
	END
	chmod +x bin/*
	ln -s "$(type -P true)" bin/chown
	PATH=$PWD/bin:$PATH
}

# issue N - step 2 for machine N.
issue() {
	run_script < <(example certificate | sed "1s/n1/n$1/; 1s/1\$/$1/")
}

start_members() {
	local n

	for n in 1 2 3; do
		on $n < <(example start | sed "1s/n1/n$n/")
	done
}

# start_joiner N - step 3 for a node that is to be added.
start_joiner() {
	on "$1" < <(example join | sed "s/n4/n$1/; s/0\.4 /0.$1 /" &&
		example start | sed 1,2d)
}

# deploy MODE - steps 1 to 4; then the test has the administrator's environment.
deploy() {
	export MODE="--mode $1"
	port=$("$tests/socket" free 1)
	fake_system
	run_script < <(example credentials)
	for n in 1 2 3; do issue $n; done
	start_members
	eval "$(example environment)"
	eventually has_healthy 3
	as_admin connect
	assert_line $'app:colour\tblue'
}

has_healthy() {
	kv-cluster status --json | jq -e --argjson n "$1" \
		'.quorum and ([.nodes[].state] == [range($n) | "ok"])' >/dev/null
}

store_of() { echo "127.0.0.$1/var/lib/kv-serve"; }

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

@test "kv-admin(7): the deployment has the metrics to alert on, and reloads" {
	deploy primary
	as_admin metrics
	# Two are reported only by masterless nodes and by followers.
	sed -n '/^Alert on/,/^\.El/p' "$source_dir/man/kv-admin.7" |
		grep -o 'kv_[a-z_]*' |
		grep -vx -e kv_keys_to_repair -e kv_clock_ahead_ms >alerts
	[ -s alerts ]
	while read -r metric; do
		assert_line --regexp "^${metric}[ {]"
	done <alerts
	KV_TOKEN_FILE=monitor.token kv-cluster status

	sed -i '/^app /d' 127.0.0.1/etc/kv/users
	on 1 < <(example reload)
	eventually is_denied
}

is_denied() {
	KV_TOKEN_FILE=app.token kv-get -a "tls:127.0.0.1:$port" app:colour
	[ $? -eq 77 ]
}

@test "kv-admin(7): a backup is restored into a new cluster" {
	deploy primary
	as_admin backup
	destroy 1 2 3
	start_members
	eventually has_healthy 3
	for name in restore one-key records; do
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
	on 2 <<<'systemctl start kv-serve'
	as_admin repair
	eventually has_healthy 3

	destroy 3
	eventually kv-set app:size 7
	issue 4
	start_joiner 4
	as_admin replace
	eventually has_healthy 3
	crash 1
	eventually kv-get -a "tls:127.0.0.4:$port" app:colour app:size
}

@test "kv-admin(7): nodes of a Raft cluster are repaired and replaced" {
	replace_nodes primary
}

@test "kv-admin(7): nodes of a masterless cluster are repaired and replaced" {
	replace_nodes masterless
}

@test "kv-admin(7): a cluster is rebuilt from one survivor" {
	deploy primary
	eventually kv-get -a "tls:127.0.0.1:$port" --stale-ok app:colour
	destroy 2 3
	crash 1
	on 1 < <(example survivor)
	for n in 2 3; do
		start_joiner $n
		kv-cluster add "n$n=127.0.0.$n:$port" -a "tls:127.0.0.1:$port"
	done
	eventually has_healthy 3
	[ "$(kv-get app:colour)" = blue ]
}

@test "kv-admin(7): a store is salvaged" {
	port=0
	fake_system
	kv-set -d "$(store_of 1)" colour blue
	on 1 < <(example salvage)
	[ "$(kv-get -d 127.0.0.1/var/lib/kv-salvaged colour)" = blue ]
}
