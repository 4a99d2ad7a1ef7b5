"""The parts of the growth benchmark that run under a memory cap. Each returns
its bars as (text, met, details); `met` is None if it was not measured."""
import os
import time

from .cgroup import evict
from .clients import KEY_BYTES, VALUE_BYTES, Failed, Load, expect, resp
from .commands import read_some
from .measure import MIB, bytes_read, settle
from .servers import Service, missing

SECONDS = float(os.environ.get("CAP_SECONDS") or 10)
READ_MAX = 8000
DUMPED = 50000
BATCH = 100000


def random_gets(s, keys, seconds):
    """GETs a second, bytes read per GET, and the p99 of a hot key."""
    pid = s.nodes[0].process.pid
    before = bytes_read(pid)
    with Load("hot", s.port, pause_us=900) as hot, \
            Load("random", s.port, connections=32, keys=keys) as cold:
        time.sleep(seconds)
    s.nodes[0].check_alive()
    if hot.figures is None or cold.figures is None:
        raise Failed("lost", "a client lost the server")
    expect("failed GETs", cold.figures.errors + cold.figures.nils, 0)
    return {"rate": cold.figures.replies / cold.figures.seconds,
            "per_get": (bytes_read(pid) - before) / cold.figures.replies,
            "p99": hot.figures.p99_ms}


def cold_figures(mode, wrapper, cap):
    """Loads without the cap, and restarts under it with a cold page cache."""
    keys = 4 * cap // (KEY_BYTES + VALUE_BYTES)
    # Kvrocks's default block cache, 4 GiB, would get it killed.
    cache = ["--rocksdb.block_cache_size", str(cap // 4 // MIB)]
    try:
        with Service(mode, options=cache * (mode == "kvrocks")) as s:
            resp(s.port, "SET", "hot", "x")
            s.load("session:", keys)
            settle(s.nodes)
            s.stop()
            evict(s.dir)
            s.wrapper = wrapper
            s.start()
            random_gets(s, keys, SECONDS / 2)  # warms up
            figures = random_gets(s, keys, SECONDS)
            text = ("{rate:.0f} GET/s, {per_get:.0f} bytes read per GET, p99 "
                    "of a hot key {p99:.2f} ms").format(**figures)
            if s.is_kv:
                figures["per_key"] = read_per_dumped_key(s, min(keys, DUMPED))
                text += f", {figures['per_key']:.0f} bytes per dumped key"
    except (Failed, OSError) as error:
        figures, text = None, f"failed: {error}"
    print(f"{mode}, {keys} keys under {cap // MIB} MiB: {text}", flush=True)
    return figures


def read_per_dumped_key(s, keys):
    pid = s.nodes[0].process.pid
    before = bytes_read(pid)
    expect("records", read_some(s.client("kv-get", "--dump"), keys), keys)
    return (bytes_read(pid) - before) / keys


def cold_reads(wrapper, cap):
    kv = cold_figures("solo", wrapper, cap)
    if kv is None:
        return [("kv serves data of four times the cap", False, "")]
    peer = None
    if not missing("kvrocks"):
        peer = cold_figures("kvrocks", wrapper, cap)
    return [
        ("random GET under the cap: 2 times Kvrocks",
         peer and kv["rate"] >= 2 * peer["rate"],
         f"{kv['rate'] / peer['rate']:.2f} times" if peer
         else "no figures of Kvrocks"),
        ("at most 8 KB read per GET", kv["per_get"] <= READ_MAX,
         f"{kv['per_get']:.0f} bytes"),
        ("at most 8 KB read per dumped key", kv["per_key"] <= READ_MAX,
         f"{kv['per_key']:.0f} bytes"),
        ("p99 of a hot key meanwhile: below Kvrocks's",
         peer and kv["p99"] < peer["p99"],
         f"{kv['p99']:.2f} against {peer['p99']:.2f} ms" if peer
         else "no figures of Kvrocks"),
    ]


def load_until_refused(s, cap):
    """Returns the acknowledged keys and the refusal. The values are one byte,
    since only keys take memory."""
    for acknowledged in range(0, cap // 16, BATCH):
        try:
            s.load("session:", BATCH, first=acknowledged, value_bytes=1)
        except Failed as refusal:
            s.nodes[0].check_alive()
            if "memory" not in refusal.message:
                raise
            return acknowledged, refusal
    raise Failed("wrong", "no write was refused")


def past_the_cap(wrapper, cap):
    try:
        with Service("solo", wrapper) as s:
            acknowledged, refusal = load_until_refused(s, cap)
            stored = s.count("session:")
            s.stop()
            s.start()
            expect("keys after the restart", s.count("session:"), stored)
            expect("keys lost", max(0, acknowledged - stored), 0)
            if acknowledged:
                random_gets(s, acknowledged, 1)
        met, text = True, f"refused after {stored} keys, status {refusal}"
    except (Failed, OSError) as error:
        met, text = False, str(error)
    print(f"solo, loading past {cap // MIB} MiB: {text}", flush=True)
    return [("loading past the cap, then restarting: a clear refusal, "
             "no kill, nothing lost", met, "" if met else text)]


PARTS = {"cold": cold_reads, "past-cap": past_the_cap}
