# systemd_filter.bats - the server under the system call filter of its unit.
# shellcheck disable=SC2154 # the helpers set variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	! sanitized || skip 'a sanitizer makes system calls of its own'
	"$tests/confine" list "$source_dir/cmd/install/kv-serve.service.in" >calls
	"$tests/confine" kill calls true || skip 'cannot load a seccomp filter here'
}

# confine_servers kill|refuse - puts a confined kv-serve first on the path.
confine_servers() {
	mkdir bin
	ln -s "$BUILD"/kv-* bin
	rm bin/kv-serve
	printf '#!/bin/bash\nexec %q %q %q %q "$@"\n' "$tests/confine" "$1" \
		"$PWD/calls" "$BUILD/kv-serve" >bin/kv-serve
	chmod +x bin/kv-serve
	PATH=$PWD/bin:$PATH
}

# The unit only refuses a call, which the server might hide. Here it is fatal.
@test "suites pass when a call outside the filter kills the server" {
	confine_servers kill
	run -0 env -i PATH="${PATH//"$BATS_LIBEXEC:"/}" BUILD="$PWD/bin" \
		TMPDIR="$PWD" KV_SERVE_OPTIONS=--threads=2 \
		bats --tap "$source_dir"/t/bats/{client/crud,security/audit}.bats 3>&-
}

@test "a cluster with TLS, scripts and searches stays within the filter" {
	need_lua
	load ../support/cluster
	confine_servers kill
	openssl req -x509 -nodes -subj /CN=localhost -newkey ec \
		-pkeyopt ec_paramgen_curve:P-256 -keyout key -out cert
	plan_cluster 2
	start_node n1 --tls-cert cert --tls-key key
	start_node n2 --host localhost
	export KV_ADDR=tls:localhost:${ports[n1]} KV_CA=cert
	eventually kv-set k 'red apple'
	[ "$(kv-search apple)" = k ]
	[ "$(redis-cli -p "${ports[n2]}" eval 'return 7' 0)" = 7 ]
	port=${ports[n2]} http_get /metrics | grep -q '^200'
	server=${pids[n2]} store=n2 stop_server
}

# The page faults for which the event loop has waited for the disk.
loop_faults() {
	awk '{ print $12 }' "/proc/$server/task/$server/stat"
}

@test "cold reads stay off the event loop even if mincore is refused" {
	local file before

	sed -i '/^mincore$/d' calls
	confine_servers refuse
	seq -f "k%04g	$(printf %08000d 0)" 2000 | kv-set -d s --bulk
	start_server --scrub-rate 0 --search none
	for file in s/*.log; do
		dd if="$file" iflag=nocache count=0 status=none
	done
	before=$(loop_faults)
	seq -f 'GET k%04g' 1 10 2000 | redis-cli -s s/kv.sock >values
	[ "$(grep -c '^00' values)" -eq 200 ]
	[ $(($(loop_faults) - before)) -lt 50 ]
}
