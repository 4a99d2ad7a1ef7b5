# follow_once.bats - kv-watch --once ends when it has caught up.
# shellcheck disable=SC2154 # bats and the helpers set them
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

once() {
	timeout 60 kv-watch --once "$@"
}

# catches_up - the same results with and without a server.
catches_up() {
	kv-set -d s app:a 1
	kv-set -d s app:b 2
	run -0 once -d s -p app: --state state
	assert_output $'2+\treset\n2+\tset\tapp:a\t1\n2\tset\tapp:b\t2'
	run -0 once -d s -p app: --state state
	assert_output $'2\tat'
	printf 'app:c\t3\napp:d\t4\n' | kv-set -d s --bulk
	kv-del -d s app:a
	kv-set -d s other 1
	run -0 once -d s -p app: --state state
	assert_output $'3+\tset\tapp:c\t3\n3\tset\tapp:d\t4\n4\tdel\tapp:a\n5\tat'
	assert_equal "$(cut -d . -f 1 state)" 5
	run -0 once -d s --after 4
	assert_output $'5\tset\tother\t1'
	run -0 once -d s --after now
	assert_output $'5\tat'
	run -0 once -d s -p none
	assert_output $'5\treset'
	for position in 99 4.0000000000000001; do
		run -0 once -d s -p other --after $position
		assert_output $'5+\treset\n5\tset\tother\t1'
	done
	run -0 once -d s --after 2 -n 1 --state limited
	assert_output $'3+\tset\tapp:c\t3\n3\tset\tapp:d\t4'
	assert_equal "$(cut -d . -f 1 limited)" 3
}

# bats test_tags=quick
@test "it catches up without a server" {
	catches_up
}

# bats test_tags=quick
@test "it catches up through a server" {
	start_server
	catches_up
}

# bats test_tags=quick
@test "a position stays valid when a server starts or stops" {
	start_server
	run -0 once -d s --state state
	assert_output $'0\treset'
	kv-set -d s a 1
	stop_server
	run -0 once -d s --state state
	assert_output $'1\tset\ta\t1'
	kv-set -d s b 2
	start_server
	run -0 once -d s --state state
	assert_output $'2\tset\tb\t2'
}

# bats test_tags=quick
@test "without a server, the command runs after the store is closed" {
	kv-set -d s app:a 1
	run -3 once -d s -p app: --state state --exec sh -c 'exit 3'
	run -0 once -d s -p app: --state state \
		--exec sh -c 'cat; kv-set --add 1 runs'
	assert_output $'1+\treset\n1\tset\tapp:a\t1\n1'
	run -0 once -d s -p app: --state state --exec false
}

# bats test_tags=quick
@test "the position is not saved if the output fails" {
	kv-set -d s a 1
	run -74 sh -c 'kv-watch -d s --once --state state >/dev/full'
	[ ! -s state ]
}

@test "a damaged value is reported, and the status is 65" {
	printf '%s\t%s\n' a 1 b precious c 3 | kv-set -d s --bulk
	start_server
	flip_text s precious
	run -65 --separate-stderr once
	assert_line $'1+\tdamaged\tb'
	assert_line $'1\tset\tc\t3'
}

@test "the server marks the goal although the prefix has no changes" {
	start_server
	for i in 1 2 3; do
		kv-set k $i
	done
	run -0 talk '{"op":"follow","prefix":"x","after":"1","to":"0"}'
	assert_line --regexp '^\{"ok":true,"at":"3","change":"at",'
}

@test "a node that lags gives nothing less than the leader has" {
	start_cluster 3 --election-timeout 2000
	leader=$(leader_of n1)
	node=n1
	[ "$leader" != n1 ] || node=n2
	export KV_ADDR=127.0.0.1:${ports[$node]}
	once --state state >/dev/null
	for i in 1 2 3; do
		kill -STOP "${pids[$node]}"
		numbers 3000 | kv-set -a "127.0.0.1:${ports[$leader]}" --bulk
		kv-set -a "127.0.0.1:${ports[$leader]}" last $i
		once -t 30 --state state >changes &
		kill -CONT "${pids[$node]}"
		reap $!
		assert_equal "$(grep -c $'\tset\t' changes)" 3001
		grep -q $'\tset\tlast\t'$i changes
	done
	for other in n1 n2 n3; do
		[ $other = $node ] || kill_node $other
	done
	run once -t 0.5 --state state
	[[ $status == 69 || $status == 75 ]]
}

# bats test_tags=quick
@test "--once requires an existing store" {
	run ! once -d missing
	[ ! -e missing ]
}

# scripted REPLIES... - a server on "sock"; it writes the requests to a file.
scripted() {
	"$tests/scripted_server" sock "$@" >requests 3>&- &
	servers+=($!)
	export KV_ADDR=unix:sock
	eventually test -S sock
}

@test "a listing that a lost connection interrupts begins again" {
	reset='{"ok":true,"at":"9","change":"reset"}'
	a='{"ok":true,"at":"9","change":"set","key":"a","value":"1"'
	scripted "$reset" "$reset"$'\n'"$a"',"cursor":"9.1"}'
	run -0 timeout 60 kv-watch -t 60 --after 3 -n 1
	assert_equal "$(jq -r .after requests)" $'3\nnull'
}

@test "the command gets an \"at\" that ends a listing" {
	scripted '{"ok":true,"at":"9","change":"reset"}
{"ok":true,"at":"9","change":"set","key":"a","value":"1"}
{"ok":true,"at":"9","change":"at","cursor":"9.1"}'
	run -0 timeout 60 kv-watch -t 60 -n 1 --exec cat
	assert_output $'9+\treset\n9+\tset\ta\t1\n9\tat'
}

@test "a user catches up with what may be read" {
	make_secret token
	echo "deploy $(kv-serve --hash-token <token) r:app:" >users
	start_server --users users
	kv-set app:a 1
	kv-set secret 1
	export KV_ADDR=127.0.0.1:$port
	run -77 once
	KV_TOKEN_FILE=token run -0 once --after 0
	assert_output $'1\tset\tapp:a\t1\n2\tat'
}

@test "without a server, it resumes in a segment that is sealed by now" {
	unset KV_ADDR
	kv-set -d own a 1
	kv-watch -d own --once --state position >/dev/null
	for i in 1 2 3 4 5 6; do
		head -c 500000 /dev/zero | kv-set -d own "k$i" -
	done
	kv-watch -d own --once --state position | cut -f 2,3 >changes
	seq 6 | sed 's/^/set\tk/' | cmp - changes
}
