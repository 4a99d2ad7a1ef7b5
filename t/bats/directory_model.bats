#!/usr/bin/env bats
# Runs directory_model. KV_MODEL_SEEDS and KV_MODEL_WRITES make the run longer.
# shellcheck disable=SC2154 # the helper sets variables
# bats file_tags=full

setup() {
	load helper
	cd "$BATS_TEST_TMPDIR" || exit
}

run_model() {
	for seed in $(seq "${KV_MODEL_SEEDS:-1}"); do
		"$tests/directory_model" --seed "$seed" \
			--writes "${KV_MODEL_WRITES:-100}" "$@" "$PWD/s" 3>&-
		rm -r s s.*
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
