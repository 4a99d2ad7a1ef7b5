"""What a command costs the servers, and the client beside it."""
import contextlib
import ctypes
import dataclasses
import os
import tempfile
import threading
import time

from .clients import Connection, Failed, Load, resp

SETTLE = float(os.environ.get("SETTLE") or 30)
# A server that uses less of a core than this is serving only the bystanders.
QUIET = 0.25
MIB = 1 << 20
LIBC = ctypes.CDLL(None)


def proc(pid, file, name):
    with open(f"/proc/{pid}/{file}") as lines:
        for line in lines:
            if line.startswith(name):
                return int(line.split()[1])
    raise ProcessLookupError(pid)


def bytes_read(pid):
    return proc(pid, "io", "read_bytes")


def cpu_seconds(pid):
    clock = ctypes.c_int()
    if LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise ProcessLookupError(pid)
    return time.clock_gettime(clock.value)


class Meter(threading.Thread):
    """Samples the nodes during a `with` block, also across a restart."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes = nodes
        self.ended = threading.Event()
        self.last = {}  # by pid: CPU seconds, bytes read
        self.peak = {}  # by node: anonymous bytes
        self.sample()
        self.first = dict(self.last)
        self.base = dict(self.peak)

    def sample(self):
        for node in self.nodes:
            pid = node.process.pid
            with contextlib.suppress(OSError):
                self.last[pid] = (cpu_seconds(pid), bytes_read(pid))
                self.peak[node] = max(self.peak.get(node, 0),
                                      proc(pid, "status", "RssAnon") << 10)

    def run(self):
        while not self.ended.wait(0.01):
            self.sample()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.join()
        self.sample()

    def total(self, column):
        return sum(last[column] - self.first.get(pid, (0, 0))[column]
                   for pid, last in self.last.items())

    def extra_memory(self):
        return max((peak - self.base.get(node, 0)
                    for node, peak in self.peak.items()), default=0)


class SyncMeter(threading.Thread):
    """The longest sync of a small file on the stores' disk."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.ended = threading.Event()
        self.max_ms = 0.0

    def run(self) -> None:
        where = os.environ.get("BENCH_DIR") or "build"
        with tempfile.NamedTemporaryFile(dir=where) as file:
            while not self.ended.wait(0.01):
                began = time.monotonic()
                os.pwrite(file.fileno(), b"x", 0)
                os.fdatasync(file)
                self.max_ms = max(self.max_ms,
                                  (time.monotonic() - began) * 1e3)


def settle(nodes):
    """Waits for the background work that a command leaves; False if it has not
    ended after SETTLE seconds."""
    deadline = time.monotonic() + SETTLE
    pids = [node.process.pid for node in nodes]
    while time.monotonic() < deadline:
        before = [cpu_seconds(pid) for pid in pids]
        time.sleep(0.25)
        if all(cpu_seconds(pid) - cpu < QUIET * 0.25
               for pid, cpu in zip(pids, before)):
            return True
    return False


@dataclasses.dataclass
class Result:
    command: str
    mode: str
    size: int
    status: str = "0"
    ok: bool = True  # it succeeded, or was refused where that is allowed
    note: str = ""
    seconds: float = None
    cpu: float = None
    extra_mib: float = None
    read_mib: float = None
    wait_ms: float = None  # of a GET
    set_ms: float = None
    hget_ms: float = None
    lrange_ms: float = None
    renew_ms: float = None
    sync_ms: float = None
    elections: int = None

    def remark(self, text):
        self.note = "; ".join(filter(None, (self.note, text)))

    def fail(self, error, may_refuse=False):
        if not isinstance(error, Failed):
            error = Failed("error", str(error))
        self.status = error.status
        self.ok = may_refuse and error.refused
        self.remark(error.message[:200])


WAITS = {"wait_ms": "GET", "set_ms": "SET", "hget_ms": "HGET",
         "lrange_ms": "LRANGE", "renew_ms": "renewal"}
ROW = ("{:<10} {:>8} {:<15} {:>8} {:>8} {:>9} {:>8}" + " {:>10}" * len(WAITS)
       + " {:>8} {:>9} {:>6}  {}")
HEADER = ROW.format("mode", "keys", "command", "seconds", "CPU s", "extra MiB",
                    "read MiB", *(f"{name} ms" for name in WAITS.values()),
                    "sync ms", "elections", "status", "").rstrip()


def row(r):
    def cell(value, digits):
        return "-" if value is None else f"{value:.{digits}f}"

    return ROW.format(
        r.mode, r.size, r.command, cell(r.seconds, 2), cell(r.cpu, 2),
        cell(r.extra_mib, 0), cell(r.read_mib, 0),
        *(cell(getattr(r, column), 1) for column in WAITS),
        cell(r.sync_ms, 1), cell(r.elections, 0), r.status, r.note).rstrip()


def bystanders(service):
    """By the column of their longest wait."""
    port = service.port
    resp(port, "SET", "hot", "x")
    loads = {"wait_ms": Load("hot", port, pause_us=900),
             "set_ms": Load("write", port, pause_us=9900)}
    if service.mode not in ("masterless", "ceph"):
        resp(port, "HSET", "hot-hash", "field", "x")
        loads["hget_ms"] = Load("field", port, pause_us=4900)
        if resp(port, "LLEN", "hot-list") == 0:
            resp(port, "RPUSH", "hot-list", *["x"] * 200)
        loads["lrange_ms"] = Load("range", port, pause_us=4900)
    if service.is_kv:
        with Connection(port) as c:
            token = c.json({"op": "lock", "key": "lease", "value": "holder",
                            "ttl": 60})["version"]
        loads["renew_ms"] = Load("renew", port, pause_us=9900, keys=token)
    return loads


def note_bystanders(result, loads):
    if any(load.figures is None for load in loads.values()):
        result.fail(Failed("lost", "a bystander lost the server"))
        return
    for column, load in loads.items():
        setattr(result, column, load.figures.max_ms)
    errors = sum(load.figures.errors for load in loads.values())
    if errors:
        result.ok = False
        result.remark(f"the bystanders got {errors:.0f} errors")


def measure(service, result, action, may_refuse, watched):
    """Fills the result. `action` may return a remark."""
    loads = bystanders(service) if watched else {}
    term = service.term()
    with contextlib.ExitStack() as stack:
        for load in loads.values():
            stack.enter_context(load)
        meter = stack.enter_context(Meter(service.nodes))
        syncs = SyncMeter()
        syncs.start()
        stack.callback(syncs.join)
        stack.callback(syncs.ended.set)
        began = time.monotonic()
        try:
            result.remark(action())
        except (Failed, OSError) as error:
            result.fail(error, may_refuse)
        result.seconds = time.monotonic() - began
        for node in service.nodes:
            node.check_alive()
        if not settle(service.nodes):
            result.remark(f"still busy {SETTLE:.0f} s later")
    result.sync_ms = syncs.max_ms
    result.cpu = meter.total(0)
    result.read_mib = meter.total(1) / MIB
    result.extra_mib = meter.extra_memory() / MIB
    note_bystanders(result, loads)
    if term is not None:
        result.elections = service.term() - term
        service.find_leader()
