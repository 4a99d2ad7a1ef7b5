"""Streams: packed, with subkeys, and with large entries. IDs are given, or lie
so far in the future that "*" does not depend on the clock."""

from commands import FAR, number

KEYS = ['s', 's', 's', 's', 't', 't', 'text', 'none']
MAX = str(2**64 - 1)
START = FAR * 1000


class Ids:
    """Mostly ascending IDs to add, and IDs among those to look for."""

    def __init__(self, rng):
        self.rng, self.ms = rng, START

    def new(self):
        self.ms += self.rng.randint(0, 2)
        return str(self.ms) + self.rng.choice(['', '-*', '-*', '-1', '-5'])

    def old(self):
        rng = self.rng
        if rng.random() < 0.15:
            return rng.choice([
                '0', '0-0', '0-1', '-', '+', '$', '>', '', 'x', '1-', '-1',
                '1-2-3', '1--1', '1-1-*', '-*', '+5', ' 5', '05-00', '5 ', '(',
                MAX, MAX + '-' + MAX, MAX + '0', '1-' + MAX + '0'])
        return '%d%s' % (rng.randint(START, self.ms + 1),
                         rng.choice(['', '', '-0', '-1', '-5', '-' + MAX]))

    def bound(self, end):
        return self.rng.choice([end, end, self.old(), self.old(),
                                '(' + self.old()])


def fields(rng):
    words = [rng.choice(['f', 'f', 'event', '', '7', 'поле', b'\x00\r\n'])
             for _ in range(2 * rng.randint(1, 3))]
    if rng.random() < 0.04:
        words[-1] = 'L' * rng.choice([2100, 70000])
    return words[:-1] if rng.random() < 0.03 else words


def count(rng):
    return rng.choice(['0', '1', '2', '3', '10', '70', '-1', number(rng)])


def trimming(rng, ids):
    exact = rng.choice([[], ['=']])
    return rng.choice([
        ['maxlen', *exact, count(rng)], ['MAXLEN', *exact, '140'],
        ['minid', *exact, ids.old()], ['maxlen', '~', '100000'],
        rng.choice([['limit', count(rng)], ['maxlen', '5', 'limit', '1'],
                    ['maxlen', '5', 'minid', '5'], ['maxlen', '~'],
                    ['minid', '~', '0', 'limit', count(rng)], ['foo', '1']])])


def read(rng, ids, block):
    keys = [rng.choice(KEYS) for _ in range(rng.randint(1, 3))]
    options = rng.choice([[], [], ['count', count(rng)], block, rng.choice([
        ['block', '-1'], ['block', '0.5'],
        ['noack'], ['group', 'g', 'c'], ['foo']])])
    after = [rng.choice(['0', '$', ids.old(), ids.old()]) for _ in keys]
    return ['xread', *options, 'STREAMS', *keys,
            *(after[:-1] if rng.random() < 0.05 else after)]


def command(rng, ids, block):
    k = rng.choice(KEYS[:-1])
    limit = rng.choice([[], [], ['count', count(rng)], ['COUNT', count(rng)],
                        rng.choice([['count'], ['foo', '1']])])
    return rng.choice([
        ['xadd', k, ids.new(), *fields(rng)],
        ['xadd', k, ids.new(), *fields(rng)],
        ['xadd', k, 'nomkstream', ids.new(), *fields(rng)],
        ['xadd', k, *trimming(rng, ids), ids.new(), *fields(rng)],
        ['xadd', 't', ids.old(), *fields(rng)], ['xlen', k],
        ['xrange', k, ids.bound('-'), ids.bound('+'), *limit],
        ['xrevrange', k, ids.bound('+'), ids.bound('-'), *limit],
        read(rng, ids, block), read(rng, ids, block),
        ['xdel', k] + [ids.old() for _ in range(rng.randint(1, 4))],
        ['xtrim', k, *trimming(rng, ids)],
        ['xsetid', k, rng.choice([ids.old(), str(ids.ms + 1)])] + rng.choice([
            [], ['entriesadded', rng.choice(['0', '5', '1000', '-1', 'x'])],
            ['maxdeletedid', ids.old()], ['entriesadded']]),
        ['xinfo', 'stream', k] + rng.choice([[], ['full', *limit], ['foo']]),
        rng.choice([['set', 'text', 'v'], ['type', k], ['exists', k],
                    ['del', k], ['copy', 's', 't', 'replace'],
                    ['xinfo', 'groups', k], ['expireat', k, str(FAR)],
                    ['expiretime', k]])])


def filling(rng, ids):
    return [['xadd', 's', '%d-1' % START, 'n', 'first']] + [
        ['xadd', 's', rng.choice(['*', ids.new(), ids.new()]), 'n', str(i)]
        for i in range(rng.choice([0, 5, 5, 80, 200]))]


def contents():
    return [words for k in ('s', 't')
            for words in (['xrange', k, '-', '+'], ['xinfo', 'stream', k])]


def streams(rng):
    ids = Ids(rng)
    return (filling(rng, ids) + [command(rng, ids, []) for _ in range(60)]
            + contents())


def stream_transactions(rng):
    ids = Ids(rng)
    before, inside = rng.sample([filling(rng, ids), []], 2)
    inside += [command(rng, ids, ['block', '0']) for _ in range(40)]
    return [*before, ['multi'], *inside, ['exec'], *contents()]


def approximate_trimming(rng):
    """With small entries, Redis's nodes hold 100 each."""
    commands = [['xadd', 's', 'maxlen', '~', str(rng.randint(100, 300)),
                 str(i), 'f', 'v'] for i in range(1, rng.randint(2, 400))]
    for _ in range(3):
        limit = rng.choice([[], ['limit', str(rng.randint(0, 250))]])
        commands.append(['xtrim', 's', rng.choice(['maxlen', 'minid']), '~',
                         str(rng.randint(0, 400)), *limit])
    return commands + contents()


def normalize(words, reply):
    """Hides the shape of Redis's radix tree, also in the reply to EXEC."""
    pairs = reply[1] if isinstance(reply, tuple) else reply
    if isinstance(pairs, list) and pairs[2:3] == [b'radix-tree-keys']:
        pairs[3] = pairs[5] = 0
    elif words[0] == 'exec' and isinstance(reply, list):
        return [normalize(['xinfo'], part) for part in reply]
    return reply


AREAS = [streams, stream_transactions, approximate_trimming]
