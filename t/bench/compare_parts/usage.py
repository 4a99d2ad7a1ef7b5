"""What a command costs, together with the servers that work for it.

This process is a subreaper, so every daemon that a command starts becomes its
child, and is counted until it has exited or is idle.
"""
import contextlib
import ctypes
import os
import re
import signal
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

PR_SET_CHILD_SUBREAPER = 36
# Servers are idle when they have used less than IDLE_SHARE of IDLE_S seconds.
# That is longer than their tick, at which background work begins.
IDLE_S = 0.11
IDLE_SHARE = 0.02
SETTLE_S = 120
# A server trims its heap each second. Heaps that grew by more than TRIM_KIB
# get TRIM_S idle seconds for that, or chance would decide whether the next job
# is charged for the memory. After two idle seconds, a server would compact.
TRIM_KIB = 4 << 10
TRIM_S = 1.2
# Runs a command as our adopted child, once its input is closed. The peak
# memory of a direct child would include that of Python.
ORPHAN = '{ read -r; exec bash -eo pipefail -c "$0"; } <&0 >&"$1" & echo $!'


class Usage(NamedTuple):
    cpu: float  # seconds, user and system
    written: float  # bytes, to files
    memory: float  # resident bytes: the largest process, plus the servers


class JobFailed(Exception):
    pass


def adopt_orphans() -> None:
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1):
        raise OSError(ctypes.get_errno(), "cannot become a subreaper")


def children() -> set[int]:
    pid = os.getpid()
    return set(map(int, Path(f"/proc/{pid}/task/{pid}/children")
                   .read_text().split()))


def kill_children() -> None:
    # A worker that outlives its server starts another.
    while pids := children():
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)


def proc_sum(pids: set[int], file: str, field: str) -> int:
    return sum(int(number) for pid in pids for number in re.findall(
        rf"^{field}:\s*(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.M))


def cpu_of(pids: set[int]) -> float:
    # The clock that clock_getcpuclockid(3) returns.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def heap_of(pids: set[int]) -> int:
    return proc_sum(pids, "status", "RssAnon")


class Processes:
    """The children that were started with one environment."""

    def __init__(self, env: dict[str, str]) -> None:
        self.env = env
        self.daemons = 0  # how many keep running between commands
        self.exited_cpu = 0.0
        self.exited_memory = 0

    def living(self) -> set[int]:
        found = set()
        for pid in children():
            with contextlib.suppress(OSError):  # it is exiting
                if (f"KV_DIR={self.env['KV_DIR']}\0".encode()
                        in Path(f"/proc/{pid}/environ").read_bytes()):
                    found.add(pid)
        return found

    def reap(self, pid: int, options: int = 0) -> int:
        _, status, used = os.wait4(pid, options)
        self.exited_cpu += used.ru_utime + used.ru_stime
        self.exited_memory = max(self.exited_memory, used.ru_maxrss * 1024)
        return status

    def settle(self, heap_kib: int) -> set[int]:
        """Waits until only the daemons are left, and idle. Returns them."""
        end = time.monotonic() + SETTLE_S
        idle_s = 0.0
        while time.monotonic() < end:
            pids = self.living()
            before = cpu_of(pids)
            if pids or self.daemons:
                time.sleep(IDLE_S)
            is_idle = cpu_of(pids) - before < IDLE_S * IDLE_SHARE
            idle_s += IDLE_S if is_idle else 0
            is_trimmed = (idle_s >= TRIM_S
                          or heap_of(pids) <= heap_kib + TRIM_KIB)
            is_settled = (is_idle and is_trimmed and len(pids) == self.daemons
                          and pids == self.living())
            # One that is exiting has lost its environment already.
            for pid in children():
                if not Path(f"/proc/{pid}/cmdline").read_bytes():
                    self.reap(pid, os.WNOHANG)
                    is_settled = False
            if is_settled:
                return pids
        raise JobFailed(f"to await the servers of {self.env['KV_DIR']}")

    def totals(self, daemons: set[int]) -> list[float]:
        # Our own counters include those of the children that have exited.
        everybody = daemons | {os.getpid()}
        return [self.exited_cpu + cpu_of(daemons),
                proc_sum(everybody, "io", "wchar"),
                proc_sum(everybody, "io", "write_bytes")]

    def measure(self, command: str) -> tuple[Usage, bytes]:
        """Returns the cost of a bash command, and its output."""
        daemons = self.living()
        for pid in daemons:
            Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets VmHWM
        self.exited_memory = 0
        heap_kib = heap_of(daemons)
        before = self.totals(daemons)
        with open(os.memfd_create("out"), "rb") as out:
            with subprocess.Popen(
                    ["bash", "-c", ORPHAN, command, str(out.fileno())],
                    env=self.env, pass_fds=[out.fileno()],
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
                assert parent.stdout is not None
                pid = parent.stdout.readline()
                parent.wait()
            if self.reap(int(pid)) != 0:
                raise JobFailed(f"with PATH={self.env['PATH']}: {command}")
            out.seek(0)
            output = out.read()
        daemons = self.settle(heap_kib)
        cpu, passed, dirtied = (now - then for now, then
                                in zip(self.totals(daemons), before))
        memory = proc_sum(daemons, "status", "VmHWM") * 1024
        # Both overstate it: the first includes pipes and sockets, and the
        # second all of a large page that a small write has dirtied.
        return Usage(cpu, min(passed, dirtied),
                     self.exited_memory + memory), output
