# budget.bats - memory that clients take for what they do not finish: half of a
# request, a reply that is not fetched.
# bats file_tags=full,threads

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

# small_server [OPTION...] - with a tenth of the usual limits.
small_server() {
	start_server --max-line 26000000 --max-buffers 52000000 "$@"
}

@test "ten requests that are left half-sent stay within the budget, and end" {
	small_server --stall-timeout 4
	before=$(anonymous_memory)
	"$tests/socket" begin "$KV_ADDR" 10 25000000 >answers 3>&- &
	set_deadline
	until [ "$(wc -l <answers)" -eq 10 ]; do
		check_deadline
		[ "$(server_info unfinished_bytes)" -le 60000000 ]
		sanitized || [ $(($(anonymous_memory) - before)) -lt 65000 ]
		kv-set --timeout 3 small value
	done
	[ "$(jq -r .error answers | sort -u)" = TIMEOUT ]
	[ "$(server_info connections_timed_out)" -eq 10 ]
	[ "$(server_info unfinished_bytes)" -eq 0 ]
	run -1 kv-get k
}

@test "requests that do not fit together are all carried out" {
	small_server
	for i in 1 2 3 4 5 6; do
		head -c 20000000 /dev/zero | tr '\0' "$i" |
			kv-set --timeout 60 "key$i" - 3>&- &
		setters[i]=$!
	done
	for i in 1 2 3 4 5 6; do
		reap "${setters[i]}"
		[ "$(kv-get "key$i" | tr -cd "$i" | wc -c)" -eq 20000000 ]
	done
}

@test "a sender that is slow but steady succeeds, however long it takes" {
	small_server --stall-timeout 3
	{
		printf '{"op":"set","key":"slow","value":"'
		head -c 10000000 /dev/zero | tr '\0' v
		printf '"}\n'
	} | "$tests/socket" drip "$KV_ADDR" 5 | grep -q '"ok":true'
	[ "$(kv-get slow | wc -c)" -eq 10000000 ]
}

@test "a connection that has nothing begun may be silent for ever" {
	small_server --stall-timeout 0.3
	exec {idle}<>"/dev/tcp/127.0.0.1/$port"
	printf 'PING\r\n' >&"$idle"
	read -r -t 60 answer <&"$idle"
	printf 'PI' | "$tests/socket" hold "$KV_ADDR" >/dev/null 3>&- &
	set_deadline
	until [ "$(server_info connections_timed_out)" -eq 1 ]; do check_deadline; done
	kill $!
	printf 'PING\r\n' >&"$idle"
	read -r -t 60 answer <&"$idle"
	[ "$answer" = $'+PONG\r' ]
}

# bats test_tags=quick
@test "a transaction that is never ended counts as a request" {
	small_server --stall-timeout 0.3
	exec {idle}<>"/dev/tcp/127.0.0.1/$port"
	value=$(head -c 60000 /dev/zero | tr '\0' v)
	printf 'MULTI\r\nSET a %s\r\nSET b %s\r\n' "$value" "$value" >request
	# In one write: the server closes at the first pause.
	cat request >&"$idle"
	run cat <&"$idle"
	assert_line --partial 'ERR timed out waiting for the rest of the request'
	run -1 kv-get a
}

# Keeps a connection that asks for the value of a megabyte and reads nothing.
ask_and_forget() {
	mkfifo "forgotten$1"
	echo '{"op":"get","key":"big"}' |
		"$tests/socket" hold "$KV_ADDR" >"forgotten$1" 3>&- &
	read -r -t 60 _ <"forgotten$1"
	forgotten[$1]=$!
}

@test "replies that are not fetched keep nobody out, and large ones for a while" {
	start_server --max-line 1100000 --max-buffers 1100000 \
		--stall-timeout 5
	head -c 1000000 /dev/zero | tr '\0' v | kv-set big -
	kv-set small value
	ask_and_forget 1
	ask_and_forget 2
	set_deadline
	until [ "$(server_info unread_bytes)" -gt 1100000 ]; do check_deadline; done
	[ "$(kv-get small)" = value ]
	[ "$(server_info connections_timed_out)" -eq 0 ]
	[ "$(kv-get --timeout 60 big | wc -c)" -eq 1000000 ]
	[ "$(redis-cli -s s/kv.sock get big | wc -c)" -eq 1000001 ]
	[ "$(server_info connections_timed_out)" -ge 1 ]
}

# clients_with FIELD - how many who speak JSON have more than 0 in FIELD.
clients_with() {
	redis-cli -s s/kv.sock client list | grep 'cmd=json' |
		grep -c " $1=[1-9]" || true
}

# bats test_tags=quick
@test "who waits for room is told again when another has taken it" {
	# Only the waiters of one event loop get the room in order of arrival.
	start_server --max-line 1100000 --max-buffers 1100000 --threads 1
	head -c 1000000 /dev/zero | tr '\0' v | kv-set big -
	for i in 1 2; do
		ask_and_forget $i
		set_deadline
		until [ "$(clients_with omem)" -eq $i ]; do check_deadline; done
	done
	ask_and_forget 3
	set_deadline
	until [ "$(clients_with qbuf)" -eq 1 ]; do check_deadline; done
	kv-get --timeout 20 big >got 3>&- &
	getter=$!
	set_deadline
	until [ "$(clients_with qbuf)" -eq 2 ]; do check_deadline; done
	kill "${forgotten[1]}"
	set_deadline
	until [ "$(clients_with qbuf)" -eq 1 ]; do check_deadline; done
	[ ! -s got ]
	kill "${forgotten[2]}"
	reap $getter
	[ "$(wc -c <got)" -eq 1000000 ]
}

@test "slow readers are closed while others wait for the room, and only then" {
	start_server --max-line 1100000 --max-buffers 1100000 \
		--stall-timeout 2
	head -c 1000000 /dev/zero | tr '\0' v | kv-set big -
	for _ in 1 2; do
		echo '{"op":"get","key":"big"}' |
			"$tests/socket" sip "$KV_ADDR" 20000 3>&- &
	done
	set_deadline
	until [ "$(server_info unread_bytes)" -gt 1100000 ]; do check_deadline; done
	[ "$(server_info connections_timed_out)" -eq 0 ]
	[ "$(kv-get --timeout 30 big | wc -c)" -eq 1000000 ]
	[ "$(server_info connections_timed_out)" -ge 1 ]
}

@test "whoever does not fetch a reply may take his time while there is room" {
	head -c 1000000 /dev/zero | tr '\0' v | kv-set -d s big -
	start_server --stall-timeout 0.2
	ask_and_forget 1
	printf 'PI' | "$tests/socket" hold "$KV_ADDR" >/dev/null 3>&- &
	set_deadline
	until [ "$(server_info connections_timed_out)" -eq 1 ]; do check_deadline; done
	[ "$(server_info unread_bytes)" -gt 0 ]
}

@test "many small replies to somebody who fetches none are few while there is no room" {
	start_server --max-line 1100000 --max-buffers 1100000
	seq 3000 | awk '{ printf "k%04d\t%01000d\n", $1, $1 }' | kv-set --bulk --chunk 500
	for i in $(seq 20); do
		exec {fd}<>"/dev/tcp/127.0.0.1/$port"
		yes '{"op":"scan"}' | head -n 50 >&"$fd"
	done
	set_deadline
	until [ "$(server_info unread_bytes)" -gt 1100000 ]; do check_deadline; done
	[ "$(kv-get k0001 | wc -c)" -eq 1000 ]
	# 20 at 256 KiB and one more reply each, and what came before.
	[ "$(server_info unread_bytes)" -lt 13000000 ]
	[ "$(server_info unread_bytes)" -gt 1100000 ]
}

# bats test_tags=quick
@test "a budget below --max-line is refused" {
	run -2 kv-serve -d s --max-line 5000 --max-buffers 4999
	assert_output --partial 'must be at least --max-line'
}
