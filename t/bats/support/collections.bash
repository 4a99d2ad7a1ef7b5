# collections.bash - data of every type, for a server that redis() talks to.

# Small collections, with text, other bytes, TTLs and a second database.
fill_small() {
	redis >/dev/null <<-'END'
		hset h name Zoë "\xff" "\x00\x01" base64:x y
		rpush l a "" "tab\there" a
		sadd set 東京
		zadd z 0.1 a -inf low 1e300 high
		xadd x 1-1 f v f w
		xadd x 2-0 g "\xfe"
		xadd x 3-0 gone 1
		xdel x 3-0
		xadd empty maxlen 0 5-5 f v
		set str text
		pexpireat h 4102444800000
		select 3
		hset h in three
		set str "in three"
		pexpireat str 4102444800000
	END
}

# fill_large N - a collection of each type with N elements.
fill_large() {
	awk -v n="$1" 'BEGIN {
		for (i = 1; i <= n; i++) {
			print "hset big:h field" i " value" i "\r"
			print "rpush big:l item" i "\r"
			print "sadd big:s member" i "\r"
			print "zadd big:z " i / 7 " member" i "\r"
			print "xadd big:x " i "-1 n " i "\r"
		}
		print "pexpireat big:l 4102444800000\r"
	}' | redis --pipe >/dev/null
}
