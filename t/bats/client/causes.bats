# causes.bats - the cause of an error reaches the program that acts on it.
# t/unit/client/cause_test.c checks the causes of operations.
# shellcheck disable=SC2016,SC2154 # for the shells that it starts; the helper

setup() {
	load ../support/helper
	load ../support/waits
	load ../support/sharing
	cd "$BATS_TEST_TMPDIR" || exit
}

is_missing() { ! kv-get "$1"; }

# has_cause CAUSE REQUEST - the server at $KV_ADDR refuses it with that cause.
has_cause() {
	assert_equal "$(talk "$2" | jq -r .cause)" "$1"
}

check_causes() {
	kv-set s text
	has_cause not_integer '{"op":"add","key":"s","by":1}'
	has_cause bad_cursor '{"op":"scan","cursor":"next"}'
	has_cause lock_lost '{"op":"set","key":"s","value":"","lock":"l","token":"1"}'
	# So large a write runs as a long transaction.
	head -c 20000000 /dev/zero | tr '\0' x >large
	KV_LOCK=l KV_LOCK_TOKEN=1 run -1 kv-set -t 60 --fenced s - <large
	assert_output --partial 'no longer held'
	# shellcheck disable=SC2046 # a list of keys
	KV_LOCK=l KV_LOCK_TOKEN=1 run -1 kv-del -t 60 --fenced $(seq 50000)
	assert_output --partial 'no longer held'
	talk '{"op":"bulk_set","items":[{"key":"h","type":"set","value":["a"]}]}'
	has_cause wrong_type '{"op":"get","key":"h"}'
}

# bats test_tags=full
@test "a server and every node of a Raft cluster name the cause of a refusal" {
	load ../support/cluster
	start_server
	check_causes
	start_cluster 3
	for node in n1 n2 n3; do
		KV_ADDR=unix:$node/kv.sock check_causes
	done
}

@test "a supervised server on a read-only file system points to the manual" {
	mkdir ro
	unshare -rm mount -t tmpfs -o ro none ro || skip 'cannot mount here'
	NOTIFY_SOCKET=$PWD/none run -77 unshare -rm sh -c \
		'mount -t tmpfs -o ro none ro && exec kv-serve -d ro --port none'
	assert_output --partial 'A store on its own volume'
}

# bats test_tags=full
@test "a chunked delete reports that it has lost its lock" {
	mkfifo go held
	start_server
	seq -f 'k%06g	1' 100000 | kv-set --bulk
	hold true
	KV_LOCK=a KV_LOCK_TOKEN=$(kv-lock --list | cut -f 2) \
		kv-del --fenced --force --chunk 1 --prefix k 2>said 3>&- &
	deleter=$!
	servers+=("$deleter")
	eventually is_missing k000002
	kill -STOP "$deleter"
	release
	kill -CONT "$deleter"
	ended 1 "$deleter"
	grep 'no longer held.*keys were deleted before' said
}

# bats test_tags=full
@test "a member with an expired certificate, or that is down, is reported as such" {
	load ../support/cluster
	"$tests/certificate" ca
	"$tests/certificate" good ca IP:127.0.0.1
	"$tests/certificate" old ca IP:127.0.0.1 0
	plan_cluster 3
	start_node n1 --tls-cert good.pem --tls-key good.key
	start_node n2 --tls-cert old.pem --tls-key old.key
	start_node n3 --tls-cert good.pem --tls-key good.key
	export KV_CA=ca.pem KV_ADDR=tls:127.0.0.1:${ports[n1]}
	set_deadline
	until kv-cluster status -a "$KV_ADDR" 2>&1 | grep 'TLS clients cannot connect'; do
		check_deadline
	done
	kill_node n3
	until kv-stat | grep '^n2: cannot connect'; do check_deadline; done
	run ! kv-stat
	assert_line --regexp '^n3: cannot connect'
	refute_output --partial '(use'
}
