# isolation.bats - no reader ever sees half of a bulk write. The keys have
# a tag, so that this holds in Ceph as well.
# bats file_tags=full

setup() {
	load ../support/helper
	cd "$BATS_TEST_TMPDIR" || exit
	start_server
}

# Loads generation after generation of $1 records until told to stop.
load_generations() {
	local generation=1

	until [ -e enough ]; do
		generation=$((generation + 1))
		seq 1 "$1" | sed "s/.*/{key}&\t$generation/" | kv-set --bulk
	done
}

@test "a scan in the middle of bulks sees one generation" {
	seq 1 5000 | sed 's/.*/{key}&\t1/' | kv-set --bulk
	load_generations 5000 3>&- &
	loader=$!
	touch distinct
	set_deadline
	until [ "$(wc -l <distinct)" -ge 30 ] && [ "$(sort -u distinct | wc -l)" -gt 2 ]; do
		check_deadline
		kv-get --prefix '{key}' >seen
		[ "$(cut -f 2 seen | sort -u | wc -l)" -eq 1 ]
		[ "$(wc -l <seen)" -eq 5000 ]
		cut -f 2 seen | head -n 1 >>distinct
	done
	touch enough
	reap $loader
}

@test "an mget in the middle of bulks sees one generation" {
	# So many are applied in steps.
	seq 1 9000 | sed 's/.*/{key}&\t1/' | kv-set --bulk
	load_generations 9000 3>&- &
	loader=$!
	mget='{"op":"mget","keys":["{key}1","{key}50","{key}5000","{key}9000"]}'
	touch lengths
	set_deadline
	until [ "$(wc -l <lengths)" -ge 30 ] && [ "$(kv-get '{key}1')" -gt 2 ]; do
		check_deadline
		yes "$mget" | head -n 50 | talk |
			jq -r '[.results[].value] | unique | length' | sort -u >>lengths
	done
	touch enough
	reap $loader
	[ "$(sort -u lengths)" = 1 ]
}

# bats test_tags=quick
@test "a reader finds all keys of a bulk from the moment that it finds one" {
	{
		numbers 20000 | sed 's/key/{&}/' | kv-set --bulk
	} 3>&- &
	loader=$!
	set_deadline
	until kv-get '{key}20000' >/dev/null; do
		check_deadline
		kv-get --count --prefix '{key}' >>counts
	done
	kv-get --count --prefix '{key}' >>counts
	[ "$(tail -n 1 counts)" -eq 20000 ]
	reap $loader
	run -1 grep -vxE '0|20000' counts
}

# bats test_tags=quick
@test "a deleted prefix goes at once" {
	numbers 20000 | sed 's/key/{&}/' | kv-set --bulk
	kv-del -f --prefix '{key}' 3>&- &
	deleter=$!
	set_deadline
	until [ "$(kv-get --count --prefix '{key}')" -eq 0 ]; do
		check_deadline
		kv-get --count --prefix '{key}' >>counts
	done
	reap $deleter
	touch counts
	run -1 grep -vxE '0|20000' counts
}

@test "many pages of a scan belong to one moment" {
	head -c 1500 /dev/zero | tr '\0' x >long
	seq 1 5000 | sed "s/.*/{key}&\t1 $(cat long)/" | kv-set --bulk
	{
		generation=1
		until [ -e enough ]; do
			generation=$((generation + 1))
			seq 1 5000 | sed "s/.*/{key}&\t$generation $(cat long)/" |
				kv-set --bulk
		done
	} 3>&- &
	loader=$!
	for _ in 1 2 3 4 5; do
		[ "$(kv-get --prefix '{key}' | cut -f 2 | cut -d ' ' -f 1 | sort -u | wc -l)" -eq 1 ]
	done
	touch enough
	reap $loader
}
