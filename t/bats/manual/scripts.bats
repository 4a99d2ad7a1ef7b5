# scripts.bats - the scripts of kv-scripts(7) do what they are for, in a shell
# that has nothing but what POSIX says.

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

@test "the configuration is read back, and has a default" {
	script 'A configuration'
	run -0 timeout 60 sh script
	assert_output $'host is localhost\nport is 8080\nuser is nobody'
}

@test "a change is acted on, and each once" {
	serve
	script 'Reacting to changes'
	run -0 timeout 60 sh script
	assert_line $'app:colour\tred'
	[[ $(cat app.pos) == 2.* ]]
}

@test "what a counter and a condition change is changed once" {
	script 'A counter'
	run -0 timeout 60 sh script
	assert_output $'1\n2\nvisits\t4'
	sed -i '/^double visits/,$d; /^kv-set/d' script
	workers=()
	for _ in 1 2 3; do
		sh -c '. ./script; for i in 1 2 3; do double visits; done' 3>&- &
		workers+=($!)
	done
	ended 0 "${workers[@]}"
	[ "$(kv-get visits)" -eq 2048 ]
}

awkward=('' - -n ' a  b ' '%s 100%' 'C:\new\c\001' $'a\tb\nc\r' $'\0017\377é'
	"\$(touch injected) * '\"")
# shellcheck disable=SC2016 # must not be expanded
not_numbers=('' - abc 010 '1 + 1' 'x[$(touch injected)]' 9223372036854775807)

# unseeded TITLE - the recipe without the commands that store its sample data.
unseeded() {
	script "$1"
	sed -i -E '/ records$|a\.dump/!{/^(printf .*\| )?kv-set /d}' script
}

# store DIR KEY VALUE
store() {
	printf %s "$3" | kv-set -d "$1" -t 60 -- "$2" -
}

# recipe [SHELL]
recipe() {
	timeout 60 "${1:-sh}" script 3>&-
}

# cut_off PROGRAM - in the recipe, only this program cannot reach the store.
cut_off() {
	mkdir -p bin
	printf '#!/bin/sh\nexec "%s" -t 0.1 -a unix:absent "$@"\n' "$BUILD/$1" >"bin/$1"
	chmod +x "bin/$1"
	sed -i "1i PATH='$PWD/bin':\$PATH" script
}

# bats test_tags=full
@test "without a server each recipe fails and prints no result" {
	for title in 'A configuration' \
		'Reacting to changes' 'A counter' \
		'Deleting what a search finds' \
		'Undoing a change'; do
		for variant in script unseeded; do
			$variant "$title"
			sed -i -E '1i unset KV_DIR; export KV_ADDR=unix:absent
				s/^kv-(lock|get)/& -t 0.1/' script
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
	[ "${#titles[@]}" -gt 5 ]
	for title in "${titles[@]}"; do
		script "$title"
		if [[ $title == Comparing* ]]; then
			run -1 recipe
		else
			run -0 recipe
		fi
	done
}

@test "exactly what a search finds is deleted, whatever its key" {
	script 'Deleting what a search finds'
	for value in "${awkward[@]}"; do
		store s "bill:$value" '{"status":"void"}'
	done
	run -0 recipe
	unseeded 'Deleting what a search finds'
	run -0 recipe
	assert_equal "$(kv-get --keys)" bill:2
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

@test "the configuration may be empty, and is unescaped exactly" {
	unseeded 'A configuration'
	store s other 1
	run -0 recipe
	assert_output 'user is nobody'
	for value in "${awkward[@]}" $'a\n\n'; do
		rm -r s
		store s "web:$value" "$value"
		for shell in sh bash; do
			recipe $shell >out
			printf '%s is %s\n' "$value" "$value" user nobody | cmp - out
		done
	done
}

@test "reload handles the last deletion and awkward values, and keeps its file on errors" {
	serve
	script 'Reacting to changes'
	sed -i 's/^kv-set app:colour red/kv-del app:colour/' script
	run -0 recipe
	cmp app.conf /dev/null
	for value in "${awkward[@]}"; do
		store s "app:$value" "$value"
	done
	./reload
	KV_DIR=absent run -69 ./reload
	dump | cmp - app.conf
}

@test "the counter stops at a missing key, a bad number or a failed write" {
	unseeded 'A counter'
	store s other 1
	run -1 recipe
	for value in "${not_numbers[@]}"; do
		store s visits "$value"
		run -65 recipe bash
		assert_equal "$(kv-get visits)" "$value"
	done
	[ ! -e injected ]
	store s visits -21
	run -0 recipe
	assert_output $'visits\t-42'
	cut_off kv-set
	run -69 recipe
}
