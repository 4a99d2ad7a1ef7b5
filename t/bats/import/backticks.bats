# backticks.bats - backticks in the input format env.
# shellcheck disable=SC2016 # they are data

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	export KV_DIR=s
}

# loads INPUT VALUES - with printf's escapes; each value ends with "|".
loads() {
	run -0 kv-set --bulk --format env -p e: --replace e: < <(printf %b "$1")
	assert_equal "$(kv-get -v0 -p e: | tr '\0' '|')" "$(printf %b "$2")"
}

@test "a backtick that does not enclose a value is an ordinary character" {
	loads 'A=`x # comment\nB=2\n' '`x|2|'
	assert_output ''
	loads 'A=`' '`|'
	loads 'A=`x\r\nB=`y\r\nC=`z`\r\n' '`x|`y|z|'
	loads 'A=`x\n# run `make` first\nB=\n' '`x||'
	loads 'A=`x\nB="y`"\n' '`x|y`|'
}

@test "an unclosed backtick may precede much input" {
	{ echo 'A=`x' && seq -f 'K%.0f=some value' 20000; } | kv-set --bulk --format env
	assert_equal "$(kv-get A) $(kv-get --count)" '`x 20001'
}

@test "backticks enclose several lines, unless one is an assignment" {
	loads 'A=`x\ny`"z" # comment\nB=2' 'x\nyz|2|'
	assert_output ''
	loads 'A=`-----BEGIN X-----\nQQ==\n-----END X-----`' '-----BEGIN X-----\nQQ==\n-----END X-----|'
	assert_output ''
	run -65 kv-set -d other --bulk --format env <<<$'A=1\nB=`x\nexport C=\nD=y`'
	assert_output --regexp "line 2 .*'C=\.\.\.'"
}
