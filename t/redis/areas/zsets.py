"""Sorted sets: packed, with subkeys, with long members, and among other types.

Two documented differences are avoided: the score -0, and the order of members
that share their score and their first 1,024 bytes.
"""

from commands import FAR, cased, options

KEYS = ['z', 'z', 'z', 'y', 'y', 'none', 'text']
SOURCES = ['z', 'z', 'y', 'y', 'set', 'set', 'x', 'none']


def member(rng):
    return rng.choice([
        'a', 'b', 'ab', '', '7', 'член', b'\x00', b'a\x00', b'\xff\xff',
        'l' * 128, 'l' * 129, 'l' * 1023, 'l' * 1024, 'l' * 1025, 'k' * 5000,
        'm%d' % rng.randrange(90), 'm%d' % rng.randrange(90)])


def score(rng):
    if rng.random() < 0.03:
        return rng.choice(['nan', 'x', '', ' 1', '1 ', '1e400', '1e-400',
                           '(1'])
    return rng.choice([
        '0', '1', '1', '2', '-1', '0.1', '-2.5', '+3', '1e3', '0x10', 'inf',
        '-inf', '1e17', '-1e300', '5e-324', '9007199254740993',
        '1766756221.123456', str(rng.randrange(40))])


def integer(rng):
    if rng.random() < 0.03:
        return rng.choice(['x', '', '1.0', '9223372036854775808'])
    return rng.choice(['0', '0', '1', '2', '5', '-1', '-1', '-2', '-40', '33',
                       '1000', '-1000', '9223372036854775807',
                       '-9223372036854775807'])


def score_bound(rng):
    return rng.choice(['', '', '(']) + rng.choice(
        [score(rng), score(rng), '-inf', '+inf', '-0'])


def member_bound(rng):
    word = member(rng)
    word = word if isinstance(word, bytes) else word.encode()
    return rng.choice([b'[' + word, b'(' + word] * 6
                      + ['-', '+'] * 3 + ['', 'a', '+a'])


def scored(rng):
    if rng.random() < 0.15:
        return [word for i in range(80) for word in (str(i // 3), 'm%d' % i)]
    return [word for _ in range(rng.choice([1, 1, 2, 4]))
            for word in (score(rng), member(rng))]


def add_option(rng):
    return [cased(rng, rng.choice(['nx', 'xx', 'gt', 'lt', 'ch', 'incr']))]


def range_option(rng):
    limit = ['limit', integer(rng), integer(rng)]
    return rng.choice([['withscores'], limit] * 4
                      + [['rev'], ['byscore'], ['limit', '1'], ['foo']])


def by_member(rng, k):
    """Reads whose result Redis defines only if members are in score order."""
    bounds = [member_bound(rng), member_bound(rng)]
    more = rng.choice([[], [], ['limit', integer(rng), integer(rng)]] * 4
                      + [['withscores'], ['bylex']])
    rev = rng.choice([[], ['rev']])
    return rng.choice([
        ['zrangebylex', k, *bounds, *more], ['zlexcount', k, *bounds],
        ['zrevrangebylex', k, *bounds, *more],
        ['zrange', k, *bounds, 'bylex', *rev, *more],
        ['zrangestore', 'x', k, *bounds, 'bylex', *rev, *more],
        ['zrange', 'x', '0', '-1', 'withscores']])


def ranges(rng, k):
    ranks = [integer(rng), integer(rng)]
    scores = [score_bound(rng), score_bound(rng)]
    more = options(rng, range_option, 2)
    rev = rng.choice([[], ['rev']])
    return rng.choice([
        ['zrange', k, '0', '-1', 'withscores'],
        ['zrange', k, *ranks, *rev, *more], ['zrevrange', k, *ranks, *more],
        ['zrange', k, *scores, 'byscore', *rev, *more],
        ['zrangebyscore', k, *scores, *more], ['zcount', k, *scores],
        ['zrevrangebyscore', k, *scores, *more],
        ['zrangestore', 'y', k, *ranks, *rev],
        ['zrangestore', 'y', k, *scores, 'byscore', *rev, *more],
        ['zremrangebyrank', k, *ranks], ['zremrangebyscore', k, *scores]])


def counted(rng, keys):
    keys = [rng.choice(keys) for _ in range(rng.randint(1, 3))]
    return [rng.choice([str(len(keys))] * 15 + ['0', '9', 'x']), *keys]


def algebra(rng):
    sources = counted(rng, SOURCES * 3 + ['text'])
    weights = [rng.choice(['1', '2', '0.1', '3e200', 'inf'] * 5 + ['x'])
               for _ in sources[1:]]
    more = options(rng, lambda rng: rng.choice(
        [['weights', *weights], ['withscores'],
         ['aggregate', rng.choice(['sum', 'min', 'MAX'])]] * 5
        + [['aggregate', 'avg'], ['weights'], ['limit', '1']]), 2)
    name = rng.choice(['zunion', 'zinter', 'zdiff'])
    return rng.choice([
        [name, *sources, 'withscores'], [name, *sources, *more],
        [name + 'store', rng.choice(['x', 'y']), *sources, *more],
        ['zintercard', *sources, *rng.choice([[], more])],
        ['zintercard', *sources, 'limit', integer(rng)]])


def pop(rng, k):
    end = [rng.choice(['min', 'MAX'] * 5 + ['left'])] + options(
        rng, lambda rng: ['count', integer(rng)], 2)
    return rng.choice([
        [rng.choice(['zpopmin', 'zpopmax']), k,
         *rng.choice([[], [integer(rng)]] * 4 + [['1', '1']])],
        ['zmpop', *counted(rng, KEYS), *end]])


def single(rng, k):
    m = member(rng)
    return rng.choice([
        ['zincrby', k, score(rng), m], ['zrem', k, m, member(rng), m],
        ['zrem', k] + ['m%d' % i for i in range(80)], ['zcard', k],
        ['zscore', k, m], ['zmscore', k, m, member(rng)], ['zrank', k, m],
        ['zrevrank', k, m], ['zadd', k, '1', m, 'odd'],
        ['zincrby', k, 'nx', m],
        ['zrandmember', 'never written',
         *rng.choice([[], ['-2'], ['1', 'foo']])],
        ['type', k], ['expireat', k, str(FAR)], ['expiretime', k]])


def command(rng):
    k = rng.choice(KEYS)
    add = ['zadd', k if k != 'none' else 'z']
    return rng.choice([
        add + scored(rng), add + options(rng, add_option, 2) + scored(rng),
        single(rng, k), single(rng, k), ranges(rng, k), ranges(rng, k),
        ranges(rng, k), algebra(rng), algebra(rng), pop(rng, k)])


def other_types(rng):
    members = [member(rng) for _ in range(rng.choice([3, 40]))]
    return [['set', 'text', 'v'], ['sadd', 'set', *members]]


def zsets(rng):
    return other_types(rng) + [command(rng) for _ in range(70)] + [
        ['zscan', 'z', '0', 'count', '1000', 'match', 'm*'],
        ['zrandmember', 'z', '1000', 'withscores']]


def zset_members(rng):
    """Equal scores, or scores that rise with the members."""
    members = [member(rng) for _ in range(rng.choice([4, 150]))]
    members = sorted({m if isinstance(m, bytes) else m.encode()
                      for m in members})
    step = rng.choice([0, 0, 1, 0.25])
    return [['zadd', 'z', *(word for i, m in enumerate(members)
                            for word in (int(i * step), m))],
            *(by_member(rng, 'z') for _ in range(30)),
            ['zremrangebylex', 'z', member_bound(rng), member_bound(rng)],
            ['zrange', 'z', '0', '-1']]


def blocking_pop(rng):
    timeout = rng.choice(['0', '0.5'] * 4 + ['-1', 'x'])
    return rng.choice([
        [rng.choice(['bzpopmin', 'bzpopmax']), *counted(rng, KEYS)[1:],
         timeout],
        ['bzmpop', timeout, *counted(rng, KEYS), rng.choice(['min', 'max']),
         *rng.choice([[], ['count', integer(rng)]])]])


def zset_transactions(rng):
    """Half of the commands are committed before. Nothing blocks in MULTI."""
    queued = [command(rng) if rng.random() < 0.9 else blocking_pop(rng)
              for _ in range(40)]
    return [*other_types(rng), *(command(rng) for _ in range(30)),
            ['multi'], *queued, ['exec'],
            *(['zrange', k, '0', '-1', 'withscores'] for k in 'xyz')]


def sorted_pairs(words):
    if words and isinstance(words[0], list):
        return sorted(words)
    return sorted(zip(words[::2], words[1::2]))


def normalize(words, reply):
    if words[0] == 'zscan' and isinstance(reply, list):
        # Redis prints large whole scores differently in a small sorted set.
        return [reply[0], [(m, float(s)) for m, s in sorted_pairs(reply[1])]]
    if words[0] == 'zrandmember' and isinstance(reply, list):
        return sorted_pairs(reply)
    return reply


AREAS = [zsets, zset_members, zset_transactions]
