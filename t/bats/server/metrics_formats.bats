# metrics_formats.bats - /metrics in the format that Accept asks for.
# shellcheck disable=SC2034,SC2154 # the helpers read and set variables

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# scrape [LINE...]
scrape() {
	http 'GET /metrics HTTP/1.1' "$@" | sed '1,/^\r$/d'
}

# samples - their names and labels.
samples() {
	sed '/^#/d; s/ [^ ]*$//' | grep -v '^kv_request_duration'
}

# check_formats - of the server at $port.
check_formats() {
	scrape 'Accept: text/plain;version=0.0.4' >classic
	scrape >open
	diff <(samples <open) <(samples <classic)
	run -1 grep -E '^# (UNIT|EOF|TYPE .* info$)' classic
	# A sample that its TYPE line does not name would be untyped.
	/usr/bin/python3 -c '
import sys
from prometheus_client.parser import text_string_to_metric_families
print(*sorted({f.type for f in text_string_to_metric_families(sys.stdin.read())}))
' <classic >types
	assert_equal "$(<types)" 'counter gauge histogram'
	grep -qx '# TYPE kv_requests_total counter' classic
}

check_with_promtool() {
	scrape 'Accept: text/plain;version=0.0.4' >classic
	# Its linter dislikes milliseconds in a name, which scrapers rely on.
	run promtool check metrics <classic
	run -1 grep -v -e '^$' -e '_ms metric names should not contain abbreviated units' <<<"$output"
}

@test "Prometheus text has the samples of OpenMetrics, with its own types" {
	start_server
	kv-set a 1
	check_formats
}

# on_each_node COMMAND - runs it for a Raft node and for a masterless one.
on_each_node() {
	for mode in raft masterless; do
		start_cluster 1 --mode $mode
		port=${ports[n1]}
		"$1"
		kill_node n1
		rm -r n1
	done
}

# bats test_tags=full
@test "so it has on a Raft node and on a masterless one" {
	on_each_node check_formats
}

# bats test_tags=full
@test "promtool accepts the metrics of each mode" {
	command -v promtool >/dev/null || skip 'promtool is not installed'
	start_server
	kv-set a 1
	check_with_promtool
	on_each_node check_with_promtool
}

@test "each request chooses its format, from all of its Accept lines" {
	start_server
	http 'HEAD /metrics HTTP/1.1' 'Accept: Text/Plain;q=0.5' 'accept: */*;q=0.1' '' \
		'HEAD /metrics HTTP/1.1' '' \
		'HEAD /metrics HTTP/1.1' 'Accept: application/openmetrics-text' 'Accept: text/plain' | tr -d '\r' >heads
	run -0 sed -n 's/^Content-Type: //p' heads
	assert_output - <<-'EOT'
		text/plain; version=0.0.4; charset=utf-8
		application/openmetrics-text; version=1.0.0; charset=utf-8
		application/openmetrics-text; version=1.0.0; charset=utf-8
	EOT
	[ "$(grep -cx 'Vary: Accept' heads)" -eq 3 ]
}

@test "the weights, wildcards and versions in Accept choose the format" {
	local open=application/openmetrics-text requests=() expected=()
	start_server
	while read -r format header; do
		requests+=('' 'HEAD /metrics HTTP/1.1' "Accept: $header")
		expected+=("$format $header")
	done <<-EOT
		$open */*
		$open $open;version=1.0.0;escaping=allow-utf8;q=0.5,text/plain;version=0.0.4;q=0.2,*/*;q=0.1
		text/plain text/plain;version=0.0.4;q=0.5, $open;version=1.0.0;q=0.4
		text/plain $open; version=0.0.1,text/plain;version=0.0.4;q=0.5,*/*;q=0.1
		text/plain $open;q=0, */*
		text/plain $open ; Q=0.000
		$open text/plain;q=0, */*;q=0.1
		$open text/plain;q=0
		$open text/*, text/plain;q=0.1, application/*;q=0.2
		text/plain text/*
		text/plain text/plain, */*
		$open text/plain;version=0.0.4, $open
		text/plain application/json
		text/plain text/plain;version="0.0.4";q=0.1;note="a\\", $open, b"
	EOT
	http "${requests[@]:1}" | sed -n 's/^Content-Type: \([^;]*\).*/\1/p' >formats
	run -0 paste -d ' ' formats <(printf '%s\n' "${expected[@]#* }")
	assert_output "$(printf '%s\n' "${expected[@]}")"
}

@test "a request for OpenMetrics does not decide the format of the next" {
	start_server
	http 'HEAD /metrics HTTP/1.1' 'Accept: application/openmetrics-text' '' \
		'HEAD /metrics HTTP/1.1' 'Accept: text/plain' | tr -d '\r' >heads
	run -0 sed -n 's/^Content-Type: //p' heads
	assert_output - <<-'EOT'
		application/openmetrics-text; version=1.0.0; charset=utf-8
		text/plain; version=0.0.4; charset=utf-8
	EOT
}
