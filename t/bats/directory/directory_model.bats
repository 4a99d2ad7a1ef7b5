#!/usr/bin/env bats
# Runs directory_model. KV_MODEL_SEEDS and KV_MODEL_WRITES make the run longer.
# shellcheck disable=SC2154 # the helper sets variables
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
}

run_model() {
	for seed in $(seq "${KV_MODEL_SEEDS:-1}"); do
		"$tests/directory_model" --seed "$seed" \
			--writes "${KV_MODEL_WRITES:-100}" "$@" "$PWD/s" 3>&-
		rm -r s s.*
	done
}

fill_model() {
	mkdir s
	unshare -rm mount -t tmpfs none s 2>/dev/null ||
		skip 'cannot mount a disk in a namespace'
	for seed in $(seq "${KV_MODEL_SEEDS:-1}"); do
		unshare -rm sh -c 'mount -t tmpfs -o size=20M none s && exec "$@"' sh \
			"$tests/directory_model" --seed "$seed" --writes 5 --fill \
			"$@" "$PWD/s" 3>&-
		rm -r s.*
	done
}

@test "programs that share a directory answer as the model does" {
	run_model
}

@test "they also do while on-demand servers come and go" {
	run_model --servers
}

@test "and if those load only some of the keys" {
	KV_MODEL_WRITES=${KV_MODEL_WRITES:-50} run_model --servers --filler 12000 --rows 8800
}

@test "a full disk refuses writes, changes no answer, and is freed by deleting" {
	fill_model
}

@test "so it does beside a server that loads only some of the keys" {
	fill_model --servers --filler 12000 --rows 8800
}
