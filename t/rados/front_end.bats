# front_end.bats - what is different when the keys are in Ceph.
# shellcheck disable=SC2034,SC2154 # the helper sets and reads variables

setup() {
	load ../bats/support/helper
	load front_ends
	no_change_log=1 # these tests count the objects of large values
	cd "$BATS_TEST_TMPDIR" || exit
}

large_values_are() { [ "$(objects ls | grep -c '^kv\.value\.')" -eq "$1" ]; }
tagged() { seq "$1" "$2" | sed 's/.*/{t}&\tv/'; }

@test "the examples of kv-ceph(7) run" {
	sed -n '/^\.Sh EXAMPLES/,$p' "$source_dir/man/kv-ceph.7" |
		sed -n '/^\.Bd/,/^\.Ed/{/^\./!p}' |
		sed "s/\\\\e/\\\\/g; s|kv/demo|$pool|" >script
	run -0 bash -euo pipefail script 3>&-
	assert_line $'user:{1}:name\tada'
	[ "$(kv-get -d copy --count)" -eq 1003 ]
}

@test "the commands of kv-ceph(7) list a store, and delete it" {
	start_server
	kv-set colour blue
	stop_server
	sed -n "s/^\(rados -p kv .*\)/\1/p" "$source_dir/man/kv-ceph.7" |
		sed "s/\\\\e/\\\\/g; s/demo/$namespace-s/g" >script
	run -0 bash -euo pipefail script
	assert_line "$pool-s"
	assert_equal "$(objects ls)" ''
}

@test "a write across tags is refused, and the way is named" {
	start_server
	run -2 kv-set --bulk < <(numbers 2)
	assert_output --regexp 'share a hash tag.*--per-tag'
	numbers 2 | kv-set --bulk --per-tag
	run -2 kv-del key1 key2
	run -2 kv-del --prefix key
	run -2 kv-set --unique job: 1
	for words in 'mset a 1 b 2' 'rename key1 a' flushall \
		$'multi\nset a 1\ndbsize\nexec' $'watch b\nmulti\nset a 1\nexec'; do
		run -0 redis-cli -p "$port" <<<"$words"
		assert_output --partial 'ERR in Ceph mode, all keys'
	done
	assert_equal "$(dump)" "$(numbers 2)"
}

@test "a dump goes in, through buckets that are split, and comes back the same" {
	start_two --buckets 2 --bucket-keys 500
	numbers 5000 | kv-set -d local --bulk --ttl 1000
	head -c 200000 /dev/urandom | kv-set -d local large -
	kv-get -d local --dump | tee before | kv-set --bulk
	split() { [ "$(server_info splits)" -ge 14 ]; }
	eventually split
	kv-get -d t --dump | cmp - before
}

@test "a tag does not outgrow a bucket" {
	start_server --bucket-keys 300
	tagged 1 200 | kv-set --bulk
	kv-del '{t}7'
	tagged 1 250 | kv-set --bulk
	tagged 200 300 | kv-set --bulk
	run -65 kv-set '{t}more' 1
	assert_output --partial 'hash tag {t} would have 301 keys'
	tagged 1 300 | kv-set --bulk
	kv-del '{t}1'
	kv-set '{t}more' 1
}

@test "new keys of a tag come in order, from whichever front end" {
	start_two
	for dir in s t s t; do
		kv-set -d $dir --unique '{jobs}' $dir
	done >made
	kv-get --keys | cmp - made
}

@test "a write that is repeated at another front end is done once" {
	start_two
	who='"key":"n","client":"00112233445566778899aabbccddeeff","number"'
	run -0 talk "{\"op\":\"add\",\"by\":1,$who:1}"
	assert_equal "$(KV_ADDR=unix:t/kv.sock talk "{\"op\":\"add\",\"by\":1,$who:1}")" "$output"
	kv-del n
	# The second try finds nothing; the first comes late.
	talk "{\"op\":\"delete\",\"again\":true,$who:2}"
	kv-set n new
	talk "{\"op\":\"delete\",$who:2}"
	[ "$(kv-get n)" = new ]
}

@test "WATCH notices a key that came and went" {
	start_server
	for key in k '{t}k'; do
		run -0 redis-cli -p "$port" < <(printf '%s\n' "watch $key" \
			"set $key 1" "del $key" multi "set $key 2" exec)
		run -1 kv-get "$key"
	done
}

@test "a large value goes when it is replaced, deleted or has expired" {
	start_server
	head -c 65537 /dev/zero >value
	kv-set a - <value
	kv-set '{t}1' - <value
	kv-set --ttl 0.01 b - <value
	large_values_are 3
	tagged 1 20 | kv-set --bulk
	kv-del a
	eventually large_values_are 1
	restart_server --sweep 0.1
	eventually large_values_are 0
}

@test "damage is told, for that key alone" {
	start_server --buckets 1
	numbers 2 | kv-set --bulk --per-tag
	head -c 70000 /dev/zero | kv-set large -
	objects setomapval kv.0.0 $'kkey1\1' 'something else, long enough'
	run -65 kv-get key1
	value=$(objects ls | grep value)
	objects put "$value" - --offset 5 <<<x
	run -65 kv-get large
	objects rm "$value"
	run -65 kv-get large
	run -65 dump
	assert_line $'key2\tvalue 2'
	kv-set key1 'value 1'
	kv-del large
	assert_equal "$(dump)" "$(numbers 2)"
}

@test "a missing object is not taken for an empty one" {
	start_server --buckets 2
	objects rm kv.0.1 kv
	run -65 kv-get --count
	assert_output --partial "'kv.0.1' is missing"
	run -65 kv-serve --rados "$pool-s" --port 0
}

@test "no store is made in the directory of a front end that is away" {
	start_server
	stop_server
	run -69 kv-set -d s k v
	assert_output --partial "the keys of 's' are in Ceph"
	kv-set -d local k v
	run -2 kv-serve --rados "$pool" -d local
}

@test "a front end that cannot start says why" {
	start_server
	grep "created a new, empty store in Ceph pool '$pool-s'" s.log
	run -2 kv-serve --rados "$pool-s" --buckets 3
	assert_output --partial 'was created with --buckets 8'
	run -69 kv-serve --rados nosuch
	assert_output --partial 'ceph osd pool create'
	run -2 kv-serve --rados kv --ceph-conf nosuch
	run -2 kv-serve --rados kv --threads 2
	[ ! -e kv-data ]
}

@test "--ceph-conf and --ceph-user say where to log in, and as who" {
	sed 's/^\[global\]/[client.ada]/' "$CEPH_CONF" >ada.conf
	CEPH_CONF=nosuch start_server --ceph-conf ada.conf --ceph-user ada
	kv-set a 1
	sed -i 's/client required = none/client required = cephx/' ada.conf
	run -77 kv-serve --rados kv --ceph-conf ada.conf --ceph-user ada
	assert_output --partial 'cannot authenticate to Ceph as client.ada'
}

@test "a client that does not read holds up only itself" {
	start_server
	head -c 1000000 /dev/zero | kv-set large -
	exec {fd}<>"/dev/tcp/127.0.0.1/$port"
	yes 'GET large' | head -n 200 >&"$fd"
	all_came() { [ "$(server_info requests)" -gt 200 ]; }
	eventually all_came
	kv-get large >/dev/null
	[ "$(server_info unread_bytes)" -lt 20000000 ]
	[ "$(head -c $((200 * 1000012)) <&"$fd" | tr -d '\0' | grep -c 1000000)" -eq 200 ]
}

@test "a large prefix is deleted tag by tag, or in chunks" {
	start_server
	numbers 100001 | kv-set --bulk --per-tag --chunk 5000
	[ "$(redis-cli -p "$port" keys 'key*' | sort -u | wc -l)" -eq 100001 ]
	run -2 kv-del --prefix key
	assert_output --partial 'kv-del --chunk'
	printf '%s\t1\n' 'k{t}' 'key{t}1' 'key9{t}' | kv-set --bulk
	run -0 kv-del --count --per-tag --prefix key
	assert_output 100003
	numbers 20000 | kv-set --bulk --per-tag
	printf '%s\tnew\n' key7 'key{t}' | kv-set --bulk --per-tag --force --replace ''
	[ "$(dump | xargs)" = 'key7 new key{t} new' ]
	kv-set 'k{t}' 1
	run -0 kv-del --count --chunk 2 --prefix k
	assert_output 3
	run -0 kv-get --count
	assert_output 0
}

@test "kv-backup takes full backups, which replace a prefix" {
	start_server
	numbers 200 | sed 's/^/{t}/' | kv-set --bulk
	run -0 kv-backup archive
	assert_output --partial 'kv-serve --change-log'
	kv-get --dump >before
	kv-set '{t}key1' changed
	kv-set '{t}key0' stray
	kv-backup --dump archive | kv-set --bulk --replace '{t}key'
	kv-get --dump | cmp - before
	run -2 kv-backup --follow archive
}

@test "kv-queue retries dead letters of one hash tag or many, and runs them" {
	start_server
	seq -f 'dead:{q}:%04g' 1500 | sed 's/$/\tv/' | kv-set --bulk
	kv-set '{q}:0700' newer
	run -1 --separate-stderr kv-queue retry '{q}:'
	assert_equal "${#lines[@]}" 1499
	assert_equal "$(kv-get -k -p dead:)" 'dead:{q}:0700'
	seq -f 'dead:any:{%g}' 9 | sed 's/$/\tv/' | kv-set --bulk --per-tag
	assert_equal "$(kv-queue retry any:)" "$(seq -f 'any:{%g}' 9)"
	seq 20 | kv-queue add --lines '{w}:'
	assert_equal "$(kv-queue work --arg '{w}:' echo)" "$(seq 20)"
}

# shellcheck disable=SC2016 # for the shells that it starts
@test "a batch has results, new jobs and cancellation within a hash tag" {
	start_server
	run -2 kv-queue work --results done: '{q}:' true
	assert_output --partial 'and so must its results'
	printf '%s\n' 0 3 | kv-queue add --lines --new '{q}:'
	run -1 kv-queue work --arg --tries 1 --results 'done:{q}:' '{q}:' sh -c 'exit "$1"' sh
	assert_equal "$(kv-get -j -p done: | jq -r '.value | fromjson | .status')" $'0\n3'
	run -0 kv-queue add --new --results 'done:{q}:' '{q}:' 0
	assert_output ''
	kv-queue retry '{q}:'
	assert_equal "$(kv-get -c -p done:)" 1
	run -0 kv-queue work --lease 6 '{q}:' sh -c 'kv-queue cancel "{q}:" "$KV_KEY"; exec sleep 600'
	assert_output --partial 'was cancelled'
	kv-cache k echo stored
	assert_equal "$(kv-cache k false)" stored
}

@test "kv-ls, kv-edit, kv-queue, kv-env and kv-stat work through a front end" {
	start_server
	seq 1000 1999 | sed 's/.*/{u}:&\tvalue/' | kv-set --bulk
	seq 600 | sed 's/.*/spread:&\tv/' | kv-set --bulk --per-tag
	kv-edit --default 1 app:n jq '. + 1'
	assert_equal "$(kv-ls)" $'1\t1\tapp:\n600\t~600\tspread:\n1000\t~5000\t{u}:'
	[ "$(kv-env -p app: printenv N)" = 2 ]
	job=$(kv-queue add '{q}:job:' x)
	run -1 kv-queue work --tries 1 --dead '{q}:dead:' '{q}:job:' false
	[ "$(kv-queue list -j '{q}:dead:' | jq .exit_status)" = 1 ]
	[ "$(kv-queue retry --dead '{q}:dead:' '{q}:job:')" = "$job" ]
	kv-lock --hold 1h nightly true
	run -1 kv-lock -n nightly true
	kv-stat -t 60 -a "127.0.0.1:$port,127.0.0.1:$port" --json >report
	jq -en 'input | .healthy and .mode == "rados" and (.nodes | length) == 2' report
}
