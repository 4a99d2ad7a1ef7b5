"""WAIT and WAITAOF without replicas."""


def waits(rng):
    timeouts = [1, 1, -1, 'x']
    return [['multi'], ['set', 'k', 1], ['wait', 1, 0], ['exec'],
            ['wait', rng.choice([0, -1, 'x']), rng.choice(timeouts)],
            ['waitaof', rng.choice([0, 0, 2, 'x']), rng.choice([0, -1]),
             rng.choice(timeouts)]]


def normalize(words, reply):
    """This Redis has no append-only file, so it counts no local disk."""
    is_counts = words[0] == 'waitaof' and isinstance(reply, list)
    return reply[1:] if is_counts else reply


AREAS = [waits]
