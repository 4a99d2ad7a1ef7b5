# outage.bats - Ceph is full, or away. Nothing else may use it meanwhile.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load ../bats/helper
	cd "$BATS_TEST_TMPDIR" || exit
	CEPH_ARGS='--rados-osd-op-timeout 2' start_server
	kv-set k v
}

clean_up() {
	"$tests/../ceph" start 1 2
	ceph osd set-full-ratio 0.95
}

readiness_is() { [[ $(http_get /readyz) == "$1"* ]]; }

@test "a full cluster refuses values, takes deletions, and goes on afterwards" {
	ceph osd set-full-ratio 0.00001
	eventually readiness_is '503 there is no room'
	run -74 kv-set other v
	[ "$(kv-get k)" = v ]
	kv-del k
	ceph osd set-full-ratio 0.95
	eventually kv-set other v
}

@test "without enough OSDs requests fail in time, and work again afterwards" {
	"$tests/../ceph" kill 1 2
	eventually readiness_is '503 the pool takes no writes'
	run -0 talk '{"op":"get","key":"k"}' '{"op":"set","key":"a","value":""}'
	assert_line --index 0 --regexp "UNAVAILABLE.*see 'ceph status'"
	assert_line --index 1 --partial UNAVAILABLE
	"$tests/../ceph" start 1 2
	eventually kv-get --count
	assert_equal "$(dump)" $'k\tv'
	stop_server
}
