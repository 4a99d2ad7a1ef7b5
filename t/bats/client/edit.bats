# edit.bats - kv-edit.
# shellcheck disable=SC2016 # for the shells that it starts
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s TMPDIR=$PWD/tmp
	unset VISUAL
	mkdir tmp
}

# bats test_tags=quick
@test "a filter changes the value, and the expiry time and the vector stay" {
	echo '[1,2]' | kv-set --ttl 1h --vector - k old
	before=$(kv-get --dump | sed -n 2p)
	kv-edit k sed s/old/new/
	assert_equal "$(kv-get --dump | sed -n 2p)" "${before/old/new}"
}

# bats test_tags=quick
@test "a filter that fails, prints nothing or never ends changes nothing" {
	kv-set k old
	run -3 kv-edit k sh -c 'echo half; exit 3'
	run -65 kv-edit k true
	run -65 kv-edit k echo
	run -65 kv-edit k yes
	run -127 kv-edit k no-such-program
	run -2 kv-edit k -x
	kv-edit k cat
	[ "$(kv-get k)" = old ]
	[ "$(kv-get --print-version k)" = 1 ]
}

# bats test_tags=quick
@test "a final newline stays only if the value had one, or with --exact" {
	kv-set k a
	kv-edit k echo b
	kv-get k | cmp - <(printf b)
	kv-edit --exact k echo c
	kv-edit k echo d
	kv-get k | cmp - <(echo d)
}

# bats test_tags=quick
@test "a missing key needs --default, and a collection is refused" {
	echo '{"key":"l","type":"list","value":["a"]}' | kv-set -b -j
	run -1 kv-edit k cat
	[ "$(kv-edit --default 1 --print k jq '. + 1')" = 2 ]
	run -65 kv-edit l cat
}

# bats test_tags=quick
@test "a filter runs again after a conflict, up to --tries" {
	kv-set k 1
	kv-edit k sh -c '[ -e ran ] || kv-set k 10; touch ran; jq ". + 1"'
	[ "$(kv-get k)" = 11 ]
	run -1 kv-edit --tries 2 k sh -c 'kv-set --add 1 k >/dev/null; echo 0'
	[ "$(kv-get k)" = 13 ]
}

# bats test_tags=quick
@test "an editor's text is stored, or else kept in its file" {
	kv-set k old
	EDITOR='true; LC_ALL=C sed -i s/old/new/' kv-edit k
	[ "$(kv-get k)" = new ]
	[ -z "$(ls tmp)" ]
	EDITOR='sh -c "kv-set k other; echo mine >\$0"' run -1 kv-edit k
	assert_output --partial "$(echo "$TMPDIR"/kv-edit.*)"
	[ "$(cat tmp/*)" = mine ]
	[ "$(stat -c %a tmp/*)" = 600 ]
	rm tmp/*
	EDITOR='sh -c "echo draft >\$0; exit 4"' run -4 kv-edit k
	[ "$(cat tmp/*)" = draft ]
	[ "$(kv-get k)" = other ]
}

# bats test_tags=quick
@test "an editor that changes nothing is reported, and a filter is not" {
	kv-set k old
	EDITOR=true run -0 kv-edit k
	assert_output --partial 'exited without a change'
	[ -z "$(ls tmp)" ]
	run -0 kv-edit k cat
	assert_output ''
}

# bats test_tags=quick
@test "after SIGTERM, the editor's file is removed or named" {
	kv-set k old
	EDITOR='kill $PPID; tail -f' run -143 kv-edit k
	[ -z "$(ls tmp)" ]
	EDITOR='echo draft >$1; kill $PPID; tail -f' run -143 kv-edit k
	assert_output --partial "$(echo "$TMPDIR"/*)"
	[ "$(cat tmp/*)" = draft ]
	[ "$(kv-get k)" = old ]
}

@test "a script that breaks JSON is refused, unless forced" {
	for value in '{"a":"x"}' ' ["x"] ' '"x"' $'{}\n["x"]'; do
		kv-set k "$value"
		EDITOR='sed -i s/x/y/' run -0 kv-edit k
		assert_output ''
		EDITOR='sed -i s/y.//' run -65 kv-edit k
		assert_output --partial --force
		[ "$(kv-get k)" = "${value/x/y}" ]
		EDITOR='sed -i s/y.//' run -0 kv-edit --force k
		assert_output ''
		[ "$(kv-get k)" = "${value/x?/}" ]
	done
	run -65 kv-edit --default '["x"]' filtered sed 's/x/\n/'
	assert_output --partial 'at byte 3'
	run -1 kv-get filtered
	run -0 kv-edit --default 5 number echo five
	assert_output ''
}

@test "JSON beyond the protocol's limits is still JSON, and still checked" {
	deep=$(printf '[%.0s' {1..1000})
	for value in '"\u0000"' '"\ud800"' "$(printf '1%070d' 0)" "$deep${deep//[/]}"; do
		kv-set k '[]'
		run -0 kv-edit k echo "[$value]"
		assert_output ''
		run -65 kv-edit k echo "[$value,NaN]"
		assert_output --partial 'no longer JSON'
	done
	run -65 kv-edit --default '[]' deeper echo "$deep$deep"
	assert_output --partial 'cannot be checked'
}

@test "a person who breaks JSON can edit again, quit or store it" {
	# It is as slow as a person, and removes one character.
	export EDITOR='sed -i "s/.]/]/"'
	kv-set k '[1,2,3]'
	run -0 script -qec 'kv-edit k' /dev/null <<<$'what\n'
	[ "$(kv-get k)" = '[1,2]' ]
	run -65 script -qec 'kv-edit k' /dev/null <<<q
	[ "$(kv-get k) $(cat tmp/*)" = '[1,2] [1,]' ]
	run -0 script -qec 'kv-edit k' /dev/null <<<s
	[ "$(kv-get k)" = '[1,]' ]
}

@test "the editor's file has an extension that suits the value" {
	export EDITOR=echo
	[[ $(kv-edit --default '{}' a) == *.json ]]
	[[ $(kv-edit --default 'a: 1' app/b.yaml) == *.yaml ]]
	[[ $(kv-edit --default text c.gz) == *.txt ]]
	[[ $(kv-edit --default '' d) == *.txt ]]
}

# count_through_failover PROCESSES TIMES
count_through_failover() {
	cat >script <<-'END'
		first=$(kv-set --print-version k '{"n":0}')
		for _ in $(seq "$1"); do
			for _ in $(seq "$2"); do
				kv-edit -t 60 k awk -F '[:}]' \
					'{ print "{\"n\":" $2 + 1 "}" }' || echo failed
			done &
		done
		kv-watch k -t 60 -n 10 --after "$first" >/dev/null
		kv-cluster down "$(kv-cluster status -j | jq -r .leader)" >/dev/null
		wait
		kv-get -t 60 k
	END
	unset KV_DIR
	run -0 kv-cluster run -- bash script "$@" 3>&-
	assert_output "{\"n\":$(($1 * $2))}"
}

@test "concurrent edits lose nothing in a failover" {
	count_through_failover 4 20
}

@test "20 processes count to 1,000 through a failover" {
	count_through_failover 20 50
}

# bats test_tags=quick
@test "a filter ends when kv-edit is killed" {
	kv-set k 1
	run -143 kv-edit k sh -c 'exec 9>running; flock 9; kill $PPID; exec tail -f /dev/null'
	flock -w 60 running true
	[ "$(kv-get k)" = 1 ]
}
