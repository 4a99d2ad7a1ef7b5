"""The commands of the growth benchmark. To add one, add a row to COMMANDS."""
import dataclasses
import subprocess
import time
import typing

from . import typed
from .clients import Connection, Failed, Load, expect, records, resp, run
from .servers import CHUNK, KV_MODES, wait_until

ALL_MODES = (*KV_MODES, "valkey", "kvrocks")
SHARDED = ("masterless", "ceph")
SEARCHED = ("solo", "raft", "masterless")
TYPED = ("solo", "raft", "valkey", "kvrocks")
GLOB = "session:*-abcd-*"  # about three keys in 65,536
JOBS = 500
EXPIRY_SECONDS = 10


def dump(s, n):
    run(s.client("kv-get", "--dump"), output=subprocess.DEVNULL)


def list_level(s, n):
    lines = run(s.client("kv-ls", "session:")).splitlines()
    expect("keys", sum(int(line.split()[0]) for line in lines), n)
    return f"{len(lines)} folders"


def read_some(command, lines):
    """Kills the program after that many lines of output; returns how many."""
    with subprocess.Popen(command, stdout=subprocess.PIPE) as reader:
        got = sum(1 for _ in zip(range(lines), reader.stdout))
        reader.kill()
    return got


def abandon_scans(s, n):
    lines = min(n, 10000)
    for _ in range(3):
        got = read_some(s.client("kv-get", "--dump"), lines)
        expect("records", got, lines)


def scan(s, n):
    cursor, found = "0", 0
    with Connection(s.port) as c:
        while True:
            cursor, keys = c.resp("SCAN", cursor, "MATCH", GLOB, "COUNT", 1000)
            found += len(keys)
            if cursor == "0":
                return f"{found} keys"


def multi_append(s, n):
    with Connection(s.port) as c:
        replies = c.pipeline(
            [["MULTI"], *[["APPEND", "log", "x" * 100]] * 10000, ["EXEC"]])
    expect("length", replies[-1][-1], 1000000)


def bulk(s, n):
    run(s.client("kv-set", "--bulk"), records("tsv", "bulk:", n // 20))
    return f"{n // 20} records"


def keys_with_ttl(s):
    """Those that are stored, expired or not."""
    if s.is_kv:
        return max(s.info(port)["keys_with_ttl"] for port in s.ports)
    text = resp(s.port, "INFO", "keyspace").partition("expires=")[2]
    return int(text.partition(",")[0] or 0)


def prepare_expiry(s, n):
    """Stores n/10 keys that expire at one moment, and waits until just before
    it. A first twentieth of them shows how long storing takes."""
    def store(count, deadline):
        s.pipe(records("resp", "brief:", count, expiry=[int(deadline * 1000)]))

    began = time.time()
    store(n // 200, began + 3600)
    s.expiry = time.time() + 1 + (time.time() - began) * 30
    store(n // 10, s.expiry)
    s.expiry_was_late = time.time() > s.expiry
    time.sleep(max(0, s.expiry - 0.2 - time.time()))


def mass_expiry(s, n):
    wait_until("the keys to expire", lambda: keys_with_ttl(s) == 0, 0.05)
    late = ", some expired while they were stored" if s.expiry_was_late else ""
    return f"{n // 10} keys{late}"


def expiry_rate(s, n):
    """It keeps up if no key stays more than 2 s beyond its TTL of 1 s."""
    before = keys_with_ttl(s)
    with Load("expiring", s.port, connections=128) as load:
        time.sleep(EXPIRY_SECONDS)
    left = keys_with_ttl(s) - before
    if load.figures is None:
        raise Failed("lost", "the writers lost the server")
    rate = (load.figures.replies - load.figures.errors) / load.figures.seconds
    text = f"{rate:.0f} writes/s, {left} keys left"
    if left > 3 * rate or rate == 0:
        raise Failed("behind", text)
    return text


def prepare_queue(s, n):
    s.load("job:failed:", n // 100, value_bytes=1)
    s.load("job:new:", JOBS, value_bytes=1)
    names = run(s.client("kv-get", "--keys", "-p", "job:failed:")).split()
    with Connection(s.port) as c:
        for i in range(0, len(names), 200):
            c.json(*({"op": op, "key": name, "value": "worker", "ttl": 36000}
                     for name in names[i:i + 200]
                     for op in ("lock", "unlock")))


def prepare_delayed_queue(s, n):
    s.load("later:new:", JOBS, value_bytes=1)
    # A generated key sorts last, so the delayed jobs get a longer prefix.
    push = {"op": "push", "prefix": "later:delayed:", "value": "x",
            "delay_ms": 36000000}
    with Connection(s.port) as c:
        for _ in range(0, n // 100, 200):
            c.json(*[push] * 200)


def work_queue(s, n, prefix="job:", kind="failed"):
    with Connection(s.port) as c:
        for _ in range(JOBS):
            job = c.json({"op": "take", "prefix": prefix, "value": "worker",
                          "ttl": 60})
            expect("job", job["key"][:len(prefix) + 4], prefix + "new:")
            c.json({"op": "unlock", "key": job["key"], "value": "worker",
                    "if_version": job["version"]})
    return f"{JOBS} jobs after {n // 100} {kind} ones"


def search(*arguments):
    """Every session record has the word "member"."""
    def command(s, n):
        found = run(s.client("kv-search", "-n", "10", *arguments))
        expect("results", len(found.splitlines()), 10)
    return command


def expect_lines(command, wanted):
    expect("results", run(command).count("\n"), wanted)
    return f"{wanted} results"


def search_share(percent, *arguments):
    """A search that returns this share of the records, in one reply."""
    def command(s, n):
        hits = n * percent // 100
        return expect_lines(
            s.client("kv-search", "-n", str(hits), *arguments), hits)
    return command


def search_resp(s, n):
    hits = n * 30 // 100
    return expect_lines(["redis-cli", "-e", "-p", str(s.port), "KV.SEARCH",
                         "member", "LIMIT", "0", str(hits)], hits)


def restart(s, n):
    """Of a cluster, one node that the bystanders do not use."""
    node = next((x for x in s.nodes if x.port != s.port), s.nodes[0])
    began = time.time()
    node.stop()
    stopped = time.time() - began
    s.start([node])
    return f"stopped in {stopped:.2f} s"


def rename_prefix(s, n):
    run(s.client("kv-mv", "-p", "session:us:1", "moved:"))
    run(s.client("kv-mv", "-p", "moved:", "session:us:1"))
    expect("keys", s.count("session:us:"), n // 2)


def delete_prefix(s, n):
    chunks = ["--chunk", CHUNK] if s.mode in SHARDED else []
    deleted = run(s.client("kv-del", "-f", "-c", "-p", "session:us:", *chunks))
    expect("deleted", int(deleted), n // 2)
    return f"{n // 2} keys"


def flush_all(s, n):
    expect("reply", resp(s.port, "FLUSHALL"), "OK")


@dataclasses.dataclass
class Command:
    name: str
    run: typing.Callable  # (service, size); returns a remark or None
    modes: tuple = KV_MODES
    prepare: typing.Callable = None  # the same, but not measured
    may_refuse: tuple = ()  # modes that cannot do it atomically
    memory_bar: bool = False
    stops_a_node: bool = False


# In the order in which they run on one data set: the destructive ones last.
COMMANDS = [
    Command("load", lambda s, n: s.load("session:", n), ALL_MODES),
    Command("dump", dump, memory_bar=True),
    Command("count", lambda s, n: f"{s.count('')} keys", memory_bar=True),
    Command("prefix-count",
            lambda s, n: expect("keys", s.count("session:us:"), n // 2),
            memory_bar=True),
    Command("ls", list_level, ("solo", "raft"), memory_bar=True),
    Command("keys", lambda s, n: f"{len(resp(s.port, 'KEYS', GLOB))} keys",
            ALL_MODES),
    Command("scan", scan, ALL_MODES),
    Command("abandoned-scan", abandon_scans, memory_bar=True),
    # Kvrocks would take 9 GiB for it.
    Command("multi-append", multi_append, (*KV_MODES, "valkey")),
    Command("bulk", bulk, may_refuse=SHARDED),
    Command("expiry", mass_expiry, ("solo", "raft", "masterless", "valkey"),
            prepare_expiry),
    Command("expiry-rate", expiry_rate, ("masterless",)),
    Command("queue", work_queue, ("solo", "raft"), prepare_queue),
    Command("queue-delayed",
            lambda s, n: work_queue(s, n, "later:", "delayed"),
            ("solo", "raft"), prepare_delayed_queue),
    Command("types-load", typed.fill, TYPED),
    Command("types-lookup", typed.look_up, TYPED),
    Command("types-read", typed.read_whole, TYPED),
    Command("types-lrem", typed.remove_one, TYPED),
    Command("types-combine", typed.combine, TYPED),
    Command("types-thin", typed.thin_out, TYPED),
    Command("types-trim", typed.trim, TYPED),
    Command("types-delete", typed.delete, TYPED),
    Command("search-first", search("member"), SEARCHED),
    Command("search", search("member", "active"), SEARCHED),
    Command("search-prefix", search("a*"), SEARCHED),
    Command("search-fuzzy", search("--fuzzy", "membre"), SEARCHED),
    Command("search-similar", search("--similar", "active member"), SEARCHED),
    # Over 1% of the records have a word that begins with these digits.
    Command("search-many", search_share(1, "12*"), SEARCHED),
    Command("search-millions", search_share(30, "member"), SEARCHED),
    Command("search-resp", search_resp, SEARCHED),
    Command("search-values", search_share(5, "--values", "member"), SEARCHED),
    Command("search-sorted",
            search_share(30, "--where", "active=true", "--sort", "-created"),
            SEARCHED),
    Command("restart", restart, ALL_MODES, stops_a_node=True),
    Command("prefix-rename", rename_prefix, ("solo", "raft")),
    Command("prefix-delete", delete_prefix, memory_bar=True),
    Command("flushall", flush_all, ALL_MODES, may_refuse=SHARDED,
            memory_bar=True),
]
