"""SORT and SORT_RO. Left out is what Redis leaves to chance: the order of a
set that is not sorted, and ties between ALPHA weights. The texts sort alike in
any locale."""

from commands import number


def data(rng):
    members = [str(n) for n in rng.sample(range(-20, 200),
                                          rng.choice([1, 6, 90]))]
    commands = [['select', rng.choice(['0', '0', '3'])],
                ['rpush', 'list', *members, members[0]],
                ['rpush', 'words', 'pear', 'fig', '', 'apple', 'fig'],
                ['rpush', 'floats', '1.5', '-inf', '1e2', ' 3', '', '0x10'],
                ['sadd', 'set', *members], ['set', 'text', 'v'],
                ['set', 'out', 'v', 'ex', '100000']]
    for i, m in enumerate(members):
        name = 'n%03d' % (i * 7 % 97)
        commands += [['zadd', 'zset', str(rng.randrange(9)), m],
                     ['set', 'name:' + m, name]]
        commands += rng.choice([
            [['set', 'w:' + m, str(rng.randrange(5))]], [],
            [['hset', 'w:' + m, 'f', str(rng.random()), 'name', name]]])
    return commands


def command(rng):
    k = rng.choice(['list', 'set', 'zset'] * 3
                   + ['words', 'floats', 'text', 'none'])
    alpha = [['by', 'name:*', 'alpha']] if k in ('list', 'set', 'zset') else []
    options = [
        rng.choice(alpha + [
            [], [], ['by', 'w:*'], ['BY', 'w:*->f'], ['by', 'name:*'],
            ['alpha'] if k == 'words' else [],
            ['by', 'nosort'] if k != 'set' else []]),
        rng.choice([[], ['asc'], ['DESC']]),
        rng.choice([[], ['limit', str(rng.randint(-1, 8)),
                         str(rng.randint(-1, 80))]]),
        rng.choice([[], [], ['store', rng.choice(['out', 'out', 'words'])
                             if k == 'words' else 'out']]),
        rng.choice([[]] * 20 + [['foo'], ['limit', number(rng), 'x']])]
    options += [['get', rng.choice(['#', 'w:*', 'w:*->name', 'w:*->', 'name:*',
                                    'text', '*', '', 'store'])]
                for _ in range(rng.choice([0, 0, 1, 3]))]
    rng.shuffle(options)
    return [rng.choice(['sort', 'sort', 'sort_ro']), k] + sum(options, [])


def sorting(rng):
    commands = data(rng)
    for _ in range(12):
        words = command(rng)
        commands += [words, ['lrange', 'out', '0', '-1'], ['ttl', 'out']]
        if words[0] == 'sort':
            commands.append(['command', 'getkeys', *words])
    return commands + [['multi'], command(rng), command(rng), ['exec']]


AREAS = [sorting]
