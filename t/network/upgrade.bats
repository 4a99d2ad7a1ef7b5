#!/usr/bin/env bats
# A cluster of the last release is upgraded on slow links, under clients of both
# releases.
# bats file_tags=full
# shellcheck disable=SC2154 # network.bash sets variables

setup_file() {
	load ../releases/older
	build_older
}

setup() {
	load ../bats/support/helper
	load ../releases/older
	load network
	cd "$BATS_TEST_TMPDIR" || exit
	need_older
	start_network 4
}

clean_up() {
	touch enough
}

older() {
	PATH=$OLDER/build:$PATH "$@"
}

# write PREFIX - prints the keys that were acknowledged.
write() {
	for ((i = 1; ; i++)); do
		[ ! -e enough ] || break
		! on 4 kv-set "$1$i" "$(printf %020000d $i)" 2>>failures || echo "$1$i"
	done
}

has_lines() {
	[ "$(wc -l <"$1")" -ge "$2" ]
}

check_clients() {
	eventually has_lines old $(($(wc -l <old) + 2))
	eventually has_lines new $(($(wc -l <new) + 2))
	on 4 kv-get --prefix row: | cmp - rows
	assert_equal "$(on 4 kv-ls row | cut -f 1)" 2200
}

is_upgraded() {
	send_lines "unix:n$1/kv.sock" "{\"op\":\"auth\",\"token\":\"$(<conf/admin.token)\"}" \
		'{"op":"info"}' | grep -q "\"program_version\":\"$(kv-serve --version | cut -d ' ' -f 2)\""
}

upgrade() {
	local n writers=()

	older start_nodes 3 "$@"
	seq -f 'row:%04g' 2200 | awk '{ printf "%s\t%01000d\n", $1, NR }' >rows
	on 1 kv-set --bulk rows
	shape 60 50 0
	touch old new
	older write old: >old 3>&- &
	writers+=($!)
	write new: >new 3>&- &
	writers+=($!)
	check_clients
	for n in 1 2 3; do
		kill "${member_pids[n]}"
		reap "${member_pids[n]}"
		start_member $n "$@"
		eventually on $n kv-get -a "tls:192.0.2.$n:7400" started
		check_clients
	done
	touch enough
	wait "${writers[@]}"
	for n in 1 2 3; do eventually is_upgraded $n; done
	on 1 kv-get --prefix '' --keys >stored
	run -1 grep -vxFf stored old new
}

@test "a Raft cluster is upgraded on slow links, and no write fails" {
	upgrade
	assert_equal "$(cat failures)" ''
}

@test "a masterless cluster is upgraded on slow links" {
	upgrade --mode masterless
}
