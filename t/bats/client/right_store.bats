# right_store.bats - -d DIR reaches the store in DIR or fails with 69.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	read -r port _ <<<"$("$tests/socket" free 3)"
}

clean_up() {
	local dir

	for dir in old live copy; do
		kv-cluster stop -d $dir >/dev/null 2>&1 || true
	done
}

# start_cluster DIR [OPTION...] - with its name as the value of k.
start_cluster() {
	kv-cluster start --port "$port" -d "$@" 3>&-
	kv-set -d "$1" k "$1"
}

assert_unreachable() {
	run -69 kv-get -d "$1" k
	run -69 kv-set -d "$1" k wrong
	run -69 kv-del -d "$1" k
	run -69 kv-search -d "$1" live
	run -69 env KV_DIR="$1" kv-get k
	run -69 timeout 30 kv-watch -d "$1" --timeout 0.1 --prefix k
	run -69 kv-lock -d "$1" --timeout 0.1 name true
	run -69 kv-bench load -d "$1" --duration 0.1 --keys 1
}

# assert_apart DIR STATUS - nothing done to DIR affects the cluster in live.
# STATUS is that of a write to one node, whose own store refuses it with 65.
assert_apart() {
	assert_unreachable "$1"
	run "-$2" kv-del -d "$1/n1" k
	run -69 kv-cluster status -d "$1"
	run -69 kv-cluster heal -d "$1"
	run -69 kv-cluster partition -d "$1" n1/n2,n3
	for command in transfer remove repair; do
		run -69 kv-cluster $command -d "$1" n2
	done
	run -1 kv-cluster down -d "$1" n1
	run -0 kv-cluster stop -d "$1"
	assert_line 'n1 was not running'
	for dir in live live/n{1,2,3}; do
		[ "$(kv-get -d "$dir" k)" = live ]
	done
}

check_mode() {
	start_cluster old --mode "$1"
	kv-cluster stop -d old
	start_cluster live --mode "$1"
	assert_apart old 65
	copy_live -a
	assert_apart copy 65
	rm -r copy
	copy_live -al
	assert_apart copy 69
}

# copy_live CP_OPTION - paused, so that no file vanishes during the copy.
copy_live() {
	for node in n1 n2 n3; do kv-cluster down -d live --pause $node; done
	cp "$1" live copy
	for node in n1 n2 n3; do kv-cluster up -d live $node; done
}

# bats test_tags=full
@test "a stopped or copied cluster does not lead to the one on its ports" {
	check_mode raft
}

# bats test_tags=full
@test "nor does a masterless one" {
	check_mode masterless
}

@test "a node of a copy is not started into the original cluster" {
	start_cluster live
	copy_live -a
	kv-cluster down -d live n1
	run -74 kv-cluster up -d copy n1
	assert_output --partial 'another copy of this cluster'
	run -74 kv-cluster start -d copy
	run -69 kv-del -d copy k
	kv-cluster up -d live n1 3>&-
}

# bats test_tags=full
@test "an admin command is not sent to another cluster that is silent" {
	start_cluster old --nodes 1
	kv-cluster stop -d old
	start_cluster live --nodes 1
	kv-cluster down -d live --pause n1
	run -69 kv-cluster remove -d old --timeout 1 n1
	assert_output --partial 'do not belong to this cluster'
}

# bats test_tags=full
@test "a subscriber does not reconnect to another cluster" {
	start_cluster old --nodes 1
	kv-watch -d old --timeout 2 --prefix k >seen 3>&- &
	subscriber=$!
	servers+=("$subscriber")
	eventually grep -q old seen
	kill -STOP $subscriber
	kv-cluster stop -d old
	start_cluster live --nodes 1
	kill -CONT $subscriber
	eventually test ! -e /proc/$subscriber/exe
	status=0
	wait $subscriber || status=$?
	assert_equal $status 69
	run -1 grep live seen
}

# bats test_tags=full
@test "a copy that was just locked does not lead to the original's process" {
	start_cluster live
	copy_live -a
	run -75 flock copy/n1 kv-del -d copy/n1 --timeout 0.1 k
	run -69 flock copy/n1 kv-del -d copy k
	run -1 flock copy/n1 kv-cluster down -d copy n1
	[ "$(kv-get -d live/n1 k)" = live ]
}

@test "hard links to a served store do not lead to its server" {
	start_server
	unset KV_ADDR
	kv-set -d s k live
	mkdir copy
	ln s/{lock,kv.sock,kv.format,*.log} copy
	assert_unreachable copy
	[ "$(kv-get -d s k)" = live ]
}

@test "stores that share hard links are written independently" {
	kv-set -d s k first
	cp -al s one
	cp -al s two
	kv-del -d one k
	start_server
	[ "$(kv-get -d s k)" = first ]
	kv-set -d s k second
	[ "$(kv-get -d two k)" = first ]
	run -1 kv-get -d one k
	stop_server
	for dir in s one two; do kv-serve --check -d $dir; done
}

# bats test_tags=full
@test "a store that was moved does not lead to the server at its old path" {
	start_server
	kv-set k moved
	moved=$(printf %0120d 0)
	mv s "$moved"
	start_server
	[ "$(kv-get -d "$moved" k)" = moved ]
	kv-bench load -d "$moved" --duration 0.1 --keys 1
	[ "$(kv-get -d s --count)" -eq 0 ]
}
