# outage.bats - Ceph is full, or away. Nothing else may use it meanwhile.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load ../bats/support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	CEPH_ARGS='--rados-osd-op-timeout 2' start_server
	kv-set k v
}

clean_up() {
	"$source_dir/t/ceph" start 0 1 2
	full_at 0.95
}

full_at() {
	printf "osd set-%s-ratio $1\n" nearfull backfillfull full | ceph
}

unready() { curl -s "127.0.0.1:$port/readyz" | grep -F "$1"; }

@test "a full cluster refuses values, takes deletions, and goes on afterwards" {
	full_at 0.0001
	eventually unready 'the store is full'
	run -74 kv-set other v
	[ "$(kv-get k)" = v ]
	kv-del k
	full_at 0.95
	eventually kv-set other v
}

@test "without enough OSDs requests fail in time, and work again afterwards" {
	first=("$server" "$port" "$KV_ADDR")
	store=default start_server
	read -r server port KV_ADDR <<<"${first[*]}"
	"$source_dir/t/ceph" kill 1 2
	eventually unready 'the pool does not accept writes'
	run -0 talk '{"op":"get","key":"k"}' '{"op":"set","key":"a","value":""}'
	assert_line --index 0 --regexp "UNAVAILABLE.*see 'ceph status'"
	assert_line --index 1 --partial UNAVAILABLE
	# Messages that Ceph does not take keep none from this front end.
	exec {subscriber}<>"/dev/tcp/127.0.0.1/$port"
	printf 'SUBSCRIBE last\r\n' >&"$subscriber"
	timeout 60 grep -qm 1 '^:1' <&"$subscriber"
	head -c 1000000 /dev/zero | redis-cli -p "$port" -r 40 -x publish flood
	redis-cli -p "$port" publish last arrived
	timeout 60 grep -qm 1 arrived <&"$subscriber"
	exec {subscriber}>&-
	# Then no OSD is left that could tell where the others are.
	"$source_dir/t/ceph" kill 0
	talk '{"op":"count"}'
	# Without kv's default timeout, librados would wait for ever.
	eventually grep 'timed out' default.log
	"$source_dir/t/ceph" start 0 1 2
	eventually kv-get --count
	assert_equal "$(dump)" $'k\tv'
	stop_server
}
