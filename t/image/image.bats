#!/usr/bin/env bats
# The container image, in a private image store.

setup_file() {
	unshare --net --pid --fork --mount-proc true 2>/dev/null || return 0
	export CONTAINERS_STORAGE_CONF=$BATS_FILE_TMPDIR/storage.conf
	printf '[storage]\ndriver="vfs"\ngraphroot="%s"\nrunroot="%s"\n' \
		"$BATS_FILE_TMPDIR"/{images,run} >"$CONTAINERS_STORAGE_CONF"
	# Without a network, nothing can be pulled.
	(umask 077 && unshare --net "$BATS_TEST_DIRNAME/../../cmd/install/image" "${BUILD:-build}" kv)
	# The tests use the image as it arrives on another machine.
	buildah push --quiet kv "docker-archive:$BATS_FILE_TMPDIR/kv.tar"
	buildah rmi kv
}

setup() {
	load ../bats/support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	[ -e "$BATS_FILE_TMPDIR/kv.tar" ] || skip 'needs root and namespaces'
	container=$(buildah from --quiet "docker-archive:$BATS_FILE_TMPDIR/kv.tar")
	root=$(buildah mount "$container")
	buildah inspect "$container" | jq .Docker.config >config
	mapfile -t entrypoint < <(jq -r '.Entrypoint[]' config)
	mapfile -t health_check < <(jq -r '.Healthcheck.Test[1:][]' config)
	# Container engines initialise a named volume in this way.
	cp -a "$root/data" volume
	# Buildah 1.28 would prefer its own anonymous volume to --volume.
	buildah config --volume /data- "$container"
}

inside() {
	buildah run --isolation chroot --volume "$PWD/volume:/data" -- "$container" "$@"
}

serve() {
	inside "${entrypoint[@]}" --port 0 --pid-file /data/pid "$@" >log 2>&1 3>&- &
	runner=$!
	eventually test -s volume/pid
	server=$(<volume/pid)
	servers+=("$server")
}

@test "the server is not root, listens locally, and keeps its store on the volume" {
	serve
	assert_equal "$(stat -c %u:%g "/proc/$server")" 65432:65432
	assert_equal "$(jq -r '.Volumes | keys[]' config)" /data
	inside kv-set colour blue
	kill "$server"
	wait "$runner"
	grep 'listening on 127.0.0.1:' log
	assert_equal "$(kv-get -d volume colour)" blue
}

@test "the health check follows a server that has TLS and users" {
	run -69 inside "${health_check[@]}"
	kv-cluster init -d prod n1=localhost:65432
	cp -R prod/n1 "$root/etc/kv"
	chown -R 65432 "$root/etc/kv"
	serve --users /etc/kv/users --tls-cert /etc/kv/server.pem --tls-key /etc/kv/server.key
	inside "${health_check[@]}"
	kill -STOP "$server"
	run -75 inside "${health_check[@]}"
}

@test "a node without a quorum is unhealthy" {
	seq 100 | install -m 600 -o 65432 /dev/stdin volume/secret
	port=$("$tests/socket" free 2 | cut -d " " -f 1)
	serve --port "$port" --node a --members "a=127.0.0.1:$port,b=127.0.0.1:$((port + 1))"
	run -69 inside "${health_check[@]}"
}

@test "the libraries that are loaded on demand are there" {
	grep -rhoE '"lib[a-z0-9]+\.so[.0-9]*"' "$source_dir/common" | tr -d '"' | grep -v rados >wanted
	while read -r library; do
		find "$root" -name "$library*" | grep .
	done <wanted
	serve --compress
	for encoding in UTF-16 UTF-32 windows-1252 latin1; do
		printf 'key,value\n%s,grün\n' $encoding | iconv -t $encoding |
			inside kv-set --bulk --format csv --encoding $encoding
		assert_equal "$(inside kv-get $encoding)" grün
	done
}

@test "as PID 1 on a read-only root, the server stops on SIGTERM" {
	# shellcheck disable=SC2016 # for the inner shell
	unshare --mount sh -ec 'mkdir "$0/proc" "$0/dev"
		mount --bind -o ro "$0" "$0"
		mount --bind volume "$0/data"
		mount --rbind /dev "$0/dev"
		exec unshare --pid --fork --mount-proc --root "$0" -S 65432 -G 65432 "$@"' \
		"$root" "${entrypoint[@]}" --port none --pid-file /data/pid 3>&- &
	runner=$!
	eventually grep -x 1 volume/pid
	server=$(pgrep -P "$runner")
	servers+=("$server")
	kv-set -a unix:volume/kv.sock colour blue
	kill "$server"
	wait "$runner"
}

@test "shared and static libraries have their notices" {
	for source in glibc openssl libuv libcsv libbsd libmd xxhash utf8proc lua; do
		grep "^==== $source" "$root/usr/share/doc/kv/copyright"
	done
	[ -s "$root/usr/share/common-licenses/LGPL-2.1" ]
}
