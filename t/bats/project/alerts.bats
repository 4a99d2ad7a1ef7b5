#!/usr/bin/env bats
# The Prometheus alert rules of cmd/install/.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	cp "$source_dir/cmd/install/kv-alerts.yml" .
}

# scenario ALERT SERIES... - after 20 minutes of these "METRIC VALUES", only
# that alert fires; or none, if it is "-".
scenario() {
	local series expected=

	[ "$1" = - ] || expected="{labels: '{alertname=\"$1\"}', value: 1}"
	printf '  - interval: 1m\n    input_series:\n'
	for series in "${@:2}"; do
		echo "      - {series: '${series%% *}', values: '${series#* }'}"
	done
	echo "    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate=\"firing\"})
        eval_time: 20m
        exp_samples: [$expected]"
}

# threshold ALERT METRIC GOOD BAD
threshold() {
	scenario - "$2 $3x20"
	scenario "$1" "$2 $4x20"
}

@test "each alert fires on its fault, and not without it" {
	command -v promtool || skip 'promtool is not installed'
	{
		printf 'rule_files: [kv-alerts.yml]\ntests:\n'
		threshold KvNodeDown 'up{job="kv"}' 1+0 0+0
		scenario KvNodeDown 'up{job="db"} 1 0+0x20' 'kv_uptime_seconds{job="db"} 5'
		scenario - 'up{job="web"} 0+0x20'
		threshold KvNoQuorum kv_quorum 1+0 0+0
		scenario - 'kv_quorum 1+0x19 0' # an election
		scenario KvNoFailureTolerated 'kv_failures_tolerated 0+0x20' 'kv_quorum 1+0x20' 'kv_cluster_size 3+0x20'
		scenario - 'kv_failures_tolerated 1+0x17 0 0 0' 'kv_quorum 1+0x20' 'kv_cluster_size 3+0x20'
		scenario - 'kv_failures_tolerated 0+0x20' 'kv_quorum 1+0x20' 'kv_cluster_size 1+0x20'
		scenario - 'kv_state_info{state="ok"} 1+0x20'
		scenario KvNodeUnhealthy 'kv_state_info{state="failed"} 1+0x14 stale' 'kv_state_info{state="learning"} _x15 1+0x5'
		threshold KvNodeBehind kv_lag 100+0 50000+0
		threshold KvNodeBehind kv_keys_to_repair 100+0 50000+0
		threshold KvClockSkew kv_clock_ahead_ms 900+0 -2000+0
		threshold KvDiskFull kv_full 0+0 1+0
		threshold KvReadOnly kv_read_only 0+0 1+0
		threshold KvDiskStalled kv_disk_stalled 0+0 1+0
		threshold KvDataDamaged kv_damaged_items 0+0 1+0
		threshold KvDiskCorrupts kv_healed_items_total 7+0 7+1
		threshold KvMemoryFull kv_memory_full 0+0 1+0
		threshold KvSearchSuspended kv_search_suspended 0+0 1+0
		threshold KvLongPauses kv_loop_longest_recent_ms 30+0 900+0
		threshold KvCertificateExpires kv_certificate_ends 2000000+0 1000000+0
		threshold KvCaExpires kv_ca_certificate_ends 3000000+0 2000000+0
		threshold KvFailedLogins kv_wrong_tokens_total 99+0 0+5
		threshold KvTooManyClients kv_connections_refused_total 99+0 0+1
		threshold KvStalledClients kv_connections_timed_out_total 99+0 0+5
	} >scenarios.yml
	promtool test rules scenarios.yml
	assert_equal "$(grep -o 'Kv[A-Za-z]*' scenarios.yml | sort -u)" \
		"$(sed -n 's/.*alert: //p' kv-alerts.yml | sort)"
}

# Leaves the names that no node has exported yet in the file "missing".
scrape() {
	local node

	for node in "$@"; do
		curl -sSf "http://127.0.0.1:${ports[$node]}/metrics" | grep -o '^kv_[a-z_]*' >>exported
	done
	grep -o 'kv_[a-z_]*' kv-alerts.yml | grep -vxFf exported | tee missing
	[ ! -s missing ]
}

@test "servers export every metric that the rules name" {
	openssl req -x509 -nodes -subj /CN=ca -newkey ed25519 -keyout ca.key -out ca.pem
	openssl req -CA ca.pem -CAkey ca.key -nodes -subj /CN=kv -newkey ed25519 -keyout key -out cert
	make_secret token
	echo "monitor $(kv-serve --hash-token <token)" >users
	plan_cluster 1
	start_node n1 --mode masterless --users users --tls-cert cert --tls-key key
	run ! scrape n1
	kill_node n1
	rm -r n1
	start_cluster 2
	eventually scrape n1 n2
}
