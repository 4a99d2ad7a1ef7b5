#!/usr/bin/env bats
# A restore keeps the delays of jobs, and the jobs and keys that it does not cover.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # each test has its own variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

add_jobs() {
	kv-set colour blue
	kv-queue add q: ready
	kv-queue add --delay 1h --ttl 2h q: hour
	seq 600 | kv-queue add --lines --delay 1d q:
	kv-set "$(kv-queue add --delay 1h q: old)" rewritten
} >/dev/null

# The time of the next try shows that each job has its own delay.
jobs_of() {
	kv-queue list -v "$@" q:
}

# bats test_tags=quick
@test "a dump keeps delays, on a directory and a server" {
	KV_DIR=old add_jobs
	kv-get -d old --dump >dump
	assert_equal "$(grep -c due_ms dump)" 601
	start_server
	for store in new s; do
		for options in '' '' '--force --replace='; do
			# shellcheck disable=SC2086 # several words
			kv-set -d $store --bulk $options dump
			assert_equal "$(jobs_of -d $store)" "$(jobs_of -d old)"
		done
		assert_equal "$(kv-queue work -d $store -n --arg q: echo | xargs)" 'ready rewritten'
	done
}

@test "a dump of many pages, or of a range, has the delays of its own keys" {
	start_server
	kv-queue add --delay 1h a: first
	seq 20000 | awk '{ printf "m:%d\t%01000d\n", $1, 0 }' | kv-set --bulk
	seq 2500 | kv-queue add --lines --delay 1h z: >/dev/null
	assert_equal "$(kv-get --dump | grep -c due_ms)" 2501
	assert_equal "$(kv-get --dump -p a: | grep -c due_ms)" 1
	assert_equal "$(kv-get --dump --range b zz | grep -c due_ms)" 2500
	assert_regex "$(kv-get --dump -p m:77 | sed -n 1p)" '"kv_dump":3'
}

# bats test_tags=quick
@test "a restored job runs when it is due" {
	kv-queue add -d old --delay 2 q: due
	kv-get -d old --dump >dump
	start_server
	kv-set --bulk dump
	run -0 kv-queue work -w 60 --arg q: sh -c 'date +%s%3N; kill -URG $PPID'
	assert [ "$output" -ge "$(jq -r 'select(.due_ms).due_ms - 50' dump)" ]
}

# bats test_tags=quick
@test "an archive keeps delays in bases and increments, and after pruning" {
	export KV_DIR=old
	kv-queue add --delay 1h q: base
	kv-backup archive
	add_jobs
	kv-lock --hold 1h colour true
	kv-backup archive
	cmp <(kv-backup --dump archive) <(kv-get --dump)
	assert_equal "$(kv-backup --dump -p colour archive | sed -n 2p)" '{"key":"colour","value":"blue"}'
	kv-backup --prune --keep 0s archive
	kv-backup --dump archive | kv-set -d new --bulk
	assert_equal "$(jobs_of -d new)" "$(jobs_of)"
}

@test "a cluster dumps, archives and restores delays" {
	kv_setup
	add_jobs
	before=$(jobs_of)
	kv-get --dump >dump
	kv-backup archive
	cmp <(kv-backup --dump archive) dump
	kv-del -f -p q:
	kv-set --bulk dump
	assert_equal "$(jobs_of)" "$before"
}

@test "a dump that would overwrite a new job stores nothing" {
	kv-queue add -d lost mail: old
	seq -f $'a:%g\tsome text that makes the dump several writes' 30000 | kv-set -d lost --bulk
	kv-get -d lost --dump >dump
	export KV_DIR=s
	key=$(kv-queue add mail: new)
	run -65 kv-set --bulk dump
	assert_output --partial "'$key'"
	assert_equal "$(kv-get -v -p '')" new
	kv-set --bulk --force dump
	assert_equal "$(kv-get "$key")" old
	kv-set --bulk dump
}

# bats test_tags=quick
@test "a job that was added after a restore is not overwritten either" {
	kv-set -d lost colour blue
	kv-get -d lost --dump | kv-set -d s --bulk
	key=$(kv-queue add -d s mail: new)
	kv-set -d lost "$key" old
	kv-get -d lost --dump >dump
	run -65 kv-set -d s --bulk dump
	assert_output --partial "'$key'"
	assert_equal "$(kv-get -d s "$key")" new
}

# bats test_tags=quick
@test "a key that only has the length of a serial number is overwritten" {
	export KV_DIR=s
	printf '%s\told\n' card:4111111111111111 account:0000000123456789 | kv-set --bulk
	kv-get --dump >dump
	kv-get -k | sed 's/$/\tnew/' | kv-set --bulk
	kv-set --bulk dump
	assert_equal "$(kv-get -v -p '' | xargs)" 'old old'
}

@test "--replace with a bare name takes numbered keys, and refuses neighbours" {
	export KV_DIR=s
	printf 'doc%s\told\n' '' 1 2 | kv-set --bulk
	kv-set --bulk --replace doc <<<$'doc3\tnew'
	assert_equal "$(kv-get -k)" doc3
	run -2 kv-set --bulk --replace doc <<<$'doc:1\tnew'
	kv-get --dump -p doc >dump
	kv-watch --once --json doc >stream
	kv-set doctor keep
	run -2 kv-set --bulk --replace doc <<<$'doc4\tnew'
	assert_output --partial "'doctor'"
	run -2 kv-set --bulk --replace doc dump
	run -2 kv-set --bulk --replace doc stream
	assert_equal "$(kv-get -k | xargs)" 'doc3 doctor'
}

@test "a mirror refuses a reset after it has resumed" {
	mirror() { kv-watch -d source --once --json --state pos a: | kv-set -d copy --bulk "$@"; }
	kv-set -d copy other 1
	kv-set -d source a:1 1
	run -0 mirror
	assert_output ''
	cp pos old
	rm -r source
	kv-set -d source a:2 2
	run -65 mirror
	assert_equal "$(kv-get -d copy -k | xargs)" 'a:1 other'
	cp old pos
	mirror --replace a:
	assert_equal "$(kv-get -d copy -k | xargs)" 'a:2 other'
}

@test "a restore into a damaged store names a new directory" {
	export KV_DIR=s
	seq -f $'key:%g\tvalue' 2000 | kv-set --bulk
	kv-get --dump >dump
	truncate -s 4096 s/*.log
	run -65 kv-set --bulk dump
	assert_output --partial 'new directory'
	refute_output --partial again
}

@test "a stale dump needs no quorum, and keeps delays" {
	in_ceph && skip 'these are clusters without Ceph'
	for mode in masterless raft; do
		kv_setup --nodes 3 --mode $mode
		kv-set colour blue
		[ $mode != raft ] || kv-queue add --delay 1h q: job
		kv-get --dump >whole
		last=$(kv_address n1)
		eventually sh -c "kv-get -a $last --stale-ok --dump | cmp - whole"
		kv-cluster down n2
		kv-cluster down n3
		kv-get -a "$last" --stale-ok --dump | cmp - whole
		kv_teardown
	done
	grep -q due_ms whole
}
