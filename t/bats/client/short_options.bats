# short_options.bats - the short options of earlier releases keep working.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "each released short option stands for its long option" {
	while read -r short long program command; do
		run -2 "$program" "$command" "$long" invalid
		assert_output --partial "${long#--}"
		expected=$output
		run -2 "$program" "$command" "$short" invalid
		assert_output "$expected"
	done <<-END
		-n --nodes kv-cluster start
		-p --port kv-cluster start
		-c --clients kv-bench load
		-p --protocol kv-bench load
		-c --clients kv-bench throughput
		-p --protocol kv-bench throughput
		-r --rounds kv-crashtest kill
		-c --clients kv-crashtest kill
		-k --keys kv-crashtest kill
		-t --threads kv-crashtest kill
		-c --clients kv-crashtest cluster
		-k --keys kv-crashtest cluster
		-n --states kv-crashtest power
		-l --limit kv-crashtest verify
		-n --limit kv-crashtest verify
	END
}

@test "a short option is accepted only by the commands that have it" {
	run -0 kv-crashtest kill -d . -r 1 -c 2 -k 10 -t 2 -j
	[ "$(jq .rounds <<<"${lines[-1]}")" -eq 1 ]
	for words in 'kill -n' 'power -l' 'verify --states' 'sim -c'; do
		run -2 kv-crashtest "${words% *}" "${words#* }" 1
		assert_output --partial "'${words% *}' has no such option: ${words#* }"
	done
}
