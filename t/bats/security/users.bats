# users.bats - who may do what, and how a server learns who asks.
# bats file_tags=full,threads

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	umask 077
	unset KV_TOKEN_FILE
}

# add_user NAME RIGHT... - with a new token in NAME.token.
add_user() {
	local name=$1

	shift
	head -c 32 /dev/urandom | base64 >"$name.token"
	echo "$name $(kv-serve --hash-token <"$name.token") $*" >>users
}

# as NAME COMMAND... - runs it as that user, over TCP.
as() {
	KV_TOKEN_FILE=$1.token KV_ADDR=127.0.0.1:$port "${@:2}"
}

start_guarded() {
	add_user deploy rw:app: r:config:
	add_user root admin rw:
	start_server --users users
}

# bats test_tags=quick
@test "a user may do what the file says, and is told what not" {
	start_guarded
	kv-set config:x 1
	as deploy kv-set app:x 2
	[ "$(as deploy kv-get config:x)" = 1 ]
	run -77 as deploy kv-set config:x 2
	assert_output "kv-set: permission denied: 'deploy' may not write 'config:x'"
	run -77 as deploy kv-get secret
	assert_output "kv-get: permission denied: 'deploy' may not read 'secret'"
	run -77 as deploy kv-del config:x
	[ "$(as root kv-get config:x)" = 1 ]
}

# bats test_tags=quick
@test "a missing right names the key and its database as the user does" {
	start_guarded
	for command in 'kv-set app:x 1' 'kv-get app:x' 'kv-del app:x' 'kv-watch --once app:x' \
		'kv-edit --set a=1 app:x'; do
		# shellcheck disable=SC2086 # words
		run -77 as deploy ${command%% *} --db 3 ${command#* }
		assert_output --partial " 'app:x' in database 3"
	done
	run -77 as deploy kv-env --db 3 -p app:
	assert_output --partial " 'app:' in database 3"
}

# bats test_tags=quick
@test "a rename needs the rights to read and write the old name, and write the new" {
	! in_ceph || skip 'these names share no hash tag'
	add_user drop w:drop: rw:app:
	start_guarded
	printf '%s\t1\n' app:x config:x drop:x | kv-set --bulk
	run -77 as deploy kv-mv config:x app:y
	run -77 as deploy kv-mv app:x config:y
	run -77 as deploy kv-mv -p config: app:c:
	run -77 as deploy kv-mv -p app: ''
	run -77 as deploy kv-mv -p ap app:
	run -77 as drop kv-mv drop:x app:y
	run -77 as drop kv-mv -p drop: app:d:
	as deploy kv-mv -p app: app:old:
	assert_equal "$(kv-get -k -p '')" $'app:old:x\nconfig:x\ndrop:x'
}

# bats test_tags=quick
@test "deleting a listed key with spaces needs no right to read" {
	add_user drop w:drop:
	start_guarded
	kv-set 'drop:x ' 1
	as drop kv-del --keys-from - <<<'drop:x '
	run -1 kv-get 'drop:x '
}

@test "a store of unknown ID may be the archive's own, so several writes need --at" {
	! in_ceph || skip 'a front end tells every user its store'
	add_user writer rw:
	head -c 20000000 /dev/urandom | kv-set -d other large -
	kv-backup -d other archive
	start_server --users users
	run -2 as writer kv-backup --restore archive
	assert_output --partial 'kv-backup --restore --at 1 archive'
	as writer kv-backup --restore --at 1 archive
	assert_equal "$(kv-get -k)" large
	run ! compgen -G 'archive/restore.*'
}

@test "a user who cannot read replaces a prefix from a dump or an archive" {
	! in_ceph || skip 'a front end tells every user its store'
	add_user drop w:
	kv-set -d other p:a 1
	kv-get -d other --dump >dump
	kv-backup -d other archive
	start_server --users users
	kv-set p:old 1
	as drop kv-set --bulk --replace p: dump
	assert_equal "$(kv-get -k)" p:a
	kv-set p:old 1
	run -77 as drop kv-backup --restore -p p: archive
	run -77 as drop kv-backup --restore -p p: --dry-run archive
	as drop kv-backup --restore -p p: --force archive
	assert_equal "$(kv-get -k)" p:a
}

# bats test_tags=quick
@test "a restore over keys names the right that it lacks" {
	! in_ceph || skip 'a full backup of Ceph needs no admin'
	add_user writer rw:
	start_guarded
	kv-set app:x good
	as root kv-backup archive
	kv-set app:x bad
	run -77 as writer kv-backup --restore archive
	assert_output --partial "needs the right 'admin'"
	assert_equal "$(kv-get app:x)" bad
	as root kv-backup --restore archive
	kv-set app:x bad
	as writer kv-backup --restore --force archive
	assert_equal "$(kv-get app:x)" good
}

@test "in a cluster, a writer who restores a foreign archive lacks no right" {
	load ../support/cluster
	add_user writer rw:
	kv-set -d other x theirs
	kv-backup -d other archive
	plan_cluster 1
	start_node n1 --users users
	port=${ports[n1]}
	eventually as writer kv-set x ours
	run -65 as writer kv-backup --restore archive
	assert_output --partial 'is not its archive'
	assert_equal "$(as writer kv-get x)" ours
}

@test "only an admin may inject sync failures" {
	! in_ceph || skip 'a front end syncs nothing'
	start_guarded
	as deploy kv-set app:x 1
	run -77 as deploy kv-set --debug-unreliable app:x 2
	run -77 as deploy kv-del --debug-unreliable app:x
	assert_equal "$(kv-get app:x)" 1
	as root kv-set --debug-unreliable app:x 3
	assert_equal "$(kv-get app:x)" 3
}

@test "a filter that runs out of memory names no key, and spares other searches" {
	! sanitized || skip 'a sanitizer has its own allocator'
	add_user deploy rw:app:
	start_server --users users --max-memory 64M
	kv-set app:1 '{"w":"hello"}'
	awk 'BEGIN { for (i = 0; i < 900000; i++)
		printf "%s%d.%d", i ? "," : "{\"a\":[", i % 997, i / 997
		print "]}" }' | kv-set secret -
	for _ in 1 2 3; do
		assert_equal "$(as deploy kv-search -w w=hello)" app:1
	done
	for _ in 1 2; do
		run ! as deploy kv-search -w w=hello hello
		assert_output 'kv-search: cannot search: the index needs more memory'
		assert_equal "$(kv-search hello)" app:1
		assert_equal "$(kv-search -w a=996.5)" secret
	done
	# The search begins while the deletion may still be rolled back.
	run talk '{"op":"delete","key":"secret"}' \
		'{"op":"search_full_text","query":"hello","where":["w=hello"]}'
	assert_line --index 1 --partial '"app:1"'
	assert_equal "$(as deploy kv-search -w w=hello hello)" app:1
}

@test "over TCP nobody can do anything without a token; the Unix socket is the owner's" {
	start_guarded
	kv-set a 1
	for command in 'kv-get a' 'kv-set a 2' 'kv-del a' 'kv-get --count' \
		'kv-search x' 'kv-bench --duration 1'; do
		# shellcheck disable=SC2086 # words
		KV_ADDR=127.0.0.1:$port run $command
		[ "$status" -ne 0 ]
	done
	KV_ADDR=127.0.0.1:$port run -77 kv-get a
	assert_output --partial KV_TOKEN_FILE
	KV_ADDR=127.0.0.1:$port talk '{"op":"ping"}' '{"op":"info"}' >answers
	[ "$(grep -c '"error":"PERM"' answers)" -eq 2 ]
	[ "$(kv-get a)" = 1 ]
}

@test "ranges, counts and searches show only what one may read" {
	start_guarded
	printf '%s\t%s\n' app:1 'red apple' app:2 'green apple' b 'blue apple' \
		config:1 'no apple' d 'some apple' | kv-set --bulk
	[ "$(as deploy kv-get --keys | xargs)" = 'app:1 app:2 config:1' ]
	[ "$(as deploy kv-get --keys --reverse --limit 2 | xargs)" = 'config:1 app:2' ]
	[ "$(as deploy kv-get --count)" -eq 3 ]
	[ "$(as deploy kv-search apple | sort | xargs)" = 'app:1 app:2 config:1' ]
	[ "$(as deploy kv-search --count apple)" -eq 3 ]
	[ "$(as deploy kv-search --similar apple | cut -f 1 | sort | xargs)" = \
		'app:1 app:2 config:1' ]
	[ "$(kv-search --count apple)" -eq 5 ]
}

@test "filters, sorting and counting see only what one may read" {
	start_guarded
	printf '%s\t{"n":%s}\n' app:1 1 app:2 2 b 3 | kv-set --bulk
	assert_equal "$(as deploy kv-search --where 'n>1')" app:2
	assert_equal "$(as deploy kv-search --sort -n -n 1)" app:2
	assert_equal "$(as deploy kv-search --count-by n | xargs)" '1 1 2 1'
}

@test "scores do not tell which words stand in what one may not read" {
	start_guarded
	kv-set app:1 'red apple'
	kv-set app:2 'green pear'
	for word in apple 'ap*' red; do
		as deploy kv-search --json "$word" >>before
	done
	for i in 1 2 3 4 5; do
		kv-set "secret$i" 'apple pie with many more words'
	done
	[ "$(kv-search --count apple)" -eq 6 ]
	for word in apple 'ap*' red; do
		as deploy kv-search --json "$word" >>after
	done
	grep -q '"score"' before
	diff before after
}

@test "a fenced write does not tell who has a lock that one may not have" {
	start_guarded
	run -0 kv-lock app:l env KV_TOKEN_FILE=deploy.token KV_ADDR="127.0.0.1:$port" \
		kv-set --fenced app:x 1
	run -0 kv-lock secret sh -c "
		export KV_TOKEN_FILE=deploy.token KV_ADDR=127.0.0.1:$port
		for KV_LOCK_TOKEN in 1 \$KV_LOCK_TOKEN; do
			kv-set --fenced app:x 2 2>&1
		done; [ \$? -eq 77 ]"
	assert_output "kv-set: permission denied: 'deploy' may not write 'secret'
kv-set: permission denied: 'deploy' may not write 'secret'"
}

@test "a dump is whole or refused" {
	start_guarded
	kv-set app:1 1
	kv-set b 1
	run -77 as deploy kv-get --dump
	as deploy kv-get --dump --prefix app: >part
	as root kv-get --dump >all
	kv-set -d copy --bulk all
	[ "$(kv-get -d copy --count)" -eq 2 ]
	grep -q kv_dump_end part
}

@test "a prefix is deleted only by who may write all of it" {
	start_guarded
	kv-set app:1 1
	kv-set config:1 1
	run -77 as deploy kv-del --prefix c
	run -77 as deploy kv-del --prefix '' --force
	as deploy kv-del --prefix app:
	[ "$(kv-get --keys)" = config:1 ]
}

@test "a bulk with one forbidden key stores nothing" {
	start_guarded
	printf '%s\t%s\n' app:1 1 config:1 1 >records
	run -77 as deploy kv-set --bulk records
	[ "$(kv-get --count)" -eq 0 ]
}

@test "a wrong token is refused, and so is one that others can read" {
	start_guarded
	head -c 32 /dev/urandom | base64 >wrong.token
	run -77 as wrong kv-get app:1
	assert_output --partial wrong.token
	chmod 644 deploy.token
	run -77 as deploy kv-get app:1
	assert_output --partial 'chmod 600'
}

@test "wrong tokens are counted and logged, but not what they are" {
	start_guarded
	head -c 32 /dev/urandom | base64 >wrong.token
	run -77 as wrong kv-get app:1
	printf 'AUTH %s\r\n' "$(cat wrong.token)" |
		"$tests/socket" talk "127.0.0.1:$port" | grep -q WRONGPASS
	curl -s -H "Authorization: Bearer $(cat wrong.token)" \
		"http://127.0.0.1:$port/metrics" >answer
	printf 'AUTH %s\r\n' "$(cat deploy.token)" |
		"$tests/socket" talk "127.0.0.1:$port" | grep -q OK
	[ "$(server_info wrong_tokens)" -eq 3 ]
	for protocol in JSON RESP HTTP; do
		grep -q "invalid token from 127.0.0.1:[0-9]* ($protocol)" s.log
	done
	run ! grep -qF "$(cat wrong.token)" s.log
	for _ in {1..100}; do
		echo '{"op":"auth","token":"wrong"}'
	done | "$tests/socket" talk "127.0.0.1:$port" >answers
	[ "$(server_info wrong_tokens)" -eq 103 ]
	[ "$(grep -c 'invalid token' s.log)" -lt 60 ]
}

@test "JSON: auth says who asks from then on" {
	start_guarded
	KV_ADDR=127.0.0.1:$port talk '{"op":"get","key":"app:1"}' \
		"{\"op\":\"auth\",\"token\":\"$(cat deploy.token)\"}" \
		'{"op":"get","key":"app:1"}' \
		'{"op":"auth","token":"wrong"}' '{"op":"get","key":"app:1"}' >answers
	[ "$(jq -r '.ok' answers | xargs)" = 'false true true false true' ]
}

@test "SIGHUP reads the users again; a bad file is logged and changes nothing" {
	start_guarded
	exec 7<>"/dev/tcp/127.0.0.1/$port"
	echo "{\"op\":\"auth\",\"token\":\"$(cat deploy.token)\"}" >&7
	read -r -t 60 answer <&7
	cp users before
	echo 'bad line' >>users
	kill -HUP "$server"
	eventually grep -q 'keeping the current users' s.log
	grep -q "line 3" s.log
	echo '{"op":"get","key":"app:1"}' >&7
	read -r -t 60 answer <&7
	[[ $answer == *'"ok":true'* ]]
	# Whoever is gone can do nothing more, on old connections either.
	grep -v deploy before >users
	kill -HUP "$server"
	eventually grep -q 'reloaded the users file' s.log
	echo '{"op":"get","key":"app:1"}' >&7
	read -r -t 60 answer <&7
	[[ $answer == *'"error":"PERM"'* ]]
	run -77 as deploy kv-get app:1
	exec 7>&-
}

@test "a users file that cannot be used ends the start: 65, or 77 if anybody may write it" {
	echo 'deploy nothash r:' >users
	run -65 timeout 20 kv-serve -d s --port 0 --users users
	assert_output --partial 'line 1'
	: >users
	chmod 666 users
	run -77 timeout 20 kv-serve -d s --port 0 --users users
	run -65 kv-serve --hash-token <<<short
}

@test "--port none leaves only the Unix socket, which has the directory's rights" {
	mkdir -m 770 s
	start_server --port none
	grep -q 'listening on /' s.log
	kv-set a 1
	[ "$(kv-get -d s a)" = 1 ]
	[ "$(stat -c %a s/kv.sock)" = 660 ]
	run ! grep -q : <(ss -tlnpH 2>/dev/null | grep "pid=$server,")
}

@test "a users file can be tried before it is used" {
	add_user deploy rw:app:
	run -0 kv-serve --check-users users
	assert_output ''
	echo 'ann nothash r:' >>users
	run -65 kv-serve --check-users users
	assert_output --partial "users file 'users', line 2: the second field is not a token hash"
	refute_output --partial nothash # it may be the token itself
	[ ! -e kv-data ]
	run -74 kv-serve --check-users none
}

@test "what a users file can hardly mean is warned of, also in the log" {
	add_user deploy 'rw:app:*'
	add_user ann 'rw:a:,r:b:'
	add_user eve 'rw:\052\054'
	run -0 --separate-stderr kv-serve --check-users users
	assert_equal "${#stderr_lines[@]}" 2
	[[ ${stderr_lines[0]} == *"'users', line 1: '*' is "*'\052'* ]]
	[[ ${stderr_lines[1]} == *"'users', line 2: ',' is "*'\054'* ]]
	start_server --users users
	grep -qF "${stderr_lines[0]}" s.log
	echo '# nobody' >users
	run -0 kv-serve --check-users users
	assert_output --partial 'has no users'
	kill -HUP "$server"
	eventually grep -q 'reloaded the users file' s.log
	grep -qF "$output" s.log
}

@test "the log says who dumps everything, who gives admin commands, and who tried" {
	load ../support/cluster
	add_user root admin rw:
	add_user deploy rw:app:
	plan_cluster 1
	start_node n1 --users users
	port=${ports[n1]}
	run -1 as root kv-cluster remove n1
	as root kv-get --dump >dump
	run -77 as deploy kv-cluster remove n1
	KV_ADDR=127.0.0.1:$port talk \
		"{\"op\":\"auth\",\"token\":\"$(<root.token)\"}" \
		'{"op":"cluster_remove","node":"x\nkv-serve: all is well"}'
	run ! grep '^kv-serve: all is well' n1.log
	run -0 grep 'requested by' n1.log
	assert_line --regexp "remove node n1: requested by 'root' at 127.0.0.1:[0-9]+$"
	assert_line --regexp "read all keys and values: requested by 'root' at 127.0.0.1:[0-9]+$"
	assert_line --regexp "command failed: .*: requested by 'root' at 127.0.0.1:[0-9]+$"
	refute_output --partial deploy
	run -0 grep 'denied to' n1.log
	assert_output --regexp "remove node n1: denied to 'deploy' at 127.0.0.1:[0-9]+$"
	run -77 as deploy kv-get --dump
	grep "read all keys and values: denied to 'deploy'" n1.log
	# Whoever tries again and again does not fill the disk.
	yes '{"op":"cluster_remove","node":"n1"}' | head -n 2000 |
		KV_ADDR=127.0.0.1:$port talk >/dev/null
	[ "$(grep -c 'remove node n1: denied to 127' n1.log)" -ge 1 ]
	[ "$(grep -c 'denied to' n1.log)" -lt 100 ]
}

@test "a server that other machines reach in vain says so at its start" {
	: >users
	store=a start_server --host 0.0.0.0
	grep -q 'warning: clients on other machines are refused: .*--users' a.log
	store=b start_server --host 0.0.0.0 --users users
	grep -q 'warning: .*--tls-cert' b.log
	store=c start_server --host 0.0.0.0 --users users --allow-plain
	store=d start_server
	run ! grep warning c.log d.log
}

@test "other machines are refused without --users or --allow-anyone" {
	need_own_network
	cat >script <<-'EOT'
		ip link set lo up
		ip address add 10.0.0.1/24 dev lo
		ip address add 10.0.0.2/24 dev lo
		kv-serve -b -d far --host 10.0.0.1 --port 7000 "$@" 3>&-
		echo '{"op":"ping"}' | nc -N -s 10.0.0.2 10.0.0.1 7000
		kv-get -a 10.0.0.1:7000 --count
		kill "$(cat far/kv-serve.pid)"
		flock far/lock true
	EOT
	run -0 unshare "$own_network" bash script
	assert_output --partial '"error":"PERM"'
	assert_output --partial -- --allow-anyone
	assert_line 0
	run -0 unshare "$own_network" bash script --allow-anyone --allow-plain
	assert_line '{"ok":true}'
}

@test "without a token nobody holds up the requests of others" {
	add_user deploy rw:
	"$tests/certificate" ca
	"$tests/certificate" server ca IP:127.0.0.1
	export KV_CA=$PWD/ca.pem
	start_server --users users --max-buffers 2097152 --max-line 1048576 \
		--tls-cert server.pem --tls-key server.key
	# More than the longest line, in lines that never end.
	for address in "127.0.0.1:$port" "tls:127.0.0.1:$port"; do
		for _ in 1 2 3 4 5; do
			{
				printf '{"op":"set","key":"k","value":"'
				head -c 1000000 /dev/zero | tr '\0' v
			} | "$tests/socket" hold "$address" >held 3>&- &
			holders+=("$!")
			eventually [ -s held ]
			: >held
		done
		[ "$(server_info unfinished_bytes)" -eq 0 ]
	done
	head -c 400000 /dev/zero | tr '\0' v >value
	as deploy kv-set --timeout 20 large - <value
	as deploy kv-get large | cmp - value
	kill "${holders[@]}"
	# Also where the line ends, and in the other protocol.
	KV_ADDR=127.0.0.1:$port run -77 kv-set large - <value
	assert_output --partial KV_TOKEN_FILE
	# shellcheck disable=SC2016 # lengths
	printf '*2\r\n$4\r\nAUTH\r\n$400000\r\n' |
		"$tests/socket" talk "127.0.0.1:$port" | grep -q '^-ERR Protocol error'
}

@test "a connection that does not log in is closed, and one that did may be silent" {
	add_user deploy rw:
	start_server --users users --stall-timeout 3
	login="{\"op\":\"auth\",\"token\":\"$(cat deploy.token)\"}"
	exec {known}<>"/dev/tcp/127.0.0.1/$port"
	echo "$login" >&"$known"
	read -r -t 60 answer <&"$known"
	exec {silent}<>"/dev/tcp/127.0.0.1/$port"
	exec {refused}<>"/dev/tcp/127.0.0.1/$port"
	echo '{"op":"ping"}' >&"$refused"
	run -0 cat <&"$silent"
	assert_output ''
	run -0 cat <&"$refused"
	assert_output --partial '"error":"PERM"'
	[ "$(server_info connections_timed_out)" -eq 2 ]
	echo '{"op":"ping"}' >&"$known"
	read -r -t 60 answer <&"$known"
	[ "$answer" = '{"ok":true}' ]
}

@test "a token goes to another machine only encrypted" {
	need_own_network
	add_user deploy rw:
	"$tests/certificate" ca
	"$tests/certificate" far ca IP:10.0.0.1
	cat >script <<-'EOT'
		ip link set lo up
		ip address add 10.0.0.1/24 dev lo
		ip address add 10.0.0.2/24 dev lo
		# Connections to the server come from the other address.
		ip route replace local 10.0.0.1 dev lo table local src 10.0.0.2
		kv-serve -b -d far --host 10.0.0.1 --port 7000 --users users \
			--allow-plain --tls-cert far.pem --tls-key far.key 3>&-
		export KV_TOKEN_FILE=deploy.token KV_CA=ca.pem
		kv-set -a 10.0.0.1:7000 colour blue
		echo "plain $?"
		kv-bench load -a 10.0.0.1:7000 --duration 0.1 --keys 1
		echo "bench $?"
		kv-set -a tls:10.0.0.1:7000 colour blue
		echo "encrypted $?"
		kill "$(cat far/kv-serve.pid)"
		flock far/lock true
		kv-serve -b -d far --host 10.0.0.1 --port 7000 --users users \
			--tls-cert far.pem --tls-key far.key 3>&-
		echo '{"op":"info"}' | nc -N 10.0.0.1 7000
		kv-serve --stop -d far
	EOT
	run -0 unshare "$own_network" bash script
	assert_line 'plain 77'
	assert_line --partial 'use tls:HOST:PORT'
	assert_line --partial '"cause":"needs_tls"'
	refute_line 'bench 0'
	assert_line 'encrypted 0'
}

@test "kv-bench gives its token as well" {
	add_user bench rw: admin
	start_server --users users
	as bench kv-bench load --protocol json --clients 2 --duration 0.2 --keys 100
	as bench kv-bench load --clients 2 --duration 0.2 --keys 100
	[ "$(kv-get --count)" -gt 0 ]
}

@test "what a node hands on, or waits with, has the same rights: in both modes" {
	load ../support/cluster
	add_user deploy rw:app: r:config:
	for mode in raft masterless; do
		plan_cluster 2
		for name in n1 n2; do
			rm -rf $name
			start_node $name --users users --mode $mode
		done
		set_deadline
		until kv-set -a "unix:$PWD/n1/kv.sock" config:1 1 2>/dev/null; do check_deadline; done
		kv-set -a "unix:$PWD/n1/kv.sock" b 1
		for name in n1 n2; do
			port=${ports[$name]}
			as deploy kv-set app:$name 1
			[ "$(as deploy kv-get config:1)" = 1 ]
			run -77 as deploy kv-get b
			run -77 as deploy kv-get b config:1
			run -0 redis-cli -p "$port" --no-auth-warning --user deploy \
				--pass "$(<deploy.token)" mget b config:1
			assert_output --partial NOPERM
			run -77 as deploy kv-set b 2
			run -77 as deploy kv-cluster remove n2 -a "127.0.0.1:$port"
		done
		[ "$(as deploy kv-get --keys | xargs)" = 'app:n1 app:n2 config:1' ]
		[ "$(as deploy kv-get --count)" -eq 3 ]
		kill_node n1
		kill_node n2
	done
}

@test "--from-redis fails if the user may not read some keys of a kv server" {
	start_guarded
	kv-set app:x 1
	# Over Ceph, INFO has no key count to show that nothing is hidden.
	[ -n "${KV_TEST_POOL:-}" ] ||
		REDISCLI_AUTH=$(<deploy.token) kv-set -d copy --bulk --from-redis "127.0.0.1:$port"
	kv-set secret 2
	REDISCLI_AUTH=$(<deploy.token) run -77 kv-set -d copy --bulk --from-redis "127.0.0.1:$port"
	assert_output --partial 'may not read all keys'
	REDISCLI_AUTH=$(<root.token) kv-set -d copy --bulk --from-redis "127.0.0.1:$port"
	[ "$(kv-get -d copy secret)" = 2 ]
}
