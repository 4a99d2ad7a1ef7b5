"""Sets: packed, with subkeys, with long members, and among other types."""

from commands import FAR

KEYS = ['s', 's', 's', 't', 't', 'u', 'u', 'none', 'text']
UNORDERED = ('smembers', 'sunion', 'sinter', 'sdiff', 'spop', 'srandmember')


def member(rng):
    return rng.choice(['a', 'b', '', '7', '07', 'член', b'\x00\xff', 'l' * 128,
                       'l' * 129, 'l' * 5000, 'm%d' % rng.randrange(90)])


def members(rng):
    if rng.random() < 0.2:
        return ['m%d' % i for i in range(rng.randrange(20),
                                         rng.choice([70, 90, 300]))]
    return [member(rng) for _ in range(rng.randint(1, 4))]


def command(rng):
    k, m = rng.choice(KEYS), member(rng)
    to = rng.choice([key for key in KEYS if key != 'none'])
    keys = [rng.choice(KEYS) for _ in range(rng.randint(1, 3))]
    name = rng.choice(['sunion', 'sinter', 'sdiff'])
    limit = rng.choice([[], ['limit', rng.choice('0129x')], ['limit', '270'],
                        ['limit', '-1'], ['limit'], ['foo', '1']])
    return rng.choice([['sadd', to, *members(rng)]] * 6 + [
        ['srem', k, *members(rng)], ['scard', k], ['sismember', k, m],
        ['smismember', k, m, member(rng), m], ['smembers', k],
        ['smove', k, to, m], ['smove', k, to, m], [name, *keys], [name, *keys],
        [name + 'store', to, *keys], [name + 'store', 'u', *keys],
        ['sintercard', len(keys), *keys, *limit],
        ['sintercard', rng.choice(['0', '9', 'x']), *keys],
        ['sscan', k, '0', 'count', '1000', 'match', 'm?'],
        ['srandmember', k, rng.choice(['0', '1000', 'x'])],
        ['spop', k, rng.choice(['0', '1000', '-1', 'x'])],
        [rng.choice(['spop', 'srandmember']), 'none',
         *rng.choice([[], ['-2'], ['1', '1']])],
        ['type', k], ['expireat', k, str(FAR)], ['expiretime', k]])


def sets(rng):
    return [['set', 'text', 'v']] + [command(rng) for _ in range(60)]


def set_transactions(rng):
    before, queued = sets(rng)[:20], sets(rng)
    return [*before, ['multi'],
            *(c for c in queued if c[0] not in UNORDERED + ('sscan',)),
            ['exec'], *(['smembers', k] for k in 'stu')]


def set_integers(rng):
    """Small sets of integers are sorted. Names in upper case escape
    normalize()."""
    def integers():
        return [rng.randrange(-99, 99) for _ in range(rng.choice([5, 200]))]
    return [['sadd', 's', *integers(), -2 ** 63], ['sadd', 't', *integers()],
            ['SMEMBERS', 's'], ['SUNION', 's', 't'], ['SINTER', 's', 't'],
            ['SDIFF', 's', 't']]


def set_pops(rng):
    """Whichever members are picked, they are distinct and are removed."""
    commands = [['sadd', 's', *('m%d' % i
                                for i in range(rng.choice([9, 64, 200])))]]
    for _ in range(8):
        count = rng.choice([[], [1], [3], [20], [70]])
        commands += [['SRANDMEMBER', 's', *count], ['SPOP', 's', *count],
                     ['scard', 's'], ['sintercard', 1, 's']]
    return commands


def normalize(words, reply):
    kind, content = reply if isinstance(reply, tuple) else (None, reply)
    if words[0] in ('SPOP', 'SRANDMEMBER'):
        if isinstance(content, list):
            return kind, len(content), len(set(content))
        return content[:1] if isinstance(content, bytes) else content
    if not isinstance(content, list):
        return reply
    if words[0] == 'sscan':
        return [reply[0], sorted(reply[1])]
    return (kind, sorted(content)) if words[0] in UNORDERED else reply


AREAS = [sets, set_transactions, set_integers, set_pops]
