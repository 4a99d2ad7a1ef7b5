"""Bitmaps, bit fields and HyperLogLogs."""

from commands import FAR

KEYS = ['a', 'a', 'b', 'c', 'list']


def offset(rng):
    return rng.choice([rng.randrange(70)] * 8 + [rng.randrange(600000)]
                      + [-1, 'x', 1 << 32])


def span(rng):
    ends = [rng.choice([rng.randrange(-20, 20), rng.randrange(-999, 999),
                        0, -1, -1 << 62, 1 << 62]) for _ in range(2)]
    return rng.choice([[], ends[:1], ends, ends + ['bit'], ends + ['bit'],
                       ends + ['BYTE'], [0, 1, 'x'], ['x', 1]])


def step(rng):
    width = rng.choice([1, 2, 7, 8, 9, 31, 63, 64])
    kind = rng.choice('iu' if width < 64 else 'iiiiiu') + str(width)
    at = rng.choice([rng.randrange(100), '#%d' % rng.randrange(4)])
    bits = rng.randint(1, min(width, 62))
    n = rng.choice([1, -1]) * rng.randrange(1 << bits)
    return rng.choice([
        ['get', kind, at], ['set', kind, at, n], ['incrby', kind, at, n],
        ['incrby', kind, at, n],
        ['overflow', rng.choice(['wrap', 'sat', 'sat', 'FAIL', 'fail'])]])


def command(rng):
    k, other = rng.choice(KEYS), rng.choice(KEYS)
    steps = [word for _ in range(rng.randrange(6)) for word in step(rng)]
    run = rng.choice([b'\0', b'\xff']) * rng.randrange(40)
    return rng.choice([
        ['set', 'a', run + rng.randbytes(rng.randrange(3)) + run],
        ['setbit', k, offset(rng), rng.choice([0, 1, 1, 2])],
        ['getbit', k, offset(rng)], ['bitcount', k, *span(rng)],
        ['bitpos', k, rng.choice([0, 0, 1, 1, 2]), *span(rng)],
        ['bitop', rng.choice(['and', 'or', 'XOR', 'not', 'x']),
         rng.choice('abc'), *rng.choices(KEYS, k=rng.randint(1, 3))],
        ['bitfield', k, *steps], ['bitfield', k, *steps],
        ['bitfield', k, *steps[:-1]], ['bitfield_ro', k, *step(rng)],
        ['get', k], ['del', other], ['rpush', 'list', 'x'],
        ['expireat', k, FAR], ['expiretime', k]])


def bitmaps(rng):
    return [command(rng) for _ in range(80)]


def bitmap_transactions(rng):
    return [['multi'], *bitmaps(rng), ['exec']]


def hyperloglogs(rng):
    def one():
        k, others = rng.choice(KEYS), rng.choices(KEYS, k=rng.randrange(3))
        elements = [rng.randbytes(rng.randrange(20))
                    for _ in range(rng.choice([0, 1, 5, 100, 4000]))]
        return rng.choice([
            ['pfadd', k, *elements], ['pfadd', k, *elements],
            ['pfcount', k, *others], ['pfcount', k], ['pfmerge', k, *others],
            ['getrange', k, 16, -1], ['getrange', k, 0, 7], ['del', k],
            ['rpush', 'list', 'x'], ['setnx', 'c', 'HYLL'],
            ['expireat', k, FAR], ['expiretime', k]])

    return [one() for _ in range(40)]


AREAS = [bitmaps, bitmap_transactions, hyperloglogs]
