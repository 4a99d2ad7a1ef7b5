# init.bats - the files of kv-cluster init. examples_admin.bats deploys them.
# shellcheck disable=SC2154 # helper.bash and bats set variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	nodes=(n1=192.0.2.1:7000 'n2=[2001:db8::2]:7000' n3=db3.example.:7000)
}

clean_up() {
	for node in n1 n2 n3; do
		[ ! -d $node ] || kv-serve --stop -d $node
	done
}

init() { kv-cluster init -d prod "$@"; }
checksums() { find prod -type f -exec sha256sum {} + | sort; }
credentials() { sha256sum prod/{*.key,*.token,secret,users,*/server.key}; }

# verify NODE [OPTION...]
verify() {
	openssl verify -x509_strict -purpose sslserver -CAfile "${ca:-prod/ca.pem}" \
		"${@:2}" "prod/$1/server.pem"
}

# refused STATUS TEXT ARGUMENT... - and no file has changed.
refused() {
	checksums >before
	run "-$1" init "${@:3}"
	assert_output --partial -- "$2"
	checksums | diff before -
}

# bats test_tags=quick
@test "certificates name their node and the extra names, also after a renewal" {
	umask 0
	init "${nodes[@]}" --san '*.kv.example'
	credentials >kept
	init --san 192.0.2.9
	verify n3 -verify_ip 192.0.2.9
	init --renew
	verify n1 -verify_ip 192.0.2.1 -verify_hostname a.kv.example
	verify n2 -verify_ip 2001:db8::2
	verify n3 -verify_ip 192.0.2.9 -verify_hostname db3.example
	run ! verify n3 -verify_ip 192.0.2.1
	sha256sum -c kept
	assert_equal "$(find prod -perm /077)" ''
	run -1 grep -v '^[0-9a-f]\{64\}$' prod/*.token
}

# bats test_tags=quick
@test "a second run changes nothing, even without the CA's key or the tokens" {
	init "${nodes[@]}" --mode masterless --san '*.kv.example' --san proxy
	rm prod/ca.key prod/app.token
	checksums >before
	init "${nodes[@]}" --san '*.kv.example' --san proxy
	run -0 init --san proxy
	assert_output $'n1: unchanged\nn2: unchanged\nn3: unchanged'
	checksums | diff before -
	refused 74 ca.key --renew
}

# bats test_tags=quick
@test "adding and moving nodes keeps the keys and the other certificates" {
	init "${nodes[@]}"
	{ credentials; sha256sum prod/ca.pem prod/n2/server.pem; } >kept
	init n4=192.0.2.4:7000 n3=192.0.2.1:7000 n1=db3.example:7000
	sha256sum -c kept
	verify n4 -verify_ip 192.0.2.4
	verify n3 -verify_ip 192.0.2.1
	run ! verify n1 -verify_ip 192.0.2.1
	grep 'n1=db3.*,n4=' prod/n2/options
}

@test "invalid arguments create nothing" {
	for bad in n1 n1=host ..=a:1 secret=a:1 app.token=a:1 n1=0.0.0.0:1 'n1=a"b:1' \
		n1=10.0.0.256:1 'n1=[1:2]:1' n0=b:1 n1=z:1 --mode=solo --san= \
		--san=a,b --rotate-secret=now n1=a..b:1 n1=-a:1 'n1=[a]:1' n1=Z.:01 \
		'n1=[::1]:1,n2=[0::1]:1' "--san=a$(printf %063d 0)"; do
		run -2 init n0=z:1 "$bad"
	done
	run -2 init --renew
	run -2 kv-cluster init n1=a:1
	[ ! -e prod ]
}

@test "conflicts, foreign directories and lost credentials are refused" {
	init "${nodes[@]}"
	refused 2 'same address' n4=192.0.2.1:7000
	refused 2 'cannot change' --mode masterless n4=a:1
	for file in secret users ca.pem; do
		mv prod/$file .
		refused 65 "$file' is missing"
		: >prod/$file
		refused 65 "$file'"
		mv $file prod
	done
	echo damaged >prod/n1/server.key
	refused 65 "node's key" --renew
	rm prod/members
	refused 2 'not empty' "${nodes[@]}"
}

@test "a damaged file is named, and reaches no node's folder" {
	init "${nodes[@]}" --mode masterless
	init --rotate-secret prepare
	for file in secret secret.new users ca.pem ca.key; do
		cp -p prod/$file good
		truncate -s 20 prod/$file
		[[ $file = ca.* ]] && option=--renew || option=--rotate-secret=switch
		refused 65 "prod/$file" "$option"
		mv good prod/$file
	done
	rm prod/mode
	refused 65 'with --mode'
	init --mode masterless
	cp prod/n1/server.pem prod/ca.pem
	cp prod/n1/server.key prod/ca.key
	refused 65 'not a CA certificate'
	rm prod/members
	mkfifo prod/members
	refused 65 'not a regular file'
}

# bats test_tags=quick
@test "a run that fails reports the folders that it has changed" {
	init "${nodes[@]}"
	echo damaged >prod/n2/server.key
	run -65 init --renew
	assert_line --partial 'n1: updated'
	assert_line --partial n2/server.key
}

@test "the steps of a rotation can be repeated, but not skipped" {
	init "${nodes[@]}"
	refused 1 prepare --rotate-secret switch n4=a:1
	init --rotate-secret prepare
	refused 0 unchanged --rotate-secret prepare
	refused 1 switch --rotate-secret finish
	init --rotate-secret switch
	refused 0 unchanged --rotate-secret switch
	refused 1 finish --rotate-secret prepare
}

@test "an existing CA is adopted, and renewed so that its old certificate works" {
	mkdir prod
	openssl req -x509 -nodes -subj /CN=ours -days 9 -newkey ed25519 \
		-addext keyUsage=critical,keyCertSign -keyout prod/ca.key -out prod/ca.pem
	cp prod/ca.pem old.pem
	run -0 init "${nodes[@]}"
	assert_line --partial 'expires within a month'
	cmp old.pem prod/ca.pem
	run -0 init --renew
	assert_line --partial 'ca.pem: renewed'
	verify n1 -attime "$(date -d '300 days' +%s)"
	ca=old.pem verify n1
}

@test "concurrent runs add all their nodes under one CA" {
	seq 5 | xargs -P 5 -I N kv-cluster init -d prod nN=dbN:1
	for n in 1 2 3 4 5; do verify n$n; done
	[ "$(wc -l <prod/members)" = 5 ]
	[ "$(sort -u prod/*/secret)" = "$(<prod/secret)" ]
}

@test "a run that is killed at any file is completed by the next" {
	strace -o /dev/null true || skip 'strace cannot run'
	for ((n = 1; ; n++)); do
		rm -rf prod
		! ASAN_OPTIONS=detect_leaks=0 strace -o /dev/null -e inject=/^rename:signal=KILL:when=$n \
			kv-cluster init -d prod n1=a:1 || break
		checksums | sed /tmp$/d >kept
		init n1=a:1
		assert_equal "$(checksums | comm -13 - kept)" ''
		verify n1
		grep "^app .*$(kv-serve --hash-token <prod/app.token)" prod/n1/users
	done
	[ $n -gt 15 ]
}

@test "env works from anywhere, with any directory name, a host name and IPv6" {
	dir="it's \$a \"dir\""
	read -r port _ <<<"$("$tests/socket" free 3)"
	grep -qs ' lo$' /proc/net/if_inet6 && host='[::1]' || host=127.0.0.1
	kv-cluster init -d "$dir" "n1=localhost:$port" "n2=$host:$((port + 1))" \
		"n3=127.0.0.1:$((port + 2))"
	ln -s "$dir" prod
	for node in n1 n2 n3; do
		sh -fc "$(sed "s,/etc/kv,$PWD/prod/$node,g" prod/$node/options)
			kv-serve -b -d $node \$KV_NODE_OPTIONS" 3>&-
	done
	# shellcheck disable=SC2016 # for the inner shell
	KV_DIR=elsewhere eventually sh -ec 'cd /; . "$0"
		kv-cluster status | grep "3 of 3 nodes up"; kv-set a b' "$PWD/prod/env"
}

@test "the unit lets its user read a copied folder, and leaves other files alone" {
	[ "$(id -u)" = 0 ] || skip 'needs root'
	init "${nodes[@]}"
	chown -R 1234 prod || skip 'cannot change owners'
	rm prod/n3/options
	for step in n1:StartPre n2:Reload n3:StartPre n3:Reload; do
		sed -n "s,/etc/kv,prod/${step%:*},g; s/:kv-serve/:4321/; s/^Exec${step#*:}=-+//p" \
			"$source_dir/cmd/install/kv-serve.service.in" | sh
	done
	assert_equal "$(stat -c '%u:%g %a' prod/n[12]{,/*} | sort -u | xargs)" '0:4321 640 0:4321 750'
	assert_equal "$(stat -c '%u %a' prod/n3/secret)" '1234 600'
}
