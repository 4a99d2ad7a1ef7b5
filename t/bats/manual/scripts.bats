# scripts.bats - the scripts of kv-scripts(7) do what they are for, in a shell
# that has nothing but what POSIX says.
# cpu_budget=3

setup() {
	load ../support/helper
	load ../support/waits
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# serve - starts a server, which the recipes reach through KV_DIR.
serve() {
	start_server
	unset KV_ADDR
}

# Nodes and servers of a script that failed.
clean_up() {
	local file

	for file in ./*/kv-serve.pid; do
		[ ! -e "$file" ] || kill_own "$(cat "$file")" || true
	done
}

# script TITLE - the block below that heading, as a reader would paste it.
script() {
	awk -v title=".Ss $1" '/^\.S[hs]/ { here = $0 == title }
		/^\.Ed/ { on = 0 } on { print }
		/^\.Bd -literal/ && here { on = 1 }' \
		"$source_dir/man/kv-scripts.7" |
		sed 's/\\e/\\/g; s/\\&//g' >script
	[ -s script ]
}

@test "a comparison lists each difference, and changes nothing" {
	script 'Comparing two stores'
	kv-set -d a.kv first 1
	kv-set -d b.kv second 2
	run -1 timeout 60 sh script
	assert_equal "$(sort <<<"$output")" \
		$'add\tfirst\nchange\tcolour\ndelete\tsecond'
	run -0 dump -d b.kv
	assert_output $'colour\tred\nsecond\t2'
}

@test "a counter is incremented and doubled, also concurrently" {
	script 'A counter'
	run -0 timeout 60 sh script
	assert_output $'1\n2\nvisits\t4'
	grep '^kv-edit' script >double
	workers=()
	for _ in 1 2 3; do
		sh -ec 'for i in 1 2 3; do . ./double; done' 3>&- &
		workers+=($!)
	done
	ended 0 "${workers[@]}"
	[ "$(kv-get visits)" -eq 2048 ]
}

awkward=('' - -n ' a  b ' '%s 100%' 'C:\new\c\001' $'a\tb\nc\r' $'\0017\377é'
	"\$(touch injected) * '\"")

# unseeded TITLE - the recipe without the commands that store its sample data.
unseeded() {
	script "$1"
	sed -i -E '/a\.dump/!{/^kv-set /d}' script
}

# store DIR KEY VALUE
store() {
	printf %s "$3" | kv-set -d "$1" -t 60 -- "$2" -
}

recipe() {
	timeout 60 sh script 3>&-
}

# bats test_tags=full
@test "without a server each recipe fails and prints no result" {
	for title in 'A counter' 'Undoing a change'; do
		for variant in script unseeded; do
			$variant "$title"
			sed -i -E '1i unset KV_DIR; export KV_ADDR=unix:absent
				s/^kv-(edit|get)/& -t 0.1/' script
			run -69 --separate-stderr recipe
			assert_output ''
		done
	done
}

@test "the recipes run under kv_setup" {
	kv_setup
	sed -n 's/^\.Ss //p' "$source_dir/man/kv-scripts.7" |
		grep -v cron >titles
	mapfile -t titles <titles
	[ "${#titles[@]}" -gt 2 ]
	for title in "${titles[@]}"; do
		script "$title"
		if [[ $title == Comparing* ]]; then
			run -1 recipe
		else
			run -0 recipe
		fi
	done
}

@test "a write or deletion is undone, whatever the value" {
	unseeded 'Undoing a change'
	kv-set app:config first
	run -1 recipe
	for value in "${awkward[@]}"; do
		store s app:config "$value"
		printf 'app:config\tbad\napp:config2\tx\n' | kv-set --bulk
		run -0 recipe
		assert_equal "$(kv-get app:config)" "$value"
	done
	kv-del app:config
	run -0 recipe
	assert_equal "$(kv-get app:config)" "$value"
}

@test "the crontab without a server skips a run that would overlap" {
	script 'A cron job that never overlaps'
	sed -i -n 's/^0 \* \* \* \* //p' script
	printf '#!/bin/sh\necho ran >>runs\nsh script\n' >update-mirror
	chmod +x update-mirror
	HOME=$PWD run -0 recipe
	HOME=$PWD run -0 recipe
	assert_output ''
	assert_equal "$(cat runs)" $'ran\nran'
}

@test "the crontab's job runs once in its period" {
	serve
	script 'A cron job on one of several hosts'
	sed -i -n 's/^0 \* \* \* \* //p' script
	printf '#!/bin/sh\necho sent >>reports\n' >send-report
	chmod +x send-report
	run -0 recipe
	run -0 recipe
	assert_equal "$(cat reports)" sent
}

@test "equal stores compare as equal, and an unreadable one is an error" {
	unseeded 'Comparing two stores'
	store b.kv k ''
	run -69 recipe
	store a.kv k ''
	for value in "${awkward[@]}"; do
		store a.kv "k$value" "$value"
		store b.kv "k$value" "$value"
	done
	run -0 recipe
	assert_output ''
}
