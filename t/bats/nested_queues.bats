# nested_queues.bats - queues whose prefixes begin with one another.

setup() {
	load helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# bats test_tags=full
@test "a cluster adds no job to a nested queue" {
	kv_setup
	jobs_stay_apart
}

@test "no job is added to a nested queue, with or without a server" {
	KV_DIR=direct jobs_stay_apart
	start_server
	jobs_stay_apart
}

jobs_stay_apart() {
	local inner

	for inner in 2 2026: :eu: s /é; do
		kv-queue add "mail$inner" inner
		[[ $(kv-queue add mail outer) =~ ^mail[0-9]{16}$ ]]
		[[ $(kv-set --unique --delay 1h mail outer) =~ ^mail[0-9]{16}$ ]]
	done
}

@test "a job goes after named jobs without extending their names" {
	export KV_DIR=s
	kv-set q:17 named
	kv-set q:sub:x inner
	[[ $(kv-queue add q: first) =~ ^q:~[0-9]{16}$ ]]
	kv-del q:sub:x
	kv-queue add q: second
	assert_equal "$(kv-get -v -p q: | xargs)" 'named first second'
}

@test "imported jobs are not overtaken or overwritten" {
	export KV_DIR=s
	seq -f $'q:%016.0f\told' 50 | kv-set --bulk
	kv-queue add q:sub: inner
	kv-queue add q: first
	kv-queue add q: second
	assert_equal "$(kv-get -v -p q: | uniq | xargs)" 'old first second inner'
	kv-queue add q:7: inner
	kv-queue add q: third
	assert_equal "$(kv-get -v -p q: | grep -c old)" 50
	assert_equal "$(kv-get -v -p q:7)" inner
}

@test "a new job never overtakes a waiting one, whatever its name" {
	local name n=0

	start_server
	for name in mail 17 170000000000000002 first0000000000000002 0000000000900000 \
		job-1798562729000000 1798562729000000000 '~home' été; do
		queue="{q$((++n))}:"
		kv-set "$queue$name" 1
		kv-queue add "${queue}zz:" nested
		kv-queue add "$queue" 2
		kv-queue add "${queue}7:" nested
		kv-queue add "$queue" 3
		assert_equal "$name $(kv-get -p "$queue" --values | grep -v nested | xargs)" "$name 1 2 3"
		assert_equal "$(kv-get -p "${queue}zz:" --count) $(kv-get -p "${queue}7:" --count)" '1 1'
	done
}
