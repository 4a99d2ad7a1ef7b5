"""Consumer groups. Times are hidden, and idle times are 0 or very long.

Redis 7.0 miscounts what a group has read, so t/redis/groups checks that
against a model instead.
"""

from areas import streams

KEYS = ['s'] * 8 + ['t', 't', 'text']
GROUPS = ['g', 'g', 'g', 'g', 'streams', '']
CONSUMERS = ['a', 'a', 'ab', '', b'\xff\x00', 'c' * 512]
LONG = 10**9


class Ids:
    def __init__(self, rng):
        self.rng, self.last = rng, 0

    def new(self):
        self.last += 1
        return self.last

    def old(self):
        if self.rng.random() < 0.03:
            return self.rng.choice(['x', '-', '+', '$', '(3', '0'])
        return self.rng.randint(0, self.last + 1)

    def some(self):
        return [self.old() for _ in range(self.rng.randint(1, 9))]


def maybe(rng, *options):
    return [word for option in options if rng.random() < 0.3
            for word in option]


def command(rng, ids):
    k, g, c = rng.choice(KEYS), rng.choice(GROUPS), rng.choice(CONSUMERS)
    count = rng.choice([0, 1, 2, 5, 20, 40, -1])
    idle = rng.choice([0, 0, LONG])
    start = rng.choice(['$', 0, 0, ids.old()])
    read = maybe(rng, ['entriesread', rng.choice([-2, -1, 0, 3])])
    keys = rng.choices(KEYS, k=rng.choice([1, 1, 1, 2]))
    reading = ['xreadgroup', 'group', g, c,
               *maybe(rng, ['count', count], ['count', 3], ['noack']),
               'streams', *keys,
               *(rng.choice(['>', '>', 0, ids.old()]) for _ in keys)]
    return rng.choice([
        ['xadd', k, ids.new(), 'f', 'v'], reading, reading, reading,
        ['xgroup', 'create', k, g, start, *maybe(rng, ['mkstream']), *read],
        ['xack', k, g, *ids.some()], ['xpending', k, g],
        ['xpending', k, g, *maybe(rng, ['idle', idle]),
         rng.choice(['-', ids.old()]), rng.choice(['+', ids.old()]), count,
         *maybe(rng, [c])],
        ['xclaim', k, g, c, idle, *ids.some(),
         *maybe(rng, ['force'], ['justid'], ['idle', 2 * LONG], ['time', 5],
                ['retrycount', count], ['lastid', ids.old()])],
        ['xautoclaim', k, g, c, idle, rng.choice([0, ids.old()]),
         *maybe(rng, ['count', count], ['justid'])],
        ['xinfo', 'groups', k], ['xinfo', 'consumers', k, g],
        ['xinfo', 'stream', k, *maybe(rng, ['full'])],
        rng.choice([
            ['xgroup', 'setid', k, g, start, *read],
            ['xgroup', 'destroy', k, g], ['xgroup', 'delconsumer', k, g, c],
            ['xgroup', 'createconsumer', k, g, c], ['xdel', k, *ids.some()],
            ['xtrim', k, 'maxlen', rng.choice([0, 3, 50])], ['xlen', k],
            ['copy', 's', 't', 'replace'], ['set', 'text', 'v'],
            ['xrevrange', k, '+', '-', 'count', 2]])])


def with_consumer(words):
    """Redis 7.0 creates a consumer only when it gets an entry."""
    if words[0] == 'xreadgroup':
        rest = words[words.index('streams', 4) + 1:]
        keys = rest[:len(rest) // 2]
    else:
        keys = words[1:2] if words[0] in ('xclaim', 'xautoclaim') else []
    return [*(['xgroup', 'createconsumer', k, *words[2:4]] for k in keys),
            words]


def consumer_groups(rng):
    ids = Ids(rng)
    return [*(['xadd', 's', ids.new(), 'n', i]
              for i in range(rng.choice([1, 9, 9, 300]))),
            ['xgroup', 'create', 's', 'g', 0],
            *(words for _ in range(80)
              for words in with_consumer(command(rng, ids))),
            *(['xinfo', 'stream', k, 'full', 'count', 0] for k in 'st')]


def consumer_groups_in_transactions(rng):
    unordered = ('xinfo', 'xpending')
    commands = consumer_groups(rng)
    return [['multi'], *(c for c in commands if c[0] not in unordered),
            ['exec'], *commands[-2:]]


SINCE_7_2 = b'inactive', b'active-time'


def without_times(reply,
                  names=(b'idle', b'seen-time', b'entries-read', b'lag')):
    if isinstance(reply, tuple):
        return reply[0], without_times(reply[1])
    if isinstance(reply, list):
        return [0 if i and reply[i - 1] in names else without_times(part)
                for i, part in enumerate(reply)
                if part not in SINCE_7_2 and
                not (i and reply[i - 1] in SINCE_7_2)]
    return 0 if isinstance(reply, int) and reply > LONG else reply


def normalize(words, reply):
    if words[0] == 'xpending' and len(words) > 3 and isinstance(reply, list):
        return [[*row[:2], row[2] > LONG, row[3]] for row in reply]
    return without_times(streams.normalize(words, reply))


AREAS = [consumer_groups, consumer_groups_in_transactions]
