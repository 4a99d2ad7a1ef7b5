# damage_system.bats - a damaged system key or job disables nothing else, and
# each has a way out that keeps its guarantee.
# shellcheck disable=SC2154 # the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
}

# damage_after TEXT - changes the bytes after its last occurrence in the log.
damage_after() {
	local log at

	log=$(LC_ALL=C grep -laF "$1" s/*.log | tail -n 1)
	at=$(LC_ALL=C grep -aboF "$1" "$log" | tail -n 1 | cut -d : -f 1)
	flip "$log" $((at + ${#1}))
	flip "$log" $((at + ${#1} + 1))
}

token() {
	kv-lock name printenv KV_LOCK_TOKEN
}

# request OP KEY HOLDER [MEMBERS] - prints the error, or "ok".
request() {
	talk "{\"op\":\"$1\",\"key\":\"$2\",\"value\":\"$3\"${4:-}}" |
		jq -r '.error // "ok"'
}

# take HOLDER - prints the key of the job.
take() {
	talk "{\"op\":\"take\",\"prefix\":\"q:\",\"value\":\"$1\",\"ttl\":600}" |
		jq -r '.error // .key'
}

raise_floor() {
	talk "{\"op\":\"raise_floor\",\"value\":\"$1\"}" | jq -en input.ok
}

work() {
	kv-queue work "$@" q: printenv KV_KEY
}

@test "either copy of the token floor replaces the other, however high it is" {
	start_server
	raise_floor 5000000000000000
	for copy in kv:floor kv:spare-floor kv:floor; do
		last=$(token)
		stop_server
		damage_after $copy
		kv-get -d s --dump | grep -q '"floor":"5000'
		start_server
		[ "$(token)" -gt "$last" ]
		[ "$(server_info damaged_items)" -eq 0 ]
	done
}

# bats test_tags=quick
@test "loading a dump replaces a token floor that is lost, and tokens rise" {
	kv-set -d other a 1
	kv-get -d other --dump >dump
	kv-set -d s --bulk dump
	last=$(kv-set -d s --unique n x)
	damage_after kv:floor
	damage_after kv:spare-floor
	run -65 kv-set -d s --unique n x
	assert_output --partial 'the token floor is damaged: load a dump'
	run -65 kv-serve --salvage -d s --to new
	kv-set -d s --bulk dump
	for store in s new; do
		kv-del -d $store "$last"
		[[ $(kv-set -d $store --unique n x) > $last ]]
		kv-get -d $store --dump >/dev/null
	done
}

# bats test_tags=quick
@test "a damaged lock ends with its lease" {
	start_server
	last=$(token)
	assert_equal "$(request lock name first ',"ttl":1')" ok
	damage_after kv:lock:name
	[ "$(token)" -gt $((last + 1)) ]
}

# bats test_tags=quick
@test "only its holder releases a damaged lock whose lease is known" {
	start_server
	assert_equal "$(request lock name first ',"ttl":600')" ok
	damage_after kv:lock:name
	assert_equal "$(request unlock name second)" DAMAGED
	run -1 kv-lock -n name true
	assert_equal "$(request unlock name first)" ok
	kv-lock -n name true
}

@test "after a restart, an operator releases a damaged lock, and no contender" {
	start_server
	last=$(token)
	assert_equal "$(request lock name first ',"ttl":600')" ok
	stop_server
	damage_after kv:lock:name
	start_server
	for _ in 1 2; do
		run -65 kv-lock name true
		assert_output --partial "the lock 'name' is damaged"
	done
	kv-lock other true
	assert_equal "$(request unlock name operator)" ok
	[ "$(token)" -gt $((last + 1)) ]
}

@test "a worker runs the other jobs, and then names the damaged ones" {
	start_server
	seq -f 'q:%03g' 300 | sed 's/$/\tpayload/' | kv-set --bulk
	kv-del --prefix q:2
	damage_after q:001
	damage_after q:150
	run -65 --separate-stderr work
	[ ${#lines[@]} -eq 198 ]
	[[ $stderr = *"the job 'q:001' is damaged: set or delete its key"* ]]
	assert_equal "$(take waiting)" CONDITION
	kv-set q:001 again
	kv-del q:150
	assert_equal "$(work)" q:001
}

@test "a queue with a cursor reports its damaged jobs too" {
	start_server
	seq -f 'q:%02g' 12 | sed 's/$/\tpayload/' | kv-set --bulk
	for job in q:{01..10}; do damage_after "$job"; done
	run -65 --separate-stderr work
	assert_output $'q:11\nq:12'
	kv-set q:05 again
	run -65 --separate-stderr work
	assert_output q:05
}

@test "a cluster repairs a job in its turn, and skips one that no node has" {
	start_cluster 3 --scrub-rate 0
	export KV_ADDR=127.0.0.1:${ports[n1]}
	printf 'q:1\tlost once\nq:2\tlost everywhere\nq:3\tx\n' | kv-set --bulk
	for node in n1 n2 n3; do
		eventually grep -q 'lost everywhere' "$node"/*.log
		await_info $node lag 0
	done
	for node in n1 n2 n3; do flip_text $node 'lost everywhere'; done
	flip_text "$(leader_of n1)" 'lost once'
	run -65 --separate-stderr work
	assert_output $'q:1\nq:3'
}

@test "a job with a damaged lock is not run twice, and blocks no other" {
	start_server
	kv-set q:1 x
	kv-set q:2 x
	assert_equal "$(take worker)" q:1
	stop_server
	damage_after kv:lock:q:1
	start_server
	run -65 --separate-stderr work
	assert_output q:2
	[[ $stderr = *"the lock 'q:1' is damaged"* ]]
	assert_equal "$(request unlock q:1 operator)" ok
	assert_equal "$(work)" q:1
}

@test "damaged job state is discarded, but not the job's delay" {
	start_server
	delayed=$(kv-set --unique --delay 600 q: x)
	kv-set q:a x
	assert_equal "$(take worker)" q:a
	damage_after "kv:job:$delayed"
	damage_after kv:job:q:a
	assert_equal "$(request unlock q:a worker)" ok
	restart_server
	assert_equal "$(work -n)" q:a
	eventually kv-lock --list --json q:
	assert_equal "$(take worker)" CONDITION
	[ "$(server_info damaged_items)" -eq 0 ]
}

@test "the vector dimension outlives its record, without a server and in salvage" {
	seq -f 'a%g' 3000 | sed 's/$/\tx/' | kv-set -d s --bulk
	kv-set -d s --vector <(echo '[1,2,3]') v:1 x
	damage_after kv:dims
	run -65 kv-serve --salvage -d s --to new
	for store in s new; do
		kv-search -d $store --near <(echo '[1,2,4]') | grep -q ^v:1
		run -65 kv-set -d $store --vector <(echo '[1,2]') v:2 x
		assert_output --partial 'wrong vector dimension'
		kv-set -d $store --vector <(echo '[3,2,1]') v:2 x
	done
}
