# env.bats - kv-env: keys as environment variables.
# shellcheck disable=SC2016,SC2154 # text for other shells; bats sets $stderr
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# refused STATUS TEXT [OPTION...] - nothing is printed, and nothing runs.
refused() {
	run "-$1" --separate-stderr kv-env -p app: "${@:3}"
	assert_output ''
	[[ $stderr == *"$2"* ]] || fail "$stderr"
	run "-$1" kv-env -p app: "${@:3}" -- touch ran
	[ ! -e ran ]
}

# repeat N - that many bytes.
repeat() {
	head -c "$1" /dev/zero | tr '\0' x
}

# hard_text - UTF-8 that quoting and text input tend to change.
hard_text() {
	printf '%b' "'it's' \"q\" \$(touch ran) \`touch ran\` !x %s # -\\\\" \
		'\r\n\r\r\n\xef\xbb\xbf\x01\x7f\e[2J\xc2\x9b\t日本語\\\n\r\n\n'
}

# bats test_tags=quick
@test "keys under the prefix become sorted export commands" {
	printf '%s\t%s\n' app:db/host db.example.org app:Log-Level.2 "it's" \
		app:empty '' apple other | kv-set --bulk
	run -0 kv-env -p app:
	assert_output "export DB_HOST='db.example.org'
export EMPTY=''
export LOG_LEVEL_2='it'\\''s'"
}

# bats test_tags=quick
@test "every byte arrives exactly, through eval and through --exec" {
	{
		printf '%b' "$(printf '\\0%o' {1..255})" "\\xe6'\\x81'"
		hard_text
	} >value
	kv-set app:v - <value
	for shell in sh bash; do
		for locale in C C.UTF-8; do
			LC_ALL=$locale $shell -c 'eval "$(kv-env -p app:)"
				exec sh -c "printf %s \"\$V\""' | cmp - value
		done
	done
	kv-env -p app: -- sh -c 'printf %s "$V"' | cmp - value
	[ ! -e ran ]
}

# bats test_tags=quick
@test "a terminal gets no control characters, and the same values" {
	hard_text >value
	kv-set app:v - <value
	script -qec 'kv-env -p app:' /dev/null </dev/null |
		sed 's/\r$//' >shown
	run -1 grep -P '[\x01-\x09\x0b-\x1f\x7f\x{9b}]' shown
	sh -c '. ./shown; printf %s "$V"' | cmp - value
}

# bats test_tags=quick
@test "kv-set's env format reads the output" {
	hard_text >value
	kv-set app:V - <value
	kv-set app:EMPTY ''
	kv-set app:DIR 'C:\temp\new A=1'
	kv-env -p app: | kv-set -d copy --bulk --format env -p app:
	assert_equal "$(dump -d copy)" "$(dump)"
}

# bats test_tags=quick
@test "keys that give the same name are refused" {
	printf '%s\t1\n' app:DB_HOST app:a app:db/host | kv-set --bulk
	refused 65 "'app:DB_HOST' and 'app:db/host' both become DB_HOST"
}

# bats test_tags=quick
@test "a key without a valid name is refused" {
	kv-set app:+first 1
	for key in app: app:2fa app:größe 'app:a\000b'; do
		printf '%s\t1\n' app:+first "$key" | kv-set --bulk --replace app:
		refused 65 'cannot become a variable'
	done
}

# bats test_tags=quick
@test "a value with NUL is refused" {
	printf '%s\t%s\n' app:a 1 app:b 'x\000y' | kv-set --bulk
	refused 65 "the value of 'app:b' contains a NUL byte"
}

# bats test_tags=quick
@test "an unreachable store and an unused prefix are errors" {
	refused 69 'none.sock' -a unix:none.sock
	kv-set other 1
	refused 1 "no key begins with 'app:'"
}

@test "a protected name needs --allow" {
	for key in path ld/preload ld-audit bash.env env ifs ps4 shellopts \
		prompt_command gconv/path pythonpath node/options perl5opt \
		java/tool/options git/ssh/command https/proxy kv/addr optind /; do
		printf '%s\t1\n' app:a "app:$key" | kv-set --bulk --replace app:
		refused 65 "'app:$key' would set the protected variable"
	done
	printf '%s\t%s\n' app:env prod app:home /srv |
		kv-set --bulk --replace app:
	refused 65 'use --allow HOME' --allow ENV
	run -0 kv-env -p app: --allow ENV --allow HOME -- printenv ENV HOME
	assert_output $'prod\n/srv'
}

# bats test_tags=quick
@test "ordinary settings are not protected" {
	printf 'app:%s\t1\n' db/path node/env host port user tz log/level \
		shell_timeout | kv-set --bulk
	run -0 kv-env -p app:
	assert_equal ${#lines[@]} 8
}

@test "no variable of bash's own runs a stored command or changes a value" {
	value='a[$(touch ran)]'
	for name in $(env -i bash -c 'true | true; compgen -v'); do
		printf 'app:%s\t%s\n' "$name" "$value" |
			kv-set --bulk --replace app:
		vars=$(kv-env -p app: 2>/dev/null) || continue
		run -0 bash -c "$vars; printenv $name"
		assert_output "$value"
	done
	[ ! -e ran ]
}

# bats test_tags=quick
@test "the longest variable that the kernel takes is the limit" {
	most=$((32 * $(getconf PAGESIZE) - 3))
	repeat $most | kv-set app:v -
	run -0 kv-env -p app: -- sh -c 'echo ${#V}'
	assert_output $most
	kv-set --append app:v x
	refused 65 'too long for a variable'
}

# bats test_tags=quick
@test "an environment that no program could be started with is refused" {
	value=$(repeat 100000)
	for i in {1..64}; do
		printf 'app:v%s\t%s\n' "$i" "$value"
	done | kv-set --bulk
	refused 65 "would exceed the system's limit"
}

@test "the command replaces kv-get, with its input and environment" {
	kv-set app:v stored
	V=old KEPT=1 kv-env -p app: -- sh -c \
		'echo $$ "$V" "$KEPT" "$1"; cat; exit 7' sh --json \
		< <(echo input) >out &
	pid=$!
	status=0
	wait $pid || status=$?
	assert_equal $status 7
	assert_equal "$(cat out)" "$pid stored 1 --json"$'\ninput'
	run -127 kv-env -p app: -- ./missing
	run -126 kv-env -p app: -- ./out
}

@test "the command has no extra descriptors or signal settings, and can write" {
	kv-set app:v 1
	show='grep -E "^Sig(Blk|Ign)" /proc/self/status; ls /proc/self/fd'
	assert_equal "$(kv-env -p app: -- sh -c "$show")" \
		"$(sh -c "$show")"
	kv-env -p app: -- kv-set app:v 2
	assert_equal "$(kv-get app:v)" 2
}

@test "variables of several pages come from one snapshot" {
	unset KV_DIR
	start_server
	padding=$(repeat 100000)
	for round in 1 2; do
		printf "app:v%s\\t$round$padding\\n" {1..14} >"round$round"
	done
	kv-set --bulk round1
	until [ -e stop ]; do
		kv-set --bulk round2
		kv-set --bulk round1
	done 3>&- &
	writer=$!
	for _ in {1..10}; do
		kv-env -p app: | cut -d "'" -f 2 | cut -c 1 | uniq -c
	done >seen
	touch stop
	reap $writer
	assert_equal "$(grep -c '^ *14 [12]$' seen)" 10
}

@test "a key that the user may not read is an error, not an omission" {
	unset KV_DIR
	(umask 077 && head -c 32 /dev/urandom | base64 >token)
	echo "web $(kv-serve --hash-token <token) r:app:web/" >users
	start_server --users users
	printf '%s\t1\n' app:web/port app:db/password | kv-set --bulk
	export KV_ADDR=127.0.0.1:$port KV_TOKEN_FILE=token
	refused 77 web
	run -0 kv-env -p app:web/
	assert_output "export PORT='1'"
}

@test "--exec takes its command after --, too" {
	kv-set -d own app:x 1
	run -0 env -u KV_ADDR kv-env -d own -p app: -- printenv X
	assert_output 1
}

@test "a prefix without its separator is refused" {
	printf '%s\t1\n' app/_own app/host app/port | kv-set --bulk
	run -2 kv-env -p app touch ran
	assert_output --partial separator
	[ ! -e ran ]
	run -0 kv-env -p app/ printenv _OWN
	assert_output 1
	kv-set --db 2 _own 2
	run -0 kv-env --db 2 -p '' printenv _OWN
	assert_output 2
}

@test "one run names every refused key, up to a limit" {
	printf '%s\t1\n' app:{2fa,a-b,a.b,home,lang,ok} test:path | kv-set --bulk
	run -65 kv-env -p app: -p test: true
	assert_equal ${#lines[@]} 5
	assert_output --regexp '2fa.*allow HOME.*allow LANG.*allow PATH.*become A_B'
	seq -f $'n:%g\t1' 500 | kv-set --bulk
	run -65 kv-env -p n:
	assert_equal ${#lines[@]} 101
	assert_line --partial 'more than 100 keys'
}

@test "a restarted command gets the terminal as the first one did" {
	kv-set app:n 1
	cat >rc <<-'END'
		stty -g >"modes$N"
		[ "$N" = 1 ] || exit 7
		stty raw -echo
		kv-set app:n 2
		while :; do tail -f /dev/null; done
	END
	run -7 timeout 60 script -qec 'kv-env -w --interval 50ms --grace 50ms \
		-p app: bash --norc -ic ". ./rc"' /dev/null </dev/null
	refute_output --partial 'job control'
	cmp modes1 modes2
}

# A shell ends its script only if the program died of the key's signal.
@test "kv-env --watch dies of its command's SIGINT or SIGQUIT, but of no other" {
	kv-set app:n 1
	ulimit -c 0
	for row in INT:254 QUIT:253 TERM:143; do
		run "-${row#*:}" env --default-signal "$tests/terminal" 24 80 never x \
			kv-env -w -p app: sh -c "kill -${row%:*} \$\$" 3>&-
	done
}
