# secret_files.bats - the permissions of secrets, tokens and private keys, as
# systemd and Kubernetes provide them.
# shellcheck disable=SC2154 # the helpers set variables

setup() {
	load ../support/helper
	load ../support/cluster
	cd "$BATS_TEST_TMPDIR" || exit
	[ "$(id -u)" -eq 0 ] || skip 'only root has files that root owns'
	"$tests/certificate" ca
	"$tests/certificate" server ca IP:127.0.0.1
	make_secret token
	plan_cluster 1
	(umask 077 && echo "me $(kv-serve --hash-token <token) rw:" >users)
}

# mount_secrets MODE - the layout of a Kubernetes Secret volume, in volume/.
mount_secrets() {
	mkdir -p volume/..2026
	ln -s ..2026 volume/..data
	for name in server.key secret token; do
		install -m "$1" "$name" volume/..2026/
		ln -s "..data/$name" "volume/$name"
	done
}

@test "the group may read root's secret, key and token, behind symbolic links" {
	mount_secrets 440
	spawn_node n1 --members "$members" --secret-file volume/secret \
		--tls-cert server.pem --tls-key volume/server.key --users users
	export KV_ADDR=tls:127.0.0.1:${ports[n1]} KV_CA=ca.pem
	KV_TOKEN_FILE=volume/token kv-set -t 60 k v
}

@test "access for others, or writing for the group, is refused" {
	mount_secrets 440
	for mode in 644 404 660; do
		chmod $mode volume/server.key
		run -77 kv-serve -d s --port 0 --tls-cert server.pem \
			--tls-key volume/server.key
		assert_output --partial "(mode 0$mode); run chmod 600 on the file, or chmod 640"
	done
}

@test "the group may not read another user's file" {
	chown 65534 server.key || skip 'there is no other user here'
	chmod 640 server.key
	run -77 kv-serve -d s --port 0 --tls-cert server.pem --tls-key server.key
	assert_output --partial 'chmod 600'
}
