#!/usr/bin/env bats
# A load that cannot compare its records with the store writes them all.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	umask 077
	unset KV_TOKEN_FILE
}

@test "a user who may write but not read loads a document again" {
	head -c 32 /dev/urandom | base64 >token
	echo "deploy $(kv-serve --hash-token <token) w:app:" >users
	start_server --users users
	deploy() { KV_TOKEN_FILE=token KV_ADDR=127.0.0.1:$port "$@"; }
	for value in 1 2; do
		printf 'A=same\nB=%s\n' $value >f.env
		deploy kv-set --bulk -p app: f.env
		assert_equal "$(kv-get -p app: | xargs)" "app:A same app:B $value"
	done
	run -77 deploy kv-get app:A
}
