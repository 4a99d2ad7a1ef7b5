"""The growth benchmark's commands on collections. Each collection has a
million elements, or as many as the store has keys if that is fewer."""
import subprocess
import time
import uuid
from collections.abc import Callable

from .clients import Connection, expect, resp, run
from .servers import Service

BATCH = 200
LOOKUPS = 1000

Words = list[str | int]


def size(n: int) -> int:
    return min(n, 1_000_000)


def member(i: int) -> str:
    return str(uuid.UUID(int=i * 0x9e3779b97f4a7c15f39cc0605cedc835 % 2**128))


ELEMENTS: dict[str, Callable[[int], Words]] = {
    "HSET": lambda i: [member(i), f'{{"visits":{i}}}'],
    "RPUSH": lambda i: [member(i)],
    "SADD": lambda i: [member(i)],
    "ZADD": lambda i: [i, member(i)],
}


def fill(s: Service, n: int) -> str:
    with Connection(s.port) as c:
        for first in range(0, size(n), BATCH):
            batch = range(first, min(first + BATCH, size(n)))
            c.pipeline([
                *([name, name] + [word for i in batch for word in words(i)]
                  for name, words in ELEMENTS.items()),
                *(["XADD", "XADD", f"{i + 1}-0", "id", member(i)]
                  for i in batch)])
    return f"{size(n)} elements of each type"


def look_up(s: Service, n: int) -> str:
    """Commands that take O(log n), away from the ends."""
    commands: list[Callable[[int], Words]] = [
        lambda i: ["HGET", "HSET", member(i)],
        lambda i: ["HRANDFIELD", "HSET"],
        lambda i: ["LINDEX", "RPUSH", i],
        lambda i: ["LRANGE", "RPUSH", i, i + 9],
        lambda i: ["SRANDMEMBER", "SADD"],
        lambda i: ["ZRANK", "ZADD", member(i)],
        lambda i: ["ZCOUNT", "ZADD", 0, i],
        lambda i: ["ZRANGE", "ZADD", i, i + 9],
        lambda i: ["XRANGE", "XADD", i, "+", "COUNT", 10],
    ]
    costs = []
    with Connection(s.port) as c:
        for words in commands:
            batch = [words(size(n) // 2 + i) for i in range(LOOKUPS)]
            began = time.time()
            c.pipeline(batch)
            costs.append(((time.time() - began) / LOOKUPS, batch[0][0]))
    seconds, name = max(costs)
    return f"the slowest is {name}, {seconds * 1e6:.0f} us"


def read_whole(s: Service, n: int) -> None:
    for words in (["HGETALL", "HSET"], ["LRANGE", "RPUSH", "0", "-1"],
                  ["SMEMBERS", "SADD"], ["ZRANGE", "ZADD", "0", "-1"],
                  ["XRANGE", "XADD", "-", "+"]):
        run(["redis-cli", "-e", "-p", str(s.port), *words],
            output=subprocess.DEVNULL)


def remove_one(s: Service, n: int) -> None:
    """It is in the middle, and must be searched for."""
    middle = member(size(n) // 2)
    expect("removed", resp(s.port, "LREM", "RPUSH", 1, middle), 1)


def combine(s: Service, n: int) -> None:
    with Connection(s.port) as c:
        for words in (["ZUNIONSTORE", "result", 2, "ZADD", "SADD"],
                      ["SINTERSTORE", "result", "SADD", "SADD"],
                      ["SORT", "SADD", "ALPHA", "STORE", "result"]):
            expect(str(words[0]), c.resp(*words), size(n))
        expect("copied", c.resp("COPY", "HSET", "result", "REPLACE"), 1)
        c.resp("DEL", "result")


def thin_out(s: Service, n: int) -> None:
    """Removes a third: too few for the rest to be rewritten instead."""
    third = size(n) // 3
    with Connection(s.port) as c:
        expect("removed", c.resp("ZREMRANGEBYRANK", "ZADD", 1, third), third)
        expect("trimmed", c.resp("XTRIM", "XADD", "MINID", third + 1), third)
        c.resp("LTRIM", "RPUSH", third, -1)
    for words in (["SPOP", "SADD"],
                  ["BLMPOP", "0", "1", "RPUSH", "RIGHT", "COUNT"]):
        run(["redis-cli", "-e", "-p", str(s.port), *words, str(third)],
            output=subprocess.DEVNULL)


def trim(s: Service, n: int) -> None:
    with Connection(s.port) as c:
        c.resp("LTRIM", "RPUSH", 0, 99)
        c.resp("ZREMRANGEBYRANK", "ZADD", 100, -1)
        c.resp("XTRIM", "XADD", "MAXLEN", 100)
        expect("members", len(c.resp("ZRANGE", "ZADD", 0, -1)), 100)


def delete(s: Service, n: int) -> None:
    expect("deleted", resp(s.port, "DEL", *ELEMENTS, "XADD"), 5)
