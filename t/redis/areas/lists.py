"""Lists: packed, with subkeys, with large elements, and edited in the middle.
Blocking commands appear only where they need not wait."""

from commands import FAR, index, number

KEYS = ['l', 'l', 'l', 'l', 'm', 'm', 'text', 'none']


def element(rng):
    if rng.random() < 0.03:
        return 'L' * rng.choice([2100, 70000])
    return rng.choice(['a', 'a', 'b', 'c', '', '7', 'задача', b'\x00\r\n',
                       'e%d' % rng.randrange(150)])


def elements(rng):
    if rng.random() < 0.15:
        return ['e%d' % i for i in range(rng.choice([60, 150, 400]))]
    return [element(rng) for _ in range(rng.randint(1, 4))]


def end(rng):
    return rng.choice(['left', 'RIGHT'] * 8 + ['up'])


def count(rng):
    """Not the smallest integer, whose negation overflows in Redis."""
    word = rng.choice(['0', '1', '1', '2', '3', '70', '-1', '-2', number(rng)])
    return '-3' if word == str(-2**63) else word


def position(rng):
    return rng.choice([index(rng), str(rng.randint(-160, 160))])


def options(rng, names):
    words = []
    for _ in range(rng.randint(0, len(names))):
        words += [rng.choice(names * 6 + ['foo']), count(rng)]
    return words[:-1] if rng.random() < 0.05 else words


def several(rng):
    keys = [rng.choice(KEYS) for _ in range(rng.randint(1, 3))]
    return [rng.choice([str(len(keys))] * 6 + [count(rng)]), *keys, end(rng),
            *options(rng, ['count'])]


def command(rng):
    k, other = rng.choice(KEYS[:-1]), rng.choice(KEYS[:-1])
    side = rng.choice('lr')
    return rng.choice([
        [side + 'push', k] + elements(rng), [side + 'push', k] + elements(rng),
        [side + 'push', k] + elements(rng), [side + 'pushx', k, element(rng)],
        [side + 'pop', k], [side + 'pop', k], [side + 'pop', k, count(rng)],
        [side + 'pop', k, '1', '1'], ['llen', k], ['lindex', k, position(rng)],
        ['lset', k, position(rng), element(rng)], ['lrange', k, '0', '-1'],
        ['lrange', k, position(rng), position(rng)],
        ['ltrim', k, position(rng), position(rng)], ['ltrim', k, '1', '-2'],
        ['lrem', k, count(rng), element(rng)],
        ['linsert', k, rng.choice(['before', 'AFTER'] * 8 + ['at']),
         element(rng), element(rng)],
        ['lpos', k, element(rng)] + options(rng, ['rank', 'count', 'maxlen']),
        ['lmove', k, other, end(rng), end(rng)], ['rpoplpush', k, other],
        ['lmpop'] + several(rng),
        rng.choice([['set', 'text', 'v'], ['type', k], ['exists', k],
                    ['get', k], ['del', k], ['rename', k, other],
                    ['copy', k, other, 'replace'], ['expireat', k, str(FAR)],
                    ['expiretime', k]])])


def blocking(rng, k):
    timeout = rng.choice(['0', '1', '0.5'] * 3 + ['-1', 'x', ''])
    other = rng.choice(KEYS[:-1])
    return rng.choice([
        ['blpop', 'none', k, other, timeout], ['brpop', k, k, timeout],
        ['brpoplpush', k, other, timeout],
        ['blmove', k, other, end(rng), end(rng), timeout],
        ['blmpop', timeout, '2', 'none', k, end(rng)]
        + options(rng, ['count'])])


def contents():
    return [['lrange', k, '0', '-1'] for k in ('l', 'm', 'text')]


def lists(rng):
    commands = []
    for _ in range(4):
        k = rng.choice(KEYS[:-1])
        commands += [command(rng) for _ in range(15)]
        commands += [['rpush', k, element(rng)], blocking(rng, k)]
    return commands + contents()


def list_transactions(rng):
    before = [command(rng) for _ in range(10)]
    queued = [command(rng) if rng.random() < 0.8
              else blocking(rng, rng.choice(KEYS)) for _ in range(40)]
    return [*before, ['multi'], *queued, ['exec'], *contents()]


def list_searches(rng):
    """Some are long enough for LPOS to proceed in steps."""
    n = rng.choice([100, 100, 2500, 7000])
    commands = [['rpush', 'l'] + [str(i % 50) for i in range(n)],
                ['linsert', 'l', 'after', '7', '7'], ['lrem', 'l', '-3', '8']]
    for _ in range(5):
        commands.append(
            ['lpos', 'l', rng.choice(['7', '8', 'none']),
             'rank', str(rng.choice([1, -1]) * rng.randint(1, n // 50)),
             'maxlen', str(rng.choice([0, rng.randrange(n)]))]
            + rng.choice([[], ['count', '0'], ['count', '60']]))
    return commands


AREAS = [lists, list_transactions, list_searches]
