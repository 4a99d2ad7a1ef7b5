"""Numbered databases, also selected inside a transaction."""


def command(rng):
    k, other = rng.choice('abc'), rng.choice('abc')
    db = rng.choice(['0', '0', '1', '15'])
    return rng.choice([
        ['select', db], ['select', db], ['set', k, db], ['set', k, db],
        ['mset', k, '1', other, '2'], ['get', k], ['mget', 'a', 'b', 'c'],
        ['hset', k] + [str(i) for i in range(rng.choice([2, 200]))],
        ['hlen', k], ['hget', k, '0'], ['del', k], ['rename', k, other],
        ['move', k, db], ['move', k, rng.choice(['16', '-1'])],
        ['copy', k, other, 'db', db], ['copy', k, k, 'db', db, 'replace'],
        ['keys', k], ['keys', k + '*'], ['dbsize'], ['flushdb'],
        ['type', k]])


def databases(rng):
    commands = []
    for _ in range(4):
        commands += [command(rng) for _ in range(12)] + [['keys', '*']]
        commands += [['watch', 'never'], ['multi']]
        commands += [command(rng) for _ in range(8)]
        commands += [[rng.choice(['exec', 'exec', 'discard'])], ['randomkey']]
    return commands


AREAS = [databases]
