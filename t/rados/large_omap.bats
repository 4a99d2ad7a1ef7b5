# large_omap.bats - buckets stay below the thresholds of Ceph's large-omap
# warning, which these tests lower to 1,000 entries and 4 MiB.
# shellcheck disable=SC2154 # the helper sets variables

setup() {
	load ../bats/support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	threshold=--osd_deep_scrub_large_omap_object
	low="${threshold}_key_threshold 1000 ${threshold}_value_sum_threshold 4M"
}

start_low() { CEPH_ARGS=$low start_server --buckets 1 "$@"; }

# records FORMAT FIRST LAST BYTES
records() {
	seq -f "$1" "$2" "$3" | sed "s/\$/\t$(printf "%0$4d" 0)/"
}

# largest_bucket_has N - at most N omap entries, as Ceph counts them.
largest_bucket_has() {
	local object

	for object in $(rados -p kv -N "$namespace-s" ls); do
		[ "$(rados -p kv -N "$namespace-s" listomapkeys "$object" |
			wc -l)" -le "$1" ] || return
	done
}

has() { [ "$(server_info "$1")" -ge "$2" ]; }

@test "a bucket splits at half the threshold of entries" {
	start_low
	numbers 600 | kv-set --bulk
	eventually has splits 1
	eventually largest_bucket_has 502
	[ "$(kv-get --count)" -eq 600 ]
}

@test "a bucket of few keys splits by bytes, also when its values grow in place" {
	start_low
	records 'k%g' 1 40 1 | kv-set --bulk
	records 'k%g' 1 40 60000 | tee want | kv-set --bulk
	# 2.4 MB in buckets of 1 MiB
	eventually has splits 2
	dump | cmp - <(LC_ALL=C sort want)
}

@test "a sweep splits the large buckets of an existing store" {
	start_server --buckets 1
	records 'k%g' 1 40 60000 | tee want | kv-set --bulk
	assert_equal "$(server_info splits)" 0
	stop_server
	start_low --sweep 0.1
	eventually has sweeps 1
	has splits 2
	largest_bucket_has 20 # 18 values, the head and the count
	dump | cmp - <(LC_ALL=C sort want)
}

@test "a tag passes the thresholds with a warning, and without useless splits" {
	start_low --sweep 0.1
	records '{t}%g' 1 800 1 | kv-set --bulk
	eventually grep 'hash tag {t} .* 801 entries .* near' s.log
	records '{t}%g' 1 75 60000 | kv-set --bulk
	eventually grep 'hash tag {t} .* over .* 4194304 bytes' s.log
	numbers 20 | kv-set --bulk
	eventually has sweeps $(($(server_info sweeps) + 2))
	assert_equal "$(server_info splits)" 0
	assert_equal "$(grep -c 'hash tag' s.log)" 2
	[ "$(kv-get --count)" -eq 820 ]
}

@test "other keys leave the bucket of a large tag before it reaches a threshold" {
	start_low
	records '{t}%g' 1 900 1 | kv-set --bulk
	numbers 200 | kv-set --bulk
	eventually largest_bucket_has 1000
	[ "$(kv-get --count)" -eq 1100 ]
}
