# escapes.bats - control characters in keys, values and names never reach text
# or JSON output raw.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
	# ESC, DEL, CSI and a newline between printable characters.
	raw=$'é\e\x7f\xc2\x9b\n£'
	as_text='é\033\177\302\233\n£'
	as_json='é\u001b\u007f\u009b\n£'
}

@test "--unique prints its key as kv-get --keys does" {
	run -0 kv-set --unique "{q}$raw\\" v
	assert_output "$(kv-get --keys)"
	assert_output --partial "{q}$as_text\\\\"
}

@test "JSON records escape DEL and C1 controls, and read back unchanged" {
	kv-set "$raw" "$raw"
	run -0 kv-get -j --prefix ''
	assert_output "{\"key\":\"$as_json\",\"value\":\"$as_json\"}"
	kv-set -d copy --bulk -j <<<"$output"
	[ "$(kv-get -d copy "$raw")" = "$raw" ]
}

@test "single values, -0, dumps and the protocol keep their bytes" {
	kv-set k "$raw"
	[ "$(kv-get k)" = "$raw" ]
	kv-get -0 --prefix k | cmp - <(printf 'k\0%s\0' "$raw")
	kv-get --dump | grep -qF $'\\u001b\x7f\xc2\x9b\\n'
	talk '{"op":"get","key":"k"}' | grep -qF $'\\u001b\x7f\xc2\x9b\\n'
}

@test "kv-watch escapes controls in lines and in JSON" {
	kv-set "$raw" "$raw"
	run -0 kv-watch --prefix é -n 1
	assert_output --partial "$as_text"$'\t'"$as_text"
	run -0 kv-watch --prefix é -n 1 -j
	assert_output --partial "\"key\":\"$as_json\",\"value\":\"$as_json\""
}

@test "search results escape controls in lines and in JSON" {
	kv-set "$raw" "word $raw"
	run -0 kv-search -v word
	assert_output "$as_text"$'\t'"word $as_text"
	run -0 kv-search -j -v word
	assert_output --partial "\"key\":\"$as_json\""
	assert_output --partial "\"value\":\"word $as_json\""
}

@test "a lock's name and holder are escaped in the list and in a refusal" {
	talk "{\"op\":\"lock\",\"key\":\"$as_json\",\"ttl\":600,\"value\":\"$as_json\\t$as_json\\tmore\\tunique\"}"
	run -0 kv-lock --list
	[ "${#lines[@]}" -eq 1 ]
	assert_equal "$(cut -f 1,3,4 <<<"$output")" \
		"$as_text"$'\t'"$as_text"$'\t'"$as_text\\tmore"
	run kv-lock --no-wait "$raw" true
	assert_failure
	assert_output --partial "held by $as_text, process $as_text,"
}

# bats test_tags=full
@test "the name of a lost lock is escaped" {
	run kv-lock --ttl 6 "$raw" sh -c "kill -KILL $server; exec sleep 60"
	assert_failure
	assert_output --partial "the lock '$as_text' "
}

@test "a message that quotes an argument is one line of text" {
	run -2 kv-set --ttl "$raw"$'\xff' k v
	assert_line --index 0 --partial "'$as_text\\377'"
	run kv-set --bulk "$raw"
	assert_failure
	assert_line --index 0 --partial "'$as_text'"
}

@test "each entry of the server's log is one line of text" {
	stop_server
	start_server --socket "$PWD/$raw"
	grep -qF "and $PWD/$as_text" s.log
}
