"""The digits and notation of scores."""

import struct


def doubles(rng):
    scores = [score for _ in range(25) for score in (
        struct.unpack('d', rng.randbytes(8))[0], rng.random(),
        2.0 ** rng.randint(-1074, 1023), -2.0 ** rng.randint(50, 66),
        5e-324 * rng.randrange(10 ** rng.randint(1, 16)),
        '%de%d' % (rng.randrange(10 ** rng.randint(1, 17)),
                   rng.randint(-25, 25)))]
    return [['zadd', 'z', 'incr', str(score), member] for member, score
            in enumerate(scores + [19.99, 1e23, 1.7976931348623157e308])]


AREAS = [doubles]
