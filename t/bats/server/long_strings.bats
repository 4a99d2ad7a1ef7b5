# long_strings.bats - strings that have grown, at the server's limits.

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

@test "a string that has grown past --max-line is restored" {
	start_server --max-line 64K
	kv-set a 1
	kv-set z 2
	kv-set --ttl 1h log ''
	for i in 1 2 3 4 5 6; do
		seq -f "é$i%g" 4000 | kv-set --append log -
	done
	kv-backup archive
	kv-backup --dump archive >saved
	kv-del a log z
	kv-set --bulk saved
	cmp <(grep '"key"' saved) <(kv-get --dump | grep '"key"')
	kv-set other 3
	kv-set --bulk --force --replace '' saved
	cmp <(grep '"key"' saved) <(kv-get --dump | grep '"key"')
}

# bats test_tags=full
@test "a masterless cluster never keeps a part of a string beyond --max-line" {
	load ../support/cluster
	seq 30000 | kv-set -d s log -
	kv-get -d s --dump >saved
	start_cluster 3 --mode masterless --max-line 64K
	# shellcheck disable=SC2154 # cluster.bash sets it
	local n1=127.0.0.1:${ports[n1]} n2=127.0.0.1:${ports[n2]}
	kv-set -a "$n1" log old
	run ! kv-set -a "$n1" --bulk saved
	[ "$(kv-get -a "$n1" log)" = old ]
	assert_output --partial 'raise --max-line'
	kill_node n1
	start_node n1 --mode masterless --max-line 1M
	kv-set -a "$n1" -t 60 --bulk saved
	cmp <(kv-get -a "$n2" log) <(kv-get -d s log)
}

@test "a string cannot grow beyond what the server can read" {
	start_server --max-memory 32M
	run -0 redis-cli -p "$port" setbit bits 200000000 1
	assert_output --partial 'raise --max-memory'
	[ "$(redis-cli -p "$port" setrange bits 99999 x)" = 100000 ]
	run -0 redis-cli -p "$port" setrange bits 25000000 x
	assert_output --partial 'raise --max-memory'
	[ "$(redis-cli -p "$port" strlen bits)" = 100000 ]
}

# bats test_tags=full
@test "a string beyond the memory limit is dumped, and never half restored" {
	seq 3000000 | kv-set -d s long -
	kv-set -d s --append long end
	kv-set -d s next 1
	start_server --max-memory 16M --search none
	kv-get -t 60 --dump >saved
	[ "$(grep -c '"key"' saved)" = 2 ]
	run ! kv-set -t 60 --bulk saved
	assert_output --partial "'long', which is now missing"
	run -1 kv-get long
}

# bats test_tags=full
@test "strings still grow when there is no memory for more keys" {
	start_server --max-memory 16M --search none
	seq 100000 >piece
	kv-set plain - <piece
	kv-set chunked - <piece
	kv-set --append chunked ''
	for chunk in 2000 100 5; do
		run ! kv-set -t 60 --bulk --chunk "$chunk" \
			<(seq -f "$chunk:%.0f$(printf %0200d 0)"$'\t' 1000000)
		assert_output --partial 'no memory for more keys'
	done
	for key in plain chunked; do
		kv-set --append "$key" - <piece
		[ "$(kv-get "$key" | cksum)" = "$(cat piece piece | cksum)" ]
	done
}
