# completion.bats - what shells offer when somebody presses the tab key.
# shellcheck disable=SC2016 # keys that look like commands
# bats file_tags=full

setup() {
	load ../support/helper
	make=$(realpath "$source_dir/cmd/install/completion")
	cd "$BATS_TEST_TMPDIR" || exit
}

# in_bash WORD... - what bash offers for the last of them.
in_bash() {
	"$make" bash "$BUILD/$1" >"$1.bash"
	bash -c '
		. /usr/share/bash-completion/bash_completion
		. "./$1.bash"
		COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)) COMP_LINE="$*"
		COMP_POINT=${#COMP_LINE}
		"_${1//-/_}" 2>errors
		printf "%s\n" "${COMPREPLY[@]}"' bash "$@"
}

in_fish() {
	"$make" fish "$BUILD/$1" >"$1.fish"
	HOME=$PWD fish -c "source $1.fish; complete -C '$*'" | cut -f 1
}

# in_zsh WORD... - the line as zsh completes it.
in_zsh() {
	"$make" zsh "$BUILD/$1" >"_$1"
	cat >.zshrc <<-'END'
		PS1= ; fpath=($PWD $fpath); autoload -U compinit; compinit -u -D
		zstyle ':completion:*' verbose no
	END
	/usr/bin/python3 - "$*" <<-'END'
		import os, pty, re, signal, sys
		pid, fd = pty.fork()
		if pid == 0:
		    os.environ.update(ZDOTDIR=".", TERM="dumb")
		    os.execlp("zsh", "zsh", "-i")
		signal.alarm(60)
		def until(text):
		    got = b""
		    while text not in got:
		        got += os.read(fd, 4096)
		    return got
		os.write(fd, b"print re''ady\n")
		until(b"ready\r\n")
		# The completed line becomes the argument of a command that shows it.
		os.write(fd, sys.argv[1].encode() + b"\t\x01print -r -- '[\x05]'\n")
		print(re.search(rb"\n\[(.*?) *\]\r", until(b"]\r\n")).group(1).decode())
		os.close(fd)
		os.waitpid(pid, 0)
	END
}

# Completion gives up after 0.3 s, which a busy machine can exceed.
without_timeout() {
	mkdir bin
	printf '#!/bin/sh\nshift\nexec "$@"\n' >bin/timeout
	chmod +x bin/timeout
	PATH=$PWD/bin:$PATH
}

@test "options, commands and directories are completed" {
	mkdir things
	[ "$(in_bash kv-get --print-v)" = --print-version ]
	[ "$(in_bash kv-cluster sta)" = $'start\nstatus' ]
	[ "$(in_bash kv-get --dir thi)" = things ]
	[ "$(in_bash kv-get --limit '')" = '' ]
	[ "$(in_fish kv-get --print-v)" = --print-version ]
	[ "$(in_fish kv-cluster sta | sort)" = $'start\nstatus' ]
	[ "$(in_zsh kv-get --print-v)" = 'kv-get --print-version' ]
	[ "$(in_zsh kv-cluster trans)" = 'kv-cluster transfer' ]
}

@test "files are completed where an operand is one" {
	touch people.csv
	mkdir archive
	[ "$(in_bash kv-set --bulk peo)" = people.csv ]
	[ "$(in_bash kv-set -b peo)" = people.csv ]
	[ "$(in_bash kv-set peo)" = '' ]
	[ "$(in_bash kv-backup arch)" = archive ]
	[ "$(in_fish kv-set --bulk peo)" = people.csv ]
	[ "$(in_fish kv-backup arch)" = archive/ ]
	[ "$(in_zsh kv-set --bulk peo)" = 'kv-set --bulk people.csv' ]
}

@test "keys are completed where a server answers, and those that could do harm are not" {
	start_server
	kv-set user:ada 1
	kv-set 'user:$(touch harm)' 2
	kv-set 'user;touch harm' 3
	kv-set other 4
	path=$PATH
	without_timeout
	[ "$(in_bash kv-get u)" = user:ada ]
	[ "$(in_bash kv-del --prefix o)" = other ]
	[ "$(in_fish kv-get o)" = other ]
	[ "$(in_zsh kv-get oth)" = 'kv-get other' ]
	[ ! -e harm ]
	PATH=$path
	stop_server
	[ "$(in_bash kv-get -a 127.0.0.1:1 u)" = '' ]
}

# offers WORD ARGUMENT... - each shell completes kv-get's last argument to WORD.
offers() {
	for shell in bash fish zsh; do
		HOME=$PWD run -0 "in_$shell" kv-get "${@:2}"
		assert_output --regexp "(^|[ =])$1/?\$"
	done
}

@test "keys come from the store and database that the line names" {
	without_timeout
	kv-set -d things other 1
	kv-set -d things --db 3 otter 1
	ln -s things 'my things'
	offers other -d \~/things ot
	offers other -d \~'/my\ things' ot
	offers other --dir '"$HOME/my things"' ot
	offers other --dir=things --prefix=ot
	offers otter -dthings --db 3 ot
	offers otter --db=3 -d things ot
	offers things --dir=thi
	for shell in bash fish zsh; do
		"in_$shell" kv-get -d \~'/"$(touch harm)"' ot
	done
	[ ! -e harm ]
	kv-set -d things a:b=cd 1
	[ "$(in_bash kv-get -d things a:b=c)" = cd ]
}

@test "every program has a completion that its shell can read" {
	for program in "$BUILD"/kv-[a-z]*; do
		for shell in bash zsh fish; do
			"$make" $shell "$program" >script
			$shell -n script
			grep -q -e help script
		done
	done
}
