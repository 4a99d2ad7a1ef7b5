"""Lua scripts: conversions, errors, the cache and the libraries."""

import hashlib

VALUES = [
    'nil', 'true', 'false', '3.99', '-3.99', '2^53', '""', '"a\\0b"', '{}',
    '{1, "a", {2, {}}, nil, 3}', '{1, false, true}', '{ok = "a\\r\\nb"}',
    '{err = "MY text"}', '{err = 1}', '{double = 0.1}', '{double = 1/0}',
    '{map = {a = {1}}}', '{set = {a = true}}',
    '{verbatim_string = {format = "txt", string = "hi"}}', 'KEYS', 'ARGV',
    '{verbatim_string = {format = "txt"}}', 'function() end', '_G',
    'redis.error_reply("one")', 'redis.error_reply("-TWO words\\r\\n")',
    'redis.error_reply("")', 'redis.error_reply()', 'redis.status_reply("x")',
    'redis.status_reply(1)', 'redis.sha1hex("é")', 'redis.sha1hex()',
    'redis.setresp(4)', 'redis.setresp()', 'redis.log(1)', 'redis.log(9, "")',
    'redis.log("a", "b")', 'redis.log(redis.LOG_DEBUG, "b")',
    'redis.set_repl(redis.REPL_ALL)', 'redis.set_repl(9)', 'redis.set_repl()',
    'redis.replicate_commands()', 'redis.acl_check_cmd("get", "k")',
    'redis.acl_check_cmd("none")', 'unknown', 'error("x")', 'error()',
    'error(12)', 'error({err = "A b"})', '{pcall(error, {err = "x"})}', '(',
    '{pcall(redis.call, "none")}', 'math.random(0)', 'math.random(3, 3)',
    '{unpack({1, 2, 3}, 2)}', '("abc"):find("b", 1, true)', 'bit.tohex(-2, 4)',
]

COMMANDS = [
    '"set", KEYS[1], ARGV[1]', '"get", KEYS[1]', '"get", "none"',
    '"incr", KEYS[1]', '"incrbyfloat", "n", 0.25', '"del", KEYS[1]',
    '"hset", KEYS[1], "f", 1', '"hgetall", KEYS[1]', '"mget", "k", "none"',
    '"zadd", "z", 1.5, "m"', '"zscore", "z", "m"', '"sadd", "s", "m"',
    '"smembers", "s"', '"rpush", "l", 1, 2', '"lpop", "l", 3',
    '"blpop", "l", 0', '"echo", 0.1', '"echo", 1e17', '"echo", 2^53', '"ping"',
    '"select", 1', '"select", 99', '"select", "x"', '"none"', '"get"', '',
    '"get", {}', '"multi"', '"eval", "return 1", 0', '"config", "none"',
    '"publish", "channel", 1', '"brpop", "none", "l", 0', '"bzpopmin", "z", 0',
    '"bzpopmax", "z", 0', '"blmove", "l", "m", "left", "right", 0',
    '"brpoplpush", "m", "l", 0', '"blmpop", 0, 1, "l", "left"',
    '"bzmpop", 0, 1, "z", "min"', '"wait", 0, 0', '"wait", 1, 0',
    '"waitaof", 0, 1, 0',
]

SHEBANGS = [''] * 12 + [
    '#!lua\n', '#!lua flags=no-writes\n', '#!lua flags=\n', '#!other\n',
    '#!lua flags=allow-oom,none\n', '#!lua a=b\n']


def script(rng):
    returns_replies = rng.random() < 0.5
    lines = ['redis.setresp(%s)' % rng.choice('23')] * returns_replies
    calls = ['redis.%s(%s)' % (rng.choice(['call', 'pcall']), command)
             for command in rng.sample(COMMANDS, rng.randint(0, 3))]
    lines += ['local r%d = %s' % each for each in enumerate(calls)]
    replies = '{%s}' % ', '.join('type(r%d), r%d or 0' % (i, i)
                                 for i in range(len(calls)))
    lines.append('return ' + (replies if returns_replies
                              else rng.choice(VALUES)))
    return rng.choice(SHEBANGS) + '\n'.join(lines)


def command(rng, texts):
    text = rng.choice(texts)
    sha = hashlib.sha1(text.encode()).hexdigest()
    words = ['1', rng.choice(['k', 'j']), rng.choice(['5', 'значение'])]
    return rng.choice([['eval', text] + words] * 4 + [
        ['eval_ro', text] + words, ['evalsha', sha] + words,
        ['evalsha_ro', sha.upper()] + words, ['script', 'load', text],
        ['script', 'exists', sha, 'x'], ['script', 'flush', 'x'],
        ['script', 'kill'], ['select', rng.choice('01')], ['exists', 'k', 'j'],
        ['eval', 'return 1', rng.choice(['x', '-1', '1'])]])


def scripts(rng):
    texts = [script(rng) for _ in range(12)]
    return [['script', 'flush']] + [command(rng, texts) for _ in range(40)]


DATA = [
    'nil', 'true', '0', '-1', '127', '128', '-32', '-33', '-128', '-129',
    '255', '256', '65535', '65536', '-32768', '-32769', '2^32', '-2^31',
    '-2^31 - 1', '2^53', '0.5', '1/3', '1e300', '1/0', '"é/\\0\\n\\127\\""',
    '("x"):rep(31)', '("x"):rep(32)', '("x"):rep(256)', '{}', '{1, {2, "3"}}',
    '{a = {b = false}}', '{[2] = 1}', '{[20] = 1}', '{[1.5] = 1}',
    '{[true] = 1}', '{("x"):rep(16):byte(1, -1)}', 'cjson.null', 'type']

JSON = ['[', ']', '{', '}', ':', ',', ' ', '"a"', '1', '-0.5e2', '0x10', '01',
        '+1', '-', 'inf', 'true', 'null', 'nul', '"\\u00e9\\n\\/"', '"\\x"',
        '"\\ud83d\\ude00"', '"\\ud83d"', '"\\u12"', '"', '{"k":[1,{}]}', '[1,']

SETTINGS = [''] * 6 + [
    'encode_sparse_array(true)', 'encode_max_depth(1)', 'decode_max_depth(1)',
    'encode_number_precision(3)', 'encode_number_precision(15)',
    'encode_invalid_numbers("null")', 'encode_invalid_numbers(true)',
    'decode_invalid_numbers(false)']

FIELDS = [('b', '-2'), ('B', '200'), ('h', '-300'), ('H', '300'), ('l', '-5'),
          ('i3', '-70000'), ('I', '2^31'), ('T', '7'), ('f', '0.5'),
          ('d', '1/3'), ('s', '"ab"'), ('c2', '"abc"'),
          ('Bc0', '2, "ab"'), ('xb', '1'), ('i99', '1'), ('?', '1')]


def library_script(rng):
    # Redis would keep the settings of cjson itself for later scripts.
    setting = rng.choice(SETTINGS)
    json = 'local j = cjson.new() ' + (setting and 'j.' + setting)
    data = rng.choice(DATA)
    layout, values = zip(*rng.sample(FIELDS, 3))
    order = rng.choice(['', '<', '>', '!', '>!2'])
    layout = '"%s"' % (order + ''.join(layout))
    record = 'struct.pack(%s, %s)' % (layout, ', '.join(values))
    return rng.choice([
        '%s return j.encode(%s)' % (json, data),
        '%s return j.encode(j.decode(ARGV[1]))' % json,
        'return cmsgpack.pack(%s, %s)' % (data, rng.choice(DATA)),
        'return cmsgpack.pack(cmsgpack.unpack(cmsgpack.pack(%s)))' % data,
        'return {cmsgpack.unpack_limit(cmsgpack.pack(1, "ab", 300), %d, %d)}'
        % (rng.randrange(3), rng.choice([0, 1, 4, 5, 7, 9])),
        'return ' + record, 'return struct.size(%s)' % layout,
        'return cjson.encode({struct.unpack(%s, %s)})' % (layout, record)])


def script_libraries(rng):
    return [['eval', library_script(rng), '0',
             ''.join(rng.choices(JSON, k=rng.randint(1, 3)))]
            for _ in range(40)]


BIT = 'tobit bnot bswap band bor bxor lshift rshift arshift rol ror'.split()
OPERANDS = ['0', '1', '-1', '7', '31', '32', '33', '0.5', '1.5', '-2.5', '1/0',
            '0x87654321', '2^31', '-2^31', '2^40 + 5', '2^53', '"12"', '{}']


def script_bits(rng):
    calls = ['%s(%s)' % (name, ', '.join(rng.choices(OPERANDS, k=k)))
             for name in BIT for k in (1, 2, 3)]
    calls += ['tohex(%s%s)' % (rng.choice(OPERANDS), width)
              for width in ('', ', 1.5', ', %d' % rng.randint(-9, 9))]
    return [['eval', 'return bit.' + call, '0'] for call in calls]


AREAS = [scripts, script_libraries, script_bits]
