"""Hashes: packed, with subkeys, and among keys of other types."""

from commands import FAR, floating, number, value

KEYS = ['h', 'h', 'h', 'g', 'text']


def field(rng):
    return rng.choice(['f', 'g', '', '7', 'поле', b'\x00\xff', 'l' * 128,
                       'l' * 129, 'l' * 5000, 'f%d' % rng.randrange(90)])


def pairs(rng):
    if rng.random() < 0.1:
        return [word for i in range(80) for word in ('f%d' % i, str(i))]
    return [word for _ in range(rng.randint(1, 3))
            for word in (field(rng), value(rng))]


def command(rng):
    k, other, f = rng.choice(KEYS), rng.choice(KEYS), field(rng)
    return rng.choice([
        ['hset', k] + pairs(rng), ['hset', k] + pairs(rng),
        ['hmset', k] + pairs(rng), ['hset', k, f, 'v', 'odd'],
        ['hsetnx', k, f, value(rng)], ['hget', k, f],
        ['hmget', k, f, field(rng), f], ['hdel', k, f, field(rng), f],
        ['hdel', k] + ['f%d' % i for i in range(80)], ['hlen', k],
        ['hexists', k, f], ['hstrlen', k, f], ['hincrby', k, f, number(rng)],
        ['hincrbyfloat', k, f, floating(rng)], ['hkeys', k], ['hvals', k],
        ['hgetall', k], ['hscan', k, '0', 'count', '1000', 'match', 'f?'],
        ['hscan', k, rng.choice(['0', 'x']), 'type', 'hash'],
        ['hrandfield', k, rng.choice(['0', '1000', 'x'])],
        ['hrandfield', k, '1', 'foo'], ['hrandfield', 'none'],
        ['hrandfield', 'none', '-3', 'withvalues'],
        ['set', 'text', 'v'], ['get', k], ['mget', k, other], ['incr', k],
        ['append', k, 'x'], ['getset', k, 'v'], ['getdel', k], ['strlen', k],
        ['set', k, 'v', 'get'], ['setnx', k, 'v'], ['setrange', k, '0', 'v'],
        ['incrbyfloat', k, '1'], ['getex', k, 'persist'], ['type', k],
        ['exists', k], ['del', other], ['rename', k, other],
        ['copy', k, other, 'replace'], ['expireat', k, str(FAR)],
        ['expiretime', k], ['persist', k], ['dbsize']])


def hashes(rng):
    return [command(rng) for _ in range(60)]


def hash_transactions(rng):
    unordered = ('hkeys', 'hvals', 'hgetall', 'hscan', 'hrandfield')
    queued = [c for c in hashes(rng) if c[0] not in unordered]
    return [['multi'], *queued, ['exec']] + [['hgetall', k] for k in KEYS]


def sorted_pairs(words):
    return sorted(zip(words[::2], words[1::2]))


def normalize(words, reply):
    if words[0] == 'hgetall' and isinstance(reply, tuple):
        return reply[0], sorted_pairs(reply[1])
    if not isinstance(reply, list):
        return reply
    if words[0] == 'hgetall':
        return sorted_pairs(reply)
    if words[0] == 'hscan':
        return [reply[0], sorted_pairs(reply[1])]
    if words[0] in ('hkeys', 'hvals', 'hrandfield'):
        return sorted(reply)
    return reply


AREAS = [hashes, hash_transactions]
